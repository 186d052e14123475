/** Saves the proof of a block, transaction or value as a file, and checks it in this browser. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";

import {
  anchorFor,
  anchorIn,
  checkAgainst,
  fetchProof,
  provesPast,
  useAnchor,
  type Remembered,
} from "../anchors";
import type { Group, Status } from "../answers";
import { get, path } from "../api";
import { readSalt } from "../detached";
import { save } from "../files";
import { historyClaim } from "../history";
import { useJob } from "../job";
import { keyPath, sameValue, type Place } from "../maps";
import { hasDetached } from "../shape";
import { useApi } from "../use";
import { toBase64, toHex } from "#verify/bytes";
import type { Value } from "#verify/content";
import { requireCovered, type Shown } from "#verify/covered";
import { referenceIn } from "#verify/detached";
import type { Report } from "#verify/file";
import { refuse } from "#verify/refused";
import { AnchorPanel } from "./anchor";
import { Prose, Trouble } from "./basics";
import { Proved, Says } from "./report";

/** What only block format 5 proves: a whole map after a block, and the latest writes to a key. */
type Past = { map: string; at: number } | { history: Place };

/** The most writes in one proof of a history. */
const HISTORY_FILE = 1000;

/** `value` is the one that the page shows. */
type What = { block: number } | { trx: string } | { place: Place; value: Value } | Past | "views";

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

async function anchored(
  group: string,
  what: Exclude<What, "views">,
  anchor: string,
  signal: AbortSignal,
): Promise<[name: string, file: object]> {
  const [name, claim] = claimOf(what);
  return [`${name}.json`, await fetchProof(group, claim, anchor, signal)];
}

/** The file that the command line writes for the view chain, or for a value or transaction of a `cft` group. */
async function bundle({ group_id: group }: Group, what: What): Promise<[name: string, file: object]> {
  if (what === "views") {
    const { encoded: views } = await get<{ encoded: string }>(path`api/v1/group/${group}/views`);
    return ["views.json", { kind: "quorate.views.v1", group_id: group, views }];
  }
  if ("place" in what)
    return ["value.json", (await get<{ proof: object }>(`${keyPath(what.place)}&prove=true`)).proof];
  if (!("trx" in what)) return refuse("A cft group proves only values and transactions.");
  const receipt = await get<object>(path`api/v1/group/${group}/node/receipt?transaction_id=${what.trx}`);
  return [`receipt-${what.trx}.json`, receipt];
}

async function certificateOf(group: Group): Promise<string> {
  const network = await get<{ service_certificate: string }>(
    path`api/v1/group/${group.group_id}/node/network`,
  );
  return network.service_certificate;
}

/** What every proof of this subject must cover. */
function subjectOf(what: What): Shown {
  if (what === "views") return {};
  if ("place" in what) return { map: what.place.map, key: toBase64(what.place.key), at: what.place.at };
  if ("history" in what) return { map: what.history.map, key: toBase64(what.history.key), latest: true };
  if ("map" in what) return { ...what, whole: true };
  return "block" in what ? { block: what.block } : { transaction: what.trx };
}

/** Whether the check rests on a single producer only because the anchor is from before the others. */
const isOutgrown = ({ warnings, basis }: Report): boolean =>
  (basis?.producers ?? 0) > 1 && warnings.some((warning) => warning.includes("committee of one producer"));

interface Props {
  group: Group;
  what: What;
  /** The other fields that the page shows of it. */
  fields?: Shown;
}

export function Prove({ group, what, fields }: Props): JSX.Element {
  const [id, service] = [group.group_id, group.consensus_type === "CFT"];
  const { data: status } = useApi<Status>(path`api/v1/group/${id}/status`, 5000);
  const known = useAnchor(group, status);
  const [checking, saving] = [useJob<{ report: Report; anchor: Remembered | undefined }>(), useJob()];
  const busy = checking.busy || saving.busy;
  const [ofAuditor, setOfAuditor] = useState("");
  const hasHistory = what !== "views" && provesPast(status);
  const fetched = (anchor: string, signal: AbortSignal): Promise<[name: string, file: object]> =>
    hasHistory ? anchored(id, what, anchor, signal) : bundle(group, what);
  const shown = what !== "views" && "place" in what ? what : undefined;
  const reference =
    status && hasDetached(group, status) && shown?.value !== "unreadable"
      ? referenceIn(shown?.value)
      : undefined;
  const check = (): void =>
    checking.run(async (signal) => {
      const [remembered, subject] = [await anchorFor(id, status), subjectOf(what)];
      const anchor = remembered?.anchor ?? "";
      const [, file] = await fetched(anchor, signal);
      const found = await checkAgainst(group, file, {
        anchor,
        isPresent: subject.key !== undefined && subject.at === undefined,
        certificate: service ? await certificateOf(group) : "",
      });
      // A later block's signers prove an earlier block of format 5.
      const unproved = hasHistory && !found.covered.signers && { signers: undefined };
      requireCovered(found.covered, { ...subject, ...fields, ...unproved });
      if (shown && (found.kind === "history" || found.at?.block !== shown.place.at))
        refuse("The node returned a proof of an earlier state instead of the current value.");
      return { report: found, anchor: remembered };
    });
  // A file for this browser's anchor would not hold for an auditor who has an earlier one.
  const saveProof = (): void =>
    saving.run(async (signal) => {
      const [name, file] = await fetched(ofAuditor.trim() && anchorIn(ofAuditor, id), signal);
      save(name, { ...file, ...(shown && reference && { salt: await readSalt(shown.place, reference) }) });
    });
  // A verdict ends with the anchor on which it rests.
  const { report, anchor } =
    (JSON.stringify(checking.result?.anchor) === JSON.stringify(known) ? checking.result : undefined) ?? {};
  const proved = report?.values?.[0]?.value;
  const differs = shown && proved !== undefined && !sameValue(proved, shown.value);
  if (what !== "views" && !service && status && !hasHistory) {
    return (
      <p class="note">
        <Prose
          text={`Nodes give no proofs in this group's block format. Its owner can run \`quorate group upgrade ${id}\`.`}
        />
      </p>
    );
  }
  return (
    <div class="prove">
      <div class="row">
        {what !== "views" && (
          <button type="button" disabled={busy || !status} onClick={check}>
            Check its proof
          </button>
        )}
        <button type="button" class="quiet" disabled={busy || !status} onClick={saveProof}>
          {what === "views" ? "Save the proof of all views" : "Save its proof"}
        </button>
        {service && (
          <button
            type="button"
            class="quiet"
            disabled={busy}
            onClick={() => saving.run(async () => save("service.pem", await certificateOf(group)))}
          >
            Save the service certificate
          </button>
        )}
        {!service && status && (
          <span class="small">
            {hasHistory ? "The file reveals this item and no other." : "The file contains the group's key."}
            {reference && " A reader's file also lets its holder check, or guess, the attachment."}
          </span>
        )}
        {busy && <span role="status">Working…</span>}
      </div>
      {checking.problem && (
        <Trouble problem={checking.problem}>
          <p class="strong">Nothing is proved. If this persists, compare with another member's node.</p>
        </Trouble>
      )}
      {saving.problem && <Trouble problem={saving.problem} />}
      {differs && (
        <p class="banner warn" role="alert">
          {proved === "unreadable"
            ? "The proof contains the value in encrypted form. This browser has no member's key, so it cannot compare it with the value above."
            : "This proof does not match the value above. If the key has just been written, check again."}
        </p>
      )}
      {report && (
        <Says report={report} fromNode anchor={anchor}>
          {anchor && isOutgrown(report) && (
            <p>
              The group has more producers now. Replace the anchor below with a current one, preferably from
              another member.
            </p>
          )}
          {(differs || (what !== "views" && "map" in what)) && <Proved report={report} />}
        </Says>
      )}
      {what !== "views" && status && <AnchorPanel group={group} known={known} isOptional={service} />}
      {hasHistory && (
        <details>
          <summary>Saving it for an auditor</summary>
          <div class="stack">
            <label>
              The auditor's anchor, to which the saved file is then tied
              <input
                spellcheck={false}
                placeholder="qa1_…"
                value={ofAuditor}
                onInput={(event) => setOfAuditor(event.currentTarget.value)}
              />
            </label>
          </div>
        </details>
      )}
    </div>
  );
}
