//! Decodes a snapshot.

use quorate_crypto::cipher::{GcmStream, TAG};
use quorate_crypto::hash::Digest;

use super::{KIND, MAX_VIEWS, Snapshot, SnapshotError, head, padding};
use crate::service::ccf::entry::{EntryError, Flags, HEAD, HEADER, PUBLIC, array};
use crate::service::ccf::maps::GENESIS;
use crate::service::ccf::secret::LedgerSecret;
use crate::state::blob::{PIECE, Source};
use crate::state::file::BlobError;
use crate::state::{Key, MAX_KEY, MAX_MAP_NAME, MAX_VALUE, State};

type Result<T> = std::result::Result<T, SnapshotError>;

/// The public part of a snapshot, and then the private one.
struct Input<'a> {
    file: &'a dyn Source,
    /// The offset of the next byte to take, and the end of the part.
    at: u64,
    end: u64,
    /// Has the bytes from `at` on, after `taken` earlier ones.
    buffer: Vec<u8>,
    taken: usize,
    cipher: Option<GcmStream>,
    is_private: bool,
}

impl Input<'_> {
    fn buffered(&self) -> usize {
        self.buffer.len() - self.taken
    }

    fn take(&mut self, length: usize) -> Result<&[u8]> {
        if length as u64 > self.end - self.at {
            return Err(EntryError::Truncated.into());
        }
        if length > self.buffered() {
            let from = self.at + self.buffered() as u64;
            let mut new = self.file.read(from..self.end.min(from + length.max(PIECE) as u64))?;
            match &mut self.cipher {
                Some(cipher) if self.is_private => cipher.open(&mut new),
                Some(cipher) => cipher.associate(&new),
                None => {}
            }
            self.buffer.drain(..std::mem::take(&mut self.taken));
            self.buffer.append(&mut new);
        }
        (self.at, self.taken) = (self.at + length as u64, self.taken + length);
        Ok(&self.buffer[self.taken - length..self.taken])
    }

    /// Goes on at an offset in the part. Only the cipher needs the bytes before it.
    fn skip_to(&mut self, offset: u64) -> Result<()> {
        if self.cipher.is_none() && offset - self.at > self.buffered() as u64 {
            (self.at, self.taken) = (offset, self.buffer.len());
        }
        while self.at < offset {
            self.take((offset - self.at).min(PIECE as u64) as usize)?;
        }
        Ok(())
    }

    fn number(&mut self) -> Result<u64> {
        Ok(u64::from_le_bytes(array(self.take(8)?)))
    }

    fn length(&mut self, what: &'static str, most: usize) -> Result<usize> {
        let length = usize::try_from(self.number()?).ok().filter(|length| *length <= most);
        Ok(length.ok_or(EntryError::Invalid(what))?)
    }

    fn padded(&mut self, length: usize) -> Result<&[u8]> {
        let (bytes, zeros) = self.take(length + padding(length))?.split_at(length);
        require(zeros.iter().all(|byte| *byte == 0), "padding").map(|()| bytes)
    }

    /// Reads the rest of the part, and puts the maps that it `keeps` into the snapshot.
    fn maps(&mut self, into: &mut Snapshot, keeps: &dyn Fn(&str) -> bool) -> Result<()> {
        let mut last = None;
        while self.at < self.end {
            let length = self.length("map name", MAX_MAP_NAME)?;
            let name = String::from_utf8(self.take(length)?.to_vec());
            let name = name.map_err(|_| EntryError::Invalid("map name"))?;
            let fits = last.as_ref() < Some(&name) && name.starts_with(PUBLIC) != self.is_private;
            require(fits && self.number()? == into.id.seqno, "map")?;
            let end = self.number()?.checked_add(self.at).filter(|end| *end <= self.end);
            let end = end.ok_or(EntryError::Truncated)?;
            require(end > self.at, "empty map")?;
            if keeps(&name) {
                self.rows(&name, end, into)?;
            }
            self.skip_to(end)?;
            last = Some(name);
        }
        Ok(())
    }

    fn rows(&mut self, map: &str, end: u64, into: &mut Snapshot) -> Result<()> {
        let (mut last, mut spilled) = (None, self.at);
        while self.at < end {
            let length = self.length("key", MAX_KEY)?;
            let key = Key::from(self.padded(length)?);
            let length = self.length("value", 8 + MAX_VALUE)?.checked_sub(8);
            let fits = self.number()? == into.id.seqno && last.as_ref() < Some(&key);
            let length = length.filter(|_| fits).ok_or(EntryError::Invalid("row"))?;
            into.state.set_value(map, &key, Some(self.padded(length)?.into()));
            last = Some(key);
            if self.at >= end.min(spilled + PIECE as u64) {
                into.state.spill().map_err(|error| BlobError(error.to_string()))?;
                spilled = self.at;
            }
        }
        require(self.at == end, "length of a map")
    }
}

fn require(holds: bool, what: &'static str) -> Result<()> {
    if holds { Ok(()) } else { Err(EntryError::Invalid(what).into()) }
}

impl Snapshot {
    /// Reads the snapshot in a file into an empty state, which may have files.
    ///
    /// # Errors
    /// [`SnapshotError`] if the snapshot is malformed, `secret` does not decrypt it, or the disk fails.
    pub fn decode(file: &dyn Source, secret: &LedgerSecret, into: State) -> Result<Self> {
        Self::read(file, Some(secret), into, &|_| true)
    }

    /// Reads only the maps that say how the ledger goes on: CCF's own, and the genesis documents. With `secret` it also
    /// checks that the private maps decrypt, and without it skips all other maps unread.
    ///
    /// # Errors
    /// As [`Self::decode`].
    pub fn decode_builtin(file: &dyn Source, secret: Option<&LedgerSecret>) -> Result<Self> {
        let keeps = |map: &str| map.starts_with("public:ccf.") || map == GENESIS;
        Self::read(file, secret, State::new(), &keeps)
    }

    fn read(
        file: &dyn Source,
        secret: Option<&LedgerSecret>,
        state: State,
        keeps: &dyn Fn(&str) -> bool,
    ) -> Result<Self> {
        let (head, bytes) = head(file)?;
        let (tag, end) = (array::<TAG>(&bytes[HEADER..]), (HEAD + head.public) as u64);
        let has_private = end < head.length as u64;
        require(head.flags == Flags::NONE && (has_private || tag == [0; TAG]), "flags or tag")?;
        let cipher = secret.filter(|_| has_private).map(|secret| secret.snapshot_cipher(head.id));
        let (at, buffer) = (HEAD as u64, Vec::new());
        let mut input = Input { file, at, end, buffer, taken: 0, cipher, is_private: false };
        require(input.take(1)? == [KIND], "type")?;
        require(input.number()? == head.id.seqno && input.number()? == 0, "seqno")?;
        require(input.number()? == 32, "leaf")?;
        let leaf = Digest(array(input.take(32)?));
        let length = input.length("view history", 8 * MAX_VIEWS)?;
        let (views, rest) = input.take(length)?.as_chunks::<8>();
        let views = Vec::from_iter(views.iter().map(|first| u64::from_le_bytes(*first)));
        require(rest.is_empty() && views.is_sorted(), "view history")?;
        let mut snapshot = Self { id: head.id, leaf, views, state };
        input.maps(&mut snapshot, keeps)?;
        if input.cipher.is_some() {
            (input.end, input.is_private) = (head.length as u64, true);
            // Under a wrong secret the maps are malformed too, so the tag has the first word.
            let read = input.maps(&mut snapshot, keeps);
            if let Err(error @ SnapshotError::Disk(_)) = read {
                return Err(error);
            }
            input.skip_to(input.end)?;
            input.cipher.map_or(Ok(()), |it| it.check(&tag)).map_err(|_| EntryError::Sealed)?;
            read?;
        }
        Ok(snapshot)
    }
}
