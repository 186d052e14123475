/** Transactions that the application encrypts and signs itself. The node only passes them on. */
import { gcm } from "@noble/ciphers/aes.js";

import { concatBytes, toBase64 } from "#verify/bytes";
import { COMPARE_AND_SET, DELETE } from "#verify/content";
import { sha256 } from "#verify/hash";
import { encode, MAP_WRITES } from "#verify/proto";
import { isEncrypted, looksEncrypted, sealValue } from "#verify/sealed";
import type { Seed } from "#verify/seed";
import { encodeTrx, TRX_TYPES } from "#verify/trx";

import type { AskedWrite } from "./ledger.js";
import { randomBytes } from "./random.js";
import type { Signer } from "./signer.js";

const EMPTY = new Uint8Array();
const PUT = 0;

/** The writes as the ledger has them. It has no conditional delete: it compares and empties the key, and then deletes it. */
export const spelledOut = (writes: readonly AskedWrite[]): AskedWrite[] =>
  writes.flatMap((write) =>
    write.expected === undefined || write.value
      ? [write]
      : [
          { ...write, value: EMPTY },
          { ...write, expected: undefined },
        ],
  );

/** The payload of a MAP_WRITE. From format 5 on nodes seal the values, and a receipt can then disclose them. */
export function payloadOf(writes: readonly AskedWrite[], cipher: Uint8Array, nodesSeal: boolean): Uint8Array {
  const entries = spelledOut(writes).map(({ map, key, value, expected }) => {
    const stored = (bytes: Uint8Array): Uint8Array =>
      isEncrypted(map) && (!nodesSeal || looksEncrypted(bytes)) ? sealValue(cipher, map, key, bytes) : bytes;
    const op = expected !== undefined ? COMPARE_AND_SET : value ? PUT : DELETE;
    return { map, key, op, value: value ? stored(value) : EMPTY, expected: expected ? stored(expected) : undefined };
  });
  return encode(MAP_WRITES, { entries });
}

/** The JSON of a signed transaction, for `POST /api/v1/node/:gid/trx`. */
export async function signedTrx(
  { cipher, genesis }: Seed,
  signer: Signer,
  { trxId, type, payload }: { trxId: string; type: number; payload: Uint8Array },
): Promise<object> {
  const nonce = await randomBytes(12);
  const data = concatBytes(nonce, gcm(cipher, nonce).encrypt(payload));
  const [timeStamp, version] = [BigInt(Date.now()) * 1_000_000n, "2.0.0"];
  const unsigned = encodeTrx({
    ...{ trxId, type, groupId: genesis.group, data, timeStamp, version, senderPubkey: signer.key },
    ...{ expired: 0n, resendCount: 0n, nonce: 0n, senderSign: EMPTY, storageType: 0 },
  });
  return {
    ...{ trx_id: trxId, type: TRX_TYPES[type], data: toBase64(data), timestamp: String(timeStamp), version },
    ...{ sender_pubkey: signer.key, sender_sign: toBase64(signer.sign(sha256(unsigned))) },
  };
}
