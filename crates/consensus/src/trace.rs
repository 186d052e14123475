//! Readable events: the rule that a transition follows, and a few words.

use std::fmt;

/// One readable event.
#[derive(Debug)]
pub struct Trace {
    /// Label of the rule in the text at the top of the protocol's module, for example `RBC-3`.
    pub line: &'static str,
    /// What happened.
    pub text: Text,
}

/// A few words. They are formatted only when somebody reads them.
pub struct Text(Box<dyn Fn() -> String + Send + Sync>);

impl Trace {
    /// A trace event. Few events are ever read, so only readers call `text`.
    pub fn new(line: &'static str, text: impl Fn() -> String + Send + Sync + 'static) -> Self {
        Self { line, text: Text(Box::new(text)) }
    }

    /// A trace event with a text that exists already.
    #[must_use]
    pub fn said(line: &'static str, text: String) -> Self {
        Self::new(line, move || text.clone())
    }
}

impl Text {
    /// Formats the words. `to_string` would copy them once more.
    #[must_use]
    pub fn words(&self) -> String {
        (self.0)()
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words())
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}
