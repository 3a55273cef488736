//! Fuzz harness for public keys and public key packages. A package is the public data of an MPC
//! key: the group public key and each share's public point. Packages and group keys must decode
//! only from their canonical encoding.

use strongroom_chains::{
    DevicePublicKey,
    frost::GroupKey,
    threshold::frost::{Taproot, participants, read_package, verifying_share},
};
use strongroom_domain::{Bytes, key::Protocol};
use strongroom_signer::dkls::DklsPublic;

/// Tries the input as each kind of package and key, and returns whether any accepted it.
pub(super) fn read(bytes: &[u8]) -> bool {
    let mut accepted = false;
    if let Ok(public) = read_package::<Taproot>(bytes) {
        assert_eq!(public.serialize().unwrap(), bytes);
        assert!(participants(&public).into_iter().all(|id| verifying_share(&public, id).is_ok()));
        accepted = true;
    }
    if let Ok(public) = DklsPublic::from_bytes(bytes) {
        assert_eq!(public.to_bytes().unwrap(), bytes);
        assert!(public.threshold() >= 2 && public.threshold() <= public.participants());
        accepted = true;
    }
    if let Ok(key) = GroupKey::from_bytes(bytes) {
        assert_eq!(key.to_bytes().as_slice(), bytes);
        accepted = true;
    }
    for protocol in Protocol::ALL {
        accepted |= DevicePublicKey::parse(protocol, &Bytes(bytes.to_vec())).is_ok();
    }
    accepted
}
