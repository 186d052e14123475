/** A committee with a leader (Mod-SMaRt): the leader, its regency, and votes about the committee. */
import type { JSX } from "preact";

import type { Committee, Led, SlowLeader } from "../../answers";
import { path } from "../../api";
import { Ago, Asking, Facts, Foreign, Key, Kind, Part, State, Table } from "../../parts/basics";
import { duration, number, plural } from "../../format";
import { useApi, usePoll } from "../../use";
import { Reach } from "../../parts/reach";
import type { GroupProps } from "../group";
import { everybody } from "../members";

const ADMISSION: Readonly<Record<string, string>> = {
  votes: "votes of the committee",
  owner: "votes of the committee, or the owner",
  allow_list: "votes of the committee, or the group's allow list",
};

function Slow({ leader }: { leader: SlowLeader }): JSX.Element {
  return (
    <p>
      <Key value={leader.member} />{" "}
      {leader.replaced_seconds === null
        ? "is a slow leader, and this node asks for another."
        : `was a slow leader, and the committee replaced it ${duration(leader.replaced_seconds)} ago.`}{" "}
      Writes waited {number(leader.share_ms)} ms for it, and {number(leader.votes_ms)} ms for all votes.
    </p>
  );
}

export function BftPage({ group, status }: GroupProps): JSX.Element {
  const id = group.group_id;
  const { data: committee, problem } = useApi<Committee>(path`api/v1/group/${id}/committee`, 2000);
  const { data: people } = usePoll(id, 3000, (signal) => everybody(id, signal));
  const leaders = useApi<{ leaders: Led[] }>(path`api/v1/group/${id}/leaders`, 2000).data?.leaders ?? [];
  if (!committee) return <Asking problem={problem} />;
  const order = (place: number | null): number => place ?? Number.MAX_SAFE_INTEGER;
  const members = [...committee.members].sort((one, other) => order(one.place) - order(other.place));
  const elected = members.some((member) => member.elected !== null);
  return (
    <>
      <Part
        title={<Kind name="bft" />}
        note="The leader proposes what to order next, and the committee votes on it. When the leader is silent, slow or faulty, the committee begins the next regency, with another leader."
      >
        <Facts
          rows={[
            [
              "Leader",
              status.leader ? (
                <Key key="leader" value={status.leader} own={status.leader === group.user_pubkey} />
              ) : (
                "only the producers know; open this page on one of them"
              ),
            ],
            [
              "Regency",
              typeof status.regency === "number" ? number(status.regency) : "only the producers know",
            ],
            [
              "Votes needed",
              `${committee.votes_needed} of ${plural(members.filter((member) => member.place !== null).length, "producer")}`,
            ],
            ["New members need", ADMISSION[committee.admission] ?? committee.admission],
            [
              "The committee changes",
              committee.rotate_after === 0
                ? "on request"
                : `after ${plural(committee.rotate_after, "block")}`,
            ],
          ]}
        />
        {status.slow_leader && <Slow leader={status.slow_leader} />}
        <Table
          caption={`${plural(members.length, "member")} that can be chosen as producers`}
          columns={["Member", "Place", "Connection", "Weight", "Votes for"]}
          rows={members.map((member) => ({
            key: member.member,
            cells: [
              <span key="key">
                <Key value={member.member} />{" "}
                {member.member === status.leader && <State mood="good">leads</State>}
              </span>,
              <span key="place">
                {member.place === null ? "not chosen" : member.place + 1}
                {elected &&
                  (member.elected
                    ? member.key_named
                      ? ", chosen next"
                      : ", chosen next, not ready"
                    : ", not chosen next")}
              </span>,
              <Reach
                key="reach"
                member={people?.known.get(member.member)}
                own={member.member === group.user_pubkey}
              />,
              member.weight,
              <Foreign key="vote">{member.vote ?? "nothing"}</Foreign>,
            ],
          }))}
        />
      </Part>
      {leaders.length > 0 && (
        <Part
          title="Regencies"
          note="The latest regencies that this node has seen as a producer since its start. The ledger does not record leaders."
        >
          <Table
            caption={plural(leaders.length, "regency", "regencies")}
            columns={["View", "Regency", "Leader", "Began"]}
            rows={leaders.map((led) => ({
              key: `${led.view}.${led.regency}`,
              cells: [
                led.view,
                led.regency,
                <Key key="leader" value={led.leader} own={led.leader === group.user_pubkey} />,
                <Ago key="since" at={led.since} />,
              ],
            }))}
          />
        </Part>
      )}
    </>
  );
}
