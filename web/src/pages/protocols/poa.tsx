/** HoneyBadgerBFT: the producers, and whose proposals each epoch has included. */
import type { JSX } from "preact";

import type { Consensus, Epoch } from "../../answers";
import { path } from "../../api";
import { Asking, Facts, Key, Kind, Part, State, Table } from "../../parts/basics";
import { LatestBlocks } from "../../parts/blocks";
import { rowsOf } from "../../epochs";
import { number, plural } from "../../format";
import { useApi, usePoll } from "../../use";
import { faulty, quorum } from "#verify/faults";
import { useViews } from "../changes";
import { Reach } from "../../parts/reach";
import type { GroupProps } from "../group";
import { everybody } from "../members";

/** How many epochs the page asks for: those of 100 s if the group has the shortest interval. */
const ASKED = 200;
/** Rows that are shown. */
const SHOWN = 20;

/** The latest epochs; the latest blocks if the node does not know whose proposals were included. */
function Epochs({ group, status, producers }: GroupProps & { producers: string[] }): JSX.Element {
  const id = group.group_id;
  const { data, problem } = useApi<{ epochs: Epoch[] }>(path`api/v1/group/${id}/epochs?num=${ASKED}`, 2000);
  const { report } = useViews(group, status.view, status.ready);
  if (!data) return <Asking problem={problem} />;
  const { epochs } = data;
  if (epochs.length === 0) {
    return (
      <>
        <p>
          {status.producing
            ? "This node has ordered no epoch since it was started."
            : "Only producers know whose proposals were included: open this page on one of them."}{" "}
          These are the blocks on the ledger:
        </p>
        <LatestBlocks group={id} head={status.head} epoch={status.epoch} />
      </>
    );
  }
  const rows = rowsOf(epochs, report?.views ?? [{ firstBlock: 0, producers }]).slice(0, SHOWN);
  return (
    <Table
      caption="Latest epochs. The number after a producer counts the transactions in its proposal."
      columns={["Epoch", "Block", "Included", "Left out"]}
      rows={rows.map(({ first, epoch, next, block, included, missing }) => ({
        key: `${next}.${first}`,
        cells: [
          first === epoch ? number(epoch) : `${number(first)} to ${number(epoch)}`,
          block === null ? (
            "none"
          ) : (
            <a key="block" href={`#/group/${id}/block/${block}`}>
              {number(block)}
            </a>
          ),
          <ul key="included" class="inline">
            {included.map(({ member, trxs }) => (
              <li key={member}>
                <Key value={member} />
                {number(trxs)}
              </li>
            ))}
          </ul>,
          missing.length === 0 ? (
            "none"
          ) : (
            <ul key="missing" class="inline">
              {missing.map((key) => (
                <li key={key}>
                  <State mood="warn">
                    <Key value={key} />
                  </State>
                </li>
              ))}
            </ul>
          ),
        ],
      }))}
    />
  );
}

export function PoaPage({ group, status }: GroupProps): JSX.Element {
  const id = group.group_id;
  const { data: consensus, problem } = useApi<Consensus>(path`api/v1/group/${id}/consensus`, 2000);
  const { data: people } = usePoll(id, 3000, (signal) => everybody(id, signal));
  if (!consensus) return <Asking problem={problem} />;
  const producers = consensus.producers.map((producer) => producer.ProducerPubkey);
  const most = faulty(producers.length);
  return (
    <>
      <Part
        title={<Kind name="poa" />}
        note="There is no leader: in each epoch every producer proposes some transactions, and the committee agrees on which proposals to include."
      >
        <Facts
          rows={[
            ["Epoch", number(status.epoch ?? 0)],
            ["Time between epochs", `${number(consensus.trx_epoch_interval)} ms`],
            ["May be faulty", `${most} of ${plural(producers.length, "producer")}`],
            ["Signatures of a block", `${quorum(producers.length, status.block_format ?? 1)} at least`],
          ]}
        />
        <Table
          caption={plural(producers.length, "producer")}
          columns={["Place", "Producer", "Connection"]}
          rows={producers.map((key, place) => ({
            key,
            cells: [
              place + 1,
              <Key key="key" value={key} />,
              <Reach key="reach" member={people?.known.get(key)} own={key === group.user_pubkey} />,
            ],
          }))}
        />
      </Part>
      <Part
        title="Proposals included in each epoch"
        note="A proposal that does not arrive in time is left out, and its producer proposes the same transactions again. Several producers may propose the same transaction; the block contains it once."
      >
        <Epochs group={group} status={status} producers={producers} />
      </Part>
    </>
  );
}
