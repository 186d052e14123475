//! The list of targets.

mod anchored;
mod archive;
mod backup;
mod batches;
mod ccf;
mod cel;
mod codec;
mod crypto;
mod files;
mod govern;
mod group;
mod http;
mod incident;
mod peer;
mod proofs;
mod salted;
mod service;
mod source;
mod store;
mod text;
mod tlog;
mod transactions;
mod witness;

use crate::Target;

macro_rules! targets {
    ($($name:literal: $check:path, $seeds:path;)*) => {
        /// All targets. docs/develop/fuzzing.md has a row for each.
        pub const TARGETS: &[Target] = &[$(Target { name: $name, check: $check, seeds: $seeds }),*];
    };
}

targets! {
    "codec": codec::values, codec::value_seeds;
    "messages": codec::messages, codec::message_seeds;
    "packets": peer::packets, peer::packet_seeds;
    "group": group::faulty_member, group::faulty_member_seeds;
    "notes": group::notes, group::note_seeds;
    "transactions": transactions::execute, transactions::seeds;
    "proofs": proofs::proofs, proofs::proof_seeds;
    "views": proofs::views, proofs::view_seeds;
    "anchored": anchored::check, anchored::seeds;
    "salted": salted::values, salted::seeds;
    "batches": batches::check, batches::seeds;
    "govern": govern::check, govern::seeds;
    "cel": cel::check, cel::seeds;
    "tlog": tlog::check, tlog::seeds;
    "service": service::leader, service::seeds;
    "ccf-formats": ccf::formats, ccf::format_seeds;
    "ccf-ledger": ccf::ledger, ccf::ledger_seeds;
    "crypto": crypto::formats, crypto::format_seeds;
    "threshold": crypto::threshold, crypto::threshold_seeds;
    "store": store::blocks, store::block_seeds;
    "signed-log": store::signed_log, store::signed_log_seeds;
    "backup": backup::restore, backup::seeds;
    "archive": archive::manifest, archive::seeds;
    "text": text::parse, text::seeds;
    "source": source::check, source::seeds;
    "node-files": files::of_node, files::node_seeds;
    "verify-files": files::of_verify, files::verify_seeds;
    "witness": witness::check, witness::seeds;
    "incident": incident::check, incident::seeds;
    "http": http::request, http::request_seeds;
    "websocket": http::websocket, http::websocket_seeds;
}
