/** Draws who reaches whom: the nodes on a ring, a line for each link, and the same in words beside it. */
import type { JSX } from "preact";

import type { Connectivity, LinkedNode, VoterLink } from "../answers";
import { number } from "../format";
import { Key, Part, State } from "./basics";
import "./connectivity.css";

/** The radius of the ring, in a picture that is 200 units wide. */
const RING = 86;
/** With more nodes the ring gets thinner lines and more room. */
const FEW = 10;
/** The kinds of lines. Later ones are drawn on top. */
const KINDS = [
  ["direct", "direct"],
  ["unknown", "not known"],
  ["relayed", "through a relay, with a fallback"],
  ["lone", "through its only relay"],
  ["missing", "missing"],
] as const;

interface Line {
  kind: (typeof KINDS)[number][0];
  ends: VoterLink["ends"];
  through: number | null;
}

/** A line for each pair of running voters. The node lists only the links that are not direct. */
function linesOf({ nodes, links }: Connectivity): Line[] {
  const listed = new Map(links.map((link) => [link.ends.join(), link]));
  const voters = nodes.flatMap((node, index) => (node.voter && node.running ? [index] : []));
  return voters.flatMap((one, place) =>
    voters.slice(place + 1).map((other): Line => {
      const link = listed.get([one, other].join());
      if (!link) return { kind: "direct", ends: [one, other], through: null };
      const isLone = link.state === "relayed" && link.fallbacks.length === 0;
      return { ...link, kind: isLone ? "lone" : link.state };
    }),
  );
}

function Ring({ nodes, lines }: { nodes: LinkedNode[]; lines: Line[] }): JSX.Element {
  const point = (index: number): string => {
    const angle = (2 * Math.PI * (index - 0.5)) / nodes.length;
    return `${(RING * Math.sin(angle)).toFixed(1)} ${(-RING * Math.cos(angle)).toFixed(1)}`;
  };
  const path = ({ ends: [one, other], through }: Line): string =>
    `M${point(one)} ${through === null ? "L" : `Q${point(through)}`} ${point(other)}`;
  const radius = Math.min(11, (2.8 * RING) / nodes.length);
  return (
    <svg class="ring" viewBox="-100 -100 200 200" role="img" aria-label="The links between the listed nodes">
      {KINDS.map(([kind]) => {
        const paths = lines.filter((line) => line.kind === kind).map(path);
        return <path key={kind} class={kind} d={paths.join(" ")} />;
      })}
      {nodes.map((node, index) => (
        <g key={index} transform={`translate(${point(index)})`}>
          <circle r={radius} class={!node.running ? "down" : node.must_not_stop ? "needed" : undefined} />
          <text font-size={1.1 * radius}>{index + 1}</text>
        </g>
      ))}
    </svg>
  );
}

/** What the ring shows of one node, in words. Other nodes have their numbers in the ring. */
function remarksOn(node: LinkedNode, index: number, links: VoterLink[]): string {
  const partners = new Map<number | null, number[]>();
  for (const { ends, state, through } of links.filter((link) => link.ends.includes(index))) {
    if (state !== "missing" && through === null) continue;
    const other = ends[0] === index ? ends[1] : ends[0];
    partners.set(through, [...(partners.get(through) ?? []), other + 1]);
  }
  return [
    !node.voter && "only relays",
    node.voter && node.running && !node.reports && "no report of its links",
    node.relaying_off && "relaying is off",
    ...[...partners].map(([relay, others]) =>
      relay === null
        ? `does not reach ${others.join(", ")}`
        : `reaches ${others.join(", ")} via ${relay + 1}`,
    ),
  ]
    .filter(Boolean)
    .join("; ");
}

export function WhoReachesWhom({ graph }: { graph: Connectivity | undefined }): JSX.Element {
  if (!graph) return <p>This node does not know the links between the group's voters.</p>;
  const lines = linesOf(graph);
  return (
    <Part
      title="Who reaches whom"
      note="Each voter reports its own links. The line of a relayed link bends towards its relay."
    >
      <div class={graph.nodes.length > FEW ? "connectivity crowded" : "connectivity"}>
        <div>
          <Ring nodes={graph.nodes} lines={lines} />
          <ul class="small">
            {KINDS.map(([kind, words]) => {
              const count = lines.filter((line) => line.kind === kind).length;
              return (
                count > 0 && (
                  <li key={kind}>
                    <svg width="28" height="8" aria-hidden="true">
                      <path class={kind} d="M0 4H28" />
                    </svg>{" "}
                    {words}: {number(count)}
                  </li>
                )
              );
            })}
          </ul>
        </div>
        <ol>
          {graph.nodes.map((node, index) => (
            <li key={index}>
              <Key value={node.id} own={node.own} /> {!node.running && <State mood="bad">not heard</State>}
              {node.must_not_stop && <State mood="warn">must not stop</State>}
              <div class="small">{remarksOn(node, index, graph.links)}</div>
            </li>
          ))}
        </ol>
      </div>
    </Part>
  );
}
