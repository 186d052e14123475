/** One block: who agreed to it, and what is in it. */
import type { JSX } from "preact";

import type { Block, Group } from "../answers";
import { readTrxs } from "../keys";
import { Asking, Facts, Key, Part, Trouble, When, Whole } from "../parts/basics";
import { blockPath } from "../parts/blocks";
import { Trxs } from "../parts/payload";
import { Prove } from "../parts/prove";
import { milliseconds, number, plural } from "../format";
import { useApi, usePoll } from "../use";
import { fromBase64, toHex } from "../verify/bytes";
import { refuse } from "../verify/refused";
import type { GroupProps } from "./group";

function Contents({ group, id, hash }: { group: Group; id: number; hash: string }): JSX.Element {
  const { data, problem } = usePoll(hash, 0, async (signal) => {
    const { header, trxs } = await readTrxs(group, id, signal);
    return toHex(header.hash) === hash
      ? trxs
      : refuse("The node has sent the transactions of another block.");
  });
  return data ? <Trxs trxs={data} group={group.group_id} /> : <Asking problem={problem} />;
}

export function BlockPage({ group, status, id }: GroupProps & { id: number }): JSX.Element {
  const { data: block, problem } = useApi<Block>(blockPath(group.group_id, id));
  const hash = toHex(fromBase64(block?.BlockHash ?? "", "the hash"));
  const to = (other: number): string => `#/group/${group.group_id}/block/${other}`;
  return (
    <>
      <h2 class="title">{id === 0 ? "Genesis block" : `Block ${number(id)}`}</h2>
      <p class="row">
        {id > 0 && <a href={to(id - 1)}>Previous block</a>}
        {id < status.head && <a href={to(id + 1)}>Next block</a>}
      </p>
      {problem && <Trouble problem={problem} />}
      {block && (
        <>
          <Facts
            rows={[
              ["Hash", <Whole key="hash" value={hash} />],
              ["Made", <When key="at" at={milliseconds(block.TimeStamp)} />],
              block.Epoch !== undefined && ["Epoch", number(block.Epoch)],
              block.Quorate && ["View", number(block.Quorate.header.view)],
              block.Quorate
                ? [
                    "Signed by",
                    `${plural(block.Quorate.certificate.signatures.length, "producer")} of its view (place ${block.Quorate.certificate.signatures.map(({ producer }) => producer + 1).join(", ")})`,
                  ]
                : ["Signed by", <Key key="owner" value={block.ProducerPubkey} />],
            ]}
          />
          {id > 0 && (
            <Prove
              group={group}
              what={{ block: id }}
              fields={{
                hash,
                blockTime: block.TimeStamp,
                epoch: block.Epoch,
                view: block.Quorate?.header.view,
                signers: block.Quorate?.certificate.signatures.map(({ producer }) => producer),
              }}
            />
          )}
          {id > 0 && (
            <Part title={plural(block.Trxs?.length ?? 0, "transaction")}>
              <Contents group={group} id={id} hash={hash} />
            </Part>
          )}
        </>
      )}
    </>
  );
}
