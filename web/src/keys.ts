/** Opens the transactions of a block with the group's keys. */
import type { Group } from "./answers";
import { get, path } from "./api";
import { maybe } from "./search";
import { readBlock, type Header } from "./verify/block";
import { fromBase64, fromHex } from "./verify/bytes";
import { contentOf, disclosedContent, trxReport, type TrxReport } from "./verify/content";
import { Keyring } from "./verify/keyring";

/** The keys that the reader's token may have. */
async function keysOf(group: Group, first: Uint8Array, signal: AbortSignal): Promise<Keyring> {
  const from = path`api/v1/group/${group.group_id}/keys`;
  const answer = await maybe(get<{ keys: { generation: number; key: string }[] }>(from, signal));
  const ring = new Keyring(first);
  for (const { generation, key } of answer?.keys ?? []) ring.add(generation, fromHex(key, "a key"));
  return ring;
}

/** Reads the block's canonical bytes, because its JSON lacks the results and the hashes of the plaintexts. */
export async function readTrxs(
  group: Group,
  id: number,
  signal: AbortSignal,
): Promise<{ header: Header; trxs: TrxReport[] }> {
  const { block } = await get<{ block: string }>(
    path`api/v1/group/${group.group_id}/certified/${id}`,
    signal,
  );
  const { header, trxs, results, contents } = readBlock(fromBase64(block, "the block"));
  const first = fromHex(group.cipher_key, "the cipher key");
  const ring = header.commitments && (await keysOf(group, first, signal));
  const reports = trxs.map((trx, place) => {
    const named = contents[place];
    const plaintext = named && ring?.open(trx.data, named);
    const content = plaintext
      ? disclosedContent(trx.type, plaintext, first)
      : contentOf(trx.type, trx.data, ring ? undefined : first);
    return trxReport(trx, results[place], content);
  });
  return { header, trxs: reports };
}
