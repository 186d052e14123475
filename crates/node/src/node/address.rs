//! The addresses at which clients find this node and the others of its services: `host:port`, as in ledgers.

use std::net::IpAddr;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

use super::Node;

/// The port of `http` URLs that name none.
const HTTP: &str = ":80";
/// The port of `https` URLs that name none.
const HTTPS: &str = ":443";

impl Node {
    /// The address at which clients reach this node: that of `api.public_url`, otherwise the one on
    /// which it listens. If it listens on all addresses, the address at which peers reach it.
    pub(super) fn rpc_address(&self) -> String {
        let inner = &self.inner;
        if let Some(url) = &inner.config.api.public_url {
            return address_of(url);
        }
        let mut listen = inner.api_addr;
        if listen.ip().is_unspecified() {
            let known = inner.config.network.external.iter().cloned();
            let known = known.chain(inner.network.listen_addresses());
            if let Some(ip) = best_of(known.filter_map(|address| ip_of(&address)), listen.ip()) {
                listen.set_ip(ip);
            }
        }
        listen.to_string()
    }

    /// The URL of a service's node, given its address in the ledger. The ledger does not say whether the node
    /// uses TLS: it does on the usual port of TLS, and on any other port if clients of this node use TLS,
    /// too.
    #[must_use]
    pub fn url_at(&self, address: &str) -> String {
        let api = &self.inner.config.api;
        let own = api.public_url.as_deref().unwrap_or(api.scheme());
        url_of(address, own.starts_with("https://"))
    }
}

fn url_of(address: &str, own_tls: bool) -> String {
    if let Some(host) = address.strip_suffix(HTTPS) {
        return format!("https://{host}");
    }
    let tls = own_tls && !address.ends_with(HTTP);
    format!("{}://{address}", if tls { "https" } else { "http" })
}

/// Host and port of a URL, or of `host:port`.
#[must_use]
pub fn address_of(url: &str) -> String {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let authority = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    let authority = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    // The colons of an IPv6 address are in brackets.
    let has_port = authority.rsplit_once(']').map_or(authority, |(_, rest)| rest).contains(':');
    let port = match (has_port, scheme) {
        (true, _) => "",
        (false, "https") => HTTPS,
        (false, _) => HTTP,
    };
    format!("{authority}{port}")
}

fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    match address.iter().next()? {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.into()),
        _ => None,
    }
}

/// The address at which other nodes most likely reach this one: of the family that it listens on, and a
/// loopback address only if there is no other. The first of equal ones, so that a restart does not change it.
fn best_of(ips: impl Iterator<Item = IpAddr>, listen: IpAddr) -> Option<IpAddr> {
    let ips = ips.filter(|ip| !ip.is_unspecified());
    ips.min_by_key(|ip| (ip.is_loopback(), ip.is_ipv4() != listen.is_ipv4()))
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::{address_of, best_of, url_of};

    #[test]
    fn urls_become_addresses_and_addresses_urls() {
        for (url, address) in [
            ("http://node.example:8002", "node.example:8002"),
            ("https://node.example", "node.example:443"),
            ("https://node.example:8443/quorate/", "node.example:8443"),
            ("http://[::1]/", "[::1]:80"),
            ("http://[::1]:8002", "[::1]:8002"),
            ("10.0.0.1:8002", "10.0.0.1:8002"),
        ] {
            assert_eq!(address_of(url), address, "{url}");
        }
        assert_eq!(url_of("node.example:443", false), "https://node.example");
        assert_eq!(url_of("node.example:8443", true), "https://node.example:8443");
        assert_eq!(url_of("127.0.0.1:8002", false), "http://127.0.0.1:8002");
    }

    #[test]
    fn who_listens_everywhere_is_found_where_others_reach_it() {
        let ip = |text: &str| text.parse::<IpAddr>().expect("an address");
        let known = ["127.0.0.1", "fe80::1", "10.0.0.7", "10.0.0.8"].map(ip);
        assert_eq!(best_of(known.into_iter(), ip("0.0.0.0")), Some(ip("10.0.0.7")));
        assert_eq!(best_of(known.into_iter(), ip("::")), Some(ip("fe80::1")));
        assert_eq!(best_of([ip("127.0.0.1")].into_iter(), ip("0.0.0.0")), Some(ip("127.0.0.1")));
    }
}
