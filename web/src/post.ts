/** Lays out the text of a post. Parsing it and writing it again would round numbers and drop repeated keys. */

/** Most levels of arrays and objects in a post that counts as JSON, as in the node. */
const MAX_DEPTH = 128;
/** A string, an empty array or object, a punctuation mark, or a number or word. */
const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|\[\s*\]|\{\s*\}|[[\]{},:]|[^\s[\]{},:]+/g;

/** A JSON text with line breaks and indentation; any other text as it is. */
export function indented(text: string): string {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let [shown, depth] = ["", 0];
  const line = (levels: number): string => `\n${"  ".repeat(levels)}`;
  for (const [token] of text.matchAll(TOKEN)) {
    if (token === "{" || token === "[") shown += token + line(++depth);
    else if (token === "}" || token === "]") shown += line(--depth) + token;
    else if (token === ",") shown += token + line(depth);
    else if (token === ":") shown += ": ";
    // Strings lose nothing on this way, and their letters appear in place of escapes.
    else if (token.startsWith('"')) shown += JSON.stringify(JSON.parse(token));
    else shown += token.replace(/\s/g, "");
    if (depth > MAX_DEPTH) return text;
  }
  return shown;
}

/** A text on one line; a JSON text also with letters in place of escapes. */
export const oneLine = (text: string): string => indented(text).replace(/\n */g, " ");

/** The text of a post that is a note. */
export function noteOf(text: string): string | undefined {
  try {
    const { object } = JSON.parse(text) as { object?: { content?: unknown } };
    return typeof object?.content === "string" && object.content !== "" ? object.content : undefined;
  } catch {
    return undefined;
  }
}
