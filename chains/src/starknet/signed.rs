//! Signed transactions: the account's key, its signatures and the transaction. Nodes take them as JSON.

use super::{
    address::{Account, SALT},
    hash::{Word, halves, number},
    token,
    transaction::{Bound, Bounds, Transaction},
};
use crate::Payment;
use serde_json::{Value, json};
use strongroom_domain::{Address, Network, Tokens};

/// *r*, *s*, and the byte that says which of two keys made them.
type Signature = [u8; 65];

/// Splits a signed transaction into the key, the signatures and the unsigned transaction.
pub(super) fn split(raw: &[u8]) -> Option<(&[u8; 33], &[Signature], &[u8])> {
    let (key, rest) = raw.split_first_chunk()?;
    let (count, rest) = rest.split_first()?;
    let (signatures, unsigned) = rest.split_at_checked(usize::from(*count).checked_mul(65)?)?;
    let (signatures, _) = signatures.as_chunks::<65>();
    Some((key, signatures, unsigned))
}

/// The JSON that a node gets for a signed transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Submission {
    pub from: Word,
    /// `None` unless this is the account's first payment.
    pub first: Option<AccountDeployment>,
    pub payment: Value,
}

/// An account must be deployed before its first payment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AccountDeployment {
    pub deployment: Value,
    /// Replaces the deployment if somebody else has deployed the account.
    pub instead: Value,
}

/// Reads a signed transaction of ours.
pub fn submission(network: Network, raw: &[u8]) -> Option<Submission> {
    let (key, signatures, unsigned) = split(raw)?;
    let account = Account::from_public_key(network, key).ok()?;
    let transaction = Transaction::parse(&account, unsigned).ok()?;
    let first = match signatures {
        [_] => None,
        [_, deployment_signature, instead_signature] => Some(AccountDeployment {
            deployment: deployment(&account, &transaction.bounds, deployment_signature),
            instead: invocation(
                &account.address,
                &transaction.instead_of_deployment(),
                Some(instead_signature),
            ),
        }),
        _ => return None,
    };
    let payment = invocation(&account.address, &transaction, signatures.first());
    Some(Submission { from: account.address, first, payment })
}

/// A payment without a signature, for which a node estimates the gas. `None` if the policy has no such token.
pub fn trial(from: &Address, payment: &Payment, tokens: &Tokens, nonce: u64) -> Option<Value> {
    let network = payment.asset.network();
    let from = super::parse(network, from.as_str()).ok()?;
    let pays = token::pays(payment, tokens).ok()?;
    // More L2 gas than any payment uses. It costs nothing, because nobody pays for a trial.
    let bounds =
        [Bound::default(), Bound { max_amount: 1_000_000_000, price: 0 }, Bound::default()];
    Some(invocation(&from, &Transaction { nonce, bounds, pays: Some(pays) }, None))
}

fn invocation(from: &Word, transaction: &Transaction, signature: Option<&Signature>) -> Value {
    let fields = json!({
        "type": "INVOKE",
        "sender_address": felt(from),
        "calldata": felts(&transaction.calls()),
        "account_deployment_data": [],
    });
    with_common_fields(fields, &transaction.bounds, transaction.nonce, signature)
}

fn deployment(account: &Account, bounds: &Bounds, signature: &Signature) -> Value {
    let fields = json!({
        "type": "DEPLOY_ACCOUNT",
        "class_hash": felt(&account.chain.class),
        "contract_address_salt": felt(&SALT),
        "constructor_calldata": felts(&account.constructor),
    });
    with_common_fields(fields, bounds, 0, Some(signature))
}

fn with_common_fields(
    mut fields: Value,
    bounds: &Bounds,
    nonce: u64,
    signature: Option<&Signature>,
) -> Value {
    let bound = |Bound { max_amount, price }: Bound| json!({ "max_amount": format!("{max_amount:#x}"), "max_price_per_unit": format!("{price:#x}") });
    let [l1, l2, data] = bounds.map(bound);
    let common = json!({
        "version": "0x3",
        "nonce": format!("{nonce:#x}"),
        "signature": felts(&signature.map(in_words).unwrap_or_default()),
        "resource_bounds": { "l1_gas": l1, "l2_gas": l2, "l1_data_gas": data },
        "tip": "0x0",
        "paymaster_data": [],
        "nonce_data_availability_mode": "L1",
        "fee_data_availability_mode": "L1",
    });
    if let (Value::Object(fields), Value::Object(common)) = (&mut fields, common) {
        fields.extend(common);
    }
    fields
}

/// Writes a signature as the account contract takes it: *r* and *s* in two parts each, and the parity, which older
/// versions need.
fn in_words(signature: &Signature) -> Vec<Word> {
    let (numbers, parity) = signature.as_chunks::<32>();
    // The byte is 27 for an even Y coordinate of the nonce point, and 28 for an odd one.
    let is_odd = parity == [28];
    numbers.iter().flat_map(halves).chain([number(is_odd.into())]).collect()
}

fn felts(words: &[Word]) -> Vec<String> {
    words.iter().map(felt).collect()
}

/// Writes a number without zeros at the beginning, as nodes require.
pub fn felt(word: &Word) -> String {
    let digits = hex::encode(word);
    let digits = digits.trim_start_matches('0');
    format!("0x{}", if digits.is_empty() { "0" } else { digits })
}
