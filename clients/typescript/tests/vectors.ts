/** Reads vectors/forged, for the tests of the verifier and of the TypeScript client. */
import { readdirSync, readFileSync } from "node:fs";

export interface Forgery {
  name: string;
  expect: "refused" | "unreported";
  edits: { at: string; set?: unknown; splice?: [offset: number, length: number, bytes: string] }[];
}

export interface Vector {
  name: string;
  seed?: string;
  service_certificate?: string;
  file: Record<string, unknown>;
  facts: Record<string, unknown>;
  forgeries: Forgery[];
}

export function readVectors(folder: URL): Vector[] {
  return readdirSync(folder)
    .filter((name) => name.endsWith(".json"))
    .map((name) => ({
      ...(JSON.parse(readFileSync(new URL(name, folder), "utf8")) as Vector),
      name: name.replace(".json", ""),
    }));
}

/** A copy of a file after the edits of a forgery. */
export function forged(file: Vector["file"], { edits }: Forgery): Vector["file"] {
  const root = { "": structuredClone(file) };
  for (const { at, set, splice } of edits) {
    const path = at.split("/");
    const name = path.pop() ?? "";
    const parent = path.reduce((object: Vector["file"], step) => object[step] as Vector["file"], root);
    const old = splice ? atob(parent[name] as string) : "";
    parent[name] = splice
      ? btoa(old.slice(0, splice[0]) + atob(splice[2]) + old.slice(splice[0] + splice[1]))
      : structuredClone(set);
  }
  return root[""];
}
