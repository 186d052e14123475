/** Modules of Node.js, loaded so that bundlers neither look for them nor replace the call. */
const host = globalThis as { process?: { getBuiltinModule?: (name: string) => unknown } };

/** `undefined` in browsers. */
export const builtin = (name: string): unknown => host.process?.getBuiltinModule?.(name);
