//! Splits Rust source into tokens, as far as a reader of paths needs them.

/// A token. Comments, white space, lifetimes and literals of characters make none.
#[derive(PartialEq, Eq, Debug)]
pub enum Token<'a> {
    /// A name, a keyword or a number.
    Word(&'a str),
    /// `::`, or one other sign.
    Sign(&'a str),
    /// What a string literal has between its quotes.
    Text(&'a str),
    /// An opening bracket, and all up to its closing one.
    Group(char, Vec<Token<'a>>),
}

/// Takes tokens from `rest` up to its end, or to the bracket that closes the present group.
pub fn tokens<'a>(rest: &mut &'a str) -> Vec<Token<'a>> {
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    let mut found = Vec::new();
    loop {
        *rest = rest.trim_start();
        let Some(first) = rest.chars().next() else { return found };
        let (text, second) = (*rest, first.len_utf8());
        *rest = &text[second..];
        match first {
            '/' if rest.starts_with('/') => *rest = rest.split_once('\n').unwrap_or_default().1,
            '/' if rest.starts_with('*') => *rest = after_comment(&rest[1..]),
            '(' | '[' | '{' => found.push(Token::Group(first, tokens(rest))),
            ')' | ']' | '}' => return found,
            '"' => found.push(Token::Text(quoted(rest, '"'))),
            '\'' if rest.starts_with('\\') || rest.chars().nth(1) == Some('\'') => {
                quoted(rest, '\'');
            }
            '\'' => *rest = rest.trim_start_matches(is_letter),
            _ if is_letter(first) => {
                let word;
                (word, *rest) = text.split_at(text.find(|c| !is_letter(c)).unwrap_or(text.len()));
                found.push(raw_string(word, rest).map_or(Token::Word(word), Token::Text));
            }
            _ => {
                let sign;
                (sign, *rest) = text.split_at(if text.starts_with("::") { 2 } else { second });
                found.push(Token::Sign(sign));
            }
        }
    }
}

/// What follows the block comment in which `rest` begins. Such comments nest.
fn after_comment(rest: &str) -> &str {
    let (comment, after) = rest.split_once("*/").expect("a comment ends");
    comment.matches("/*").fold(after, |after, _| after_comment(after))
}

/// Takes a literal from `rest`, up to the first `quote` that is not escaped.
fn quoted<'a>(rest: &mut &'a str, quote: char) -> &'a str {
    let mut escaped = false;
    let end = rest.find(|c| {
        let ends = c == quote && !escaped;
        escaped = c == '\\' && !escaped;
        ends
    });
    let (literal, after) = rest.split_at(end.expect("a literal ends"));
    *rest = &after[1..];
    literal
}

/// Takes a raw string from `rest`, if `word` is the prefix of one.
fn raw_string<'a>(word: &str, rest: &mut &'a str) -> Option<&'a str> {
    let (hashes, after) = rest.split_at(rest.len() - rest.trim_start_matches('#').len());
    let after = after.strip_prefix('"').filter(|_| matches!(word, "r" | "br" | "cr"))?;
    let literal;
    (literal, *rest) = after.split_once(&format!("\"{hashes}")).expect("a literal ends");
    Some(literal)
}
