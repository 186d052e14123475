/** Numbers, times and keys as people read them. */

const NUMBER = new Intl.NumberFormat("en");
const PRECISE = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
export const number = (value: number): string => NUMBER.format(value);
export const rounded = (value: number): string => PRECISE.format(value);

export const plural = (count: number, one: string, many = `${one}s`): string =>
  `${number(count)} ${count === 1 ? one : many}`;

/** A duration with its largest unit, for example `3 min`. */
export function duration(seconds: number): string {
  const units = [
    [86_400, "d"],
    [3600, "h"],
    [60, "min"],
  ] as const;
  for (const [length, unit] of units) if (seconds >= length) return `${Math.floor(seconds / length)} ${unit}`;
  return `${Math.max(0, Math.floor(seconds))} s`;
}

/** A quantity of bytes with its unit. */
export function bytes(value: number): string {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let [rest, place] = [value, 0];
  while (rest >= 1000 && place < units.length - 1) [rest, place] = [rest / 1000, place + 1];
  return `${rounded(rest)} ${units[place] ?? ""}`;
}

/** A time in nanoseconds since 1970 (a decimal text, or a number that is not exact) as milliseconds. */
export const milliseconds = (nanoseconds: string | number): number => Number(nanoseconds) / 1e6;

/** A key or hash, short enough to be read and compared at a glance. */
export function short(text: string): string {
  return text.length <= 16 ? text : `${text.slice(0, 8)}…${text.slice(-4)}`;
}

/** The protocol of each kind of group. */
export const PROTOCOLS: Readonly<Record<string, string>> = {
  poa: "HoneyBadgerBFT",
  bft: "Mod-SMaRt",
  cft: "signed Raft",
};
