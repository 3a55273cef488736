//! Decrypts a signer's share files, as an attacker with its disk and passphrase would.

use std::path::{Path, PathBuf};

use strongroom_secrets::{Sealer, read_secret};
use strongroom_signer::shares::ShareName;

/// A decrypted key share.
pub struct Opened {
    /// The encrypted file.
    pub file: PathBuf,
    /// The participant's number, which is the share's x coordinate.
    pub participant: u16,
    /// The signing share.
    pub share: Vec<u8>,
}

/// Returns the Taproot FROST shares in the data directory of the signer with this ID.
pub fn open_shares(signer: &str, data: &Path, passphrase_file: &Path) -> Vec<Opened> {
    let sealer = Sealer::open(data, &read_secret(passphrase_file).unwrap()).unwrap();
    let mut shares = Vec::new();
    for path in data.read_dir().unwrap().flatten().map(|entry| entry.path()) {
        let name = path.file_name().unwrap().to_str().unwrap();
        let name = name.strip_prefix("share-").and_then(|name| name.strip_suffix(".sealed"));
        let Some((key, epoch)) = name.and_then(|name| name.rsplit_once('-')) else { continue };
        let name = ShareName {
            key: key.parse().unwrap(),
            signer: signer.parse().unwrap(),
            epoch: epoch.parse().unwrap(),
        };
        let protocol = strongroom_domain::key::Protocol::FrostSecp256k1Tr;
        let opened = name.load(&sealer, data, protocol).unwrap().share;
        let share = opened.signing_share().expose().to_vec();
        shares.push(Opened { file: path, participant: opened.participant(), share });
    }
    shares
}
