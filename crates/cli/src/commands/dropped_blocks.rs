//! `quorate ledger dropped`: prints the lost writes, erasures and proposals from the evidence of a move to another history.

use quorate_client::stream::data::BlockEnd;
use quorate_client::stream::{Event, EventKind, Offset};
use quorate_node::history::{DroppedBlock, DroppedLedger};
use serde::Serialize;

use super::dropped_trxs::{self, Shown};
use super::keys::{config_of, existing};
use super::stream::{heading, print};
use crate::args::{DroppedArgs, Format};
use crate::error::{CliError, Result};
use crate::output::{count, print_line};

/// The `block` event of a dropped block.
#[derive(Serialize)]
struct Summary<'a> {
    #[serde(flatten)]
    end: BlockEnd,
    /// Its transactions that are neither posts nor writes.
    other_trxs: Vec<Shown<'a>>,
}

/// Why the output for a block is incomplete, if it is.
fn gap_in(dropped: &DroppedBlock) -> Option<String> {
    let id = dropped.block.header.id.0;
    if dropped.writes_unknown {
        return Some(format!("the writes of block {id} are not recorded"));
    }
    let unreadable = dropped.other_trxs.iter().find(|trx| trx.payload.is_none())?;
    Some(format!("transaction {} of block {id} cannot be decrypted", unreadable.id))
}

pub fn run(args: &DroppedArgs, format: Format) -> Result<()> {
    let dir = args.dir.canonicalize().map_err(|error| CliError::file("read", &args.dir, &error))?;
    let data_dir = args.data_dir.as_deref().or_else(|| dir.ancestors().nth(2)).unwrap_or(&dir);
    let config = config_of(data_dir, args.config.as_deref(), args.password_file.as_deref())?;
    let keystore = existing(&config)?;
    let mut ledger =
        DroppedLedger::open(&dir, &keystore).map_err(|error| CliError::usage(error.to_string()))?;
    let mut incomplete = 0;
    let mut first_problem = None;
    for id in ledger.range() {
        let problem = match ledger.block(id) {
            Ok(block) => {
                show(&block, format);
                gap_in(&block)
            }
            Err(error) => Some(error.to_string()),
        };
        incomplete += u64::from(problem.is_some());
        first_problem = first_problem.or(problem);
    }
    first_problem.map_or(Ok(()), |problem| {
        let message =
            format!("{} could not be printed in full: {problem}", count(incomplete, "block"));
        Err(CliError::failed(message)
            .hint("try another node that dropped the same blocks; its evidence directory may contain them"))
    })
}

fn show(dropped: &DroppedBlock, format: Format) {
    let header = &dropped.block.header;
    let end = BlockEnd {
        time: Some(header.timestamp.to_string()),
        writes_unknown: dropped.writes_unknown,
        ..BlockEnd::of(&dropped.block)
    };
    if format == Format::Human {
        print_line(&heading(&end));
        for trx in &dropped.other_trxs {
            print_line(&dropped_trxs::line(trx));
        }
    }
    for event in &dropped.events {
        print(event, format, None);
    }
    if format == Format::Json {
        let other_trxs = dropped.other_trxs.iter().map(Shown::of).collect();
        let summary = Summary { end, other_trxs };
        let offset = Offset::after(header.id.0);
        print(&Event::new(EventKind::Block, Some(offset), &summary), format, None);
    }
}
