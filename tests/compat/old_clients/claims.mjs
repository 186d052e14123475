// An application that was written against release 0.5.0: it asks an index, and attaches and erases a paper.
const [module, url, trusted, map, key] = process.argv.slice(2);
const { Client, Erased, checkProof, text } = await import(module);

const client = new Client(url);
const group = client.group(trusted);
const where = { number: 17 };
await group.put(map, key, JSON.stringify(where));
await group.put(map, `other ${key}`, JSON.stringify({ number: 18 }));
checkProof(await group.exportProof({ map, where }), trusted);
const matching = [];
for await (const entry of group.entries(map, "", { where })) matching.push(text(entry.key));

await group.putDetached("papers", key, new TextEncoder().encode(key));
const paper = text(await (await group.getDetached("papers", key)).read());
await group.erase("papers", key);
const erased = (await group.getDetached("papers", key).catch((error) => error)) instanceof Erased;
client.close();
console.log(JSON.stringify({ matching: matching.sort(), paper, erased }));
