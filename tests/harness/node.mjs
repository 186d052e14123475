/**
 * The program under test: its commands, and its nodes as real processes. node.py is the same for Python.
 *
 * The types are in comments, so that plain JavaScript and TypeScript tests can both import this file.
 * `npm run lint` in web/ checks them.
 */
import { spawn } from "node:child_process";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const TESTED =
  process.env["QUORATE_BIN"] ?? fileURLToPath(new URL("../../target/debug/quorate", import.meta.url));
const CHEAP_KEYSTORE = { QUORATE_KEYSTORE_PASSWORD: "correct-horse", QUORATE_KEYSTORE_WORK_FACTOR: "4" };
/** The longest wait for a start or a condition. It only ends a test that hangs. */
const PATIENCE_MS = 1000 * Number(process.env["QUORATE_TEST_PATIENCE"] ?? 120);

/**
 * @typedef {object} Program A release of `quorate`. It inherits no variable that begins with QUORATE_.
 * @property {string} [path] By default that of the program under test.
 * @property {Record<string, string>} [variables]
 */

/** @type {Set<Process>} */
const processes = new Set();
/** @type {Set<Node>} */
const nodes = new Set();

/** One run of the program. Its standard input stays open, so `--exit-with-parent` ends it with the test. */
export class Process {
  /**
   * @param {string[]} words
   * @param {Program} [program]
   * @param {"pipe" | number} [errors] Where its standard error goes.
   */
  constructor(words, { path = TESTED, variables } = {}, errors = "pipe") {
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("QUORATE_"));
    const env = { ...Object.fromEntries(inherited), ...CHEAP_KEYSTORE, ...variables };
    this.child = spawn(path, words, { env, stdio: ["pipe", "pipe", errors] });
    /** @type {Promise<number | null>} The exit code, or null after a signal that the program has not handled. */
    this.ended = new Promise((resolve, reject) => {
      this.child.once("exit", resolve).once("error", reject);
    }).finally(() => processes.delete(this));
    processes.add(this);
  }

  /**
   * Waits for the first line that fits, and returns the lines up to it. Later output is dropped.
   * @param {"stdout" | "stderr"} name
   * @param {(line: string) => boolean} fits
   * @returns {Promise<string[]>}
   */
  readUntil(name, fits) {
    /** @type {string[]} */
    const lines = [];
    return new Promise((resolve, reject) => {
      const reader = createInterface(piped(this.child[name]));
      reader.on("line", (line) => {
        if (fits(line)) resolve([...lines, line]);
        else lines.push(line);
      });
      reader.on("close", () => reject(new Error(`the program has ended:\n${lines.join("\n")}`)));
      this.ended.catch(reject);
    });
  }

  /** @param {NodeJS.Signals} signal */
  end(signal) {
    this.child.kill(signal);
    return this.ended;
  }
}

/** @param {import("node:stream").Readable | null} stream */
function piped(stream) {
  if (!stream) throw new Error("this output of the program goes to a file");
  return stream;
}

/**
 * Runs a command to its end, and returns what it prints. An exit code other than 0 is an error.
 * @param {string[]} words
 * @param {Program} [program]
 */
export async function command(words, program) {
  const { child, ended } = new Process(words, program);
  child.stdin?.end();
  const [code, output, errors] = await Promise.all([
    ended,
    text(piped(child.stdout)),
    text(piped(child.stderr)),
  ]);
  if (code !== 0) throw new Error(`quorate ${words.join(" ")}: exit code ${code}: ${output}${errors}`);
  return output;
}

/** @param {string[]} words */
export const quorate = (...words) => command(words);

/** @typedef {Program & { kind?: string, flags?: string[] }} NodeOptions `kind` is `node` or `bootstrap`. */

/** A node on loopback that keeps its data and its ports from start to start. */
export class Node {
  #folder = mkdtempSync(join(tmpdir(), "quorate-node-"));
  /** @type {Process | undefined} */
  #process;
  /** The data directory. */
  dir = join(this.#folder, "data");
  log = join(this.#folder, "log");
  /** The URL of its API, once it has been ready. */
  api = "";
  /** What another node takes as `--peer`, once this one has been ready. */
  address = "";

  /** @param {NodeOptions} [options] A change of them counts from the next start. */
  constructor(options = {}) {
    this.options = options;
    nodes.add(this);
  }

  get pid() {
    const pid = this.#process?.child.pid;
    if (pid === undefined) throw new Error("the node does not run");
    return pid;
  }

  /** Starts the node, and resolves when it is ready for requests. */
  async start() {
    if (this.#process) throw new Error("the node runs already");
    const { kind = "node", flags = [] } = this.options;
    const words = [kind, "run", "--output", "json", "--exit-with-parent", "--data-dir", this.dir];
    words.push("--api-listen", this.api ? new URL(this.api).host : "127.0.0.1:0");
    words.push("--listen", this.address.split("/p2p/")[0] || "/ip4/127.0.0.1/tcp/0");
    const log = openSync(this.log, "a");
    const started = (this.#process = new Process([...words, ...flags], this.options, log));
    closeSync(log);
    const limit = setTimeout(() => started.child.kill("SIGKILL"), PATIENCE_MS);
    try {
      const [line = ""] = await started.readUntil("stdout", () => true);
      /** @type {{ api: string, listen: string[] }} */
      const { api, listen } = JSON.parse(line);
      [this.api, this.address] = [api, listen[0] ?? ""];
    } catch (cause) {
      this.#process = undefined;
      throw new Error(`the node has not started:\n${readFileSync(this.log, "utf8")}`, { cause });
    } finally {
      clearTimeout(limit);
    }
    return this;
  }

  /**
   * Resolves with the exit code; with undefined if the node did not run.
   * @param {NodeJS.Signals} [signal]
   */
  async stop(signal = "SIGTERM") {
    const running = this.#process;
    this.#process = undefined;
    return running?.end(signal);
  }

  kill() {
    return this.stop("SIGKILL");
  }

  /** Kills the node, and starts it again. */
  async restart() {
    await this.kill();
    return this.start();
  }

  /**
   * Runs a command against the node's API, and returns its JSON.
   * @param {string[]} words
   * @returns {Promise<Record<string, unknown>>}
   */
  async run(...words) {
    return JSON.parse(await command([...words, "--output", "json", "--api", this.api], this.options));
  }

  /**
   * Runs a command on the node's data directory, and returns what it prints.
   * @param {string[]} words
   */
  runOnData(...words) {
    return command([...words, "--data-dir", this.dir], this.options);
  }

  /** Kills the node, and removes its files. */
  async remove() {
    await this.kill();
    rmSync(this.#folder, { recursive: true, force: true });
    nodes.delete(this);
  }
}

/** @param {NodeOptions} [options] */
export const startNode = (options) => new Node(options).start();

/** Ends all that this module has started, and removes the nodes' files. Each file of tests calls it at its end. */
export async function endAll() {
  await Promise.all([...nodes].map((node) => node.remove()));
  // `quorate dev` needs a signal that it can handle, to end its own nodes.
  await Promise.all([...processes].map((running) => running.end("SIGINT")));
}

/**
 * Looks until the result is truthy, and returns it. An error of `look` means: not yet.
 * @template T
 * @param {string} what
 * @param {() => T | Promise<T>} look
 * @returns {Promise<NonNullable<T>>}
 */
export async function waitFor(what, look) {
  const deadline = Date.now() + PATIENCE_MS;
  /** @type {unknown} */
  let cause;
  while (Date.now() < deadline) {
    try {
      const found = await look();
      if (found) return found;
    } catch (error) {
      cause = error;
    }
    await sleep(50);
  }
  throw new Error(`${what} did not happen within ${PATIENCE_MS} ms`, { cause });
}
