//! Rebuilds an MPC key from its backups, in two steps of Shamir interpolation.
//!
//! Each signer's key share was split into *shards*, which security officers hold. A *recovery
//! sheet* has the public data of one such backup. The shards rebuild each share, and the shares
//! rebuild the key.

use frost_core::{
    Ciphersuite, Identifier, SigningKey, VerifyingKey,
    keys::{self, KeyPackage, SigningShare, VerifyingShare},
};
use strongroom_shards::{rebuild, typing};

use crate::{BoxError, sheets::Wallet};

/// Fails unless there are enough sheets to rebuild the key.
pub(crate) fn check_enough_sheets(wallet: &Wallet) -> Result<(), BoxError> {
    let (actual, needed) = (wallet.sheets.len(), wallet.threshold);
    if actual < usize::from(needed) {
        let advice = "add --sheet for another participant's backup";
        return Err(format!("too few shares: {actual} of {needed}; {advice}").into());
    }
    Ok(())
}

/// Reads each sheet's shards from standard input, and returns the private key. Fails unless it
/// belongs to the wallet's public key.
pub(crate) fn from_shards<C: Ciphersuite>(wallet: &Wallet) -> Result<SigningKey<C>, BoxError> {
    check_enough_sheets(wallet)?;
    let public_key = VerifyingKey::<C>::deserialize(wallet.public_key.as_slice());
    let public_key =
        public_key.map_err(|_point| "a sheet was altered: its public key is invalid")?;
    let mut packages = Vec::new();
    for sheet in &wallet.sheets {
        let name =
            format!("share {} of key {}, epoch {}", sheet.participant, sheet.key, sheet.epoch);
        let shards =
            typing::shards(sheet.protocol, &sheet.commitment, &format!("Rebuilding {name}."))
                .map_err(|error| format!("{name}: {error}"))?;
        let share = rebuild(sheet.protocol, &sheet.commitment, &shards)?;
        let invalid = |error: frost_core::Error<C>| format!("{name}: {error}");
        let share = SigningShare::<C>::deserialize(share.expose()).map_err(invalid)?;
        let identifier = Identifier::<C>::try_from(sheet.participant).map_err(invalid)?;
        let point = VerifyingShare::from(share);
        packages.push(KeyPackage::new(identifier, share, point, public_key, wallet.threshold));
    }
    let key = keys::reconstruct(&packages).ok();
    let mismatch = "the shares don't rebuild the sheets' public key: a sheet was altered. Use other \
                    copies of the sheets";
    Ok(key.filter(|key| VerifyingKey::from(key) == public_key).ok_or(mismatch)?)
}
