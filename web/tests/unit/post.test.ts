import { expect, test } from "vitest";

import { indented } from "../../src/post";

test("a usual post looks as JSON.stringify writes it", () => {
  const text = String.raw` {"a":[1,{ },[],null],"b\\":{"c":"\u00e9 \" [,: {"}}`;
  expect(indented(text)).toBe(JSON.stringify(JSON.parse(text), null, 2));
});

test("numbers, repeated keys, their order and half an emoji stay", () => {
  const text = String.raw`{"2":9007199254740993,"1":1e999,"1":-0.10,"t":"\ud83d\u0000"}`;
  expect(indented(text).replace(/\s/g, "")).toBe(text);
});

test.each(["{no json", "[".repeat(5000) + "]".repeat(5000)])("other texts stay as they are (%#)", (text) => {
  expect(indented(text)).toBe(text);
});
