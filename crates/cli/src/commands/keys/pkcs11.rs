//! Signs with a secp256k1 key in a PKCS#11 token, such as a hardware security module.

mod error;
mod objects;
mod pin;
mod uri;

use std::path::Path;

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::session::{Session, UserType};
use cryptoki::slot::{Slot, TokenInfo};
use cryptoki::types::AuthPin;
use quorate_crypto::hash::Digest;
use quorate_crypto::member::{MemberPublicKey, MemberSignature};

use self::error::Pkcs11Error;
use self::objects::KeyPair;
use self::uri::Uri;
pub use self::uri::{is_uri, reject_pin_in};
use crate::output::{inline, print_note};

type Result<T, E = Pkcs11Error> = std::result::Result<T, E>;

/// Number of token labels that an error lists. A module can have hundreds of slots.
const MAX_LISTED_TOKENS: usize = 8;

/// A key in a token to which the user is logged in.
pub struct TokenKey {
    pair: KeyPair,
    login: Login,
}

/// The fields are dropped in this order, so the session closes before its module is finalized.
struct Login {
    session: Session,
    module: Module,
    slot: Slot,
    /// `None` if the token has its own PIN pad, or requires no login.
    pin: Option<AuthPin>,
}

/// A loaded and initialized module.
struct Module(Pkcs11);

impl TokenKey {
    /// Logs in to the token that a URI selects, and finds the key. It submits the PIN once, and to one token only.
    pub fn open(uri: &Path, password_file: Option<&Path>) -> Result<Self> {
        let uri = Uri::read(uri)?;
        let pin = pin::configured(uri.pin_source.as_deref(), password_file)?;
        let module = Module::load(&uri.module()?)?;
        let (slot, token) = module.token(&uri)?;
        let login = Login::open(module, slot, &token, pin)?;
        Ok(Self { pair: KeyPair::find(&login.session, &uri)?, login })
    }

    pub const fn public(&self) -> MemberPublicKey {
        self.pair.public
    }

    /// Signs a digest with `CKM_ECDSA`, and verifies the result.
    pub fn sign(&self, digest: &Digest) -> Result<MemberSignature> {
        let signature = if self.pair.always_authenticate {
            self.sign_after_login(digest)?
        } else {
            self.login.session.sign(&Mechanism::Ecdsa, self.pair.private, &digest.0)?
        };
        MemberSignature::from_external(&self.pair.public, digest, &signature)
            .map_err(|_| Pkcs11Error::BadSignature)
    }

    /// The login must come between `C_SignInit` and the data. `Session::sign` has no step there, and `cryptoki` has no
    /// other call of `C_Sign`, so this uses the multi-part calls, which not every module allows for `CKM_ECDSA`.
    fn sign_after_login(&self, digest: &Digest) -> Result<Vec<u8>> {
        let session = &self.login.session;
        session.sign_init(&Mechanism::Ecdsa, self.pair.private)?;
        self.login.submit_pin(UserType::ContextSpecific)?;
        session.sign_update(&digest.0).and_then(|()| session.sign_final()).map_err(|error| {
            match error {
                Error::NullFunctionPointer
                | Error::Pkcs11(
                    RvError::OperationNotInitialized
                    | RvError::FunctionNotSupported
                    | RvError::MechanismInvalid,
                    _,
                ) => Pkcs11Error::AlwaysAuthenticate,
                other => other.into(),
            }
        })
    }
}

impl Login {
    fn open(module: Module, slot: Slot, token: &TokenInfo, pin: Option<AuthPin>) -> Result<Self> {
        if token.user_pin_locked() {
            return Err(Pkcs11Error::PinLocked);
        }
        if token.user_pin_final_try() {
            print_note("warning: one more wrong PIN locks this token");
        }
        let session = module.0.open_ro_session(slot)?;
        let mut login = Self { session, module, slot, pin };
        if login.pin.is_none() {
            if !token.login_required() {
                return Ok(login);
            }
            let label = inline(token.label());
            if token.protected_authentication_path() {
                print_note(&format!("enter the PIN on the device of the token {label}"));
            } else {
                login.pin = Some(pin::ask(&label)?);
            }
        }
        login.submit_pin(UserType::User)?;
        Ok(login)
    }

    fn submit_pin(&self, user: UserType) -> Result<()> {
        match self.session.login(user, self.pin.as_ref()) {
            Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(()),
            Err(Error::Pkcs11(
                RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange,
                _,
            )) => Err(match self.module.0.get_token_info(self.slot) {
                Ok(token) if token.user_pin_locked() => Pkcs11Error::PinLocked,
                token => Pkcs11Error::PinIncorrect {
                    is_one_try_left: token.is_ok_and(|token| token.user_pin_final_try()),
                },
            }),
            Err(error) => Err(error.into()),
        }
    }
}

impl Module {
    fn load(path: &Path) -> Result<Self> {
        let unusable = |error: Error| Pkcs11Error::Module {
            path: inline(&path.to_string_lossy()),
            why: error::describe(&error),
        };
        let library = Pkcs11::new(path).map_err(unusable)?;
        let arguments = CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK);
        library.initialize(arguments).map_err(unusable)?;
        Ok(Self(library))
    }

    /// The only token that matches a URI.
    fn token(&self, uri: &Uri) -> Result<(Slot, TokenInfo)> {
        let library = self.0.get_library_info()?;
        let (mut matching, mut others) = (Vec::new(), Vec::new());
        for slot in self.0.get_slots_with_token()? {
            let token = match self.0.get_token_info(slot) {
                Ok(token) if token.token_initialized() => token,
                // An unrelated card in another reader must not hide the token.
                Ok(_)
                | Err(Error::Pkcs11(RvError::TokenNotRecognized | RvError::TokenNotPresent, _)) => {
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            let reader = self.0.get_slot_info(slot)?;
            let is_match = uri.matches(&[
                ("token", token.label()),
                ("manufacturer", token.manufacturer_id()),
                ("model", token.model()),
                ("serial", token.serial_number()),
                ("slot-id", slot.id().to_string().as_str()),
                ("slot-description", reader.slot_description()),
                ("slot-manufacturer", reader.manufacturer_id()),
                ("library-manufacturer", library.manufacturer_id()),
                ("library-description", library.library_description()),
                ("library-version", library.library_version().to_string().as_str()),
            ]);
            let list = if is_match { &mut matching } else { &mut others };
            list.push((slot, token));
        }
        match matching.len() {
            0 => Err(Pkcs11Error::NoToken(listed(&others))),
            1 => Ok(matching.remove(0)),
            _ => Err(Pkcs11Error::SeveralTokens(listed(&matching))),
        }
    }
}

impl Drop for Module {
    fn drop(&mut self) {
        // `cryptoki` unloads the library without `C_Finalize`, which would leave the module's threads without their code.
        let _ = self.0.clone().finalize();
    }
}

fn listed(tokens: &[(Slot, TokenInfo)]) -> String {
    let name = |(_, token): &(Slot, TokenInfo)| {
        inline(&format!("{} (serial {})", token.label(), token.serial_number()))
    };
    let mut names = Vec::from_iter(tokens.iter().take(MAX_LISTED_TOKENS).map(name));
    if tokens.len() > names.len() {
        names.push(format!("and {} more", tokens.len() - names.len()));
    }
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}
