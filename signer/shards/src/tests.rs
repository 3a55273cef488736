//! Tests backups of a key share, which is split among security officers by verifiable secret
//! sharing. Each officer holds one *shard* as a 24-word mnemonic, and the public *commitment* lets
//! each shard be verified on its own.
//!
//! Any threshold of shards must rebuild the share. Too few, foreign or mistyped shards must be
//! refused.

use std::collections::BTreeSet;

use proptest::prelude::*;
use strongroom_domain::{Bytes, key::Protocol};
use strongroom_secrets::{
    Secret, SecretText,
    hd::{SeedPhrase, SeedPhraseError},
};
use strongroom_testkit::repetitions;

use super::*;

const PROTOCOLS: [Protocol; 2] = [Protocol::FrostSecp256k1Tr, Protocol::FrostEd25519];

/// Forces `bytes` into a nonzero scalar below both curves' orders, in either byte order.
fn scalar(bytes: [u8; 32]) -> Secret {
    let mut bytes = bytes;
    (bytes[0], bytes[31], bytes[16]) = (0, 0, 1);
    Secret::new(bytes.to_vec())
}

/// Returns the mnemonics of the officers numbered `who` (from 1), as they would type them in.
fn mnemonics_of(split: &Split, who: &[u16]) -> BackupShards {
    let shard = |number: &u16| (*number, split.shards[usize::from(*number) - 1].to_text());
    who.iter().map(shard).collect()
}

/// Generates the number of officers, the threshold, and a large enough subset of the officers.
fn choice() -> impl Strategy<Value = (u16, u16, BTreeSet<u16>)> {
    (2_u16..=10).prop_flat_map(|officers| {
        (2..=officers).prop_flat_map(move |threshold| {
            let min = usize::from(threshold);
            let who = proptest::collection::btree_set(1..=officers, min..=usize::from(officers));
            (Just(officers), Just(threshold), who)
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn any_threshold_of_shards_rebuilds_the_share_and_fewer_do_not(
        secret in any::<[u8; 32]>(),
        (officers, threshold, who) in choice(),
    ) {
        let secret = scalar(secret);
        for protocol in PROTOCOLS {
            let split = split(protocol, &secret, officers, threshold).unwrap();
            prop_assert_eq!(split.commitment.len(), usize::from(threshold));
            let who: Vec<u16> = who.iter().copied().collect();
            let rebuilt = rebuild(protocol, &split.commitment, &mnemonics_of(&split, &who)).unwrap();
            prop_assert!(rebuilt == secret);
            let few = usize::from(threshold) - 1;
            let refusal = rebuild(protocol, &split.commitment, &mnemonics_of(&split, &who[..few])).err();
            let needed = usize::from(threshold);
            prop_assert_eq!(refusal, Some(BackupError::TooFew { actual: few, needed }));
        }
    }
}

proptest! {
    // Few cases, because a refusal takes half a second: it tries all other words to locate a typo.
    #![proptest_config(ProptestConfig::with_cases(repetitions::part_or_all(2, 16)))]

    #[test]
    fn a_shard_of_another_backup_or_officer_is_refused(
        first in any::<[u8; 32]>(),
        second in any::<[u8; 32]>(),
    ) {
        let protocol = Protocol::FrostSecp256k1Tr;
        // Mix in a shard of another share, then one from a second split of the same share. These
        // two cases cover any backup of another epoch, key or signer.
        let ours = split(protocol, &scalar(first), 3, 2).unwrap();
        for other in [scalar(second), scalar(first)] {
            let other = split(protocol, &other, 3, 2).unwrap();
            let mut shards = mnemonics_of(&ours, &[1]);
            shards.extend(mnemonics_of(&other, &[2]));
            let refusal = rebuild(protocol, &ours.commitment, &shards).err();
            prop_assert_eq!(refusal, Some(BackupError::Foreign { number: 2, wrong_word: None }));
        }
        // Officer 1's shard, presented as officer 2's.
        let swapped = mnemonics_of(&ours, &[1]).remove(&1).unwrap();
        let refusal = check(protocol, &ours.commitment, 2, &swapped).err();
        prop_assert_eq!(refusal, Some(BackupError::Foreign { number: 2, wrong_word: None }));
    }
}

#[test]
fn a_changed_word_is_refused_and_located() {
    let protocol = Protocol::FrostSecp256k1Tr;
    let split = split(protocol, &scalar([9; 32]), 3, 2).unwrap();
    let right = split.shards[1].to_text();
    let mut checksums = BTreeSet::new();
    for (place, other) in [(0, "zoo"), (7, "abandon"), (23, "zebra"), (4, "strongroom")] {
        let mut words: Vec<&str> = right.expose().split(' ').collect();
        words[place] = other;
        let mut shards = mnemonics_of(&split, &[1]);
        shards.insert(2, SecretText::new(words.join(" ")));
        let refusal = rebuild(protocol, &split.commitment, &shards).err().unwrap();
        if let BackupError::Mnemonic { source, .. } = &refusal {
            checksums.insert(source.to_string());
        }
        let (BackupError::Mnemonic { number: 2, wrong_word: named, .. }
        | BackupError::Foreign { number: 2, wrong_word: named }) = refusal
        else {
            panic!("{refusal}");
        };
        assert_eq!(named, Some(place + 1));
    }
    assert!(checksums.contains(&SeedPhraseError::Unknown(5).to_string()));
}

/// Searches for a variant of shard 1 that differs only in word 3 and still has a valid checksum.
fn same_checksum(split: &Split) -> Option<SecretText> {
    let last = |text: &SecretText| text.expose().rsplit(' ').next().unwrap().to_owned();
    let right = split.shards[0].to_text();
    let entropy = split.shards[0].entropy();
    // Word 3 holds bits 22 to 32. The last word holds the checksum, so it must stay the same.
    (1_u32..1 << 11).find_map(|change| {
        let mut bytes = entropy.expose().to_vec();
        for (byte, flip) in bytes[1..5].iter_mut().zip((change << 7).to_be_bytes()) {
            *byte ^= flip;
        }
        let words = SeedPhrase::from_entropy(&Secret::new(bytes)).unwrap().to_text();
        (last(&words) == last(&right)).then_some(words)
    })
}

/// One in 256 wrong words passes the BIP 39 checksum. The commitment still catches it.
#[test]
fn a_wrong_word_with_a_valid_checksum_is_refused_and_located() {
    let protocol = Protocol::FrostSecp256k1Tr;
    // Shards are random and may have no such variant, so try several splits.
    let (split, text) = (0..9)
        .find_map(|_| {
            let split = split(protocol, &scalar([3; 32]), 2, 2).unwrap();
            let text = same_checksum(&split)?;
            Some((split, text))
        })
        .unwrap();
    assert!(SeedPhrase::parse(&text).is_ok());
    let refusal = check(protocol, &split.commitment, 1, &text).err();
    assert_eq!(refusal, Some(BackupError::Foreign { number: 1, wrong_word: Some(3) }));
}

#[test]
fn a_backup_needs_at_least_two_officers() {
    let secret = scalar([1; 32]);
    for (officers, threshold) in [(3, 1), (3, 0), (2, 3), (11, 2), (1, 1), (0, 0)] {
        let refusal = split(Protocol::FrostSecp256k1Tr, &secret, officers, threshold).err();
        assert_eq!(refusal, Some(BackupError::Parameters { officers, threshold }));
    }
}

#[test]
fn only_mpc_keys_are_backed_up_in_shards() {
    for protocol in Protocol::ALL {
        let refusal = split(protocol, &scalar([1; 32]), 3, 2).err();
        let is_mpc = matches!(protocol.scheme(), strongroom_domain::key::KeyScheme::Threshold);
        let wanted = if is_mpc { None } else { Some(BackupError::Protocol(protocol)) };
        assert_eq!(refusal, wanted);
    }
}

#[test]
fn a_malformed_commitment_is_refused() {
    let protocol = Protocol::FrostSecp256k1Tr;
    let split = split(protocol, &scalar([5; 32]), 2, 2).unwrap();
    let shards = mnemonics_of(&split, &[1, 2]);
    let mut wrong = split.commitment.clone();
    wrong[1] = Bytes(vec![2; 32]);
    assert_eq!(rebuild(protocol, &wrong, &shards).err(), Some(BackupError::Commitment));
    assert!(rebuild(protocol, &[], &shards).is_err());
    // The same points in another order commit to another share.
    let swapped = [split.commitment[1].clone(), split.commitment[0].clone()];
    assert!(rebuild(protocol, &swapped, &shards).is_err());
}
