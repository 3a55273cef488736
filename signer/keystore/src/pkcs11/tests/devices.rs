//! Runs the portable tests on other tokens than SoftHSM: NSS, kryoptic, and the imitations of
//! vendors' devices in `shim.c`. The other tests tamper with SoftHSM's files or its objects.
//!
//! A *waiver* exempts a key from an attribute check that the device can't pass. *Sealing* is
//! encryption at rest with an AES key in the device.

use strongroom_domain::key::Waiver::{ExportableUnderWrap, MultiPurpose, UnprovenOrigin};

use super::*;

/// Environment variable with the name of the child process's [`Device`].
const DEVICE: &str = "STRONGROOM_TEST_TOKEN_DEVICE";
const SOFTHSM: &str = "/usr/lib/softhsm/libsofthsm2.so";
const KRYOPTIC: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../.tools/kryoptic/libkryoptic-1.5.4.so");

const SIGNING_TESTS: [&str; 9] = [
    "a_private_key_cannot_be_read_from_the_token",
    "a_proof_of_possession_is_no_signature_of_its_challenge",
    "two_keys_with_one_id_sign_nothing",
    "a_signature_by_another_key_is_not_returned",
    "more_threads_than_sessions_can_sign",
    "kinds::every_kind_of_key_signs_and_is_found_after_a_restart",
    "kinds::an_exportable_key_signs_only_with_its_waiver",
    "faults::keep_alive_replaces_dead_sessions",
    "devices::trials_report_what_the_device_supports_and_leave_no_key",
];
const SEALING_TESTS: [&str; 3] = [
    "wrapping::a_secret_opens_with_its_own_context_only",
    "wrapping::a_wrapping_key_with_a_shared_label_or_extractable_is_refused",
    "wrapping::a_destroyed_wrapping_key_opens_nothing",
];

/// A kind of token. Its lowercase name selects its quirks in `shim.c`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Device {
    SoftHsm,
    Nss,
    Kryoptic,
    CloudHsm,
    YubiHsm,
    NetHsm,
    Luna,
    ZeroNonce,
    FixedNonce,
}

use Device::{CloudHsm, FixedNonce, Kryoptic, Luna, NetHsm, Nss, SoftHsm, YubiHsm, ZeroNonce};

impl Device {
    /// Returns the device that this process tests.
    pub(super) fn current() -> Self {
        let name = env::var(DEVICE).unwrap();
        let all = [SoftHsm, Nss, Kryoptic, CloudHsm, YubiHsm, NetHsm, Luna, ZeroNonce, FixedNonce];
        all.into_iter().find(|device| device.name() == name).unwrap()
    }

    fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    pub(super) fn label(self) -> &'static str {
        if self == Nss { "NSS Certificate DB" } else { "strongroom" }
    }

    pub(super) fn module(self, home: &Path) -> PathBuf {
        match self {
            SoftHsm => SOFTHSM.into(),
            Kryoptic => KRYOPTIC.into(),
            Nss | CloudHsm | YubiHsm | NetHsm | Luna | ZeroNonce | FixedNonce => {
                home.join("shim.so")
            }
        }
    }

    /// Returns the waivers that a key of this kind needs, or `None` if the device lacks the kind.
    pub(super) fn signing(self, kind: KeyKind) -> Option<Waivers> {
        match (self, kind) {
            (Nss | Kryoptic, KeyKind::Secp256k1) | (CloudHsm, KeyKind::Ed25519) => None,
            (Nss, KeyKind::Ed25519) if !nss_has_ed25519() => None,
            (Nss, _) => Some([UnprovenOrigin].into()),
            (NetHsm, _) => Some([UnprovenOrigin, MultiPurpose].into()),
            _ => Some(Waivers::new()),
        }
    }

    /// Returns the waivers that a sealing key needs, or `None` if the device can't seal.
    pub(super) fn sealing(self) -> Option<Waivers> {
        match self {
            YubiHsm | NetHsm | ZeroNonce | FixedNonce => None,
            Nss => Some([UnprovenOrigin].into()),
            SoftHsm | Kryoptic | CloudHsm | Luna => Some(Waivers::new()),
        }
    }

    /// Returns a command with the environment that selects this device's token in `home`.
    fn command(self, program: impl AsRef<std::ffi::OsStr>, home: &Path) -> Command {
        let mut command = Command::new(program);
        command.env(DEVICE, self.name()).env(HOME, home);
        command.env("SOFTHSM2_CONF", home.join("softhsm2.conf"));
        command.env("KRYOPTIC_CONF", home.join("kryoptic.conf"));
        if self == Kryoptic {
            // `pkcs11-tool` would otherwise load the system's OpenSSL first, which may be too old.
            command.env("LD_LIBRARY_PATH", Path::new(KRYOPTIC).with_file_name("openssl/lib"));
        }
        command.env("NSS_LIB_PARAMS", format!("configdir='sql:{}'", home.join("tokens").display()));
        // NSS otherwise runs 10,000 iterations of PBKDF2 for each attribute that it reads.
        command.env("NSS_MAX_MP_PBE_ITERATION_COUNT", "1");
        command
    }

    /// Creates an empty token in `home`, with the PIN 123456.
    fn init(self, home: &Path) {
        let tokens = home.join("tokens");
        fs::create_dir(&tokens).unwrap();
        let tokens = tokens.display();
        fs::write(home.join("pin"), "123456\n").unwrap();
        fs::set_permissions(home.join("pin"), fs::Permissions::from_mode(0o600)).unwrap();
        let run = |program: &str, words: &str| {
            succeeds(self.command(program, home).args(words.split(' ')).current_dir(home));
        };
        if self == Kryoptic {
            assert!(Path::new(KRYOPTIC).is_file(), "run `scripts/install kryoptic`");
            let slot = format!("[[slots]]\nslot = 1\ndbtype = 'sqlite'\ndbargs = '{tokens}/db'\n");
            fs::write(home.join("kryoptic.conf"), slot).unwrap();
            for words in
                ["--init-token --label strongroom", "-l --login-type so --init-pin --pin 123456"]
            {
                let mut tool = self.command("pkcs11-tool", home);
                tool.args(["--module", KRYOPTIC, "--slot", "1", "--so-pin", "87654321"]);
                succeeds(tool.args(words.split(' ')));
            }
        } else if self == Nss {
            run("certutil", "-N -d sql:tokens -f pin");
        } else {
            fs::write(home.join("softhsm2.conf"), format!("directories.tokendir = {tokens}\n"))
                .unwrap();
            run(
                "softhsm2-util",
                "--init-token --free --label strongroom --so-pin 654321 --pin 123456",
            );
        }
        if self.module(home).starts_with(home) {
            fs::write(home.join("shim.c"), include_str!("shim.c")).unwrap();
            let module = if self == Nss { "libsoftokn3.so" } else { SOFTHSM };
            let defines = format!("-DMODULE=\"{module}\" -DDEVICE={}", self.name());
            run(
                "cc",
                &format!("-shared -fPIC -I/usr/include/p11-kit-1 {defines} shim.c -o shim.so"),
            );
        }
    }

    /// Runs the test `name` in a child process with a new token.
    pub(super) fn run(self, name: &str) {
        let home = tempfile::tempdir().unwrap();
        self.init(home.path());
        let mut test = self.command(env::current_exe().unwrap(), home.path());
        let printed = succeeds(test.args([
            &format!("pkcs11::tests::{name}"),
            "--exact",
            "--include-ignored",
            "--nocapture",
        ]));
        assert!(printed.contains("1 passed"), "no test is called {name}");
    }

    fn run_portable_tests(self) {
        let sealing = SEALING_TESTS.into_iter().filter(|_| self.sealing().is_some());
        SIGNING_TESTS.into_iter().chain(sealing).for_each(|name| self.run(name));
    }
}

/// Runs a command that must succeed, and returns its standard output.
fn succeeds(command: &mut Command) -> String {
    let output = command.output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}: run scripts/install"));
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}\n{printed}\n{errors}");
    printed
}

/// NSS has Ed25519 since 3.99, which is newer than Debian 12's.
fn nss_has_ed25519() -> bool {
    let query = ["--show", "--showformat=${Version}", "libnss3"];
    let version = succeeds(Command::new("dpkg-query").args(query));
    let minor = version.split(['.', '-']).nth(1).unwrap();
    minor.parse::<u32>().unwrap() >= 99
}

#[test]
#[ignore = "needs nss"]
fn the_portable_tests_pass_on_nss() {
    Nss.run_portable_tests();
}

#[test]
#[ignore = "needs kryoptic"]
fn the_portable_tests_pass_on_kryoptic() {
    Kryoptic.run_portable_tests();
}

#[test]
#[ignore = "needs softhsm, nss"]
fn the_portable_tests_pass_with_the_quirks_of_cloudhsm() {
    CloudHsm.run_portable_tests();
}

#[test]
#[ignore = "needs softhsm, nss"]
fn the_portable_tests_pass_with_the_quirks_of_yubihsm() {
    YubiHsm.run_portable_tests();
}

#[test]
#[ignore = "needs softhsm, nss"]
fn the_portable_tests_pass_with_the_quirks_of_nethsm() {
    NetHsm.run_portable_tests();
}

#[test]
#[ignore = "needs softhsm, nss"]
fn the_portable_tests_pass_with_the_quirks_of_luna() {
    Luna.run_portable_tests();
}

#[test]
#[ignore = "needs softhsm, nss"]
fn a_device_that_repeats_its_nonce_seals_nothing() {
    for device in [ZeroNonce, FixedNonce] {
        device.run("devices::trials_report_what_the_device_supports_and_leave_no_key");
    }
}

#[test]
#[ignore = "needs softhsm"]
fn trials_report_what_the_device_supports_and_leave_no_key() {
    with_hsm("devices::trials_report_what_the_device_supports_and_leave_no_key", |home| {
        let hsm = open(home);
        let device = Device::current();
        let waivers = |trial: Result<HsmTrial, _>| match trial {
            Err(HsmError::Unsupported { .. }) => None,
            other => Some(other.unwrap().waivers),
        };
        for kind in KeyKind::ALL {
            assert_eq!(waivers(hsm.try_signing(kind)), device.signing(kind), "{kind:?}");
        }
        assert_eq!(waivers(hsm.try_sealing()), device.sealing());
        // Neither a missing mechanism nor a missing waiver was mistaken for an outage.
        assert_eq!(hsm.connection.read().unwrap().generation, 1);
        let session = raw_session(&hsm);
        for class in [ObjectClass::PRIVATE_KEY, ObjectClass::PUBLIC_KEY, ObjectClass::SECRET_KEY] {
            assert_eq!(session.find_objects(&[Attribute::Class(class)]).unwrap(), []);
        }
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_sealing_key_is_exportable_only_while_the_configuration_says_so() {
    with_hsm("devices::a_sealing_key_is_exportable_only_while_the_configuration_says_so", |home| {
        let sealing_waivers = Waivers::from([ExportableUnderWrap]);
        let config = HsmConfig { sealing_waivers: sealing_waivers.clone(), ..settings(home) };
        let hsm = HsmToken::open(config).unwrap();
        let key = hsm.create_wrapping_key("kek").unwrap();
        hsm.seal(&key, b"", &strongroom_secrets::Secret::new(vec![1; 32])).unwrap();
        drop(hsm);
        assert_eq!(needed_waivers(open(home).wrapping_key("kek")), sealing_waivers);
    });
}
