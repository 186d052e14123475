//! Shows what a verified trx holds. Its sender has signed all of it, but only the producers a plaintext that a proof
//! discloses without the group's key.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quorate_crypto::recipient::recipient_count;
use quorate_ledger::codec::{Canonical as _, decode_message};
use quorate_ledger::genesis::GenesisBlock;
use quorate_ledger::govern;
use quorate_ledger::proofs::ProvedItem;
use quorate_ledger::proto::{
    ActionType, AnnounceItem, AnnounceType, AppConfigItem, AppConfigType, ChainConfigItem,
    ChainConfigType, ChangeConsensusResultBundle, CommitteeAction, CommitteeItem, MapWrite,
    ParallelAction, ParallelItem, Trx, TrxType, UpdGroupUserItem, WritersItem,
};
use quorate_ledger::result::TrxResult;
use quorate_ledger::trx;
use serde_json::{Value, json};

use super::name_of;
use crate::output::{self, one_line, utc};

/// Replaces the number of an enumeration's member by its name. An item's JSON omits the number 0, so
/// that an approval would not say that it is one. An unknown number stays.
fn name<E: TryFrom<i32>>(field: &mut Value, as_str_name: fn(E) -> &'static str) {
    let number = i32::try_from(field.as_i64().unwrap_or_default()).ok();
    if let Some(member) = number.and_then(|number| E::try_from(number).ok()) {
        *field = json!(as_str_name(member));
    }
}

/// Describes the result of a trx.
fn became(kind: Option<TrxType>, result: Option<TrxResult>) -> String {
    match (kind, result) {
        (_, None) => "blocks of format 1 do not say what became of it".to_owned(),
        (Some(TrxType::Parallel), Some(TrxResult::Done)) => {
            "the group has accepted it; the file does not prove what a parallel chain has made of it"
                .to_owned()
        }
        (_, Some(result)) => result.to_string(),
    }
}

/// A trx as a JSON object, and as indented lines for the terminal. `genesis` names the owner, if something vouches for it.
pub fn describe(proved: &ProvedItem, genesis: Option<&GenesisBlock>) -> (Value, String) {
    let (trx, result) = (&proved.trx, proved.result);
    let kind = trx.trx_type();
    let (name, time) = (kind.map_or("UNKNOWN", |kind| kind.as_str_name()), utc(trx.time_stamp));
    let mut value = json!({
        "trx_id": trx.trx_id,
        "type": name,
        "sender": trx.sender_pubkey,
        "sender_time": time,
        "result": result,
    });
    let mut lines = vec![format!("{name}, sent at {time} by its sender's clock")];
    if let Some((head, index)) = &proved.batch {
        let (id, count) = (head.id(proved.block().group), head.count);
        value["batch"] = json!({ "id": id, "index": index, "items": count });
        let items = output::count(count.into(), "item");
        lines.push(format!("at index {index} of a batch of {items}, which has one signature"));
    }
    match (proved.plaintext.as_deref(), kind) {
        (Some(post), Some(TrxType::Post)) => {
            // A string keeps the numbers and escapes that a JSON value would change.
            value["content"] = json!(std::str::from_utf8(post).ok());
            value["content_base64"] = json!(STANDARD.encode(post));
            // Both forms take one line, so a post cannot imitate the lines of the report.
            lines.push(match quorate_ledger::post::json(post) {
                Some(json) => format!("content: {}", one_line(json.get())),
                None => format!("content: {:?}", name_of(post)),
            });
        }
        (Some(payload), kind) => {
            let item = kind.and_then(|kind| item(proved, kind, payload));
            value["payload"] = item.unwrap_or_else(|| json!(name_of(payload)));
            lines.push(format!("payload: {}", one_line(&value["payload"].to_string())));
        }
        (None, _) => {
            value["unreadable"] = json!(true);
            if let Some(keys) = recipient_count(&trx.data) {
                value["recipients"] = json!(keys);
                lines.extend(readers(trx, keys, genesis));
            } else {
                lines.push(
                    "the file does not open it: give the owner's seed with --seed, or if the group has had a new key \
                     since, ask a member for a proof"
                        .to_owned(),
                );
            }
        }
    }
    match proved.refusal() {
        Some(refusal) => {
            let rule =
                refusal.rule.as_ref().map(|it| json!({ "map": it.map, "prefix": it.prefix }));
            let (map, key, cause) = (&refusal.map, name_of(&refusal.key), refusal.cause);
            value["refusal"] = json!({ "map": map, "key": key, "rule": rule, "cause": cause });
            lines.push(format!("it has changed nothing: {refusal}"));
        }
        None => lines.push(became(kind, result)),
    }
    (value, format!("  {}", lines.join("\n  ")))
}

/// Who could read a private post that is encrypted to this many keys.
fn readers(trx: &Trx, keys: usize, genesis: Option<&GenesisBlock>) -> Vec<String> {
    let first = format!("the content is private; keys that open it: {keys}");
    let Some(GenesisBlock { owner, .. }) = genesis else { return vec![first] };
    let by_owner = trx.sender().is_some_and(|sender| sender.is(owner));
    let (sender, known) = if by_owner { ("", 1) } else { (", the sender", 2) };
    vec![
        first,
        format!(
            "readers: the owner {owner}{sender}, and the other users who were approved then ({})",
            keys.saturating_sub(known)
        ),
        "nodes encrypt to these readers; the post itself proves only their number".to_owned(),
    ]
}

/// The decoded payload of a trx that is no post.
fn item(proved: &ProvedItem, kind: TrxType, payload: &[u8]) -> Option<Value> {
    macro_rules! decoded {
        ($message:ty, $($field:literal: $choices:ty),+) => {{
            let mut item = json!(decode_message::<$message>("item", payload, payload.len()).ok()?);
            $(name(&mut item[$field], <$choices>::as_str_name);)+
            item
        }};
    }
    Some(match kind {
        TrxType::MapWrite => trx::read_map_writes(payload)
            .ok()?
            .entries
            .iter()
            .map(|write| map_write(proved, write))
            .collect(),
        TrxType::Consensus => {
            let bundle = ChangeConsensusResultBundle::read(payload).ok()?;
            let (result, req) = (bundle.result().as_str_name(), bundle.req?);
            json!({ "result": result, "nonce": req.nonce, "producers": req.producer_pubkey_list })
        }
        TrxType::Announce => {
            let mut item = decoded!(AnnounceItem, "Action": ActionType);
            let mut content = item["Content"].take();
            name(&mut content["Type"], AnnounceType::as_str_name);
            content["Action"] = item["Action"].take();
            content
        }
        TrxType::User => decoded!(UpdGroupUserItem, "Action": ActionType),
        TrxType::ChainConfig => decoded!(ChainConfigItem, "Type": ChainConfigType),
        TrxType::AppConfig => {
            decoded!(AppConfigItem, "Action": ActionType, "Type": AppConfigType)
        }
        TrxType::Committee => decoded!(CommitteeItem, "Action": CommitteeAction),
        TrxType::Parallel => decoded!(ParallelItem, "Action": ParallelAction),
        TrxType::Writers => {
            let rule: WritersItem = decode_message("item", payload, payload.len()).ok()?;
            json!({
                "map": rule.map,
                "prefix": rule.prefix,
                "writers": Value::from_iter(rule.writers.iter().map(|key| URL_SAFE_NO_PAD.encode(key))),
                "everyone": rule.everyone,
                "remove": rule.remove,
            })
        }
        TrxType::Govern => match govern::Message::from_bytes(payload).ok()? {
            govern::Message::Propose { proposal, votes } => {
                let acts = govern::words(&proposal, &govern::Names::Claimed(&Default::default()));
                let votes = votes.iter().map(|vote| json!([vote.key, vote.verdict]));
                json!({ "proposal_id": proposal.digest(), "acts": acts, "votes": Value::from_iter(votes) })
            }
            govern::Message::Vote { proposal, vote } => {
                json!({ "proposal_id": proposal, "votes": [[vote.key, vote.verdict]] })
            }
            govern::Message::Join(join) => {
                json!({ "joins": join.key, "invitation": join.invitation })
            }
            govern::Message::Register(new) => {
                json!({ "registers": new.key, "name": new.name.as_str() })
            }
            govern::Message::Holds(generation) => json!({ "holds_generation": generation }),
            govern::Message::Unregister(address) => {
                json!({ "removes": format!("0x{}", hex::encode(address)) })
            }
        },
        TrxType::Post | TrxType::ReqBlock | TrxType::ReqBlockResp => return None,
    })
}

fn map_write(proved: &ProvedItem, write: &MapWrite) -> Value {
    let mut shown =
        json!({ "op": write.op().as_str_name(), "map": write.map, "key": name_of(&write.key) });
    if let Some(amount) = write.amount() {
        shown["amount"] = json!(amount.to_string());
    }
    if let Some(version) = write.expected_version() {
        shown["if_version"] = json!(version.to_string());
    }
    if write.has_value() {
        match proved.value(&write.map, &write.key, &write.value).plain() {
            Some(value) => shown["value"] = json!(name_of(value)),
            None => shown["unreadable"] = json!(true),
        }
    }
    shown
}
