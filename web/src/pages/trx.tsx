/** One transaction: its content, and the proof that it is on the ledger. */
import type { JSX } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";

import type { Trx, TxStatus } from "../answers";
import { isDropped, path } from "../api";
import { Names } from "../consortium";
import {
  Asking,
  CheckSays,
  Facts,
  Foreign,
  Key,
  Part,
  Prose,
  Said,
  Trouble,
  When,
  Whole,
} from "../parts/basics";
import { Payload, typeName, useContent } from "../parts/payload";
import { Prove } from "../parts/prove";
import { Scope } from "../parts/rule";
import { KeyName, MapName } from "../parts/value";
import { keyLink, rulesLink } from "../links";
import { milliseconds } from "../format";
import { useApi } from "../use";
import { itemText } from "#verify/batch";
import { describeResult, type TrxResult } from "#verify/block";
import { toBase64 } from "#verify/bytes";
import { refusalIn } from "#verify/content";
import type { GroupProps } from "./group";

interface Receipt {
  receipt: { header: { id: number; epoch: number; history?: string }; result?: TrxResult };
}

/** Pause between two questions for a transaction that no block has, in milliseconds. */
const ASK_EVERY = 1000;

const STATUSES = {
  Unknown: "this node does not know it",
  Pending: "not committed yet",
  Committed: "committed",
  Invalid: "not in the ledger, and it never will be",
} as const;

const CAUSES = {
  false: "the expression was false",
  error: "the expression had an error, such as a missing field",
  budget: "the rules have exhausted their budget",
} as const;

/** A transaction of a `cft` group. */
export function ServiceTrxPage({ group, id }: GroupProps & { id: string }): JSX.Element {
  const { data, problem } = useApi<TxStatus>(
    path`api/v1/group/${group.group_id}/node/tx?transaction_id=${id}`,
    ASK_EVERY,
  );
  if (!data) return <Asking problem={problem} />;
  return (
    <>
      <h2 class="title">Transaction {data.transaction_id}</h2>
      <Facts rows={[["Status", STATUSES[data.status]]]} />
      {data.status === "Committed" && <Prove group={group} what={{ trx: id }} />}
    </>
  );
}

export function TrxPage({ group, id }: GroupProps & { id: string }): JSX.Element {
  const base = path`api/v1/trx/${group.group_id}/${id}`;
  // A transaction can expire without a new block, and a block can still take a dropped one.
  const [found, setFound] = useState<string>();
  const { data: trx, problem } = useApi<Trx>(base, found === base ? 0 : ASK_EVERY);
  useEffect(() => {
    if (trx) setFound(base);
  }, [trx, base]);
  const waiting = problem?.code === "not_found" && problem.cause !== "pruned";
  const { data: proof, problem: unproved } = useApi<Receipt>(
    trx ? path`api/v1/group/${group.group_id}/receipt/${id}` : undefined,
  );
  const { header, result } = proof?.receipt ?? {};
  const block = header?.history === undefined ? undefined : header.id;
  const { data: opened, problem: closed } = useContent(proof || unproved ? trx : undefined, group, block);
  const { content, stored } = opened ?? {};
  const refusal = content && refusalIn(result, content);
  // Before block format 5 the node gives no receipts, so the status has to tell the block and the result.
  const lacksReceipts = unproved?.code === "old_format";
  const { data: outcome } = useApi<TxStatus>(
    refusal || lacksReceipts ? path`api/v1/group/${group.group_id}/app/tx?transaction_id=${id}` : undefined,
  );
  const blockId = header?.id ?? outcome?.block;
  const check = outcome?.refused?.check;
  const names = useContext(Names);
  return (
    <>
      <h2 class="title">Transaction</h2>
      {!trx && waiting && (
        <p class="banner warn" role="status">
          No block contains this transaction yet. If a node has just accepted it, it appears here as soon as
          it is ordered.
        </p>
      )}
      {!trx && problem && isDropped(problem) && (
        <div class="banner bad" role="alert">
          <p class="strong">This node has dropped the transaction. No block contains it.</p>
          <p>
            <Said>{problem.message}</Said>
          </p>
          <p>
            <Prose text={problem.hint} />
          </p>
        </div>
      )}
      {!trx && problem && !waiting && !isDropped(problem) && <Trouble problem={problem} />}
      {result && result.status !== "done" && (
        <p class="banner bad strong">
          The transaction is in a block, but <Foreign>{describeResult(result, refusal)}</Foreign>.
        </p>
      )}
      {lacksReceipts && outcome?.status === "Invalid" && (
        <p class="banner bad strong">
          The transaction is in a block, but has had no effect: <Foreign>{outcome.reason ?? ""}</Foreign>.
        </p>
      )}
      {trx && (
        <>
          <Facts
            rows={[
              ["Id", <Whole key="id" value={trx.TrxId} />],
              ["Type", typeName(trx.Type)],
              names.has(trx.SenderPubkey) && ["Member", <Key value={trx.SenderPubkey} />],
              ["Sender", <Whole key="sender" value={trx.SenderPubkey} />],
              ["Signed", <When key="at" at={milliseconds(trx.TimeStamp ?? 0)} />],
              typeof blockId === "number" && [
                "Block",
                <a key="block" href={`#/group/${group.group_id}/block/${blockId}`}>
                  {blockId}
                </a>,
              ],
              stored?.item && ["Batch", itemText(stored.item)],
              result?.status === "done" && ["Result", describeResult(result)],
              refusal && [
                "Refused key",
                <a href={keyLink(group.group_id, refusal.map, refusal.key)}>
                  <MapName name={refusal.map} />/<KeyName name={refusal.key} />
                </a>,
              ],
              refusal?.rule && [
                "By the rule for",
                <a href={rulesLink(group.group_id)}>
                  <Scope rule={refusal.rule} />
                </a>,
              ],
              refusal && ["Because", CAUSES[refusal.cause]],
              check && ["The node says", <CheckSays check={check} />],
            ]}
          />
          {(opened || closed) && (
            <Prove
              group={group}
              what={{ trx: trx.TrxId }}
              fields={{
                type: trx.Type ?? 0,
                sender: trx.SenderPubkey,
                senderTime: trx.TimeStamp ?? "0",
                // The JSON of an item has other data than the ledger. The page shows the content of the block.
                data: stored ? toBase64(stored.data) : (trx.Data ?? ""),
                block: header?.id,
                result: result?.status,
              }}
            />
          )}
          <Part title="Content">
            {content ? <Payload trx={trx} group={group} content={content} /> : <Asking problem={closed} />}
          </Part>
        </>
      )}
    </>
  );
}
