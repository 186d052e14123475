import { expect, test } from "vitest";

import { CASES, fuzz, inputs } from "../fuzz/target";

test("the verifier passes the stored inputs of its fuzzer", () => {
  for (const [at, input] of inputs().entries()) expect(() => fuzz(input), `input ${at}`).not.toThrow();
});

test("the verifier accepts the first seed of each case, or the fuzzer would reach nothing", () => {
  for (const [at, { check, seeds, isPartial }] of CASES.entries())
    if (!isPartial) expect(() => check(seeds[0] ?? new Uint8Array()), `case ${at}`).not.toThrow();
});
