/** Views, and the chain of proofs that leads from the genesis block to each of them. */
import { concatBytes, fromUuid, same, toBase64Url, toUuid, utf8ToBytes } from "./bytes";
import {
  certifies,
  MAX_COMMITTEE,
  readCertificate,
  readHeader,
  versionOf,
  withinView,
  type Certificate,
  type Header,
} from "./block";
import { checkBundle, nextView, RESULTS } from "./change";
import { Reader, string, u32, u64, VERSION } from "./codec";
import { hashFields, sha256 } from "./hash";
import { isMemberKey, memberKey, signedBy, signerOf } from "./keys";
import { BUNDLE, GENESIS, decode, decodePayload, encode, type Bundle, type Trx } from "./proto";
import { checkReceipt, readReceipt, type Receipt } from "./receipt";
import { Refused, refuse } from "./refused";
import { CONSENSUS, isSender, openPayload } from "./trx";

const MAX_BUNDLE = 768 * 1024;
const MAX_LINKS = 16 * 1024;
const MAX_KEY_MATERIAL = 64 * 1024;
const NOTHING = new Uint8Array(32);

const PROTOCOLS = { 0: "poa", 2: "bft", 3: "cft", 4: "para" } as const;
export type Protocol = (typeof PROTOCOLS)[keyof typeof PROTOCOLS];
export const protocolOf = (number: number): Protocol | undefined =>
  (PROTOCOLS as Record<number, Protocol | undefined>)[number];

export interface View {
  group: string;
  number: bigint;
  protocol: Protocol;
  format: number;
  producers: { member: string; viewKey: Uint8Array }[];
  keyMaterial: Uint8Array;
  intervalMs: bigint;
  startEpoch: bigint;
  /** The block that ended the view before. */
  parent: { id: bigint; hash: Uint8Array };
  reqId: string;
  nonce: bigint;
  proofTrxId: string;
}

/** What the block that makes a view says of it: the digest of the view without its parent. */
function announcement(view: View): Uint8Array {
  const version = view.format === 1 ? VERSION.first : VERSION.formats;
  const protocol = Object.entries(PROTOCOLS).find(([, name]) => name === view.protocol)?.[0] ?? "0";
  const encoded = concatBytes(
    Uint8Array.of(version),
    fromUuid(view.group, "the group id"),
    u64(view.number),
    Uint8Array.of(Number(protocol)),
    version === VERSION.first ? new Uint8Array() : Uint8Array.of(view.format),
    u32(view.producers.length),
    ...view.producers.flatMap(({ member, viewKey }) => [memberKey(member) ?? new Uint8Array(), viewKey]),
    string(view.keyMaterial),
    u64(view.intervalMs),
    u64(view.startEpoch),
    u64(0),
    NOTHING,
    string(utf8ToBytes(view.reqId)),
    u64(view.nonce),
    string(utf8ToBytes(view.proofTrxId)),
  );
  return hashFields("quorate.view.v1", [encoded]);
}

/** A member's key, as its text. */
export function readMember(reader: Reader): string {
  const bytes = reader.raw(33);
  return isMemberKey(bytes) ? toBase64Url(bytes) : reader.wrong("it has a key that is none");
}

function readView(reader: Reader): View {
  const [group, number, protocol] = [toUuid(reader.raw(16)), reader.u64(), protocolOf(reader.u8())];
  return {
    group,
    number,
    protocol: protocol ?? reader.wrong("unknown protocol"),
    format: reader.version === VERSION.first ? 1 : reader.u8(),
    producers: reader.list("producers", MAX_COMMITTEE, () => ({
      member: readMember(reader),
      viewKey: reader.raw(32),
    })),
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
  const owner = memberKey(genesis.owner);
  const signer = signerOf(genesis.hash, genesis.sign);
  const holds = owner && signer && same(owner, signer) && signedBy(owner, genesis.hash, genesis.sign);
  if (!holds || (genesis.sign[64] ?? 2) > 1) refuse("the genesis block is not signed by its owner");
}

type Link =
  | { kind: "change"; bundle: Bundle; receipt: Receipt }
  | { kind: "succession"; header: Header; certificate: Certificate; view: View };

/** How a view came to be: by the owner's request, or because the committee before chose its successors. */
export type Origin = Link["kind"] | "genesis";

export interface Chain {
  genesis: Genesis;
  bundle: Bundle;
  cipher: Uint8Array;
  links: Link[];
}

const readBundle = (reader: Reader): Bundle =>
  decode(BUNDLE, reader.string("the proof of a change", MAX_BUNDLE), "the proof of a change");

export function readChain(bytes: Uint8Array): Chain {
  const reader = Reader.versioned(bytes, "the view chain", VERSION.successions);
  const group = toUuid(reader.raw(16));
  const genesis = genesisOf(group, readMember(reader), reader.i64(), reader.raw(65));
  const bundle = readBundle(reader);
  const cipher = reader.raw(32);
  let needed: number = VERSION.first;
  const need = (header: Header): void => {
    needed = Math.max(needed, versionOf(header));
  };
  const links = reader.list("links", MAX_LINKS, (): Link => {
    const kind = reader.version >= VERSION.successions ? reader.u8() : 0;
    if (kind === 0) {
      const link: Link = { kind: "change", bundle: readBundle(reader), receipt: readReceipt(reader) };
      need(link.receipt.header);
      return link;
    }
    if (kind !== 1) reader.wrong("unknown kind of link");
    needed = VERSION.successions;
    const [header, certificate, view] = [readHeader(reader), readCertificate(reader), readView(reader)];
    return { kind: "succession", header, certificate, view };
  });
  reader.finish(needed);
  return { genesis, bundle, cipher, links };
}

function afterChange(
  link: Link & { kind: "change" },
  previous: View,
  owner: string,
  cipher: Uint8Array,
): View {
  const { receipt, bundle } = link;
  checkReceipt(receipt, previous);
  if (receipt.trx.type !== CONSENSUS) refuse("the trx is not of type CONSENSUS");
  if (!isSender(receipt.trx, owner)) refuse("the trx is not the owner's");
  const payload =
    openPayload(cipher, receipt.trx.data) ?? refuse("the trx does not open with the group's cipher key");
  if (!same(payload, encode(BUNDLE, bundle))) refuse("the trx carries another proof");
  const change = checkBundle(bundle, owner, previous.group);
  if (change.request.nonce <= previous.nonce) refuse("the change is older than the view before it");
  const parent = { id: receipt.header.id, hash: receipt.header.hash };
  const next = nextView(change, previous, parent, receipt.trx.trxId);
  const announced = receipt.header.nextView;
  if (announced && !same(announced, announcement(next))) refuse("the block announces another view");
  return next;
}

function afterSuccession(link: Link & { kind: "succession" }, previous: View): View {
  const { header, certificate, view } = link;
  certifies(certificate, header, previous);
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
  if (!header.nextView || !same(header.nextView, announcement(view)))
    refuse("the block announces another view");
  return view;
}

/** Whether a certified block is the last of its view. Before format 3 only the owner's change among its trxs shows that. */
export function endsView({ nextView }: Header, trxs: readonly Trx[], cipher: Uint8Array): boolean {
  if (nextView) return !same(nextView, NOTHING);
  return trxs.some(({ type, data }) => {
    const payload = type === CONSENSUS ? openPayload(cipher, data) : undefined;
    return (
      payload !== undefined && RESULTS[decodePayload({ result: BUNDLE.result }, payload).result] === "SUCCESS"
    );
  });
}

/** Checks a chain from its genesis block on. Returns the views in order; `step` is told of each. */
export function checkChain(chain: Chain, step: (done: number, of: number) => void = () => {}): View[] {
  const { genesis, bundle, cipher, links } = chain;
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
  let last = nextView(first, undefined, { id: 0n, hash: genesis.hash }, "");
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
