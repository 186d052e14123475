//! The connection parameters of libpq, and the values of each that this command can obey.

use std::collections::BTreeMap;

use self::Takes::{Anything, Integer, Nothing, OneOf};
use crate::error::{Result, SinkError, lasting};

/// The values that a parameter may have, besides the empty one.
enum Takes {
    Anything,
    Integer,
    OneOf(&'static [&'static str]),
    /// The parameter asks for something that the sink lacks. The text says what helps.
    Nothing(&'static str),
}

const NO_REVOCATION: Takes = Nothing("the command does not read certificate revocation lists");
const NO_TOKENS: Takes = Nothing("sign in with a password or a client certificate");

/// Name, environment variable (empty if libpq has none) and values of each parameter.
const TABLE: &[(&str, &str, Takes)] = &[
    ("application_name", "PGAPPNAME", Anything),
    ("channel_binding", "PGCHANNELBINDING", OneOf(&["disable", "prefer", "require"])),
    ("connect_timeout", "PGCONNECT_TIMEOUT", Integer),
    ("dbname", "PGDATABASE", Anything),
    ("fallback_application_name", "", Anything),
    ("gssencmode", "PGGSSENCMODE", OneOf(&["disable", "prefer"])),
    ("host", "PGHOST", Anything),
    ("hostaddr", "PGHOSTADDR", Anything),
    ("keepalives", "", Integer),
    ("keepalives_count", "", Integer),
    ("keepalives_idle", "", Integer),
    ("keepalives_interval", "", Integer),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS", OneOf(&["disable", "random"])),
    ("max_protocol_version", "PGMAXPROTOCOLVERSION", OneOf(&["3.0", "3.2", "latest"])),
    ("min_protocol_version", "PGMINPROTOCOLVERSION", OneOf(&["3.0"])),
    ("oauth_client_id", "", NO_TOKENS),
    ("oauth_client_secret", "", NO_TOKENS),
    ("oauth_issuer", "", NO_TOKENS),
    ("oauth_scope", "", NO_TOKENS),
    ("options", "PGOPTIONS", Anything),
    ("passfile", "PGPASSFILE", Anything),
    ("password", "PGPASSWORD", Anything),
    ("port", "PGPORT", Anything),
    ("replication", "", OneOf(&["0", "false", "no", "off"])),
    ("require_auth", "PGREQUIREAUTH", Nothing("channel_binding=require enforces scram-sha-256")),
    (
        "requirepeer",
        "PGREQUIREPEER",
        Nothing("protect the socket with the permissions of its directory"),
    ),
    ("scram_client_key", "", NO_TOKENS),
    ("scram_server_key", "", NO_TOKENS),
    ("service", "PGSERVICE", Anything),
    ("servicefile", "PGSERVICEFILE", Anything),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", OneOf(&["TLSv1.2", "TLSv1.3"])),
    (
        "ssl_min_protocol_version",
        "PGSSLMINPROTOCOLVERSION",
        OneOf(&["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]),
    ),
    ("sslcert", "PGSSLCERT", Anything),
    ("sslcertmode", "PGSSLCERTMODE", OneOf(&["allow", "disable"])),
    ("sslcrl", "PGSSLCRL", NO_REVOCATION),
    ("sslcrldir", "PGSSLCRLDIR", NO_REVOCATION),
    ("sslkey", "PGSSLKEY", Anything),
    ("sslkeylogfile", "", Nothing("the command does not log TLS keys")),
    (
        "sslmode",
        "PGSSLMODE",
        OneOf(&["disable", "allow", "prefer", "require", "verify-ca", "verify-full"]),
    ),
    ("sslnegotiation", "PGSSLNEGOTIATION", OneOf(&["postgres", "direct"])),
    ("sslpassword", "", Nothing("decrypt the key with `openssl pkey`")),
    ("sslrootcert", "PGSSLROOTCERT", Anything),
    ("sslsni", "PGSSLSNI", Anything),
    // The sink always takes a server that accepts writes.
    (
        "target_session_attrs",
        "PGTARGETSESSIONATTRS",
        OneOf(&["any", "read-write", "primary", "prefer-standby"]),
    ),
    ("tcp_user_timeout", "", Integer),
    ("user", "PGUSER", Anything),
];

/// Parameters that change nothing for a copy: those of libpq, then those of other clients and their pools.
const HARMLESS: [&str; 12] = [
    "authtype",
    "client_encoding",
    "gssdelegation",
    "gsslib",
    "krbsrvname",
    "sslcompression",
    "tty",
    "connection_limit",
    "pgbouncer",
    "pool_timeout",
    "statement_cache_size",
    "supa",
];

/// The error for a malformed URL. `why` must not repeat a value, which may be a part of a password.
pub(super) fn invalid(why: &str) -> SinkError {
    lasting(
        format!("the URL of the database: {why}"),
        "write it as for psql: postgres://USER:PASSWORD@HOST/DATABASE?NAME=VALUE, or 'host=HOST dbname=DATABASE'",
    )
}

/// Checked values by name. Only the password may be other than UTF-8.
#[derive(Default)]
pub struct Parameters(BTreeMap<&'static str, Vec<u8>>);

impl Parameters {
    /// Sets a parameter, in place of an earlier value. `source` names the origin of the value in errors.
    pub(super) fn set(&mut self, name: &str, value: &[u8], source: &str) -> Result<()> {
        let (name, value): (&str, &[u8]) = match (name, value) {
            ("ssl", b"true") | ("requiressl", [b'1', ..]) => ("sslmode", b"require"),
            ("requiressl", _) => ("sslmode", b"prefer"),
            ("keepalives_retries", _) => ("keepalives_count", value),
            _ if HARMLESS.contains(&name) => return Ok(()),
            _ => (name, value),
        };
        let Some((name, _, takes)) = TABLE.iter().find(|(known, ..)| *known == name) else {
            let hint = "check its spelling, or leave it out if it belongs to another client";
            return Err(lasting(format!("{source}: psql has no parameter `{name}`"), hint));
        };
        let refused = |hint: String| {
            Err(lasting(format!("{source}: the command does not support this `{name}`"), hint))
        };
        match (takes, std::str::from_utf8(value)) {
            (_, Ok("")) => {}
            (_, Err(_)) if *name != "password" => return refused("write it in UTF-8".to_owned()),
            (Integer, Ok(text)) if text.trim().parse::<i32>().is_err() => {
                return refused("specify an integer".to_owned());
            }
            (OneOf(values), Ok(text)) if !values.iter().any(|v| v.eq_ignore_ascii_case(text)) => {
                return refused(format!("omit it, or use one of: {}", values.join(", ")));
            }
            (Nothing(advice), _) => return refused(format!("leave it out; {advice}")),
            _ => {}
        }
        let is_word = matches!(takes, OneOf(_));
        self.0.insert(name, if is_word { value.to_ascii_lowercase() } else { value.to_vec() });
        Ok(())
    }

    /// Sets a parameter unless it has a value. As in libpq, an empty value counts as one.
    pub(super) fn fill(&mut self, name: &str, value: &[u8], source: &str) -> Result<()> {
        if self.0.contains_key(name) { Ok(()) } else { self.set(name, value, source) }
    }

    /// The names of the parameters that have an environment variable, with that variable.
    pub(super) fn variables() -> impl Iterator<Item = (&'static str, &'static str)> {
        let all = TABLE.iter().map(|(name, variable, _)| (*name, *variable));
        all.filter(|(_, variable)| !variable.is_empty())
    }

    /// A value that is not empty.
    pub(super) fn bytes(&self, name: &str) -> Option<&[u8]> {
        debug_assert!(TABLE.iter().any(|(known, ..)| *known == name), "{name}");
        self.0.get(name).map(Vec::as_slice).filter(|value| !value.is_empty())
    }

    /// A value that is not empty. A word from a fixed list is in lower case.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        std::str::from_utf8(self.bytes(name)?).ok()
    }

    /// A number. To libpq a negative one means the same as 0.
    pub(super) fn number(&self, name: &str) -> Option<u32> {
        let number: i32 = self.text(name)?.trim().parse().ok()?;
        Some(number.try_into().unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_names_every_parameter() {
        let manual = include_str!("../../../../docs/details/sinks.md");
        for name in TABLE.iter().map(|(name, ..)| *name).chain(HARMLESS) {
            let is_named = ["`", "="].iter().any(|end| manual.contains(&format!("`{name}{end}")));
            assert!(is_named, "{name}");
        }
    }
}
