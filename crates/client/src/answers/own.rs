//! Answers of the paths that quorate adds: proofs, status, committee, checkpoints, parallel chains,
//! witnesses and writers.
