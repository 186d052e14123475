//! `sum`: the exact total of a list of numbers.

use crate::decimal::Total;
use crate::operators::DECIMAL_ARITHMETIC;
use crate::{Budget, Decimal, Fault, Type, Value};

/// The total is an int if all elements are ints, and otherwise a decimal.
pub(crate) fn of(list: &Value, budget: &mut Budget) -> Result<Value, Fault> {
    budget.charge(list.size())?;
    if list.elements().all(|element| element.kind() == Type::Int) {
        // Only the total must fit into 64 bits, so the order of the elements does not matter.
        let total: i128 = list.elements().filter_map(Value::as_int).map(i128::from).sum();
        return i64::try_from(total).map(Value::Int).map_err(|_| Fault::Range(Type::Int));
    }
    budget.charge(list.size() + DECIMAL_ARITHMETIC)?;
    let mut total = Total::default();
    for element in list.elements() {
        match &*element.plain() {
            Value::Int(int) => total.add_int(*int)?,
            Value::Decimal(number) => total.add_decimal(number)?,
            Value::Double(double) => {
                budget.charge(DECIMAL_ARITHMETIC)?;
                total.add_decimal(&Decimal::of_double(*double)?)?;
            }
            other => return Err(Fault::NotSummable(other.kind())),
        }
    }
    total.finish().map(Value::from)
}
