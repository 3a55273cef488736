//! Wallet keys for the shared [scenario](crate::scenario), with addresses and signatures that a
//! real network would accept. A *seed* is one byte, repeated to form a private key.

use crate::ids::{ETH, LTC, TestWallet};
use bitcoin::key::{Keypair, TapTweak as _};
use bitcoin::secp256k1::{Message, Scalar, Secp256k1, SecretKey};
use k256::ecdsa::{Signature, SigningKey, hazmat::SignPrimitive, signature::hazmat::PrehashSigner};
use strongroom_chains::{
    SignedTx, SigningPayload, address_of,
    ethereum::{self, Chain, Gas, MIN_GAS, UnsignedTx},
    frost::{GroupKey, KeyPath},
    proof_of_possession::payload,
};
use strongroom_domain::{
    Address, Bytes, Command, Intent, KeyId, LogId, Network, approval_message,
    key::{Protocol, Proven},
};

/// The seed of the Ethereum wallet's key.
pub const ETH_SEED: u8 = 7;
/// The seed of an external key, whose address receives the Ethereum withdrawals.
pub const EXTERNAL_SEED: u8 = 8;
/// The seed of the Litecoin wallet's key.
const LTC_SEED: u8 = 9;

/// A wallet's public key and addresses, and the allowlisted destination on its network.
pub struct WalletKeys {
    pub(crate) public_key: Bytes,
    pub(crate) deposit: Address,
    pub(crate) change: Address,
    pub(crate) destination: Address,
    /// Signs the given proof-of-possession message.
    pub(crate) prove: fn(&str) -> Bytes,
}

/// Dummy keys that pass the checks in `domain` but not those in `chains`. Each address begins with
/// `prefix`.
pub fn placeholder_keys(prefix: &str) -> WalletKeys {
    let address = |name: &str| format!("{prefix}{name}").parse().unwrap();
    WalletKeys {
        public_key: Bytes(vec![2; 33]),
        deposit: address("deposit"),
        change: address("change"),
        destination: address("destination"),
        prove: |_| Bytes(vec![7; 64]),
    }
}

/// The default keys of [`LTC`] and [`ETH`], in that order.
pub(crate) fn real_keys() -> [WalletKeys; 2] {
    [ltc_keys(), eth_keys::<ETH_SEED, EXTERNAL_SEED>()]
}

/// The secp256k1 private key derived from `seed`.
pub fn secret_key(seed: u8) -> SigningKey {
    SigningKey::from_bytes(&[seed; 32].into()).unwrap()
}

/// The secp256k1 private key 1, whose public key is the generator.
pub fn generator_key() -> SigningKey {
    k256::NonZeroScalar::new(k256::Scalar::ONE).unwrap().into()
}

/// The public key in compressed SEC 1 encoding.
pub fn compressed_key(key: &SigningKey) -> [u8; 33] {
    key.verifying_key().to_encoded_point(true).as_bytes().try_into().unwrap()
}

/// The keys of an Ethereum wallet derived from `SEED`, whose allowlisted destination is derived
/// from `OTHER`.
pub fn eth_keys<const SEED: u8, const OTHER: u8>() -> WalletKeys {
    let address =
        |seed| address_of(Network::ETHEREUM_DEV, &compressed_key(&secret_key(seed))).unwrap();
    WalletKeys {
        public_key: Bytes(compressed_key(&secret_key(SEED)).to_vec()),
        deposit: address(SEED),
        change: address(SEED),
        destination: address(OTHER),
        prove: |text| {
            let payload = payload(Protocol::Pkcs11Secp256k1, 1, text);
            Bytes(sign_low_s(&secret_key(SEED), &payload.hash().unwrap()).to_bytes().to_vec())
        },
    }
}

/// The keys of the Litecoin wallet.
pub fn ltc_keys() -> WalletKeys {
    let network = Network::LITECOIN_REGTEST;
    let key = compressed_key(&secret_key(LTC_SEED));
    let child = |change| {
        let path = KeyPath { change, index: 0 };
        let child = GroupKey::from_bytes(&key).unwrap().child(path).unwrap();
        address_of(network, &child.to_bytes()).unwrap()
    };
    let destination = address_of(network, &compressed_key(&secret_key(10))).unwrap();
    WalletKeys {
        public_key: Bytes(key.to_vec()),
        deposit: child(0),
        change: child(1),
        destination,
        prove: |text| {
            let payload = payload(Protocol::FrostSecp256k1Tr, 1, text);
            Bytes(sign_as_wallet(LTC, &payload).to_vec())
        },
    }
}

/// Returns the proof of possession of a new key whose private key is `secret`: a FROST key on
/// secp256k1, or a single ECDSA key.
pub fn prove_possession(
    log: LogId,
    key: KeyId,
    protocol: Protocol,
    secret: &SigningKey,
) -> Command {
    let public_key = Bytes(compressed_key(secret).to_vec());
    let text = approval_message::proof_of_possession(log, key, 1, &public_key);
    let payload = payload(protocol, 1, &text);
    let signature = if protocol == Protocol::FrostSecp256k1Tr {
        sign_taproot(secret, &payload).to_vec()
    } else {
        sign_low_s(secret, &payload.hash().unwrap()).to_bytes().to_vec()
    };
    Command::ProveKey { key, proven: Proven { epoch: 1, signatures: vec![Bytes(signature)] } }
}

/// Signs as the wallet's signers would: ECDSA for [`ETH`], and BIP 340 with the Taproot-tweaked
/// child key for [`LTC`].
pub fn sign_as_wallet(ids: TestWallet, payload: &SigningPayload) -> [u8; 64] {
    if ids == ETH {
        return sign_low_s(&secret_key(ETH_SEED), &payload.hash().unwrap()).to_bytes().into();
    }
    sign_taproot(&secret_key(LTC_SEED), payload)
}

/// Makes a BIP 340 signature with the Taproot-tweaked child of `key`, as a FROST group would.
pub fn sign_taproot(key: &SigningKey, payload: &SigningPayload) -> [u8; 64] {
    let hash = payload.hash().unwrap();
    let group = GroupKey::from_bytes(&compressed_key(key)).unwrap();
    let offset = group.child(payload.path.unwrap()).unwrap().offset();
    let own = SecretKey::from_slice(&key.to_bytes()).unwrap();
    let own = own.add_tweak(&Scalar::from_be_bytes(offset).unwrap()).unwrap();
    let secp = Secp256k1::new();
    let pair = Keypair::from_secret_key(&secp, &own).tap_tweak(&secp, None).to_keypair();
    secp.sign_schnorr_no_aux_rand(&Message::from_digest(hash), &pair).serialize()
}

/// Makes an ECDSA signature normalized to low s, since high-s signatures are rejected.
pub fn sign_low_s(key: &SigningKey, digest: &[u8; 32]) -> Signature {
    let signature: Signature = key.sign_prehash(digest).unwrap();
    signature.normalize_s().unwrap_or(signature)
}

/// The maximum fee of a transaction from [`unsigned_tx`], in wei: 21,000 gas at 2 gwei.
pub const HIGHEST_COST: u128 = 42_000_000_000_000;

/// Builds the Ethereum transaction for `intent`, with fixed gas prices.
pub fn unsigned_tx(intent: &Intent, account_nonce: u64) -> UnsignedTx {
    let limit = MIN_GAS;
    let max_fee_per_gas = 2_000_000_000;
    let max_priority_fee = 1_000_000_000;
    let gas = Gas { limit, max_fee_per_gas, max_priority_fee };
    let chain = Chain::for_network(Network::ETHEREUM_DEV).unwrap();
    ethereum::build(chain, intent, account_nonce, gas).unwrap()
}

/// Signs with the key derived from `seed`. Pass [`ETH_SEED`] for the wallet's key.
pub fn signed_tx(unsigned: &UnsignedTx, seed: u8) -> SignedTx {
    let key = secret_key(seed);
    let signature = sign_low_s(&key, &unsigned.signing_hash());
    unsigned.assemble(&compressed_key(&key), &signature.to_bytes().into()).unwrap()
}

/// Like [`signed_tx`], but with a chosen ECDSA nonce `k` (not the account nonce).
pub fn signed_tx_with_nonce(unsigned: &UnsignedTx, seed: u8, nonce: u64) -> SignedTx {
    let key = secret_key(seed);
    let digest = unsigned.signing_hash();
    let nonce = k256::Scalar::from(nonce);
    let (signature, _) = key.as_nonzero_scalar().try_sign_prehashed(nonce, &digest.into()).unwrap();
    let signature = signature.normalize_s().unwrap_or(signature);
    unsigned.assemble(&compressed_key(&key), &signature.to_bytes().into()).unwrap()
}
