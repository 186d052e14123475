/** The file in which processes keep the anchor of a group, and the newest block that one of them has verified. */
import type * as Files from "node:fs";
import type * as Paths from "node:path";

import { looksLikeAnchor, readAnchor, type Anchor } from "#verify/anchor";
import { randomBytes, toHex } from "#verify/bytes";

import { builtin } from "./builtin.js";
import { AnchorFileError, InvalidInput } from "./errors.js";
import { textOf } from "./position.js";

/** Bytes of a file: ten times what the client writes. */
const LARGEST = 4096;

export interface Kept {
  anchor: Anchor;
  /** Who has named the anchor. */
  source: "application" | "node";
  seen: Anchor;
}

const contentOf = ({ anchor, source, seen }: Kept): string =>
  `${JSON.stringify({ anchor: textOf(anchor), source, seen: textOf(seen) }, null, 2)}\n`;

export const isSame = (one: Kept | undefined, other: Kept | undefined): boolean =>
  (one && contentOf(one)) === (other && contentOf(other));

export function parsed(data: Uint8Array): Kept {
  // PowerShell redirects a command's output as UTF-16.
  const text = new TextDecoder(data[0] === 0xff ? "utf-16le" : "utf-8", { fatal: true }).decode(data).trim();
  if (looksLikeAnchor(text)) return { anchor: readAnchor(text), source: "application", seen: readAnchor(text) };
  const { anchor, source, seen } = (text.startsWith("{") ? JSON.parse(text) : {}) as Record<string, unknown>;
  if (typeof anchor !== "string" || typeof seen !== "string" || (source !== "application" && source !== "node"))
    throw new Error("it has no valid anchor, source or seen");
  const kept: Kept = { anchor: readAnchor(anchor), source, seen: readAnchor(seen) };
  if (kept.anchor.group !== kept.seen.group) throw new Error("its anchors belong to two different groups");
  return kept;
}

/** Whether an operation has succeeded. It may fail only with this code. */
async function unless(code: string, operation: Promise<unknown>): Promise<boolean> {
  try {
    await operation;
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === code) return false;
    throw error;
  }
}

export class AnchorFile {
  #mustExist = false;
  /** Each answer reads the file, which rarely has changed. */
  #last: { data: Buffer; kept: Kept } | undefined;

  private constructor(
    private readonly files: typeof Files,
    private readonly path: string,
    private readonly folder: string,
  ) {}

  static async at(given: string): Promise<AnchorFile> {
    if (typeof given !== "string" || !given || given.includes("\0"))
      throw new InvalidInput("anchorFile is not a file path", "pass a path");
    const [files, paths] = ["node:fs", "node:path"].map(builtin) as [typeof Files?, typeof Paths?];
    if (!files || !paths)
      throw new InvalidInput("this platform has no file system", "store `group.seen`, and pass it as `anchor`");
    const path = await files.promises.realpath(given).catch(() => paths.resolve(given));
    return new AnchorFile(files, path, paths.dirname(path));
  }

  /** `undefined` only if there has never been a file. */
  read(): Kept | undefined {
    const { files, path } = this;
    try {
      // A link to a missing file may lead to a volume that is not mounted.
      const found = files.lstatSync(path, { throwIfNoEntry: false });
      if (!found && !this.#mustExist) return undefined;
      this.#mustExist = true;
      if (!found?.isFile()) throw new Error("it is missing, or not a regular file");
      if (found.size > LARGEST) throw new Error("it is too long");
      const data = files.readFileSync(path);
      if (!this.#last?.data.equals(data)) this.#last = { data, kept: parsed(data) };
      return this.#last.kept;
    } catch (error) {
      throw new AnchorFileError(`the anchor file ${path} cannot be read: ${(error as Error).message}`);
    }
  }

  /**
   * Replaces the file if it still has `old`. `false`: another process has come between. The steps are those of
   * `_anchor_file.py` in the Python client, which says why they need no lock.
   */
  async replace(old: Kept | undefined, kept: Kept): Promise<boolean> {
    const [files, drafts, own] = [this.files.promises, `${this.path}.drafts`, `${toHex(randomBytes(16))}.draft`];
    try {
      await unless("EEXIST", files.mkdir(drafts));
      await this.#sync(`${drafts}/${own}`, contentOf(kept));
      for (const name of await files.readdir(drafts))
        if (name !== own && name.endsWith(".draft")) await unless("ENOENT", files.unlink(`${drafts}/${name}`));
      if (!isSame(this.read(), old)) return false;
      if (!(await unless("ENOENT", files.rename(`${drafts}/${own}`, this.path)))) return false;
      this.#mustExist = true;
      if (process.platform !== "win32") await this.#sync(this.folder);
      return true;
    } catch (error) {
      if (error instanceof AnchorFileError) throw error;
      const hint = "its directory must exist, be writable, and have free space";
      throw new AnchorFileError(`the anchor file ${this.path} cannot be written: ${(error as Error).message}`, hint);
    } finally {
      await files.unlink(`${drafts}/${own}`).catch(() => {});
    }
  }

  /** Brings a folder, or a new file with this content, to the disk. */
  async #sync(path: string, content?: string): Promise<void> {
    const file = await this.files.promises.open(path, content ? "wx" : "r");
    try {
      if (content) await file.writeFile(content);
      await file.sync();
    } finally {
      await file.close();
    }
  }
}
