/** Checks and `transact`, on honest nodes and behind one that lies. */
import { deepEqual, equal, rejects, throws } from "node:assert/strict";

import { Client, ConditionFailed, InvalidInput, NodeError, NotANumber, Signer, text } from "quorate";
import type { Check, Group, Receipt, Transaction } from "quorate";

import { forEach, M, node } from "./servers.js";
import { proxy, refusal } from "./stand-ins.js";

const numberAt = async (from: Group | Transaction, key: string): Promise<number> =>
  Number(text((await from.get(M, key)).value));

async function countUp(tx: Transaction): Promise<number> {
  tx.put(M, "n", (await numberAt(tx, "n")) + 1);
  return numberAt(tx, "n");
}

async function checksDecide(writer: Group, map: string): Promise<void> {
  await writer.put(map, "price", "10");
  const { version } = await writer.get(map, "price");
  const price = { map, key: "price", check: true } as const;
  const order = (check: Check): Promise<Receipt> => writer.write([{ map, key: "n", add: 1 }, check]);
  await Promise.all([
    order({ ...price, expected: "10" }),
    order({ ...price, expectedVersion: version }),
    order({ ...price, key: "ban", expected: null }),
    rejects(order({ ...price, expected: "11" }), ConditionFailed),
    rejects(order({ ...price, expected: null }), ConditionFailed),
    rejects(order({ ...price, key: "ban", expected: "" }), ConditionFailed),
  ]);
  deepEqual((await order({ ...price, key: "n", expected: "3" })).sums, [4n]);
  await rejects(order(price), InvalidInput);
  await rejects(writer.write([{ ...price, expected: "10" }]), InvalidInput);
}

forEach(["bft", "cft"], "a check decides and writes nothing", async (group, protocol) => {
  await checksDecide(group, M);
  if (protocol === "bft") await checksDecide(node.group(group.seed, { signer: await Signer.generate() }), "secret");
});

forEach(["bft", "cft"], "a dropped check is noticed", async ({ seed }) => {
  const url = await proxy(({ body }, pass) => pass({ body: body.replace(/\{"op":"check"[^}]*\},/, "") }));
  await rejects(new Client(url).group(seed).transact(countUp), /not match the writes/);
});

forEach(["bft", "cft"], "a conflict runs the function again", async (group) => {
  const runs: Transaction[] = [];
  const { value } = await group.transact(async (tx) => {
    const counted = await countUp(tx);
    if (runs.push(tx) === 1) await group.put(M, "n", 10);
    return counted;
  });
  deepEqual([value, runs.length, await numberAt(group, "n")], [11, 2, 11]);
  throws(() => runs[1]?.put(M, "n", 0), InvalidInput);
});

forEach(["bft"], "conflicts end after ten runs", async (group) => {
  await rejects(
    group.transact(async (tx) => [await countUp(tx), await group.add(M, "n", 100)]),
    ConditionFailed,
  );
  equal(await numberAt(group, "n"), 1000);
});

forEach(["bft", "cft"], "reads alone are of one state", async (group) => {
  const setBoth = (value: number): Promise<Receipt> => group.write(["a", "b"].map((key) => ({ map: M, key, value })));
  await setBoth(1);
  const done = await group.transact(async (tx) => {
    const first = await numberAt(tx, "a");
    if (first === 1) await setBoth(2);
    return [first, await numberAt(tx, "b")];
  });
  deepEqual(done, { value: [2, 2], receipt: null });
});

/** A rival moves a parcel there and back between the reads. */
async function parcelIsInOnePlace(group: Group, map: string, disturbedRuns: number): Promise<void> {
  const move = (from: string, to: string): Promise<Receipt> =>
    group.write([
      { map, key: from, value: null },
      { map, key: to, value: "parcel" },
    ]);
  await move("depot", "truck");
  await move("truck", "depot");
  for (const [first, second, throwsIfTorn] of [
    ["truck", "depot", false],
    ["depot", "truck", false],
    ["truck", "depot", true],
  ] as const) {
    let runs = 0;
    const { value } = await group.transact(async (tx) => {
      runs += 1;
      let parcels = Number((await tx.get(map, first)).value !== null);
      if (runs <= disturbedRuns) await move("depot", "truck");
      parcels += Number((await tx.get(map, second)).value !== null);
      if (runs <= disturbedRuns) await move("truck", "depot");
      if (throwsIfTorn && parcels !== 1) throw new RangeError("torn");
      return parcels;
    });
    equal(value, 1, first);
  }
}

forEach(["bft", "poa", "cft"], "a change that is undone between the reads is noticed", async (group, protocol) => {
  await parcelIsInOnePlace(group, M, 1);
  if (protocol === "cft") await parcelIsInOnePlace(node.group(group.seed, { allowUnverified: true }), "hidden", 1);
});

forEach(["bft"], "busy keys do not starve a reader", (group) => parcelIsInOnePlace(group, M, 10));

forEach(["bft", "cft"], "an error on one state is thrown at once", async (group) => {
  let runs = 0;
  const failing = group.transact(async (tx) => {
    runs += 1;
    await tx.get(M, "never written");
    await group.put(M, "b", 1);
    throw new RangeError(String(await numberAt(tx, "b")));
  });
  await rejects(failing, RangeError);
  equal(runs, 1);
});

forEach(["bft", "cft"], "neither a lost answer nor a false conflict commits twice", async (group, protocol) => {
  const faults: (Response | undefined)[] = [undefined];
  const url = await proxy(async ({ body }, pass) => {
    const answer = await pass();
    return body && faults.length > 0 ? faults.shift() : answer;
  });
  const deceived = new Client(url).group(group.seed);
  equal((await deceived.transact(countUp)).value, 1);
  faults.push(refusal(412, "PreconditionFailed"));
  if (protocol === "cft") await rejects(deceived.transact(countUp), NodeError);
  else equal((await deceived.transact(countUp)).value, 2);
  equal(await numberAt(group, "n"), 2);
});

async function writersOf(group: Group, protocol: string): Promise<[Group, string][]> {
  const writers: [Group, string][] = [[group, M]];
  if (protocol === "bft") writers.push([node.group(group.seed, { signer: await Signer.generate() }), "secret"]);
  return writers;
}

forEach(["bft", "cft"], "an add conflicts only after a read", async (group, protocol) => {
  for (const [writer, map] of await writersOf(group, protocol)) {
    for (const [reads, seen, total] of [
      [false, [null], 103n],
      [true, ["104", "204"], 206n],
    ] as const) {
      const runs: (string | null)[] = [];
      const { receipt } = await writer.transact(async (tx) => {
        tx.add(map, "cash", 1);
        const reading = reads ? tx.get(map, "cash") : undefined;
        tx.add(map, "cash", 2n);
        if (runs.push(text((await reading)?.value ?? null)) === 1) await group.add(map, "cash", 100);
      });
      deepEqual([receipt?.sums, runs], [[total - 2n, total], seen]);
      equal(text((await group.get(map, "cash")).value), String(total));
    }
  }
});

forEach(["bft", "cft"], "a read after an add returns what the commit writes", async (group, protocol) => {
  const keys = ["put", "deleted", "replaced", "removed", "new"];
  for (const [writer, map] of await writersOf(group, protocol)) {
    const readAll = (from: Group | Transaction): Promise<(string | null)[]> =>
      Promise.all(keys.map(async (key) => text((await from.get(map, key)).value)));
    const { value, receipt } = await writer.transact(async (tx) => {
      tx.put(map, "put", 10);
      tx.delete(map, "deleted");
      for (const key of keys) tx.add(map, key, -15);
      tx.put(map, "replaced", "text");
      tx.delete(map, "removed");
      const seen = await readAll(tx);
      // Only the last key was read from the group, so this is no conflict.
      await group.write(keys.slice(0, -1).map((key) => ({ map, key, value: 99 })));
      return seen;
    });
    deepEqual(value, ["-5", "-15", "text", null, "-15"]);
    deepEqual(await readAll(group), value);
    deepEqual(receipt?.sums, [-5n, -15n, null, null, -15n]);
  }
});

forEach(["bft", "cft"], "an add without a sum writes nothing", async (group) => {
  await group.put(M, "other", "kept");
  for (const stored of ["1.50", "", "01", String(2n ** 63n - 1n)]) {
    await group.put(M, "bad", stored);
    for (const reads of [false, true]) {
      const spoiled = group.transact(async (tx) => {
        tx.put(M, "other", "spoiled");
        tx.add(M, "bad", 1);
        tx.add(M, "bad", -1);
        if (reads) throw new RangeError(String(await numberAt(tx, "bad")));
      });
      await rejects(spoiled, NotANumber);
    }
  }
  equal(text((await group.get(M, "other")).value), "kept");
  for (const amount of [1.5, 2 ** 53, 2n ** 63n, "1", undefined])
    await rejects(
      group.transact((tx) => tx.add(M, "n", amount as number)),
      InvalidInput,
    );
});

forEach(["bft", "cft"], "neither a lost answer nor a false conflict adds twice", async (group) => {
  const faults: (Response | undefined)[] = [];
  const url = await proxy(async ({ body }, pass) => {
    const answer = await pass();
    return body && faults.length > 0 ? faults.shift() : answer;
  });
  const deceived = new Client(url).group(group.seed);
  for (const [before, fault] of [undefined, refusal(412, "PreconditionFailed")].entries()) {
    faults.push(fault);
    const { receipt } = await deceived.transact((tx) => tx.add(M, "n", 1));
    deepEqual([receipt?.sums, await numberAt(group, "n")], [[BigInt(before + 1)], before + 1]);
  }
});
