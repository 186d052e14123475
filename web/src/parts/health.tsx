/** Whether a group works; if not, what it waits for, who is missing, and why. */
import type { JSX } from "preact";

import type { Status, WaitingFor } from "../answers";
import { duration, plural } from "../format";
import { Foreign, Key, Prose, Table, type Mood } from "./basics";

/** What a group waits for, and what to do (docs: "Health checks"). */
const WAITS: Readonly<Record<string, readonly [what: string, remedy: string]>> = {
  epoch: [
    "Epochs do not end: too many producers are missing",
    "Start the missing producers, or repair the network between them. No accepted post is lost.",
  ],
  certificate: [
    "Blocks are not certified: too many producers are missing",
    "Start the missing producers, or repair the network between them. No accepted post is lost.",
  ],
  block: [
    "This node receives no new blocks",
    "It is behind, or no producer orders its posts. The same page on a producer's node names the missing members.",
  ],
  consensus_change: [
    "A change of the consensus waits for answers; the group goes on",
    "Start the listed producer that does not answer, or change the consensus without it.",
  ],
  commit: [
    "Nothing is committed: the service has no quorum",
    "Start the missing nodes. If they are gone for ever, `quorate recover` brings the service back.",
  ],
  election: [
    "No leader is elected: the service has no quorum",
    "Start the missing nodes. If they are gone for ever, `quorate recover` brings the service back.",
  ],
  join: [
    "This node cannot take part until other nodes answer or admit it",
    "Check that it reaches a node of the group. For a `cft` group run `quorate member add` on a node of the group.",
  ],
};

/** A group's state in a word, the worst first. */
export function summary(status: Status): readonly [Mood, string] {
  if (status.forks?.length) return ["bad", "forked"];
  if (status.stalled) return ["bad", "cannot store"];
  if (status.stopped) return ["bad", "stopped"];
  if (status.waiting_for?.what === "join") return ["warn", "waits to join"];
  if (status.waiting_for)
    return status.waiting_for.what === "consensus_change"
      ? ["warn", "change waits"]
      : ["bad", "stands still"];
  if (!status.ready) return ["warn", "not ready"];
  if (status.refused) return ["bad", "lacks blocks"];
  if (status.silent || status.clock?.wrong) return ["warn", "needs attention"];
  return status.syncing ? ["warn", "catching up"] : ["good", "works"];
}

function Waiting({ waiting }: { waiting: WaitingFor }): JSX.Element {
  const [what, remedy] = WAITS[waiting.what] ?? [`Waits for ${waiting.what}`, ""];
  return (
    <div class={["consensus_change", "join"].includes(waiting.what) ? "banner warn" : "banner bad"}>
      <p class="strong">
        {what} (for {duration(waiting.seconds)})
      </p>
      <p>
        Members there: {waiting.there ?? "not known"}, needed: {waiting.needed}. <Prose text={remedy} />
      </p>
      {waiting.members.length > 0 && (
        <Table
          caption={plural(waiting.members.length, "missing member")}
          columns={["Member", "Why", "Last heard", "Address"]}
          rows={waiting.members.map((member) => ({
            key: member.key,
            cells: [
              <Key key="key" value={member.key} />,
              <Foreign key="why">{member.reason ?? "this node does not know"}</Foreign>,
              `${duration(member.seconds)} ago`,
              <Foreign key="address">{member.address ?? "not known"}</Foreign>,
            ],
          }))}
        />
      )}
    </div>
  );
}

/** Everything that keeps a group from working as it should; nothing if it works. */
export function Health({ status }: { status: Status }): JSX.Element {
  const troubles = [
    status.stalled,
    status.stopped,
    status.silent,
    status.refused,
    status.clock?.wrong,
  ].filter((text) => typeof text === "string");
  return (
    <div class="health">
      {status.forks?.map(({ number, height, signed_both }) => (
        <div key={number} class="banner bad">
          <p class="strong">The group has two histories at height {height}</p>
          {signed_both.map((signer) => (
            <p key={signer}>
              <Key value={signer} /> has signed both.
            </p>
          ))}
          <p>
            <Prose
              text={`Save the proof with \`quorate witness fork GROUP --number ${String(number)} --out fork.json\`. The members must decide which history counts.`}
            />
          </p>
        </div>
      ))}
      {troubles.map((text) => (
        <p key={text} class="banner bad">
          <Foreign>{text}</Foreign>
        </p>
      ))}
      {!status.ready && !status.waiting_for && (
        <p class="banner warn">
          This node has not fetched the group's first documents yet. It keeps looking for members that have
          them.
        </p>
      )}
      {status.waiting_for && <Waiting waiting={status.waiting_for} />}
    </div>
  );
}
