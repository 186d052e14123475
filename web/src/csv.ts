/** Cells of a CSV file (RFC 4180) that a spreadsheet neither runs nor rounds. An apostrophe marks a cell as text. */
import { isNumber, plain } from "./record";

/** Without this mark Excel reads UTF-8 in the machine's code page. */
export const BYTE_ORDER_MARK = "\ufeff";
/** The digits that a spreadsheet keeps of a number. */
const EXACT_DIGITS = 15;

/**
 * The places where a formula could begin. A spreadsheet that expects semicolons or tabs ignores the quotes, and begins
 * a cell after each of these and after each line break. The writer's own apostrophe gets one too, so none is ambiguous.
 */
const FORMULA = /(^|[;\t\r\n])(?=(?:(?![\t\r\n])[\p{Z}\p{C}"])*[=+\-@＝＋－＠'])/gu;
/** A spreadsheet would make another number or a date of these: `007`, `1e5`, `3/4`. */
const NUMERIC = /^ *[.(]?\d[\d .,:/eE%)+-]*$/;
const DATE = /^\d{4}-\d\d-\d\d$/;

const isExact = (text: string): boolean =>
  /^-?(0|[1-9]\d*)(\.\d+)?$/.test(text) && text.replace(/\D/g, "").length <= EXACT_DIGITS;

export function textCell(text: string): string {
  const isMisread = NUMERIC.test(text) && !DATE.test(text) && (!isExact(text) || text.includes("."));
  return `"${(isMisread ? `'${text}` : text.replace(FORMULA, "$1'")).replaceAll('"', '""')}"`;
}

/** A text that is a plain number stays one, also a negative one, so that the spreadsheet can add it up. */
export const valueCell = (text: string): string => (isExact(text) ? text : textCell(text));

export const fieldCell = (json: string): string => (isNumber(json) ? valueCell(json) : textCell(plain(json)));

export const line = (cells: readonly string[]): string => `${cells.join(",")}\r\n`;
