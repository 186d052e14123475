//! Tests of HoneyBadgerBFT and of its parts.

mod agreement;
mod awaited;
mod broadcast;
mod byzantine;
mod crash;
mod epochs;
mod golden;
mod net;
mod proofs;
