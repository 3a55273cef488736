//! Fuzz harness for the envelope encryption of a signer's files. Only the original ciphertext may
//! decrypt, and only under the context string that it was sealed with.

use std::sync::LazyLock;

use strongroom_secrets::{Sealer, Secret};

const CONTEXT: &str = "strongroom/frost-share/v1 key:1 signer:1 epoch:1";

struct Fixture {
    sealer: Sealer,
    sealed: Vec<u8>,
}

/// Created once, because Argon2 is slow.
static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let home = tempfile::tempdir().unwrap();
    let sealer = Sealer::create(home.path(), &Secret::new(b"passphrase".to_vec())).unwrap();
    let sealed = sealer.seal(CONTEXT, b"a share").unwrap();
    Fixture { sealer, sealed }
});

/// If the first byte is even, the rest is the file. If it is odd, the rest is a patch to a valid
/// file.
pub(super) fn open(bytes: &[u8]) -> bool {
    let Some((how, rest)) = bytes.split_first() else { return false };
    let Fixture { sealer, sealed } = &*FIXTURE;
    let file = if how % 2 == 0 { rest.to_vec() } else { super::patched(sealed, rest) };
    match sealer.open_sealed(CONTEXT, &file) {
        Ok(secret) => {
            assert_eq!(secret.expose(), b"a share");
            assert_eq!(file, *sealed, "another file was decrypted");
            assert!(sealer.open_sealed("another", &file).is_err());
            true
        }
        Err(_) => false,
    }
}
