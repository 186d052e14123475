/** What a proposal changes of a rule or a list of writers. Its proposer has written all names, messages and expressions. */
import type { JSX } from "preact";

import { changesOf, markedLines, type CheckChange } from "../checks";
import type { ActDifference } from "../consortium";
import { plural } from "../format";
import { Foreign, State } from "./basics";
import { CheckName } from "./rule";

/** The marks stay in the text, for those who see no colours. */
function Lines({ lines, kind }: { lines: readonly string[]; kind: "expression" | "message" }): JSX.Element {
  return (
    <pre class={`${kind} difference`}>
      {lines.map((line, place) => {
        const Line = line.startsWith("+") ? "ins" : line.startsWith("-") ? "del" : "span";
        return (
          <Line key={place}>
            <Foreign>{line}</Foreign>
          </Line>
        );
      })}
    </pre>
  );
}

function Changed({ change: { name, before, after, keepsMessage } }: { change: CheckChange }): JSX.Element {
  return (
    <li>
      <p>
        <CheckName name={name} /> {!before && <State mood="plain">added</State>}
        {!after && <State mood="bad">removed</State>}
        {before && after && <State mood="warn">changed</State>}
      </p>
      {keepsMessage && <p class="banner bad strong">The message stays, but the expression changes.</p>}
      {name !== "" && <Lines kind="message" lines={markedLines(before?.message, after?.message)} />}
      <Lines kind="expression" lines={markedLines(before?.rule, after?.rule)} />
    </li>
  );
}

export function Difference({ of: difference }: { of: ActDifference }): JSX.Element {
  const { lines, checks: after = [], checks_before: before = [] } = difference;
  const whole = <Lines kind="expression" lines={lines} />;
  const changes = changesOf(before, after);
  // Only the lines show a new order of the checks, or a side that is one plain expression.
  const wasPlain = before.length === 0 && lines.some((line) => !line.startsWith("+"));
  const becomesPlain = after.length === 0 && lines.some((line) => !line.startsWith("-"));
  if (changes.length === 0 || wasPlain || becomesPlain) return whole;
  const kept = after.filter(({ name }) => name !== "" && !changes.some((change) => change.name === name));
  return (
    <div class="checks">
      <ul aria-label="Checks that change">
        {changes.map((change) => (
          <Changed key={change.name} change={change} />
        ))}
      </ul>
      <p class="small">
        Only the expressions decide. The group does not check that a message describes its expression.
      </p>
      <details>
        <summary>
          The whole rule{kept.length > 0 && `, with ${plural(kept.length, "unchanged check")}`}
        </summary>
        {whole}
      </details>
    </div>
  );
}
