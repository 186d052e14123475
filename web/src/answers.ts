/** What the API answers, as far as the page reads it (docs: "The HTTP API of a node"). */
import type { FailedCheck } from "./checks";

export interface Unreachable {
  group_id: string;
  member: string;
  peer_id: string | null;
  last_seen: number | null;
  reason: string | null;
  message: string | null;
}

export interface NodeInfo {
  node_id: string;
  node_type: "peer" | "bootstrap";
  /** The version, with the commit that it was built from. */
  release: string;
  disk_warning?: string | null;
  memory_warning?: string | null;
  uptime_seconds?: number;
  listen_addrs?: string[];
  unreachable?: Unreachable[];
}

export interface Group {
  group_id: string;
  group_name: string;
  owner_pubkey: string;
  user_pubkey: string;
  user_eth_addr: string;
  /** `POA`, `BFT` or `CFT`. */
  consensus_type: string;
  /** `PUBLIC` or `PRIVATE`. */
  encryption_type: string;
  cipher_key: string;
  app_key: string;
  currt_top_block: number;
}

export interface GroupAnchor {
  anchor: string;
  head: number;
}

export interface Unopened {
  group_id: string;
  group_name: string;
  consensus_type: string;
  state: "WAITING" | "FAILED";
  reason: string;
}

export interface Groups {
  groups: Group[] | null;
  unopened?: Unopened[];
}

export interface Missing {
  key: string;
  address: string | null;
  since: string;
  seconds: number;
  reason: string | null;
}

export interface WaitingFor {
  what: string;
  since: string;
  seconds: number;
  members: Missing[];
  there: number | null;
  needed: number;
}

export interface Finding {
  code: string;
  level: "warning" | "fault" | "unready";
  message: string;
  remedy: string | null;
  member: string | null;
}

/** A voter, or a relay that voters use. */
export interface LinkedNode {
  id: string;
  voter: boolean;
  own: boolean;
  running: boolean;
  reports: boolean;
  relaying_off: boolean;
  must_not_stop: boolean;
}

/** A link between two voters that is not known to be direct. Its numbers are indexes of `nodes`. */
export interface VoterLink {
  ends: [number, number];
  state: "relayed" | "missing" | "unknown";
  through: number | null;
  fallbacks: number[];
}

/** Who reaches whom. */
export interface Connectivity {
  nodes: LinkedNode[];
  links: VoterLink[];
}

/** The age of the node's last backup, or of its archive of a group. */
export interface CopyAge {
  seconds: number | null;
  overdue: boolean;
}

/** The node's judgement of a group or parallel chain. */
export interface Judgement {
  state: string;
  summary: string;
  works: boolean;
  at_risk: boolean;
  voters: { total: number; available: number; needed: number; spare: number } | null;
  connectivity?: Connectivity;
  findings: Finding[];
  /** What the loss of a machine would cost. They do not change the state. */
  reminders?: Finding[];
  backup?: CopyAge;
  archive?: CopyAge;
}

/** Where this node's member stands. */
export interface Membership {
  /** `null` if the owners have not admitted it. */
  name: string | null;
  removed: boolean;
  closed: boolean;
  proposals_open: number;
  /** Those that wait for its vote. */
  proposals_waiting: number;
}

export interface Status {
  group_id: string;
  head: number;
  head_hash: string | null;
  view: number;
  last_update: number;
  leader: string | null;
  owner: boolean;
  peers: number;
  pool: number;
  producing: boolean;
  ready: boolean;
  syncing: boolean;
  stalled: string | null;
  waiting_for: WaitingFor | null;
  health: Judgement;
  /** The proofs of forks that the node has found. */
  forks: { number: number; height: number; signed_both: string[] }[];
  /** Only in a group that can have members and proposals. */
  membership?: Membership;
  /** Why this node's member does not take part. */
  admission?: { state: string; failed: boolean; message: string; member: string } | null;
  revision?: number | null;
  /** Not of `cft` groups. */
  epoch?: number;
  protocol?: "poa" | "bft";
  regency?: number | null;
  slow_leader?: SlowLeader | null;
  block_format?: number | null;
  /** Of `cft` groups. */
  node_id?: string;
  role?: string;
  committed_transaction_id?: string;
  last_transaction_id?: string;
}

export interface Trx {
  TrxId: string;
  Type?: number;
  GroupId: string;
  Data?: string;
  TimeStamp?: string;
  SenderPubkey: string;
  /** Of posts as the node lists them: the node cannot read this one. */
  Unreadable?: boolean;
  /** Of posts that are listed `with_block`. */
  BlockId?: number;
}

export interface TxStatus {
  transaction_id: string;
  status: "Unknown" | "Pending" | "Committed" | "Invalid";
  /** Not of `cft` groups. */
  block?: number | null;
  reason?: string | null;
  refused?: { check?: FailedCheck } | null;
}

export interface MapInfo {
  name: string;
  keys: number;
  encrypted: boolean;
  system: boolean;
}

export interface WriterRule {
  /** `*`: all maps. */
  map: string;
  prefix: string;
  /** Keys. One that ends with `/*` stands for a firm and its applications. */
  writers: string[];
  everyone: boolean;
}

export interface Writers {
  rules: WriterRule[];
  votes: (WriterRule & { remove: boolean; voters: string[] })[];
  votes_needed: number | null;
}

export interface Genesis {
  BlockHash: string;
  ProducerPubkey: string;
  TimeStamp: string;
}

export interface Consensus {
  producers: { ProducerPubkey: string; ProofTrxId?: string }[];
  trx_epoch_interval: number;
  curr_epoch: number;
  curr_block_id: number;
}

export interface SlowLeader {
  member: string;
  share_ms: number;
  votes_ms: number;
  /** Null while it leads. */
  replaced_seconds: number | null;
}

export interface Led {
  view: number;
  regency: number;
  leader: string;
  /** Milliseconds since the Unix epoch. */
  since: number;
}

export interface Epoch {
  epoch: number;
  block: number | null;
  /** Whose proposals were included, and how many transactions each had. */
  included: { member: string; trxs: number }[];
}

export interface Committee {
  view: number;
  members: {
    member: string;
    weight: number;
    place: number | null;
    elected: boolean | null;
    key_named: boolean;
    vote: string | null;
  }[];
  faulty: number;
  rotate_after: number;
  admission: string;
  votes_needed: number;
}

export interface Proof {
  result: "SUCCESS" | "FAILED" | "TIMEOUT";
  req: { ReqId: string; Nonce?: number; ProducerPubkeyList?: string[]; SenderPubkey: string };
  repononsed_producer?: string[] | null;
  missing_producer?: string[] | null;
}

export interface Member {
  group_id: string;
  member: string;
  peer_id: string | null;
  connected: boolean;
  /** Milliseconds since 1970. */
  last_seen: number | null;
  /** The address at which the node has tried in vain to reach it. */
  tried: string | null;
  message: string | null;
  role: string;
}

export interface Peers {
  members: Member[];
  peers: {
    peer_id: string;
    connected: boolean;
    address: string | null;
    tried: string | null;
    agent: string | null;
    kept: string | null;
    last_seen: number | null;
    message: string | null;
  }[];
}

export interface Outcome {
  height: number;
  hash: string;
  main_block: number;
  trxs: number;
  done: number;
}

export interface Chain {
  title: string;
  start: number;
  members: string[];
  final: Outcome | null;
  /** `null` if this node does not follow the chain. */
  health: Judgement | null;
  /** Where this node stands; `null` if it does not follow the chain. */
  here: {
    height: number;
    committed: number | null;
    final: number | null;
    main_block: number;
    main_last: number;
    state: string;
    explanation: string;
  } | null;
  next?: { height: number; commits: { member: string; outcome: Outcome }[] };
  proposals?: {
    proposal: string;
    member: string;
    joins: boolean;
    by: string;
    for: number;
    against: number;
  }[];
}

export interface FinalHeight {
  outcome: Outcome;
  block_id: number;
  agreed: string[];
  members: string[];
}

export interface ServiceMembers {
  nodes: {
    node_id: string;
    status: string;
    leader: boolean;
    match: number | null;
    behind: number | null;
    address: string;
    phase?: string;
  }[];
  quorum: number;
  change: { id: string; add: string[]; remove: string[]; state: string } | null;
}
