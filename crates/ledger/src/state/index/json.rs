//! Finds a field in a JSON text.
//!
//! Executor and verifiers must find the same term in any bytes, or a node could swap an entry that is counted for one
//! that only a verifier takes. JSON libraries differ in depth, repeated names, surrogates and numbers, so each verifier
//! has this scanner. `vectors/fields.json` compares them.

use std::borrow::Cow;

use smallvec::SmallVec;

struct Scanner<'a> {
    text: &'a str,
    at: usize,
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
            self.skip(|byte| byte >= b' ' && byte != b'"' && byte != b'\\');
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
        Some((self.at == whole).then(|| &self.text[start..whole]))
    }
}

/// The content of a valid string. A surrogate without its other half becomes U+FFFD.
fn unescaped(text: &str) -> Cow<'_, str> {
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

/// The term at a path of names with dots between them. `None` also if the text is no JSON. Of repeated names the last
/// counts.
pub(super) fn find<'a>(text: &'a str, path: &str) -> Option<Cow<'a, str>> {
    let path: SmallVec<[&str; 4]> = path.split('.').collect();
    let (mut scanner, mut found) = (Scanner { text, at: 0 }, None);
    // The bytes that close the objects and lists around the present value, and how many of these are on the path.
    let (mut open, mut on_path) = (SmallVec::<[u8; 16]>::new(), 0);
    loop {
        if open.last() == Some(&b'}') {
            let (name, outer) = (scanner.string()?, open.len() - 1);
            scanner.take(b':').then_some(())?;
            on_path = on_path.min(outer);
            if on_path == outer && path.get(outer).is_some_and(|wanted| unescaped(name) == *wanted)
            {
                (on_path, found) = (outer + 1, None);
            }
        }
        let end = [(b'{', b'}'), (b'[', b']')].into_iter().find(|(begin, _)| scanner.take(*begin));
        match end {
            Some((_, end)) if scanner.take(end) => {}
            Some((_, end)) => {
                open.push(end);
                continue;
            }
            None if on_path == open.len() && on_path == path.len() => found = scanner.scalar()?,
            None => drop(scanner.scalar()?),
        }
        while open.last().is_some_and(|end| scanner.take(*end)) {
            open.pop();
        }
        if open.is_empty() {
            return found.filter(|_| scanner.next().is_none()).map(unescaped);
        }
        scanner.take(b',').then_some(())?;
    }
}
