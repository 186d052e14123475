"""An application that was written against release 0.5.0: it reads a list of writers, its proposal, and a refusal."""

import json
import sys

import quorate

url, trusted, name, proposal = sys.argv[1:]
with quorate.Client(url) as client:
    group = client.group(trusted)
    [listed] = group.writers.list()
    writers = [writer.name for writer in listed.writers if not isinstance(writer, str)]
    status = group.governance.proposal(proposal).status
    [rule] = [rule.expression for rule in group.rules.list() if rule.map == name]
    try:
        group.put(name, "bolts", "1")
        refusal = ""
    except quorate.RefusedByRule as error:
        refusal = str(error)
print(json.dumps({"writers": writers, "status": status, "rule": rule, "refusal": refusal}))
