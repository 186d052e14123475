//! `quorate sink`.

use std::time::Duration;

use quorate_client::Api;
use quorate_connect::{Job, Progress, nats, postgres};
use serde::Serialize;

use super::stream::{note_missing, selected};
use crate::args::{NatsArgs, PostgresArgs, SinkArgs, SinkCommand};
use crate::error::Result;
use crate::output::{Report, print_note};

#[derive(Serialize)]
struct Copied {
    copied: usize,
}

/// Runs the command.
pub async fn run(api: &Api, command: SinkCommand) -> Result<Report> {
    let progress = &|progress| match progress {
        Progress::Missing(gap) => note_missing(&gap),
        Progress::Note(text) => print_note(&text),
    };
    let job = |SinkArgs { group, from, timeout, selection }| -> Result<_> {
        let (selection, timeout) = (selected(selection)?, Duration::from_secs(timeout));
        Ok(Job { api, group, from, selection, timeout, progress })
    };
    let copied = match command {
        SinkCommand::Postgres(PostgresArgs { sink, url, schema, ca }) => {
            postgres::copy(&job(sink)?, &postgres::Options { url, schema, ca }).await?
        }
        SinkCommand::Nats(NatsArgs { sink, url, stream, replicas, cert, key, credentials, ca }) => {
            let tls = quorate_client::tls::Settings { ca, any_host: false, cert, key };
            nats::copy(&job(sink)?, &nats::Options { url, stream, replicas, credentials, tls })
                .await?
        }
    };
    Ok(Report::of(&Copied { copied }, format!("copied {copied} events")))
}
