//! Fuzz harness for the encrypted messages between signers. Only the original plaintext may come
//! out, and only under its own context (protocol, session, round, sender and receiver).

use strongroom_secrets::Secret;
use strongroom_signer::channel::{ChannelKey, ChannelPublicKey, MessageContext};
use uuid::Uuid;

/// The plaintext of the seeds.
const MESSAGE: &[u8] = b"a share of a key";

/// Returns the fixed keys of the sender and the receiver.
fn keys() -> [ChannelKey; 2] {
    [[1; 32], [2; 32]].map(|bytes| ChannelKey::from_bytes(&bytes).unwrap())
}

fn context() -> MessageContext<'static> {
    MessageContext {
        protocol: "ceremony/dkls23-secp256k1/1",
        session: Uuid::from_u128(3),
        round: 2,
        sender: Uuid::from_u128(1),
        receiver: Uuid::from_u128(2),
    }
}

/// Returns a seed: a valid ciphertext.
pub fn seal() -> Vec<u8> {
    let [from, to] = keys();
    from.seal(&to.public(), &context(), &Secret::new(MESSAGE.to_vec())).unwrap()
}

/// Tries the input as a public channel key and as a ciphertext. Returns whether it decrypted.
pub(super) fn open(bytes: &[u8]) -> bool {
    let [from, to] = keys();
    if let Ok(public) = ChannelPublicKey::from_bytes(bytes) {
        assert_eq!(public.to_bytes(), bytes);
    }
    match to.open(&from.public(), &context(), bytes) {
        Ok(opened) => {
            assert_eq!(opened.expose(), MESSAGE, "a forged message was decrypted");
            let other = MessageContext { round: 3, ..context() };
            assert!(to.open(&from.public(), &other, bytes).is_err());
            true
        }
        Err(_) => false,
    }
}
