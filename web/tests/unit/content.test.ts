import { gcm } from "@noble/ciphers/aes.js";
import { expect, test } from "vitest";

import { concatBytes, fromHex, utf8ToBytes } from "../../src/verify/bytes";
import { contentOf } from "../../src/verify/content";
import { check } from "./files";

const CIPHER = new Uint8Array(32).fill(7);
const NONCE = new Uint8Array(12);
const sealed = (hex: string): Uint8Array =>
  concatBytes(NONCE, gcm(CIPHER, NONCE).encrypt(fromHex(hex.replace(/ /g, ""), "the payload")));

test.each(["poa/receipt", "poa/block"])("%s shows the post that it proves", (name) => {
  const content = check(name).trxs?.[0]?.content;
  expect(content?.kind === "post" && new TextDecoder().decode(content.bytes)).toContain('"Note"');
});

test("a condition tells an empty value from none", () => {
  const write = { map: "m", key: utf8ToBytes("k"), value: utf8ToBytes("v") };
  const data = sealed("0a0b 0a016d 12016b 1802 220176  0a0d 0a016d 12016b 1802 220176 2a00");
  expect(contentOf(16, data, CIPHER)).toEqual({
    kind: "writes",
    writes: [
      { ...write, expected: null },
      { ...write, expected: new Uint8Array() },
    ],
  });
});

test("a sender's garbage does not make a proof fail", () => {
  expect(contentOf(16, sealed("ffff"), CIPHER)).toEqual({ kind: "other", size: 2 });
  expect(contentOf(0, new Uint8Array(40), CIPHER)).toEqual({ kind: "unreadable", size: 40 });
});
