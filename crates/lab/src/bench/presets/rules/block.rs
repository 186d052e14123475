//! Executes each of the [extreme](super::extremes) blocks in this process, with the executor of a node.

use prost::Message as _;
use quorate_consensus::modsmart::pacemaker::MIN_TIMEOUT_MS;
use quorate_crypto::cipher::SymmetricKey;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::MemberKey;
use quorate_crypto::view::ViewPublicKey;
use quorate_ledger::chain::genesis::GenesisBlock;
use quorate_ledger::chain::group::{Encryption, GroupDescriptor};
use quorate_ledger::chain::result::TrxResult;
use quorate_ledger::chain::trx::{self, Sender};
use quorate_ledger::chain::view::{Producer, Protocol, View};
use quorate_ledger::encoding::codec::Canonical as _;
use quorate_ledger::encoding::format::Format;
use quorate_ledger::encoding::ids::{BlockId, Epoch, GroupId, TrxId, ViewNumber};
use quorate_ledger::encoding::limits::{MAX_CONTENT, MAX_TRXS};
use quorate_ledger::encoding::proto::{MapWriteBatch, Trx, TrxType};
use quorate_ledger::governance::maps::{
    GROUP, MEMBERS, NAMES, REVISION, RULES, SPELLINGS, rule_key,
};
use quorate_ledger::governance::{Member, Role, rule_value};
use quorate_ledger::state::{State, StateView, WriteSet};
use quorate_replica::executor::values::{Case, Judge, edition};
use quorate_replica::executor::{self, Admitted, Executed, Payload, Position, RuleContext};
use quorate_replica::limits::{MAX_BLOCK_UNITS, MAX_TRX_UNITS};
use serde::Serialize;

use super::extremes::{self, Extreme, FIRM, MAP};
use crate::bench::measured::{median, timed};
use crate::bench::report::Figures;

/// How many of the slowest blocks the table shows.
const SHOWN: usize = 12;
const TIME_NS: i64 = 1_700_000_000_123_456_789;

#[derive(Serialize)]
struct Timed {
    name: &'static str,
    revision: u8,
    trxs: usize,
    units: u64,
    /// Whether the budget has ended the block, and not its size.
    is_spent: bool,
    ms: f64,
    /// The time of the rules alone.
    rules_ms: f64,
}

#[derive(Serialize)]
struct Slowest {
    timeout_ms: u64,
    /// The longest time of the rules in a block, if the slowest operation spends what is left of its budget.
    rules_ms: f64,
    /// The same for all of the execution.
    block_ms: f64,
    /// The slowest first.
    blocks: Vec<Timed>,
}

impl Timed {
    fn ms_per_unit(&self) -> f64 {
        self.rules_ms / self.units.max(1) as f64
    }
}

/// A group with one producer, who also sends all trxs.
struct Stage {
    member: MemberKey,
    descriptor: GroupDescriptor,
    view: View,
}

/// A full block, and the state before it.
struct Prepared {
    state: State,
    trxs: Vec<Trx>,
    admitted: Vec<Admitted>,
}

impl Stage {
    fn new() -> Self {
        let (member, id) =
            (MemberKey::from_bytes(&[1; 32]).expect("a key"), GroupId::from_random([1; 16]));
        let descriptor = GroupDescriptor {
            id,
            name: "bench".into(),
            owner: member.public(),
            consensus: Protocol::Bft,
            encryption: Encryption::Public,
            cipher_key: SymmetricKey([1; 32]),
            app_key: "bench".into(),
            genesis: GenesisBlock::build(&member, id, 0),
        };
        let view = View {
            group: id,
            number: ViewNumber(0),
            protocol: Protocol::Bft,
            format: Format::WITH_HISTORY,
            producers: vec![Producer { member: member.public(), view_key: ViewPublicKey([0; 32]) }],
            key_material: Vec::new(),
            interval_ms: 0,
            start_epoch: Epoch(0),
            parent: (BlockId(0), Digest::default()),
            req_id: String::new(),
            nonce: 0,
            proof_trx_id: String::new(),
        };
        Self { member, descriptor, view }
    }

    fn execute(&self, Prepared { state, trxs, admitted }: &Prepared) -> Executed {
        let ground =
            RuleContext { descriptor: &self.descriptor, state, keys: &self.descriptor.cipher_key };
        let (block, epoch, previous) = (BlockId(1), Epoch(1), Digest::default());
        let position = Position { view: &self.view, block, epoch, timestamp: TIME_NS, previous };
        executor::execute(&ground, &position, trxs, admitted.iter())
    }

    fn prepare(&self, extreme: &Extreme) -> Prepared {
        let mut rows = WriteSet::new();
        let rules =
            extreme.rules.iter().map(|(prefix, it)| (RULES, rule_key(MAP, prefix), rule_value(it)));
        let values = extreme.stored.iter().map(|(key, value)| (MAP, key.clone(), value.clone()));
        let revision = (GROUP, REVISION.to_vec(), vec![extreme.revision.0]);
        let asks_for_member = extreme.rules.iter().any(|(_, rule)| rule.contains("isMember"));
        let firm = asks_for_member.then(firm_rows).into_iter().flatten();
        for (map, key, value) in rules.chain(values).chain([revision]).chain(firm) {
            rows.put(map, key, value).expect("it is within the limits");
        }
        let mut block = Prepared { state: State::new(), trxs: Vec::new(), admitted: Vec::new() };
        block.state.apply(&rows);
        // The first block of the format seals the values.
        let first = self.execute(&block);
        block.state.apply(&first.writes);
        let batch = |number| MapWriteBatch { entries: (extreme.writes)(number) };
        let (id, cipher) = (TrxId::from_random([1; 16]), &self.descriptor.cipher_key);
        let data = trx::encrypt_payload(cipher, &mut rand::rng(), &batch(0).encode_to_vec());
        // Execution checks no signature, so copies of one trx stand for all.
        let trx =
            trx::build(&self.member, self.descriptor.id, TrxType::MapWrite, data, id, TIME_NS, 0);
        let (count, sender) =
            (MAX_TRXS.min(MAX_CONTENT / trx.encoded_len()), Sender::Key(self.member.public()));
        let admitted = |number| Admitted {
            id,
            sender: sender.clone(),
            payload: Payload::Maps(batch(number), Ok(Vec::new())),
        };
        Prepared { trxs: vec![trx; count], admitted: (0..count).map(admitted).collect(), ..block }
    }

    /// The units and the milliseconds of the rules alone, for the first trxs of a block.
    fn judge(&self, block: &Prepared, trxs: usize) -> (u64, f64) {
        let state = &StateView::opening(&block.state, &self.descriptor.cipher_key);
        let (mut judge, mut ms) = (Judge::default(), 0.0);
        for Admitted { sender, payload, .. } in &block.admitted[..trxs] {
            let (Payload::Maps(batch, _), mut writes) = (payload, WriteSet::new()) else {
                continue;
            };
            if executor::evaluate(state, batch, &mut writes) == Ok(TrxResult::Done) {
                let case = Case {
                    edition: edition(state),
                    state,
                    private: false,
                    time_ns: TIME_NS,
                    sender: sender.into(),
                };
                ms += timed(|| judge.objection(&case, &writes, MAX_TRX_UNITS)).1;
            }
        }
        (judge.spent(), ms)
    }

    fn measure(&self, extreme: &Extreme, rounds: u16) -> Timed {
        let block = self.prepare(extreme);
        let (mut trxs, mut units, mut times, mut rules) = (0, 0, Vec::new(), Vec::new());
        for _ in 0..rounds {
            let (executed, ms) = timed(|| self.execute(&block));
            let (spent, rules_ms) = self.judge(&block, executed.results.len());
            (trxs, units) = (executed.results.len(), spent);
            times.push(ms);
            rules.push(rules_ms);
        }
        let [ms, rules_ms] = [times, rules].map(|times| median(times).unwrap_or_default());
        Timed {
            name: extreme.name,
            revision: extreme.revision.0,
            trxs,
            units,
            is_spent: trxs < block.trxs.len(),
            ms,
            rules_ms,
        }
    }
}

/// The map, key and value of each row that `isMember` reads of [`FIRM`].
fn firm_rows() -> [(&'static str, Vec<u8>, Vec<u8>); 3] {
    const ENCRYPT_KEY: &str = "age1zd7ehw55e780ll8m2nuyz9275k5hzpu6h0mr2vl5dxt6ymsdsutqnusd0w";
    let key = MemberKey::from_bytes(&[2; 32]).expect("a key").public();
    let encrypt_key = ENCRYPT_KEY.parse().expect("a key");
    let firm = Member::new(key, encrypt_key, Role::Writer, FIRM.parse().expect("a name"));
    let skeleton = firm.name.skeleton().into_bytes();
    [
        (MEMBERS, key.address().to_vec(), firm.to_bare_bytes()),
        (NAMES, skeleton.clone(), key.address().to_vec()),
        (SPELLINGS, skeleton, FIRM.into()),
    ]
}

pub fn measure(rounds: u16) -> Figures {
    let stage = Stage::new();
    let mut blocks: Vec<_> = extremes::all().iter().map(|it| stage.measure(it, rounds)).collect();
    blocks.sort_by(|one, other| other.ms.total_cmp(&one.ms));
    // A block that its size has ended cannot repeat its work until the budget is spent.
    let slowest =
        blocks.iter().filter(|it| it.is_spent).map(Timed::ms_per_unit).fold(0.0, f64::max);
    let longest = |part: fn(&Timed) -> f64| {
        let filled =
            |it: &Timed| part(it) + MAX_BLOCK_UNITS.saturating_sub(it.units) as f64 * slowest;
        blocks.iter().map(filled).fold(0.0, f64::max)
    };
    let (rules_ms, block_ms) = (longest(|it| it.rules_ms), longest(|it| it.ms));
    let row = |it: &Timed| {
        let rate =
            if it.is_spent { format!("{:.0}", it.ms_per_unit() * 1e6) } else { String::new() };
        format!(
            "{}, revision {} | {} | {} | {:.0} | {:.0} | {rate}",
            it.name, it.revision, it.trxs, it.units, it.ms, it.rules_ms
        )
    };
    let rows: Vec<_> = blocks.iter().take(SHOWN).map(row).collect();
    let share = |ms: f64| ms / MIN_TIMEOUT_MS as f64;
    let conclusion = format!(
        "These are the slowest of {} blocks. If the slowest operation spends the rest of the {MAX_BLOCK_UNITS} units, the rules\n\
         take at most {rules_ms:.0} ms and the whole block {block_ms:.0} ms. That is {:.2} and {:.2} of the leader's shortest \
         timeout, {MIN_TIMEOUT_MS} ms. The goal is 0.2.",
        blocks.len(),
        share(rules_ms),
        share(block_ms),
    );
    let columns = [
        "a block full of",
        "trxs",
        "units",
        "execution, ms",
        "the rules alone, ms",
        "ns for a unit",
    ];
    let slowest = Slowest { timeout_ms: MIN_TIMEOUT_MS, rules_ms, block_ms, blocks };
    Figures::of(slowest).table(columns, rows).paragraph(conclusion)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A mistake in an expression would end its evaluation early, and make the figure look good.
    #[test]
    #[ignore = "slow"]
    fn each_operation_runs_until_the_budget_ends() {
        let stage = Stage::new();
        let is_looping = |it: &&Extreme| it.rules[0].1.contains("new.all");
        for extreme in extremes::all().iter().filter(is_looping) {
            assert!(stage.judge(&stage.prepare(extreme), 1).0 > MAX_TRX_UNITS, "{}", extreme.name);
        }
    }
}
