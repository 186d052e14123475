/**
 * The fuzz target of the verifier; see docs/develop/testing.md#fuzzing. The verifier may only throw `Refused`. The fuzzer has
 * no key, so whatever holds must say what the golden file says.
 */
import { deepStrictEqual, ok } from "node:assert";
import { readFileSync } from "node:fs";
import { inflateRawSync } from "node:zlib";

import { fieldsOf } from "../../src/record";
import { concatBytes, fromBase64, toBase64, toHex, utf8ToBytes } from "../../src/verify/bytes";
import { Reader } from "../../src/verify/codec";
import { referenceIn } from "../../src/verify/detached";
import { readEntry } from "../../src/verify/entry";
import { termOf } from "../../src/verify/fields";
import { checkFile } from "../../src/verify/file";
import { jointKey } from "../../src/verify/legacy/keygen";
import { checkProof, PROOF_KIND } from "../../src/verify/proof";
import { BUNDLE, decode, decodePayload, encode, MAP_WRITES, PARALLEL_WRITES } from "../../src/verify/proto";
import { Refused } from "../../src/verify/refused";
import { openValue } from "../../src/verify/sealed";
import { readSeed } from "../../src/verify/seed";
import { readTrust } from "../../src/verify/trust";
import { checkValueProof, readValueProof } from "../../src/verify/legacy/value";
import { checkChain, readChain } from "../../src/verify/legacy/views";
import { checkWritten, finalHeight, readWritten } from "../../src/verify/legacy/written";

type Json = Record<string, unknown>;

// The bundle for the fuzzer lies as deep below `web` as this file.
const bytesOf = (path: string): Buffer => readFileSync(new URL(`../../${path}`, import.meta.url));
const textOf = (name: string): string => bytesOf(`tests/files/${name}`).toString();
const fileOf = (name: string): Json => JSON.parse(textOf(`${name}.json`)) as Json;
const part = (file: Json, name: string): Uint8Array => fromBase64(file[name] as string, name);
const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes);

function once<T>(make: () => T): () => T {
  let made: T | undefined;
  return () => (made ??= make());
}

/** One reader with its checks, and well-formed inputs for it. */
interface Case {
  check: (bytes: Uint8Array) => void;
  seeds: Uint8Array[];
}

/** A golden file in which the input replaces something. */
function inFile(trusted: string, seed: Uint8Array, change: (bytes: Uint8Array) => Uint8Array): Case {
  const says = (bytes: Uint8Array): string => checkFile(change(bytes), textOf(trusted)).facts.join();
  const genuine = once(() => says(seed));
  return { seeds: [seed], check: (bytes) => deepStrictEqual(says(bytes), genuine()) };
}

const changed = (file: Json, fields: Json): Uint8Array => utf8ToBytes(JSON.stringify({ ...file, ...fields }));

function field(name: string, key: string, trusted: string): Case {
  const file = fileOf(name);
  return inFile(trusted, part(file, key), (bytes) => changed(file, { [key]: toBase64(bytes) }));
}

/** The input is the whole file. Its unsigned fields may change the report. */
const whole = (name: string, trusted: string): Case => ({
  seeds: [utf8ToBytes(JSON.stringify(fileOf(name)))],
  check: (bytes) => void checkFile(bytes, textOf(trusted)),
});

function nodeCertificate(): Case {
  const file = fileOf("cft/receipt");
  const der = fromBase64((file["cert"] as string).replace(/-----[A-Z ]+-----|\s/g, ""), "cert");
  const pem = (bytes: Uint8Array): string =>
    `-----BEGIN CERTIFICATE-----\n${toBase64(bytes)}\n-----END CERTIFICATE-----\n`;
  return inFile("cft/service.pem", der, (bytes) => changed(file, { cert: pem(bytes) }));
}

function written(): Case {
  const file = fileOf("para/final");
  const [genuine, views] = [
    readWritten(part(file, "written")),
    once(() => checkChain(readChain(part(file, "views")))),
  ];
  return {
    seeds: [part(file, "written")],
    check(bytes) {
      const read = readWritten(bytes);
      finalHeight(read, file["title"] as string, BigInt(file["height"] as number));
      checkWritten(read, views()[Number(genuine.header.view)] ?? fail(), undefined);
      deepStrictEqual([read.header, read.writes], [genuine.header, genuine.writes]);
    },
  };
}

function value(): Case {
  const file = JSON.parse(bytesOf("../vectors/value-proofs.json").toString()) as Json;
  const seeds = (file["valid"] as Json[]).map((one) => part(one, "proof"));
  const [genuine, views] = [
    seeds.map(readValueProof),
    once(() => checkChain(readChain(part(file, "views")))),
  ];
  return {
    seeds,
    check(bytes) {
      const proof = readValueProof(bytes);
      const { header, map, key, end } = proof;
      if (end.kind === "value") openValue(new Uint8Array(32), map, key, end.stored);
      checkValueProof(proof, views().at(-1) ?? fail(), undefined);
      const place = [toHex(header.hash), map, toHex(key)].join();
      const same = genuine.find((one) => [toHex(one.header.hash), one.map, toHex(one.key)].join() === place);
      // A path also proves the absence of other keys.
      if (same || end.kind === "value") deepStrictEqual(end, same?.end);
    },
  };
}

/** Proofs of format 5. The first byte selects the anchor. A changed proof may claim less, but only about a genuine block. */
function anchored(vectors: string, field = "proof"): Case {
  type Vector = { file: Json; anchor: string | null; facts: { block_hash: string } | null };
  const { cases } = JSON.parse(bytesOf(`../vectors/${vectors}.json`).toString()) as { cases: Vector[] };
  const valid = cases.filter(
    ({ file, anchor, facts }) => facts && anchor && file["kind"] === PROOF_KIND && file[field],
  );
  return {
    seeds: valid.map(({ file }, at) => concatBytes(Uint8Array.of(at), part(file, field))),
    check(bytes) {
      const { anchor, file: golden } = valid[(bytes[0] ?? 0) % valid.length] ?? fail();
      const { proof, query } = golden;
      const file = { kind: PROOF_KIND, proof, query, [field]: toBase64(bytes.subarray(1)) };
      const { block, claim } = checkProof(file, { ...readTrust(anchor ?? ""), allowTakeover: true });
      ok(claim.kind === "block" || valid.some(({ facts }) => facts?.block_hash === toHex(block.hash)));
    },
  };
}

function fail(): never {
  throw new Error("a golden file lacks a part");
}

const chain = part(fileOf("bft/block"), "views");
const { bundle } = readChain(chain);
const material = bundle.resps[0]?.keyMaterial ?? fail();
const seed = textOf("poa/seed.txt");
const write = {
  map: "map",
  key: Uint8Array.of(1),
  op: 2,
  value: Uint8Array.of(2),
  expected: Uint8Array.of(3),
};

/** The first byte of an input selects the case. New cases go to the end, so that stored inputs keep their meaning. */
const CASES: Case[] = [
  field("poa/block", "block", "poa/seed.txt"),
  field("poa/block", "certificate", "poa/seed.txt"),
  field("poa/receipt", "receipt", "poa/seed.txt"),
  whole("poa/proof", "poa/seed.txt"),
  whole("cft/receipt", "cft/service.pem"),
  whole("cft/write", "cft/write.pem"),
  nodeCertificate(),
  written(),
  value(),
  { seeds: [chain], check: (bytes) => void readChain(bytes) },
  { seeds: [part(fileOf("cft/write"), "entry")], check: (bytes) => void readEntry(bytes) },
  { seeds: [material.dealerLog], check: (log) => void jointKey(new Uint8Array(), [material.viewKey], [log]) },
  { seeds: [encode(BUNDLE, bundle)], check: (bytes) => void decode(BUNDLE, bytes, "the proof") },
  {
    seeds: [encode(MAP_WRITES, { entries: [write] })],
    check: (bytes) => void [MAP_WRITES, PARALLEL_WRITES].map((schema) => decodePayload(schema, bytes)),
  },
  {
    seeds: [utf8ToBytes(seed)],
    check: (bytes) => deepStrictEqual(readSeed(text(bytes)).genesis, readSeed(seed).genesis),
  },
  anchored("proofs-5"),
  anchored("queries"),
  anchored("parties", "parties"),
  {
    seeds: [
      '{"x":[1.5e3,null],"a":{"b":"\\u00e9"}}',
      `{"quorate.detached":"${"0".repeat(64)}","size":1,"writer":"a","readers":["a"],"after":1,"until":2}`,
    ].map(utf8ToBytes),
    check(bytes) {
      termOf("a.b", bytes, bytes);
      referenceIn(bytes);
      fieldsOf(bytes);
    },
  },
];

/** Runs one input, and throws if the verifier crashes or accepts a changed file. */
export function fuzz(input: Uint8Array): void {
  try {
    // A copy, because Node.js gives a Buffer, whose `slice` shares memory and which equals no Uint8Array.
    CASES[input[0] ?? 0]?.check(Uint8Array.from(input.subarray(1)));
  } catch (error) {
    if (!(error instanceof Refused)) throw error;
  }
}

/** The seeds, and the committed corpus. */
export function inputs(): Uint8Array[] {
  const all: Uint8Array[] = CASES.flatMap(({ seeds }, at) =>
    seeds.map((one) => concatBytes(Uint8Array.of(at), one)),
  );
  const packed = inflateRawSync(bytesOf("tests/fuzz/corpus.deflate"));
  const reader = Reader.plain(packed, "the corpus");
  while (reader.position < packed.length) all.push(reader.string("an input", packed.length));
  return all;
}
