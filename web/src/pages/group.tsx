/** One group: how it is doing now, and the pages about its posts, maps, blocks, members, changes and protocol. */
import type { JSX } from "preact";
import { useContext, useMemo } from "preact/hooks";

import type { Group, GroupAnchor, Status } from "../answers";
import { get, path, type Problem } from "../api";
import { GroupOwners, Names, useNames, useOwners } from "../consortium";
import { readSources } from "../database";
import { Facts, Foreign, Key, Kind, Part, State, Trouble, Whole } from "../parts/basics";
import { LatestBlocks } from "../parts/blocks";
import { Health, Verdict, votersOf } from "../parts/health";
import { OwnersFact, Standing, Waiting } from "../parts/owners";
import { number } from "../format";
import { useApi, usePoll, useTitle } from "../use";
import { BlockPage } from "./block";
import { ChainsPage } from "./chains";
import { ChangesPage } from "./changes";
import { DatabasePage } from "./database";
import { FirstMaps, MapsPage } from "./maps/page";
import { MembersPage } from "./members";
import { LatestPosts, PostsPage } from "./posts";
import { ProposalsPage } from "./proposals";
import { BftPage } from "./protocols/bft";
import { CftPage, ServiceMembersPage } from "./protocols/cft";
import { PoaPage } from "./protocols/poa";
import { RulesPage } from "./rules/page";
import { ServiceTrxPage, TrxPage } from "./trx";

/** What all pages of a group are given. */
export interface GroupProps {
  group: Group;
  status: Status;
}

const TABS = {
  blocks: [
    ["", "Overview"],
    ["database", "Database"],
    ["posts", "Posts"],
    ["maps", "Maps"],
    ["rules", "Rules"],
    ["members", "Members"],
    ["proposals", "Proposals"],
    ["changes", "Consensus history"],
    ["ordering", "Ordering"],
    ["chains", "Parallel chains"],
  ],
  service: [
    ["", "Overview"],
    ["maps", "Maps"],
    ["rules", "Rules"],
    ["members", "Members"],
    ["proposals", "Proposals"],
    ["ordering", "Ordering"],
  ],
} as const;

function Overview({ group, status }: GroupProps): JSX.Element {
  const service = group.consensus_type === "CFT";
  const owners = useContext(GroupOwners);
  // Not with each block, because a text that keeps changing cannot be copied.
  const from = path`api/v1/group/${group.group_id}/anchor`;
  const { data: anchor } = usePoll(`${from} ${status.view} ${String(status.ready)}`, 0, (signal) =>
    get<GroupAnchor>(from, signal),
  );
  return (
    <>
      <div class="figures">
        <Facts
          rows={[
            service
              ? ["Committed", status.committed_transaction_id ?? "nothing"]
              : ["Block", number(status.head)],
            status.epoch !== undefined && ["Epoch", number(status.epoch)],
            [service ? "Term" : "View", number(status.view)],
            service && ["This node", status.role ?? "not known"],
            !service && ["This node", status.producing ? "Producer" : "Member"],
            ["Waiting to be ordered", number(status.pool)],
            ["Connected members", number(status.peers)],
          ]}
        />
      </div>
      <div class={service ? undefined : "columns"}>
        {!service && (
          <Part title="Latest posts" action={<a href={`#/group/${group.group_id}/posts`}>All posts</a>}>
            <LatestPosts group={group} status={status} />
          </Part>
        )}
        <Part title="Maps" action={<a href={`#/group/${group.group_id}/maps`}>All maps</a>}>
          <FirstMaps group={group} status={status} />
        </Part>
      </div>
      {!service && (
        <Part title="Blocks">
          <LatestBlocks
            group={group.group_id}
            head={status.head}
            epoch={status.protocol === "poa" ? status.epoch : undefined}
          />
        </Part>
      )}
      <Part title="About this group">
        <Facts
          rows={[
            ["Group id", <Whole key="id" value={group.group_id} />],
            anchor && [
              "Anchor",
              <>
                <Whole value={anchor.anchor} />
                <p class="small">
                  Of {service ? "transaction" : "block"} {number(anchor.head)}. It is public: with it anybody
                  checks this group's proofs, and it opens nothing.
                </p>
              </>,
            ],
            typeof status.block_format === "number" && ["Block format", String(status.block_format)],
            typeof status.revision === "number" && ["Revision", String(status.revision)],
            owners
              ? [
                  owners.owners.length > 1 ? "Owners" : "Owner",
                  <OwnersFact owners={owners} own={group.user_pubkey} />,
                ]
              : [
                  status.membership && !service ? "Founder" : "Owner",
                  <Key value={group.owner_pubkey} own={group.owner_pubkey === group.user_pubkey} />,
                ],
            group.encryption_type === "PRIVATE" && [
              "Posts",
              "are encrypted to the owner and to the users that it approves",
            ],
            ["Application", <Foreign key="app">{group.app_key}</Foreign>],
          ]}
        />
      </Part>
    </>
  );
}

function Ordering(props: GroupProps): JSX.Element {
  if (props.group.consensus_type === "CFT") return <CftPage {...props} />;
  return (props.status.protocol ?? props.group.consensus_type.toLowerCase()) === "bft" ? (
    <BftPage {...props} />
  ) : (
    <PoaPage {...props} />
  );
}

function Content({ route, ...props }: GroupProps & { route: string[] }): JSX.Element {
  const [first = "", second = ""] = route;
  switch (first) {
    case "":
      return <Overview {...props} />;
    case "posts":
      return <PostsPage key={route.join("/")} {...props} route={route.slice(1)} />;
    case "database":
      return <DatabasePage {...props} name={second} />;
    case "maps":
      return <MapsPage {...props} route={route.slice(1)} />;
    case "past":
      return /^[1-9]\d{0,14}$/.test(second) ? (
        <MapsPage {...props} route={route.slice(2)} at={Number(second)} />
      ) : (
        <p>The address names no block.</p>
      );
    case "rules":
      return <RulesPage {...props} />;
    case "members":
      return props.group.consensus_type === "CFT" ? (
        <ServiceMembersPage {...props} />
      ) : (
        <MembersPage {...props} />
      );
    case "proposals":
      return <ProposalsPage {...props} id={second} />;
    case "changes":
      return <ChangesPage {...props} />;
    case "ordering":
      return <Ordering {...props} />;
    case "chains":
      return <ChainsPage {...props} title={second} />;
    case "block":
      return <BlockPage key={second} {...props} id={Number(second)} />;
    case "trx":
      return props.group.consensus_type === "CFT" ? (
        <ServiceTrxPage key={second} {...props} id={second} />
      ) : (
        <TrxPage key={second} {...props} id={second} />
      );
    default:
      return <p>There is no such page of this group.</p>;
  }
}

function OpenGroup({ route, ...props }: GroupProps & { route: string[] }): JSX.Element {
  const { group, status } = props;
  const [id, [first = ""]] = [group.group_id, route];
  const [owners, named] = [useOwners(status), useNames(status)];
  const names = useMemo(() => new Map(Object.entries(named ?? {})), [named]);
  const { proposals_open: open = 0, proposals_waiting: waiting = 0, name } = status.membership ?? {};
  useTitle(`${waiting > 0 ? `(${waiting}) ` : ""}${group.group_name}`);
  const isGoverned = first === "proposals" || open > 0 || (owners?.owners.length ?? 0) > 1 || names.size > 0;
  const { data: sources = [] } = usePoll(group.consensus_type === "CFT" ? undefined : id, 10_000, (signal) =>
    readSources(id, signal),
  );
  const tabs = (group.consensus_type === "CFT" ? TABS.service : TABS.blocks).filter(
    ([to]) => (to !== "proposals" || isGoverned) && (to !== "database" || sources.length > 0),
  );
  return (
    <Names.Provider value={names}>
      <GroupOwners.Provider value={owners}>
        <div class="masthead">
          <h1>
            <Foreign>{group.group_name}</Foreign>
          </h1>
          <span role="status">
            <Verdict health={status.health} />
          </span>
          <span class="small">
            <Kind name={status.protocol ?? group.consensus_type} />
            {group.encryption_type === "PRIVATE" && " · private"} · can vote: {votersOf(status.health)}
            {name && (
              <>
                {" · this node is "}
                <Foreign>{name}</Foreign>
              </>
            )}
          </span>
        </div>
        <Health status={status} />
        <Standing status={status} />
        {first !== "proposals" && <Waiting status={status} />}
        {(!status.admission || status.head > 0) && (
          <>
            <nav class="tabs" aria-label="Pages of this group">
              {tabs.map(([to, title]) => (
                <a
                  key={to}
                  href={`#/group/${id}/${to}`}
                  aria-current={(first === "past" ? "maps" : first) === to ? "page" : undefined}
                >
                  {title} {to === "proposals" && waiting > 0 && <State mood="warn">{waiting}</State>}
                </a>
              ))}
            </nav>
            <Content {...props} route={route} />
          </>
        )}
      </GroupOwners.Provider>
    </Names.Provider>
  );
}

function Unanswered({ problem }: { problem: Problem | undefined }): JSX.Element {
  useTitle("Group");
  if (!problem) return <p class="note">Asking the node…</p>;
  return (
    <>
      <h1>Group</h1>
      <Trouble problem={problem} />
      <a href="#/">Show the groups of this node</a>
    </>
  );
}

export function GroupPage({ id, route }: { id: string; route: string[] }): JSX.Element {
  const { data: group, problem } = useApi<Group>(path`api/v1/group/${id}`);
  const { data: status, problem: silent } = useApi<Status>(path`api/v1/group/${id}/status`, 1000);
  if (!group || !status) return <Unanswered problem={problem ?? silent} />;
  return <OpenGroup group={group} status={status} route={route} />;
}
