//! Finds fields in a JSON text.
//!
//! Executor and verifiers must find the same term in any bytes, or a node could swap an entry that is counted for one
//! that only a verifier takes. JSON libraries differ in depth, repeated names, surrogates and numbers, so each verifier
//! has this scanner. `vectors/fields.json` compares them.

use std::borrow::Cow;

use smallvec::SmallVec;

/// Which numbers the scanner finds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::state) enum Numbers {
    /// Those without fraction and exponent, which alone are terms.
    Whole,
    All,
}

/// A string without its quotes, a number, `true` or `false`, as it is written.
#[derive(Clone, Copy)]
pub(in crate::state) struct Scalar<'a> {
    pub(in crate::state) text: &'a str,
    pub(in crate::state) is_string: bool,
}

impl Scalar<'_> {
    pub(in crate::state) fn is_number(&self) -> bool {
        !self.is_string && !matches!(self.text, "true" | "false")
    }
}

/// Follows a scan. `depth` counts the objects and lists around a value, and `outer` those around its parent.
pub(in crate::state) trait Visitor<'a> {
    /// Meets the name of an object's member.
    fn meet_name(&mut self, outer: usize, name: &str);

    /// Meets the beginning of a list.
    fn meet_list(&mut self, _depth: usize) {}

    /// Meets the beginning of a list's item.
    fn meet_item(&mut self, _outer: usize) {}

    /// Meets a value that is no object or list; `None` for `null`, and for a number that the scan does not find.
    fn meet_scalar(&mut self, depth: usize, scalar: Option<Scalar<'a>>);
}

struct Scanner<'a> {
    text: &'a str,
    at: usize,
    numbers: Numbers,
}

impl<'a> Scanner<'a> {
    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn skip(&mut self, takes: impl Fn(u8) -> bool) -> usize {
        let count = self.text.as_bytes()[self.at..].iter().take_while(|byte| takes(**byte)).count();
        self.at += count;
        count
    }

    /// Passes one of these bytes, if it comes next.
    fn pass(&mut self, any: &[u8]) -> bool {
        let is_next = self.peek().is_some_and(|byte| any.contains(&byte));
        self.at += usize::from(is_next);
        is_next
    }

    /// The next byte that is no white space.
    fn next(&mut self) -> Option<u8> {
        self.skip(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
        self.peek()
    }

    fn take(&mut self, byte: u8) -> bool {
        self.next() == Some(byte) && self.pass(&[byte])
    }

    fn digits(&mut self) -> Option<()> {
        (self.skip(|byte| byte.is_ascii_digit()) > 0).then_some(())
    }

    /// A string as it stands between its quotes.
    fn string(&mut self) -> Option<&'a str> {
        self.take(b'"').then_some(())?;
        let start = self.at;
        loop {
            self.at += plain_length(&self.text.as_bytes()[self.at..]);
            if self.pass(b"\"") {
                return Some(&self.text[start..self.at - 1]);
            }
            let is_escape = self.pass(b"\\")
                && (self.pass(br#""\/bfnrt"#)
                    || (self.pass(b"u") && self.skip(|it| it.is_ascii_hexdigit()) >= 4));
            is_escape.then_some(())?;
        }
    }

    /// A value that is no object or list. The inner `None` stands for one that is no term.
    fn scalar(&mut self) -> Option<Option<&'a str>> {
        if self.next()? == b'"' {
            return self.string().map(Some);
        }
        let start = self.at;
        if let Some(word) =
            ["true", "false", "null"].into_iter().find(|it| self.text[start..].starts_with(it))
        {
            self.at += word.len();
            return Some(Some(word).filter(|word| *word != "null"));
        }
        self.pass(b"-");
        if !self.pass(b"0") {
            self.digits()?;
        }
        let whole = self.at;
        if self.pass(b".") {
            self.digits()?;
        }
        if self.pass(b"eE") {
            self.pass(b"+-");
            self.digits()?;
        }
        Some((self.at == whole || self.numbers == Numbers::All).then(|| &self.text[start..self.at]))
    }
}

/// How many bytes precede the first quote, backslash or control character. It tests eight bytes at once.
fn plain_length(bytes: &[u8]) -> usize {
    let each = |byte: u8| u64::from_le_bytes([byte; 8]);
    // The lowest bit of the result lies in the first byte below the limit.
    let below = |word: u64, limit: u8| word.wrapping_sub(each(limit)) & !word & each(0x80);
    let (words, rest) = bytes.as_chunks::<8>();
    for (index, word) in words.iter().copied().map(u64::from_le_bytes).enumerate() {
        let ends = below(word, b' ') | below(word ^ each(b'"'), 1) | below(word ^ each(b'\\'), 1);
        if ends != 0 {
            return 8 * index + ends.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + rest.iter().take_while(|byte| !matches!(byte, 0..b' ' | b'"' | b'\\')).count()
}

/// The content of a valid string. A surrogate without its other half becomes U+FFFD.
pub(in crate::state) fn unescaped(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') {
        return Cow::Borrowed(text);
    }
    let (mut units, mut rest) = (Vec::new(), text);
    while let Some((plain, escape)) = rest.split_once('\\') {
        let (unit, length) = match escape.as_bytes()[0] {
            b'u' => {
                (u16::from_str_radix(&escape[1..5], 16).expect("the scanner has checked it"), 5)
            }
            b'b' => (8, 1),
            b'f' => (12, 1),
            b'n' => (10, 1),
            b'r' => (13, 1),
            b't' => (9, 1),
            other => (other.into(), 1),
        };
        units.extend(plain.encode_utf16().chain([unit]));
        rest = &escape[length..];
    }
    units.extend(rest.encode_utf16());
    Cow::Owned(String::from_utf16_lossy(&units))
}

/// A field that a scan looks for.
struct Sought<'a, 'p> {
    path: SmallVec<&'p str, 4>,
    /// How many of the objects around the present value are on the path.
    on_path: usize,
    found: Option<&'a str>,
}

impl<'a> Visitor<'a> for Sought<'a, '_> {
    fn meet_name(&mut self, outer: usize, name: &str) {
        self.on_path = self.on_path.min(outer);
        if self.on_path == outer
            && self.path.get(outer).is_some_and(|wanted| unescaped(name) == *wanted)
        {
            (self.on_path, self.found) = (outer + 1, None);
        }
    }

    fn meet_scalar(&mut self, depth: usize, scalar: Option<Scalar<'a>>) {
        if self.on_path == depth && depth == self.path.len() {
            self.found = scalar.map(|scalar| scalar.text);
        }
    }
}

/// The term at each path of names with dots between them. A text that is no JSON has none. Of repeated names the last
/// counts.
pub(super) fn find<'a, 'p>(
    text: &'a [u8],
    paths: impl Iterator<Item = &'p str>,
    numbers: Numbers,
) -> SmallVec<Option<Cow<'a, str>>, 4> {
    let mut sought: SmallVec<Sought<'a, 'p>, 4> = paths
        .map(|path| Sought { path: path.split('.').collect(), on_path: 0, found: None })
        .collect();
    let is_json = !sought.is_empty() && scan(text, &mut sought, numbers).is_some();
    sought.iter().map(|field| field.found.filter(|_| is_json).map(unescaped)).collect()
}

/// Shows each name and each scalar to all fields. `None` if the text is no JSON.
pub(in crate::state) fn scan<'a>(
    text: &'a [u8],
    sought: &mut [impl Visitor<'a>],
    numbers: Numbers,
) -> Option<()> {
    let mut scanner = Scanner { text: str::from_utf8(text).ok()?, at: 0, numbers };
    // The bytes that close the objects and lists around the present value.
    let mut open = SmallVec::<u8, 16>::new();
    loop {
        if open.last() == Some(&b'}') {
            let name = scanner.string()?;
            scanner.take(b':').then_some(())?;
            sought.iter_mut().for_each(|field| field.meet_name(open.len() - 1, name));
        } else if !open.is_empty() {
            sought.iter_mut().for_each(|field| field.meet_item(open.len() - 1));
        }
        let end = [(b'{', b'}'), (b'[', b']')].into_iter().find(|(begin, _)| scanner.take(*begin));
        if end.is_some_and(|(begin, _)| begin == b'[') {
            sought.iter_mut().for_each(|field| field.meet_list(open.len()));
        }
        match end {
            Some((_, end)) if scanner.take(end) => {}
            Some((_, end)) => {
                open.push(end);
                continue;
            }
            None => {
                let is_string = scanner.peek() == Some(b'"');
                let scalar = scanner.scalar()?.map(|text| Scalar { text, is_string });
                sought.iter_mut().for_each(|field| field.meet_scalar(open.len(), scalar));
            }
        }
        while open.last().is_some_and(|end| scanner.take(*end)) {
            open.pop();
        }
        if open.is_empty() {
            return scanner.next().is_none().then_some(());
        }
        scanner.take(b',').then_some(())?;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn words_find_the_end_of_plain_text_where_bytes_do(bytes: Vec<u8>) {
            let end = bytes.iter().position(|byte| *byte < b' ' || b"\"\\".contains(byte));
            prop_assert_eq!(super::plain_length(&bytes), end.unwrap_or(bytes.len()));
        }
    }
}
