/** Shows the node's judgement of a group: whether it works, who cannot vote, and what to do. */
import type { ComponentChildren, JSX } from "preact";

import type { CopyAge, Finding, Judgement, Status, WaitingFor } from "../answers";
import { duration, plural } from "../format";
import { Foreign, Key, Prose, Said, State, Table, type Mood } from "./basics";

/** The findings that `waiting_for` explains. */
const WAITS = ["stands_still", "waits_to_join", "change_waits"];

export function moodOf({ works, findings }: Judgement): Mood {
  if (!works) return "bad";
  return findings.length > 0 ? "warn" : "good";
}

/** The judgement in a few words. */
export function Verdict({ health }: { health: Judgement }): JSX.Element {
  return <State mood={moodOf(health)}>{health.summary}</State>;
}

/** How many voters can vote, and how many more may fail. */
export function votersOf({ voters }: Judgement): string {
  if (!voters) return "not known";
  const margin = voters.spare < 0 ? `${String(voters.needed)} needed` : `${String(voters.spare)} spare`;
  return `${String(voters.available)} of ${String(voters.total)}, ${margin}`;
}

/** How old a backup or an archive is. */
export function Age({ of: { seconds, overdue } }: { of: CopyAge }): JSX.Element {
  const when = seconds === null ? "never" : `${duration(seconds)} ago`;
  return overdue ? <State mood="warn">{when}, overdue</State> : <>{when}</>;
}

function Missing({ waiting }: { waiting: WaitingFor }): JSX.Element | null {
  if (waiting.members.length === 0) return null;
  return (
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
  );
}

function Forks({ forks }: { forks: Status["forks"] }): JSX.Element {
  return (
    <>
      {forks.map(({ number, height, signed_both }) => (
        <div key={number}>
          <p>
            <Prose
              text={`The group has forked at height ${String(height)}: \`quorate witness fork GROUP --number ${String(number)} --out fork.json\``}
            />
          </p>
          {signed_both.map((signer) => (
            <p key={signer}>
              <Key value={signer} /> has signed both.
            </p>
          ))}
        </div>
      ))}
    </>
  );
}

export function Banner({
  finding,
  children,
}: {
  finding: Pick<Finding, "level" | "message" | "remedy">;
  children?: ComponentChildren;
}): JSX.Element {
  return (
    <div class={finding.level === "warning" ? "banner finding warn" : "banner finding bad"}>
      <p class="strong">
        <Said>{finding.message}</Said>
      </p>
      {finding.remedy && (
        <p>
          What to do: <Prose text={finding.remedy} />
        </p>
      )}
      {children}
    </div>
  );
}

/** What the loss of a machine would cost. It can last for months, so only the overview has it. */
export function Reminders({ health }: { health: Judgement }): JSX.Element {
  return (
    <>
      {health.reminders?.map((finding) => (
        <Banner key={finding.code} finding={finding} />
      ))}
    </>
  );
}

/** Everything that is wrong with a group; nothing if all is well. */
export function Health({ status }: { status: Status }): JSX.Element {
  // `Standing` shows that one.
  const findings = status.health.findings.filter(({ message }) => message !== status.admission?.message);
  return (
    <div class="health">
      {findings.map((finding) => (
        <Banner key={finding.message} finding={finding}>
          {finding.code === "forked" && <Forks forks={status.forks} />}
          {status.waiting_for && WAITS.includes(finding.code) && <Missing waiting={status.waiting_for} />}
        </Banner>
      ))}
    </div>
  );
}
