/** What a node says about a write that a rule refuses. */
import type { FailedCheck } from "./types.js";

export interface Objection {
  sentence: string;
  check: FailedCheck | undefined;
}

/** The part of a node's sentence that repeats the check. */
const CLAUSE = / by check "[\w-]+" \("(?:\\.|[^"\\])*"\)/;

/** The field `check` of an answer. It only explains a refusal, so a malformed one hides no proved outcome. */
export function checkIn(fields: unknown): FailedCheck | undefined {
  const { name, message } = (fields as { check?: Record<string, unknown> } | undefined)?.check ?? {};
  return typeof name === "string" && typeof message === "string" ? { name, message } : undefined;
}

/** The text for people, which begins with the message of the check. */
export function wordsOf({ sentence, check }: Objection): string {
  return check ? `${check.message} (check "${check.name}": ${sentence.replace(CLAUSE, "")})` : sentence;
}
