//! Flags of the commands that write a proof to a file, or check one.

use clap::Args;
use quorate_client::At;
use quorate_client::calls::ledger::Cosignatures;
use quorate_ledger::chain::anchor::Anchor;

use crate::input::anchor_flag;

/// What the verifier of a proof has and demands. The flag that names the file is in the group `proof_file`.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct ProofFlags {
    /// The anchor of the verifier, or a file with it. The verifier then learns that the proof continues its history. From
    /// block format 5 on the proof has only the views after it.
    #[arg(long, requires = "proof_file", value_parser = anchor_flag)]
    pub anchor: Option<Anchor>,
    /// Add the cosignatures of the node's witnesses, for `quorate verify --witness`. Needs block format 5.
    #[arg(long, requires = "proof_file")]
    pub cosigned: bool,
    /// How many of the node's witnesses must have cosigned; with fewer the command fails. Default: all.
    #[arg(long, value_name = "K", requires = "cosigned")]
    pub min_cosignatures: Option<Cosignatures>,
}

impl ProofFlags {
    /// The cosignatures that `--cosigned` demands. As in `quorate verify`, the default is all.
    #[must_use]
    pub fn demanded(self) -> Cosignatures {
        self.min_cosignatures.unwrap_or(Cosignatures::All)
    }
}

/// Flags of `kv get` and `kv list` that say when, and whom to trust.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct ReadFlags {
    /// Read what was there after this block (in a cft group: seqno), or at a time such as 2026-03-31T23:59:59Z.
    #[arg(long, value_name = "BLOCK|TIME")]
    pub at: Option<At>,
    /// Verify the answer from this anchor, or a file with it, instead of trusting the node. With --prove it is the
    /// anchor of the file's verifier, and the command verifies nothing.
    #[arg(long, value_parser = anchor_flag)]
    pub anchor: Option<Anchor>,
    /// Go on after the owners have ended a view of two or three producers. They and one producer can then forge.
    #[arg(long, requires = "anchor", conflicts_with = "proof_file")]
    pub allow_takeover: bool,
    /// Add the cosignatures of the node's witnesses, for `quorate verify --witness`. Needs block format 5.
    #[arg(long, requires = "proof_file")]
    pub cosigned: bool,
    /// How many of the node's witnesses must have cosigned; with fewer the command fails. Default: all.
    #[arg(long, value_name = "K", requires = "cosigned")]
    pub min_cosignatures: Option<Cosignatures>,
}

impl ReadFlags {
    /// Those that are about the file.
    #[must_use]
    pub const fn proof(self) -> ProofFlags {
        ProofFlags {
            anchor: self.anchor,
            cosigned: self.cosigned,
            min_cosignatures: self.min_cosignatures,
        }
    }
}
