//! What only blocks of formats 1 to 4 need: plain Merkle trees over trxs and results, without salts or batches.

mod body;
mod roots;

pub(super) use self::body::{read_body, results_fit};
pub use self::roots::{result_tree, trx_tree};
