/** Saves the proof of a block, transaction or value as a file, and checks it in this browser. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";

import type { Group, Status } from "../answers";
import { get, path, problemOf, type Problem } from "../api";
import { historyClaim } from "../history";
import { keyPath, sameValue, type Place } from "../maps";
import { useApi } from "../use";
import { verify } from "../verify/ask";
import { fromHex, toBase64, toHex, utf8ToBytes } from "../verify/bytes";
import type { Value } from "../verify/content";
import { requireCovered, type Shown } from "../verify/covered";
import type { Report } from "../verify/file";
import { provesHistory } from "../verify/formats";
import { refuse } from "../verify/refused";
import { Trouble } from "./basics";
import { Proved, Says } from "./report";

/** What only block format 5 proves: a whole map after a block, and the latest writes to a key. */
type Past = { map: string; at: number } | { history: Place };

/** The most writes in one proof of a history. */
const HISTORY_FILE = 1000;

export const provesPast = (status: Status | undefined): boolean => provesHistory(status?.block_format ?? 0);

/** `value` is the one that the page shows. */
type What = { block: number } | { trx: string } | { place: Place; value: Value } | Past | "views";

interface Encoded {
  encoded: string;
}

function claimOf(what: Exclude<What, "views">): [name: string, query: string] {
  if ("place" in what) {
    const { map, key, at } = what.place;
    const query = path`map=${map}&key_hex=${toHex(key)}`;
    return at === undefined ? ["value", query] : [`value-at-${at}`, query + path`&at=${at}`];
  }
  if ("history" in what) return ["history", historyClaim(what.history, HISTORY_FILE)];
  if ("map" in what) return [`map-at-${what.at}`, path`map=${what.map}&at=${what.at}`];
  return "block" in what
    ? [`block-${what.block}`, path`block_id=${what.block}`]
    : [`receipt-${what.trx}`, path`trx_id=${what.trx}`];
}

/** The proof of block format 5 for somebody with this anchor. Without one it begins at the first view. */
async function anchored(
  group: string,
  what: Exclude<What, "views">,
  anchor: string,
): Promise<[name: string, file: object]> {
  const [name, claim] = claimOf(what);
  return [
    `${name}.json`,
    await get(path`api/v1/group/${group}/proof?parties=true&` + claim + (anchor && path`&anchor=${anchor}`)),
  ];
}

/** The file that the command line writes for the same thing in the other formats. */
async function bundle(
  { group_id: group, consensus_type: kind }: Group,
  what: What,
): Promise<[name: string, file: object]> {
  const withViews = async (file: object): Promise<object> => {
    const { encoded: views } = await get<Encoded>(path`api/v1/group/${group}/views`);
    return { ...file, group_id: group, views };
  };
  if (what === "views") return ["views.json", await withViews({ kind: "quorate.views.v1" })];
  if ("history" in what || "map" in what) return anchored(group, what, "");
  if ("place" in what)
    return ["value.json", (await get<{ proof: object }>(`${keyPath(what.place)}&prove=true`)).proof];
  if ("block" in what) {
    const parts = await get<object>(path`api/v1/group/${group}/certified/${what.block}`);
    return [`block-${what.block}.json`, await withViews({ ...parts, kind: "quorate.block.v1" })];
  }
  const name = `receipt-${what.trx}.json`;
  if (kind === "CFT")
    return [name, await get<object>(path`api/v1/group/${group}/node/receipt?transaction_id=${what.trx}`)];
  const { encoded: receipt } = await get<Encoded>(path`api/v1/group/${group}/receipt/${what.trx}`);
  return [name, await withViews({ kind: "quorate.receipt.v1", trx_id: what.trx, receipt })];
}

async function certificateOf(group: Group): Promise<string> {
  const network = await get<{ service_certificate: string }>(
    path`api/v1/group/${group.group_id}/node/network`,
  );
  return network.service_certificate;
}

/** Lets the browser download a text, or an object as JSON. */
export function save(name: string, file: object | string): void {
  const link = document.createElement("a");
  const text = typeof file === "string" ? file : JSON.stringify(file);
  link.href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}

/** What every proof of this subject must cover. */
function subjectOf({ group_id: group, owner_pubkey: owner, consensus_type: kind }: Group, what: What): Shown {
  const ofGroup = kind === "CFT" ? {} : { group, owner };
  if (what === "views") return ofGroup;
  if ("place" in what)
    return { ...ofGroup, map: what.place.map, key: toBase64(what.place.key), at: what.place.at };
  if ("history" in what)
    return { ...ofGroup, map: what.history.map, key: toBase64(what.history.key), latest: true };
  if ("map" in what) return { ...ofGroup, ...what, whole: true };
  return { ...ofGroup, ...("block" in what ? { block: what.block } : { transaction: what.trx }) };
}

interface Props {
  group: Group;
  what: What;
  /** The other fields that the page shows of it. */
  fields?: Shown;
}

export function Prove({ group, what, fields }: Props): JSX.Element {
  const [busy, setBusy] = useState(false);
  const [report, setReport] = useState<Report>();
  const [problem, setProblem] = useState<Problem>();
  const service = group.consensus_type === "CFT";
  const [typed, setTyped] = useState("");
  const anchor = typed.replace(/\s/g, "");
  const { data: status } = useApi<Status>(path`api/v1/group/${group.group_id}/status`, 5000);
  const hasHistory = what !== "views" && provesPast(status);
  const fetched = (): Promise<[name: string, file: object]> =>
    hasHistory ? anchored(group.group_id, what, anchor) : bundle(group, what);
  const shown = what !== "views" && "place" in what ? what : undefined;
  const run = (job: () => Promise<void>) => (): void => {
    setBusy(true);
    setProblem(undefined);
    job()
      .catch((error: unknown) => setProblem(problemOf(error)))
      .finally(() => setBusy(false));
  };
  const check = run(async () => {
    setReport(undefined);
    const [, file] = await fetched();
    const cipher = group.cipher_key ? fromHex(group.cipher_key, "the cipher key") : undefined;
    const given = { anchor, cipher, allowTakeover: anchor === "" };
    const found = await verify(
      utf8ToBytes(JSON.stringify(file)),
      service ? await certificateOf(group) : "",
      given,
    );
    // An anchor does not name the owner. A later block's signers prove an earlier block of format 5.
    const unproved = {
      ...(anchor && { owner: undefined }),
      ...(hasHistory && !found.covered.signers && { signers: undefined }),
    };
    requireCovered(found.covered, { ...subjectOf(group, what), ...fields, ...unproved });
    if (shown && (found.kind === "history" || found.at?.block !== shown.place.at))
      refuse("The node has sent a proof of the past in place of that of the value.");
    setReport(found);
  });
  const proved = report?.values?.[0]?.value;
  const differs = shown && proved !== undefined && !sameValue(proved, shown.value);
  return (
    <div class="prove">
      <div class="row">
        {what !== "views" && (
          <button type="button" disabled={busy || !status} onClick={check}>
            Check its proof
          </button>
        )}
        <button
          type="button"
          class="quiet"
          disabled={busy || !status}
          onClick={run(async () => save(...(await fetched())))}
        >
          {what === "views" ? "Save the proof of all views" : "Save its proof"}
        </button>
        {service && (
          <button
            type="button"
            class="quiet"
            disabled={busy}
            onClick={run(async () => save("service.pem", await certificateOf(group)))}
          >
            Save the service certificate
          </button>
        )}
        {!service && status && (
          <span class="small">
            {hasHistory ? "The file opens this item and no other." : "The file contains the group's key."}
          </span>
        )}
        {busy && <span role="status">Working…</span>}
      </div>
      {what !== "views" && (
        <details>
          <summary>With an anchor</summary>
          <div class="stack">
            <label>
              An anchor from another member, or that of the auditor who gets the file
              <input
                spellcheck={false}
                placeholder="qa1_…"
                value={typed}
                onInput={(event) => {
                  setTyped(event.currentTarget.value);
                  setReport(undefined);
                }}
              />
            </label>
          </div>
        </details>
      )}
      {problem && <Trouble problem={problem} />}
      {differs && (
        <p class="banner warn" role="alert">
          {proved === "unreadable"
            ? "The proof has the value in encrypted form. This browser has no member's key, so it cannot compare it with the value above."
            : "This proof is not of the value above. If the key has just been written, check again."}
        </p>
      )}
      {report && (
        <Says report={report} fromNode>
          {(differs || (what !== "views" && "map" in what)) && <Proved report={report} />}
        </Says>
      )}
    </div>
  );
}
