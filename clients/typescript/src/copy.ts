/** Errors of requests that several calls share. */
import { QuorateError } from "./errors.js";

/** The same error for another of the calls that have shared a request. Each gets its own id and key. */
export function copyOf(error: unknown): unknown {
  if (!(error instanceof QuorateError)) return error;
  const copy = new Error(error.message, "cause" in error ? { cause: error.cause } : {});
  return Object.assign(Object.setPrototypeOf(copy, Object.getPrototypeOf(error) as object) as object, error, {
    stack: error.stack,
  });
}
