/** The installed package against the forged files of vectors/forged, offline and as the answers of a server. */
import { deepEqual, ok, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { checkProof, Client, VerificationFailed, type Group, type Value } from "quorate";

import { all } from "./servers.js";
import { serve } from "./stand-ins.js";
import { forged, readVectors, type Vector } from "./vectors.js";

const FOLDER = new URL("../forged/", import.meta.url);
/** Fields of a file that no answer of a node has. */
const NOT_IN_ANSWERS = /^\/(kind|group_id|trx_id|written)$/;

type Ask = (group: Group, facts: Vector["facts"]) => Promise<unknown>;

const withoutProof = <T extends Pick<Value, "proof">>(result: T): T => ({ ...result, proof: undefined });
const get: Ask = (group, { map, key }) => group.get(String(map), String(key)).then(withoutProof);
const CALLS: Record<string, Ask> = { "cft-value": get, block: (group) => group.head() };
/** Proofs of formats 1 to 4, which the client checks only as files. */
const FILES = ["value", "absence", "receipt", "receipt-batch", "receipt-failed"];

function answer(path: string, file: Vector["file"], { value, block_id: head }: Vector["facts"]): unknown {
  if (path.includes("prove=")) return { proof: file, value: typeof value === "string" ? btoa(value) : null };
  if (path.endsWith("/status")) return { head };
  return path.includes("/certified/") ? file : { encoded: file["views"] };
}

const vectors = readVectors(FOLDER);
const serviceSeed = vectors.find(({ name }) => name === "cft-fork")?.seed ?? "";

for (const [name, ask] of Object.entries(CALLS)) {
  test(`no forgery of ${name} changes a result`, async () => {
    const vector = vectors.find((vector) => vector.name === name);
    ok(vector);
    let { file } = vector;
    const url = await serve(({ url = "" }, response) => response.end(JSON.stringify(answer(url, file, vector.facts))));
    const { service_certificate: serviceCertificate, seed = serviceSeed } = vector;
    const open = () => new Client(url).group(seed, serviceCertificate ? { serviceCertificate } : {});
    const group = open();
    const genuine = await ask(group, vector.facts);
    for (const forgery of vector.forgeries) {
      file = forged(vector.file, forgery);
      const mayPass = forgery.expect === "unreported" || forgery.edits.every(({ at }) => NOT_IN_ANSWERS.test(at));
      // A client fetches the views once.
      await ask(file["views"] === vector.file["views"] ? group : open(), vector.facts).then(
        (result) => deepEqual([mayPass, result], [true, genuine], forgery.name),
        (error: unknown) => ok(error instanceof VerificationFailed, `${forgery.name}: ${String(error)}`),
      );
    }
  });
}

for (const name of FILES) {
  test(`no forgery of the file ${name} changes a result`, () => {
    const vector = vectors.find((vector) => vector.name === name);
    ok(vector?.seed);
    const check = (file: object): unknown => {
      const { values, receipt, ...rest } = checkProof(file, vector.seed ?? "");
      return { ...rest, values: values.map(withoutProof), receipt: receipt && withoutProof(receipt) };
    };
    const genuine = check(vector.file);
    for (const forgery of vector.forgeries) {
      let result: unknown;
      try {
        result = check(forged(vector.file, forgery));
      } catch (error) {
        ok(error instanceof VerificationFailed, `${forgery.name}: ${String(error)}`);
        continue;
      }
      deepEqual([forgery.expect, result], ["unreported", genuine], forgery.name);
    }
  });
}

test("a view that has ended certifies no further block, even if the node conceals the next", async () => {
  type Case = { seed: string; views: string; blocks: object[] };
  for (const { seed, views, blocks } of JSON.parse(
    readFileSync(new URL("streams/ended-view.json", FOLDER), "utf8"),
  ) as Case[]) {
    const events = blocks.map((block) => `event: block\ndata: ${JSON.stringify(block)}\n\n`).join("");
    const url = await serve(({ url = "" }, response) =>
      response.end(url.includes("/stream") ? events : JSON.stringify({ encoded: views, head: 2 })),
    );
    const group = new Client(url).group(seed);
    await rejects(all(group.posts({ live: false })), /VerificationFailed: view 0 has ended before block 2/);
  }
});
