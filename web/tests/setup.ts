import { setTimeout } from "node:timers/promises";

import { afterEach } from "vitest";

// Synchronous tests leave the worker no time for vitest's own messages, and vitest fails a run in which one waits for a minute.
afterEach(() => setTimeout());
