//! Reads database URLs as libpq and the providers of hosted databases write them.

use std::path::Path;

use percent_encoding::percent_decode_str;
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, TargetSessionAttrs};

use crate::api::innermost;
use crate::commands::sink::trouble::{SinkError, lasting};
use crate::tls;

/// Parameters that configure other clients or their pools, and mean nothing to this one.
const IGNORED: [&str; 8] = [
    "client_encoding",
    "connection_limit",
    "pgbouncer",
    "pool_timeout",
    "sslcompression",
    "sslsni",
    "statement_cache_size",
    "supa",
];

fn invalid(why: &str) -> SinkError {
    lasting(
        format!("the URL of the database: {why}"),
        "write it as postgres://USER:PASSWORD@HOST/DATABASE, without parameters of other clients",
    )
}

/// One configuration for each host of a URL, in order, and the settings of TLS. `ca` replaces `sslrootcert`.
pub fn read(url: &str, ca: Option<&Path>) -> Result<(Vec<Config>, tls::Settings), SinkError> {
    let url = url.trim();
    let (front, parameters, separator) = match url.split_once("://") {
        Some((scheme @ ("postgres" | "postgresql"), rest)) => {
            let (account, rest) = split_account(rest);
            let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
            (format!("{scheme}://{account}{place}?"), query, "&")
        }
        // The library's message would repeat the URL with its password.
        Some((scheme, _)) if !scheme.contains('=') => return Err(invalid("unknown scheme")),
        _ => (String::new(), url, " "),
    };
    let (mut tls, mut kept) = (tls::Settings::default(), Vec::new());
    for parameter in parameters.split(separator) {
        let (name, value) = parameter.split_once('=').unwrap_or(("", ""));
        let value = percent_decode_str(value.trim_matches('\'')).decode_utf8_lossy();
        match (name, &*value) {
            ("sslmode", "verify-full" | "verify-ca")
            | ("ssl", "true")
            | ("sslrootcert", "system") => {
                tls.any_host |= value == "verify-ca";
                kept.push("sslmode=require");
            }
            ("sslmode", "allow") | ("gssencmode", "disable" | "prefer") => {}
            ("sslrootcert", file) => tls.ca = Some(file.into()),
            ("sslcert", file) => tls.cert = Some(file.into()),
            ("sslkey", file) => tls.key = Some(file.into()),
            _ if IGNORED.contains(&name) => {}
            _ => kept.push(parameter),
        }
    }
    tls.ca = ca.map(Path::to_owned).or(tls.ca);
    let all = (front + &kept.join(separator)).parse::<Config>();
    let all = all.map_err(|error| invalid(&innermost(&error)))?;
    let hosts = all.get_hosts().len().max(all.get_hostaddrs().len());
    let has_files = tls.ca.is_some() || tls.cert.is_some();
    Ok(((0..hosts).map(|index| of_host(&all, index, has_files)).collect(), tls))
}

/// Splits `USER:PASSWORD@` off. It escapes each `@` inside, as in the user names of some providers.
fn split_account(text: &str) -> (String, &str) {
    let Some(first) = text.find('@') else { return (String::new(), text) };
    let end = text[first..].find(['/', '?']).map_or(text.len(), |length| first + length);
    let last = text[..end].rfind('@').unwrap_or(first);
    (text[..last].replace('@', "%40") + "@", &text[last + 1..])
}

/// The configuration for one host. The library would try all hosts itself, but waits for ever at one that accepts
/// the connection and stays silent.
fn of_host(all: &Config, index: usize, has_tls_files: bool) -> Config {
    let mut one = Config::new();
    let address = all.get_hostaddrs().get(index).copied();
    let host = all.get_hosts().get(index).cloned();
    let encrypts = match host.or_else(|| address.map(|address| Host::Tcp(address.to_string()))) {
        Some(Host::Tcp(name)) => {
            one.host(&name);
            let is_local =
                address.or(name.parse().ok()).map_or(name == "localhost", |ip| ip.is_loopback());
            match all.get_ssl_mode() {
                SslMode::Disable => false,
                SslMode::Prefer => has_tls_files || !is_local,
                _ => true,
            }
        }
        Some(Host::Unix(path)) => {
            one.host_path(path);
            address.is_some() && all.get_ssl_mode() != SslMode::Disable
        }
        None => true,
    };
    let ports = all.get_ports();
    one.port(ports.get(index).or(ports.first()).copied().unwrap_or(5432))
        .ssl_mode(if encrypts { SslMode::Require } else { SslMode::Disable })
        .ssl_negotiation(all.get_ssl_negotiation())
        .channel_binding(all.get_channel_binding())
        .application_name(all.get_application_name().unwrap_or("quorate sink"))
        .target_session_attrs(TargetSessionAttrs::ReadWrite)
        .keepalives(all.get_keepalives())
        .keepalives_idle(all.get_keepalives_idle());
    let variable = std::env::var("PGPASSWORD").ok();
    let password = all.get_password().or(variable.as_deref().map(str::as_bytes));
    set(&mut one, password, Config::password);
    set(&mut one, address, Config::hostaddr);
    set(&mut one, all.get_user(), Config::user);
    set(&mut one, all.get_dbname(), Config::dbname);
    set(&mut one, all.get_options(), Config::options);
    set(&mut one, all.get_connect_timeout().copied(), Config::connect_timeout);
    set(&mut one, all.get_tcp_user_timeout().copied(), Config::tcp_user_timeout);
    set(&mut one, all.get_keepalives_interval(), Config::keepalives_interval);
    set(&mut one, all.get_keepalives_retries(), Config::keepalives_retries);
    one
}

fn set<T>(config: &mut Config, value: Option<T>, setter: fn(&mut Config, T) -> &mut Config) {
    if let Some(value) = value {
        setter(config, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_of_hosted_databases_are_read() {
        let url = "postgresql://me@corp:p@%3Fw@a.example:6543,b.example/db?sslmode=verify-ca\
                   &sslrootcert=%2Fca.pem&pgbouncer=true&options=endpoint%3Dx&channel_binding=require";
        let (hosts, tls) = read(url, None).expect("a URL");
        assert_eq!((tls.ca, tls.any_host), (Some("/ca.pem".into()), true));
        assert_eq!(hosts.iter().map(|host| host.get_ports()[0]).collect::<Vec<_>>(), [6543, 5432]);
        for host in hosts {
            assert_eq!(
                (host.get_user(), host.get_password()),
                (Some("me@corp"), Some(&b"p@?w"[..]))
            );
            assert_eq!((host.get_dbname(), host.get_options()), (Some("db"), Some("endpoint=x")));
        }
        for url in
            ["jdbc:postgresql://u:secret@h/db?a=b", "postgres://u:secret@h/db?sslmod=require"]
        {
            let error = format!("{:?}", read(url, None).expect_err("no URL of libpq"));
            assert!(!error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn only_this_machine_is_used_without_tls_unless_the_url_says_so() {
        for (url, mode) in [
            ("postgres://localhost/db", SslMode::Disable),
            ("postgres://[::1]/db?sslmode=verify-full", SslMode::Require),
            ("postgres://db.example/db?sslmode=allow", SslMode::Require),
            ("postgres://db.example/db?sslmode=disable", SslMode::Disable),
            ("hostaddr=192.0.2.1 password='a  b'", SslMode::Require),
            ("host=/run/postgresql sslmode=verify-full", SslMode::Disable),
        ] {
            assert_eq!(read(url, None).expect("a URL").0[0].get_ssl_mode(), mode, "{url}");
        }
    }
}
