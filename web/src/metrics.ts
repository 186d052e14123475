/** Samples of the node's metrics, taken while the page is open: the node itself keeps no history. */
import { getText } from "./api";

const EVERY_MS = 3000;
/** An hour. */
const MOST_SAMPLES = 1200;

export interface Sample {
  /** Seconds since 1970. */
  at: number;
  /** By name and labels, as the node writes them. */
  values: Map<string, number>;
}

/** Reads the Prometheus text format: one `name{labels} value` a line. */
export function parse(text: string): Map<string, number> {
  const values = new Map<string, number>();
  for (const line of text.split("\n")) {
    const end = line.lastIndexOf(" ");
    if (end > 0 && !line.startsWith("#")) values.set(line.slice(0, end), Number(line.slice(end + 1)));
  }
  return values;
}

/** A label of a metric, for example `group`. */
export function label(series: string, name: string): string | undefined {
  return new RegExp(`[{,]${name}="((?:[^"\\\\]|\\\\.)*)"`).exec(series)?.[1];
}

const samples: Sample[] = [];
const listeners = new Set<() => void>();

async function take(): Promise<void> {
  try {
    const values = parse(await getText("metrics"));
    samples.push({ at: Date.now() / 1000, values });
    if (samples.length > MOST_SAMPLES) samples.shift();
    listeners.forEach((listener) => listener());
  } catch {
    // A gap in the plots; the page's frame says that the node does not answer.
  }
}

/** Takes samples while the page is visible, until the returned function is called. */
export function sample(): () => void {
  let running = true;
  const look = (): void => {
    if (running)
      void (document.hidden ? Promise.resolve() : take()).finally(() => setTimeout(look, EVERY_MS));
  };
  look();
  return () => void (running = false);
}

/** All samples so far, and news of further ones. */
export const history = {
  get: (): readonly Sample[] => samples,
  listen(listener: () => void): () => void {
    listeners.add(listener);
    return () => listeners.delete(listener);
  },
};

/** A gauge's value in each sample, or a counter's growth a second. */
export function curve(all: readonly Sample[], series: string, counts: boolean): (number | null)[] {
  return all.map((now, place) => {
    const value = now.values.get(series);
    if (!counts) return value ?? null;
    const before = all[place - 1];
    const last = before?.values.get(series);
    if (value === undefined || last === undefined || !before || value < last) return null;
    return (value - last) / (now.at - before.at);
  });
}

/** The median of what a histogram has counted between two samples, or `null` if that is nothing. */
export function medians(all: readonly Sample[], name: string, group: string): (number | null)[] {
  const bounds = [...(all.at(-1)?.values.keys() ?? [])]
    .filter((series) => series.startsWith(`${name}_bucket{`) && label(series, "group") === group)
    .map((series) => ({ series, most: Number((label(series, "le") ?? "").replace("+Inf", "Infinity")) }))
    .sort((one, other) => one.most - other.most);
  return all.map((now, place) => {
    const before = all[place - 1];
    const grown = bounds.map(({ series, most }) => ({
      most,
      count: (now.values.get(series) ?? 0) - (before?.values.get(series) ?? 0),
    }));
    const total = grown.at(-1)?.count ?? 0;
    if (!before || total <= 0) return null;
    const found = grown.findIndex(({ count }) => count >= total / 2);
    const [low, high] = [grown[found - 1], grown[found]];
    if (!high || !Number.isFinite(high.most)) return low?.most ?? null;
    const [from, below] = [low?.most ?? 0, low?.count ?? 0];
    return from + ((high.most - from) * (total / 2 - below)) / Math.max(1, high.count - below);
  });
}
