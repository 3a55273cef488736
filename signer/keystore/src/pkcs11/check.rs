//! Tries out an HSM before any ceremony, for `strongroom-signer hsm check`.
//!
//! Each trial generates a throwaway key exactly as a ceremony would, uses it, and destroys it. If
//! the process is killed meanwhile, a key whose label starts with `strongroom-check` remains.

use std::time::{Duration, Instant};

use cryptoki::object::ObjectClass;
use strongroom_domain::key::Waivers;
use strongroom_secrets::Secret;
use uuid::Uuid;

use super::{
    HsmError, HsmToken, KeyKind, SELF_TEST_CHALLENGE,
    error::{AttemptError, CallTarget},
    keys,
};

/// The result of a successful trial.
#[derive(Debug)]
pub struct HsmTrial {
    /// The checks that had to be waived, because the HSM's key fails them.
    pub waivers: Waivers,
    /// How long it took to generate and test the key.
    pub generation: Duration,
    /// How long it took to sign, or to seal, once.
    pub operation: Duration,
}

impl HsmToken {
    /// Generates a signing key of this kind, signs with it, and destroys it.
    ///
    /// # Errors
    ///
    /// [`HsmError::Unsupported`] if the HSM lacks a mechanism or the curve.
    pub fn try_signing(&self, kind: KeyKind) -> Result<HsmTrial, HsmError> {
        let id = Uuid::new_v4();
        trial(
            |waivers| self.generate(kind, id, "strongroom-check", waivers),
            |key| self.prove(key, &SELF_TEST_CHALLENGE).map(drop),
            || self.destroy_pair(id),
        )
    }

    /// Generates a wrapping key, seals a secret with it, and destroys it.
    ///
    /// # Errors
    ///
    /// [`HsmError::Unsupported`] if the HSM lacks AES-GCM.
    pub fn try_sealing(&self) -> Result<HsmTrial, HsmError> {
        let label = format!("strongroom-check-{:016x}", rand::random::<u64>());
        trial(
            |waivers| self.generate_wrapping_key(&label, waivers),
            |key| self.seal(key, b"check", &Secret::new(vec![1; 32])).map(drop),
            || self.destroy_wrapping_key(&label),
        )
    }

    /// Destroys a trial's key pair. This stays private, because no signer may destroy a wallet's
    /// key.
    fn destroy_pair(&self, id: Uuid) -> Result<(), HsmError> {
        self.run(CallTarget::Key(id), &|connection, _| {
            let session = connection.writable_session(&self.module)?;
            for class in [ObjectClass::PRIVATE_KEY, ObjectClass::PUBLIC_KEY] {
                match keys::only(&session, id, class) {
                    Err(AttemptError::Absent) => {}
                    found => session
                        .destroy_object(found?)
                        .map_err(AttemptError::call("C_DestroyObject"))?,
                }
            }
            Ok(())
        })
    }
}

/// Generates a key, first without waivers and then with those that it needs, and uses it.
fn trial<K>(
    generate: impl Fn(&Waivers) -> Result<K, HsmError>,
    operate: impl Fn(&K) -> Result<(), HsmError>,
    destroy: impl FnOnce() -> Result<(), HsmError>,
) -> Result<HsmTrial, HsmError> {
    let mut waivers = Waivers::new();
    let mut started = Instant::now();
    let key = match generate(&waivers) {
        Err(HsmError::NeedsWaivers { waivers: needed, .. }) => {
            waivers = needed;
            started = Instant::now();
            generate(&waivers)
        }
        other => other,
    }?;
    let generation = started.elapsed();
    // The first use also looks the key up, so only the second is timed.
    let operation = operate(&key).and_then(|()| {
        let started = Instant::now();
        operate(&key).map(|()| started.elapsed())
    });
    destroy()?;
    Ok(HsmTrial { waivers, generation, operation: operation? })
}
