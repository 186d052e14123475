/** Hands files to the reader. */
import type { Place } from "./maps";
import { beginningOf, spell } from "./text";

/** Lets the browser download bytes, a text, or an object as JSON. The type keeps it from showing them as a page. */
export function save(name: string, file: Blob | object | string): void {
  const link = document.createElement("a");
  const content = typeof file === "string" || file instanceof Blob ? file : JSON.stringify(file);
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

/** Characters of a file's name before its ending. File systems take 255 bytes. */
const NAME = 60;

export const fileName = (text: string, ending: string): string =>
  `${Array.from(text.replace(/[^\p{L}\p{N}]+/gu, "-"))
    .slice(0, NAME)
    .join("")}.${ending}`;

const KINDS = [
  { begins: "%PDF-", ending: "pdf", words: "PDF document" },
  { begins: "\x89PNG", ending: "png", words: "PNG image" },
  { begins: "\xff\xd8\xff", ending: "jpg", words: "JPEG image" },
  { begins: "PK\x03\x04", ending: "zip", words: "ZIP or Office file" },
] as const;

export function kindOf(bytes: Uint8Array): (typeof KINDS)[number] | undefined {
  const first = String.fromCharCode(...bytes.subarray(0, 8));
  return KINDS.find(({ begins }) => first.startsWith(begins));
}

/** The ending follows from the bytes, because the writer could name a key `invoice.html` or `invoice.exe`. */
export async function saveValue({ map, key }: Place, value: Blob): Promise<void> {
  const first = new Uint8Array(await value.slice(0, 1024).arrayBuffer());
  const name = `${map}-${spell(key)}`;
  const found = kindOf(first)?.ending ?? (beginningOf(first) === undefined ? "bin" : "txt");
  const ending = (found === "zip" ? /\.(docx|xlsx|pptx|odt|ods)$/.exec(name)?.[1] : undefined) ?? found;
  save(fileName(name.replace(new RegExp(`\\.${ending}$`), ""), ending), value);
}
