/** The writes to a key: from proofs that this browser has checked, or else as the node lists them. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";

import type { Group, Trx } from "../../answers";
import { path, type Problem } from "../../api";
import { number, plural } from "../../format";
import { FALSE_PROOF, readProvedHistory, type PageStart } from "../../history";
import { blockLink, keyLink, trxLink } from "../../links";
import { isSystem, readHistory, type Change, type Place } from "../../maps";
import { Asking, Foreign, Key, Said, State, Trouble, When } from "../../parts/basics";
import { Pager, usePages } from "../../parts/pager";
import { Prove, provesPast } from "../../parts/prove";
import { trustText } from "../../parts/report";
import { WholeValue } from "../../parts/value";
import { useApi, useLive } from "../../use";
import type { GroupProps } from "../group";

interface Props extends GroupProps {
  place: Place;
  version: string;
}

const LABELS = ["Newer changes", "Older changes"] as const;

function Sender({ change: { sender, caller }, group }: { change: Change; group: Group }): JSX.Element {
  if (sender === null) return <span>sender not recorded</span>;
  if (group.consensus_type !== "CFT") return <Key value={sender} own={sender === group.user_pubkey} />;
  return (
    <span>
      {caller && (
        <>
          <Foreign>{caller === "local" ? "local caller" : caller.replace(":", " ")}</Foreign> at{" "}
        </>
      )}
      node <Key value={sender} to={`#/group/${group.group_id}/members`} />
    </span>
  );
}

function Entry({
  change,
  group,
  place,
  sender,
}: { change: Change; sender?: JSX.Element } & Pick<Props, "group" | "place">): JSX.Element {
  const { before, after, at, block, trx_id: trx } = change;
  const [id, service] = [group.group_id, group.consensus_type === "CFT"];
  return (
    <li>
      <p class="byline">
        {after === null ? (
          <State mood="bad">deleted</State>
        ) : before === null ? (
          <State mood="good">created</State>
        ) : (
          <State mood="plain">written</State>
        )}
        {sender ?? <Sender change={change} group={group} />}
        {at === undefined ? <span>time not recorded</span> : <When at={at} />}
        <span class="end">
          {!isSystem(place.map) && <a href={keyLink(id, place.map, place.key, block)}>maps then</a>}
          {!service && <a href={blockLink(id, block)}>block {number(block)}</a>}
          {trx && <a href={trxLink(id, trx)}>transaction{service && ` ${trx}`}</a>}
        </span>
      </p>
      <dl class="change">
        {before !== null && (
          <div class="before">
            <dt>Before</dt>
            <dd>
              {before === undefined ? <em>this node does not know</em> : <WholeValue value={before} raw />}
            </dd>
          </div>
        )}
        {after !== null && (
          <div class="after">
            <dt>After</dt>
            <dd>
              <WholeValue value={after} raw />
            </dd>
          </div>
        )}
      </dl>
    </li>
  );
}

function Listed({ group, place, version }: Props): JSX.Element {
  const pages = usePages<string>();
  const from = pages.from ?? "";
  const { data, problem } = useLive(from, from || version, (signal) => readHistory(place, from, signal));
  return (
    <>
      {data ? problem && <Trouble problem={problem} /> : <Asking problem={problem} />}
      <ul class="feed" aria-label="History">
        {data?.changes.map((change) => (
          <Entry key={change.offset} change={change} group={group} place={place} />
        ))}
      </ul>
      {data?.changes.length === 0 && (
        <p class="empty">
          {from || data.next
            ? "No changes in this part of the ledger."
            : "This node knows no write of this key."}
        </p>
      )}
      {data?.missing && (
        <p class="note">
          This node does not know the writes of {group.consensus_type === "CFT" ? "transactions" : "blocks"}{" "}
          {number(data.missing.first)} to {number(data.missing.last)}. Another node may know more changes.
        </p>
      )}
      <Pager pages={pages} next={data?.next} labels={LABELS} />
    </>
  );
}

/** A write record names only its transaction. The page of that has the proof of its sender. */
function SenderOf({ group, trx }: { group: Group; trx: string | null }): JSX.Element {
  const { data } = useApi<Trx>(trx ? path`api/v1/trx/${group.group_id}/${trx}` : undefined);
  return data ? <Key value={data.SenderPubkey} own={data.SenderPubkey === group.user_pubkey} /> : <></>;
}

function NotProved({ problem }: { problem: Problem }): JSX.Element {
  const isFalse = problem.code === FALSE_PROOF;
  return (
    <p class={isFalse ? "banner bad" : "banner warn"} role={isFalse ? "alert" : undefined}>
      <strong>{isFalse ? "The node's proof of this history does not hold" : "Not proved"}:</strong>{" "}
      <Said>{problem.message.replace(/\.$/, "")}</Said>. What follows is the node's word, from the newest
      change on.
    </p>
  );
}

function Proved(props: Props & { showListed: () => void }): JSX.Element {
  const { group, place, version, showListed } = props;
  const pages = usePages<PageStart>();
  const { from } = pages;
  const [wasOpened, setOpened] = useState(false);
  // The node's list is cheap, and tells when a new proof is due.
  const { data: newest } = useLive("newest", version, (signal) => readHistory(place, "", signal));
  const { data, problem } = useLive(
    from?.version ?? "",
    from ? "" : (newest?.changes[0]?.offset ?? ""),
    (signal) => readProvedHistory(group, place, from, signal),
  );
  const { data: oldest } = useLive("oldest", "", (signal) => readHistory(place, "", signal, "oldest"));
  if (problem) {
    return (
      <>
        <NotProved problem={problem} />
        <Listed {...props} />
      </>
    );
  }
  if (!data) return <Asking problem={undefined} />;
  const { changes, next, count, upTo, report, isUpgraded } = data;
  const hasOlder = isUpgraded || (oldest?.changes[0]?.block ?? Infinity) < (changes.at(-1)?.block ?? upTo);
  return (
    <>
      <p>
        <State mood="good">{next ? "proved so far" : "proved complete"}</State>{" "}
        {next
          ? `None of the last ${plural(count, "write")} up to block ${number(upTo)} is missing.`
          : `${hasOlder ? "Since the upgrade to block format 5" : "In blocks of format 5"}, the key has ${count === 0 ? "no write" : plural(count, "write")} up to block ${number(upTo)}.`}
      </p>
      <ul class="feed" aria-label="History">
        {changes.map((change) => (
          <Entry
            key={change.offset}
            change={change}
            group={group}
            place={place}
            sender={<SenderOf group={group} trx={change.trx_id} />}
          />
        ))}
      </ul>
      <Pager pages={pages} next={next} labels={LABELS} />
      {!next && hasOlder && (
        <p>
          <button type="button" class="quiet" onClick={showListed}>
            Show the node's list, with earlier writes
          </button>
        </p>
      )}
      <p class="small">
        {trustText(report, true)} <Foreign>{report.warnings.join(" ")}</Foreign> The senders are the node's
        word.
      </p>
      <details onToggle={() => setOpened(true)}>
        <summary>The proof of this history</summary>
        {wasOpened && <Prove group={group} what={{ history: place }} />}
      </details>
    </>
  );
}

export function History(props: Props): JSX.Element {
  const [isListed, setListed] = useState(false);
  if (!provesPast(props.status) || isSystem(props.place.map)) return <Listed {...props} />;
  if (!isListed) return <Proved {...props} showListed={() => setListed(true)} />;
  return (
    <>
      <p class="row">
        This list is the node's word.
        <button type="button" class="quiet" onClick={() => setListed(false)}>
          Show the proved writes
        </button>
      </p>
      <Listed {...props} />
    </>
  );
}
