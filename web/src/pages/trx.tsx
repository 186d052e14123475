/** One transaction: its content, and the proof that it is on the ledger. */
import type { JSX } from "preact";
import { useContext, useEffect, useState } from "preact/hooks";

import type { Trx, TxStatus } from "../answers";
import { isDropped, path } from "../api";
import { Names } from "../consortium";
import { Asking, Facts, Key, Part, Prose, Said, Trouble, When, Whole } from "../parts/basics";
import { Payload, typeName } from "../parts/payload";
import { Prove } from "../parts/prove";
import { milliseconds } from "../format";
import { useApi } from "../use";
import { describeResult, type TrxResult } from "../verify/block";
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
  const names = useContext(Names);
  return (
    <>
      <h2 class="title">Transaction</h2>
      {!trx && waiting && (
        <p class="banner warn" role="status">
          No block has this transaction yet. If a node has just accepted it, it appears here as soon as it is
          ordered.
        </p>
      )}
      {!trx && problem && isDropped(problem) && (
        <div class="banner bad" role="alert">
          <p class="strong">This node has dropped the transaction. No block has it.</p>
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
        <p class="banner bad strong">The transaction is in a block, but {describeResult(result)}.</p>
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
              header && [
                "Block",
                <a key="block" href={`#/group/${group.group_id}/block/${header.id}`}>
                  {header.id}
                </a>,
              ],
              result?.status === "done" && ["Result", describeResult(result)],
            ]}
          />
          <Prove
            group={group}
            what={{ trx: trx.TrxId }}
            fields={{
              type: trx.Type ?? 0,
              sender: trx.SenderPubkey,
              senderTime: trx.TimeStamp ?? "0",
              data: trx.Data ?? "",
              block: header?.id,
              result: result?.status,
            }}
          />
          <Part title="Content">
            {proof || unproved ? (
              <Payload
                trx={trx}
                group={group}
                block={header?.history === undefined ? undefined : header.id}
              />
            ) : (
              <Asking problem={undefined} />
            )}
          </Part>
        </>
      )}
    </>
  );
}
