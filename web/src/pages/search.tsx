/** Looks for a transaction, a block, a member's key or a key of a map in all groups of the node. */
import type { JSX } from "preact";

import type { Block, Group, Groups, Peers, Trx } from "../answers";
import { get, getText, isDropped, path, Problem } from "../api";
import { Foreign, Part, Trouble } from "../parts/basics";
import { saying } from "../parts/payload";
import { number, plural, short } from "../format";
import { usePoll, useTitle } from "../use";
import { fromBase64 } from "../verify/bytes";

interface Found {
  link: string;
  what: string;
  where: string;
}

const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
const MEMBER = /^([A-Za-z0-9_-]{44}|0x[0-9a-fA-F]{40}|[0-9a-f]{64})$/;
/** Longer posts and values are cut. */
const MOST_TEXT = 120;
/** Posts of a member that are shown. */
const POSTS = 20;

/** What is not there is no error of a search. */
async function maybe<T>(asked: Promise<T>): Promise<T | undefined> {
  try {
    return await asked;
  } catch (error) {
    if (error instanceof Problem && error.status >= 400 && error.status < 500 && error.status !== 401)
      return undefined;
    throw error;
  }
}

async function inLedger(group: Group, text: string, signal: AbortSignal): Promise<Found[]> {
  const [id, where] = [group.group_id, group.group_name];
  if (/^\d+$/.test(text)) {
    const block = await maybe(get<Block>(path`api/v1/block/${id}/${text}`, signal));
    return block
      ? [{ link: `#/group/${id}/block/${text}`, what: `Block ${number(Number(text))}`, where }]
      : [];
  }
  if (UUID.test(text)) {
    const trx = text.toLowerCase();
    const what = await maybe(
      get<Trx>(path`api/v1/trx/${id}/${trx}`, signal).then(
        () => `Transaction ${trx}`,
        (error: unknown) => {
          if (isDropped(error)) return `Dropped transaction ${trx}`;
          throw error;
        },
      ),
    );
    return what ? [{ link: `#/group/${id}/trx/${trx}`, what, where }] : [];
  }
  if (!MEMBER.test(text)) return [];
  const posts = await maybe(
    get<Trx[]>(path`app/api/v1/group/${id}/content?num=${POSTS}&reverse=true&senders=${text}`, signal),
  );
  return (posts ?? []).map((trx) => ({
    link: `#/group/${id}/trx/${trx.TrxId}`,
    what: `Post: ${saying(new TextDecoder().decode(fromBase64(trx.Data ?? "", "the post"))).slice(0, MOST_TEXT)}`,
    where,
  }));
}

async function inService(group: Group, text: string, signal: AbortSignal): Promise<Found[]> {
  const [id, where] = [group.group_id, group.group_name];
  if (/^\d+\.\d+$/.test(text)) {
    const tx = await maybe(
      get<{ status: string }>(path`api/v1/group/${id}/node/tx?transaction_id=${text}`, signal),
    );
    return tx && tx.status !== "Unknown"
      ? [{ link: `#/group/${id}`, what: `Transaction ${text}: ${tx.status.toLowerCase()}`, where }]
      : [];
  }
  // A map and a key in it, with a slash between them.
  const at = text.indexOf("/");
  if (at <= 0) return [];
  const [map, key] = [text.slice(0, at), text.slice(at + 1)];
  const value = await maybe(getText(path`api/v1/group/${id}/app/kv?map=${map}&key=${key}`, signal));
  return value === undefined
    ? []
    : [{ link: `#/group/${id}`, what: `${map}/${key} = ${value.slice(0, MOST_TEXT)}`, where }];
}

async function search(text: string, signal: AbortSignal): Promise<Found[]> {
  const { groups } = await get<Groups>("api/v1/groups", signal);
  const { members } = await get<Peers>("api/v1/peers", signal);
  const wanted = text.toLowerCase();
  const found = await Promise.all(
    (groups ?? []).map(async (group) => {
      const [link, where] = [`#/group/${group.group_id}`, group.group_name];
      const service = group.consensus_type === "CFT";
      const known = members
        .filter((member) => member.group_id === group.group_id)
        .map((member) => member.member);
      const keys = [...known, group.user_pubkey, group.owner_pubkey];
      const own: Found[] = [];
      if (group.group_id === wanted || group.group_name.toLowerCase().includes(wanted))
        own.push({ link, what: "Group", where });
      if (keys.includes(text) || group.user_eth_addr.toLowerCase() === wanted)
        own.push({ link: `${link}/members`, what: `Member ${short(text)}`, where });
      return [...own, ...(await (service ? inService : inLedger)(group, text, signal))];
    }),
  );
  return found.flat();
}

export function SearchPage({ text }: { text: string }): JSX.Element {
  useTitle("Search");
  const { data, problem } = usePoll(text, 0, (signal) => search(text, signal));
  return (
    <>
      <h1>
        Search for <Foreign>{text}</Foreign>
      </h1>
      {problem && <Trouble problem={problem} />}
      {!data && !problem && <p role="status">Searching…</p>}
      {data && <p role="status">{plural(data.length, "result")} on this node</p>}
      <ul class="results">
        {data?.map((found) => (
          <li key={found.link + found.what}>
            <a href={found.link}>
              <Foreign>{found.what}</Foreign>
            </a>{" "}
            in <Foreign>{found.where}</Foreign>
          </li>
        ))}
      </ul>
      {data?.length === 0 && (
        <Part title="What can be searched">
          <ul>
            <li>the id of a transaction or a group, or a part of a group's name</li>
            <li>the number of a block</li>
            <li>the key or address of a member: shows its posts</li>
            <li>
              in signed-Raft groups a transaction such as <code>2.18</code>, or a key such as{" "}
              <code>public:accounts/alice</code>
            </li>
          </ul>
        </Part>
      )}
    </>
  );
}
