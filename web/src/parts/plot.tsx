/** A plot over time, with the same facts in words for those who do not see it. */
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import UPlot from "uplot";
import "uplot/dist/uPlot.min.css";

import { rounded } from "../format";

export interface Line {
  name: string;
  values: (number | null)[];
  /** Lines with the same number have the same colour in all plots. By default it is the line's place. */
  colour?: number;
}

/** Colours that can be told apart in both schemes and by the colour-blind; names of variables in the style sheet. */
const COLOURS = ["--line-1", "--line-2", "--line-3", "--line-4", "--line-5", "--line-6"];
const HEIGHT = 180;
/** Seconds between the marks of the time axis: one of these. */
const STEPS = [1, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600];

const colourOf = (line: Line, place: number): number => (line.colour ?? place) % COLOURS.length;

const clock = (seconds: number): string =>
  new Date(seconds * 1000).toLocaleTimeString([], {
    hour: "2-digit",
    minute: "2-digit",
    second: "2-digit",
    hourCycle: "h23",
  });

function options(lines: readonly Line[], width: number, show: (value: number) => string): UPlot.Options {
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string): string => style.getPropertyValue(name).trim();
  const axis = {
    stroke: colour("--soft"),
    grid: { stroke: colour("--rule"), width: 1 },
    ticks: { show: false },
    font: "12px system-ui, sans-serif",
  };
  return {
    width,
    height: HEIGHT,
    cursor: { y: false },
    legend: { show: false },
    scales: { y: { range: (_, low, high) => [Math.min(0, low), high > 0 ? high * 1.1 : 1] } },
    axes: [
      { ...axis, size: 30, space: 90, incrs: STEPS, values: (_, ticks) => ticks.map(clock) },
      { ...axis, size: 64, values: (_, ticks) => ticks.map(show) },
    ],
    series: [
      {},
      ...lines.map((line, place) => ({
        label: line.name,
        stroke: colour(COLOURS[colourOf(line, place)] ?? ""),
        width: 2,
        spanGaps: false,
        points: { show: false },
      })),
    ],
  };
}

export function Plot({
  title,
  at,
  lines,
  show = rounded,
}: {
  title: string;
  at: readonly number[];
  lines: readonly Line[];
  show?: (value: number) => string;
}): JSX.Element {
  const place = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot | undefined>(undefined);
  const shape = lines.map((line, place) => `${colourOf(line, place)} ${line.name}`).join("\n");
  useEffect(() => {
    const element = place.current;
    if (!element) return undefined;
    const make = (): void => {
      plot.current?.destroy();
      plot.current = new UPlot(
        options(lines, element.clientWidth, show),
        [[...at], ...lines.map((line) => line.values)],
        element,
      );
    };
    make();
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.addEventListener("change", make);
    const resized = new ResizeObserver(() =>
      plot.current?.setSize({ width: element.clientWidth, height: HEIGHT }),
    );
    resized.observe(element);
    return () => {
      scheme.removeEventListener("change", make);
      resized.disconnect();
      plot.current?.destroy();
      plot.current = undefined;
    };
    // The plot is made anew for other lines, and only given new values otherwise.
  }, [shape]);
  useEffect(() => plot.current?.setData([[...at], ...lines.map((line) => line.values)]), [at, lines]);
  return (
    <figure class="plot">
      <figcaption>{title}</figcaption>
      <div ref={place} aria-hidden="true" />
      <ul class="legend">
        {lines.map((line, number) => {
          const last = line.values.filter((value) => value !== null).at(-1);
          return (
            <li key={line.name}>
              <span class={`mark line-${colourOf(line, number) + 1}`} aria-hidden="true" />
              <bdi>{line.name}</bdi>: <b>{last === undefined ? "nothing yet" : show(last)}</b>
            </li>
          );
        })}
      </ul>
    </figure>
  );
}
