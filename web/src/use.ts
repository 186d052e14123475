/** Hooks: what the address bar says, and what the node says now. */
import { useCallback, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

import { get, problemOf, type Problem } from "./api";
import { token } from "./token";

/** Parts of the address behind `#/`, unescaped. */
export function useRoute(): string[] {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = (): void => setHash(location.hash);
    addEventListener("hashchange", changed);
    // The address may have changed between the rendering and this effect.
    changed();
    return () => removeEventListener("hashchange", changed);
  }, []);
  return hash
    .replace(/^#\/?/, "")
    .split("/")
    .filter((part) => part !== "")
    .map((part) => {
      try {
        return decodeURIComponent(part);
      } catch {
        return part;
      }
    });
}

export function useToken(): string {
  const [value, setValue] = useState(token.get());
  useLayoutEffect(() => token.listen(() => setValue(token.get())), []);
  return value;
}

export interface Polled<T> {
  /** The last answer, also when a later call failed. */
  data: T | undefined;
  problem: Problem | undefined;
  again: () => void;
}

/**
 * Calls `ask` now and `every` so many milliseconds after each answer, while the page is visible; only once if `every`
 * is 0. It begins anew whenever `key` changes, and does not ask while `key` is `undefined`.
 */
export function usePoll<T>(
  key: string | undefined,
  every: number,
  ask: (signal: AbortSignal) => Promise<T>,
): Polled<T> {
  const [state, setState] = useState<{ key: string | undefined; data?: T; problem?: Problem }>({ key });
  const [round, setRound] = useState(0);
  const latest = useRef(ask);
  latest.current = ask;
  const entered = useToken();
  useEffect(() => {
    if (key === undefined) return undefined;
    const stop = new AbortController();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let asking = false;
    // The refusal of one token says nothing about the next.
    setState((before) => (before.problem?.status === 401 ? { key } : before));
    const look = async (): Promise<void> => {
      clearTimeout(timer);
      asking = true;
      try {
        const data = await latest.current(stop.signal);
        if (stop.signal.aborted) return;
        setState((before) =>
          before.key === key && before.data === data && !before.problem ? before : { key, data },
        );
      } catch (error) {
        if (stop.signal.aborted) return;
        const problem = problemOf(error);
        setState((before) => (before.key === key ? { ...before, problem } : { key, problem }));
      }
      asking = false;
      if (every > 0 && !document.hidden) timer = setTimeout(() => void look(), every);
    };
    const shown = (): void => {
      if (document.hidden) clearTimeout(timer);
      else if (!asking && every > 0) void look();
    };
    void look();
    document.addEventListener("visibilitychange", shown);
    return () => {
      stop.abort();
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", shown);
    };
  }, [key, every, round, entered]);
  const again = useCallback(() => setRound((value) => value + 1), []);
  const own = state.key === key;
  return { data: own ? state.data : undefined, problem: own ? state.problem : undefined, again };
}

/** Pause between two comparisons of the version in `useLive`, in milliseconds. */
const LIVE_EVERY = 500;

/**
 * Calls `ask` now, whenever `version` has changed, and after a passing failure. A new version does not cancel a call,
 * so a busy group cannot starve the page. `known` is the last answer for the same `key`.
 */
export function useLive<T>(
  key: string | undefined,
  version: string | number,
  ask: (signal: AbortSignal, known: NoInfer<T> | undefined) => Promise<T>,
): Polled<T> {
  // `usePoll` has a new signal for each key, token and call of `again`.
  const last = useRef<{ signal: AbortSignal; version: string | number; answer: Promise<T> } | null>(null);
  return usePoll(key, LIVE_EVERY, async (signal) => {
    const before = last.current?.signal === signal ? last.current : undefined;
    const [ended] = before ? await Promise.allSettled([before.answer]) : [];
    const passing = ended?.status === "rejected" && problemOf(ended.reason).passing;
    if (before?.version === version && !passing) return before.answer;
    last.current = {
      signal,
      version,
      answer: ask(signal, ended?.status === "fulfilled" ? ended.value : undefined),
    };
    return last.current.answer;
  });
}

/** What the reader has typed, once the reader has paused for a quarter of a second. */
export function useSettled(typed: string): string {
  const [settled, setSettled] = useState(typed);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(typed), 250);
    return () => clearTimeout(timer);
  }, [typed]);
  return settled;
}

/** What a path of the API answers, asked again and again. */
export function useApi<T>(path: string | undefined, every = 0): Polled<T> {
  return usePoll<T>(path, every, (signal) => get<T>(path ?? "", signal));
}

/** Names the page in the window's title. */
export function useTitle(title: string): void {
  useEffect(() => {
    document.title = `${title} · quorate`;
  }, [title]);
}
