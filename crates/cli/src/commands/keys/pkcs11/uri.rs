//! PKCS#11 URIs (RFC 7512). No error quotes a value from a URI, because it could be a misplaced PIN.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;

use super::{Pkcs11Error, Result};
use crate::error::CliError;

const SCHEME: &str = "pkcs11:";
const MODULE_VARIABLE: &str = "QUORATE_PKCS11_MODULE";

/// The attributes before the `?`, which select a token and a key.
const PATH_ATTRIBUTES: [&str; 13] = [
    "token",
    "manufacturer",
    "model",
    "serial",
    "slot-id",
    "slot-description",
    "slot-manufacturer",
    "library-manufacturer",
    "library-description",
    "library-version",
    "object",
    "id",
    TYPE,
];
const QUERY_ATTRIBUTES: [&str; 3] = [MODULE_PATH, MODULE_NAME, PIN_SOURCE];

const TYPE: &str = "type";
const MODULE_PATH: &str = "module-path";
const MODULE_NAME: &str = "module-name";
const PIN_SOURCE: &str = "pin-source";

type Attributes = BTreeMap<&'static str, Vec<u8>>;

#[derive(Debug, PartialEq, Eq)]
pub struct Uri {
    path: Attributes,
    module_path: Option<PathBuf>,
    pub pin_source: Option<PathBuf>,
}

/// Whether an argument is a PKCS#11 URI and not the name of a file.
pub fn is_uri(argument: &Path) -> bool {
    let start = argument.as_os_str().as_bytes().get(..SCHEME.len());
    start.is_some_and(|start| start.eq_ignore_ascii_case(SCHEME.as_bytes()))
}

/// Fails if a command line contains a URI with a PIN, in any position. The parser and the readers of files quote an
/// argument that they reject, so this check must come before their errors.
pub fn reject_pin_in(arguments: &[OsString]) -> Result<(), CliError> {
    let line = arguments.join(OsStr::new(" ")).to_string_lossy().to_ascii_lowercase();
    if line.contains(SCHEME) && line.contains("pin-value=") {
        return Err(Pkcs11Error::PinInUri.into());
    }
    Ok(())
}

fn invalid(why: impl Into<String>) -> Pkcs11Error {
    Pkcs11Error::Uri(why.into())
}

impl Uri {
    pub fn read(argument: &Path) -> Result<Self> {
        let text = argument.to_str().filter(|_| is_uri(argument));
        let text = &text.ok_or_else(|| invalid("it is not UTF-8"))?[SCHEME.len()..];
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        let mut path = attributes(path, ';', &PATH_ATTRIBUTES)?;
        let query = attributes(query, '&', &QUERY_ATTRIBUTES)?;
        if path.get(TYPE).is_some_and(|kind| !kind.eq_ignore_ascii_case(b"private")) {
            return Err(invalid("`type` must be `private`, or be omitted"));
        }
        if query.contains_key(MODULE_NAME) {
            return Err(invalid("`module-name` is not supported; use `module-path`"));
        }
        // The RFC reads a version without a minor number as MAJOR.0.
        if let Some(major) = path.get_mut("library-version").filter(|it| !it.contains(&b'.')) {
            major.extend(b".0");
        }
        Ok(Self {
            path,
            module_path: query.get(MODULE_PATH).map(|path| OsStr::from_bytes(path).into()),
            pin_source: query.get(PIN_SOURCE).map(|source| pin_file(source)).transpose()?,
        })
    }

    /// The value of an attribute before the `?`.
    pub fn attribute(&self, name: &str) -> Option<&[u8]> {
        self.path.get(name).map(Vec::as_slice)
    }

    /// Whether each of these attributes is absent from the URI, or has this value in it.
    pub fn matches(&self, actual: &[(&str, &str)]) -> bool {
        actual.iter().all(|(name, value)| {
            self.attribute(name).is_none_or(|wanted| wanted == value.as_bytes())
        })
    }

    /// The library to load. With a relative path, the dynamic loader's search path or the working directory, which may
    /// hold files from other parties, would decide which code runs.
    pub fn module(&self) -> Result<PathBuf> {
        let configured = || std::env::var_os(MODULE_VARIABLE).map(PathBuf::from);
        let path = self.module_path.clone().or_else(configured);
        path.filter(|path| path.is_absolute()).ok_or(Pkcs11Error::NoModule)
    }
}

fn attributes(text: &str, separator: char, known: &[&'static str]) -> Result<Attributes> {
    let mut found = Attributes::new();
    for attribute in text.split(separator).filter(|attribute| !attribute.is_empty()) {
        let (name, value) =
            attribute.split_once('=').ok_or_else(|| invalid("an attribute has no `=`"))?;
        let name = name.to_ascii_lowercase();
        let Some(&name) = known.iter().find(|known| **known == name) else {
            return Err(unknown(&name));
        };
        // A module's path appears in errors, so it must not swallow the attributes after it.
        if value.contains(if separator == ';' { '&' } else { ';' }) && value.contains('=') {
            return Err(invalid(
                "separate attributes with `;` before the `?`, and with `&` after it",
            ));
        }
        let is_escape =
            |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
        if !value.split('%').skip(1).all(is_escape) {
            return Err(invalid(format!("a `%` in `{name}` is not followed by two hex digits")));
        }
        if found.insert(name, percent_decode_str(value).collect()).is_some() {
            return Err(invalid(format!("`{name}` occurs twice")));
        }
    }
    Ok(found)
}

fn unknown(name: &str) -> Pkcs11Error {
    let is_word = name.len() <= 32 && name.bytes().all(|it| it.is_ascii_lowercase() || it == b'-');
    match name {
        "pin-value" => Pkcs11Error::PinInUri,
        _ if PATH_ATTRIBUTES.contains(&name) => invalid(format!("`{name}` belongs before the `?`")),
        _ if QUERY_ATTRIBUTES.contains(&name) => invalid(format!("`{name}` belongs after a `?`")),
        _ if is_word => invalid(format!("the attribute `{name}` is unknown")),
        _ => invalid("an attribute is unknown"),
    }
}

/// The file in `pin-source`, which is a path or a `file:` URI.
fn pin_file(source: &[u8]) -> Result<PathBuf> {
    let path = match source.strip_prefix(b"file:") {
        Some([b'/', b'/', rest @ ..]) => {
            Some(rest.strip_prefix(b"localhost").unwrap_or(rest)).filter(|it| it.starts_with(b"/"))
        }
        Some(path) => Some(path),
        // The RFC also allows `|PROGRAM`.
        None => Some(source).filter(|source| !source.starts_with(b"|")),
    };
    let path = path.ok_or_else(|| invalid("`pin-source` must be a file on this machine"))?;
    Ok(OsStr::from_bytes(path).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Uri> {
        Uri::read(Path::new(text))
    }

    #[test]
    fn attributes_are_decoded_and_compared() {
        let uri = read(
            "PKCS11:Token=Owner%20keys;id=%00%fF;type=private;library-version=2?module-path=/lib/a%26b.so",
        )
        .unwrap();
        assert_eq!(uri.attribute("id"), Some(&[0, 255][..]));
        assert_eq!(uri.module(), Ok(PathBuf::from("/lib/a&b.so")));
        assert!(uri.matches(&[
            ("token", "Owner keys"),
            ("library-version", "2.0"),
            ("model", "any")
        ]));
        assert!(!uri.matches(&[("token", "Owner")]));
        assert!(read("pkcs11:").unwrap().matches(&[("token", "any")]));
        assert_eq!(read("pkcs11:?module-path=a.so").unwrap().module(), Err(Pkcs11Error::NoModule));
    }

    #[test]
    fn a_pin_source_is_a_local_file() {
        let file = |source: &str| read(&format!("pkcs11:?pin-source={source}"));
        for source in ["/run/pin", "file:/run/pin", "file:///run/pin", "file://localhost/run/pin"] {
            assert_eq!(file(source).unwrap().pin_source, Some(PathBuf::from("/run/pin")));
        }
        for source in ["|/bin/askpass", "file://host/run/pin"] {
            assert!(matches!(file(source), Err(Pkcs11Error::Uri(_))), "{source}");
        }
    }

    #[test]
    fn a_mistake_is_rejected_without_quoting_a_value() {
        for (uri, why) in [
            ("pkcs11:?pin-value=648219", "pin-value is not allowed"),
            ("pkcs11:?pin=648219", "`pin` is unknown"),
            ("pkcs11:?648219=pin", "an attribute is unknown"),
            ("pkcs11:648219", "has no `=`"),
            ("pkcs11:object=a;object=648219", "occurs twice"),
            ("pkcs11:object=648219%2", "two hex digits"),
            ("pkcs11:type=648219", "must be `private`"),
            ("pkcs11:pin-source=648219", "belongs after"),
            ("pkcs11:?token=648219", "belongs before"),
            ("pkcs11:?module-name=648219", "not supported"),
            ("pkcs11:?module-path=/a.so;pin=648219", "separate attributes"),
        ] {
            let message = read(uri).unwrap_err().to_string();
            assert!(message.contains(why) && !message.contains("648219"), "{uri}: {message}");
        }
    }
}
