//! The source of an upload, which a repeated upload must read from its beginning.

use std::any::Any;
use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom};

/// A reader that can go back to where it began: in a file by seeking, and otherwise by keeping what it has read.
pub(super) struct Source<R> {
    reader: R,
    way_back: WayBack,
}

enum WayBack {
    /// The position at which the file began.
    Seek(u64),
    /// All bytes that the reader has given, while they are not more than `most`.
    Kept {
        bytes: Vec<u8>,
        position: usize,
        most: usize,
    },
    Lost,
}

fn as_file(reader: &mut dyn Any) -> Option<&mut File> {
    reader.downcast_mut()
}

impl<R: Read + 'static> Source<R> {
    /// Keeps up to `most` bytes of a reader that cannot seek.
    pub(super) fn new(mut reader: R, most: usize) -> Self {
        let way_back = match as_file(&mut reader).map(File::stream_position) {
            Some(Ok(start)) => WayBack::Seek(start),
            _ => WayBack::Kept { bytes: Vec::new(), position: 0, most },
        };
        Self { reader, way_back }
    }

    /// The source at its beginning; `None` if its first bytes are gone.
    pub(super) fn rewound(mut self) -> Option<Self> {
        match &mut self.way_back {
            WayBack::Seek(start) => {
                as_file(&mut self.reader)?.seek(SeekFrom::Start(*start)).ok()?;
            }
            WayBack::Kept { position, .. } => *position = 0,
            WayBack::Lost => return None,
        }
        Some(self)
    }
}

impl<R: Read> Read for Source<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let WayBack::Kept { bytes, position, most } = &mut self.way_back else {
            return self.reader.read(buffer);
        };
        if *position < bytes.len() {
            let length = (&bytes[*position..]).read(buffer)?;
            *position += length;
            return Ok(length);
        }
        let length = self.reader.read(buffer)?;
        if bytes.len() + length > *most {
            self.way_back = WayBack::Lost;
        } else {
            bytes.extend_from_slice(&buffer[..length]);
            *position += length;
        }
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_begins_again_only_while_all_its_bytes_are_kept() {
        let mut source = Source::new(&b"invoice"[..], 4);
        source.read_exact(&mut [0; 4]).expect("read");
        let mut source = source.rewound().expect("four bytes are kept");
        assert_eq!(io::read_to_string(&mut source).expect("read"), "invoice");
        assert!(source.rewound().is_none());
    }
}
