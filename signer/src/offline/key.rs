//! Stores a standalone multisig cosigner's key in a passphrase-encrypted file, for the
//! `strongroom-signer multisig` commands. The mnemonic is the key's only backup.

use std::path::Path;

use strongroom_secrets::{IfExists, SealError, Sealer, Secret, SecretText, hd::SeedPhrase};

use crate::{BoxError, cosigner::Cosigner};

/// The key file's name within its directory.
const FILE: &str = "offline-key.sealed";

/// The encryption context of [`FILE`].
const CONTEXT: &str = "strongroom/offline-key/v1";

/// Encrypts the mnemonic's entropy into `directory`, which is created if missing, and returns its
/// key.
///
/// This isn't atomic: after a crash, remove the directory and start again.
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
    Ok(derive_key(mnemonic))
}

/// Decrypts the key that [`store_key`] wrote to `directory`.
pub fn open_key(directory: &Path, passphrase: &Secret) -> Result<Cosigner, BoxError> {
    let sealer = Sealer::open(directory, passphrase)?;
    Ok(derive_key(&SeedPhrase::from_entropy(&sealer.open_file(&directory.join(FILE), CONTEXT)?)?))
}

/// Derives the key with an empty BIP 39 passphrase, so that the mnemonic alone restores it.
fn derive_key(mnemonic: &SeedPhrase) -> Cosigner {
    Cosigner::from_seed(mnemonic.seed(&SecretText::new(String::new())))
}
