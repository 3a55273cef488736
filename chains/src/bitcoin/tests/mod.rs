//! Shared fixtures for the tests of the Bitcoin family (Bitcoin, Litecoin and Bitcoin Cash).
//!
//! [`TestWallet`] is a single-signature wallet with deterministic keys. An [`Intent`] describes the
//! payment that was approved, from which a transaction is built. Amounts are in satoshis.

mod cash;
mod message;
mod properties;
mod refusals;
mod selection;
mod stuck;
mod vectors;

use super::{
    Chain, CoinSelection, Destination, SatPerKvb, SelectionRequest, SpendCondition, UnsignedTx,
    build, select,
};
use crate::{DecodedTx, Payment};
use bitcoin::{
    TapNodeHash,
    key::{Keypair, Secp256k1, TapTweak},
    secp256k1::{All, Message, SecretKey},
};
use std::{collections::BTreeMap, sync::LazyLock};
use strongroom_domain::{
    Address, AddressPath, Amount, Branch, Digest, Intent, Network,
    wallet::{OutPoint, Utxo},
};
use strongroom_domain_testkit::builders::withdrawal_intent;

static SIGNING: LazyLock<Secp256k1<All>> = LazyLock::new(Secp256k1::new);

/// A wallet with eight deposit addresses and one change address, each with its own key.
pub(crate) struct TestWallet {
    pub(crate) chain: &'static Chain,
    owned: BTreeMap<Address, AddressPath>,
}

pub(crate) const CHANGE: AddressPath = AddressPath { branch: Branch::Change, index: 7 };

impl TestWallet {
    pub(crate) fn on(network: Network) -> Self {
        let chain = Chain::for_network(network).unwrap();
        let deposits = (0..8).map(deposit);
        let owned = deposits.chain([CHANGE]).map(|path| (address(chain, path), path)).collect();
        Self { chain, owned }
    }

    /// Returns the path of `address` if it belongs to the wallet.
    pub(crate) fn owns(&self, address: &Address) -> Option<AddressPath> {
        self.owned.get(address).copied()
    }

    /// Signs each input: with ECDSA on Bitcoin Cash, and as a Taproot key-path spend elsewhere.
    pub(crate) fn sign(&self, unsigned: &UnsignedTx) -> Vec<[u8; 64]> {
        let secp = &*SIGNING;
        let paths = unsigned.paths(&|a| self.owns(a)).unwrap();
        let sign = |(path, hash)| {
            let key = keypair(path);
            let message = Message::from_digest(hash);
            if self.chain.cash {
                return secp.sign_ecdsa(&message, &key.secret_key()).serialize_compact();
            }
            let key = key.tap_tweak(secp, None::<TapNodeHash>);
            secp.sign_schnorr_no_aux_rand(&message, &key.to_keypair()).serialize()
        };
        paths.into_iter().zip(unsigned.digests().unwrap()).map(sign).collect()
    }

    /// Decodes a transaction as signers do.
    pub(crate) fn read(&self, unsigned: &UnsignedTx) -> DecodedTx {
        unsigned.decode(&|address| self.owns(address)).unwrap()
    }

    pub(crate) fn intent(&self, to: Destination, amount: u64, max_fee: u64) -> Intent {
        intent(self.chain.network, to.address(self.chain).unwrap(), amount.into(), max_fee.into())
    }

    /// Builds a payment of 60,000 satoshis from one UTXO of 100,000, with change.
    pub(crate) fn example(&self) -> UnsignedTx {
        let to = Destination::P2wpkh([9; 20]);
        let utxos = [utxo(1, 100_000)];
        let plan = select(&request(self.chain, to, 60_000, &utxos)).unwrap();
        assert!(plan.change.is_some());
        self.build(to, 60_000, &plan)
    }

    /// Builds the transaction for a coin selection, with no limit on the fee.
    pub(crate) fn build(&self, to: Destination, amount: u64, plan: &CoinSelection) -> UnsignedTx {
        let intent = self.intent(to, amount, u64::MAX);
        build(self.chain, &intent, plan, CHANGE, |path| Some(public_key(path))).unwrap()
    }
}

/// Returns an intent to pay the network's native asset, with fixed IDs.
pub(crate) fn intent(
    network: Network,
    destination: Address,
    amount: u128,
    max_fee: u128,
) -> Intent {
    let intent = withdrawal_intent(
        "01890a5d-ac96-774b-bcce-b302099a8057".parse().unwrap(),
        "01890a5d-ac96-774b-bcce-b302099a8058".parse().unwrap(),
        "01890a5d-ac96-774b-bcce-b302099a8059".parse().unwrap(),
        network.native_asset(),
        destination,
        amount,
        max_fee,
    );
    // Lightning's native asset belongs to its base chain.
    Intent { network, ..intent }
}

/// Returns a coin selection request at 2 sat/vB, with no effective limit on the fee or the number
/// of inputs.
pub(crate) fn request<'a>(
    chain: &'static Chain,
    destination: Destination,
    amount: u64,
    utxos: &'a [Utxo],
) -> SelectionRequest<'a> {
    SelectionRequest {
        input: if chain.cash { super::cash::KEY_INPUT } else { super::KEY_PATH_INPUT },
        max_inputs: usize::MAX,
        chain,
        destinations: vec![destination],
        amount: sats(amount),
        subtract_fee: false,
        max_fee: sats(chain.max_money),
        rate: SatPerKvb(2_000),
        utxos,
        keep: &[],
    }
}

/// Returns the payment that a transaction for `intent` must decode to.
pub(crate) fn expected_payment(intent: &Intent) -> Payment {
    Payment { asset: intent.asset, to: intent.destination.clone(), amount: intent.amount }
}

/// Whether the transactions share an input, so that only one of them can confirm.
pub(crate) fn share_an_input(first: &UnsignedTx, other: &UnsignedTx) -> bool {
    first.spends().any(|utxo| other.spends().any(|spent| spent == utxo))
}

pub(crate) fn sats(units: u64) -> Amount {
    Amount::new(units.into())
}

pub(crate) const fn deposit(index: u32) -> AddressPath {
    AddressPath { branch: Branch::Deposit, index }
}

/// Returns a UTXO whose outpoint is unique to `number`, at one of the wallet's eight deposit
/// addresses.
pub(crate) fn utxo(number: u32, units: u64) -> Utxo {
    let path = deposit(number % 8);
    let outpoint = OutPoint {
        txid: hex::encode(Digest::sha256(&number.to_be_bytes()).0).into(),
        vout: number,
    };
    Utxo::new(outpoint, sats(units), path)
}

/// Derives a test key by hashing the path. This is not BIP 32.
fn keypair(path: AddressPath) -> Keypair {
    let secret = Digest::sha256(format!("a public secret: {path}").as_bytes());
    let secret = SecretKey::from_slice(&secret.0).unwrap();
    Keypair::from_secret_key(&SIGNING, &secret)
}

pub(crate) fn public_key(path: AddressPath) -> [u8; 33] {
    keypair(path).public_key().serialize()
}

fn address(chain: &Chain, path: AddressPath) -> Address {
    SpendCondition::Key(public_key(path)).destination(chain).unwrap().address(chain).unwrap()
}
