// An application that was written against release 0.5.0: it reads a list of writers, its proposal, and a refusal.
const [module, url, trusted, map, proposal] = process.argv.slice(2);
const { Client, RefusedByRule } = await import(module);

const client = new Client(url);
const group = client.group(trusted);
const [listed] = await group.writers.list();
const writers = listed.writers.map(({ name }) => name);
const { status } = await group.governance.proposal(proposal);
const rule = (await group.rules.list()).find((one) => one.map === map).expression;
const error = await group.put(map, "bolts", "1").catch((error) => error);
console.log(JSON.stringify({ writers, status, rule, refusal: error instanceof RefusedByRule ? error.message : "" }));
await client.close();
