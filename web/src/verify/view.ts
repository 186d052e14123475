/** Views, and the chain of proofs that leads from the genesis block to each of them. */
import { FORMAT_WITH_HISTORY, readHeader, versionOf, type Header } from "./block";
import { concatBytes, fromBase64Url, fromUuid, same, toUuid, utf8ToBytes } from "./bytes";
import {
  certifies,
  readCertificate,
  readProducers,
  withinView,
  type Certificate,
  type Committee,
} from "./certificate";
import { checkBundle, nextView, RESULTS } from "./change";
import { Reader, string, u32, u64, UNBOUNDED, VERSION } from "./codec";
import { hashFields, hashIn, sha256, ZEROS } from "./hash";
import { readMember, strictlySignedBy } from "./keys";
import { BUNDLE, GENESIS, decode, decodePayload, encode, type Bundle, type Trx } from "./proto";
import { checkReceipt, readReceipt, type Receipt } from "./receipt";
import { Refused, refuse } from "./refused";
import { CONSENSUS, isSender, openPayload } from "./trx";

const MAX_BUNDLE = 768 * 1024;
const MAX_KEY_MATERIAL = 64 * 1024;

const PROTOCOLS = { 0: "poa", 2: "bft", 3: "cft", 4: "para" } as const;
export type Protocol = (typeof PROTOCOLS)[keyof typeof PROTOCOLS];
export const protocolOf = (number: number): Protocol | undefined =>
  (PROTOCOLS as Record<number, Protocol | undefined>)[number];

export interface View extends Committee {
  protocol: Protocol;
  keyMaterial: Uint8Array;
  intervalMs: bigint;
  startEpoch: bigint;
  reqId: string;
  nonce: bigint;
  proofTrxId: string;
}

/** What proofs of format 5 have of a view. */
export interface Summary extends Committee {
  protocol: Protocol;
  /** The digest of the whole view without its parent. */
  details: Uint8Array;
}

const NO_PARENT = { id: 0n, hash: ZEROS };

const startOf = ({ group, number, protocol }: View | Summary): Uint8Array => {
  const [code = "0"] = Object.entries(PROTOCOLS).find(([, name]) => name === protocol) ?? [];
  return concatBytes(fromUuid(group, "the group id"), u64(number), Uint8Array.of(Number(code)));
};

const producersOf = ({ producers }: Committee): Uint8Array =>
  concatBytes(
    u32(producers.length),
    ...producers.flatMap(({ member, viewKey }) => [fromBase64Url(member, "a key"), viewKey]),
  );

function wholeDigest(view: View, parent: Committee["parent"]): Uint8Array {
  const isFirst = view.format === 1;
  const encoded = concatBytes(
    Uint8Array.of(isFirst ? VERSION.first : VERSION.formats),
    startOf(view),
    isFirst ? new Uint8Array() : Uint8Array.of(view.format),
    producersOf(view),
    string(view.keyMaterial),
    u64(view.intervalMs),
    u64(view.startEpoch),
    u64(parent.id),
    parent.hash,
    string(utf8ToBytes(view.reqId)),
    u64(view.nonce),
    string(utf8ToBytes(view.proofTrxId)),
  );
  return hashFields("quorate.view.v1", [encoded]);
}

const detailsOf = (view: View | Summary): Uint8Array =>
  "details" in view ? view.details : wholeDigest(view, NO_PARENT);

const summaryDigest = (view: View | Summary, { id, hash }: Committee["parent"]): Uint8Array =>
  hashIn("view", concatBytes(startOf(view), producersOf(view), u64(id), hash, detailsOf(view)));

/** What anchors, charters and signed heads have of a view. */
export const digestOf = (view: View | Summary): Uint8Array =>
  "details" in view || view.format >= FORMAT_WITH_HISTORY
    ? summaryDigest(view, view.parent)
    : wholeDigest(view, view.parent);

/** Whether a header of format 3 or later names a view as the next. It leaves out the parent, which is that very block. */
export const announces = ({ nextView, commitments }: Header, view: View | Summary): boolean =>
  nextView !== undefined && same(nextView, commitments ? summaryDigest(view, NO_PARENT) : detailsOf(view));

export const readProtocol = (reader: Reader): Protocol =>
  protocolOf(reader.u8()) ?? reader.wrong("unknown protocol");

export function readSummary(reader: Reader): Summary {
  return {
    ...{ group: toUuid(reader.raw(16)), number: reader.u64(), protocol: readProtocol(reader) },
    ...{ format: FORMAT_WITH_HISTORY, producers: readProducers(reader) },
    ...{ parent: { id: reader.u64(), hash: reader.raw(32) }, details: reader.raw(32) },
  };
}

export function readView(reader: Reader): View {
  return {
    group: toUuid(reader.raw(16)),
    number: reader.u64(),
    protocol: readProtocol(reader),
    format: reader.version === VERSION.first ? 1 : reader.u8(),
    producers: readProducers(reader),
    keyMaterial: reader.string("key material", MAX_KEY_MATERIAL),
    intervalMs: reader.u64(),
    startEpoch: reader.u64(),
    parent: { id: reader.u64(), hash: reader.raw(32) },
    reqId: reader.text("the request id", 64),
    nonce: reader.u64(),
    proofTrxId: reader.text("the trx id", 64),
  };
}

export interface Genesis {
  group: string;
  owner: string;
  timestamp: bigint;
  sign: Uint8Array;
  /** Hash of block 0, which block 1 follows. */
  hash: Uint8Array;
}

export function genesisOf(group: string, owner: string, timestamp: bigint, sign: Uint8Array): Genesis {
  const block = { groupId: group, producerPubkey: owner, timeStamp: timestamp };
  return { group, owner, timestamp, sign, hash: sha256(encode(GENESIS, block)) };
}

/** Checks that the owner signed the genesis block. */
export function checkGenesis(genesis: Genesis): void {
  const { owner, hash, sign } = genesis;
  if (!strictlySignedBy(owner, hash, sign)) refuse("the genesis block is not signed by its owner");
}

export const readGenesis = (reader: Reader): Genesis =>
  genesisOf(toUuid(reader.raw(16)), readMember(reader), reader.i64(), reader.raw(65));

export interface ChangeLink {
  kind: "change";
  bundle: Bundle;
  receipt: Receipt;
}

export interface Succession {
  kind: "succession";
  header: Header;
  certificate: Certificate;
  view: View;
}

type Link = ChangeLink | Succession;

/** The last block of the view that a link ends. */
export const endOf = (link: Link): { header: Header; certificate: Certificate } =>
  link.kind === "change" ? link.receipt : link;

/** How a view came to be: by the owner's request, or because the committee before chose its successors. */
export type Origin = Link["kind"] | "genesis";

export interface Chain {
  genesis: Genesis;
  bundle: Bundle;
  cipher: Uint8Array;
  links: Link[];
}

export const readBundle = (reader: Reader): Bundle =>
  decode(BUNDLE, reader.string("the proof of a change", MAX_BUNDLE), "the proof of a change");

export const readChange = (reader: Reader): ChangeLink => ({
  kind: "change",
  bundle: readBundle(reader),
  receipt: readReceipt(reader),
});

export const readSuccession = (reader: Reader): Succession => ({
  kind: "succession",
  ...{ header: readHeader(reader), certificate: readCertificate(reader), view: readView(reader) },
});

function readLink(reader: Reader): Link {
  const kind = reader.version >= VERSION.successions ? reader.u8() : 0;
  if (kind > 1) reader.wrong("unknown kind of link");
  return kind === 0 ? readChange(reader) : readSuccession(reader);
}

const versionOfLink = (link: Link): number =>
  Math.max(versionOf(endOf(link).header), link.kind === "succession" ? VERSION.successions : VERSION.first);

/** From format 5 on, each link is a byte string with a version of its own. */
function readWrappedLink(outer: Reader): Link {
  const reader = Reader.versioned(outer.string("a link", UNBOUNDED), "a link", VERSION.history);
  const link = readLink(reader);
  reader.finish(versionOfLink(link));
  return link;
}

export function readChain(bytes: Uint8Array): Chain {
  const reader = Reader.versioned(bytes, "the view chain", VERSION.history);
  const [genesis, bundle, cipher] = [readGenesis(reader), readBundle(reader), reader.raw(32)];
  const read = reader.version === VERSION.history ? readWrappedLink : readLink;
  const links = reader.list("links", UNBOUNDED, () => read(reader));
  reader.finish(links.reduce((needed: number, link) => Math.max(needed, versionOfLink(link)), VERSION.first));
  return { genesis, bundle, cipher, links };
}

/** The view that the owner's link makes, if the link holds. */
export function viewIn({ receipt, bundle }: ChangeLink, previous: View, owner: string): View {
  const change = checkBundle(bundle, owner, previous.group);
  if (change.request.nonce <= previous.nonce) refuse("the change is older than the view before it");
  return nextView(change, previous, { id: receipt.header.id, hash: receipt.header.hash }, receipt.trx.trxId);
}

export function afterChange(link: ChangeLink, previous: View, founder: string, cipher: Uint8Array): View {
  const { receipt, bundle } = link;
  // From format 5 on the certificate vouches that the owners stand behind the request's signer.
  const owner = (previous.format >= FORMAT_WITH_HISTORY ? bundle.req?.senderPubkey : undefined) ?? founder;
  checkReceipt(receipt, previous, true);
  if (receipt.trx.type !== CONSENSUS) refuse("the trx is not of type CONSENSUS");
  if (!isSender(receipt.trx, owner)) refuse("the trx is not the owner's");
  // A block of format 5 may be sealed under a generation that no seed has. Its header names the whole view.
  if (!receipt.header.commitments) {
    const payload =
      openPayload(cipher, receipt.trx.data) ?? refuse("the trx does not open with the group's cipher key");
    if (!same(payload, encode(BUNDLE, bundle))) refuse("the trx carries another proof");
  }
  const next = viewIn(link, previous, owner);
  if (receipt.header.nextView && !announces(receipt.header, next)) refuse("the block announces another view");
  return next;
}

function afterSuccession(link: Succession, previous: View): View {
  const { header, certificate, view } = link;
  certifies(certificate, header, previous, true);
  withinView(header, previous, undefined);
  const follows =
    previous.protocol === "bft" &&
    view.protocol === "bft" &&
    view.group === previous.group &&
    view.number === previous.number + 1n &&
    view.nonce === previous.nonce &&
    view.parent.id === header.id &&
    same(view.parent.hash, header.hash);
  if (!follows) refuse("the committee before cannot have made it");
  if (!announces(header, view)) refuse("the block announces another view");
  return view;
}

/** Whether a certified block is the last of its view. Before format 3 only the owner's change among its trxs shows that. */
export function endsView({ nextView }: Header, trxs: readonly Trx[], cipher: Uint8Array): boolean {
  if (nextView) return !same(nextView, ZEROS);
  return trxs.some(({ type, data }) => {
    const payload = type === CONSENSUS ? openPayload(cipher, data) : undefined;
    return (
      payload !== undefined && RESULTS[decodePayload({ result: BUNDLE.result }, payload).result] === "SUCCESS"
    );
  });
}

/** Checks the owner's signatures that make view 0. */
export function firstView(genesis: Genesis, bundle: Bundle): View {
  checkGenesis(genesis);
  const first = checkBundle(bundle, genesis.owner, genesis.group);
  const { request } = first;
  const alone = request.producerPubkeyList.length === 1 && request.producerPubkeyList[0] === genesis.owner;
  if (
    !alone ||
    request.nonce !== 0n ||
    request.startFromEpoch !== 0n ||
    request.trxEpochTickLenInMs !== 1000n
  ) {
    refuse("view 0: the genesis proof does not make the owner the only producer");
  }
  return nextView(first, undefined, { id: 0n, hash: genesis.hash }, "");
}

/**
 * Checks a chain from its genesis block on. Returns the views in order; `step` is told of each. It follows takeovers as
 * a node does, so the caller decides whether it accepts them.
 */
export function checkChain(chain: Chain, step: (done: number, of: number) => void = () => {}): View[] {
  const { genesis, bundle, cipher, links } = chain;
  let last = firstView(genesis, bundle);
  const views = [last];
  for (const link of links) {
    step(views.length, links.length + 1);
    try {
      last =
        link.kind === "change" ? afterChange(link, last, genesis.owner, cipher) : afterSuccession(link, last);
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      refuse(`view ${last.number + 1n}: ${error.message}`);
    }
    views.push(last);
  }
  return views;
}
