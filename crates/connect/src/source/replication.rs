//! A connection in replication mode, which `tokio-postgres` lacks. It reaches the server of a [`Database`] in the same way.

use std::io;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{self, ScramSha256};
use postgres_protocol::message::frontend;
use quorate_crypto::hash::{sha256, sha384, sha512};
use rustls::pki_types::ServerName;
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadHalf, WriteHalf,
};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::Config;
use tokio_postgres::config::{ChannelBinding, Host, SslMode, SslNegotiation};

use super::charset::Charset;
use super::database::{Database, hint};
use crate::error::{Result, SinkError, lasting, passing, within};
use crate::limits::MAX_REPLICATION_MESSAGE;
use crate::postgres::session::{PASSWORD, SERVER, sort_refusal};

/// Bytes for which the buffer has room before each read.
const READ_BYTES: usize = 64 * 1024;

pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Socket for T {}

/// An open connection.
pub struct Replication {
    pub reader: Reader,
    pub writer: Writer,
}

/// The direction from the server.
pub struct Reader {
    socket: ReadHalf<Box<dyn Socket>>,
    buffer: BytesMut,
    /// The SQLSTATE of the last error.
    pub refusal: String,
}

/// The direction to the server.
pub struct Writer(WriteHalf<Box<dyn Socket>>);

#[allow(clippy::needless_pass_by_value, reason = "it is the argument of `map_err`")]
fn broken(error: io::Error) -> SinkError {
    passing(format!("{SERVER}: {error}"))
}

pub fn unexpected(what: impl std::fmt::Display) -> SinkError {
    lasting(
        format!("{SERVER}: {what}"),
        "check that the URL points directly to PostgreSQL, not to a pooler",
    )
}

/// The number of an LSN such as `16/B374D848`.
pub fn parse_lsn(text: &str) -> Result<u64> {
    let half = |half| u32::from_str_radix(half, 16).ok().map(u64::from);
    let lsn = text.split_once('/').and_then(|(high, low)| Some(half(high)? << 32 | half(low)?));
    lsn.ok_or_else(|| unexpected(format!("`{text}` is not an LSN")))
}

impl Reader {
    /// Reads more bytes. A caller may cancel it.
    pub async fn fill(&mut self) -> Result<()> {
        self.buffer.reserve(READ_BYTES);
        match self.socket.read_buf(&mut self.buffer).await.map_err(broken)? {
            0 => Err(passing(format!("{SERVER} has closed the connection"))),
            _ => Ok(()),
        }
    }

    /// The tag and content of the next message that has arrived, apart from notices.
    fn arrived(&mut self) -> Result<Option<(u8, Bytes)>> {
        while let Some(&[tag, a, b, c, d]) = self.buffer.first_chunk() {
            let length = u32::from_be_bytes([a, b, c, d]) as usize;
            if !(4..=MAX_REPLICATION_MESSAGE).contains(&length) {
                return Err(unexpected(format!(
                    "received a message with an invalid length of {length} bytes"
                )));
            }
            if self.buffer.len() <= length {
                break;
            }
            let content = self.buffer.split_to(1 + length).freeze().slice(5..);
            match tag {
                b'N' | b'S' => {}
                b'E' => {
                    let field = |kind| {
                        let found = content.split(|&b| b == 0).find(|f| f.first() == Some(&kind));
                        found.map(|f| String::from_utf8_lossy(&f[1..]).into_owned())
                    };
                    self.refusal = field(b'C').unwrap_or_default();
                    let message = b"MD".iter().copied().filter_map(field).collect::<Vec<_>>();
                    return Err(sort_refusal(&self.refusal, &message.join(". "), &hint));
                }
                _ => return Ok(Some((tag, content))),
            }
        }
        Ok(None)
    }

    async fn next(&mut self) -> Result<(u8, Bytes)> {
        loop {
            if let Some(message) = self.arrived()? {
                return Ok(message);
            }
            self.fill().await?;
        }
    }

    /// The next message of the stream, if it has arrived.
    pub fn data(&mut self) -> Result<Option<Bytes>> {
        match self.arrived()? {
            None => Ok(None),
            Some((b'd', content)) => Ok(Some(content)),
            Some(_) => Err(passing(format!("{SERVER} has ended the replication"))),
        }
    }

    /// The content of the next step of the authentication, which must be of this kind.
    async fn step(&mut self, kind: u8) -> Result<Bytes> {
        match self.next().await? {
            (b'R', content) if content.starts_with(&[0, 0, 0, kind]) => Ok(content.slice(4..)),
            _ => Err(unexpected("an unexpected authentication step")),
        }
    }
}

impl Writer {
    async fn send(&mut self, write: impl FnOnce(&mut BytesMut) -> io::Result<()>) -> Result<()> {
        let mut bytes = BytesMut::new();
        write(&mut bytes).map_err(unexpected)?;
        self.0.write_all(&bytes).await.map_err(broken)?;
        self.0.flush().await.map_err(broken)
    }

    /// Lets the slot advance to `lsn`, unless that is 0. With `wants_reply` the server answers with a keepalive.
    pub async fn confirm(&mut self, lsn: u64, wants_reply: bool) -> Result<()> {
        let mut status = vec![b'r'];
        // Written, flushed and applied, and a time that the server only displays.
        [lsn, lsn, lsn, 0].into_iter().for_each(|field| status.put_u64(field));
        status.push(wants_reply.into());
        self.send(|out| frontend::CopyData::new(&status[..]).map(|data| data.write(out))).await
    }
}

impl Replication {
    /// A connection on which nothing has been sent.
    pub fn on(socket: Box<dyn Socket>) -> Self {
        let (socket, writer) = tokio::io::split(socket);
        let reader = Reader { socket, buffer: BytesMut::new(), refusal: String::new() };
        Self { reader, writer: Writer(writer) }
    }

    /// Connects to the server of `database`, as the same user. The server sends texts as `charset` reads them.
    pub async fn open(database: &Database, charset: &Charset) -> Result<Self> {
        let names =
            database.one("select session_user::text, current_database()::text", &[]).await?;
        let config = &database.config;
        // A service may route by these names, and give the server others.
        let user = config.get_user().unwrap_or_else(|| names.get(0));
        let mut parameters = vec![
            ("user", user),
            ("database", config.get_dbname().unwrap_or_else(|| names.get(1))),
            ("replication", "database"),
            ("client_encoding", charset.client_encoding()),
        ];
        parameters.extend(config.get_options().map(|options| ("options", options)));
        parameters.extend(config.get_application_name().map(|name| ("application_name", name)));
        let open = async {
            let (socket, binding) = connect(database).await.map_err(broken)?;
            let mut this = Self::on(socket);
            this.writer.send(|out| frontend::startup_message(parameters, out)).await?;
            this.authenticate(config, user, binding).await?;
            this.ready().await?;
            // No pooler gives a connection in replication mode to another client.
            let settings = database.settings.replace("set local", "set");
            this.command(&format!("{settings} set idle_session_timeout = 0")).await?;
            Ok(this)
        };
        within(SERVER, database.limit, open).await?
    }

    /// Waits until the server takes a command.
    pub async fn ready(&mut self) -> Result<()> {
        while self.reader.next().await?.0 != b'Z' {}
        Ok(())
    }

    /// `binding` is the hash of the server's certificate if the URL demands channel binding.
    pub async fn authenticate(
        &mut self,
        config: &Config,
        user: &str,
        binding: Option<Vec<u8>>,
    ) -> Result<()> {
        let password = || {
            let missing = || lasting(format!("{SERVER} asks for a password"), PASSWORD);
            config.get_password().ok_or_else(missing)
        };
        let demands_binding = config.get_channel_binding() == ChannelBinding::Require;
        let (tag, request) = self.reader.next().await?;
        let answer = match (tag, &request[..]) {
            (b'R', [0, 0, 0, 10, ..]) if binding.is_some() == demands_binding => {
                return self.scram(password()?, binding).await;
            }
            _ if demands_binding => return Err(unexpected("the server offers no channel binding")),
            (b'R', [0, 0, 0, 0]) => return Ok(()),
            (b'R', [0, 0, 0, 3]) => password()?.to_vec(),
            (b'R', &[0, 0, 0, 5, a, b, c, d]) => {
                md5_hash(user.as_bytes(), password()?, [a, b, c, d]).into_bytes()
            }
            _ => return Err(unexpected("an unknown authentication method")),
        };
        self.writer.send(|out| frontend::password_message(&answer, out)).await?;
        self.reader.step(0).await.map(drop)
    }

    async fn scram(&mut self, password: &[u8], binding: Option<Vec<u8>>) -> Result<()> {
        let (mechanism, binding) = match binding {
            Some(hash) => {
                (sasl::SCRAM_SHA_256_PLUS, sasl::ChannelBinding::tls_server_end_point(hash))
            }
            None => (sasl::SCRAM_SHA_256, sasl::ChannelBinding::unsupported()),
        };
        let (Self { reader, writer }, mut scram) = (self, ScramSha256::new(password, binding));
        writer.send(|out| frontend::sasl_initial_response(mechanism, scram.message(), out)).await?;
        scram.update(&reader.step(11).await?).map_err(unexpected)?;
        writer.send(|out| frontend::sasl_response(scram.message(), out)).await?;
        scram.finish(&reader.step(12).await?).map_err(unexpected)?;
        reader.step(0).await.map(drop)
    }

    /// Runs a command, and returns the texts of its last row. After `START_REPLICATION` the stream has begun.
    pub async fn command(&mut self, command: &str) -> Result<Vec<String>> {
        self.writer.send(|out| frontend::query(command, out)).await?;
        let mut texts = Vec::new();
        loop {
            match self.reader.next().await? {
                (b'Z' | b'W', _) => return Ok(texts),
                (b'D', row) => texts = texts_of(row).ok_or_else(|| unexpected("a short row"))?,
                _ => {}
            }
        }
    }

    /// Ends the connection, and waits until the server has, too.
    pub async fn close(mut self) {
        let terminate = |out: &mut BytesMut| {
            frontend::terminate(out);
            Ok(())
        };
        if self.writer.send(terminate).await.is_ok() {
            while self.reader.fill().await.is_ok() {
                self.reader.buffer.clear();
            }
        }
    }

    /// As [`Self::command`], for a row with at least `N` texts.
    pub async fn row<const N: usize>(&mut self, command: &str) -> Result<[String; N]> {
        let mut texts = self.command(command).await?;
        texts.truncate(N);
        texts
            .try_into()
            .map_err(|_| unexpected(format!("the response to {command} has too few columns")))
    }
}

/// The values of a `DataRow`. NULL is the empty text.
fn texts_of(mut row: Bytes) -> Option<Vec<String>> {
    let count = row.try_get_u16().ok()?;
    let text = |_| {
        let length = usize::try_from(row.try_get_i32().ok()?).unwrap_or(0);
        let text = String::from_utf8_lossy(row.get(..length)?).into_owned();
        row.advance(length);
        Some(text)
    };
    (0..count).map(text).collect()
}

/// The socket, and the hash of the server's certificate if the URL demands channel binding.
async fn connect(database: &Database) -> io::Result<(Box<dyn Socket>, Option<Vec<u8>>)> {
    let config = &database.config;
    let port = config.get_ports()[0];
    let host = match &config.get_hosts()[0] {
        Host::Tcp(host) => host.clone(),
        Host::Unix(directory) => {
            let socket = UnixStream::connect(directory.join(format!(".s.PGSQL.{port}"))).await?;
            return Ok((Box::new(socket), None));
        }
    };
    let mut socket = match config.get_hostaddrs().first() {
        Some(&address) => TcpStream::connect((address, port)).await?,
        None => TcpStream::connect((host.as_str(), port)).await?,
    };
    socket.set_nodelay(true)?;
    if config.get_ssl_mode() == SslMode::Disable {
        return Ok((Box::new(socket), None));
    }
    if config.get_ssl_negotiation() != SslNegotiation::Direct {
        let mut request = BytesMut::new();
        frontend::ssl_request(&mut request);
        socket.write_all(&request).await?;
        if socket.read_u8().await? != b'S' {
            return Err(io::Error::other("the server does not support TLS"));
        }
    }
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let connector = tokio_rustls::TlsConnector::from(Arc::new(database.tls.clone()));
    let socket = connector.connect(name, socket).await?;
    let certificate = socket.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let certificate =
        certificate.filter(|_| config.get_channel_binding() == ChannelBinding::Require);
    let binding = certificate.map(|certificate| end_point(certificate));
    Ok((Box::new(socket), binding))
}

/// The binding `tls-server-end-point`: the certificate's hash by the function of its signature. A wrong guess of that
/// function only fails the authentication.
fn end_point(certificate: &[u8]) -> Vec<u8> {
    // The encoded OIDs of RSA and ECDSA, whose last bytes name the function.
    let is_signed_with = |rsa: u8, ecdsa: u8| {
        let rsa = [&b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01"[..], &[rsa]].concat();
        let ecdsa = [&b"\x06\x08\x2a\x86\x48\xce\x3d\x04\x03"[..], &[ecdsa]].concat();
        [rsa, ecdsa].iter().any(|oid| certificate.windows(oid.len()).any(|part| part == oid))
    };
    if is_signed_with(13, 4) {
        sha512(certificate)
    } else if is_signed_with(12, 3) {
        sha384(certificate)
    } else {
        sha256(certificate).0.to_vec()
    }
}
