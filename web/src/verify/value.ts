/** Proof that a key has a value, or has none, after a block (docs: "Ledger format", "The state tree"). */
import {
  certifies,
  readCertificate,
  readHeader,
  versionOf,
  withinView,
  type Certificate,
  type Header,
} from "./block";
import { concatBytes, same, utf8ToBytes } from "./bytes";
import { Reader, string, VERSION } from "./codec";
import { sha256 } from "./hash";
import { refuse } from "./refused";
import type { View } from "./view";

const MAX_MAP_NAME = 128;
const MAX_KEY = 1024;
const MAX_VALUE = 1024 * 1024;
/** One hash for each bit of a key's hash. */
const MAX_PATH = 256;

const EMPTY = utf8ToBytes("SPARSE_MERKLE_PLACEHOLDER_HASH__");
const LEAF = utf8ToBytes("JMT::LeafNode");
const NODE = utf8ToBytes("JMT::IntrnalNode");

/** What the path of a key leads to. An empty subtree and the leaf of another key prove that it has no value. */
type End =
  | { kind: "empty" }
  | { kind: "value"; stored: Uint8Array }
  | { kind: "other"; keyHash: Uint8Array; valueHash: Uint8Array };

export interface ValueProof {
  header: Header;
  certificate: Certificate;
  map: string;
  key: Uint8Array;
  end: End;
  /** The hashes beside the path, from its end up to the root. */
  siblings: Uint8Array[];
}

function readEnd(reader: Reader): End {
  const kind = reader.u8();
  if (kind === 0) return { kind: "empty" };
  if (kind === 1) return { kind: "value", stored: reader.string("value", MAX_VALUE) };
  if (kind === 2) return { kind: "other", keyHash: reader.raw(32), valueHash: reader.raw(32) };
  return reader.wrong("unknown end of the path");
}

export function readValueProof(bytes: Uint8Array): ValueProof {
  const reader = Reader.versioned(bytes, "the proof", VERSION.formats);
  const proof = {
    header: readHeader(reader),
    certificate: readCertificate(reader),
    map: reader.text("the name of the map", MAX_MAP_NAME),
    key: reader.string("key", MAX_KEY),
    end: readEnd(reader),
    siblings: reader.list("path", MAX_PATH, () => reader.raw(32)),
  };
  reader.finish(versionOf(proof.header));
  return proof;
}

const hash = (...parts: Uint8Array[]): Uint8Array => sha256(concatBytes(...parts));

const turnsRight = (keyHash: Uint8Array, depth: number): boolean =>
  ((keyHash[depth >> 3] ?? 0) & (0x80 >> (depth & 7))) !== 0;

function endHash({ end, siblings }: ValueProof, keyHash: Uint8Array): Uint8Array {
  if (end.kind === "empty") return EMPTY;
  if (end.kind === "value") return hash(LEAF, keyHash, sha256(end.stored));
  const isOnPath = siblings.every(
    (_, depth) => turnsRight(end.keyHash, depth) === turnsRight(keyHash, depth),
  );
  if (!isOnPath || same(end.keyHash, keyHash))
    refuse("the leaf in the proof does not show that the key has no value");
  return hash(LEAF, end.keyHash, end.valueHash);
}

/** Checks a proof against the view that made its block, and the view after that. */
export function checkValueProof(proof: ValueProof, view: View, next: View | undefined): void {
  const { header, certificate, map, key, siblings } = proof;
  const stateRoot = header.stateRoot ?? refuse(`blocks of format ${header.format} have no root of the state`);
  const keyHash = hash(string(utf8ToBytes(map)), key);
  const root = siblings.reduce(
    (below, sibling, step) =>
      turnsRight(keyHash, siblings.length - 1 - step)
        ? hash(NODE, sibling, below)
        : hash(NODE, below, sibling),
    endHash(proof, keyHash),
  );
  if (!same(root, stateRoot)) refuse(`the state after block ${header.id} has something else for this key`);
  certifies(certificate, header, view);
  withinView(header, view, next);
}
