import { expect, test } from "vitest";

import { BUNDLE, decode, encode } from "../../src/verify/proto";

// A reader that copies the list for each item needs minutes for this, before it has checked any signature.
test("a proof of the largest size that consists of empty texts is read", () => {
  const responsedProducers = Array.from({ length: 384 * 1024 }, () => "");
  const bytes = encode(BUNDLE, { result: 0, req: undefined, resps: [], epoch: 0n, responsedProducers });
  expect(decode(BUNDLE, bytes, "the proof").responsedProducers.length).toBe(responsedProducers.length);
});
