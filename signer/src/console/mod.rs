//! Commands that operators use at a signer's machine. Most of them can be used while the signer runs,
//! because they don't open its journal, and write to no file that the signer writes to.

pub(crate) mod address;
pub(crate) mod backup;
mod cosigner_key;
pub(crate) mod files;
pub(crate) mod offline;
mod proving;
pub(crate) mod restore;
pub(crate) mod sealing;
pub(crate) mod setup;
mod typing;
pub(crate) mod visit;

use std::{path::Path, time::SystemTime};

use strongroom_domain::{Digest, KeyId, SignerId, Timestamp, audit::Audited, key::ActiveKey};
use strongroom_keystore::KeyStores;
use strongroom_secrets::Sealer;
use strongroom_signer::{config::Config, follower::Pinned, identity::Identity, reading, unlocking};

use crate::Failure;

/// A signer's identity and log, opened by a command.
pub(crate) struct OpenedSigner {
    pub(crate) config: Config,
    pub(crate) identity: Identity,
    pub(crate) sealer: Sealer,
    pub(crate) stores: KeyStores,
    /// The state of the log's copy on this machine, which may lack the newest entries.
    pub(crate) audited: Audited,
}

impl OpenedSigner {
    /// Unlocks the signer's keys, and verifies its copy of the log. `read_genesis` reads the genesis that the
    /// operator pinned in the signer's folder.
    pub(crate) fn open(
        config: Config,
        read_genesis: fn(&Path) -> Result<Digest, Failure>,
    ) -> Result<Self, Failure> {
        let genesis = read_genesis(&config.data)?;
        let stores = config.key_stores()?;
        let (identity, sealer) = unlocking::unlock_now(&config, &stores)?;
        let pinned = Pinned {
            genesis,
            signer: SignerId(identity.signer()),
            identity_key: identity.identity_key(),
            witness_key: identity.witness_key(),
        };
        let audited = reading::read(&config.data, &pinned)?;
        Ok(Self { config, identity, sealer, stores, audited })
    }

    /// A key that signers have generated according to the log, even if it is in quarantine.
    pub(crate) fn active(&self, key: KeyId) -> Result<&ActiveKey, Failure> {
        let logged_key = self.audited.state().keys.get(&key);
        Ok(logged_key.ok_or("this signer's log doesn't contain that key")?.existing()?)
    }
}

/// The machine's clock.
pub(crate) fn now() -> Timestamp {
    SystemTime::now().into()
}
