/** Forms that write to a group. They work only with a token that the reader has entered. */
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";

import { path, problemOf, write, type Problem } from "../api";
import { useMay, type Right } from "../session";
import { Trouble } from "./basics";
import { Needs } from "./token";

/** A form whose `send` resolves with the outcome to show. */
export function Writing({
  send,
  button,
  cancel,
  other,
  explain,
  right = "write",
  children,
}: {
  send: () => Promise<JSX.Element | undefined>;
  cancel?: () => void;
  /** A second button for the same fields. */
  other?: { button: string; send: () => Promise<JSX.Element> } | undefined;
  /** Adds to an error of `send`. */
  explain?: (problem: Problem) => ComponentChildren;
  /** What the token must allow. */
  right?: Right;
  button: string;
  children: ComponentChildren;
}): JSX.Element {
  const may = useMay(right);
  const [busy, setBusy] = useState(false);
  const [done, setDone] = useState<JSX.Element>();
  const [problem, setProblem] = useState<Problem>();
  if (!may) return <Needs right={right} open={cancel !== undefined} cancel={cancel} />;
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    setBusy(true);
    setDone(undefined);
    setProblem(undefined);
    (other && event.submitter?.hasAttribute("data-other") ? other.send() : send())
      .then(setDone, (error: unknown) => setProblem(problemOf(error)))
      .finally(() => setBusy(false));
  };
  return (
    <form onSubmit={submit} class="stack">
      {children}
      <div class="row">
        <button type="submit" disabled={busy}>
          {button}
        </button>
        {other && (
          <button type="submit" class="quiet" disabled={busy} data-other>
            {other.button}
          </button>
        )}
        {cancel && (
          <button type="button" class="quiet" disabled={busy} onClick={cancel}>
            Cancel
          </button>
        )}
      </div>
      <div role="status">{busy ? "Sending…" : done}</div>
      {problem && <Trouble problem={problem}>{explain?.(problem)}</Trouble>}
    </form>
  );
}

/** Posts a note. */
export function PostForm({ group }: { group: string }): JSX.Element {
  const [text, setText] = useState("");
  const send = async (): Promise<JSX.Element> => {
    const data = { type: "Create", object: { type: "Note", content: text } };
    const { trx_id: id } = await write<{ trx_id: string }>(
      path`api/v1/group/${group}/content`,
      JSON.stringify({ data }),
    );
    setText("");
    return (
      <>
        Accepted: <a href={`#/group/${group}/trx/${id}`}>transaction {id.slice(0, 8)}</a>
      </>
    );
  };
  return (
    <Writing send={send} button="Post">
      <label>
        Note
        <textarea rows={2} required value={text} onInput={(event) => setText(event.currentTarget.value)} />
      </label>
    </Writing>
  );
}
