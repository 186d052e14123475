//! `quorate verify value` for `cft` groups: checks that a transaction has written a value.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_ledger::ccf::Receipt;
use quorate_ledger::ccf::receipt::ReceiptError;
use serde_json::{Value, json};

use super::{bytes_named, certificate_of, name_of};
use crate::args::WrittenArgs;
use crate::commands::signed::{receipt_report, writes_of};
use crate::error::{CliError, Result};
use crate::output::{Report, text};

/// Checks the file by the service's certificate, and compares what it proves with `expected`.
pub(super) fn check(
    file: &Value,
    certificate: Option<&Path>,
    expected: &WrittenArgs,
) -> Result<Report> {
    let certificate = certificate.ok_or_else(|| {
        CliError::usage("a value of a cft group is checked by the service certificate").hint(
            "give it with --service-cert FILE; `quorate kv get MAP KEY --prove FILE --service-cert FILE` writes it",
        )
    })?;
    let failed = |error: ReceiptError| CliError::failed(error.to_string());
    let receipt = Receipt::from_json(file["receipt"].to_string().as_bytes()).map_err(failed)?;
    let proven = receipt.verify(&certificate_of(certificate)?).map_err(failed)?;
    let writes = writes_of(file.get("entry"), &proven)?;
    let key = STANDARD.decode(text(file, "key"));
    let key = key.map_err(|error| CliError::failed(format!("`key` is not base64: {error}")))?;
    let map = text(file, "map");
    let name = format!("key {:?} of map {map:?}", name_of(&key));
    let missing = || CliError::failed(format!("the transaction has not written {name}"));
    let value = writes.get(map, &key).ok_or_else(missing)?.map(|value| &**value);
    let says = match value {
        Some(value) => format!("{name} got the value {:?}", name_of(value)),
        None => format!("{name} was deleted"),
    };
    let bytes = |text: &Option<String>| text.as_deref().map(bytes_named).transpose();
    if expected.map.as_ref().is_some_and(|wanted| wanted != map)
        || bytes(&expected.key)?.is_some_and(|wanted| wanted != key)
        || bytes(&expected.value)?.is_some_and(|wanted| value != Some(wanted.as_slice()))
    {
        return Err(CliError::failed(format!("the file proves something else: {says}")));
    }
    let node = receipt.node().to_string();
    let mut report = receipt_report(&proven, "JSON", Some(&node), Some(&writes));
    for (field, content) in [
        ("kind", json!("value")),
        ("map", json!(map)),
        ("key", json!(std::str::from_utf8(&key).ok())),
        ("key_base64", json!(STANDARD.encode(&key))),
        ("present", json!(value.is_some())),
        ("value", json!(value.and_then(|value| std::str::from_utf8(value).ok()))),
        ("value_base64", json!(value.map(|value| STANDARD.encode(value)))),
        ("proves_latest", json!(false)),
    ] {
        report.value[field] = content;
    }
    let limit = "the proof does not show that this is the latest write to the key";
    Ok(Report::new(report.value, format!("{says}\n  {limit}\n  {}", report.human)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_golden_file_of_the_browser_holds() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../web/tests/files/cft");
        let file = super::super::read(&dir.join("write.json")).expect("JSON");
        let by = |pem: &str| check(&file, Some(&dir.join(pem)), &WrittenArgs::default());
        let report = by("write.pem").expect("it holds").value;
        assert_eq!([&report["value"], &report["caller"]], ["100", "token:billing-of-the-north"]);
        assert!(by("service.pem").is_err());
    }
}
