//! A cosigner's key in an encrypted file. Only its words can restore it.

use std::path::Path;

use strongroom_secrets::{IfExists, SealError, Sealer, Secret, SecretText, hd::SeedPhrase};

use crate::{Failure, cosigner::Cosigner};

/// The file in the key's directory.
const FILE: &str = "offline-key.sealed";

const CONTEXT: &str = "strongroom/offline-key/v1";

/// Stores the key of these words encrypted in `directory`, which is created if missing. After a crash, remove the
/// directory and start again.
pub fn store_key(
    directory: &Path,
    passphrase: &Secret,
    mnemonic: &SeedPhrase,
) -> Result<Cosigner, SealError> {
    let sealer = Sealer::create(directory, passphrase)?;
    sealer.seal_file(
        &directory.join(FILE),
        CONTEXT,
        mnemonic.entropy().expose(),
        IfExists::Keep,
    )?;
    Ok(key_of(mnemonic))
}

pub fn open_key(directory: &Path, passphrase: &Secret) -> Result<Cosigner, Failure> {
    let sealer = Sealer::open(directory, passphrase)?;
    Ok(key_of(&SeedPhrase::from_entropy(&sealer.open_file(&directory.join(FILE), CONTEXT)?)?))
}

/// The BIP 39 passphrase is empty, so the words are enough to restore the key.
fn key_of(mnemonic: &SeedPhrase) -> Cosigner {
    Cosigner::from_seed(mnemonic.seed(&SecretText::new(String::new())))
}
