//! Dual control for an air-gapped signer: any two of its *custodians* can unlock it together.
//!
//! A random passphrase encrypts the signer's files. For each pair of custodians, the signer's data
//! directory (`home`) holds a copy of it, encrypted (*sealed*) under the combination of their two
//! personal passphrases. The `strongroom-signer` commands for air-gapped signers call this module.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use sha2::{Digest as _, Sha256};
use strongroom_domain::UserId;
use strongroom_secrets::{
    DATA_KEY, IfExists, KeySource, Reseal, SealError, Sealer, Secret, encode_random_key,
    is_random_key, sync_directory,
};
use thiserror::Error;

use crate::{journal::JournalError, signing_history::SigningHistory};

const CURRENT_DIRECTORY: &str = "custodians";
/// The staging directory for new copies of the passphrase. It is renamed to [`CURRENT_DIRECTORY`]
/// once all are written.
const NEXT_DIRECTORY: &str = "custodians.new";
/// Holds the previous custodians' copies until they are removed.
const PREVIOUS_DIRECTORY: &str = "custodians.old";
const COPY_FILE: &str = "passphrase.sealed";
const SEALING_CONTEXT: &str = "strongroom/offline-signer/v1";

/// The minimum length of a custodian's passphrase.
const MIN_PASSPHRASE_BYTES: usize = 12;
/// Limited because sealing each pair's copy takes a second, and 8 custodians make 28 pairs.
const MAX_CUSTODIANS: usize = 8;

/// The reason why custodians could not be set up, or could not unlock the signer.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum CustodianError {
    /// There are too few or too many custodians.
    #[error("an air-gapped signer needs 2 to {MAX_CUSTODIANS} custodians, but {0} were named")]
    Count(usize),
    /// The same user was given as both members of a pair.
    #[error("custodian {0} was named twice: two different users must unlock an offline signer")]
    Twice(UserId),
    /// This custodian's passphrase is too short.
    #[error(
        "the passphrase of custodian {0} is too short: use at least {MIN_PASSPHRASE_BYTES} \
        characters"
    )]
    Short(UserId),
    /// This custodian's passphrase isn't ASCII, so its encoding could vary between hosts.
    #[error(
        "the passphrase of custodian {0} must be ASCII, without umlauts or accents, because other \
        hosts may encode those differently"
    )]
    NotAscii(UserId),
    /// There is no copy of the passphrase for this pair of users.
    #[error("{0} and {1} are not custodians of this signer")]
    Unknown(UserId, UserId),
    /// Encryption or decryption failed, for example because a passphrase is wrong.
    #[error("this signer can't be unlocked: {0}")]
    Seal(#[from] SealError),
    /// A file system operation failed.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The signer's journal could not be opened and locked.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// A custodian together with their personal passphrase.
pub struct Custodian {
    /// The custodian's user ID.
    pub id: UserId,
    /// The passphrase that only this custodian knows.
    pub passphrase: Secret,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Custodian: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// Generates a random passphrase for encrypting a signer's files.
pub fn new_passphrase() -> Secret {
    encode_random_key(&Secret::random(DATA_KEY))
}

/// Stores a sealed copy of `passphrase` for each pair of `custodians`, replacing all earlier
/// copies.
///
/// This is crash-safe: after a crash, either the previous or the new custodians can unlock the
/// signer.
pub fn seal_for_custodians(
    home: &Path,
    passphrase: &Secret,
    custodians: &[Custodian],
) -> Result<(), CustodianError> {
    check(custodians)?;
    let current = home.join(CURRENT_DIRECTORY);
    let next = home.join(NEXT_DIRECTORY);
    let previous = home.join(PREVIOUS_DIRECTORY);
    // Recover from an earlier crash. If the current directory exists, the staging directory may be
    // incomplete and isn't needed. Otherwise only the staging directory can unlock the signer.
    match (current.exists(), next.exists()) {
        (true, true) => remove(&next)?,
        (false, true) => rename(&next, &current)?,
        (_, false) => {}
    }
    if previous.exists() {
        remove(&previous)?;
    }
    for (number, custodian) in (1..).zip(custodians) {
        for other in custodians.iter().skip(number) {
            let (directory, context) = locate_copy(&next, custodian.id, other.id)?;
            let sealer = Sealer::create(&directory, &join_passphrases(custodian, other))?;
            sealer.seal_file(
                &directory.join(COPY_FILE),
                &context,
                passphrase.expose(),
                IfExists::Keep,
            )?;
        }
    }
    if current.exists() {
        rename(&current, &previous)?;
    }
    rename(&next, &current)?;
    // The new copies must be durable before the previous ones are removed, or a crash could leave
    // neither.
    for directory in [current.as_path(), home] {
        let synced = sync_directory(directory);
        synced.map_err(|source| CustodianError::Io { path: directory.to_owned(), source })?;
    }
    if previous.exists() { remove(&previous) } else { Ok(()) }
}

/// Replaces the signer's custodians, and re-encrypts its files under a new passphrase, because the
/// previous custodians may have kept a copy of the old one.
///
/// After a crash, either the previous or the new custodians can unlock the signer, and must repeat
/// the handover.
pub fn replace_custodians(
    home: &Path,
    passphrase: &Secret,
    new_custodians: &[Custodian],
) -> Result<(), CustodianError> {
    check(new_custodians)?;
    // Hold the journal lock throughout, so that no offline session writes files under the old
    // passphrase.
    let _journal_lock = SigningHistory::open(&home.join("journal"))?;
    let new_passphrase = new_passphrase();
    let old_key = KeySource::passphrase(passphrase);
    let new_key = KeySource::passphrase(&new_passphrase);
    let mut reseal = Reseal::begin(home, &old_key, &new_key)?;
    // From here until `finish`, both passphrases decrypt every file.
    reseal.share()?;
    seal_for_custodians(home, &new_passphrase, new_custodians)?;
    reseal.finish()?;
    Ok(())
}

/// Checks the number of custodians, and that each passphrase is ASCII and long enough.
pub fn check(custodians: &[Custodian]) -> Result<(), CustodianError> {
    if !(2..=MAX_CUSTODIANS).contains(&custodians.len()) {
        return Err(CustodianError::Count(custodians.len()));
    }
    for Custodian { id, passphrase } in custodians {
        if passphrase.len() < MIN_PASSPHRASE_BYTES {
            return Err(CustodianError::Short(*id));
        }
        if !passphrase.expose().is_ascii() {
            return Err(CustodianError::NotAscii(*id));
        }
    }
    Ok(())
}

/// Returns the custodians who can unlock this signer, sorted by ID.
pub fn known_custodians(home: &Path) -> Result<Vec<UserId>, CustodianError> {
    let directory = copies_directory(home);
    let failed = |source| CustodianError::Io { path: directory.clone(), source };
    let mut custodians = BTreeSet::new();
    for pair in fs::read_dir(&directory).map_err(failed)? {
        let name = pair.map_err(failed)?.file_name();
        let ids = name.to_str().into_iter().flat_map(|name| name.split('+'));
        custodians.extend(ids.filter_map(|id| id.parse::<UserId>().ok()));
    }
    Ok(custodians.into_iter().collect())
}

/// Decrypts these two custodians' copy, and returns the passphrase of the signer's files.
///
/// # Errors
///
/// [`CustodianError::Unknown`] if either isn't a custodian, [`CustodianError::Twice`] if both are
/// the same user, and [`CustodianError::Seal`] if a passphrase is wrong.
pub fn unlock(
    home: &Path,
    custodian: &Custodian,
    other: &Custodian,
) -> Result<Secret, CustodianError> {
    let (directory, context) = locate_copy(&copies_directory(home), custodian.id, other.id)?;
    if !directory.exists() {
        return Err(CustodianError::Unknown(custodian.id, other.id));
    }
    let sealer = Sealer::open(&directory, &join_passphrases(custodian, other))?;
    Ok(sealer.open_file(&directory.join(COPY_FILE), &context)?)
}

/// Returns the directory that holds all pairs' copies. After a crash in [`seal_for_custodians`], it may still
/// have its staging name.
fn copies_directory(home: &Path) -> PathBuf {
    let current = home.join(CURRENT_DIRECTORY);
    if current.exists() { current } else { home.join(NEXT_DIRECTORY) }
}

/// Returns the directory of a pair's copy, and the context that it is sealed with, regardless of
/// the order of the two IDs. The context includes both IDs, because a custodian could otherwise
/// impersonate another by renaming the directory.
fn locate_copy(
    copies_directory: &Path,
    custodian: UserId,
    other: UserId,
) -> Result<(PathBuf, String), CustodianError> {
    if custodian == other {
        return Err(CustodianError::Twice(custodian));
    }
    let pair = format!("{}+{}", custodian.min(other), custodian.max(other));
    Ok((copies_directory.join(&pair), format!("{SEALING_CONTEXT} {pair}")))
}

/// Concatenates both passphrases in order of their owners' IDs. The first is length-prefixed, so
/// that the encoding is unambiguous.
///
/// Two random keys yield a random key, which needs no stretching. One isn't enough, because its
/// owner could then guess the other custodian's passphrase quickly.
fn join_passphrases(custodian: &Custodian, other: &Custodian) -> Secret {
    let (first, second) =
        if custodian.id < other.id { (custodian, other) } else { (other, custodian) };
    let first = first.passphrase.expose();
    let second = second.passphrase.expose();
    let length = u64::try_from(first.len()).unwrap_or(u64::MAX).to_be_bytes();
    let joined = Secret::new([length.as_slice(), first, second].concat());
    if is_random_key(&custodian.passphrase) && is_random_key(&other.passphrase) {
        return encode_random_key(&Secret::new(Sha256::digest(joined.expose()).to_vec()));
    }
    joined
}

fn rename(from: &Path, to: &Path) -> Result<(), CustodianError> {
    fs::rename(from, to).map_err(|source| CustodianError::Io { path: from.to_owned(), source })
}

fn remove(directory: &Path) -> Result<(), CustodianError> {
    fs::remove_dir_all(directory)
        .map_err(|source| CustodianError::Io { path: directory.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::Journal;
    use uuid::Uuid;

    fn custodian(number: u128, passphrase: &str) -> Custodian {
        let passphrase = Secret::new(passphrase.as_bytes().to_vec());
        Custodian { id: UserId(Uuid::from_u128(number)), passphrase }
    }

    fn three() -> [Custodian; 3] {
        [1, 2, 3].map(|number| custodian(number, &format!("the words of {number}")))
    }

    #[test]
    fn it_takes_two_different_custodians_to_unlock_a_signer() {
        let directory = tempfile::tempdir().unwrap();
        let secret = new_passphrase();
        let custodians = three();
        seal_for_custodians(directory.path(), &secret, &custodians).unwrap();
        let [ann, ben, cat] = &custodians;
        for (first, second) in [(ann, ben), (cat, ann)] {
            assert!(unlock(directory.path(), first, second).unwrap() == secret);
        }
        let same = unlock(directory.path(), ann, ann);
        assert!(matches!(same, Err(CustodianError::Twice(_))));
        let guessed = custodian(2, "the words of 3");
        assert!(matches!(unlock(directory.path(), ann, &guessed), Err(CustodianError::Seal(_))));
        let stranger = custodian(4, "the words of 4");
        assert!(matches!(
            unlock(directory.path(), ann, &stranger),
            Err(CustodianError::Unknown(..))
        ));
    }

    #[test]
    fn stretching_is_skipped_only_if_both_custodians_have_random_keys() {
        let random = |number| Custodian { passphrase: new_passphrase(), ..custodian(number, "") };
        let (first, second) = (random(1), random(2));
        let joined = join_passphrases(&first, &second);
        assert!(is_random_key(&joined));
        assert!(joined != join_passphrases(&first, &random(2)));
        assert!(joined != join_passphrases(&random(1), &second));
        let [ann, ben, _] = three();
        assert!(!is_random_key(&join_passphrases(&ann, &second)));
        assert!(!is_random_key(&join_passphrases(&first, &ben)));
    }

    /// Returns the signer's sealed seed, if `passphrase` decrypts it.
    fn opened(home: &Path, passphrase: &Secret) -> Option<Secret> {
        let sealer = Sealer::open(home, passphrase).ok()?;
        sealer.open_file(&home.join("identity.sealed"), "seed").ok()
    }

    #[test]
    fn a_custodian_who_left_unlocks_nothing_any_more() {
        let directory = tempfile::tempdir().unwrap();
        let home = directory.path();
        let seed = new_passphrase();
        let before = new_passphrase();
        let [ann, ben, cat] = three();
        let sealer = Sealer::create(home, &before).unwrap();
        let identity = home.join("identity.sealed");
        sealer.seal_file(&identity, "seed", seed.expose(), IfExists::Keep).unwrap();
        Journal::create(&home.join("journal")).unwrap();
        let pair = [ann, ben];
        seal_for_custodians(home, &before, &pair).unwrap();
        let [ann, ben] = pair;
        let next = [ann, cat];
        // The directory for the next custodians can't be created.
        fs::write(home.join(NEXT_DIRECTORY), "").unwrap();
        assert!(replace_custodians(home, &before, &next).is_err());
        let still = unlock(home, &next[0], &ben).unwrap();
        assert!(opened(home, &still) == Some(seed));
        fs::remove_file(home.join(NEXT_DIRECTORY)).unwrap();
        replace_custodians(home, &before, &next).unwrap();
        let [ann, cat] = &next;
        let now = unlock(home, ann, cat).unwrap();
        assert!(opened(home, &now).is_some());
        assert!(matches!(unlock(home, ann, &ben), Err(CustodianError::Unknown(..))));
        assert!(opened(home, &before).is_none(), "they may have kept a copy of it");
    }

    /// A custodian might try this to pose as one who hasn't approved the withdrawal.
    #[test]
    fn a_custodian_cannot_pass_for_another_by_renaming_a_directory() {
        let directory = tempfile::tempdir().unwrap();
        let [ann, ben, cat] = three();
        let both = [ann, ben];
        seal_for_custodians(directory.path(), &new_passphrase(), &both).unwrap();
        let [ann, ben] = both;
        let copies_directory = directory.path().join(CURRENT_DIRECTORY);
        let [from, to] =
            [ben.id, cat.id].map(|other| locate_copy(&copies_directory, ann.id, other).unwrap().0);
        fs::rename(from, to).unwrap();
        let another = Custodian { id: cat.id, ..ben };
        let opened = unlock(directory.path(), &ann, &another);
        assert!(matches!(opened, Err(CustodianError::Seal(_))));
    }

    #[test]
    fn one_custodian_or_a_bad_passphrase_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let [ann, ben, _] = three();
        let alone = seal_for_custodians(directory.path(), &new_passphrase(), &[ann]);
        assert!(matches!(alone, Err(CustodianError::Count(1))));
        let short = check(&[ben, custodian(1, "short")]);
        assert!(matches!(short, Err(CustodianError::Short(_))));
        // `ü` takes two or three bytes, depending on the system's Unicode normalization.
        let [ann, ..] = three();
        let accented = check(&[ann, custodian(2, "f\u{fc}r immer geheim")]);
        assert!(matches!(accented, Err(CustodianError::NotAscii(_))));
    }
}
