//! Configuration of a node: defaults < TOML file < environment (`QUORATE_*`) < flags.
//!
//! Every value has one dotted key (`api.listen`), which is its place in the TOML file. Its
//! environment variable is the key in upper case with `_` for `.` (`QUORATE_API_LISTEN`). The error
//! for an unknown key suggests the closest known one.

mod archive;
mod incident;
mod parallel;
mod service;
pub mod text;

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use libp2p::Multiaddr;
use reqwest::Url;
use toml::Value;

use quorate_p2p::relay_of;

pub use self::archive::ArchiveConfig;
pub use self::incident::IncidentConfig;
pub use self::parallel::ParallelConfig;

pub use service::{FilesCleanup, Restart, ServiceConfig, millis};

/// The configuration of a node. [`NodeConfig::load`] is the usual way to make one.
#[derive(Clone, Debug, PartialEq)]
pub struct NodeConfig {
    /// The directory with groups, ledgers and the node's state. Default `./data`.
    pub data_dir: PathBuf,
    /// How keys are stored.
    pub keystore: KeystoreConfig,
    /// The HTTP API.
    pub api: ApiConfig,
    /// The peer-to-peer network.
    pub network: NetworkConfig,
    /// Size of the blocks of a `poa` or `bft` group, in bytes, above which the node removes the old ones that it
    /// can do without. Default 0: it keeps all.
    pub max_ledger: u64,
    /// Whether posts that wait at the same time share one signature. Clients of quorum cannot verify it.
    pub batch_signatures: bool,
    /// Free space of the data directory's disk, in bytes, below which the node warns. Default: a tenth of
    /// the disk, at most 5 GiB.
    pub disk_warn_below: Option<u64>,
    /// Where the node sends copies of its ledgers.
    pub archive: ArchiveConfig,
    /// How much the node records for `quorate incident`.
    pub incident: IncidentConfig,
    /// How the node takes part in `cft` groups.
    pub service: ServiceConfig,
    /// How the node follows parallel chains.
    pub parallel: ParallelConfig,
    /// What the node logs.
    pub log: LogConfig,
}

/// How keys are stored.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeystoreConfig {
    /// Directory of key files. Default: `keystore` in the data directory.
    pub dir: Option<PathBuf>,
    /// The password.
    pub password: Option<Secret>,
    /// A file whose first line is the password. Used if `password` is not given in the same layer
    /// or a higher one.
    pub password_file: Option<PathBuf>,
    /// The base-2 logarithm of scrypt's parameter N. Default: that of the keystore, which takes
    /// about a second. Lower values are meant only for tests and demonstrations.
    pub work_factor: Option<u8>,
}

/// The HTTP API.
#[derive(Clone, Debug, PartialEq)]
pub struct ApiConfig {
    /// The address on which the API listens. Default `127.0.0.1:8002`.
    pub listen: SocketAddr,
    /// The URL at which others reach the API. Seeds contain it. Default: the address on which the
    /// API listens.
    pub public_url: Option<String>,
    /// HMAC key of access tokens, 32 bytes or more. Default: a random key, which the node stores in the keystore.
    pub jwt_key: Option<Secret>,
    /// Whether callers on this machine need a token too. Default no.
    pub require_token: bool,
    /// Origins of web pages that need no token in a browser on this machine, as browsers write them. Default: none.
    pub allowed_origins: Vec<String>,
}

/// The peer-to-peer network.
#[derive(Clone, Debug, PartialEq)]
pub struct NetworkConfig {
    /// The network's name. Nodes with different names do not talk to each other. Default `staten`.
    pub name: String,
    /// The addresses on which the node listens. Default: TCP and QUIC on 127.0.0.1:7002.
    pub listen: Vec<Multiaddr>,
    /// Further addresses to announce, for a node behind a NAT or in a container.
    pub external: Vec<Multiaddr>,
    /// Nodes to which the node connects first (`--peer`).
    pub bootstrap: Vec<Multiaddr>,
    /// Largest number of connected peers. Default 50.
    pub max_peers: u32,
    /// Whether the node looks for others in the local network by mDNS. Default no.
    pub mdns: bool,
    /// Whether the node passes on connections to others that cannot be reached directly. Default no.
    pub relay: bool,
    /// Relays at which the node reserves a place, so that others reach it through them.
    pub relays: Vec<Multiaddr>,
}

/// What the node logs.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// A level (`info`) or filter (`quorate_node=debug,libp2p=warn`). Default `info`.
    pub level: String,
    /// One JSON object per line instead of text. Default no.
    pub json: bool,
}

/// A text that debug output does not show.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    text: String,
    /// The text that an earlier release read from the same input, if it differs.
    former: Option<String>,
}

impl Secret {
    /// Makes a secret of `text`.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), former: None }
    }

    /// The password in a text: the first line that is not empty, without a byte-order mark.
    /// `former` is the text that earlier releases used as the password.
    pub fn password(text: &str, former: Option<String>) -> Self {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let text =
            text.split(['\r', '\n']).find(|line| !line.is_empty()).unwrap_or_default().to_owned();
        let former = former.filter(|former| *former != text);
        Self { text, former }
    }

    /// The text.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// The texts that may open what is locked with this secret, the correct one first. Earlier
    /// releases used byte-order marks and line ends as part of a password.
    pub(crate) fn readings(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.text.as_str()).chain(self.former.as_deref())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(redacted)")
    }
}

/// Values given on the command line; `None` and empty lists change nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Overrides {
    /// `data_dir`.
    pub data_dir: Option<PathBuf>,
    /// `keystore.dir`.
    pub keystore_dir: Option<PathBuf>,
    /// `keystore.password`.
    pub keystore_password: Option<String>,
    /// `keystore.password_file`.
    pub keystore_password_file: Option<PathBuf>,
    /// `keystore.work_factor`.
    pub keystore_work_factor: Option<u8>,
    /// `api.listen`.
    pub api_listen: Option<SocketAddr>,
    /// `api.public_url`.
    pub api_public_url: Option<String>,
    /// `api.jwt_key`.
    pub api_jwt_key: Option<String>,
    /// `network.name`.
    pub network_name: Option<String>,
    /// `network.listen`.
    pub network_listen: Vec<Multiaddr>,
    /// `network.external`.
    pub network_external: Vec<Multiaddr>,
    /// `network.bootstrap`: added to those of the lower layers.
    pub network_bootstrap: Vec<Multiaddr>,
    /// `network.max_peers`.
    pub network_max_peers: Option<u32>,
    /// `network.mdns`.
    pub network_mdns: Option<bool>,
    /// `network.relay`.
    pub network_relay: Option<bool>,
    /// `log.level`.
    pub log_level: Option<String>,
    /// `log.json`.
    pub log_json: Option<bool>,
}

/// Why a configuration was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("configuration file {path}: {why}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        why: String,
    },
    /// The file is not TOML.
    #[error("configuration file {path} is not valid TOML: {why}")]
    Syntax {
        /// The file.
        path: PathBuf,
        /// Where and what.
        why: String,
    },
    /// The key does not exist.
    #[error("{place}: unknown key `{key}`{}", suggestion.as_ref().map(|s| format!("; did you mean `{s}`?")).unwrap_or_default())]
    UnknownKey {
        /// The file or variable in which it was found.
        place: String,
        /// The key.
        key: String,
        /// The closest known key.
        suggestion: Option<String>,
    },
    /// A value is not valid for its key.
    #[error("{place}: `{key}` {why}")]
    Value {
        /// The file or variable in which it was found.
        place: String,
        /// The key.
        key: String,
        /// What is wrong.
        why: String,
    },
}

/// All keys but those of the sections that have modules of their own.
const KEYS: &[&str] = &[
    "data_dir",
    "disk.warn_below",
    "keystore.dir",
    "keystore.password",
    "keystore.password_file",
    "keystore.work_factor",
    "api.listen",
    "api.public_url",
    "api.jwt_key",
    "api.require_token",
    "api.allowed_origins",
    "network.name",
    "network.listen",
    "network.external",
    "network.bootstrap",
    "network.max_peers",
    "network.mdns",
    "network.relay",
    "network.relays",
    "ledger.max_size",
    "ledger.batch_signatures",
    "log.level",
    "log.json",
];

fn keys() -> impl Iterator<Item = &'static str> {
    KEYS.iter()
        .copied()
        .chain(archive::KEYS)
        .chain(incident::KEYS)
        .chain(parallel::KEYS)
        .chain(service::KEYS)
}

/// Prefix of the environment variables.
const ENV_PREFIX: &str = "QUORATE_";

/// An environment variable that differs by more edits than this from every key is ignored, because
/// other programs of the project use the same prefix.
const ENV_TYPO: usize = 3;

impl Default for NodeConfig {
    fn default() -> Self {
        let address = |text: &str| text.parse().expect("a constant address parses");
        Self {
            data_dir: PathBuf::from("./data"),
            keystore: KeystoreConfig::default(),
            api: ApiConfig {
                listen: SocketAddr::from(([127, 0, 0, 1], 8002)),
                public_url: None,
                jwt_key: None,
                require_token: false,
                allowed_origins: Vec::new(),
            },
            network: NetworkConfig {
                name: "staten".to_owned(),
                listen: vec![
                    address("/ip4/127.0.0.1/tcp/7002"),
                    address("/ip4/127.0.0.1/udp/7002/quic-v1"),
                ],
                external: Vec::new(),
                bootstrap: Vec::new(),
                max_peers: 50,
                mdns: false,
                relay: false,
                relays: Vec::new(),
            },
            max_ledger: 0,
            batch_signatures: false,
            disk_warn_below: None,
            archive: ArchiveConfig::default(),
            incident: IncidentConfig::default(),
            service: ServiceConfig::default(),
            parallel: ParallelConfig::default(),
            log: LogConfig { level: "info".to_owned(), json: false },
        }
    }
}

impl NodeConfig {
    /// Merges all layers. `environment` is usually [`std::env::vars`].
    ///
    /// # Errors
    /// [`ConfigError`], naming the layer and key at fault.
    pub fn load(
        file: Option<&Path>,
        environment: impl IntoIterator<Item = (String, String)>,
        flags: Overrides,
    ) -> Result<Self, ConfigError> {
        let mut config = Self::default();
        if let Some(path) = file {
            config.layer(|config| config.apply_file(path))?;
        }
        config.layer(|config| config.apply_environment(environment))?;
        config.layer(|config| {
            config.apply_flags(flags);
            Ok(())
        })?;
        // Start scripts set an empty variable when the node has no public URL.
        config.api.public_url.take_if(|url| url.is_empty());
        // Earlier releases started with a host and a port alone, too.
        if let Some(url) = config.api.public_url.as_mut().filter(|url| !url.contains("://")) {
            url.insert_str(0, "http://");
        }
        config.check()?;
        Ok(config)
    }

    /// Directory of the key files.
    #[must_use]
    pub fn keystore_dir(&self) -> PathBuf {
        self.keystore.dir.clone().unwrap_or_else(|| self.data_dir.join("keystore"))
    }

    /// Applies a layer. The password and its file are one setting: a layer that has one of them
    /// replaces both of the layers below.
    fn layer(
        &mut self,
        apply: impl FnOnce(&mut Self) -> Result<(), ConfigError>,
    ) -> Result<(), ConfigError> {
        let below = (self.keystore.password.take(), self.keystore.password_file.take());
        apply(self)?;
        if self.keystore.password.is_none() && self.keystore.password_file.is_none() {
            (self.keystore.password, self.keystore.password_file) = below;
        }
        Ok(())
    }

    fn apply_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let text = text::read(path)
            .map_err(|error| ConfigError::Read { path: path.to_owned(), why: error.to_string() })?;
        let table: toml::Table = text.parse().map_err(|error: toml::de::Error| {
            ConfigError::Syntax { path: path.to_owned(), why: error.to_string() }
        })?;
        self.apply_table(&path.display().to_string(), "", table)
    }

    /// Sets all keys of a section and of its subsections. `prefix` is the section's name and a dot.
    fn apply_table(
        &mut self,
        place: &str,
        prefix: &str,
        table: toml::Table,
    ) -> Result<(), ConfigError> {
        for (name, value) in table {
            let name = format!("{prefix}{name}");
            match value {
                Value::Table(section) if keys().any(|key| is_section_of(&name, key)) => {
                    self.apply_table(place, &format!("{name}."), section)?;
                }
                value => self.set(place, &name, value)?,
            }
        }
        Ok(())
    }

    fn apply_environment(
        &mut self,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), ConfigError> {
        for (name, text) in environment {
            let Some(rest) = name.strip_prefix(ENV_PREFIX) else { continue };
            let known = keys().find(|key| env_name(key) == rest);
            match known {
                Some(key) => self.set(&name, key, Value::String(text))?,
                None => {
                    let close = closest(rest, keys().map(env_name));
                    if let Some((suggestion, distance)) = close
                        && distance <= ENV_TYPO
                    {
                        return Err(ConfigError::UnknownKey {
                            place: "environment".to_owned(),
                            key: name.clone(),
                            suggestion: Some(format!("{ENV_PREFIX}{suggestion}")),
                        });
                    }
                }
            }
        }
        Ok(())
    }

    fn apply_flags(&mut self, flags: Overrides) {
        fn put<T>(place: &mut T, value: Option<T>) {
            if let Some(value) = value {
                *place = value;
            }
        }
        put(&mut self.data_dir, flags.data_dir);
        put(&mut self.keystore.dir, flags.keystore_dir.map(Some));
        put(&mut self.keystore.password, flags.keystore_password.map(|p| Some(password(&p))));
        put(&mut self.keystore.password_file, flags.keystore_password_file.map(Some));
        put(&mut self.keystore.work_factor, flags.keystore_work_factor.map(Some));
        put(&mut self.api.listen, flags.api_listen);
        put(&mut self.api.public_url, flags.api_public_url.map(Some));
        put(&mut self.api.jwt_key, flags.api_jwt_key.map(|k| Some(Secret::new(k))));
        put(&mut self.network.name, flags.network_name);
        if !flags.network_listen.is_empty() {
            self.network.listen = flags.network_listen;
        }
        if !flags.network_external.is_empty() {
            self.network.external = flags.network_external;
        }
        self.network.bootstrap.extend(flags.network_bootstrap);
        put(&mut self.network.max_peers, flags.network_max_peers);
        put(&mut self.network.mdns, flags.network_mdns);
        put(&mut self.network.relay, flags.network_relay);
        put(&mut self.log.level, flags.log_level);
        put(&mut self.log.json, flags.log_json);
    }

    fn set(&mut self, place: &str, key: &str, value: Value) -> Result<(), ConfigError> {
        let at = SettingLocation { place, key };
        match key {
            "data_dir" => self.data_dir = PathBuf::from(at.text(value)?),
            "disk.warn_below" => self.disk_warn_below = Some(at.size(value)?),
            "keystore.dir" => self.keystore.dir = Some(PathBuf::from(at.text(value)?)),
            "keystore.password" => self.keystore.password = Some(password(&at.text(value)?)),
            "keystore.password_file" => {
                self.keystore.password_file = Some(PathBuf::from(at.text(value)?));
            }
            "keystore.work_factor" => self.keystore.work_factor = Some(at.number(value)?),
            "api.listen" => self.api.listen = at.parsed(&at.text(value)?)?,
            "api.public_url" => self.api.public_url = Some(at.text(value)?),
            "api.jwt_key" => self.api.jwt_key = Some(Secret::new(at.text(value)?)),
            "api.require_token" => self.api.require_token = at.flag(value)?,
            "api.allowed_origins" => self.api.allowed_origins = at.origins(value)?,
            "ledger.max_size" => self.max_ledger = at.size(value)?,
            "ledger.batch_signatures" => self.batch_signatures = at.flag(value)?,
            "network.name" => self.network.name = at.text(value)?,
            "network.listen" => self.network.listen = at.addresses(value)?,
            "network.external" => self.network.external = at.addresses(value)?,
            "network.bootstrap" => self.network.bootstrap = at.addresses(value)?,
            "network.max_peers" => self.network.max_peers = at.number(value)?,
            "network.mdns" => self.network.mdns = at.flag(value)?,
            "network.relay" => self.network.relay = at.flag(value)?,
            "network.relays" => {
                let through = |relay| relay_of(relay).map_err(|why| at.wrong(why));
                let relays = at.addresses(value)?.into_iter().map(through);
                self.network.relays = relays.collect::<Result<_, _>>()?;
            }
            "log.level" => self.log.level = at.text(value)?,
            "log.json" => self.log.json = at.flag(value)?,
            _ => {
                if !self.archive.set(&at, &value)?
                    && !self.incident.set(&at, &value)?
                    && !self.parallel.set(&at, &value)?
                    && !self.service.set(&at, value)?
                {
                    return Err(ConfigError::UnknownKey {
                        place: place.to_owned(),
                        key: key.to_owned(),
                        suggestion: closest(key, keys().map(str::to_owned)).map(|(name, _)| name),
                    });
                }
            }
        }
        Ok(())
    }

    fn check(&self) -> Result<(), ConfigError> {
        let wrong = |key: &str, why: &str| ConfigError::Value {
            place: "configuration".to_owned(),
            key: key.to_owned(),
            why: why.to_owned(),
        };
        let name = &self.network.name;
        let good = |c: char| c.is_ascii_alphanumeric() || c == '-';
        if name.is_empty() || name.len() > 32 || !name.chars().all(good) {
            return Err(wrong("network.name", "must be 1 to 32 letters, digits or `-`"));
        }
        if self.network.max_peers == 0 {
            return Err(wrong("network.max_peers", "must be at least 1"));
        }
        if self.network.listen.is_empty() {
            return Err(wrong("network.listen", "needs at least one address"));
        }
        let url = self.api.public_url.as_deref();
        if let Some(url) = url.filter(|url| !is_web_address(url)) {
            let why = format!(
                "must be a URL such as https://ledger.example or http://192.0.2.1:8002, not `{url}`"
            );
            return Err(wrong("api.public_url", &why));
        }
        if let Some((key, why)) = self.parallel.fault() {
            return Err(wrong(key, why));
        }
        if let Some((key, why)) = self.service.fault() {
            return Err(wrong(key, why));
        }
        Ok(())
    }
}

/// The place of a value, for its error.
struct SettingLocation<'a> {
    place: &'a str,
    key: &'a str,
}

impl SettingLocation<'_> {
    fn wrong(&self, why: impl Into<String>) -> ConfigError {
        ConfigError::Value {
            place: self.place.to_owned(),
            key: self.key.to_owned(),
            why: why.into(),
        }
    }

    fn text(&self, value: Value) -> Result<String, ConfigError> {
        match value {
            Value::String(text) => Ok(text),
            other => Err(self.wrong(format!("must be a text, not a {}", other.type_str()))),
        }
    }

    fn flag(&self, value: Value) -> Result<bool, ConfigError> {
        match value {
            Value::Boolean(flag) => Ok(flag),
            Value::String(text) if matches!(text.as_str(), "true" | "1" | "on") => Ok(true),
            Value::String(text) if matches!(text.as_str(), "false" | "0" | "off") => Ok(false),
            _ => Err(self.wrong("must be true or false")),
        }
    }

    fn number<T: TryFrom<i64>>(&self, value: Value) -> Result<T, ConfigError> {
        let number = match value {
            Value::Integer(number) => Some(number),
            Value::String(text) => text.parse().ok(),
            _ => None,
        };
        number
            .and_then(|n| T::try_from(n).ok())
            .ok_or_else(|| self.wrong("must be a number in range"))
    }

    fn millis(&self, value: Value) -> Result<u64, ConfigError> {
        let text = self.text(value)?;
        service::millis(&text).ok_or_else(|| {
            self.wrong(format!("must be a time like `100ms` (us, ms, s, min, h), not `{text}`"))
        })
    }

    fn size(&self, value: Value) -> Result<u64, ConfigError> {
        let text = self.text(value)?;
        service::size(&text).ok_or_else(|| {
            self.wrong(format!("must be a size like `5MB` (B, KB, MB, GB, TB), not `{text}`"))
        })
    }

    fn parsed<T: std::str::FromStr>(&self, text: &str) -> Result<T, ConfigError>
    where
        T::Err: fmt::Display,
    {
        text.trim().parse().map_err(|error| self.wrong(format!("`{text}`: {error}")))
    }

    /// A list, or a text of items separated by commas.
    fn list(&self, of: &str, value: Value) -> Result<Vec<String>, ConfigError> {
        match value {
            Value::String(text) => {
                let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
                Ok(items.map(str::to_owned).collect())
            }
            Value::Array(items) => items.into_iter().map(|item| self.text(item)).collect(),
            other => Err(self.wrong(format!("must be a list of {of}, not a {}", other.type_str()))),
        }
    }

    /// Origins in the spelling of the header `Origin`: lower case, without a default port or a slash.
    fn origins(&self, value: Value) -> Result<Vec<String>, ConfigError> {
        let origin = |text: &String| {
            let url = Url::parse(text).ok().filter(|url| matches!(url.path(), "" | "/"))?;
            let host = url.host_str().filter(|host| !host.contains('*'))?;
            let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
            Some(format!("{}://{host}{port}", url.scheme()))
        };
        let wrong = |text| {
            self.wrong(format!(
                "must name origins such as http://localhost:3000, without a path or a wildcard, not `{text}`"
            ))
        };
        let texts = self.list("origins", value)?;
        texts.into_iter().map(|text| origin(&text).ok_or_else(|| wrong(text))).collect()
    }

    fn addresses(&self, value: Value) -> Result<Vec<Multiaddr>, ConfigError> {
        self.list("multiaddrs", value)?.iter().map(|text| self.parsed(text)).collect()
    }
}

/// Whether a text is the URL of an HTTP server.
fn is_web_address(text: &str) -> bool {
    Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

/// A password given as text. If a container reads the variable from a file, the text may end with a
/// line end.
fn password(text: &str) -> Secret {
    Secret::password(text, Some(text.to_owned()))
}

fn is_section_of(name: &str, key: &str) -> bool {
    key.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'))
}

fn env_name(key: &str) -> String {
    key.replace('.', "_").to_ascii_uppercase()
}

/// The candidate with the fewest edits, and how many.
fn closest(word: &str, candidates: impl Iterator<Item = String>) -> Option<(String, usize)> {
    candidates
        .map(|candidate| {
            let distance = strsim::damerau_levenshtein(word, &candidate);
            (candidate, distance)
        })
        .min_by_key(|(_, distance)| *distance)
}

#[cfg(test)]
mod tests;
