//! What is written and how anyone checks it. No I/O, no clock, no randomness of its own.
//!
//! | module | what it holds |
//! |---|---|
//! | [`ids`] | newtypes of counters and identifiers |
//! | [`proto`] | the wire and JSON messages of quorum, field by field |
//! | [`trx`] | making, checking, encrypting transactions |
//! | [`shared_signature`] | one signature for several single trxs |
//! | [`batch`] | format 5: many items of one sender as one transaction |
//! | [`format`] | formats of blocks, and who knows them |
//! | [`block`] | header, hash, the JSON block of the API |
//! | [`result`] | what became of the trxs of a block |
//! | [`genesis`] | the genesis block in quorum's form |
//! | [`stored`] | ids and posts of a node's own blocks, for indexes and searches |
//! | [`certificate`] | block votes and certificates |
//! | [`checkpoint`] | a group's state in segments, for nodes that join late |
//! | [`merkle`] | RFC 6962 trees: trx roots, shards, inclusion paths |
//! | [`ccf`] | CCF's formats, which `cft` groups use: entries, Merkle tree, signatures, receipts |
//! | [`cft`] | what `cft` groups add to them: stamps, and signed roots outside the ledger |
//! | [`change`] | consensus-change requests, responses, result bundles |
//! | [`govern`] | owners, members, proposals and votes, and the words of a proposal |
//! | [`announce`] | announcements of members |
//! | [`view`] | views, links and the view chain |
//! | [`summary`] | format 5: what verifiers see of views, the charter, and the links in proofs |
//! | [`history`] | format 5: the tree over the hashes of all blocks |
//! | [`heads`] | format 5: signed heads, for fresh answers of an idle group |
//! | [`receipt`] | trx to genesis, offline |
//! | [`written`] | proof of what a block has written |
//! | [`anchor`] | the public text from which a verifier checks the files of a group |
//! | [`proofs`] | the files that prove blocks, transactions, values and forks to others, and their checks |
//! | [`witness`] | the head of one group as a record in another |
//! | [`tlog`] | the history as a transparency log: notes, checkpoints, cosignatures |
//! | [`changes`] | the trx of each write of a block, and the value before it |
//! | [`rings`] | which members form the committee of a view |
//! | [`parallel`] | chains that are derived from a group's ledger, and what their members say about them |
//! | [`group`] | a group's descriptor and genesis documents |
//! | [`seed`] | the seed URL |
//! | [`invitation`] | the text of an invitation: a seed, a secret key and addresses of members |
//! | [`audience`] | whom the nodes of a group serve, and what a peer proves |
//! | [`post`] | decrypting posts, and which of them are JSON |
//! | [`keyring`] | format 5: the generations of a group's key, and their wraps for members |
//! | [`sealed`] | encrypted values of maps |
//! | [`state`] | named maps, write sets, and the Merkle tree over a state |
//! | [`value_proof`] | proof that a key has a value, or none, after a block |
//! | [`codec`] | canonical encoding with limits |
//! | [`mutants`] | deliberate bugs, to check the simulator's checkers |
//! | [`json`] | reading JSON with keys in any case |
// What tests and examples share names this crate from outside.
#[cfg(test)]
extern crate self as quorate_ledger;

pub mod anchor;
pub mod announce;
pub mod audience;
pub mod batch;
pub mod blob;
pub mod block;
pub mod ccf;
pub mod certificate;
pub mod cft;
pub mod change;
pub mod changes;
pub mod checkpoint;
pub mod codec;
pub mod format;
pub mod genesis;
pub mod govern;
pub mod group;
pub mod heads;
pub mod history;
pub mod ids;
pub mod invitation;
pub mod json;
pub mod keyring;
pub mod limits;
pub mod merkle;
pub mod mutants;
pub mod number;
pub mod parallel;
pub mod post;
pub mod proofs;
pub mod proto;
pub mod receipt;
pub mod result;
pub mod rings;
pub mod sealed;
pub mod seed;
pub mod shared_signature;
pub mod state;
pub mod stored;
pub mod summary;
pub mod tlog;
pub mod trx;
pub mod value_proof;
pub mod view;
pub mod witness;
pub mod written;

#[cfg(test)]
mod forged;
#[cfg(test)]
mod test_support;
