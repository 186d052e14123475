/** Checks files that a node gave away, in this browser and without asking any node. */
import type { JSX } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";

import { AttachedFile, type Attached } from "../parts/attached";
import { Foreign, Prose } from "../parts/basics";
import { Proved, Says, Views } from "../parts/report";
import { useTitle } from "../use";
import { verify } from "../verify/ask";
import { referenceIn, saltOf } from "../verify/detached";
import type { Given, Report } from "../verify/file";
import { Refused } from "../verify/refused";

/** As `quorate verify`: a view chain of thousands of changes fits easily. */
const MAX_FILE = 256 * 1024 * 1024;

/** The pause in typing after which the page checks the file again, in milliseconds. */
const TYPING_MS = 250;

interface Result {
  name: string;
  report?: Report;
  attached?: Attached;
  /** Why the file does not hold. */
  refused?: string;
  /** Why it could not be checked. */
  failed?: string;
}

/** What the reader has entered. */
interface Entered {
  trusted: string;
  allowTakeover: boolean;
  witnesses: string;
}

async function look(
  file: File,
  { trusted, allowTakeover, witnesses }: Entered,
  progress: (text: string) => void,
): Promise<Result> {
  const { name } = file;
  if (file.size > MAX_FILE) return { name, failed: "the file is larger than 256 MiB" };
  try {
    const bytes = new Uint8Array(await file.arrayBuffer());
    const given: Given = { allowTakeover, witnesses: witnesses.split(/\s+/).filter((key) => key !== "") };
    const report = await verify(bytes, trusted, given, (done, of) =>
      progress(`View ${done} of ${of} holds…`),
    );
    const [only, other] = report.values ?? [];
    const reference = !other && only?.value !== "unreadable" && referenceIn(only?.value);
    if (!reference) return { name, report };
    const { salt } = JSON.parse(await file.text()) as { salt?: unknown };
    return { name, report, attached: { reference, salt: saltOf(salt) } };
  } catch (error) {
    if (error instanceof Refused) return { name, refused: error.message };
    return { name, failed: error instanceof Error ? error.message : String(error) };
  }
}

function Outcome({ result: { name, report, attached, refused, failed } }: { result: Result }): JSX.Element {
  return (
    <section aria-label={`Result for ${name}`}>
      <h2>
        <Foreign>{name}</Foreign>
      </h2>
      {report && (
        <>
          <Says report={report}>
            <Proved report={report} />
          </Says>
          {attached && <AttachedFile {...attached} />}
          {report.views.length > 0 && (
            <details>
              <summary>The committees that the file proves</summary>
              <Views views={report.views} />
            </details>
          )}
        </>
      )}
      {refused !== undefined && (
        <div class="banner bad" role="alert">
          <p class="strong">This file does not hold.</p>
          <p>
            <Prose text={refused} />
          </p>
        </div>
      )}
      {failed !== undefined && (
        <div class="banner warn" role="alert">
          <p class="strong">The file could not be checked.</p>
          <p>
            <Prose text={failed} />
          </p>
        </div>
      )}
    </section>
  );
}

export function VerifyPage(): JSX.Element {
  useTitle("Verify");
  const [entered, setEntered] = useState<Entered>({ trusted: "", allowTakeover: false, witnesses: "" });
  const [file, setFile] = useState<File>();
  const [result, setResult] = useState<Result>();
  const [progress, setProgress] = useState("");
  const [over, setOver] = useState(false);
  // A result must not stand beside an anchor or a file with which it was not checked.
  useLayoutEffect(() => {
    setResult(undefined);
    if (!file) return undefined;
    let isCurrent = true;
    setProgress("Checking…");
    const check = async (): Promise<void> => {
      const found = await look(file, entered, (text) => isCurrent && setProgress(text));
      if (!isCurrent) return;
      setProgress("");
      setResult(found);
    };
    const timer = setTimeout(() => void check(), TYPING_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [entered, file]);
  const type = (change: Partial<Entered>): void => setEntered((before) => ({ ...before, ...change }));
  useEffect(() => {
    // A file can be dropped anywhere: beside the field the browser would leave this page and show the file.
    const drag = (event: DragEvent): void => {
      event.preventDefault();
      setOver(event.type === "dragover");
      if (event.type === "drop") setFile(event.dataTransfer?.files[0] ?? file);
    };
    const kinds = ["dragover", "dragleave", "drop"] as const;
    kinds.forEach((kind) => addEventListener(kind, drag));
    return () => kinds.forEach((kind) => removeEventListener(kind, drag));
  });
  return (
    <>
      <h1>Verify</h1>
      <p>
        Checks the proof of a value, a map, a transaction or a block in this browser. No node is asked. You
        trust only the group's anchor: a public text that begins with <code>qa1_</code>. Take it from a member
        that you trust, not from the sender of the file.
      </p>
      <form class="stack" onSubmit={(event) => event.preventDefault()}>
        <label>
          Anchor or seed of the group, or the certificate of a cft service
          <textarea
            class="code"
            rows={3}
            spellcheck={false}
            placeholder="qa1_…"
            value={entered.trusted}
            onInput={(event) => type({ trusted: event.currentTarget.value })}
          />
        </label>
        <label class={over ? "drop over" : "drop"}>
          <span>Drop a file here, or choose one</span>
          <input
            type="file"
            accept=".json,application/json"
            onChange={(event) => setFile(event.currentTarget.files?.[0])}
          />
        </label>
        <details>
          <summary>Takeovers and witnesses</summary>
          <div class="stack">
            <label class="check">
              <input
                type="checkbox"
                checked={entered.allowTakeover}
                onChange={(event) => type({ allowTakeover: event.currentTarget.checked })}
              />
              Allow takeovers, with which the owners and one producer could forge a file
            </label>
            <label>
              Keys of witnesses that must all have cosigned, one on each line
              <textarea
                class="code"
                rows={2}
                spellcheck={false}
                value={entered.witnesses}
                onInput={(event) => type({ witnesses: event.currentTarget.value })}
              />
            </label>
          </div>
        </details>
      </form>
      <p role="status">{progress}</p>
      {result && <Outcome result={result} />}
      <details>
        <summary>Which files?</summary>
        <p>
          Those that the pages of keys, blocks, transactions and changes save, and those of these commands:
        </p>
        <pre>
          <code>
            {
              "quorate kv get MAP KEY --group GROUP --prove value.json\nquorate block get GROUP 10 --bundle block.json\nquorate trx get GROUP TRX --receipt receipt.json\nquorate consensus proof GROUP --out proof.json\nquorate tx receipt 2.18 --out receipt.json --service-cert service.pem\nquorate para proof GROUP TITLE HEIGHT --out final.json"
            }
          </code>
        </pre>
      </details>
    </>
  );
}
