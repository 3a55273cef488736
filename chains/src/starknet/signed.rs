//! Converts signed Starknet transactions to the JSON that nodes accept over RPC.
//!
//! Strongroom stores a signed transaction in a format of its own: the compressed public key (33
//! bytes), the number of signatures (1 byte), the signatures (65 bytes each), and the unsigned
//! transaction. An account's first payment has three signatures, because it comes with an
//! [`AccountDeployment`], unless it was found on chain. Every other transaction has one.

use super::{
    address::{Account, SALT},
    hash::{Word, halves, number},
    token,
    transaction::{Bound, Transaction},
};
use crate::Payment;
use serde_json::{Value, json};
use strongroom_domain::{Address, Network, Tokens};

/// A recoverable ECDSA signature: *r*, *s* and the recovery byte *v*.
type Signature = [u8; 65];

/// Splits a signed transaction into the public key, the signatures and the unsigned transaction.
pub(super) fn split(raw: &[u8]) -> Option<(&[u8; 33], &[Signature], &[u8])> {
    let (key, rest) = raw.split_first_chunk()?;
    let (count, rest) = rest.split_first()?;
    let (signatures, unsigned) = rest.split_at_checked(usize::from(*count).checked_mul(65)?)?;
    let (signatures, _) = signatures.as_chunks::<65>();
    Some((key, signatures, unsigned))
}

/// The RPC objects to broadcast for one signed transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Submission {
    /// The address of the paying account.
    pub from: Word,
    /// What must be broadcast before `payment`. `None` unless this is the account's first payment.
    pub first: Option<AccountDeployment>,
    /// The `INVOKE` transaction that makes the payment, or cancels it.
    pub payment: Value,
}

/// The two alternative transactions with nonce 0, one of which must precede an account's first
/// payment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccountDeployment {
    /// The `DEPLOY_ACCOUNT` transaction.
    pub deployment: Value,
    /// An empty `INVOKE` that only consumes nonce 0. Broadcast instead of `deployment` if a third
    /// party has already deployed the account.
    pub instead: Value,
}

/// Converts a signed transaction to RPC objects. Returns `None` if `raw` is not in Strongroom's
/// format. Does not verify the signatures.
pub fn submission(network: Network, raw: &[u8]) -> Option<Submission> {
    let (key, signatures, unsigned) = split(raw)?;
    let account = Account::from_public_key(network, key).ok()?;
    let transaction = Transaction::parse(&account, unsigned).ok()?;
    let first = match signatures {
        [_] => None,
        [_, deployment_signature, instead_signature] => Some(AccountDeployment {
            deployment: deployment(&account, &transaction, deployment_signature),
            instead: invocation(
                &account.address,
                &transaction.noop_at_nonce_zero(),
                Some(instead_signature),
            ),
        }),
        _ => return None,
    };
    let payment = invocation(&account.address, &transaction, signatures.first());
    Some(Submission { from: account.address, first, payment })
}

/// Builds an unsigned `INVOKE` for a node to simulate, which yields the payment's gas estimate.
///
/// Returns `None` if the policy doesn't list the token or an address is invalid.
pub fn simulation_request(
    from: &Address,
    payment: &Payment,
    tokens: &Tokens,
    nonce: u64,
) -> Option<Value> {
    let network = payment.asset.network();
    let from = super::parse(network, from.as_str()).ok()?;
    let pays = token::pays(payment, tokens).ok()?;
    // More L2 gas than any payment uses. The price is 0, because a simulation is not charged.
    let bounds =
        [Bound::default(), Bound { max_amount: 1_000_000_000, price: 0 }, Bound::default()];
    Some(invocation(&from, &Transaction { nonce, bounds, tip: 0, pays: Some(pays) }, None))
}

/// Builds the RPC object of an `INVOKE` transaction.
fn invocation(from: &Word, transaction: &Transaction, signature: Option<&Signature>) -> Value {
    let fields = json!({
        "type": "INVOKE",
        "sender_address": felt(from),
        "calldata": felts(&transaction.calls()),
        "account_deployment_data": [],
    });
    with_common_fields(fields, transaction, signature)
}

/// Returns what other software needs to deploy the account of a compressed public key: its class
/// hash, salt and constructor calldata. Returns `None` if the key or the network is invalid.
pub fn deployment_data(network: Network, key: &[u8]) -> Option<Value> {
    let account = Account::from_public_key(network, key).ok()?;
    Some(json!({
        "class_hash": felt(&account.chain.class),
        "salt": felt(&SALT),
        "constructor_calldata": felts(&account.constructor),
    }))
}

/// Builds the RPC object of a `DEPLOY_ACCOUNT` transaction, with the fees of the `first` payment.
fn deployment(account: &Account, first: &Transaction, signature: &Signature) -> Value {
    let fields = json!({
        "type": "DEPLOY_ACCOUNT",
        "class_hash": felt(&account.chain.class),
        "contract_address_salt": felt(&SALT),
        "constructor_calldata": felts(&account.constructor),
    });
    with_common_fields(fields, &first.noop_at_nonce_zero(), Some(signature))
}

/// Adds the fields that all version 3 transactions share.
fn with_common_fields(
    mut fields: Value,
    transaction: &Transaction,
    signature: Option<&Signature>,
) -> Value {
    let Transaction { nonce, bounds, tip, .. } = transaction;
    let bound = |Bound { max_amount, price }: Bound| json!({ "max_amount": format!("{max_amount:#x}"), "max_price_per_unit": format!("{price:#x}") });
    let [l1, l2, data] = bounds.map(bound);
    let common = json!({
        "version": "0x3",
        "nonce": format!("{nonce:#x}"),
        "signature": felts(&signature.map_or_default(signature_words)),
        "resource_bounds": { "l1_gas": l1, "l2_gas": l2, "l1_data_gas": data },
        "tip": format!("{tip:#x}"),
        "paymaster_data": [],
        "nonce_data_availability_mode": "L1",
        "fee_data_availability_mode": "L1",
    });
    if let (Value::Object(fields), Value::Object(common)) = (&mut fields, common) {
        fields.extend(common);
    }
    fields
}

/// Encodes a signature for the account contract: *r* and *s* as two felts each, then the Y parity,
/// which older versions of the contract require.
fn signature_words(signature: &Signature) -> Vec<Word> {
    let (numbers, parity) = signature.as_chunks::<32>();
    // *v* is 27 if the nonce point's Y coordinate is even, and 28 if it is odd.
    let is_odd = parity == [28];
    numbers.iter().flat_map(halves).chain([number(is_odd.into())]).collect()
}

fn felts(words: &[Word]) -> Vec<String> {
    words.iter().map(felt).collect()
}

/// Formats a felt as `0x`-prefixed hex without leading zeros, as nodes require.
pub fn felt(word: &Word) -> String {
    let digits = hex::encode(word);
    let digits = digits.trim_start_matches('0');
    format!("0x{}", if digits.is_empty() { "0" } else { digits })
}
