//! Reads text files that people have saved: settings, passwords, certificates, keys, seeds.
//!
//! Some editors begin a file with a byte-order mark or write UTF-16. The mark is not part of the text.

use std::fs::File;
use std::io::{Error, ErrorKind, Read, Result};
use std::path::Path;

use crate::limits::MAX_TEXT;

/// Reads a text file. It may be UTF-8, or UTF-16 with a byte-order mark.
///
/// # Errors
/// An error of the operating system, or a description of what is wrong with the text and what to
/// do.
pub fn read(path: &Path) -> Result<String> {
    decode(&bytes(File::open(path)?)?)
}

/// What to do about a line that a TOML parser refuses, if it has a fault that its author can hardly see. Such lines
/// come from web pages, chats and word processors.
#[must_use]
pub fn hidden_fault(line: &str) -> Option<&'static str> {
    let is_odd_space = |letter: char| {
        !letter.is_ascii() && letter.is_whitespace()
            || matches!(letter, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
    };
    if line.trim_start_matches([' ', '\t']).starts_with("```") {
        Some("remove the code fences of Markdown")
    } else if line.contains(is_odd_space) {
        Some("the line has a no-break or zero-width space: replace it with a plain space")
    } else if line.contains(['\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}', '\u{201e}']) {
        Some("the line has typographic quotes: enclose strings in straight quotes")
    } else {
        None
    }
}

/// Reads a file or pipe to its end.
///
/// # Errors
/// An error of the operating system, or [`ErrorKind::FileTooLarge`] as soon as it has more than 4 MiB.
pub fn bytes(input: impl Read) -> Result<Vec<u8>> {
    bytes_up_to(input, MAX_TEXT)
}

/// As [`bytes()`], with a limit of `most` bytes.
pub fn bytes_up_to(input: impl Read, most: u64) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if input.take(most + 1).read_to_end(&mut bytes)? as u64 > most {
        let why = format!("it has more than {} MiB", most >> 20);
        return Err(Error::new(ErrorKind::FileTooLarge, why));
    }
    Ok(bytes)
}

/// The text of a file's bytes, see [`read`].
pub fn decode(bytes: &[u8]) -> Result<String> {
    let refused = |why: String| Error::new(ErrorKind::InvalidData, why);
    let utf16 = |units: Vec<u16>| {
        String::from_utf16(&units)
            .map_err(|_| refused("it is damaged UTF-16 text; save it as UTF-8".to_owned()))
    };
    match bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes) {
        [0xff, 0xfe, rest @ ..] if rest.len().is_multiple_of(2) => {
            utf16(rest.as_chunks().0.iter().copied().map(u16::from_le_bytes).collect())
        }
        [0xfe, 0xff, rest @ ..] if rest.len().is_multiple_of(2) => {
            utf16(rest.as_chunks().0.iter().copied().map(u16::from_be_bytes).collect())
        }
        // UTF-16 without a byte-order mark reads as UTF-8 in which every other byte is zero.
        bytes if bytes.iter().take(64).any(|byte| *byte == 0) => Err(refused(
            "it is not text, or is UTF-16 without a byte order mark; save it as UTF-8".to_owned(),
        )),
        bytes => match std::str::from_utf8(bytes) {
            Ok(text) => Ok(text.to_owned()),
            Err(error) => {
                let line = 1 + bytes[..error.valid_up_to()].iter().filter(|b| **b == b'\n').count();
                Err(refused(format!("line {line} is not UTF-8 text; save it as UTF-8")))
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use super::decode;

    #[test]
    fn a_mark_is_not_part_of_the_text() {
        let text = "größe = 1\r\n";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [
            text.as_bytes().to_vec(),
            [b"\xef\xbb\xbf", text.as_bytes()].concat(),
            [b"\xff\xfe".to_vec(), little.clone()].concat(),
            [b"\xfe\xff".to_vec(), big].concat(),
        ] {
            assert_eq!(decode(&bytes).expect("text"), text);
        }
        assert!(decode(&little).expect_err("no mark").to_string().contains("UTF-16 without"));
    }

    #[test]
    fn another_code_page_is_refused_with_the_line() {
        let error = decode(b"a = 1\nname = \"gr\xfc\xdfe\"\n").expect_err("Windows-1252");
        assert!(error.to_string().contains("line 2 is not UTF-8"), "{error}");
        assert!(decode(b"\xff\xfea").is_err() && decode(b"\xff\xfe\x00\xd8").is_err());
    }
}
