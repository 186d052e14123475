//! Invoices whose lines are keys of their own. Their rule uses each function that revision 2 adds.
//!
//! The key `ID` has the [`Head`], and `ID/1`, `ID/2` and so on have the amounts. A batch writes one whole invoice.

use std::collections::BTreeMap;

use quorate_crypto::hash::sha256;
use rand::RngExt;
use serde::{Deserialize, Serialize};

use super::{INVOICES, Parties, Trader};

/// What an invoice says beside its lines.
#[derive(Serialize, Deserialize)]
pub(super) struct Head {
    pub total: i64,
    /// The sender's firm. A cheat names a firm that has never existed.
    pub payee: String,
    /// The hash of the id.
    pub seal: String,
}

/// Below revision 2 the rule refuses all writes.
pub(super) fn rule(Parties { holder, has_members, .. }: &Parties) -> String {
    let knows_payee = if *has_members {
        "isMember(head.payee)".to_owned()
    } else {
        format!("head.payee == {holder}")
    };
    format!(
        r#"old == null && cel.bind(id, key.split("/")[0], cel.bind(head, after("{INVOICES}", id),
        id in once(writes.map(w, w.map == "{INVOICES}", w.key)) && head.seal == sha256(id) && {knows_payee}
        && head.total == once(writes.map(w, w.map == "{INVOICES}" && w.key.contains("/"), w.new).sum())))"#
    )
}

/// The keys and values of an invoice whose head `edit` has changed. The head comes last.
pub(super) fn entries(
    id: &str,
    sender: &Trader,
    rng: &mut impl RngExt,
    edit: fn(&mut Head),
) -> Vec<(String, String)> {
    let count: usize = rng.random_range(1..5);
    let amounts: Vec<i64> = (0..count).map(|_| rng.random_range(1..100_i64)).collect();
    let seal = sha256(id.as_bytes()).to_string();
    let mut head = Head { total: amounts.iter().sum(), payee: sender.member.clone(), seal };
    edit(&mut head);
    let lines =
        amounts.iter().zip(1..).map(|(amount, line)| (format!("{id}/{line}"), amount.to_string()));
    lines.chain([(id.to_owned(), serde_json::to_string(&head).expect("a head is JSON"))]).collect()
}

/// Whether a batch with these keys and values may create `key`. `None` refuses, too.
pub(super) fn allows(key: &str, written: &BTreeMap<&str, &str>, sender: &Trader) -> Option<bool> {
    let id = key.split('/').next()?;
    let head: Head = serde_json::from_str(written.get(id)?).ok()?;
    let lines = written.iter().filter(|(key, _)| key.contains('/'));
    let total = lines.map(|(_, amount)| amount.parse::<i64>().ok()).sum::<Option<i64>>()?;
    let is_sealed = head.seal == sha256(id.as_bytes()).to_string();
    Some(head.total == total && head.payee == sender.member && is_sealed)
}
