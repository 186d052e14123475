//! Flags of the commands that write a proof to a file.

use clap::Args;
use quorate_ledger::anchor::Anchor;

/// What the verifier of a proof has and demands. The flag that names the file is in the group `proof_file`.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct ProofFlags {
    /// The anchor of the verifier, who then learns that the proof continues its history. From block format 5 on the
    /// file has only the views after it.
    #[arg(long, requires = "proof_file")]
    pub anchor: Option<Anchor>,
    /// Add the cosignatures of the node's witnesses, for `quorate verify --witness`. Needs block format 5.
    #[arg(long, requires = "proof_file")]
    pub cosigned: bool,
}
