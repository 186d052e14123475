/** The named checks of a rule: how they form its expression, and what a proposal changes of them. */

/** What a refusal says of its check. */
export interface FailedCheck {
  name: string;
  message: string;
}

/** A part of a rule, as the node has split it. The part without a name comes first, and has no message. */
export interface Check extends FailedCheck {
  rule: string;
}

/** The limits of `crates/cel/src/checks.rs`. Beyond them a node would take the checks for one plain expression. */
const NAME = /^[\w-]{1,64}$/;
const MESSAGE = /^[^\p{Cc}\u2028-\u202e\u2066-\u2069]{1,200}$/u;

/** Why a rule cannot have these named checks, if it cannot. */
export function flawOf(checks: readonly Check[]): string | undefined {
  for (const [place, { name, message }] of checks.entries()) {
    if (!NAME.test(name)) return `Check ${place + 1} needs a name of 1 to 64 ASCII letters, digits, - and _.`;
    if (checks.slice(0, place).some((earlier) => earlier.name === name))
      return `Two checks have the name ${name}. Rename one.`;
    if (message.trim() === "" || !MESSAGE.test(message))
      return `Check ${place + 1} needs a message of 1 to 200 characters, without control characters.`;
  }
  return undefined;
}

/** The expression that a group stores. A node finds the checks again only in exactly this layout. */
export function joined(unnamed: string, checks: readonly Check[]): string {
  if (checks.length === 0) return unnamed;
  const parts = checks.map(({ name, message, rule }) => `// check "${name}": ${message}\n(\n${rule}\n)`);
  if (unnamed.trim() !== "") parts.unshift(`(\n${unnamed}\n)`);
  return parts.join(" &&\n");
}

export interface CheckChange {
  name: string;
  before: Check | undefined;
  after: Check | undefined;
  /** Whether a known message gets another expression, also under a new name. Its words then hide the change. */
  keepsMessage: boolean;
}

/** The checks that are changed or added, and then those that are removed. */
export function changesOf(present: readonly Check[], proposed: readonly Check[]): CheckChange[] {
  const names = new Set([...proposed, ...present].map(({ name }) => name));
  return [...names].flatMap((name) => {
    const before = present.find((check) => check.name === name);
    const after = proposed.find((check) => check.name === name);
    if (before?.rule === after?.rule && before?.message === after?.message) return [];
    const keepsMessage =
      after !== undefined &&
      name !== "" &&
      present.some(({ message, rule }) => letters(message) === letters(after.message) && rule !== after.rule);
    return [{ name, before, after, keepsMessage }];
  });
}

/** A further space or an invisible character does not make a message read differently. */
const letters = (message: string): string => message.replace(/[\s\p{Default_Ignorable_Code_Point}]/gu, "");

/** A run of empty lines counts once, so that it cannot push the rest out of sight. */
const linesOf = (text: string | undefined): string[] => text?.replace(/\n\s*\n/g, "\n\n").split("\n") ?? [];

/** The lines of two texts with the marks `-` and `+`. Equal lines at the start and the end appear once. */
export function markedLines(before: string | undefined, after: string | undefined): string[] {
  const removed = linesOf(before);
  const added = linesOf(after);
  const first: string[] = [];
  const last: string[] = [];
  while (removed.length > 0 && removed[0] === added[0]) {
    first.push(...removed.splice(0, 1));
    added.shift();
  }
  while (removed.length > 0 && removed.at(-1) === added.at(-1)) {
    last.unshift(...removed.splice(-1));
    added.pop();
  }
  const mark = (sign: string, lines: string[]): string[] => lines.map((line) => `${sign} ${line}`);
  return [...mark(" ", first), ...mark("-", removed), ...mark("+", added), ...mark(" ", last)];
}
