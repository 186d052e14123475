//! Where the PIN of a token comes from. No error repeats a PIN, or a path that may be a PIN in the wrong place.

use std::path::Path;

use cryptoki::types::AuthPin;
use quorate_node::config::Secret;
use quorate_node::keystore::{KeystoreError, password_in};

use super::{Pkcs11Error, Result};
use crate::commands::keys;

const VARIABLE: &str = "QUORATE_PKCS11_PIN";

/// The PIN in a file, or else in the environment.
pub fn configured(
    pin_source: Option<&Path>,
    password_file: Option<&Path>,
) -> Result<Option<AuthPin>> {
    let pin = match (pin_source, password_file) {
        (Some(_), Some(_)) => return Err(Pkcs11Error::TwoPinFiles),
        (Some(file), None) | (None, Some(file)) => password_in(file).map_err(|error| {
            Pkcs11Error::PinFile(match error {
                KeystoreError::PasswordFile { why, .. } => why,
                _ => "it is not a text file".to_owned(),
            })
        })?,
        (None, None) => Secret::password(&std::env::var(VARIABLE).unwrap_or_default(), None),
    };
    // A token would count an empty PIN as a wrong one.
    Ok(Some(pin.expose()).filter(|pin| !pin.is_empty()).map(AuthPin::from))
}

/// Asks for the PIN on the terminal, without echo.
pub fn ask(token: &str) -> Result<AuthPin> {
    if !keys::has_terminal() {
        return Err(Pkcs11Error::NoPin);
    }
    let answer = keys::ask(&format!("PIN of the token {token}: "));
    answer.map(AuthPin::from).map_err(|_| Pkcs11Error::NoPin)
}
