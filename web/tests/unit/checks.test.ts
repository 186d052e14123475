import { expect, test } from "vitest";

import { changesOf, flawOf, joined, markedLines } from "../../src/checks";

const LIMIT = { name: "limit", message: "At most 10.", rule: "new <= 10" };

test("a rule without checks stays as it is typed, and a check may end with a comment", () => {
  expect(joined(" true", [])).toBe(" true");
  expect(joined("old == null", [{ ...LIMIT, rule: "true // all" }])).toBe(
    '(\nold == null\n) &&\n// check "limit": At most 10.\n(\ntrue // all\n)',
  );
});

test("names and messages that a node would not find again are refused", () => {
  expect(flawOf([{ ...LIMIT, message: "😀".repeat(200) }])).toBeUndefined();
  expect(flawOf([LIMIT, LIMIT])).toContain("Two checks");
  for (const name of ["", "a b", 'a"', "n".repeat(65)])
    expect(flawOf([{ ...LIMIT, name }])).toContain("needs a name");
  for (const message of [" ", "a\ntrue ||", "a\u202eb", "m".repeat(201)])
    expect(flawOf([{ ...LIMIT, message }])).toContain("needs a message");
});

test.each([
  [{}, []],
  [{ rule: "true" }, [true]],
  [{ rule: "true", message: "At  most\u200b 10." }, [true]],
  [{ rule: "true", name: "other" }, [true, false]],
  [{ name: "other" }, [false, false]],
  [{ message: "Up to 10." }, [false]],
  [{ rule: "new <= 20", message: "At most 20." }, [false]],
])("the edit %j hides behind its message: %j", (edit, hidden) => {
  expect(changesOf([LIMIT], [{ ...LIMIT, ...edit }]).map((change) => change.keepsMessage)).toEqual(hidden);
});

test("moved and repeated lines are marked, and empty lines hide nothing", () => {
  expect(markedLines("a\nb\nc\nd", "a\nc\nb\nd")).toEqual(["  a", "- b", "- c", "+ c", "+ b", "  d"]);
  expect(markedLines("a", "a\na")).toEqual(["  a", "+ a"]);
  expect(markedLines("a", "a\n\n \n\n|| true")).toEqual(["  a", "+ ", "+ || true"]);
  expect(markedLines("a", undefined)).toEqual(["- a"]);
});
