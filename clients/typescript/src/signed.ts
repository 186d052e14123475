/** Transactions that the application encrypts and signs itself. The node only passes them on. */
import { gcm } from "@noble/ciphers/aes.js";

import { batchDigest, batchId, itemKey } from "#verify/batch";
import { concatBytes, fromBase64Url, randomBytes, toBase64 } from "#verify/bytes";
import { string, u16, u32, u64 } from "#verify/codec";
import { ADD, canFail, COMPARE_AND_SET, DELETE, SET_IF_VERSION } from "#verify/content";
import { leafHash, merkleRoot, sha256 } from "#verify/hash";
import { encode, MAP_WRITES, type Message } from "#verify/proto";
import { FOR_MEMBERS, isEncrypted, looksEncrypted, placeOf, sealCommitted, sealValue } from "#verify/sealed";
import { encodeTrx, TRX_TYPES } from "#verify/trx";
import { versionBytes } from "#verify/version";

import type { Call } from "./call.js";
import { InvalidInput } from "./errors.js";
import { KEY_CHECKS } from "./key-checks.js";
import type { AskedWrite } from "./ledger.js";
import { sealFile } from "./readers.js";
import type { Signer } from "./signer.js";

const EMPTY = new Uint8Array();
const PUT = 0;

type Entry = Message<typeof MAP_WRITES>["entries"][number];

/**
 * The writes as the ledger has them, without the checks. It has no conditional delete: it compares and empties the key, and
 * then deletes it.
 */
export const spelledOut = (writes: readonly AskedWrite[]): AskedWrite[] =>
  writes
    .filter(({ isCheck }) => !isCheck)
    .flatMap((write) =>
      !canFail(write) || write.value
        ? [write]
        : [
            { ...write, value: EMPTY },
            { map: write.map, key: write.key, value: null },
          ],
    );

/**
 * The payload of a MAP_WRITE. Nodes seal the values, and a receipt can then disclose them. `readers` are
 * those of a private group.
 */
export function payloadOf(
  writes: readonly AskedWrite[],
  { cipher, readers }: { cipher: Uint8Array; readers: Uint8Array[] | undefined },
): Uint8Array {
  const entryOf = ({ map, key, value, expected, expectedVersion, amount, isCheck }: AskedWrite): Entry => {
    if (amount !== undefined) return { map, key, op: ADD, value: u64(amount), expected: undefined };
    const stored = (bytes: Uint8Array): Uint8Array => {
      if (!isEncrypted(map)) return bytes;
      if (readers) return concatBytes(FOR_MEMBERS, sealFile(readers, concatBytes(placeOf(map, key), bytes)));
      return looksEncrypted(bytes) ? sealValue(cipher, map, key, bytes) : bytes;
    };
    const op = expected !== undefined ? COMPARE_AND_SET : value ? PUT : DELETE;
    const sent = {
      value: value && !isCheck ? stored(value) : EMPTY,
      expected: expected ? stored(expected) : undefined,
    };
    if (expectedVersion === undefined) return { map, key, op, ...sent };
    const version = versionBytes(expectedVersion);
    if (!version)
      throw new InvalidInput("expectedVersion is not a version of this group", "pass the `version` of a read");
    return { map, key, op: SET_IF_VERSION, value: sent.value, expected: version };
  };
  const entries = spelledOut(writes).map(entryOf);
  const checks = writes.filter(({ isCheck }) => isCheck).map(entryOf);
  return concatBytes(encode(MAP_WRITES, { entries }), encode(KEY_CHECKS, { entries: checks }));
}

export interface Unsigned {
  trxId: string;
  type: number;
  payload: Uint8Array;
  readers?: Uint8Array[] | undefined;
}

/** The group, its key in force, and the call whose deadline bounds the signer. */
export interface Sealing {
  call: Call;
  group: string;
  generation: number;
  key: Uint8Array;
}

const now = (): bigint => BigInt(Date.now()) * 1_000_000n;

/** The JSON of a signed transaction, for `POST /api/v1/node/:gid/trx`. A post of a private group has `readers`. */
export async function signedTrx(
  { call, group, key }: Sealing,
  signer: Signer,
  { trxId, type, payload, readers }: Unsigned,
): Promise<object> {
  const nonce = randomBytes(12);
  const data = readers ? sealFile(readers, payload) : concatBytes(nonce, gcm(key, nonce).encrypt(payload));
  const [timeStamp, version] = [now(), "2.0.0"];
  const unsigned = encodeTrx({
    ...{ trxId, type, groupId: group, data, timeStamp, version, senderPubkey: signer.key },
    ...{ expired: 0n, resendCount: 0n, nonce: 0n, senderSign: EMPTY, storageType: 0 },
  });
  return {
    ...{ trx_id: trxId, type: TRX_TYPES[type], data: toBase64(data), timestamp: String(timeStamp), version },
    ...{ sender_pubkey: signer.key, sender_sign: toBase64(await signer.signWithin(call, sha256(unsigned))) },
  };
}

/** The last day of a batch whose id follows from an idempotency key, which holds for ever. */
export const NO_LAST_DAY = Uint8Array.of(0xff, 0xff);

/** As `signedTrx`, for the envelope of a batch. */
export async function signedBatch(
  { call, group, generation, key }: Sealing,
  signer: Signer,
  { type, tag, payloads }: { type: number; tag: Uint8Array; payloads: readonly Uint8Array[] },
): Promise<object> {
  const [batch, time] = [{ sender: fromBase64Url(signer.key, "the key"), nonce: randomBytes(16) }, now()];
  const items = payloads.map((payload, index) => sealCommitted(itemKey(key, batch, index), payload));
  const head = concatBytes(
    ...[Uint8Array.of(type), batch.sender, u32(generation), batch.nonce, tag, NO_LAST_DAY],
    ...[u64(time), u64(0), u16(items.length), merkleRoot(items.map(leafHash))],
  );
  const signature = await signer.signWithin(call, batchDigest(group, head));
  const data = concatBytes(head, signature, u32(items.length), ...items.map(string));
  return {
    ...{ trx_id: batchId(group, batch.sender, tag, NO_LAST_DAY), type: TRX_TYPES[type], data: toBase64(data) },
    ...{ timestamp: String(time), version: "batch.5", sender_pubkey: signer.key, sender_sign: toBase64(signature) },
  };
}
