//! What the audit sorts. The order of the bytes is that of table, key, tag and `seq`.

use std::io;

use super::Stamp;
use super::sorter::Sorter;
use crate::source::event::{Beside, Event, Formerly, Row, Written};
use crate::source::hashes::Salt;

/// What a record has. The records of a key come in this order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Tag {
    /// The JSON of a pair: the key that a salt hides, and the salt.
    Salt,
    /// The JSON of an event.
    Event,
    /// The JSON of a row of the database.
    Row,
}

/// One fact about one row.
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    /// The index of the table's era.
    pub table: u32,
    pub key: &'a str,
    pub tag: Tag,
    /// That of an event, otherwise 0.
    pub seq: u64,
    /// The block of an event.
    pub stamp: Stamp,
    pub body: &'a [u8],
}

impl<'a> Record<'a> {
    /// A record without `seq` and block.
    pub fn new(table: u32, key: &'a str, tag: Tag, body: &'a [u8]) -> Self {
        Self { table, key, tag, seq: 0, stamp: Stamp::default(), body }
    }

    pub fn push(&self, sorter: &mut Sorter) -> io::Result<()> {
        // With the length first, numbers sort by their value.
        let length = u32::try_from(self.key.len()).map_err(io::Error::other)?;
        sorter.push(&[
            &self.table.to_be_bytes(),
            &length.to_be_bytes(),
            self.key.as_bytes(),
            &[self.tag as u8],
            &self.seq.to_be_bytes(),
            &self.stamp.block.to_be_bytes(),
            &self.stamp.time.to_be_bytes(),
            self.body,
        ])
    }

    pub fn read(bytes: &'a [u8]) -> io::Result<Self> {
        let read = || {
            let (table, rest) = bytes.split_first_chunk()?;
            let (length, rest) = rest.split_first_chunk()?;
            let (key, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            let (tag, rest) = rest.split_first()?;
            let (seq, rest) = rest.split_first_chunk()?;
            let (block, rest) = rest.split_first_chunk()?;
            let (time, body) = rest.split_first_chunk()?;
            Some(Self {
                table: u32::from_be_bytes(*table),
                key: std::str::from_utf8(key).ok()?,
                tag: *[Tag::Salt, Tag::Event, Tag::Row].get(usize::from(*tag))?,
                seq: u64::from_be_bytes(*seq),
                stamp: Stamp { block: u64::from_be_bytes(*block), time: i64::from_be_bytes(*time) },
                body,
            })
        };
        read().ok_or_else(|| io::Error::other("a file is damaged"))
    }

    pub fn salt(&self) -> io::Result<(String, Salt)> {
        let (key, salt): (String, Vec<u8>) = serde_json::from_slice(self.body)?;
        Ok((key, Salt::new(&salt)))
    }

    pub fn event(&self) -> io::Result<Event> {
        Ok(serde_json::from_slice(self.body)?)
    }

    pub fn beside(&self) -> io::Result<Beside> {
        Ok(serde_json::from_slice(self.body)?)
    }

    /// The key and the JSON of an event under the former identity of its row, if it has that form.
    pub fn formerly(&self) -> io::Result<Option<(Option<String>, Vec<u8>)>> {
        let Some(former) = self.beside()?.former else { return Ok(None) };
        let Formerly { key, before, after, spellings } = *former;
        let event = &Event { before, after, ..self.event()? };
        let beside = &Beside { spellings, former: None };
        Ok(Some((key, serde_json::to_vec(&Written { event, beside })?)))
    }

    pub fn row(&self) -> io::Result<Row> {
        Ok(serde_json::from_slice(self.body)?)
    }
}
