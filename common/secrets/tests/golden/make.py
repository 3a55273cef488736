"""Makes the golden files of `common/secrets/src/tests.rs`, as `common/secrets/src/envelope.rs` describes them.

Needs argon2-cffi and pycryptodome. All random values are fixed here."""

from argon2.low_level import Type, hash_secret_raw
from Crypto.Cipher import ChaCha20_Poly1305

SALT = bytes(range(16))
KEY = hash_secret_raw(b"correct horse", SALT, 3, 64 * 1024, 4, 32, Type.ID)


def encrypt(key, nonce, data, aad):
    cipher = ChaCha20_Poly1305.new(key=key, nonce=nonce)
    cipher.update(aad)
    return nonce + b"".join(cipher.encrypt_and_digest(data))


def counted(data):
    return len(data).to_bytes(2, "big") + data


def seal(context, secret, seed):
    data_key = bytes([seed]) * 32
    purpose = b"strongroom-seal1" + SALT + counted(context)
    wrapped = encrypt(KEY, bytes([seed + 1]) * 24, data_key, purpose)
    passphrase = b"\x01" + bytes(8)
    head = purpose + b"\x01" + passphrase + counted(wrapped)
    return head + encrypt(data_key, bytes([seed + 2]) * 24, secret, head)


for name, context, secret, seed in [
    ("seal.hex", b"strongroom/seal-mark", b"", 1),
    ("share.hex", b"signer:1/key:1/epoch:1", b"the share", 4),
]:
    with open(name, "w") as file:
        file.write(seal(context, secret, seed).hex() + "\n")
