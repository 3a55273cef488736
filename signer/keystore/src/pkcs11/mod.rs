//! Generates and uses non-exportable keys in an HSM (or SoftHSM) through PKCS#11, which calls the
//! device a *token*. This module enforces no policy: it signs whatever its caller passes.
//!
//! All calls share one *connection*: a login with a pool of sessions. A call that fails because the
//! connection was lost is retried on a new one, so the service recovers without a restart. Only key
//! generation is never retried, because the HSM may have created the key although the response was
//! lost.
//!
//! A process can use only one token, because the library's state, its login and `C_Finalize` are
//! process-wide (PKCS#11 2.40, section 5.4). Library calls can't be canceled, so use [`TimedHsm`]
//! for timeouts.

mod check;
mod confinement;
mod connection;
mod error;
mod generation;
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
use strongroom_domain::key::{Waiver, Waivers};
use strongroom_secrets::{RefusedPin, Secret, SecretText, read_secret_text};
use uuid::Uuid;

use crate::HsmConfig;
pub use check::HsmTrial;
use connection::Connection;
pub use error::HsmError;
use error::{AttemptError, CallTarget};
pub use key::{HsmKey, KeyKind, WrappingKey};
use pin::Pin;
use reconnect::Restarts;
pub use timed::TimedHsm;

/// Whether this process has a token open.
static IS_OPEN: AtomicBool = AtomicBool::new(false);

/// The challenge for local self-tests. Only this process checks the proof, so it needn't be random.
const SELF_TEST_CHALLENGE: [u8; 32] = [0; 32];

/// A PKCS#11 token that logs in on demand and reconnects automatically.
///
/// It can be shared between threads. Its methods block without a timeout: see [`TimedHsm`].
pub struct HsmToken {
    settings: HsmConfig,
    pin: Mutex<Pin>,
    /// The on-disk record of a refused PIN, which survives restarts.
    refused_pin: RefusedPin,
    module: Pkcs11,
    connection: RwLock<ConnectionState>,
    /// Together with `session_freed`, a semaphore that limits concurrent sessions.
    free_sessions: Mutex<usize>,
    session_freed: Condvar,
    /// Serializes key generation, so that checking an ID or label and creating the key are atomic.
    creating: Mutex<()>,
    /// Rate-limits reinitializing the library after failed calls.
    restarts: Mutex<Restarts>,
}

/// The current connection, and how often it has been replaced. The generation keeps two threads
/// from both replacing the same broken connection.
struct ConnectionState {
    generation: u64,
    state: State,
}

enum State {
    Up(Connection),
    Down,
    /// The HSM refused the PIN, and retrying it could lock the HSM.
    PinRefused,
}

impl HsmToken {
    /// Loads the library and reads the PIN, without contacting the HSM, which could hang.
    ///
    /// Login happens on use, and rereads the PIN file if it has changed. The file `refused_pin`
    /// records a refused PIN across restarts.
    ///
    /// This lets a signer start without its HSM: it may hold other keys, and it still has to cosign
    /// log checkpoints as a witness. It also avoids a restart loop, in which a wrong PIN would lock
    /// the HSM.
    ///
    /// # Errors
    ///
    /// Fails if the PIN file or the library can't be loaded, or with [`HsmError::SecondToken`] if
    /// this process already has a token open.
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
        if !settings.sealing_waivers.is_empty() {
            let waivers = Waiver::list(&settings.sealing_waivers);
            tracing::warn!(waivers, "sealing keys in the HSM are exempt from some checks");
        }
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

    /// Returns the token's configured label.
    pub fn label(&self) -> &str {
        &self.settings.label
    }

    /// Returns the guarantees that sealing keys in this HSM may lack.
    pub const fn sealing_waivers(&self) -> &Waivers {
        &self.settings.sealing_waivers
    }

    /// Returns the manufacturer, model and firmware that the HSM reported at the last login, or
    /// `None` while it is disconnected. This never blocks.
    pub fn description(&self) -> Option<String> {
        match &self.connection.try_read().ok()?.state {
            State::Up(connection) => Some(connection.description.clone()),
            State::Down | State::PinRefused => None,
        }
    }

    /// Generates a signing key, and tests it with a signature. It is non-exportable unless `waivers`
    /// say otherwise. A key that fails its checks is destroyed.
    ///
    /// # Errors
    ///
    /// [`HsmError::KeyExists`] if `id` is taken. Generation is not retried if the response is lost,
    /// so take `id` from the event log, and recover from this error by calling
    /// [`HsmToken::public_key`].
    pub fn generate(
        &self,
        kind: KeyKind,
        id: Uuid,
        label: &str,
        waivers: &Waivers,
    ) -> Result<HsmKey, HsmError> {
        self.create(CallTarget::Key(id), &|session| {
            generation::generate(session, kind, id, label, waivers)
        })
    }

    /// Looks up the key with this ID, and returns it with its public key.
    ///
    /// # Errors
    ///
    /// Fails unless the private key is of this `kind`, was generated in an HSM, is not exportable,
    /// and matches the public key. `waivers` exempt it from some of these checks.
    pub fn public_key(
        &self,
        kind: KeyKind,
        id: Uuid,
        waivers: &Waivers,
    ) -> Result<HsmKey, HsmError> {
        let key = self
            .run(CallTarget::Key(id), &|_, session| keys::public_key(session, id, kind, waivers))?;
        self.prove(&key, &SELF_TEST_CHALLENGE)?;
        Ok(key)
    }

    /// Signs a challenge, to prove that the HSM holds the key and signs correctly with it.
    ///
    /// The signed bytes are `SHA-256("strongroom/key-possession/v1" ‖ id ‖ challenge)`, which can't
    /// be a transaction digest.
    pub fn prove(&self, key: &HsmKey, challenge: &[u8; 32]) -> Result<Vec<u8>, HsmError> {
        self.sign(key, &possession_digest(key.id, challenge))
    }

    /// Generates an AES-256 key for encrypting key shares at rest.
    ///
    /// # Errors
    ///
    /// [`HsmError::WrappingKeyExists`] if the label is taken.
    pub fn create_wrapping_key(&self, label: &str) -> Result<WrappingKey, HsmError> {
        self.generate_wrapping_key(label, &self.settings.sealing_waivers)
    }

    fn generate_wrapping_key(
        &self,
        label: &str,
        waivers: &Waivers,
    ) -> Result<WrappingKey, HsmError> {
        self.create(CallTarget::WrappingKey(label), &|session| {
            wrapping::generate(session, label, waivers)
        })
    }

    /// Finds the only wrapping key with this label.
    ///
    /// # Errors
    ///
    /// [`HsmError::NoWrappingKey`] if there is none. A missing key is never generated, because a
    /// new one couldn't decrypt the existing shares.
    pub fn wrapping_key(&self, label: &str) -> Result<WrappingKey, HsmError> {
        let waivers = &self.settings.sealing_waivers;
        self.run(CallTarget::WrappingKey(label), &|_, session| {
            wrapping::find(session, label, waivers)
        })
    }

    /// Destroys all wrapping keys with this label. Succeeds if there are none.
    pub(crate) fn destroy_wrapping_key(&self, label: &str) -> Result<(), HsmError> {
        self.run(CallTarget::WrappingKey(label), &|connection, _| {
            wrapping::destroy(&connection.writable_session(&self.module)?, label)
        })
    }

    /// Encrypts a secret with a wrapping key (AES-GCM), and verifies that the result decrypts.
    ///
    /// `aad` is authenticated but not stored. The result is 45 bytes longer than the secret, or 49
    /// if the HSM chooses a 16-byte nonce.
    pub fn seal(
        &self,
        key: &WrappingKey,
        aad: &[u8],
        secret: &Secret,
    ) -> Result<Vec<u8>, HsmError> {
        self.run(CallTarget::Key(key.id), &|connection, session| {
            let handle =
                connection.handle(key.id, &key.waivers, || wrapping::handle_of(session, key))?;
            wrapping::seal(session, handle, key.id, aad, secret)
        })
    }

    /// Decrypts the output of [`HsmToken::seal`] for the same key and `aad`.
    ///
    /// # Errors
    ///
    /// [`HsmError::DecryptionFailed`] if the data or `aad` is wrong, and
    /// [`HsmError::SealedWithOtherKey`] if the data names another key. All other errors are
    /// problems with the HSM.
    pub fn unseal(&self, key: &WrappingKey, aad: &[u8], sealed: &[u8]) -> Result<Secret, HsmError> {
        self.run(CallTarget::Key(key.id), &|connection, session| {
            let handle =
                connection.handle(key.id, &key.waivers, || wrapping::handle_of(session, key))?;
            wrapping::open(session, handle, key.id, aad, sealed)
        })
    }

    /// Pings each idle session to keep it alive, and closes those that fail.
    pub(super) fn keep_alive(&self) -> Result<(), HsmError> {
        self.run(CallTarget::Token, &|connection, _| {
            connection.close_broken_sessions();
            connection.probe(&self.module).map_err(AttemptError::call("C_GetTokenInfo"))
        })
    }

    /// Checks that the HSM responds, reconnecting if necessary.
    pub fn probe(&self) -> Result<(), HsmError> {
        self.run(CallTarget::Token, &|connection, session| {
            session.get_session_info().map_err(AttemptError::call("C_GetSessionInfo"))?;
            connection.probe(&self.module).map_err(AttemptError::call("C_GetTokenInfo"))
        })
    }

    /// Signs `message`, which is a 32-byte digest for ECDSA, and the message itself for Ed25519 and
    /// RSA-PSS. The caller must already have done all of the signer's checks.
    ///
    /// Returns a verified signature: `r ‖ s` with low s for ECDSA, 64 bytes for Ed25519, and 256
    /// bytes for RSA.
    pub fn sign(&self, key: &HsmKey, message: &[u8]) -> Result<Vec<u8>, HsmError> {
        self.run(CallTarget::Key(key.id), &|connection, session| {
            let find = || keys::private_key(session, key.id, key.kind(), &key.waivers);
            keys::sign(session, connection.handle(key.id, &key.waivers, find)?, key, message)
        })
    }

    /// Runs a call that creates an object, in a read-write session. Such calls are serialized and
    /// never retried.
    fn create<T>(
        &self,
        target: CallTarget<'_>,
        call: &dyn Fn(&Session) -> Result<T, AttemptError>,
    ) -> Result<T, HsmError> {
        let _one_at_a_time = self.creating.lock().unwrap_or_else(PoisonError::into_inner);
        self.probe()?;
        self.attempt(&|connection, _| call(&connection.writable_session(&self.module)?))
            .map_err(|(_, error)| error.into_error(target, &self.settings.label))
    }

    /// Runs an idempotent call, reconnecting or reinitializing the library and retrying if that may
    /// help. `target` is used only in errors.
    fn run<T>(&self, target: CallTarget<'_>, call: &Call<'_, T>) -> Result<T, HsmError> {
        let ran = match self.with_retry(call) {
            // Unrecognized error codes may stem from the library's state, and some libraries find
            // new or repaired keys only after reinitialization.
            Err(
                AttemptError::Absent
                | AttemptError::Call { .. }
                | AttemptError::Final(
                    HsmError::KeyUnfit { .. }
                    | HsmError::WrappingKeyIdInvalid { .. }
                    | HsmError::NeedsWaivers { .. },
                ),
            ) if self.disconnect_to_restart() => self.with_retry(call),
            other => other,
        };
        ran.map_err(|error| error.into_error(target, &self.settings.label))
    }

    /// Runs a call, and retries it once if it failed because of the connection.
    fn with_retry<T>(&self, call: &Call<'_, T>) -> Result<T, AttemptError> {
        let (generation, error) = match self.attempt(call) {
            Ok(response) => return Ok(response),
            Err(failed) => failed,
        };
        if !self.reconnect_if_lost(generation, &error)? {
            return Err(error);
        }
        self.attempt(call).map_err(|(_, error)| error)
    }

    /// Replaces the connection if it may have caused `error`, and returns whether a retry is
    /// worthwhile.
    fn reconnect_if_lost(&self, generation: u64, error: &AttemptError) -> Result<bool, HsmError> {
        let is_lost = match error {
            AttemptError::Final(_) => return Ok(false),
            AttemptError::Absent => !self.is_alive(),
            AttemptError::Down => true,
            AttemptError::PinRefused => {
                let pin = self.pin();
                // Retry if another call has since logged in with a new PIN, or this one can.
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

    /// Returns `true` if there is a connection and its token responds.
    fn is_alive(&self) -> bool {
        let current = self.connection.read().unwrap_or_else(PoisonError::into_inner);
        matches!(&current.state, State::Up(connection) if connection.probe(&self.module).is_ok())
    }

    /// Runs a call once on a pooled session, which is closed if the call fails. An error carries
    /// the generation of the connection that was used.
    fn attempt<T>(&self, call: &Call<'_, T>) -> Result<T, (u64, AttemptError)> {
        let _permit = self.permit();
        let current = self.connection.read().unwrap_or_else(PoisonError::into_inner);
        let result = match &current.state {
            State::Up(connection) => connection.session(&self.module).and_then(|session| {
                let response = call(connection, &session)?;
                connection.return_to_pool(session);
                Ok(response)
            }),
            State::Down => Err(AttemptError::Down),
            State::PinRefused => Err(AttemptError::PinRefused),
        };
        result.map_err(|error| (current.generation, error))
    }

    /// Logs in through `connect`, unless the HSM has already refused this PIN. Records a refusal on
    /// disk.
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
                tracing::error!(%error, "a restart will retry the refused PIN: fix the PIN file");
            }
        }
        connected
    }

    fn pin(&self) -> MutexGuard<'_, Pin> {
        self.pin.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Blocks until fewer than the configured number of sessions are in use.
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

/// An operation on a session. It may be run more than once.
type Call<'a, T> = dyn Fn(&Connection, &Session) -> Result<T, AttemptError> + 'a;

/// A semaphore permit for one session, released on drop.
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
        // Close sessions first, because after `C_Finalize` their handles may be reused for other
        // sessions.
        self.connection.write().unwrap_or_else(PoisonError::into_inner).state = State::Down;
        let _ = self.module.clone().finalize();
        IS_OPEN.store(false, Ordering::SeqCst);
    }
}

/// Returns the digest that [`HsmToken::prove`] signs.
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
