/** One transaction: its content, and the proof that it is on the ledger. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";

import type { Trx } from "../answers";
import { path } from "../api";
import { Ago, Facts, Part, Trouble, Whole } from "../parts/basics";
import { Payload } from "../parts/payload";
import { Prove } from "../parts/prove";
import { milliseconds } from "../format";
import { useApi } from "../use";
import { describeResult, type TrxResult } from "../verify/block";
import { TRX_TYPES } from "../verify/trx";
import type { GroupProps } from "./group";

interface Receipt {
  receipt: { header: { id: number; epoch: number }; result?: TrxResult };
}

/** Pause between two questions for a transaction that no block has, in milliseconds. */
const ASK_EVERY = 1000;

export function TrxPage({ group, id }: GroupProps & { id: string }): JSX.Element {
  const base = path`api/v1/trx/${group.group_id}/${id}`;
  // A transaction can expire without a new block, and a block can still take a dropped one.
  const [found, setFound] = useState<string>();
  const { data: trx, problem } = useApi<Trx>(base, found === base ? 0 : ASK_EVERY);
  useEffect(() => {
    if (trx) setFound(base);
  }, [trx, base]);
  const waiting = problem?.code === "not_found";
  const { data: proof } = useApi<Receipt>(
    trx ? path`api/v1/group/${group.group_id}/receipt/${id}` : undefined,
  );
  const { header, result } = proof?.receipt ?? {};
  return (
    <>
      <h2 class="title">Transaction</h2>
      {!trx && waiting && (
        <p class="banner warn" role="status">
          No block has this transaction yet. If a node has just accepted it, it appears here as soon as it is
          ordered.
        </p>
      )}
      {!trx && !waiting && problem && <Trouble problem={problem} />}
      {trx && (
        <>
          <Facts
            rows={[
              ["Id", <Whole key="id" value={trx.TrxId} />],
              ["Type", TRX_TYPES[trx.Type ?? 0] ?? `type ${trx.Type}`],
              ["Sender", <Whole key="sender" value={trx.SenderPubkey} />],
              ["Signed", <Ago key="at" at={milliseconds(trx.TimeStamp ?? 0)} />],
              header && [
                "Block",
                <a key="block" href={`#/group/${group.group_id}/block/${header.id}`}>
                  {header.id}
                </a>,
              ],
              result && ["Result", describeResult(result)],
            ]}
          />
          <Prove group={group.group_id} what={{ trx: trx.TrxId }} />
          <Part title="Content">
            <Payload trx={trx} group={group} />
          </Part>
        </>
      )}
    </>
  );
}
