/** Where a group's anchor came from, what it is worth, and the form that replaces it. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";

import {
  anchorIn,
  anchorOfNode,
  forget,
  isStored,
  remember,
  requireOneHistory,
  type Known,
  type Remembered,
} from "../anchors";
import type { Group } from "../answers";
import { problemOf } from "../api";
import { number } from "../format";
import { useJob } from "../job";
import { readAnchor } from "#verify/anchor";
import { Prose, Said, Trouble, When, Whole } from "./basics";

const SOURCES = {
  seen: "first seen at this node",
  taken: "that you took from this node",
  pasted: "that you pasted",
} as const;

export const Origin = ({ of }: { of: Remembered }): JSX.Element => (
  <>
    {SOURCES[of.source]} on <When at={of.since} />
  </>
);

export const worthOf = ({ source }: Remembered): string =>
  source === "pasted"
    ? "It is only as trustworthy as whoever gave it to you."
    : "You are trusting this node for the ledger up to that moment, until you paste an anchor from another member.";

interface Props {
  group: Group;
  known: Known;
  /** A `cft` group's proofs can also be checked against its service certificate alone. */
  isOptional: boolean;
}

export function AnchorPanel({ group, known, isOptional }: Props): JSX.Element {
  const [id, old] = [group.group_id, known === "damaged" ? undefined : known];
  const [typed, setTyped] = useState("");
  const { busy, result, problem, run, cancel } = useJob<
    "replaced" | { doubt: string; replace: () => "replaced" }
  >();
  const offer = (source: "taken" | "pasted"): void =>
    run(async (signal) => {
      const anchor = source === "taken" ? await anchorOfNode(id) : anchorIn(typed, id);
      const replace = (): "replaced" => {
        remember(id, anchor, source);
        setTyped("");
        return "replaced";
      };
      try {
        if (old && old.anchor !== anchor) await requireOneHistory(group, old.anchor, anchor, signal);
      } catch (error) {
        return { doubt: problemOf(error).message.replace(/\.$/, ""), replace };
      }
      return replace();
    });
  const submit = (event: Event): void => {
    event.preventDefault();
    offer("pasted");
  };
  return (
    <details class="anchor">
      <summary>
        {old ? (
          <>
            Anchor <Origin of={old} />
          </>
        ) : known ? (
          "The anchor is damaged"
        ) : (
          "No anchor yet"
        )}
      </summary>
      <form class="stack" onSubmit={submit}>
        <p>
          An anchor is a public fingerprint of the ledger. This browser refuses proofs that contradict it, and
          only you can replace it.{" "}
          {!isStored(id) && <strong>This browser stores no site data, so a reload loses the anchor.</strong>}
        </p>
        {old && (
          <p class="small">
            This one is of {group.consensus_type === "CFT" ? "transaction" : "block"}{" "}
            {number(Number(readAnchor(old.anchor).head))}: <Whole value={old.anchor} />
          </p>
        )}
        <label>
          An anchor from another member
          <input
            required
            spellcheck={false}
            placeholder="qa1_…"
            value={typed}
            onInput={(event) => setTyped(event.currentTarget.value)}
          />
        </label>
        <div class="row">
          <button type="submit" class="quiet" disabled={busy}>
            Use this anchor
          </button>
          <button type="button" class="quiet" disabled={busy} onClick={() => offer("taken")}>
            Use this node's current anchor
          </button>
          {known && isOptional && (
            <button type="button" class="quiet" onClick={() => forget(id)}>
              Forget the anchor
            </button>
          )}
        </div>
        {problem && <Trouble problem={problem} />}
        {old && result === "replaced" && <p role="status">This browser now checks against the new anchor.</p>}
        {typeof result === "object" && (
          <div class="trouble stack" role="alert">
            <p>
              <strong>Nothing shows that the two anchors belong to the same history:</strong>{" "}
              <Said>{result.doubt}</Said>. Copy the old anchor, and ask another member before you replace it.
            </p>
            <div class="row">
              <button type="button" onClick={cancel}>
                Keep the old anchor
              </button>
              <button
                type="button"
                class="quiet"
                onClick={() => run(() => Promise.resolve(result.replace()))}
              >
                Replace it anyway
              </button>
            </div>
          </div>
        )}
        <p class="small">
          <Prose text="This page comes from the node, too. If you doubt the node itself, save the proof and check it with the offline page or `quorate verify`." />
        </p>
      </form>
    </details>
  );
}
