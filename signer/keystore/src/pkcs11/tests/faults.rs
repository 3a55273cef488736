//! Injects HSM faults seen in production, and tests that signing recovers afterwards.
//!
//! SoftHSM stores a token as a directory with one file per object. So a test destroys a key by
//! deleting its files, unplugs the token by renaming the directory, and makes calls hang by locking
//! the files.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    os::unix::fs::{PermissionsExt, chown},
    process::{Child, Stdio},
    sync::Arc,
    time::Duration,
};

use super::*;
use crate::pkcs11::TimedHsm;

#[test]
#[ignore = "needs softhsm"]
fn other_keys_sign_after_one_was_destroyed() {
    with_hsm("faults::other_keys_sign_after_one_was_destroyed", |home| {
        let hsm = open(home);
        let kept = hsm.generate(KeyKind::Secp256k1, Uuid::from_u128(2), "kept", NONE).unwrap();
        let before = objects(home);
        let key = hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
        assert_signs(&hsm, &key);
        for file in objects(home).difference(&before) {
            fs::remove_file(file).unwrap();
        }
        for _ in 0..2 {
            let refusal = hsm.sign(&key, &[1; 32]);
            assert!(matches!(refusal, Err(HsmError::KeyMissing { id: ID })), "{refusal:?}");
            assert_signs(&hsm, &kept);
        }
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_restored_key_signs_without_a_restart() {
    with_hsm("faults::a_restored_key_signs_without_a_restart", |home| {
        let hsm = open(home);
        let before = objects(home);
        let key = hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
        let files: Vec<_> = objects(home).difference(&before).cloned().collect();
        let whole: Vec<_> = files.iter().map(|path| fs::read(path).unwrap()).collect();
        for path in &files {
            fs::remove_file(path).unwrap();
        }
        // `attempt` makes one call without reconnecting. The library notices that the files are
        // gone, and treats the key as destroyed even after they are back.
        let look = |_: &Connection, session: &_| keys::public_key(session, ID, key.kind(), NONE);
        assert!(hsm.attempt(&look).is_err());
        for (path, bytes) in files.iter().zip(&whole) {
            fs::write(path, bytes).unwrap();
        }
        assert!(hsm.attempt(&look).is_err());
        assert_signs(&hsm, &key);
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_reconnected_token_signs_without_a_restart() {
    with_hsm("faults::a_reconnected_token_signs_without_a_restart", |home| {
        let hsm = open(home);
        let key = hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
        let there = token_directory(home);
        let away = home.join("away");
        for _ in 0..2 {
            fs::rename(&there, &away).unwrap();
            for _ in 0..2 {
                let refusal = hsm.sign(&key, &[1; 32]);
                assert!(matches!(refusal, Err(HsmError::Unavailable { .. })), "{refusal:?}");
            }
            assert!(hsm.probe().is_err());
            fs::rename(&away, &there).unwrap();
            assert_signs(&hsm, &key);
            hsm.probe().unwrap();
        }
    });
}

#[test]
#[ignore = "needs softhsm"]
fn the_signer_reconnects_after_a_logout_or_finalize() {
    with_hsm("faults::the_signer_reconnects_after_a_logout_or_finalize", |home| {
        let hsm = open(home);
        let key = hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
        let session = raw_session(&hsm);
        session.logout().unwrap();
        drop(session);
        assert_signs(&hsm, &key);
        hsm.module.clone().finalize().unwrap();
        assert_signs(&hsm, &key);
        // All threads notice the lost connection at once, but only one of them reconnects.
        hsm.module.clone().finalize().unwrap();
        thread::scope(|scope| {
            for _ in 0..6 {
                scope.spawn(|| assert_signs(&hsm, &key));
            }
        });
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_corrupt_key_does_not_affect_others() {
    with_hsm("faults::a_corrupt_key_does_not_affect_others", |home| {
        let hsm = open(home);
        let kept = hsm.generate(KeyKind::Secp256k1, Uuid::from_u128(2), "kept", NONE).unwrap();
        let before = objects(home);
        let key = hsm.generate(KeyKind::P256, ID, "k", NONE).unwrap();
        drop(hsm);
        let whole: Vec<_> = objects(home)
            .difference(&before)
            .filter(|path| path.extension().is_some_and(|extension| extension == "object"))
            .map(|path| (path.clone(), fs::read(path).unwrap()))
            .collect();
        assert_eq!(whole.len(), 2);
        for (path, bytes) in &whole {
            fs::write(path, &bytes[..bytes.len() / 2]).unwrap();
        }
        let hsm = open(home);
        for _ in 0..2 {
            assert!(hsm.sign(&key, &[1; 32]).is_err());
            assert_signs(&hsm, &kept);
        }
        for (path, bytes) in &whole {
            fs::write(path, bytes).unwrap();
        }
        drop(hsm);
        assert_signs(&open(home), &key);
    });
}

/// The user `nobody` on Debian.
const NOBODY: u32 = 65534;

/// Must run as root, because it re-executes itself as an unprivileged user.
#[test]
#[ignore = "needs softhsm"]
fn a_token_on_a_full_disk_signs_but_creates_no_key() {
    with_hsm("faults::a_token_on_a_full_disk_signs_but_creates_no_key", |home| {
        let program = env::current_exe().unwrap();
        let inside = env::var_os("STRONGROOM_TEST_TOKEN_INSIDE").is_some();
        if !inside {
            let hsm = open(home);
            hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
            drop(hsm);
            // A read-only directory simulates a full disk. Root ignores file modes, so the second
            // half of the test runs as another user.
            let there = token_directory(home);
            let mut paths: Vec<_> = objects(home).into_iter().collect();
            paths.extend([there.clone(), home.join("tokens"), home.to_owned(), home.join("pin")]);
            for path in paths {
                chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
            }
            fs::set_permissions(&there, fs::Permissions::from_mode(0o500)).unwrap();
            // That user may not have access to the test binary's original location.
            let copy = home.join("program");
            fs::copy(&program, &copy).unwrap();
            let name = "faults::a_token_on_a_full_disk_signs_but_creates_no_key";
            let ran = Command::new("setpriv")
                .args(["--reuid=65534", "--regid=65534", "--clear-groups", "--"])
                .arg(copy)
                .args([
                    &format!("pkcs11::tests::{name}"),
                    "--exact",
                    "--include-ignored",
                    "--nocapture",
                ])
                .env("STRONGROOM_TEST_TOKEN_INSIDE", "1")
                .output()
                .expect("setpriv must be installed (Debian: util-linux)");
            let printed = String::from_utf8_lossy(&ran.stdout);
            assert!(ran.status.success(), "{printed}\n{}", String::from_utf8_lossy(&ran.stderr));
            fs::set_permissions(&there, fs::Permissions::from_mode(0o700)).unwrap();
            let hsm = open(home);
            hsm.generate(KeyKind::Secp256k1, Uuid::from_u128(2), "there is room", NONE).unwrap();
            return;
        }
        let hsm = open(home);
        let key = hsm.public_key(KeyKind::Secp256k1, ID, NONE).unwrap();
        for _ in 0..2 {
            let refusal = hsm.generate(KeyKind::Secp256k1, Uuid::from_u128(2), "no room", NONE);
            assert!(
                matches!(refusal, Err(HsmError::Device { .. } | HsmError::Unavailable { .. })),
                "{refusal:?}"
            );
            assert_signs(&hsm, &key);
        }
    });
}

/// Real HSMs lock the PIN after a few failed logins, so a refused PIN must not be retried.
#[test]
#[ignore = "needs softhsm, opensc"]
fn a_refused_pin_is_retried_only_after_its_file_changed() {
    let name = "faults::a_refused_pin_is_retried_only_after_its_file_changed";
    with_hsm(name, |home| {
        let hsm = open(home);
        let key = hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
        drop(hsm);
        fs::write(home.join("pin"), "111111").unwrap();
        let refusal = HsmToken::open(settings(home)).err();
        assert!(matches!(refusal, Some(HsmError::PinRefused)), "{refusal:?}");

        let (hsm, problem) = HsmToken::attach(settings(home)).unwrap();
        assert!(matches!(problem, Some(HsmError::PinRefused)), "{problem:?}");
        // SoftHSM never locks a PIN, so make the refused one valid: a continued refusal then proves
        // that the signer didn't retry it.
        reset_pin(home, "111111");
        for _ in 0..5 {
            let refusal = hsm.sign(&key, &[1; 32]);
            assert!(matches!(refusal, Err(HsmError::PinRefused)), "{refusal:?}");
            assert!(hsm.probe().is_err());
        }
        // The new PIN file is rejected as world-readable. The signer must not fall back to the old
        // PIN.
        write_pin(home, "222222");
        fs::set_permissions(home.join("pin"), fs::Permissions::from_mode(0o644)).unwrap();
        for _ in 0..5 {
            let refusal = hsm.sign(&key, &[1; 32]);
            assert!(matches!(refusal, Err(HsmError::PinRefused)), "{refusal:?}");
            assert!(hsm.probe().is_err());
        }
        fs::set_permissions(home.join("pin"), fs::Permissions::from_mode(0o600)).unwrap();
        reset_pin(home, "222222");
        write_pin(home, "333333");
        for _ in 0..2 {
            let refusal = hsm.sign(&key, &[1; 32]);
            assert!(matches!(refusal, Err(HsmError::PinRefused)), "{refusal:?}");
        }
        write_pin(home, "222222");
        thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| assert_signs(&hsm, &key));
            }
        });
        // The PIN changes while the token is connected. The signer reads the new one at its next
        // login.
        reset_pin(home, "444444");
        write_pin(home, "444444");
        hsm.module.clone().finalize().unwrap();
        assert_signs(&hsm, &key);
    });
}

/// The refusal is persisted in the `refused-pin` file, so a restart loop can't lock the HSM.
#[test]
#[ignore = "needs softhsm, opensc"]
fn a_refused_pin_is_not_retried_after_a_restart() {
    with_hsm("faults::a_refused_pin_is_not_retried_after_a_restart", |home| {
        write_pin(home, "111111");
        let refusal = HsmToken::open(settings(home)).err();
        assert!(matches!(refusal, Some(HsmError::PinRefused)), "{refusal:?}");
        // SoftHSM never locks a PIN, so make the refused one valid: a continued refusal then proves
        // that the signer didn't retry it.
        reset_pin(home, "111111");
        // A PIN file that is recreated at each start has a new mtime but the same PIN.
        write_pin(home, "111111");
        for _ in 0..2 {
            let (hsm, problem) = HsmToken::attach(settings(home)).unwrap();
            assert!(matches!(problem, Some(HsmError::PinRefused)), "{problem:?}");
            assert!(matches!(hsm.probe(), Err(HsmError::PinRefused)));
        }
        // The operator confirms that this PIN is now valid by deleting the marker file.
        fs::remove_file(home.join("refused-pin")).unwrap();
        open(home).probe().unwrap();
    });
}

/// Sets the token's user PIN, logging in as the PKCS#11 security officer (SO).
fn reset_pin(home: &Path, pin: &str) {
    let tool = Command::new("pkcs11-tool")
        .args(["--module", "/usr/lib/softhsm/libsofthsm2.so", "--token-label", "strongroom"])
        .args(["--login", "--login-type", "so", "--so-pin", "654321"])
        .args(["--init-pin", "--new-pin", pin])
        .env("SOFTHSM2_CONF", home.join("softhsm2.conf"))
        .output()
        .expect("pkcs11-tool must be installed (Debian: opensc)");
    assert!(tool.status.success(), "{}", String::from_utf8_lossy(&tool.stderr));
}

/// Writes the PIN file and advances its mtime, which two quick writes could otherwise share.
fn write_pin(home: &Path, pin: &str) {
    let before = fs::metadata(home.join("pin")).unwrap().modified().unwrap();
    let file = fs::File::create(home.join("pin")).unwrap();
    (&file).write_all(pin.as_bytes()).unwrap();
    file.set_modified(before + Duration::from_secs(1)).unwrap();
}

/// A helper process that locks SoftHSM's files, so that every call that reads an object hangs.
struct Locks(Child);

impl Locks {
    fn take(home: &Path) -> Self {
        let program = "import fcntl, glob, sys\n\
            files = [open(path, 'r+') for path in glob.glob(sys.argv[1] + '/*')]\n\
            [fcntl.lockf(file, fcntl.LOCK_EX) for file in files]\n\
            print('held', flush=True)\n\
            sys.stdin.read()\n";
        let mut held = Command::new("python3")
            .args(["-c", program])
            .arg(token_directory(home))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("python3 must be installed");
        let mut line = String::new();
        BufReader::new(held.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "held\n");
        Self(held)
    }

    fn release(mut self) {
        drop(self.0.stdin.take());
        assert!(self.0.wait().unwrap().success());
    }
}

#[test]
#[ignore = "needs softhsm"]
fn calls_share_a_thread_until_one_panics() {
    with_hsm("faults::calls_share_a_thread_until_one_panics", |home| {
        let never = Duration::from_hours(1);
        let hsm = TimedHsm::new(Arc::new(open(home)), never, never);
        let calling_thread = || hsm.run(|_| Ok(thread::current().id())).unwrap();
        let first = calling_thread();
        assert_eq!(calling_thread(), first);
        let panicked = hsm.run::<()>(|_| panic!("a bug")).unwrap_err();
        assert!(panicked.to_string().contains("panicked"), "{panicked}");
        assert_ne!(calling_thread(), first);
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_hanging_token_is_unavailable_until_it_responds_again() {
    let name = "faults::a_hanging_token_is_unavailable_until_it_responds_again";
    with_hsm(name, |home| {
        let limit = Duration::from_secs(1);
        let hsm = open(home);
        // Outside the time limit, which key generation can exceed on a busy machine.
        let made = hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
        let hsm = TimedHsm::new(Arc::new(hsm), limit, Duration::from_millis(20));
        for _ in 0..2 {
            let locks = Locks::take(home);
            // There are more callers than sessions, yet every caller times out instead of blocking.
            thread::scope(|scope| {
                for _ in 0..6 {
                    let hsm = &hsm;
                    let key = made.clone();
                    scope.spawn(move || {
                        let response = hsm.run(move |hsm| hsm.sign(&key, &[1; 32]));
                        assert!(
                            matches!(response, Err(HsmError::Unavailable { .. })),
                            "{response:?}"
                        );
                    });
                }
            });
            // While those calls hang, new ones fail immediately.
            let key = made.clone();
            let response = hsm.run(move |hsm| hsm.sign(&key, &[1; 32]));
            let message = response.unwrap_err().to_string();
            assert!(message.contains("still hang"), "{message}");
            locks.release();
            let key = made.clone();
            let mut again = hsm.run({
                let key = key.clone();
                move |hsm| hsm.sign(&key, &[2; 32])
            });
            // The hung calls drain one by one, and signing then works again without a restart.
            for _ in 0..3000 {
                if again.is_ok() {
                    break;
                }
                thread::sleep(Duration::from_millis(20));
                let key = key.clone();
                again = hsm.run(move |hsm| hsm.sign(&key, &[2; 32]));
            }
            again.unwrap();
        }
    });
}

#[test]
#[ignore = "needs softhsm"]
fn only_a_connected_token_describes_itself() {
    with_hsm("faults::only_a_connected_token_describes_itself", |home| {
        let hsm = open(home);
        // PKCS#11 pads these names with spaces, which a label in the log must not have.
        let description = hsm.description().unwrap();
        assert!(description.starts_with("SoftHSM project SoftHSM v2 firmware 2."), "{description}");
        // Simulate a call that hangs while reconnecting, which would hold this lock.
        let _reconnecting = hsm.connection.write().unwrap();
        assert_eq!(hsm.description(), None);
    });
}

#[test]
#[ignore = "needs softhsm"]
fn keep_alive_replaces_dead_sessions() {
    with_hsm("faults::keep_alive_replaces_dead_sessions", |home| {
        let hsm = open(home);
        let key = generate(&hsm, ID, "k");
        assert_signs(&hsm, &key);
        // Simulate the HSM closing all idle sessions and logging out.
        hsm.module.clone().finalize().unwrap();
        hsm.keep_alive().unwrap();
        assert_eq!(hsm.connection.read().unwrap().generation, 2);
        // Signing needs no further reconnect, so the connection's generation stays the same.
        assert_signs(&hsm, &key);
        assert_eq!(hsm.connection.read().unwrap().generation, 2);
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_token_that_is_missing_at_the_start_is_found_later() {
    with_hsm("faults::a_token_that_is_missing_at_the_start_is_found_later", |home| {
        let hsm = open(home);
        let key = hsm.generate(KeyKind::Ed25519, ID, "k", NONE).unwrap();
        drop(hsm);
        let there = token_directory(home);
        let away = home.join("away");
        fs::rename(&there, &away).unwrap();
        let (hsm, problem) = HsmToken::attach(settings(home)).unwrap();
        super::assert_no_token(&problem.unwrap());
        for _ in 0..2 {
            let refusal = hsm.sign(&key, &[1; 32]);
            assert!(matches!(refusal, Err(HsmError::Unavailable { .. })), "{refusal:?}");
        }
        fs::rename(&away, &there).unwrap();
        assert_signs(&hsm, &key);
    });
}
