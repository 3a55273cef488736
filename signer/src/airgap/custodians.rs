//! Lets any two custodians unlock an offline signer together. A random passphrase encrypts the
//! signer's files. Each pair of custodians has a copy of it, encrypted under both passphrases.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use strongroom_domain::UserId;
use strongroom_secrets::{IfExists, KeySource, Reseal, SealError, Sealer, Secret, sync_directory};
use thiserror::Error;

use crate::{journal::JournalError, signing_history::SigningHistory};

const CURRENT_DIRECTORY: &str = "custodians";
/// The next custodians' copies of the passphrase. Renamed to [`CURRENT_DIRECTORY`] once all are written.
const NEXT_DIRECTORY: &str = "custodians.new";
/// The previous custodians' copies, until they are removed.
const PREVIOUS_DIRECTORY: &str = "custodians.old";
const COPY_FILE: &str = "passphrase.sealed";
const SEALING_CONTEXT: &str = "strongroom/offline-signer/v1";

/// The length of the random passphrase that encrypts the signer's files.
const PASSPHRASE_BYTES: usize = 32;
/// The shortest passphrase of a custodian, in bytes.
const MIN_PASSPHRASE_BYTES: usize = 12;
/// The most custodians. Creating a pair's copy takes a second, and 8 custodians are 28 pairs.
const MAX_CUSTODIANS: usize = 8;

#[derive(Debug, Error)]
pub enum CustodianError {
    #[error("an offline signer has 2 to {MAX_CUSTODIANS} custodians, and {0} were named")]
    Count(usize),
    #[error("custodian {0} was named twice: two different users must unlock an offline signer")]
    Twice(UserId),
    #[error(
        "the passphrase of custodian {0} is too short: use at least {MIN_PASSPHRASE_BYTES} letters"
    )]
    Short(UserId),
    #[error(
        "custodian {0}, choose another passphrase, without umlauts and accents: other hosts may \
         write these otherwise"
    )]
    NotAscii(UserId),
    #[error("{0} and {1} are not custodians of this signer")]
    Unknown(UserId, UserId),
    #[error("this signer can't be unlocked: {0}")]
    Seal(#[from] SealError),
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// A custodian, and the passphrase that only they know.
pub struct Custodian {
    pub id: UserId,
    pub passphrase: Secret,
}

/// Creates the passphrase of a new signer's files.
pub fn new_passphrase() -> Secret {
    Secret::random(PASSPHRASE_BYTES)
}

/// Gives the passphrase to each pair of these custodians, and to nobody else. After a crash, either
/// the pairs of the previous custodians or those of the new ones can unlock the signer.
pub fn entrust(
    home: &Path,
    passphrase: &Secret,
    custodians: &[Custodian],
) -> Result<(), CustodianError> {
    check(custodians)?;
    let current = home.join(CURRENT_DIRECTORY);
    let next = home.join(NEXT_DIRECTORY);
    let previous = home.join(PREVIOUS_DIRECTORY);
    // Finishes what a crash interrupted. While there is a current directory, the next one may be
    // incomplete, and isn't needed. Without one, only the next directory can unlock the signer.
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
    // The new copies must be on disk before the previous ones are removed. Otherwise a crash could
    // leave neither.
    for directory in [current.as_path(), home] {
        let synced = sync_directory(directory);
        synced.map_err(|source| CustodianError::Io { path: directory.to_owned(), source })?;
    }
    if previous.exists() { remove(&previous) } else { Ok(()) }
}

/// Lets only these custodians unlock the signer from now on. Encrypts its files with a new passphrase,
/// because the previous custodians may have a copy of the old one. After a crash, either the previous or
/// the new custodians can unlock the signer, and must start again.
pub fn hand_over(
    home: &Path,
    passphrase: &Secret,
    new_custodians: &[Custodian],
) -> Result<(), CustodianError> {
    check(new_custodians)?;
    // Keeps the journal locked until the end, so that no offline session writes files with the old passphrase.
    let _journal_lock = SigningHistory::open(&home.join("journal"))?;
    let new_passphrase = new_passphrase();
    let old_key = KeySource::passphrase(passphrase);
    let new_key = KeySource::passphrase(&new_passphrase);
    let mut reseal = Reseal::begin(home, &old_key, &new_key)?;
    // From here on both passphrases open all files, until the new custodians have the new one.
    reseal.share()?;
    entrust(home, &new_passphrase, new_custodians)?;
    reseal.finish()?;
    Ok(())
}

/// Refuses custodians who can't unlock a signer together, or whose new passphrase isn't good.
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

/// Returns the custodians who can unlock this signer, in the order of their ids.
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

/// Returns the passphrase of the signer's files, which these two custodians' copy contains.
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

/// The directory with the copies of all pairs. After a crash in [`entrust`] it may not have its final name
/// yet.
fn copies_directory(home: &Path) -> PathBuf {
    let current = home.join(CURRENT_DIRECTORY);
    if current.exists() { current } else { home.join(NEXT_DIRECTORY) }
}

/// Returns the directory of a pair's copy, and the context that the copy is sealed with. The order of the
/// two custodians doesn't matter. The context contains their ids, because a custodian could otherwise
/// rename the directory and pass for somebody else.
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

/// Joins both passphrases, in the order of their owners' ids. The first one's length comes before them, so
/// that no other two passphrases give the same result.
fn join_passphrases(custodian: &Custodian, other: &Custodian) -> Secret {
    let (first, second) =
        if custodian.id < other.id { (custodian, other) } else { (other, custodian) };
    let first = first.passphrase.expose();
    let second = second.passphrase.expose();
    let length = u64::try_from(first.len()).unwrap_or(u64::MAX).to_be_bytes();
    Secret::new([length.as_slice(), first, second].concat())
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
        entrust(directory.path(), &secret, &custodians).unwrap();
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

    /// Returns what a signer has on its disk, if the passphrase opens it.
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
        entrust(home, &before, &pair).unwrap();
        let [ann, ben] = pair;
        let next = [ann, cat];
        // The directory for the next custodians can't be created.
        fs::write(home.join(NEXT_DIRECTORY), "").unwrap();
        assert!(hand_over(home, &before, &next).is_err());
        let still = unlock(home, &next[0], &ben).unwrap();
        assert!(opened(home, &still) == Some(seed));
        fs::remove_file(home.join(NEXT_DIRECTORY)).unwrap();
        hand_over(home, &before, &next).unwrap();
        let [ann, cat] = &next;
        let now = unlock(home, ann, cat).unwrap();
        assert!(opened(home, &now).is_some());
        assert!(matches!(unlock(home, ann, &ben), Err(CustodianError::Unknown(..))));
        assert!(opened(home, &before).is_none(), "they may have kept a copy of it");
    }

    /// For example as one who hasn't approved the payment.
    #[test]
    fn a_custodian_cannot_pass_for_another_by_renaming_a_directory() {
        let directory = tempfile::tempdir().unwrap();
        let [ann, ben, cat] = three();
        let both = [ann, ben];
        entrust(directory.path(), &new_passphrase(), &both).unwrap();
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
        let alone = entrust(directory.path(), &new_passphrase(), &[ann]);
        assert!(matches!(alone, Err(CustodianError::Count(1))));
        let short = check(&[ben, custodian(1, "short")]);
        assert!(matches!(short, Err(CustodianError::Short(_))));
        // Systems write `ü` with two or with three bytes.
        let [ann, ..] = three();
        let accented = check(&[ann, custodian(2, "f\u{fc}r immer geheim")]);
        assert!(matches!(accented, Err(CustodianError::NotAscii(_))));
    }
}
