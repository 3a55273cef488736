//! Tests of secret files, sealing (the encryption of a data directory's files), snapshots, and
//! resealing (the rotation of that directory's key).

use std::{
    fs,
    io::{self, Read as _},
    os::unix::fs::{PermissionsExt, chown, symlink},
    path::Path,
    process::Command,
    sync::Arc,
};

use tempfile::tempdir;

use crate::{
    DataKey, DurableFileError, IfExists, KekKind, KeyEncryption, KeySource, Reseal, Resealed,
    SealError, Sealer, Secret, SecretFileError, SecretText, SnapshotError, WrapError,
    WrappingPassphrase, read_binary_secret, read_new_passphrase, read_secret, read_secret_text,
    write_durably,
};

fn secret(text: &str) -> Secret {
    Secret::new(text.as_bytes().to_vec())
}

fn put(path: &Path, bytes: &[u8], mode: u32) {
    fs::write(path, bytes).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}

#[test]
fn secrets_are_equal_only_if_every_byte_is() {
    assert!(secret("abc") == secret("abc"));
    assert!(secret("abc") != secret("abd"));
    assert!(secret("abc") != secret("abcd"));
    assert!(SecretText::new("pin".into()) == SecretText::new("pin".into()));
    assert!(SecretText::new("pin".into()) != SecretText::new("pim".into()));
}

#[test]
fn a_passphrase_opens_keys_with_any_salt_but_uses_only_its_own() {
    let purpose = b"purpose";
    let key = secret("a data key");
    let passphrases = ["abc", "abc"].map(|text| WrappingPassphrase::new(secret(text)));
    let wrapped = passphrases.each_ref().map(|passphrase| passphrase.wrap(purpose, &key).unwrap());
    assert_ne!(wrapped[0][..16], wrapped[1][..16], "each draws a salt");
    for passphrase in &passphrases {
        assert!(
            wrapped.iter().all(|wrapped| passphrase.unwrap_key(purpose, wrapped).unwrap() == key)
        );
    }
    let mut forged = wrapped[0].clone();
    forged[0] ^= 1;
    assert!(passphrases[0].unwrap_key(purpose, &forged).is_err());
    let next = passphrases[0].wrap(purpose, &key).unwrap();
    assert_ne!(next[..16], forged[..16], "an attacker chose this salt");
}

#[test]
fn a_secret_file_is_read_without_its_line_ending() {
    let home = tempdir().unwrap();
    let path = home.path().join("pin");
    for (bytes, wanted) in
        [("1234", "1234"), ("1234\n", "1234"), ("1234\r\n", "1234"), (" 12\n\n", " 12\n")]
    {
        put(&path, bytes.as_bytes(), 0o600);
        assert!(read_secret_text(&path).is_ok_and(|text| text.expose() == wanted));
        let binary = read_binary_secret(&path);
        assert!(binary.is_ok_and(|secret| secret.expose() == bytes.as_bytes()), "it has no lines");
    }
}

#[test]
fn a_secret_file_with_access_for_others_is_refused() {
    let home = tempdir().unwrap();
    let path = home.path().join("pin");
    for mode in [0o640, 0o604, 0o620, 0o602, 0o610, 0o644, 0o666] {
        put(&path, b"1234\n", mode);
        let refusal = read_secret(&path).err().unwrap();
        assert!(matches!(refusal, SecretFileError::Exposed { mode: actual, .. } if actual == mode));
        assert!(refusal.to_string().contains("chmod 600"));
        assert!(!refusal.to_string().contains("1234"));
    }
}

#[test]
#[ignore = "needs acl"]
fn a_group_may_read_only_a_credential_of_systemd() {
    let home = tempdir().unwrap();
    let path = home.path().join("passphrase");
    put(&path, b"1234\n", 0o440);
    if !rustix::process::geteuid().is_root() {
        assert!(read_secret(&path).is_err(), "the file isn't root's");
        return;
    }
    for (user, group, is_accepted) in [(1, 0, false), (0, 1, false), (0, 0, true)] {
        chown(&path, Some(user), Some(group)).unwrap();
        assert_eq!(read_secret(&path).is_ok(), is_accepted, "{user}:{group}");
    }
    for (reader, is_accepted) in [("u:0:r", true), ("u:1:r", false), ("g:1:r", false)] {
        let list = format!("u::r,g::-,o::-,{reader}");
        let status = Command::new("setfacl").args(["--set", &list]).arg(&path).status();
        assert!(status.expect("setfacl is missing: run `scripts/install acl`").success());
        assert_eq!(read_secret(&path).is_ok(), is_accepted, "{reader}");
    }
}

#[test]
fn the_mode_of_a_links_target_counts() {
    let home = tempdir().unwrap();
    let path = home.path().join("pin");
    let link = home.path().join("link");
    put(&path, b"1234\n", 0o644);
    symlink(&path, &link).unwrap();
    assert!(matches!(read_secret(&link), Err(SecretFileError::Exposed { .. })));
}

#[test]
fn each_kind_of_invalid_secret_file_has_its_own_error() {
    let home = tempdir().unwrap();
    let path = home.path().join("pin");
    assert!(matches!(read_secret(&path), Err(SecretFileError::Io { .. })));
    put(&path, b"\n", 0o600);
    assert!(matches!(read_secret(&path), Err(SecretFileError::Empty { .. })));
    put(&path, &vec![b'x'; 64 * 1024 + 1], 0o600);
    assert!(matches!(read_secret(&path), Err(SecretFileError::TooLarge { .. })));
    put(&path, &[0xff, 0xfe], 0o600);
    assert!(matches!(read_secret_text(&path), Err(SecretFileError::NotText { .. })));
    assert!(read_secret(&path).is_ok());
    put(&path, "schöne Grüße\n".as_bytes(), 0o600);
    assert!(matches!(read_new_passphrase(&path), Err(SecretFileError::NotAscii { .. })));
    assert!(matches!(read_secret(home.path()), Err(SecretFileError::NotAFile { .. })));
}

#[test]
fn a_sealed_file_opens_only_with_its_passphrase_and_context() {
    let home = tempdir().unwrap();
    let path = home.path().join("share");
    let sealer = Sealer::create(home.path(), &secret("correct horse")).unwrap();
    sealer.seal_file(&path, "key:1/epoch:1", b"share bytes", IfExists::Keep).unwrap();
    assert!(!fs::read(&path).unwrap().windows(5).any(|window| window == b"share"));
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);

    let again = Sealer::open(home.path(), &secret("correct horse")).unwrap();
    assert!(again.open_file(&path, "key:1/epoch:1").unwrap() == secret("share bytes"));
    for context in ["key:1/epoch:2", "key:1/epoch:", "", "key:1/epoch:1 "] {
        assert!(matches!(again.open_file(&path, context), Err(SealError::Refused { .. })));
    }
    let wrong = Sealer::open(home.path(), &secret("correct hors"));
    assert!(matches!(wrong, Err(SealError::Refused { .. })));
}

#[test]
fn a_wrong_passphrase_is_not_taken_for_a_first_start() {
    let home = tempdir().unwrap();
    let data = home.path().join("data");
    Sealer::open_or_create(&data, &secret("right")).unwrap();
    let wrong = Sealer::open_or_create(&data, &secret("wrong"));
    assert!(matches!(wrong, Err(SealError::Refused { .. })));
    Sealer::open_or_create(&data, &secret("right")).unwrap();
}

#[test]
fn a_data_directory_with_access_for_others_is_refused() {
    let home = tempdir().unwrap();
    let data = home.path().join("data");
    let open = || [Sealer::open(&data, &secret("p")), Sealer::create(&data, &secret("p"))];
    Sealer::create(&data, &secret("p")).unwrap();
    for mode in [0o750, 0o705, 0o710, 0o755, 0o777] {
        fs::set_permissions(&data, fs::Permissions::from_mode(mode)).unwrap();
        for refused in open() {
            let error_text = refused.err().unwrap().to_string();
            assert!(error_text.contains(&format!("has mode {mode:04o}")), "{error_text}");
            assert!(
                error_text.contains(&format!("`chmod 700 {}`", data.display())),
                "{error_text}"
            );
        }
    }
    fs::set_permissions(&data, fs::Permissions::from_mode(0o700)).unwrap();
    assert!(open()[0].is_ok());
}

#[test]
fn a_sealed_record_opens_only_with_its_context() {
    let home = tempdir().unwrap();
    let sealer = Sealer::create(home.path(), &secret("p")).unwrap();
    let record = sealer.seal("user:1/password", b"the secret").unwrap();
    assert!(!record.windows(6).any(|window| window == b"secret"));
    assert!(sealer.open_sealed("user:1/password", &record).unwrap() == secret("the secret"));
    for context in ["user:2/password", "user:1/totp", ""] {
        let refused = sealer.open_sealed(context, &record);
        assert!(matches!(refused, Err(SealError::Refused { .. })));
    }
    assert!(sealer.open_sealed("user:1/password", &record[1..]).is_err());
}

#[test]
fn a_sealed_file_with_any_byte_changed_does_not_open() {
    let home = tempdir().unwrap();
    let path = home.path().join("share");
    let sealer = Sealer::create(home.path(), &secret("p")).unwrap();
    sealer.seal_file(&path, "context", b"s", IfExists::Keep).unwrap();
    let bytes = fs::read(&path).unwrap();
    for place in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[place] ^= 1;
        fs::write(&path, &changed).unwrap();
        assert!(sealer.open_file(&path, "context").is_err(), "byte {place}");
    }
    for length in 0..bytes.len() {
        fs::write(&path, &bytes[..length]).unwrap();
        assert!(sealer.open_file(&path, "context").is_err(), "length {length}");
    }
    fs::write(&path, [bytes.as_slice(), b"0"].concat()).unwrap();
    assert!(sealer.open_file(&path, "context").is_err());
}

#[test]
fn sealed_files_open_only_in_their_own_directory() {
    let home = tempdir().unwrap();
    let other = tempdir().unwrap();
    let sealer = Sealer::create(home.path(), &secret("p")).unwrap();
    assert!(matches!(
        Sealer::create(home.path(), &secret("p")),
        Err(SealError::Write(DurableFileError::Exists { .. }))
    ));
    let elsewhere = Sealer::create(other.path(), &secret("p")).unwrap();
    let path = home.path().join("share");
    sealer.seal_file(&path, "c", b"s", IfExists::Keep).unwrap();
    assert!(matches!(elsewhere.open_file(&path, "c"), Err(SealError::Foreign { .. })));
}

/// Any modification or truncation must be detected.
#[test]
fn a_snapshot_is_read_only_unchanged_and_for_its_own_purpose() {
    let home = tempdir().unwrap();
    let other = tempdir().unwrap();
    let directory = home.path().join("snapshots");
    let path = crate::snapshot_path(&directory).unwrap();
    let sealer = Sealer::create(home.path(), &secret("p")).unwrap();
    let read = |sealer: &Sealer, context| {
        sealer.read_snapshot(&directory, context, |mut content| {
            let mut text = String::new();
            content.read_to_string(&mut text).map(|_| text)
        })
    };
    assert!(read(&sealer, "log:1").unwrap().is_none(), "there is none yet");
    fs::create_dir(&directory).unwrap();
    let draft = directory.join(format!(".{}.1.draft", path.file_name().unwrap().display()));
    put(&draft, b"a part", 0o600);
    for text in ["an older state", "a state"] {
        let write = |out: &mut dyn io::Write| out.write_all(text.as_bytes());
        sealer.write_snapshot(&directory, "log:1", write).unwrap();
        assert_eq!(read(&sealer, "log:1").unwrap().as_deref(), Some(text));
    }
    assert!(!draft.exists(), "a crash left it");
    let wrong = |result: Result<Option<String>, _>| {
        matches!(result, Err(SnapshotError::Seal(SealError::Refused { .. })))
    };
    assert!(wrong(read(&sealer, "log:2")));
    let elsewhere = Sealer::create(other.path(), &secret("p")).unwrap();
    assert!(read(&elsewhere, "log:1").is_err(), "it belongs to another directory");
    let bytes = fs::read(&path).unwrap();
    for place in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[place] ^= 1;
        fs::write(&path, &changed).unwrap();
        assert!(read(&sealer, "log:1").is_err(), "byte {place}");
        fs::write(&path, &bytes[..place]).unwrap();
        assert!(read(&sealer, "log:1").is_err(), "length {place}");
    }
}

/// The old build writes a snapshot when it stops, after the new one has prepared its own.
#[test]
fn a_snapshot_spares_the_newest_one_of_another_build() {
    let home = tempdir().unwrap();
    let directory = home.path().join("snapshots");
    fs::create_dir(&directory).unwrap();
    let [obsolete, prepared] = [("bb", 1), ("aa", 2)].map(|(build, second)| {
        let path = directory.join(build.repeat(32));
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(second);
        fs::File::create(&path).unwrap().set_modified(time).unwrap();
        path
    });
    let sealer = Sealer::create(&home.path().join("keys"), &secret("p")).unwrap();
    for _ in 0..2 {
        sealer.write_snapshot(&directory, "log:1", |_| Ok(())).unwrap();
    }
    assert!(prepared.exists() && !obsolete.exists());
}

#[test]
fn a_durable_write_replaces_a_file_only_on_request() {
    let home = tempdir().unwrap();
    let path = home.path().join("state");
    write_durably(&path, b"one", IfExists::Keep).unwrap();
    assert!(matches!(
        write_durably(&path, b"two", IfExists::Keep),
        Err(DurableFileError::Exists { .. })
    ));
    assert_eq!(fs::read(&path).unwrap(), b"one");
    write_durably(&path, b"two", IfExists::Replace).unwrap();
    assert_eq!(fs::read(&path).unwrap(), b"two");
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
}

/// A data directory with "the share", encrypted for [`SHARE`] with the passphrase "correct horse"
/// by an independent program, `tests/golden/make.py`.
const GOLDEN: [(&str, &str); 2] = [
    ("seal", include_str!("../tests/golden/seal.hex")),
    ("share-1-1.sealed", include_str!("../tests/golden/share.hex")),
];
const SHARE: &str = "signer:1/key:1/epoch:1";

fn golden(directory: &Path) {
    fs::set_permissions(directory, fs::Permissions::from_mode(0o700)).unwrap();
    for (name, text) in GOLDEN {
        put(&directory.join(name), &hex::decode(text.trim()).unwrap(), 0o600);
    }
}

#[test]
fn the_format_of_sealed_files_is_unchanged() {
    let home = tempdir().unwrap();
    golden(home.path());
    let sealer = Sealer::open(home.path(), &secret("correct horse")).unwrap();
    let path = home.path().join("share-1-1.sealed");
    assert!(sealer.open_file(&path, SHARE).unwrap() == secret("the share"));
    let mut other = fs::read(&path).unwrap();
    other[..16].copy_from_slice(b"strongroom-seal2");
    fs::write(&path, other).unwrap();
    let refused = sealer.open_file(&path, SHARE).err().unwrap().to_string();
    assert!(refused.contains("format 1"), "{refused}");
}

#[test]
fn a_sealed_file_with_a_changed_bit_is_refused() {
    let home = tempdir().unwrap();
    let path = home.path().join("share");
    let sealer = Sealer::create(home.path(), &secret("p")).unwrap();
    sealer.seal_file(&path, "context", b"s", IfExists::Keep).unwrap();
    let bytes = fs::read(&path).unwrap();
    for bit in 0..bytes.len() * 8 {
        let mut changed = bytes.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(sealer.open_sealed("context", &changed).is_err(), "bit {bit}");
    }
}

/// A fake HSM, used because deriving keys from passphrases would dominate the test's run time.
struct Token(DataKey, u8);

fn token(number: u8) -> KeySource {
    let key = DataKey::new(Secret::new(vec![number; 32])).unwrap();
    KeySource::External(Arc::new(Token(key, number)))
}

impl KeyEncryption for Token {
    fn kind(&self) -> KekKind {
        KekKind::Hsm
    }

    fn id(&self) -> [u8; 8] {
        [self.1; 8]
    }

    fn describe(&self) -> String {
        format!("token {}", self.1)
    }

    fn wrap(&self, purpose: &[u8], key: &Secret) -> Result<Vec<u8>, WrapError> {
        Ok(self.0.encrypt(purpose, key.expose()).unwrap())
    }

    fn unwrap_key(&self, purpose: &[u8], wrapped: &[u8]) -> Result<Secret, WrapError> {
        let key = self.0.decrypt(purpose, wrapped);
        key.ok_or_else(|| WrapError::Refused("the token has another key".to_owned()))
    }
}

/// Returns `Some` if this key decrypts all files of this test in `home`.
fn opens(home: &Path, source: &KeySource) -> Option<()> {
    let sealer = Sealer::open_under(home, source).ok()?;
    let share = sealer.open_file(&home.join("share-1-1.sealed"), SHARE).ok()?;
    let other = sealer.open_file(&home.join("other.sealed"), "other").ok()?;
    (share == secret("the share") && other == secret("the other")).then_some(())
}

#[test]
fn every_file_stays_readable_if_a_reseal_is_killed_at_any_step() {
    let old = token(1);
    let new = token(2);
    for killed_after in 0.. {
        let home = tempdir().unwrap();
        let sealer = Sealer::create_under(home.path(), &old).unwrap();
        let share = home.path().join("share-1-1.sealed");
        sealer.seal_file(&share, SHARE, b"the share", IfExists::Keep).unwrap();
        let other = home.path().join("other.sealed");
        sealer.seal_file(&other, "other", b"the other", IfExists::Keep).unwrap();
        // A crash during a write leaves a partial draft.
        put(&home.path().join(".other.sealed.0000000000000000.draft"), b"half", 0o600);

        let mut under_new = false;
        let mut done = false;
        let mut reseal = Reseal::begin(home.path(), &old, &new).unwrap();
        for _ in 0..killed_after {
            match reseal.step() {
                Some(step) => under_new |= matches!(step.unwrap(), Resealed::UnderNew(_)),
                None => done = true,
            }
        }
        drop(reseal);
        let opener = if under_new { &new } else { &old };
        assert!(opens(home.path(), opener).is_some(), "after {killed_after} steps");

        let files = Reseal::begin(home.path(), &old, &new).unwrap().finish().unwrap();
        assert_eq!(files, 3);
        assert!(opens(home.path(), &new).is_some());
        assert_eq!(fs::read_dir(home.path()).unwrap().count(), 3, "the draft is gone");
        if done {
            assert!(opens(home.path(), &old).is_none());
            break;
        }
    }
}

#[test]
fn a_reseal_starts_only_if_every_file_opens() {
    let home = tempdir().unwrap();
    golden(home.path());
    let from = KeySource::passphrase(&secret("correct horse"));
    let to = KeySource::passphrase(&secret("battery staple"));
    let before = fs::read(home.path().join("share-1-1.sealed")).unwrap();

    let neither = KeySource::passphrase(&secret("neither"));
    let refused = Reseal::begin(home.path(), &neither, &to);
    assert!(matches!(refused, Err(SealError::Refused { .. })));
    put(&home.path().join("x.sealed"), b"not sealed", 0o600);
    let malformed = Reseal::begin(home.path(), &from, &to);
    assert!(matches!(malformed, Err(SealError::Malformed { .. })));
    assert_eq!(fs::read(home.path().join("share-1-1.sealed")).unwrap(), before);
}
