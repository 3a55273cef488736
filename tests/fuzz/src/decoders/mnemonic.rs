//! Fuzz harness for the BIP 39 mnemonic of a backup shard. A parsed mnemonic must survive a round
//! trip, and only the original shard may verify against the backup's commitment.

use std::sync::LazyLock;

use strongroom_domain::key::Protocol;
use strongroom_secrets::{Secret, SecretText, hd::SeedPhrase};
use strongroom_shards::{BackupShards, Split, check, rebuild, split};

const PROTOCOL: Protocol = Protocol::FrostSecp256k1Tr;

/// A valid 2-of-3 backup.
static SPLIT: LazyLock<Split> =
    LazyLock::new(|| split(PROTOCOL, &Secret::new(vec![7; 32]), 3, 2).unwrap());

/// If the first byte is below 32, the rest is a patch to a valid shard's mnemonic. Otherwise the
/// whole input is the mnemonic.
pub(super) fn read(bytes: &[u8]) -> bool {
    let Some((how, rest)) = bytes.split_first() else { return false };
    let original = SPLIT.shards[0].to_text();
    let bytes =
        if *how < 32 { super::patched(original.expose().as_bytes(), rest) } else { bytes.to_vec() };
    let Ok(text) = String::from_utf8(bytes) else { return false };
    let text = SecretText::new(text);
    let Ok(mnemonic) = SeedPhrase::parse(&text) else { return false };
    let normalized = mnemonic.to_text();
    assert_eq!(
        SeedPhrase::parse(&normalized).ok().unwrap().entropy().expose(),
        mnemonic.entropy().expose()
    );
    if *how < 32 {
        let same = normalized.expose() == original.expose();
        assert_eq!(check(PROTOCOL, &SPLIT.commitment, 1, &text).is_ok(), same);
        let shards = BackupShards::from([(1, text), (2, SPLIT.shards[1].to_text())]);
        assert_eq!(rebuild(PROTOCOL, &SPLIT.commitment, &shards).is_ok(), same);
    }
    true
}
