//! Why a key in a token cannot be used, and what to do about it.

use cryptoki::error::{Error, RvError};

use crate::error::{CliError, ErrorKind};
use crate::output::{Detail, inline};

const PIN_SOURCES: &str = "add pin-source=FILE to the URI, set QUORATE_PKCS11_PIN, or run the command on a \
     terminal and enter the PIN there";

/// Text in the variants has passed [`inline`], and never quotes a value from the URI other than the module's path.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Pkcs11Error {
    #[error("the PKCS#11 URI is invalid: {0}")]
    Uri(String),
    #[error(
        "pin-value is not allowed in a PKCS#11 URI, because other users and the shell's history can see a command line"
    )]
    PinInUri,
    #[error("no PKCS#11 module is specified by an absolute path")]
    NoModule,
    #[error("cannot load the PKCS#11 module {path}: {why}")]
    Module { path: String, why: String },
    #[error("no token matches the URI; the module's tokens are: {0}")]
    NoToken(String),
    #[error("several tokens match the URI: {0}")]
    SeveralTokens(String),
    #[error("the token requires a PIN, and none was given")]
    NoPin,
    #[error("both pin-source and --password-file specify a PIN")]
    TwoPinFiles,
    #[error("cannot read the PIN file: {0}")]
    PinFile(String),
    #[error("the PIN is wrong{}", if *is_one_try_left { ", and one more wrong PIN locks the token" } else { "" })]
    PinIncorrect { is_one_try_left: bool },
    #[error("the token's PIN is locked")]
    PinLocked,
    #[error("the token's PIN has expired, or has not been set")]
    PinExpired,
    #[error("no private key in the token matches the URI")]
    NoKey,
    #[error("several private keys in the token match the URI")]
    SeveralKeys,
    #[error("the key is {0}, but quorate requires a secp256k1 key")]
    WrongCurve(&'static str),
    #[error("the token does not contain exactly one secp256k1 public key for this private key")]
    NoPublicKey,
    #[error(
        "the key requires a login for each signature (CKA_ALWAYS_AUTHENTICATE). Quorate can use such a key only if \
         the module supports C_SignUpdate for CKM_ECDSA, and this module does not"
    )]
    AlwaysAuthenticate,
    #[error(
        "the token's signature does not match the public key that is stored with the private key"
    )]
    BadSignature,
    #[error("the request was cancelled or rejected on the device")]
    Cancelled,
    #[error("the token reported an error: {0}")]
    Token(String),
}

impl Pkcs11Error {
    /// The kind of failure, its `reason` in the JSON output, and the hint.
    const fn explain(&self) -> (ErrorKind, &'static str, &'static str) {
        use ErrorKind::{Failed, Interrupted, Usage};
        match self {
            Self::Uri(_) => (
                Usage,
                "pkcs11_uri",
                "write it as 'pkcs11:token=LABEL;object=LABEL?module-path=FILE', including the quotes",
            ),
            Self::PinInUri => (Usage, "pin_in_uri", PIN_SOURCES),
            Self::NoModule | Self::Module { .. } => (
                Usage,
                "pkcs11_module",
                "specify the absolute path of the token's PKCS#11 library, with module-path=FILE in the URI or with \
                 QUORATE_PKCS11_MODULE",
            ),
            Self::NoToken(_) => {
                (Failed, "token_not_found", "connect the token, and check its label in the URI")
            }
            Self::SeveralTokens(_) => {
                (Usage, "token_ambiguous", "add token=LABEL or serial=NUMBER to the URI")
            }
            Self::NoPin | Self::PinFile(_) => (Usage, "pin_missing", PIN_SOURCES),
            Self::TwoPinFiles => (Usage, "pkcs11_uri", "omit one of them"),
            Self::PinIncorrect { .. } => (
                Failed,
                "pin_incorrect",
                "check the PIN before you retry, because a token locks after a few wrong attempts",
            ),
            Self::PinLocked => {
                (Failed, "pin_locked", "ask the token's security officer to reset the PIN")
            }
            Self::PinExpired => (Failed, "pin_expired", "set a new PIN with the token's own tools"),
            Self::NoKey => (
                Failed,
                "key_not_found",
                "check object= and id= in the URI; `pkcs11-tool --login --list-objects` lists the keys",
            ),
            Self::SeveralKeys => (Usage, "key_ambiguous", "add object=LABEL or id=%01 to the URI"),
            Self::WrongCurve(_) => (
                Failed,
                "wrong_curve",
                "generate a key with `pkcs11-tool --keypairgen --key-type EC:secp256k1`",
            ),
            Self::NoPublicKey => (
                Failed,
                "public_key_not_found",
                "store the public key in the token, with the id and label of the private key",
            ),
            Self::AlwaysAuthenticate => (
                Failed,
                "always_authenticate",
                "use a key without this attribute; each command logs in for one signature anyway",
            ),
            Self::BadSignature => (
                Failed,
                "bad_signature",
                "check that the public key with the private key's id belongs to that private key",
            ),
            Self::Cancelled => (Interrupted, "cancelled", "run the command again"),
            Self::Token(_) => (
                Failed,
                "pkcs11_error",
                "check that the key may sign with CKM_ECDSA, and look the error up in the token's manual",
            ),
        }
    }
}

/// An error of the module in one line. The library's own text for a return value is a paragraph of the standard.
pub fn describe(error: &Error) -> String {
    match error {
        Error::Pkcs11(value, function) => format!("C_{function:?} returned {value:?}"),
        Error::LibraryLoading(error) => inline(&error.to_string()),
        other => inline(&other.to_string()),
    }
}

impl From<Error> for Pkcs11Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Pkcs11(RvError::PinLocked, _) => Self::PinLocked,
            Error::Pkcs11(RvError::PinExpired | RvError::UserPinNotInitialized, _) => {
                Self::PinExpired
            }
            Error::Pkcs11(RvError::FunctionCanceled | RvError::FunctionRejected, _) => {
                Self::Cancelled
            }
            other => Self::Token(describe(&other)),
        }
    }
}

impl From<Pkcs11Error> for CliError {
    fn from(error: Pkcs11Error) -> Self {
        let (kind, reason, hint) = error.explain();
        Self::new(kind, error.to_string()).with(Detail::Reason(reason)).hint(hint)
    }
}
