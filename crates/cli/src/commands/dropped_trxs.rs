//! Describes the transactions of a dropped block that are neither posts nor writes, such as erasure requests and votes.

use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::proto::TrxType;
use quorate_ledger::governance::detached::{Confirmation, Erase};
use quorate_ledger::governance::{Message, Verdict};
use quorate_node::history::OtherTrx;
use serde::Serialize;
use serde_json::Value;

use super::stream::visible;
use super::verify::{decode_payload, name_of};

/// Such a transaction in JSON.
#[derive(Serialize)]
pub struct Shown<'a> {
    trx_id: String,
    r#type: &'static str,
    sender: &'a str,
    sender_name: Option<&'a str>,
    result: Option<TrxResult>,
    /// As `quorate verify` prints it; `None` if it cannot be decrypted or decoded.
    payload: Option<Value>,
}

impl<'a> Shown<'a> {
    pub fn of(trx: &'a OtherTrx) -> Self {
        Self {
            trx_id: trx.id.to_string(),
            r#type: trx.kind.as_str_name(),
            sender: &trx.sender,
            sender_name: trx.sender_name.as_deref(),
            result: trx.result,
            payload: trx.payload.as_deref().and_then(|payload| decode_payload(trx.kind, payload)),
        }
    }
}

/// Such a transaction as one line for the terminal.
pub fn line(trx: &OtherTrx) -> String {
    let content = match (trx.kind, trx.payload.as_deref()) {
        (_, None) => Some("it cannot be decrypted".to_owned()),
        (TrxType::Govern, Some(payload)) => Message::from_bytes(payload).ok().as_ref().map(words),
        // These contain certificates, which would fill the screen.
        (TrxType::Parallel, _) => Some("`--output json` shows its payload".to_owned()),
        (kind, Some(payload)) => decode_payload(kind, payload).map(|item| item.to_string()),
    };
    let content = content.as_deref().unwrap_or("it cannot be decoded");
    let sender = trx.sender_name.as_ref().unwrap_or(&trx.sender);
    let failure = trx.result.filter(|result| *result != TrxResult::Done);
    let failure = failure.map(|result| format!(" ({result})")).unwrap_or_default();
    visible(&format!("{} from {sender}: {content}{failure}", trx.kind.as_str_name()))
}

/// What the sender does. The block's `proposal` events describe each proposal's acts and status.
fn words(message: &Message) -> String {
    match message {
        Message::Propose { proposal, .. } => format!("submits proposal {}", proposal.digest()),
        Message::Vote { proposal, vote } => {
            let vote = match vote.verdict {
                Verdict::Approve => "an approval",
                Verdict::Reject => "a rejection",
                Verdict::Withdraw => "a withdrawal",
                Verdict::Accept => "an acceptance",
            };
            format!("submits {vote} of proposal {proposal}")
        }
        Message::Join(join) => format!("joins with key {}", join.key),
        Message::Register(new) => {
            format!("registers application {:?} with key {}", new.name.as_str(), new.key)
        }
        Message::ReplaceApplication(new) => {
            format!("gives application {:?} the new key {}", new.name.as_str(), new.key)
        }
        Message::Unregister(address) => {
            format!("removes the application with address 0x{}", hex::encode(address))
        }
        Message::Holds(generation) => format!("holds generation {generation} of the group key"),
        Message::Erased(number) | Message::Confirm(Confirmation { number, .. }) => {
            format!("confirms the erasures up to number {number}")
        }
        Message::Erase(Erase { map, key, version }) => {
            let version = version.map(|version| format!("version {version} of "));
            format!("erases {}key {:?} in map {map:?}", version.unwrap_or_default(), name_of(key))
        }
    }
}
