//! What only the verifiers of blocks of formats 1 to 4 need.

mod authors;
mod value;
mod value_file;

pub use self::authors::infer_log;
pub use self::value::ValueProof;
pub use self::value_file::{ProvedValue, ValueFile};
