//! Solana transactions: compatibility with Solana's own libraries, and Solana-specific attacks such
//! as a foreign fee payer, extra instructions and address lookup tables.
//!
//! Every transaction creates its transfer's *receipt*, an account that can be created only once, so
//! at most one attempt takes effect. Checks common to all networks are in `check/tests.rs`, as is
//! the fixture [`ApprovedWithdrawal`], which runs a signer's checks on a transaction. The sources
//! of the vectors are listed in `tests/vectors/SOURCES.md`.

use super::{
    Key, Solana, address, message,
    message::{Account, Instruction},
    omnibus_key, program,
    signed::{opened_account_indices, split},
    token,
    transaction::{MAX_RECEIPT_RENT, Mint, SolanaPayment, Transaction},
};
use crate::{
    ChainFamily, FAMILIES, Sender, WalletContext,
    check::tests::{ApprovedWithdrawal, refused},
    ed25519::{self, key_at},
};
use ed25519_dalek::{Signer as _, SigningKey};
use proptest::{collection::vec, prelude::*, sample::Index};
use serde::Deserialize;
use strongroom_domain::{AddressPath, Amount, Bytes, ErrorCode, Intent, Network, TransferId};

/// A client's deposit address.
const CLIENT: AddressPath = AddressPath::deposit(1);

/// Encodes a payment of `pays`, or a cancellation for `None`.
pub(crate) fn unsigned(context: &WalletContext<'_>, pays: Option<&Intent>) -> Bytes {
    transaction(context, pays).encode().unwrap().into()
}

/// Builds the transaction that the planner would build.
fn transaction(context: &WalletContext<'_>, pays: Option<&Intent>) -> Transaction {
    let network = context.active_wallet.network;
    let own = omnibus_key(context.sender()).unwrap();
    let protocol = context.key.plan.protocol;
    let from = key_at(protocol, context.key.public_key.as_slice(), context.from).unwrap();
    let token = pays.and_then(|intent| context.tokens.get(intent.asset));
    let token = token.map(|token| token::mint(network, token).unwrap());
    let mut transaction = Transaction {
        transfer: context.transfer.unwrap(),
        own,
        payer: if token.is_some() { own } else { from },
        blockhash: [9; 32],
        units: 1_500,
        unit_price: 100_000,
        rent: 897_840,
        pays: pays.map(|intent| {
            let to = address::parse(network, intent.destination.as_str()).unwrap();
            SolanaPayment { from, to, amount: 0, token }
        }),
    };
    let cost = transaction.cost().unwrap();
    if let (Some(pays), Some(intent)) = (&mut transaction.pays, pays) {
        pays.amount = intent.amount_after_fee(cost).unwrap().units().try_into().unwrap();
    }
    transaction
}

/// The contents of `solana.json`.
#[derive(Deserialize)]
struct Golden {
    transfer: TransferId,
    blockhash: String,
    rent: u64,
    payee: String,
    mint: String,
    vectors: Vec<Vector>,
}

#[derive(Deserialize)]
struct Vector {
    name: String,
    payer: String,
    units: u32,
    unit_price: u64,
    message: String,
    /// The same message with its accounts in the order of Solana's libraries.
    sorted: String,
    signature: Option<String>,
    raw: Option<String>,
    pays: Option<Paid>,
}

#[derive(Deserialize)]
struct Paid {
    from: String,
    amount: u64,
    standard: Option<String>,
}

fn key(text: &str) -> Key {
    hex::decode(text).unwrap().try_into().unwrap()
}

fn vectors() -> Golden {
    serde_json::from_str(include_str!("../../tests/vectors/solana.json")).unwrap()
}

/// The private key of the wallet in `check/tests.rs` (RFC 8032, section 7.1, test 1).
fn secret() -> SigningKey {
    let secret = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
    SigningKey::from_bytes(&key(secret))
}

#[test]
fn transactions_match_those_of_solanas_libraries() {
    let Golden { transfer, blockhash, rent, payee, mint, vectors } = vectors();
    let own = secret().verifying_key().to_bytes();
    assert_eq!(vectors.len(), 6);
    for vector in vectors {
        let pays = vector.pays.map(|pays| {
            let program = pays.standard.map(|standard| match standard.as_str() {
                "token" => program::TOKEN,
                _ => program::TOKEN_2022,
            });
            let address = address::decode(&mint).unwrap();
            let token = program.map(|program| Mint { program, address, decimals: 6 });
            let to = address::decode(&payee).unwrap();
            SolanaPayment { from: key(&pays.from), to, amount: pays.amount, token }
        });
        let transaction = Transaction {
            transfer,
            own,
            payer: key(&vector.payer),
            blockhash: address::decode(&blockhash).unwrap(),
            units: vector.units,
            unit_price: vector.unit_price,
            rent,
            pays,
        };
        let unsigned = transaction.encode().unwrap();
        assert_eq!(hex::encode(&unsigned), vector.message, "{}", vector.name);
        assert_eq!(
            Transaction::parse(&unsigned, own, transfer),
            Ok(transaction),
            "{}",
            vector.name
        );
        // Solana's libraries order the accounts differently. Our parser accepts only our order.
        let sorted = hex::decode(&vector.sorted).unwrap();
        assert!(Transaction::parse(&sorted, own, transfer).is_err(), "{}", vector.name);
        let Some((signature, raw)) = vector.signature.zip(vector.raw) else { continue };
        let withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
        let sender =
            Sender { network: Network::SOLANA, key: &withdrawal.key, from: AddressPath::OMNIBUS };
        let signed = secret().sign(&unsigned).to_bytes();
        assert_eq!(hex::encode(signed), signature, "{}", vector.name);
        let unsigned = Bytes(unsigned);
        let assembled = Solana.assemble(sender, &unsigned, &[signed]).unwrap();
        assert_eq!(assembled.raw.to_string(), raw, "{}", vector.name);
        assert_eq!(Solana.check_signed(sender, &unsigned, &assembled.raw), Ok(assembled.clone()));
        assert_eq!(Solana.signatures(&assembled.raw), Some(vec![signed]));
        assert!(Solana.assemble(sender, &unsigned, &[[7; 64]]).is_err());
        assert!(Solana.assemble(sender, &unsigned, &[]).is_err());
    }
}

/// Encodes the valid payment after `change` has modified its fee payer or instructions.
fn changed(
    withdrawal: &ApprovedWithdrawal,
    change: impl FnOnce(&mut Key, &mut Vec<Instruction>),
) -> Bytes {
    let honest = transaction(&withdrawal.wallet_context(), Some(&withdrawal.intent));
    let mut payer = honest.payer;
    let mut calls = honest.instructions().unwrap();
    change(&mut payer, &mut calls);
    message::encode(payer, &honest.blockhash, &calls).into()
}

#[test]
fn a_foreign_fee_payer_or_an_additional_instruction_is_refused() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let attacker = [3; 32];
    let own = omnibus_key(withdrawal.wallet_context().sender()).unwrap();
    let unchanged = changed(&withdrawal, |_, _| {});
    withdrawal.verify_attempt(unchanged).unwrap();
    let assign = Instruction {
        program: program::SYSTEM,
        accounts: vec![Account::write(own).signing()],
        // `SystemInstruction::Assign`, which hands the account over to another program.
        data: [&1_u32.to_le_bytes()[..], &attacker].concat(),
    };
    let honest = transaction(&withdrawal.wallet_context(), Some(&withdrawal.intent));
    // A valid payment has five instructions: 0 and 1 set the compute budget, 2 and 3 fund and
    // allocate the receipt, and 4 pays.
    let cases = [
        // Here the attacker also funds the receipt.
        Transaction { payer: attacker, ..honest }.encode().unwrap().into(),
        changed(&withdrawal, |payer, _| *payer = attacker),
        changed(&withdrawal, |_, calls| calls.push(assign.clone())),
        changed(&withdrawal, |_, calls| calls.insert(0, assign.clone())),
        changed(&withdrawal, |_, calls| calls[4] = assign.clone()),
        changed(&withdrawal, |_, calls| drop(calls.remove(3))),
        changed(&withdrawal, |_, calls| calls.swap(0, 1)),
        changed(&withdrawal, |_, calls| calls[4].program = attacker),
        changed(&withdrawal, |_, calls| calls[4].accounts.push(Account::read(attacker))),
        changed(&withdrawal, |_, calls| calls.push(calls[4].clone())),
    ];
    for (number, bytes) in cases.into_iter().enumerate() {
        let result = withdrawal.verify_attempt(bytes);
        assert!(result.is_err(), "case {number}");
        refused(result, ErrorCode::SignerIntentMismatch);
    }
}

/// A versioned message can load accounts from a lookup table, which a signer can't inspect.
#[test]
fn a_versioned_message_is_refused() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let legacy = changed(&withdrawal, |_, _| {});
    // Version 0: first without a lookup table, then with one that supplies a writable account.
    let table = [&[1][..], &[5; 32], &[1, 0], &[0]].concat();
    for tables in [vec![0], table] {
        let versioned = Bytes([&[0x80][..], legacy.as_slice(), &tables].concat());
        let refusal = withdrawal.verify_attempt(versioned).unwrap_err();
        assert!(refusal.reason.diagnostic().unwrap().contains("look-up table"), "{refusal}");
    }
}

/// Fee bumps and cancellations create the same receipt as the original payment, which makes them
/// mutually exclusive.
#[test]
fn only_attempts_of_the_same_transfer_share_a_receipt() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let context = withdrawal.wallet_context();
    let intent = withdrawal.intent.clone();
    let first = transaction(&context, Some(&intent));
    let repriced = Transaction { unit_price: 1, blockhash: [8; 32], ..first.clone() };
    let cancels = transaction(&context, None);
    assert_eq!([repriced.receipt(), cancels.receipt()], [first.receipt(); 2]);
    let other = "01890a5d-ac96-774b-bcce-b30209900008".parse().unwrap();
    let other = Transaction { transfer: other, ..first.clone() };
    assert_ne!(other.receipt(), first.receipt());
    // An account with no lamports is deleted when the transaction ends, so an unfunded receipt
    // would exclude nothing.
    let vanishes = Transaction { rent: 0, ..first };
    for wrong in [other, vanishes] {
        refused(
            withdrawal.verify_attempt(wrong.encode().unwrap().into()),
            ErrorCode::SignerIntentMismatch,
        );
    }
}

/// A failed attempt pays no rent, so an attempt's rent doesn't count toward the max fee of later ones.
#[test]
fn a_receipt_gets_at_most_its_rent() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let honest = transaction(&withdrawal.wallet_context(), Some(&withdrawal.intent));
    let with_rent = |rent| Transaction { rent, ..honest.clone() };
    withdrawal.verify_attempt(with_rent(MAX_RECEIPT_RENT).encode().unwrap().into()).unwrap();
    let inflated = with_rent(MAX_RECEIPT_RENT + 1);
    assert!(inflated.cost().unwrap() < withdrawal.intent.max_fee);
    refused(
        withdrawal.verify_attempt(inflated.encode().unwrap().into()),
        ErrorCode::SignerIntentMismatch,
    );
}

#[test]
fn a_payment_to_its_own_receipt_is_refused() {
    let withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let mut payment = transaction(&withdrawal.wallet_context(), Some(&withdrawal.intent));
    payment.pays.as_mut().unwrap().to = payment.receipt();
    let parsed = Transaction::parse(&payment.encode().unwrap(), payment.own, payment.transfer);
    assert!(parsed.is_err_and(|error| error.to_string().contains("its own receipt")));
}

/// In a sweep, the deposit address signs for the funds and the omnibus address for the receipt. The
/// omnibus address must pay the fee of a token sweep, and the deposit address that of a SOL sweep.
#[test]
fn a_sweep_is_signed_by_the_deposit_and_omnibus_keys() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let token = withdrawal.admit("usdc", &format!("token:{}", vectors().mint));
    for asset in [withdrawal.intent.asset, token] {
        withdrawal.intent.asset = asset;
        withdrawal.intent.max_fee = Amount::new(10_000_000);
        // Reserve enough SOL to cover the fee.
        withdrawal.reserve_native(20_000_000);
        let context = WalletContext { from: CLIENT, ..withdrawal.wallet_context() };
        let honest = transaction(&context, Some(&withdrawal.intent));
        let own = honest.own;
        let client = honest.pays.as_ref().unwrap().from;
        let other = if asset.is_native() { own } else { client };
        let wrong = Transaction { payer: other, ..honest.clone() };
        let checked =
            withdrawal.verify_internal_transfer(CLIENT, honest.encode().unwrap().into()).unwrap();
        let mut paths: Vec<_> = checked.sign.iter().map(|payload| payload.path).collect();
        assert_eq!(honest.signers().unwrap()[0], honest.payer);
        paths.sort();
        assert_eq!(paths, [None, Some(CLIENT.into())]);
        let result = withdrawal.verify_internal_transfer(CLIENT, wrong.encode().unwrap().into());
        refused(result, ErrorCode::SignerIntentMismatch);
    }
}

/// The mint, the token program and the decimals must all match.
#[test]
fn a_token_must_match_the_policy() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let token = withdrawal.admit("usdc", &format!("token:{}", vectors().mint));
    (withdrawal.intent.asset, withdrawal.intent.max_fee) = (token, Amount::new(10_000_000));
    withdrawal.reserve_native(20_000_000);
    let honest = transaction(&withdrawal.wallet_context(), Some(&withdrawal.intent));
    withdrawal.verify_attempt(honest.encode().unwrap().into()).unwrap();
    let right = honest.pays.as_ref().unwrap().token.unwrap();
    for wrong in [
        Mint { address: [5; 32], ..right },
        Mint { program: program::TOKEN_2022, ..right },
        Mint { decimals: 9, ..right },
    ] {
        let mut changed = honest.clone();
        changed.pays.as_mut().unwrap().token = Some(wrong);
        refused(
            withdrawal.verify_attempt(changed.encode().unwrap().into()),
            ErrorCode::SignerIntentMismatch,
        );
    }
}

/// A proof of possession signs 32 bytes, so no 32-byte message may parse as a transaction
/// (`docs/internals/decisions/0037-ed25519-in-shares.md`).
#[test]
fn no_transaction_is_as_short_as_a_proof_of_possession() {
    let withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    for first in 0..=u8::MAX {
        let bytes = Bytes([&[first][..], &[0; 31]].concat());
        assert!(Solana.decode(&withdrawal.wallet_context(), &bytes).is_err());
        assert!(message::Message::parse(bytes.as_slice()).is_err());
    }
}

#[test]
fn the_accounts_that_a_transaction_opens_are_found_in_it() {
    let withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
    let transaction = transaction(&withdrawal.wallet_context(), Some(&withdrawal.intent));
    // One all-zero signature, followed by the message.
    let raw = [&[1][..], &[0; 64], &transaction.encode().unwrap()].concat();
    assert_eq!(opened_account_indices(&raw).unwrap(), [1], "after the payer");
    assert!(opened_account_indices(&raw[1..]).is_err());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn decoders_refuse_invalid_bytes_without_a_panic(
        noise in vec(any::<u8>(), 0..300),
        changes in vec((any::<Index>(), any::<u8>()), 0..6),
        text in ".{0,60}",
    ) {
        let withdrawal = ApprovedWithdrawal::on(Network::SOLANA);
        let mut honest = transaction(&withdrawal.wallet_context(), Some(&withdrawal.intent)).encode().unwrap();
        for (at, byte) in changes {
            let at = at.index(honest.len());
            honest[at] = byte;
        }
        for bytes in [noise, honest] {
            let _ = (split(&bytes), opened_account_indices(&bytes));
            let _ = Solana.decode(&withdrawal.wallet_context(), &Bytes(bytes));
        }
        for family in FAMILIES {
            let _ = family.parse_address(Network::SOLANA, &text);
        }
    }

    #[test]
    fn a_parent_keys_signature_is_invalid_for_its_child(index in 1_u32..1 << 31) {
        let own = secret().verifying_key().to_bytes();
        let path = ed25519::path_of(AddressPath::deposit(index));
        let child = ed25519::child(&own, path).unwrap();
        prop_assert_ne!(child, own);
        let signature = secret().sign(b"a message");
        let key = ed25519_dalek::VerifyingKey::from_bytes(&child).unwrap();
        prop_assert!(key.verify_strict(b"a message", &signature).is_err());
    }
}
