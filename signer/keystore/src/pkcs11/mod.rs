//! Keys in a PKCS#11 token (an HSM or SoftHSM). They are generated and used there, and never leave
//! it. This module signs whatever its caller passes.
//!
//! All calls share one connection: a login with a pool of sessions. If a call fails because the
//! connection was lost, it is repeated with a new connection, so nobody must restart the program.
//! Only the creation of a key is never repeated, because the token may have created it although the
//! response was lost.
//!
//! A process can use only one token, because the library's state, its login and its `C_Finalize`
//! belong to the whole process (PKCS#11 2.40, section 5.4). A call of the library can't be
//! canceled, see [`TimedHsm`].

mod confinement;
mod connection;
mod error;
mod key;
mod keys;
mod pin;
mod reconnect;
mod timed;
mod wrapping;

use std::{
    path::PathBuf,
    sync::{
        Condvar, Mutex, MutexGuard, PoisonError, RwLock,
        atomic::{AtomicBool, Ordering},
    },
};

use cryptoki::{context::Pkcs11, session::Session};
use sha2::{Digest, Sha256};
use strongroom_secrets::{RefusedPin, Secret, SecretText, read_secret_text};
use uuid::Uuid;

use crate::HsmConfig;
use connection::Connection;
use error::AttemptError;
pub use error::HsmError;
pub use key::{HsmKey, KeyKind, WrappingKey};
use pin::Pin;
use reconnect::Restarts;
pub use timed::TimedHsm;

/// Whether this process has a token open.
static IS_OPEN: AtomicBool = AtomicBool::new(false);

/// Stands for a key's id in calls that don't search a key by its id.
const NO_ID: Uuid = Uuid::nil();
/// For a proof that only this program checks, so the challenge needn't be random.
const OWN_CHALLENGE: [u8; 32] = [0; 32];

/// Threads can share it by reference.
pub struct HsmToken {
    settings: HsmConfig,
    pin: Mutex<Pin>,
    refused_pin: RefusedPin,
    module: Pkcs11,
    connection: RwLock<ConnectionState>,
    /// How many more sessions may be used now.
    free_sessions: Mutex<usize>,
    session_freed: Condvar,
    /// Held while an object is created in the token, after a check that its id or label is unused.
    creating: Mutex<()>,
    /// Limits how often the library is initialized again for calls that fail.
    restarts: Mutex<Restarts>,
}

/// The connection, and how often it was replaced. The number prevents two threads from replacing
/// the same broken connection.
struct ConnectionState {
    generation: u64,
    state: State,
}

enum State {
    Up(Connection),
    Down,
    /// Trying it again could lock the token.
    PinRefused,
}

impl HsmToken {
    /// Loads the library without using the token, which could hang. Each use of the token tries to log in, with a new
    /// PIN if its file was changed. The file `refused_pin` remembers a refused PIN over restarts.
    ///
    /// So a signer can start without its token. It may have other keys, and it is a witness. If a
    /// supervisor restarted it again and again, a wrong PIN would lock the token.
    pub fn without_login(settings: HsmConfig, refused_pin: PathBuf) -> Result<Self, HsmError> {
        let refused_pin = RefusedPin::new(refused_pin, &settings.label);
        let pin = Pin::read(&settings.pin_file, &refused_pin)?;
        if IS_OPEN.swap(true, Ordering::SeqCst) {
            return Err(HsmError::SecondToken);
        }
        let module = Pkcs11::new(&settings.module).map_err(|source| {
            IS_OPEN.store(false, Ordering::SeqCst);
            HsmError::Module { path: settings.module.clone(), what: source.to_string() }
        })?;
        Ok(Self {
            free_sessions: Mutex::new(settings.sessions.get()),
            settings,
            pin: Mutex::new(pin),
            refused_pin,
            module,
            connection: RwLock::new(ConnectionState { generation: 0, state: State::Down }),
            session_freed: Condvar::new(),
            creating: Mutex::new(()),
            restarts: Mutex::default(),
        })
    }

    pub fn label(&self) -> &str {
        &self.settings.label
    }

    /// The manufacturer, model and firmware that the token reported at the last login. `None` while it isn't connected.
    /// Never waits for the token.
    pub fn description(&self) -> Option<String> {
        match &self.connection.try_read().ok()?.state {
            State::Up(connection) => Some(connection.description.clone()),
            State::Down | State::PinRefused => None,
        }
    }

    /// Generates a key that can't leave the token. Fails if the token has a key with this id. It
    /// isn't repeated if the response is lost, so use an id from the log, and ask
    /// [`HsmToken::public_key`] after [`HsmError::KeyExists`].
    pub fn generate(&self, kind: KeyKind, id: Uuid, label: &str) -> Result<HsmKey, HsmError> {
        let key = self.create(id, &|connection, _session| {
            keys::generate(&self.module, connection.slot(), kind, id, label)
        })?;
        self.prove(&key, &OWN_CHALLENGE)?;
        Ok(key)
    }

    /// The public key for the private key with this id. Fails unless the private key has this kind,
    /// was generated in a token, can't leave it, and matches the public key.
    pub fn public_key(&self, kind: KeyKind, id: Uuid) -> Result<HsmKey, HsmError> {
        let key = self.run(id, &|_, session| keys::public_key(session, id, kind))?;
        self.prove(&key, &OWN_CHALLENGE)?;
        Ok(key)
    }

    /// Signs a challenge, to check that the token has the key and uses it correctly. The signed
    /// bytes are `SHA-256("strongroom/key-possession/v1" ‖ id ‖ challenge)`, which can't be the
    /// digest of a transaction.
    pub fn prove(&self, key: &HsmKey, challenge: &[u8; 32]) -> Result<Vec<u8>, HsmError> {
        self.sign(key, &possession_digest(key.id, challenge))
    }

    /// Generates an AES-256 key that encrypts key shares on disk. The label must be unused.
    pub fn create_wrapping_key(&self, label: &str) -> Result<WrappingKey, HsmError> {
        let created = self.create(NO_ID, &|connection, _session| {
            wrapping::generate(&self.module, connection.slot(), label)
        });
        created.map_err(|error| no_wrapping_key(error, label))
    }

    /// The only wrapping key with this label. Never generates one, because old shares don't open
    /// with a new key.
    pub fn wrapping_key(&self, label: &str) -> Result<WrappingKey, HsmError> {
        let key = self.run(NO_ID, &|_, session| wrapping::find(session, label));
        key.map_err(|error| no_wrapping_key(error, label))
    }

    /// Destroys the wrapping keys with this label. Succeeds if there is none.
    pub(crate) fn destroy_wrapping_key(&self, label: &str) -> Result<(), HsmError> {
        self.run(NO_ID, &|connection, _| wrapping::destroy(&self.module, connection.slot(), label))
    }

    /// Encrypts a secret with a wrapping key. `aad` is authenticated but not stored. The result is
    /// 45 bytes longer than the secret, and was decrypted once as a test.
    pub fn seal(
        &self,
        key: &WrappingKey,
        aad: &[u8],
        secret: &Secret,
    ) -> Result<Vec<u8>, HsmError> {
        self.run(key.id, &|connection, session| {
            let handle = connection.handle(key.id, || wrapping::handle_of(session, key.id))?;
            wrapping::seal(session, handle, key.id, aad, secret)
        })
    }

    /// Decrypts what [`HsmToken::seal`] returned for the same key and `aad`. [`HsmError::Unopened`]
    /// means that the data or `aad` is wrong. All other errors are problems of the token.
    pub fn unseal(&self, key: &WrappingKey, aad: &[u8], sealed: &[u8]) -> Result<Secret, HsmError> {
        self.run(key.id, &|connection, session| {
            let handle = connection.handle(key.id, || wrapping::handle_of(session, key.id))?;
            wrapping::open(session, handle, key.id, aad, sealed)
        })
    }

    /// Uses each idle session, and closes those that don't work any more.
    pub(super) fn keep_alive(&self) -> Result<(), HsmError> {
        self.run(NO_ID, &|connection, _| {
            connection.close_broken_sessions();
            connection.probe(&self.module).map_err(AttemptError::call("C_GetTokenInfo"))
        })
    }

    /// Checks that the token responds. Reconnects if it was unavailable.
    pub fn probe(&self) -> Result<(), HsmError> {
        self.run(NO_ID, &|connection, session| {
            session.get_session_info().map_err(AttemptError::call("C_GetSessionInfo"))?;
            connection.probe(&self.module).map_err(AttemptError::call("C_GetTokenInfo"))
        })
    }

    /// Signs a digest of 32 bytes for ECDSA, or the message for Ed25519 and RSA-PSS. Returns a
    /// verified signature: `r ‖ s` with low s for ECDSA, 64 bytes for Ed25519, 256 for RSA. The
    /// caller must have done all checks of the signer.
    pub fn sign(&self, key: &HsmKey, message: &[u8]) -> Result<Vec<u8>, HsmError> {
        let kind = key.kind();
        let raw = self.run(key.id, &|connection, session| {
            let handle = connection.handle(key.id, || keys::private_key(session, key.id, kind))?;
            session.sign(&kind.signing(), handle, message).map_err(AttemptError::call("C_Sign"))
        })?;
        key::normalize_signature(&key.public, message, raw)
            .ok_or(HsmError::WrongSignature { id: key.id })
    }

    /// Creates one object at a time, and never repeats the call.
    fn create<T>(&self, id: Uuid, call: &Call<'_, T>) -> Result<T, HsmError> {
        let _one_at_a_time = self.creating.lock().unwrap_or_else(PoisonError::into_inner);
        self.probe()?;
        self.attempt(call).map_err(|(_, error)| error.into_error(id, &self.settings.label))
    }

    /// Runs a call that may be repeated.
    fn run<T>(&self, id: Uuid, call: &Call<'_, T>) -> Result<T, HsmError> {
        let ran = match self.repeated(call) {
            // Unknown error codes may come from the library's state, and some libraries only find
            // new or repaired keys after they are initialized again.
            Err(
                AttemptError::Absent
                | AttemptError::Call { .. }
                | AttemptError::Final(HsmError::KeyUnfit { .. }),
            ) if self.disconnect_to_restart() => self.repeated(call),
            other => other,
        };
        ran.map_err(|error| error.into_error(id, &self.settings.label))
    }

    /// Repeats a failed call once, if the connection was replaced.
    fn repeated<T>(&self, call: &Call<'_, T>) -> Result<T, AttemptError> {
        let (generation, error) = match self.attempt(call) {
            Ok(response) => return Ok(response),
            Err(failed) => failed,
        };
        if !self.is_worth_repeating(generation, &error)? {
            return Err(error);
        }
        self.attempt(call).map_err(|(_, error)| error)
    }

    /// Whether the connection caused the error. If so, it has been replaced.
    fn is_worth_repeating(&self, generation: u64, error: &AttemptError) -> Result<bool, HsmError> {
        let is_lost = match error {
            AttemptError::Final(_) => return Ok(false),
            AttemptError::Absent => !self.is_alive(),
            AttemptError::Down => true,
            AttemptError::PinRefused => {
                let pin = self.pin();
                // Another call has logged in with a new PIN meanwhile, or this one will.
                !pin.refused
                    || (pin.was_modified(&self.settings.pin_file)
                        && read_secret_text(&self.settings.pin_file).is_ok())
            }
            AttemptError::Call { lost, .. } => *lost,
        };
        if is_lost {
            self.reconnect(generation)?;
        }
        Ok(is_lost)
    }

    /// Whether there is a connection whose token responds.
    fn is_alive(&self) -> bool {
        let current = self.connection.read().unwrap_or_else(PoisonError::into_inner);
        matches!(&current.state, State::Up(connection) if connection.probe(&self.module).is_ok())
    }

    /// Runs a call once, with a session of the pool. After an error the session is closed.
    fn attempt<T>(&self, call: &Call<'_, T>) -> Result<T, (u64, AttemptError)> {
        let _permit = self.permit();
        let current = self.connection.read().unwrap_or_else(PoisonError::into_inner);
        let result = match &current.state {
            State::Up(connection) => connection.session(&self.module).and_then(|session| {
                let response = call(connection, &session)?;
                connection.give_back(session);
                Ok(response)
            }),
            State::Down => Err(AttemptError::Down),
            State::PinRefused => Err(AttemptError::PinRefused),
        };
        result.map_err(|error| (current.generation, error))
    }

    /// Logs in, unless the token has already refused this PIN. Remembers a refused PIN.
    fn log_in(
        &self,
        pin: &mut Pin,
        connect: impl FnOnce(&SecretText) -> Result<Connection, HsmError>,
    ) -> Result<Connection, HsmError> {
        if pin.refused {
            return Err(HsmError::PinRefused);
        }
        let connected = connect(&pin.text);
        if connected.is_ok() {
            self.refused_pin.forget();
        } else if matches!(connected, Err(HsmError::PinRefused)) {
            pin.refused = true;
            if let Err(error) = self.refused_pin.remember(&pin.text) {
                tracing::error!(%error, "the next start will try the refused PIN again: correct its file");
            }
        }
        connected
    }

    fn pin(&self) -> MutexGuard<'_, Pin> {
        self.pin.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn permit(&self) -> Permit<'_> {
        let free = self.free_sessions.lock().unwrap_or_else(PoisonError::into_inner);
        let mut free = self
            .session_freed
            .wait_while(free, |free| *free == 0)
            .unwrap_or_else(PoisonError::into_inner);
        *free = free.saturating_sub(1);
        Permit(self)
    }
}

/// Uses a session. May run several times.
type Call<'a, T> = dyn Fn(&Connection, &Session) -> Result<T, AttemptError> + 'a;

/// Permission to use one session.
struct Permit<'a>(&'a HsmToken);

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let mut free = self.0.free_sessions.lock().unwrap_or_else(PoisonError::into_inner);
        *free = free.saturating_add(1);
        self.0.session_freed.notify_one();
    }
}

impl Drop for HsmToken {
    fn drop(&mut self) {
        // Sessions are closed first, because after `C_Finalize` another session may have the same
        // number.
        self.connection.write().unwrap_or_else(PoisonError::into_inner).state = State::Down;
        let _ = self.module.clone().finalize();
        IS_OPEN.store(false, Ordering::SeqCst);
    }
}

/// Wrapping keys are searched by label, so the error must name the label instead of an id.
fn no_wrapping_key(error: HsmError, label: &str) -> HsmError {
    if let HsmError::KeyMissing { .. } = error {
        HsmError::NoWrappingKey { label: label.to_owned() }
    } else {
        error
    }
}

/// The bytes that [`HsmToken::prove`] signs.
pub fn possession_digest(id: Uuid, challenge: &[u8; 32]) -> [u8; 32] {
    Sha256::new()
        .chain_update(b"strongroom/key-possession/v1")
        .chain_update(id.as_bytes())
        .chain_update(challenge)
        .finalize()
        .into()
}

#[cfg(test)]
mod tests;
