/** The peers of the node, and the machines that it cannot reach. */
import type { JSX } from "preact";

import type { Groups, NodeInfo } from "../answers";
import { Ago, Facts, Foreign, Key, Part, Prose, Short, State, Table, Trouble, Whole } from "../parts/basics";
import { duration, plural } from "../format";
import { machinesOf } from "../machines";
import { usePeers } from "../parts/reach";
import { Needs } from "../parts/token";
import { useLacks } from "../session";
import { useApi, useTitle } from "../use";

export function NetworkPage({ node }: { node: NodeInfo }): JSX.Element {
  useTitle("Network");
  const { data, problem } = usePeers();
  const lacks = useLacks("peers");
  const groups = useApi<Groups>(node.node_type === "peer" ? "api/v1/groups" : undefined).data?.groups;
  const nameOf = (id: string): string => groups?.find((group) => group.group_id === id)?.group_name ?? id;
  const lost = node.unreachable ?? [];
  // `unreachable` lacks the producers that this node has never met.
  const unmet = (data?.members ?? []).filter(
    (one) => one.role === "producer" && !one.connected && !lost.some(({ member }) => member === one.member),
  );
  const away = machinesOf([...lost, ...unmet]);
  const addressOf = (id: string | null): string => {
    const peer = data?.peers.find((one) => one.peer_id === id);
    const member = data?.members.find((one) => one.peer_id === id);
    return (peer?.address ?? peer?.tried ?? member?.tried ?? "not known").replace(/\/p2p\/.*/, "");
  };
  return (
    <>
      <h1>Network</h1>
      {problem && !data && <Trouble problem={problem} />}
      <Part title="This node">
        <Facts
          rows={[
            ["Peer id", <Whole key="id" value={node.node_id} />],
            [
              "Listens on",
              (node.listen_addrs ?? []).map((address) => (
                <div key={address}>
                  <code>{address}</code>
                </div>
              )),
            ],
            ["Release", node.release],
            node.uptime_seconds !== undefined && ["Running for", duration(node.uptime_seconds)],
          ]}
        />
      </Part>
      {away.length > 0 && (
        <Part title="Machines that cannot be reached">
          <Table
            caption={plural(away.length, "machine")}
            columns={["Peer", "Address", "Member of", "Why", "Last heard"]}
            rows={away.map(([member, ...others]) => ({
              key: member.group_id + member.member,
              cells: [
                member.peer_id ? <Short value={member.peer_id} /> : "not known",
                <Foreign key="address">{addressOf(member.peer_id)}</Foreign>,
                <div>
                  {[member, ...others].map(({ group_id: group, member: key }) => (
                    <div key={group + key}>
                      <Foreign>{nameOf(group)}</Foreign> as{" "}
                      <Key value={key} to={`#/group/${group}/members`} />
                    </div>
                  ))}
                </div>,
                <Foreign key="why">{member.message ?? "not known"}</Foreign>,
                <Ago key="seen" at={member.last_seen ?? 0} />,
              ],
            }))}
          />
        </Part>
      )}
      <Part title="Peers">
        {lacks && <Needs right="peers" />}
        {data?.peers.length === 0 && (
          <p>
            <Prose text="No peer yet. `quorate peer add ADDRESS` connects to one." />
          </p>
        )}
        {data && data.peers.length > 0 && (
          <Table
            caption={`${data.peers.filter((peer) => peer.connected).length} of ${data.peers.length} connected`}
            columns={["Peer", "State", "Address", "Program"]}
            rows={data.peers.map((peer) => ({
              key: peer.peer_id,
              cells: [
                <Short key="id" value={peer.peer_id} />,
                peer.connected ? (
                  <State mood="good">connected</State>
                ) : (
                  <span key="state">
                    <State mood={away.some(([one]) => one.peer_id === peer.peer_id) ? "bad" : "plain"}>
                      not connected
                    </State>{" "}
                    <Foreign>{peer.message ?? ""}</Foreign>
                  </span>
                ),
                <Foreign key="address">{addressOf(peer.peer_id)}</Foreign>,
                <Foreign key="agent">{peer.agent ?? "not known"}</Foreign>,
              ],
            }))}
          />
        )}
      </Part>
    </>
  );
}
