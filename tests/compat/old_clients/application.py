"""An application that was written against release 0.4.0. `revised.py` runs it with the clients of earlier releases."""

import json
import sys

import quorate

url, trusted, name, key = sys.argv[1:]
with quorate.Client(url) as client:
    group = client.group(trusted)
    group.put(name, key, key)
    quorate.check_proof(group.export_proof(map=name, key=key), trusted)
    group.governance.proposals()
    changes = (event for event in group.follow(live=False) if isinstance(event, quorate.Change) and event.verified)
    report = {
        "value": group.get(name, key).value.decode(),
        "history": [change.value.decode() for change in group.history(name, key)],
        "entries": [entry.key.decode() for entry in group.entries(name)],
        "followed": [change.key.decode() for change in changes if change.map == name],
        "files": [entry.value.decode() for entry in group.entries("files")],
        "members": sorted(member.key for member in group.governance.members()),
        "owners": sorted(owner.key for owner in group.governance.owners().owners),
    }
print(json.dumps(report))
