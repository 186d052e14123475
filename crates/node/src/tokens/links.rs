//! Links that sign a browser in once.
//!
//! A link has a random code in place of its token, because mail, chats and a browser's history keep links. The list
//! has only the code's hash, and the node signs the token when the code comes back.

use quorate_client::answers::operations::CreatedToken;
use quorate_crypto::hash::{Digest, sha256};
use serde::{Deserialize, Serialize};

use super::register::Content;
use super::{Claims, Grant, NewToken, Revoke, TokenError, Tokens, listed, now};

/// The state of a token's link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Link {
    /// It waits for the code with this hash.
    Unused(Digest),
    /// It gives no token any more.
    Spent,
}

/// The id of the valid token that waits for a code.
fn waiting_for(content: &Content, code: &str) -> Result<String, TokenError> {
    let (link, now) = (Some(Link::Unused(sha256(code.as_bytes()))), now());
    let found = content.tokens.iter().find(|(_, entry)| entry.link == link);
    let valid = found.filter(|(_, entry)| entry.revoked_at.is_none() && entry.expires_at > now);
    valid.map(|(id, _)| id.clone()).ok_or(TokenError::SpentLink)
}

impl Tokens {
    /// As [`Self::create`], but the answer has a link in place of the token.
    pub fn create_link(
        &self,
        new: NewToken,
        by: Option<&Grant>,
    ) -> Result<CreatedToken, TokenError> {
        let code = hex::encode(rand::random::<[u8; 16]>());
        let made = self.enter(new, by, Some(Link::Unused(sha256(code.as_bytes()))))?;
        // Browsers send a fragment to no server, so the code is in no proxy's log.
        let link = Some(format!("{}/#/sign-in/{code}", self.public_url));
        Ok(CreatedToken { token: String::new(), link, ..made })
    }

    /// Exchanges the code of a link for its token. The link is durably spent when this returns.
    pub fn sign_in(&self, code: &str) -> Result<CreatedToken, TokenError> {
        // Anybody can send a code, so a wrong one must not take the list's lock.
        waiting_for(&self.register.content(), code)?;
        self.register.change(now(), |content| {
            let (id, key) = (waiting_for(content, code)?, self.key(content)?);
            let entry = content.tokens.get_mut(&id).ok_or(TokenError::SpentLink)?;
            entry.link = Some(Link::Spent);
            let claims =
                Claims::new(entry.name.clone(), entry.role, entry.groups.clone(), entry.expires_at);
            let listed = listed(&id, entry);
            let token = Claims { jti: id, ..claims }.sign(&key.1);
            Ok(CreatedToken { token, link: None, listed })
        })
    }

    /// Revokes the token of a link or of a person for its holder. Other tokens may have several holders, so none of
    /// these ends them.
    pub fn sign_out(&self, grant: Grant) -> Result<Vec<String>, TokenError> {
        if let Some(person) = &grant.person {
            return self
                .register
                .change(now(), |content| content.sign_out(&grant.id, person.issued_at, now()));
        }
        if self.register.content().tokens.get(&grant.id).is_none_or(|entry| entry.link.is_none()) {
            let why =
                "this token was not issued through a link; revoke it with `quorate token revoke`";
            return Err(TokenError::Invalid(why.to_owned()));
        }
        self.revoke(&Revoke::Named(grant.id), false)
    }
}
