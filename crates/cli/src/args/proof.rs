//! Flags of the commands that write a proof to a file, or check one.

use clap::Args;
use quorate_client::At;
use quorate_client::calls::ledger::Cosignatures;
use quorate_ledger::chain::anchor::Anchor;
use quorate_ledger::chain::heads::Nonce;

use crate::input::{anchor_flag, time};

/// The parser of `--nonce`.
pub(super) fn nonce_flag(text: &str) -> Result<Nonce, &'static str> {
    let mut nonce = Nonce::default();
    let read = hex::decode_to_slice(text, &mut nonce);
    read.map(|()| nonce)
        .map_err(|_| "a nonce is 64 hexadecimal digits: `openssl rand -hex 32` draws one")
}

/// What the verifier of a proof has and demands. The flag that names the file is in the group `proof_file`.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct ProofFlags {
    /// The anchor of the verifier, or a file with it. The command checks the proof from it before it prints or writes
    /// anything, and the verifier learns that the proof continues its history.
    #[arg(long, requires = "proof_file", value_parser = anchor_flag)]
    pub anchor: Option<Anchor>,
    /// Add the cosignatures of the node's witnesses, for `quorate verify --witness`. Needs block format 5.
    #[arg(long, requires = "proof_file")]
    pub cosigned: bool,
    /// How many of the node's witnesses must have cosigned; with fewer the command fails. Default: all.
    #[arg(long, value_name = "K", requires = "cosigned")]
    pub min_cosignatures: Option<Cosignatures>,
    /// Add the producers' signatures that the block is still their last, for the verifier's 64 hexadecimal digits.
    #[arg(long, value_name = "HEX", requires = "proof_file", value_parser = nonce_flag)]
    pub nonce: Option<Nonce>,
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
    /// Verify the answer from this anchor, or a file with it, instead of trusting the node. With --prove it is also
    /// the anchor of the file's verifier.
    #[arg(long, value_parser = anchor_flag)]
    pub anchor: Option<Anchor>,
    /// Go on after the owners have ended a view by a takeover. They can then forge.
    #[arg(long, requires = "anchor", conflicts_with = "proof_file")]
    pub allow_takeover: bool,
    /// Add the cosignatures of the node's witnesses, for `quorate verify --witness`. Needs block format 5.
    #[arg(long, requires = "proof_file")]
    pub cosigned: bool,
    /// How many of the node's witnesses must have cosigned; with fewer the command fails. Default: all.
    #[arg(long, value_name = "K", requires = "cosigned")]
    pub min_cosignatures: Option<Cosignatures>,
    /// Add the producers' signatures that the block is still their last, for the verifier's 64 hexadecimal digits.
    #[arg(long, value_name = "HEX", requires = "proof_file", value_parser = nonce_flag)]
    pub nonce: Option<Nonce>,
    /// Demand all that was final so long ago. With 0 the producers must sign for a new nonce, and no clock has a say.
    #[arg(requires = "anchor", conflicts_with_all = ["proof_file", "at"])]
    #[arg(long, value_name = "SECONDS", value_parser = time::seconds(..))]
    pub max_age: Option<u64>,
}

impl ReadFlags {
    /// Those that are about the file.
    #[must_use]
    pub const fn proof(self) -> ProofFlags {
        ProofFlags {
            anchor: self.anchor,
            cosigned: self.cosigned,
            min_cosignatures: self.min_cosignatures,
            nonce: self.nonce,
        }
    }
}
