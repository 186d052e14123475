import { expect, test } from "vitest";

import { fuzz, inputs } from "../fuzz/target";

test("the verifier passes the stored inputs of its fuzzer", () => {
  for (const [at, input] of inputs().entries()) expect(() => fuzz(input), `input ${at}`).not.toThrow();
});
