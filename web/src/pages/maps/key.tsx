/** One key: its value, its proof, its history, and who may write it. */
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";

import type { Group } from "../../answers";
import { bytes, number } from "../../format";
import { blockLink, mapLink, trxLink } from "../../links";
import { isSystem, readHistory, readValue, type Change, type Place } from "../../maps";
import { Asking, Foreign, Key, Part, Prose, State, Trouble, When } from "../../parts/basics";
import { Pager, usePages } from "../../parts/pager";
import { Prove } from "../../parts/prove";
import { KeyName, MapName, WholeValue } from "../../parts/value";
import { useLive } from "../../use";
import { EditKey } from "./edit";
import { KeyWriters } from "./writers";

interface Props {
  group: Group;
  place: Place;
  version: string;
}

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

function Entry({ change, group }: { change: Change; group: Group }): JSX.Element {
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
        <Sender change={change} group={group} />
        {at === undefined ? <span>time not recorded</span> : <When at={at} />}
        <span class="end">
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

function History({ group, place, version }: Props): JSX.Element {
  const pages = usePages<string>();
  const from = pages.from ?? "";
  const { data, problem } = useLive(from, from || version, (signal) => readHistory(place, from, signal));
  return (
    <>
      {data ? problem && <Trouble problem={problem} /> : <Asking problem={problem} />}
      <ul class="feed" aria-label="History">
        {data?.changes.map((change) => (
          <Entry key={change.offset} change={change} group={group} />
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
      <Pager pages={pages} next={data?.next} labels={["Newer changes", "Older changes"]} />
    </>
  );
}

export function KeyPage(props: Props): JSX.Element {
  const { group, place, version } = props;
  const { data: value, problem, again } = useLive("value", version, (signal) => readValue(place, signal));
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), []);
  const service = group.consensus_type === "CFT";
  return (
    <>
      <section class="part" aria-label="Value">
        <p class="byline">
          <a href={mapLink(place.group, place.map)}>
            <span aria-hidden="true">‹ </span>
            <MapName name={place.map} />
          </a>
          {value instanceof Uint8Array && <span class="end">{bytes(value.length)}</span>}
        </p>
        <h2 class="title" tabIndex={-1} ref={heading}>
          <KeyName name={place.key} />
        </h2>
        {value === undefined ? (
          <Asking problem={problem} />
        ) : (
          <>
            {problem && <Trouble problem={problem} />}
            <WholeValue value={value} />
            {!isSystem(place.map) && <EditKey place={place} value={value} written={again} />}
          </>
        )}
      </section>
      {value !== undefined && (
        <Part title="Proof">
          {service && !place.map.startsWith("public:") ? (
            <p class="note">
              <Prose text="A `cft` group proves only values of maps whose names begin with `public:`. Its ledger has the others in encrypted form." />
            </p>
          ) : (
            <Prove group={group} what={{ place, value }} />
          )}
        </Part>
      )}
      <Part title="History">
        <History {...props} />
      </Part>
      <Part title="Who may write">
        <KeyWriters {...props} />
      </Part>
    </>
  );
}
