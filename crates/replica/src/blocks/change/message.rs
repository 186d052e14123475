//! The messages between participants of a consensus change, and their encoding.
//!
//! The encoding is the canonical one of [`quorate_ledger::encoding::codec`]: a version byte, a byte for the
//! variant, and the fields. A message travels in a frame signed by the sender's member key. It has
//! no signatures of its own besides those inside the request.

use quorate_consensus::core::Message;
use quorate_consensus::honeybadger::ProofMessage;
use quorate_consensus::image::Image;
use quorate_crypto::hash::Digest;
use quorate_crypto::view::ViewPublicKey;
use quorate_ledger::encoding::codec::{Canonical, CodecError, Reader, Writer};
use quorate_ledger::encoding::proto::ChangeConsensusReq;

use super::limits::{MAX_ACK, MAX_DEALING, MAX_REQUEST};
use super::motion::Motion;
use super::roll_call::Presence;

/// A PRESENCE travels as an ACK for this request, which nobody can make. Release 0.5.0 ignores such an ACK, but would
/// count a new variant against its sender.
const PRESENCE: Digest = Digest(*b"quorate.takeover-presence.v5\0\0\0\0");

/// A message of the consensus change. `request` is the request's `MsgHash` throughout.
#[derive(Clone, PartialEq, Debug, Image)]
pub enum ChangeMessage {
    /// The owner asks for another consensus.
    Request(Box<ChangeConsensusReq>),
    /// A listed producer takes part and will use this key in the new view. The message includes the
    /// request, so that a receiver that has not heard the owner yet can continue at once.
    Offer {
        /// The request.
        request: Box<ChangeConsensusReq>,
        /// The sender's key of the new view. The frame's signature binds it to the member.
        view_key: ViewPublicKey,
    },
    /// The sender's dealing for the receiver, sealed to the receiver's announced encryption key.
    Dealing {
        /// Which request.
        request: Digest,
        /// The sealed dealing; see [`super::keys`].
        sealed: Vec<u8>,
    },
    /// The sender has checked and stored the receiver's dealing.
    Ack {
        /// The hash of the request.
        request: Digest,
        /// The acknowledgement, in the encoding of the key generation.
        ack: Vec<u8>,
    },
    /// A message of the agreement on the proofs.
    Proof {
        /// The hash of the request.
        request: Digest,
        /// The number of the attempt, from 0.
        attempt: u64,
        /// The message.
        message: ProofMessage,
    },
    /// The sender lacks something, and asks the receiver to repeat everything that it has sent to
    /// it.
    Ask {
        /// The hash of the request.
        request: Digest,
    },
    /// What the sender knows of a takeover.
    Takeover(Box<Motion>),
    /// The sender waits in vain for the view to order a change.
    Presence(Presence),
}

impl ChangeMessage {
    /// A short name for traces.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Request(_) => "REQUEST",
            Self::Offer { .. } => "OFFER",
            Self::Dealing { .. } => "DEALING",
            Self::Ack { .. } => "ACK",
            Self::Proof { .. } => "PROOF",
            Self::Ask { .. } => "ASK",
            Self::Takeover(_) => "TAKEOVER",
            Self::Presence(_) => "PRESENCE",
        }
    }
}

fn digest(reader: &mut Reader<'_>) -> Result<Digest, CodecError> {
    reader.array().map(Digest)
}

impl Canonical for ChangeMessage {
    const MAX_BYTES: usize = ProofMessage::MAX_BYTES + Motion::MAX_BYTES + 64;

    fn write(&self, writer: &mut Writer) {
        match self {
            Self::Request(request) => {
                writer.u8(1);
                writer.message(&**request);
            }
            Self::Offer { request, view_key } => {
                writer.u8(2);
                writer.message(&**request);
                view_key.write(writer);
            }
            Self::Dealing { request, sealed } => {
                writer.u8(3);
                writer.raw(&request.0);
                writer.bytes(sealed);
            }
            Self::Ack { request, ack } => {
                writer.u8(4);
                writer.raw(&request.0);
                writer.bytes(ack);
            }
            Self::Proof { request, attempt, message } => {
                writer.u8(5);
                writer.raw(&request.0);
                writer.u64(*attempt);
                message.write(writer);
            }
            Self::Ask { request } => {
                writer.u8(6);
                writer.raw(&request.0);
            }
            Self::Presence(presence) => {
                Self::Ack { request: PRESENCE, ack: presence.to_bytes() }.write(writer)
            }
            Self::Takeover(motion) => {
                writer.u8(7);
                writer.bytes(&motion.to_bytes());
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(match reader.u8()? {
            1 => Self::Request(Box::new(reader.message("request", MAX_REQUEST)?)),
            2 => Self::Offer {
                request: Box::new(reader.message("request", MAX_REQUEST)?),
                view_key: ViewPublicKey::read(reader)?,
            },
            3 => Self::Dealing {
                request: digest(reader)?,
                sealed: reader.bytes("dealing", MAX_DEALING)?.to_vec(),
            },
            4 => {
                let request = digest(reader)?;
                let ack = reader.bytes("acknowledgement", MAX_ACK)?;
                if request == PRESENCE {
                    Self::Presence(Presence::from_bytes(ack)?)
                } else {
                    Self::Ack { request, ack: ack.to_vec() }
                }
            }
            5 => Self::Proof {
                request: digest(reader)?,
                attempt: reader.u64()?,
                message: ProofMessage::read(reader)?,
            },
            6 => Self::Ask { request: digest(reader)? },
            7 => Self::Takeover(Box::new(Motion::from_bytes(
                reader.bytes("takeover", Motion::MAX_BYTES)?,
            )?)),
            _ => return Err(CodecError::Invalid("message variant")),
        })
    }
}

impl Message for ChangeMessage {
    fn encode(&self) -> Vec<u8> {
        self.to_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::from_bytes(bytes).ok()
    }
}
