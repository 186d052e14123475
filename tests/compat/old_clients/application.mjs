// An application that was written against release 0.4.0. `revised.py` runs it with the clients of earlier releases.
const [module, url, trusted, map, key] = process.argv.slice(2);
const { Client, checkProof, text } = await import(module);

async function all(items) {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

const client = new Client(url);
const group = client.group(trusted);
await group.put(map, key, key);
checkProof(await group.exportProof({ map, key }), trusted);
await group.governance.proposals();
const changes = (await all(group.follow({ live: false }))).filter((event) => event.map === map && event.verified);
const keys = (named) => named.map((one) => one.key).sort();
const report = {
  value: text((await group.get(map, key)).value),
  history: (await all(group.history(map, key))).map((change) => text(change.value)),
  entries: (await all(group.entries(map))).map((entry) => text(entry.key)),
  followed: changes.map((change) => text(change.key)),
  files: (await all(group.entries("files"))).map((entry) => text(entry.value)),
  members: keys(await group.governance.members()),
  owners: keys((await group.governance.owners()).owners),
};
client.close();
console.log(JSON.stringify(report));
