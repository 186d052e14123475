//! Finds the tokens that expire soon.

use std::path::Path;

use quorate_ledger::encoding::ids::GroupId;

use super::register::{Content, Register};
use super::{TokenEntry, TokenError, Tokens, now, text_of};

const DAY: i64 = 24 * 3600;

/// How long before the end of a token the node warns at most, in seconds. That outlasts a holiday of its operator.
const NOTICE: i64 = 14 * DAY;

/// The valid tokens that expire soon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EndingTokens {
    /// How many they are.
    pub count: usize,
    /// The id of the one that expires first.
    pub first: String,
    /// When it does, in seconds since the Unix epoch.
    pub expires_at: i64,
}

impl EndingTokens {
    /// What is wrong. Every reader of a group sees this text, so it has no name of a token.
    #[must_use]
    pub fn message(&self) -> String {
        let Self { count, first, expires_at } = self;
        let (end, others) = (text_of(*expires_at).unwrap_or_default(), count - 1);
        let others =
            if others == 0 { String::new() } else { format!(", and {others} more soon after") };
        format!("the token {first} of this node expires at {end}{others}")
    }

    /// What to do.
    #[must_use]
    pub fn remedy(&self) -> String {
        format!(
            "give its user a new token, and then revoke this one: `quorate token revoke {}`",
            self.first
        )
    }
}

/// The token of a link, or for up to a day, is meant to end. Any other gets notice for a third of its life at most,
/// so that one which its user replaces every week does not warn all the time.
fn ends_soon(token: &TokenEntry, now: i64) -> bool {
    let (life, left) = (token.expires_at - token.created_at, token.expires_at - now);
    let is_valid = token.revoked_at.is_none() && !token.suspended && left > 0;
    is_valid && token.link.is_none() && life > DAY && left <= NOTICE.min(life / 3)
}

fn ending(content: &Content, group: Option<GroupId>, now: i64) -> Option<EndingTokens> {
    let group = group.map(|id| id.to_string());
    let serves = |token: &TokenEntry| {
        token.groups.is_empty() || group.as_ref().is_none_or(|id| token.groups.contains(id))
    };
    let all = content.tokens.iter().filter(|(_, token)| ends_soon(token, now) && serves(token));
    let (id, first) = all.clone().min_by_key(|(_, token)| token.expires_at)?;
    Some(EndingTokens { count: all.count(), first: id.clone(), expires_at: first.expires_at })
}

impl Tokens {
    /// The tokens that expire soon. With `group` only those for that group or for the whole node count.
    #[must_use]
    pub fn ending(&self, group: Option<GroupId>) -> Option<EndingTokens> {
        // `content` would log an error for a damaged file with each of these frequent calls.
        let content = self.register.look().unwrap_or_else(|_| self.register.last_content());
        ending(&content, group, now())
    }
}

/// The tokens of a data directory that expire soon. It needs no keystore.
///
/// # Errors
/// [`TokenError::File`].
pub fn ending_in(dir: &Path) -> Result<Option<EndingTokens>, TokenError> {
    Ok(ending(&Register::open(dir)?.last_content(), None, now()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tokens::{Claims, Role};

    #[test]
    fn a_lasting_token_warns_in_its_groups_from_its_notice_to_its_end() {
        let [own, other] = [1, 2].map(|n| GroupId(uuid::Uuid::from_u128(n)));
        let mut content = Content::default();
        for (id, days, groups) in
            [("year", 365, vec![own.to_string()]), ("week", 7, Vec::new()), ("day", 1, Vec::new())]
        {
            let claims = Claims::new(id.to_owned(), Role::Read, groups, days * DAY);
            content.tokens.insert(id.to_owned(), TokenEntry::of(&claims));
        }
        let first = |content: &Content, group, now| ending(content, group, now).map(|it| it.first);
        for (now, expected) in [
            (DAY - 1, None),
            (4 * DAY, None),
            (5 * DAY, Some("week")),
            (350 * DAY, None),
            (351 * DAY, Some("year")),
            (365 * DAY, None),
        ] {
            assert_eq!(first(&content, Some(own), now).as_deref(), expected, "day {}", now / DAY);
        }
        assert_eq!(first(&content, Some(other), 360 * DAY), None);
        assert_eq!(first(&content, None, 360 * DAY).as_deref(), Some("year"));
        content.revoke("year".to_owned(), 0);
        assert_eq!(first(&content, None, 360 * DAY), None);
    }
}
