//! The committed inputs: `corpus/TARGET.deflate`, and the inputs of findings in `corpus/TARGET/`.
//!
//! The inputs of a target resemble each other, so one compressed file is far smaller than a
//! directory of them. Inside it, each input follows its length in four bytes.

use std::path::Path;
use std::{fs, io};

use miniz_oxide::{deflate, inflate};
use quorate_crypto::hash::sha256;
use quorate_ledger::encoding::codec::{Reader, Writer};

/// Bounds the inputs in one file, and with them the time of `make test`.
const PACKED_INPUTS: usize = 96;
/// Bounds the compressed bytes of one file, and with them the growth of the repository.
const PACKED_BYTES: usize = 12 * 1024;

/// The committed inputs of a target, each with a name for messages.
///
/// # Panics
/// If a committed file is damaged.
#[must_use]
pub fn committed(target: &str) -> Vec<(String, Vec<u8>)> {
    let dir = crate::fixtures::golden::in_repository("crates/fuzz/corpus");
    let mut inputs = Vec::new();
    if let Ok(packed) = fs::read(dir.join(format!("{target}.deflate"))) {
        let bytes = inflate::decompress_to_vec(&packed).expect("the corpus is compressed");
        let mut reader = Reader::new(&bytes);
        while reader.remaining() > 0 {
            let input = reader.bytes("input", bytes.len()).expect("the corpus is whole");
            inputs.push((format!("input {} of {target}.deflate", inputs.len()), input.to_vec()));
        }
    }
    for finding in fs::read_dir(dir.join(target)).into_iter().flatten() {
        let path = finding.expect("an entry of a directory").path();
        inputs.push((path.display().to_string(), fs::read(&path).expect("a finding is a file")));
    }
    inputs
}

/// Writes each input to a file in `dir`.
pub fn unpack(inputs: &[Vec<u8>], dir: &Path) -> io::Result<()> {
    inputs.iter().try_for_each(|input| fs::write(dir.join(sha256(input).to_string()), input))
}

/// Packs the files in `dir`. If they exceed the bounds, it takes an even sample by length.
pub fn pack(dir: &Path) -> io::Result<Vec<u8>> {
    let files = fs::read_dir(dir)?.map(|entry| fs::read(entry?.path()));
    let mut inputs = files.collect::<io::Result<Vec<_>>>()?;
    inputs.sort_by(|one, other| (one.len(), one).cmp(&(other.len(), other)));
    let mut count = inputs.len().min(PACKED_INPUTS);
    loop {
        let mut writer = Writer::new();
        (0..count).for_each(|place| writer.bytes(&inputs[place * inputs.len() / count]));
        let packed = deflate::compress_to_vec(&writer.finish(), 10);
        if packed.len() <= PACKED_BYTES {
            return Ok(packed);
        }
        count = count * 7 / 8;
    }
}
