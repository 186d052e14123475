/** What a checked file says. */
import type { ComponentChildren, JSX } from "preact";

import type { Report, ViewReport } from "../verify/file";
import { plural } from "../format";
import { describeResult } from "../verify/block";
import { Facts, Foreign, Kind, When, Whole } from "./basics";
import { Trxs, WholeContent } from "./payload";
import { KeyName, MapName, WholeValue } from "./value";

const ORIGINS = {
  genesis: "the owner, who created the group",
  change: "the owner, with the consent of all producers that it listed",
  succession: "the committee before it, without the owner",
} as const;

export const originText = (view: ViewReport): string => ORIGINS[view.origin];

export function Views({ views }: { views: readonly ViewReport[] }): JSX.Element {
  return (
    <ol class="timeline">
      {views.map((view) => (
        <li key={view.number}>
          <p class="strong">
            View {view.number}, from block {view.firstBlock} on (<When at={view.at} />)
          </p>
          <p>
            <Kind name={view.protocol} />, {plural(view.producers.length, "producer")}; made by{" "}
            {originText(view)}
          </p>
        </li>
      ))}
    </ol>
  );
}

/** What the check went back to, and so what the reader trusts. */
function anchorText({ owner, anchored }: Report, fromNode: boolean): string {
  if (owner === "") {
    return `Checked in this browser, down to the service certificate that ${fromNode ? "this node sent" : "you gave"}. It proves what a node of the service signed, not that others agree.`;
  }
  if (fromNode) return "Checked in this browser, down to the signature of the owner that this node names.";
  return anchored
    ? "Checked in this browser, down to the seed that you gave."
    : "Checked in this browser, down to the owner's signature. You gave no seed: check that the group and the owner are those that you expect.";
}

/** The post, writes, transactions or value in a checked file. */
export function Proved({ report: { kind, trxs, value } }: { report: Report }): JSX.Element | null {
  if (value) {
    return (
      <div class="proved">
        <Facts
          rows={[
            ["Map", <MapName name={value.map} />],
            ["Key", <KeyName name={value.key} />],
          ]}
        />
        <WholeValue value={value.value} />
      </div>
    );
  }
  if (!trxs?.[0]) return null;
  return (
    <div class="proved">
      <h3>What the {kind === "block" ? "block" : "transaction"} holds</h3>
      {kind === "block" ? <Trxs trxs={trxs} /> : <WholeContent content={trxs[0].content} />}
    </div>
  );
}

interface SaysProps {
  report: Report;
  /** Whether the page has fetched the file itself. The reader has then given no seed or certificate. */
  fromNode?: boolean;
  children?: ComponentChildren;
}

export function Says({ report, fromNode = false, children }: SaysProps): JSX.Element {
  const result = report.kind === "receipt" ? report.trxs?.[0]?.result : undefined;
  // The page shows the value itself, which can be long.
  const facts = report.facts.filter(([name]) => !report.value || !["Map", "Key", "Value"].includes(name));
  const failed = result && result.status !== "done";
  return (
    <div class={failed ? "banner warn" : "banner good"}>
      <p class="strong" role="status">
        <Foreign>{report.says}</Foreign>
        {failed && ` But ${describeResult(result)}.`}
      </p>
      <p>{anchorText(report, fromNode)}</p>
      {children}
      <details open={!fromNode}>
        <summary>Details</summary>
        <Facts
          rows={[
            ...facts.map(
              ([name, value]) =>
                [
                  name,
                  value.length > 40 && !value.includes(" ") ? (
                    <Whole key={name} value={value} />
                  ) : (
                    <Foreign key={name}>{value}</Foreign>
                  ),
                ] as const,
            ),
            report.group !== "" && ["Group", <Whole key="group" value={report.group} />],
            report.owner !== "" && ["Owner", <Whole key="owner" value={report.owner} />],
          ]}
        />
      </details>
    </div>
  );
}
