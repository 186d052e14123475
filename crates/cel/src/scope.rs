//! What a rule sees: a write, its transaction, and the state before that.

use std::borrow::Cow;
use std::cell::{Cell, LazyCell};

use smallvec::SmallVec;

use crate::functions::Function;
use crate::once::Outcomes;
use crate::operators::Operator;
use crate::spelling::{Origin, Place, Side};
use crate::{Budget, Edition, Fault, Value, budget, json};

/// The units for a call of `get`, beside those for its value. The store searches a map and decrypts.
const GET: u64 = 100;
/// The units for the binary search of `after` among the transaction's writes.
const AFTER: u64 = 4;
/// The units for a call of `isMember`. The store checks the name, and reads about five rows.
const MEMBER: u64 = 5 * GET;
/// The units for `sender`, and for each element of `writes` beside those for its values.
const RECORD: u64 = 16;

/// What a transaction does to one key, from before its first write to after its last.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    /// The name of the map.
    pub map: &'a str,
    /// The key.
    pub key: &'a [u8],
    /// The plain value before.
    pub old: Option<&'a [u8]>,
    /// The plain value after.
    pub new: Option<&'a [u8]>,
}

/// Who has signed a transaction. What is not known of it is empty.
#[derive(Clone, Copy, Debug)]
pub struct Sender<'a> {
    /// Its public key.
    pub key: &'a str,
    /// Its name in the group.
    pub name: &'a str,
    /// Its role in the group.
    pub role: &'a str,
    /// The name of the member that answers for it: its own, or that of an application's sponsor.
    pub member: &'a str,
}

/// The state before a transaction.
pub trait Store {
    /// The plain value of a key.
    ///
    /// # Errors
    /// [`Fault::Unreadable`].
    fn get(&self, map: &str, key: &[u8]) -> Result<Option<Cow<'_, [u8]>>, Fault>;

    /// The fields of a map's values that have an index, such as `buyer.id`.
    fn indexed_fields(&self, _map: &str) -> Vec<String> {
        Vec::new()
    }

    /// Whether a present member that is no application spells its name exactly so.
    ///
    /// # Errors
    /// [`Fault::NoMembers`].
    fn is_member(&self, _name: &str) -> Result<bool, Fault> {
        Err(Fault::NoMembers)
    }
}

/// An empty state.
impl Store for () {
    fn get(&self, _: &str, _: &[u8]) -> Result<Option<Cow<'_, [u8]>>, Fault> {
        Ok(None)
    }
}

/// A transaction at its place in a block.
#[derive(Clone, Copy)]
pub struct Transaction<'a> {
    /// The language of its group's rules.
    pub edition: Edition,
    /// Its sender.
    pub sender: Sender<'a>,
    /// The block's time, in nanoseconds since 1970.
    pub time_ns: i64,
    /// One for each key.
    pub writes: &'a [Write<'a>],
    /// The state before it.
    pub store: &'a dyn Store,
}

impl Transaction<'_> {
    /// A transaction without writes or a sender, at the time 0.
    pub const NONE: Self = Self {
        edition: Edition::NEWEST,
        sender: Sender { key: "", name: "", role: "", member: "" },
        time_ns: 0,
        writes: &[],
        store: &(),
    };
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Variable {
    Old,
    New,
    Key,
    Sender,
    Time,
    Writes,
}

impl Variable {
    pub(crate) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "old" => Self::Old,
            "new" => Self::New,
            "key" => Self::Key,
            "sender" => Self::Sender,
            "time" => Self::Time,
            "writes" => Self::Writes,
            _ => return None,
        })
    }
}

/// How a rule sees a stored value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Form {
    Json,
    Text,
    /// Whether it is a reference to a detached value.
    Detached,
    /// Whether it is the mark of an erasure.
    Erased,
}

/// How a reference to a detached value begins. The executor takes no other value that begins so.
pub const DETACHED: &[u8] = br#"{"quorate.detached":"#;
/// The value whose write erases detached values.
pub const ERASED: &[u8] = br#"{"quorate.erased":true}"#;

impl Form {
    /// The function that gives a value in this form.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Json => "get",
            Self::Text => "text",
            Self::Detached => "detached",
            Self::Erased => "erased",
        }
    }
}

/// What a key has on one side of a transaction.
#[derive(Clone, Copy)]
struct Entry<'a> {
    map: &'a str,
    key: &'a [u8],
    side: Side,
    value: Option<&'a [u8]>,
}

impl<'a> Entry<'a> {
    /// `old` or `new` of a write.
    fn of(write: &Write<'a>, variable: Variable) -> Self {
        let Write { map, key, old, new } = *write;
        match variable {
            Variable::Old => Self { map, key, side: Side::Old, value: old },
            _ => Self { map, key, side: Side::New, value: new },
        }
    }

    /// Only a missing value is `null`.
    fn read(self, form: Form, trx: &Transaction<'_>, budget: &mut Budget) -> Result<Value, Fault> {
        let stored = match (form, self.value) {
            (Form::Detached, stored) => {
                return Ok(Value::Bool(stored.is_some_and(|it| it.starts_with(DETACHED))));
            }
            (Form::Erased, stored) => return Ok(Value::Bool(stored == Some(ERASED))),
            (_, None) => return Ok(Value::Null),
            (_, Some(stored)) => stored,
        };
        budget.charge(budget::of_bytes(stored.len()))?;
        let (Form::Json, Ok(text)) = (form, str::from_utf8(stored)) else {
            return Ok(Value::text(stored));
        };
        let root = Place::of(self.map, self.key);
        // Only a value with a number such as 17.0 needs the indexes.
        let indexed: LazyCell<Vec<Place>, _> = LazyCell::new(|| {
            let fields = trx.store.indexed_fields(self.map);
            fields.iter().map(|field| field.split('.').fold(root, Place::field)).collect()
        });
        let is_indexed = |place: Place| indexed.contains(&place);
        let origin = Origin { side: self.side, root, is_indexed: &is_indexed };
        json::read(text, trx.edition, origin, budget)
    }
}

type Known = Option<Result<Value, Fault>>;

/// The variables of one transaction. The first rule that reads one pays for it, and later ones share it.
pub struct Scope<'a> {
    trx: Transaction<'a>,
    /// `old`, `new` and `key` of each write.
    parts: SmallVec<[Known; 3], 1>,
    sender: Known,
    writes: Known,
    /// The places of the writes in the order of map and key. The first call of `after` fills it.
    sorted: Vec<usize>,
    outcomes: Outcomes,
    has_read_ledger: Cell<bool>,
}

impl<'a> Scope<'a> {
    /// The scope of a transaction.
    #[must_use]
    pub fn new(trx: Transaction<'a>) -> Self {
        let parts = trx.writes.iter().map(|_| [None, None, None]).collect();
        Self {
            trx,
            parts,
            sender: None,
            writes: None,
            sorted: Vec::new(),
            outcomes: Outcomes::default(),
            has_read_ledger: Cell::new(false),
        }
    }

    /// Whether a rule has looked at more than `new` and `key` since the last call. If not, it has the same value in
    /// every state and at every time.
    pub fn take_has_read_ledger(&mut self) -> bool {
        self.has_read_ledger.take()
    }

    pub(crate) const fn edition(&self) -> Edition {
        self.trx.edition
    }

    fn note(&self, variable: Variable) {
        if !matches!(variable, Variable::New | Variable::Key) {
            self.has_read_ledger.set(true);
        }
    }

    /// Whether a variable is not `null`. At a place without a write, those of a write are.
    pub(crate) fn has(&self, variable: Variable, place: usize) -> bool {
        self.note(variable);
        let write = self.trx.writes.get(place);
        match variable {
            Variable::Old => write.is_some_and(|write| write.old.is_some()),
            Variable::New => write.is_some_and(|write| write.new.is_some()),
            Variable::Key => write.is_some(),
            Variable::Sender | Variable::Time | Variable::Writes => true,
        }
    }

    pub(crate) fn read(
        &mut self,
        variable: Variable,
        place: usize,
        budget: &mut Budget,
    ) -> Result<Value, Fault> {
        self.note(variable);
        match (variable, self.trx.writes.get(place)) {
            (Variable::Time, _) => Ok(Value::Timestamp(self.trx.time_ns.into())),
            (Variable::Sender, _) => cached(&mut self.sender, || {
                budget.charge(RECORD)?;
                let Sender { key, name, role, member } = self.trx.sender;
                record([("key", key), ("member", member), ("name", name), ("role", role)])
            }),
            (Variable::Writes, _) => {
                let writes = self.writes.take().unwrap_or_else(|| self.all_writes(budget));
                self.writes.insert(writes).clone()
            }
            (_, None) => Ok(Value::Null),
            (Variable::Old, Some(write)) => {
                let place = if mutated!(CelOldShared) { 0 } else { place };
                cached(&mut self.parts[place][0], || {
                    Entry::of(write, variable).read(Form::Json, &self.trx, budget)
                })
            }
            (Variable::New, Some(write)) => cached(&mut self.parts[place][1], || {
                Entry::of(write, variable).read(Form::Json, &self.trx, budget)
            }),
            (Variable::Key, Some(write)) => cached(&mut self.parts[place][2], || {
                budget.charge(budget::of_bytes(write.key.len())).map(|()| Value::text(write.key))
            }),
        }
    }

    /// `old` or `new` in another form than JSON.
    pub(crate) fn stored(
        &self,
        (variable, form): (Variable, Form),
        place: usize,
        budget: &mut Budget,
    ) -> Result<Value, Fault> {
        self.note(variable);
        let nothing = Write { map: "", key: &[], old: None, new: None };
        let write = self.trx.writes.get(place).unwrap_or(&nothing);
        Entry::of(write, variable).read(form, &self.trx, budget)
    }

    fn all_writes(&mut self, budget: &mut Budget) -> Result<Value, Fault> {
        let writes = self.trx.writes.iter().enumerate().map(|(place, write)| {
            budget.charge(RECORD + budget::of_bytes(write.map.len()))?;
            let mut read = |variable| self.read(variable, place, budget);
            let (key, old, new) =
                (read(Variable::Key)?, read(Variable::Old)?, read(Variable::New)?);
            record([("key", key), ("map", write.map.into()), ("new", new), ("old", old)])
        });
        Value::list(writes.collect::<Result<_, _>>()?)
    }

    /// `get` or `after`.
    pub(crate) fn look_up(
        &mut self,
        operator: Operator,
        [map, key]: [&Value; 2],
        form: Form,
        budget: &mut Budget,
    ) -> Result<Value, Fault> {
        self.has_read_ledger.set(true);
        let is_after = operator == Operator::After && !mutated!(CelAfterIsBefore);
        let units = if is_after { AFTER } else { GET };
        budget.charge(units + map.size() + key.size())?;
        let [map, key] = [map, key].map(Value::plain);
        let (map, key) = match (&*map, &*key) {
            (Value::String(map), Value::String(key)) => (map.as_str(), key.as_bytes()),
            (Value::String(map), Value::Bytes(key)) => (map.as_str(), &key[..]),
            _ => return Err(Fault::Types(operator.name(), map.kind(), Some(key.kind()))),
        };
        if is_after {
            match (self.place_of(map, key, budget)?, form) {
                (Some(place), Form::Json) => return self.read(Variable::New, place, budget),
                (Some(place), _) => return self.stored((Variable::New, form), place, budget),
                (None, _) => budget.charge(GET)?,
            }
        }
        let stored = self.trx.store.get(map, key)?;
        Entry { map, key, side: Side::Old, value: stored.as_deref() }.read(form, &self.trx, budget)
    }

    /// The place of the transaction's write to this key.
    fn place_of(
        &mut self,
        map: &str,
        key: &[u8],
        budget: &mut Budget,
    ) -> Result<Option<usize>, Fault> {
        let writes = self.trx.writes;
        if self.sorted.is_empty() {
            // The executor's writes are in order already, so this takes one comparison for each.
            budget.charge(writes.len() as u64)?;
            self.sorted.extend(0..writes.len());
            self.sorted.sort_by_key(|&place| (writes[place].map, writes[place].key));
        }
        let found = self.sorted.binary_search_by(|&place| {
            writes[place].map.cmp(map).then_with(|| writes[place].key.cmp(key))
        });
        Ok(found.ok().map(|index| self.sorted[index]))
    }

    pub(crate) fn is_member(&self, name: &Value, budget: &mut Budget) -> Result<Value, Fault> {
        self.has_read_ledger.set(true);
        budget.charge(MEMBER)?;
        let wrong = || Fault::Types(Function::IsMember.name(), name.kind(), None);
        self.trx.store.is_member(name.as_text().ok_or_else(wrong)?).map(Value::Bool)
    }

    /// The results of `once`. A key that reuses one depends on the ledger, although it reads nothing itself.
    pub(crate) fn outcomes(&mut self) -> &mut Outcomes {
        self.has_read_ledger.set(true);
        &mut self.outcomes
    }
}

fn cached(known: &mut Known, read: impl FnOnce() -> Result<Value, Fault>) -> Result<Value, Fault> {
    known.get_or_insert_with(read).clone()
}

fn record(fields: [(&str, impl Into<Value>); 4]) -> Result<Value, Fault> {
    Value::map(fields.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
}
