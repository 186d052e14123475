//! The errors of proofs, and of reads of the past.

use axum::http::StatusCode;
use quorate_client::answers::error::Cause;
use quorate_ledger::state::index::Indexed;
use quorate_node::kv::Error;
use quorate_node::kv::past::Unread;
use quorate_node::kv::prover::{PageError, ProveError, Unproved};
use serde_json::json;

use crate::ApiError;
use crate::http::refusal::Refusal;

impl From<Unproved> for ApiError {
    fn from(error: Unproved) -> Self {
        let message = error.to_string();
        let conflict = |code| Self::new(StatusCode::CONFLICT, code, &message);
        let error = match error {
            Unproved::Group(error) => return error.into(),
            Unproved::Past(error) => return of_proof(error),
            Unproved::Ledger(error) => error,
        };
        match error {
            ProveError::Query(error) => error.into(),
            ProveError::OldFormat(_) => Self::old_format(message),
            ProveError::NoHeader => conflict("old_format").hint(
                "this node could not get a block ordered: ask a node whose member has write access, or see \
                 `quorate group status GROUP`",
            ),
            ProveError::OtherHistory => conflict("other_history").hint(
                "check that the anchor belongs to this group. If it does, either this node or whoever gave you \
                 the anchor has a false history: compare with other members",
            ),
            ProveError::Behind { .. } => {
                Self::unavailable("behind", message).hint("retry in a moment, or ask another node")
            }
            ProveError::NoHashes => Self::unavailable("no_history", message)
                .hint("the node is fetching them from its peers; retry later, or ask another node"),
            ProveError::Blanked(_) => Self::missing(message)
                .cause(Cause::Pruned)
                .hint("members can still prove the block with its original signatures, using the paths /certified \
                    and /receipt"),
            ProveError::NoBlock(_) | ProveError::NoTrx => Self::missing(message),
            ProveError::NoWrite(_) => Self::missing(message)
                .hint("take the version from a proof: the proof of a value contains its version, and the proof of a \
                    write contains the previous version"),
            ProveError::NoWrites(_) => {
                Self::missing(message).cause(Cause::Pruned).hint("ask a node that has the whole ledger")
            }
            ProveError::OldBlock(_) | ProveError::Converted => conflict("before_upgrade")
                .hint("you can read it without a proof, which means trusting the node; values that were written after \
                    the upgrade can be proved"),
            ProveError::NoIndex(Some(Indexed { map, field })) => {
                let word = |name: &str| match name.bytes().all(|it| it.is_ascii_alphanumeric() || b"_.:".contains(&it)) {
                    true => name.to_owned(),
                    false => format!("'{}'", name.replace('\'', r"'\''")),
                };
                let field = field.name().map_or("--prefix".to_owned(), word);
                let message = format!("{message}; the owners can add one with `quorate kv index add {} {field}`", word(&map));
                Self::new(StatusCode::CONFLICT, "no_index", message)
                    .hint("list it without a proof if you trust the node")
            }
            ProveError::NoIndex(None) => conflict("no_index")
                .hint("end the prefix with `/`, and index it with `quorate kv index add MAP --prefix`"),
            ProveError::NoOrderedIndex { .. } => conflict("no_index").hint(
                "`quorate kv index list` shows the indexes. In a group of revision 3 or later, the owners can add one \
                 with `quorate kv index add MAP FIELD --name NAME --type TYPE`",
            ),
            ProveError::NoOrderedIndexes => Self::new(StatusCode::BAD_REQUEST, "wrong_protocol", message)
                .hint("omit `index` and filter with `where`, or copy the data to PostgreSQL with `quorate sink`"),
            ProveError::Range(_) => Self::invalid(message),
            ProveError::LargeRange => conflict("proof_too_large")
                .hint("narrow the bounds and prove several ranges, or read the range without a file"),
            ProveError::Expired => conflict("page_expired").hint(
                "restart the listing, and request each page from the same node within 30 seconds. If all pages of \
                 an ordered index must come from one block, use limit=1000",
            ),
            ProveError::IndexNotReady(_) | ProveError::OrderedIndexNotReady(_) => {
                conflict("index_not_ready").hint("retry when `quorate kv index list` shows it as ready")
            }
            ProveError::Page(PageError::OverBudget) => conflict("page_over_budget").hint(
                "add an ordered index with `quorate kv index add MAP FIELD --name NAME --type TYPE`, and name it in the \
                 request; or narrow the page with a prefix, or with a condition FIELD=VALUE that has an index",
            ),
            ProveError::Page(PageError::Large) => conflict("page_too_large").hint("lower the limit"),
            ProveError::Page(PageError::Unreadable) => conflict("page_unreadable")
                .hint("ask the node of a member that can read all values, or narrow the page by a prefix"),
            ProveError::Page(PageError::Detached) => conflict("page_unreadable")
                .hint("paginate this map by key only, or keep the fields in a map that is not detached"),
            ProveError::Invalid(_) => Self::invalid(message),
            ProveError::LargeMap { .. } => {
                conflict("proof_too_large").hint("prove single keys, or ranges of an ordered index")
            }
            ProveError::LargePast => conflict("proof_too_large").hint("prove single keys"),
            ProveError::ManyLinks => {
                conflict("proof_too_large").hint("use a recent anchor, or fetch the proof in steps by limiting it \
                    with the parameter `links`")
            }
        }
    }
}

/// The status and hint of an error, with its code in the key-value API and that in the API of proofs.
fn terms(error: &Unread) -> (StatusCode, [&'static str; 2], &'static str) {
    let no_block = |hint| (StatusCode::CONFLICT, ["NoSuchBlock", "no_such_block"], hint);
    match error {
        Unread::AfterHead(_) => no_block(
            "specify an earlier block, or retry when the node has caught up; a time is written like \
             2026-03-31T23:59:59Z",
        ),
        Unread::Future(_) => {
            no_block("check the time zone, or omit `at` to read the current state")
        }
        Unread::BeforeFirst(_) => no_block("check the time and its zone"),
        Unread::Missing(_) => (
            StatusCode::CONFLICT,
            ["HistoryMissing", "not_found"],
            "ask a node that has the whole ledger",
        ),
        Unread::TooFarBack => (
            StatusCode::CONFLICT,
            ["TooFarBack", "proof_too_large"],
            "specify a later block, or read single keys of a group",
        ),
        Unread::Behind(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            ["NodeCannotHandleRequest", "behind"],
            "retry in a moment, or ask another node",
        ),
        Unread::Indexing | Unread::Ledger(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            ["Indexing", "indexing"],
            "retry: each request resumes where the last one stopped",
        ),
    }
}

impl From<Unread> for Refusal {
    fn from(error: Unread) -> Self {
        let (status, [code, _], hint) = terms(&error);
        let refusal = Self::new(status, code, error.to_string(), hint);
        match error {
            Unread::Ledger(error) => Error::History(error).into(),
            Unread::AfterHead(head) => refusal.details(json!({ "head": head })),
            Unread::Missing(first) => refusal.pruned(first),
            _ => refusal,
        }
    }
}

/// An error of a proof of the past.
fn of_proof(error: Unread) -> ApiError {
    match error {
        Unread::Missing(first) => ApiError::pruned("a block that the proof needs", first),
        error => typed(error, 1),
    }
}

/// An error of a read of the past of a parallel chain.
pub fn of_chain(error: Unread) -> ApiError {
    typed(error, 0)
}

fn typed(error: Unread, api: usize) -> ApiError {
    let ((status, codes, hint), message) = (terms(&error), error.to_string());
    match error {
        Unread::Ledger(error) => error.into(),
        Unread::Indexing | Unread::Behind(_) => {
            ApiError::unavailable(codes[api], message).hint(hint)
        }
        Unread::Missing(first) => {
            ApiError::new(status, codes[api], message).hint(hint).cause(Cause::Pruned).since(first)
        }
        _ => ApiError::new(status, codes[api], message).hint(hint),
    }
}
