"""An application that was written against release 0.5.0: it asks an index, and attaches and erases a paper."""

import json
import sys

import quorate

url, trusted, name, key = sys.argv[1:]
with quorate.Client(url) as client:
    group = client.group(trusted)
    where = {"number": 17}
    group.put(name, key, json.dumps(where))
    group.put(name, f"other {key}", json.dumps({"number": 18}))
    quorate.check_proof(group.export_proof(map=name, where=where), trusted)
    matching = sorted(entry.key.decode() for entry in group.entries(name, where=where))

    group.put_detached("papers", key, key.encode())
    paper = group.get_detached("papers", key).read().decode()
    group.erase("papers", key)
    try:
        group.get_detached("papers", key)
        erased = False
    except quorate.Erased:
        erased = True
print(json.dumps({"matching": matching, "paper": paper, "erased": erased}))
