//! SoftHSM, a software implementation of PKCS#11. Each signer has its own token.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{binaries::run, random_text, replicate, write_private};

/// The path of the module in Debian's package.
const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";

/// The files of a SoftHSM token.
#[derive(Clone, Debug)]
pub struct Hsm {
    /// The value of `SOFTHSM2_CONF`.
    pub configuration: PathBuf,
    /// The PKCS#11 library. `STRONGROOM_SOFTHSM_MODULE` overrides its default path.
    pub module: PathBuf,
    /// The PKCS#11 token label.
    pub label: String,
    /// The file with the user PIN.
    pub pin_file: PathBuf,
    /// The directory with the token's objects.
    pub objects: PathBuf,
}

impl Hsm {
    /// Creates a token in `directory`.
    pub fn init(directory: &Path) -> Self {
        let hsm = Self::at(directory);
        assert!(hsm.module.is_file(), "{} is missing: run scripts/install", hsm.module.display());
        std::fs::create_dir_all(&hsm.objects).expect("a directory");
        hsm.configure();
        let pin = random_text();
        write_private(&hsm.pin_file, &pin);
        // The tool takes PINs only as arguments. That is acceptable for a test token.
        run(Command::new("softhsm2-util").env("SOFTHSM2_CONF", &hsm.configuration).args([
            "--init-token",
            "--free",
            "--label",
            &hsm.label,
            "--pin",
            &pin,
            "--so-pin",
            &random_text(),
        ]));
        hsm
    }

    /// Creates a token in `directory` with the same PIN and objects.
    #[must_use]
    pub fn copy_to(&self, directory: &Path) -> Self {
        let copy = Self::at(directory);
        replicate(&self.objects, &copy.objects);
        std::fs::copy(&self.pin_file, &copy.pin_file).expect("a copy");
        copy.configure();
        copy
    }

    /// Returns the token in `directory`, if one was created there.
    pub(super) fn open(directory: &Path) -> Option<Self> {
        Some(Self::at(directory)).filter(|hsm| hsm.objects.is_dir()).inspect(Self::configure)
    }

    /// Writes SoftHSM's configuration, which has the token's absolute path.
    fn configure(&self) {
        let text = format!(
            "directories.tokendir = {}\nobjectstore.backend = file\nlog.level = ERROR\n",
            self.objects.display()
        );
        std::fs::write(&self.configuration, text).expect("a file");
    }

    fn at(directory: &Path) -> Self {
        Self {
            configuration: directory.join("softhsm2.conf"),
            module: std::env::var("STRONGROOM_SOFTHSM_MODULE").unwrap_or(MODULE.into()).into(),
            label: "strongroom".to_owned(),
            pin_file: directory.join("pin"),
            objects: directory.join("tokens"),
        }
    }

    /// Returns the body of the `[hsm]` table for a signer with this token.
    #[must_use]
    pub fn settings(&self) -> String {
        let Self { module, label, pin_file, .. } = self;
        format!("module = {module:?}\nlabel = {label:?}\npin_file = {pin_file:?}\n")
    }
}
