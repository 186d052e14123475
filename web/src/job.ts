/** Work that a button starts. It ends when the reader cancels it or leaves the page. */
import { useEffect, useRef, useState } from "preact/hooks";

import { problemOf, type Problem } from "./api";

interface Job<T> {
  busy: boolean;
  result?: T;
  problem?: Problem;
  run: (work: (signal: AbortSignal) => Promise<T>) => void;
  /** Also forgets the outcome. */
  cancel: () => void;
}

export function useJob<T>(): Job<T> {
  const [state, setState] = useState<Omit<Job<T>, "run" | "cancel">>({ busy: false });
  const running = useRef<AbortController | null>(null);
  useEffect(() => () => running.current?.abort(), []);
  return {
    ...state,
    run(work) {
      running.current?.abort();
      const { signal } = (running.current = new AbortController());
      setState({ busy: true });
      work(signal).then(
        (result) => signal.aborted || setState({ busy: false, result }),
        (error: unknown) => signal.aborted || setState({ busy: false, problem: problemOf(error) }),
      );
    },
    cancel() {
      running.current?.abort();
      setState({ busy: false });
    },
  };
}
