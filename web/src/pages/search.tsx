/** The results of a search in all groups of the node. */
import type { JSX } from "preact";

import type { Groups, Peers, Status } from "../answers";
import { get, path } from "../api";
import { plural } from "../format";
import { keyLink } from "../links";
import { Foreign, Part, Trouble } from "../parts/basics";
import { Summary } from "../parts/record";
import { BriefValue, KeyName, MapName } from "../parts/value";
import { maybe, searchGroup, type Link, type Results } from "../search";
import { hasDetached, shapeOf } from "../shape";
import { spell } from "../text";
import { useApi, usePoll, useTitle } from "../use";
import { PostList } from "./posts";

async function search(text: string, signal: AbortSignal): Promise<Results[]> {
  const { groups } = await get<Groups>("api/v1/groups", signal);
  const peers = await maybe(get<Peers>("api/v1/peers", signal));
  return Promise.all((groups ?? []).map((group) => searchGroup(group, peers?.members ?? [], text, signal)));
}

const countOf = ({ links, posts, keys }: Results): number => links.length + posts.length + keys.length;

const item = ({ to, text }: Link): JSX.Element => (
  <li key={to + text}>
    <a href={to}>
      <Foreign>{text}</Foreign>
    </a>
  </li>
);

function FoundKeys({ found: { group, keys }, text }: { found: Results; text: string }): JSX.Element {
  const { data: status } = useApi<Status>(path`api/v1/group/${group.group_id}/status`);
  const detaches = status !== undefined && hasDetached(group, status);
  return (
    <>
      {keys.map(({ map, key, value, size }, place) => (
        <li key={place}>
          <a href={keyLink(group.group_id, map, key)}>
            <MapName name={map} />/<KeyName name={key} wanted={text} />
          </a>
          {" = "}
          {/* A summary could leave out the place where a value has the text. */}
          {`${map}/${spell(key)}`.toLowerCase().includes(text.toLowerCase()) ? (
            <Summary shape={shapeOf(value, detaches, size)} />
          ) : (
            <BriefValue value={value} size={size} wanted={text} />
          )}
        </li>
      ))}
    </>
  );
}

function InGroup({ found, text }: { found: Results; text: string }): JSX.Element | null {
  const { group, links, posts, keys, limits, problem } = found;
  if (countOf(found) + limits.length === 0 && !problem) return null;
  return (
    <Part title={<Foreign>{group.group_name}</Foreign>}>
      {problem && <Trouble problem={problem} />}
      <ul class="feed">
        {links.map(item)}
        {keys.length > 0 && <FoundKeys found={found} text={text} />}
      </ul>
      <PostList group={group} posts={posts} wanted={text} />
      <ul class="feed small">{limits.map(item)}</ul>
    </Part>
  );
}

export function SearchPage({ text }: { text: string }): JSX.Element {
  useTitle("Search");
  const { data, problem } = usePoll(text, 0, (signal) => search(text, signal));
  const count = data?.reduce((sum, found) => sum + countOf(found), 0);
  return (
    <>
      <h1>
        Search for <Foreign>{text}</Foreign>
      </h1>
      {problem ? (
        <Trouble problem={problem} />
      ) : (
        <p role="status" class="note">
          {count === undefined ? "Searching…" : `${plural(count, "result")} on this node`}
        </p>
      )}
      {data?.map((found) => (
        <InGroup key={found.group.group_id} found={found} text={text} />
      ))}
      {count === 0 && (
        <Part title="What can be searched">
          <ul>
            <li>text in posts, keys and values, and in the names of maps and groups</li>
            <li>
              a map and a key, such as <code>public:accounts/alice</code>
            </li>
            <li>
              the id of a group or a transaction; in <code>cft</code> groups one such as <code>2.18</code>
            </li>
            <li>the number of a block</li>
            <li>the key or address of a member: shows its posts</li>
          </ul>
        </Part>
      )}
    </>
  );
}
