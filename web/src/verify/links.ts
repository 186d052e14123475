/** The views in a proof of block format 5: the first, and the links that lead on from it. */
import type { Anchor } from "./anchor";
import { readHeaderWithHistory, versionOf, type Header } from "./block";
import { same } from "./bytes";
import { certifies, checkVotes, readVotes, withinView, type Votes } from "./certificate";
import { Reader, UNBOUNDED, VERSION } from "./codec";
import { hashIn } from "./hash";
import { SIGNATURE, strictlySignedBy } from "./keys";
import { refuse } from "./refused";
import { commitmentOf } from "./sealed";
import type { Seed } from "./seed";
import { checkAnchoredView, checkSeed, type Trust } from "./trust";
import {
  afterChange,
  announces,
  checkGenesis,
  digestOf,
  endOf,
  firstView,
  readBundle,
  readChange,
  readGenesis,
  readProtocol,
  readSuccession,
  readSummary,
  readView,
  viewIn,
  type ChangeLink,
  type Genesis,
  type Succession,
  type Summary,
  type View,
} from "./view";

const FORMAT_WITH_NEXT_VIEW = 3;

export type KnownView = View | Summary;

export interface Start {
  view: () => KnownView;
  /** Of view 0: checks that the founder vouches for it, and that a seed agrees. */
  founded?: (trust: Trust) => Genesis;
}

export type Link =
  { kind: "summary"; header: Header; certificate: Votes; view: Summary } | Succession | ChangeLink;

export const lastBlockOf = (link: Link): { header: Header; certificate: Votes } =>
  link.kind === "summary" ? link : endOf(link);

/** Reads a byte string with a value in the encoding of formats 1 to 4. */
function readOld<T>(outer: Reader, read: (reader: Reader) => T, version: (value: T) => number): T {
  const reader = Reader.versioned(outer.string("a view", UNBOUNDED), "a view of the proof", VERSION.formats);
  const value = read(reader);
  reader.finish(version(value));
  return value;
}

function readChartered(reader: Reader): Start {
  const start = reader.position;
  const [genesis, protocol, encryption] = [readGenesis(reader), readProtocol(reader), reader.u8()];
  const [commitment, named] = [reader.raw(32), reader.raw(32)];
  const [digest, signature] = [hashIn("charter", reader.since(start)), reader.raw(SIGNATURE)];
  const first = readSummary(reader);
  if (encryption > 1) reader.wrong("unknown kind of group");
  const agrees = (seed: Seed): boolean =>
    seed.protocol === protocol &&
    seed.isPrivate === (encryption === 1) &&
    same(commitmentOf(seed.cipher), commitment);
  const founded = (trust: Trust): Genesis => {
    checkSeed(trust, genesis);
    checkGenesis(genesis);
    if (!strictlySignedBy(genesis.owner, digest, signature))
      refuse("the founder has not signed the group's charter");
    const isFirst =
      same(digestOf(first), named) &&
      first.group === genesis.group &&
      first.number === 0n &&
      first.protocol === protocol &&
      first.parent.id === 0n &&
      same(first.parent.hash, genesis.hash);
    if (!isFirst) refuse("the group's charter names another first view");
    if (trust.seed && !agrees(trust.seed)) {
      refuse("the seed has another kind or key than the group's charter: ask a member for the seed again");
    }
    return genesis;
  };
  return { view: () => first, founded };
}

export function readStart(reader: Reader): Start {
  const tag = reader.u8();
  if (tag === 3) return readChartered(reader);
  if (tag === 2) {
    const [genesis, bundle] = readOld(
      reader,
      (old) => [readGenesis(old), readBundle(old)] as const,
      () => VERSION.first,
    );
    return {
      view: () => firstView(genesis, bundle),
      founded: (trust) => (checkSeed(trust, genesis), genesis),
    };
  }
  if (tag > 3) reader.wrong("unknown kind of first view");
  const view =
    tag === 0
      ? readSummary(reader)
      : readOld(reader, readView, ({ format }) => (format === 1 ? VERSION.first : VERSION.formats));
  return { view: () => view };
}

export function readLink(reader: Reader): Link {
  const tag = reader.u8();
  if (tag === 1) return readOld(reader, readSuccession, () => VERSION.formats);
  if (tag === 2) return readOld(reader, readChange, ({ receipt }) => versionOf(receipt.header));
  if (tag !== 0) reader.wrong("unknown kind of link");
  return {
    kind: "summary",
    header: readHeaderWithHistory(reader),
    certificate: readVotes(reader),
    view: readSummary(reader),
  };
}

const wrongKind = (view: KnownView): never =>
  refuse(`the link is not one of the block format of view ${view.number}`);

const asOldest = (view: KnownView): View =>
  "details" in view || view.format >= FORMAT_WITH_NEXT_VIEW ? wrongKind(view) : view;

const senderOf = ({ bundle }: ChangeLink): string => bundle.req?.senderPubkey ?? "";

/** Checks a link against the view before, and returns the view that it makes. */
export function follow(
  link: Link,
  before: KnownView,
  owner: string | undefined,
  cipher: Uint8Array | undefined,
): KnownView {
  if (link.kind === "change") {
    if (!owner || !cipher) {
      refuse(
        `only the seed checks the end of view ${before.number}, which has format 1 or 2: give it, or a later anchor`,
      );
    }
    return afterChange(link, asOldest(before), owner, cipher);
  }
  const { header, view } = link;
  if (link.kind === "summary") checkVotes(link.certificate, header, before, true);
  else certifies(link.certificate, header, before);
  withinView(header, before, undefined);
  const follows =
    announces(header, view) &&
    view.group === before.group &&
    view.number === before.number + 1n &&
    view.parent.id === header.id &&
    same(view.parent.hash, header.hash);
  return follows ? view : refuse(`block ${header.id} does not make the view that its link names`);
}

/** The anchor's view, and the links after it. Its digest vouches for it, so nothing before it needs a check. */
export function anchoredView(anchor: Anchor, start: Start, links: Link[]): [KnownView, Link[]] {
  let view = start.view();
  const skipped = Number(anchor.view - view.number);
  if (skipped < 0) {
    refuse(
      `the proof begins with view ${view.number}, after the anchor's view ${anchor.view}: ask for it with this anchor`,
    );
  }
  if (skipped > links.length) {
    refuse(
      `the proof ends before the anchor's view ${anchor.view}: it is older than the anchor, or of another history`,
    );
  }
  for (const link of links.slice(0, skipped)) {
    view = link.kind === "change" ? viewIn(link, asOldest(view), senderOf(link)) : link.view;
  }
  checkAnchoredView(anchor, view);
  return [view, links.slice(skipped)];
}
