/** Reads detached values and their copies. No byte leaves this module unless it fits the reference. */
import { call, path, Problem } from "./api";
import type { Place } from "./maps";
import { concatBytes, toHex } from "./verify/bytes";
import { Hashes, PIECE, piecesOfBlob, type Reference } from "./verify/detached";
import { refuse } from "./verify/refused";

/** Bytes of the salt, and of the hash of a piece. */
const HASH = 32;
const OTHER_BYTES =
  "The node has sent other bytes than the ledger names, so the page has dropped them. Ask another reader for the value.";

export interface VersionCopies {
  version: string;
  writer: string;
  size: number;
  commitment: string;
  erased?: { by: string; time: string };
  holders: {
    member: string;
    former: boolean;
    state: "held" | "missing" | "unknown" | "confirmed" | "unconfirmed";
  }[];
}

export interface Copies {
  /** The latest first. The numbers also count those that it lacks. */
  versions: VersionCopies[];
  kept: number;
  /** Those of the kept ones that an erasure of the whole key has left. */
  left: number;
  erased: number;
}

export const detachedPath = (
  { group, map, key }: Place,
  what: "detached" | "copies" | "erasures" = "detached",
): string => path`api/v1/group/${group}/app/${what}?map=${map}&key=${key}`;

const withManifest = (
  place: Place,
  { writer, commitment }: Reference,
  signal?: AbortSignal,
): Promise<Response> =>
  call(detachedPath(place) + path`&writer=${writer}&commitment=${commitment}&manifest=true`, {
    signal: signal ?? null,
  });

const manifestSize = ({ size }: Reference): number => HASH * (1 + Math.ceil(size / PIECE));

/** A blob, because the browser can keep a large one on its disk. */
export async function readDetached(place: Place, reference: Reference, signal?: AbortSignal): Promise<Blob> {
  const answer = await (await withManifest(place, reference, signal)).blob().catch(() => {
    throw new Problem(
      0,
      "unreachable",
      "The download broke off, or this browser has no room for it. Try again.",
    );
  });
  const [value, hashes] = [answer.slice(manifestSize(reference)), new Hashes()];
  for await (const piece of piecesOfBlob(value)) {
    signal?.throwIfAborted();
    hashes.add(piece);
  }
  const salt = new Uint8Array(await answer.slice(0, HASH).arrayBuffer());
  return hashes.areOf(reference, salt) ? value : refuse(OTHER_BYTES);
}

/** The salt for a proof file; `undefined` if the value is erased or not for this reader. */
export async function readSalt(place: Place, reference: Reference): Promise<string | undefined> {
  const [stop, size] = [new AbortController(), manifestSize(reference)];
  try {
    const reader = (await withManifest(place, reference, stop.signal)).body?.getReader();
    let read: Uint8Array = new Uint8Array();
    while (read.length < size) read = concatBytes(read, (await reader?.read())?.value ?? refuse(OTHER_BYTES));
    const [salt, hashes] = [read.subarray(0, HASH), new Hashes(reference.size, read.subarray(HASH, size))];
    return hashes.areOf(reference, salt) ? toHex(salt) : refuse(OTHER_BYTES);
  } catch (error) {
    if (error instanceof Problem && ["NotAReader", "Erased"].includes(error.code)) return undefined;
    throw error;
  } finally {
    stop.abort();
  }
}
