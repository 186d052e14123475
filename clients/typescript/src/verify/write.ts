/** Values of `cft` groups. The entry that has written a key proves its value, together with its receipt. */
import { fromBase64, fromHex, same, toHex } from "./bytes";
import { readEntry } from "./entry";
import { sha256 } from "./hash";
import { textIn, type Json } from "./json";
import { refuse } from "./refused";
import { checkServiceReceipt, type ServiceReceipt } from "./service";

/** The map with a token's name that does not fit into the stamp. */
const TOKEN = "public:ccf.internal.quorate_token";

/** The `sender` of writes that no single node has sent, such as those that waited for a parallel chain. */
export const NO_NODE = "000000000000";

/** The leader's statement about a transaction. */
export interface Stamp {
  /** Milliseconds since 1970. */
  time: number;
  /** The first 12 digits of the id of the node that has taken the request. */
  sender: string;
  /** `local` or `token:NAME`. */
  caller: string | undefined;
}

/** A write that is in the ledger. A later one may have replaced it. */
export interface ServiceWrite extends ServiceReceipt {
  map: string;
  key: Uint8Array;
  /** Null for a deletion. */
  value: Uint8Array | null;
  stamp: Stamp | undefined;
}

/** What an entry has written to a key of a public map; undefined if nothing. */
function written(entry: Uint8Array, map: string, key: Uint8Array): Uint8Array | null | undefined {
  return readEntry(entry).rows.find((row) => row.map === map && same(row.key, key))?.value;
}

/** The stamp in a claims digest, if it is one. Without the checked entry a long token name ends with `…`. */
export function readStamp(claims: string | undefined, entry?: Uint8Array): Stamp | undefined {
  const [, kind, time, sender, name] = /^7173310([0-3])(.{12})(.{12})(.{32})$/.exec(claims ?? "") ?? [];
  if (!time || !sender || !name) return undefined;
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const short = decoder.decode(fromHex(name.replace(/(00)+$/, ""), "the stamp"));
  const whole = kind === "3" && entry && written(entry, TOKEN, new Uint8Array(8));
  const long = whole ? decoder.decode(whole) : `${short}…`;
  const caller = [undefined, "local", `token:${short}`, `token:${long}`][Number(kind)];
  return { time: parseInt(time, 16), sender, caller };
}

/** Whether a file is the proof of a value of a `cft` group. */
export const isServiceWrite = (file: Json): boolean => file["kind"] === "quorate.write.v1";

/** Checks a file of `kv get --prove` by the certificate of the service. */
export function checkServiceWrite(file: Json, certificate: string): ServiceWrite {
  const receipt = file["receipt"];
  if (typeof receipt !== "object" || receipt === null) return refuse('the file has no "receipt"');
  const proven = checkServiceReceipt(receipt as Json, certificate);
  const entry = fromBase64(textIn(file, "entry"), "the entry");
  if (toHex(sha256(entry)) !== proven.writeSet) refuse("the entry in the file does not match the receipt");
  const [map, key] = [textIn(file, "map"), fromBase64(textIn(file, "key"), "the key")];
  const value = written(entry, map, key);
  if (value === undefined) return refuse("the transaction has not written this key");
  return { ...proven, map, key, value, stamp: readStamp(proven.claims, entry) };
}
