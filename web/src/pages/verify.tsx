/** Checks files that a node gave away, in this browser and without asking any node. */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

import { Foreign, Prose } from "../parts/basics";
import { Proved, Says, Views } from "../parts/report";
import { useTitle } from "../use";
import { verify } from "../verify/ask";
import type { Report } from "../verify/file";
import { Refused } from "../verify/refused";

/** As `quorate verify`: a view chain of thousands of changes fits easily. */
const MAX_FILE = 256 * 1024 * 1024;

interface Result {
  name: string;
  report?: Report;
  /** Why the file does not hold. */
  refused?: string;
  /** Why it could not be checked. */
  failed?: string;
}

async function look(file: File, seed: string, progress: (text: string) => void): Promise<Result> {
  const { name } = file;
  if (file.size > MAX_FILE) return { name, failed: "the file is larger than 256 MiB" };
  try {
    const bytes = new Uint8Array(await file.arrayBuffer());
    return {
      name,
      report: await verify(bytes, seed, (done, of) => progress(`View ${done} of ${of} holds…`)),
    };
  } catch (error) {
    if (error instanceof Refused) return { name, refused: error.message };
    return { name, failed: error instanceof Error ? error.message : String(error) };
  }
}

function Outcome({ result: { name, report, refused, failed } }: { result: Result }): JSX.Element {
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
  const [seed, setSeed] = useState("");
  const [file, setFile] = useState<File>();
  const [result, setResult] = useState<Result>();
  const [progress, setProgress] = useState("");
  const [over, setOver] = useState(false);
  const asked = useRef(0);
  const check = (wanted: File | undefined, by: string): void => {
    if (!wanted) return;
    asked.current += 1;
    const own = asked.current;
    setFile(wanted);
    setResult(undefined);
    setProgress("Checking…");
    void look(wanted, by, (text) => own === asked.current && setProgress(text)).then((found) => {
      if (own !== asked.current) return;
      setProgress("");
      setResult(found);
    });
  };
  const submitted = (event: Event): void => {
    event.preventDefault();
    check(file, seed);
  };
  useEffect(() => {
    // A file can be dropped anywhere: beside the field the browser would leave this page and show the file.
    const drag = (event: DragEvent): void => {
      event.preventDefault();
      setOver(event.type === "dragover");
      if (event.type === "drop") check(event.dataTransfer?.files[0], seed);
    };
    const kinds = ["dragover", "dragleave", "drop"] as const;
    kinds.forEach((kind) => addEventListener(kind, drag));
    return () => kinds.forEach((kind) => removeEventListener(kind, drag));
  });
  return (
    <>
      <h1>Verify</h1>
      <p>
        Checks a value, a block, a receipt, a view chain or a proof in this browser. No node is asked: what
        you trust is the seed that the group's owner gave you.
      </p>
      <form class="stack" onSubmit={submitted}>
        <label>
          Seed of the group (of a cft group: the certificate of its service)
          <textarea
            class="code"
            rows={4}
            spellcheck={false}
            placeholder="rum://seed?…"
            value={seed}
            onInput={(event) => setSeed(event.currentTarget.value)}
            onChange={(event) => check(file, event.currentTarget.value)}
          />
        </label>
        <label class={over ? "drop over" : "drop"}>
          <span>Drop a file here, or choose one</span>
          <input
            type="file"
            accept=".json,application/json"
            onChange={(event) => check(event.currentTarget.files?.[0], seed)}
          />
        </label>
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
