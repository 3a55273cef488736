//! Decodes public key packages and public keys and checks that each has one encoding. A public key
//! package has the public data of an MPC key: the public key, and a point for each share.

use strongroom_chains::{
    DevicePublicKey,
    frost::GroupKey,
    threshold::frost::{Taproot, participants, read_package, verifying_share},
};
use strongroom_domain::{Bytes, key::Protocol};
use strongroom_signer::dkls::DklsPublic;

pub(super) fn read(bytes: &[u8]) -> bool {
    let mut taken = false;
    if let Ok(public) = read_package::<Taproot>(bytes) {
        assert_eq!(public.serialize().unwrap(), bytes);
        assert!(participants(&public).into_iter().all(|id| verifying_share(&public, id).is_ok()));
        taken = true;
    }
    if let Ok(public) = DklsPublic::from_bytes(bytes) {
        assert_eq!(public.to_bytes().unwrap(), bytes);
        assert!(public.threshold() >= 2 && public.threshold() <= public.participants());
        taken = true;
    }
    if let Ok(key) = GroupKey::from_bytes(bytes) {
        assert_eq!(key.to_bytes().as_slice(), bytes);
        taken = true;
    }
    for protocol in Protocol::ALL {
        taken |= DevicePublicKey::parse(protocol, &Bytes(bytes.to_vec())).is_ok();
    }
    taken
}
