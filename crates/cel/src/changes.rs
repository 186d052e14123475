//! `changesOnly`: whether two maps differ only in the fields that a list names.

use crate::{Budget, Fault, Value, spelling};

pub(crate) const NAME: &str = "changesOnly";

/// What makes `changesOnly` false.
pub(crate) enum Change {
    /// A new key sets all its fields. If that passed, each rule would have to remember to forbid it.
    Created,
    /// A deletion and a new key together change any field.
    Deleted,
    /// The name of a field that the list lacks, and its values before and after.
    Field(Value, [Option<Value>; 2]),
}

/// The first change that `fields` does not allow. Without one, it fails if the write respells a field that must stay.
pub(crate) fn first(
    [old, new, fields]: &[Value; 3],
    budget: &mut Budget,
) -> Result<Option<Change>, Fault> {
    let Value::List(allowed) = fields else { return Err(Fault::Types(NAME, fields.kind(), None)) };
    let (before, after) = match (old, new) {
        (_, Value::Null) => return Ok(Some(Change::Deleted)),
        (Value::Null, _) => return Ok(Some(Change::Created)),
        (Value::Map(before), Value::Map(after)) => (before, after),
        _ => return Err(Fault::Types(NAME, old.kind(), Some(new.kind()))),
    };
    budget.charge(old.size() + new.size())?;
    let mut may_change = |name: &Value| {
        budget.charge(fields.size()).map(|()| allowed.items.iter().any(|field| field.equals(name)))
    };
    let altered = before.items.iter().filter_map(|(name, was)| {
        let now = after.get(name);
        (!now.is_some_and(|now| now.equals(was))).then_some((name, [Some(was), now]))
    });
    let added = after.items.iter().filter(|(name, _)| before.get(name).is_none());
    for (name, values) in altered.chain(added.map(|(name, now)| (name, [None, Some(now)]))) {
        if !may_change(name)? {
            return Ok(Some(Change::Field(name.clone(), values.map(Option::<&Value>::cloned))));
        }
    }
    for (name, was) in &before.items {
        if let Some(now) = after.get(name)
            && let Err(respelled) = spelling::require_kept(Some(name), was, now)
            && now.equals(was)
            && !may_change(name)?
        {
            return Err(respelled);
        }
    }
    Ok(None)
}
