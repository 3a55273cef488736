//! Starknet transactions: compatibility with starknet.js, account deployment, fee bumps, and
//! Starknet-specific attacks such as a second call or an account upgrade.
//!
//! The *ledger nonce* is the on-chain nonce minus 1, because nonce 0 deploys the account. Checks
//! common to all networks are in `check/tests.rs`, as is the fixture [`ApprovedWithdrawal`], which
//! runs a signer's checks on a transaction. The sources of the vectors are listed in
//! `tests/vectors/SOURCES.md`.

use super::{
    AccountDeployment, Starknet, StarknetTxParams, account,
    plan::ACCOUNT_GAS,
    signed, simulation_request, submission, token,
    transaction::{Bound, TokenTransfer, Transaction},
};
use crate::{
    AddressError, ChainFamily, Payment, PlanError, Planner as _, StuckTransfer, WalletContext,
    address_of,
    check::tests::{ApprovedWithdrawal, NONCE, refused, sign},
    parse_address, parse_token,
};
use proptest::{collection::vec, prelude::*, sample::Index};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_domain::{
    Address, AddressPath, Amount, Bytes, ErrorCode, Intent, Network, Tokens, Txid,
    transfer::ReturnPurpose, wallet::ConflictKey,
};

/// A client's deposit address.
const CLIENT: AddressPath = AddressPath::deposit(1);

/// Encodes a payment of `pays`, or a cancellation for `None`.
pub(crate) fn unsigned(
    context: &WalletContext<'_>,
    pays: Option<&Intent>,
    ledger_nonce: u64,
) -> Bytes {
    let at = |max_amount, price| Bound { max_amount, price };
    let bounds = [at(0, 50), at(20_000, 40), at(100, 1)];
    let draft = Transaction { nonce: ledger_nonce + 1, bounds, tip: 0, pays: None };
    let pays = pays.map(|intent| {
        let amount = intent.amount_after_fee(draft.cost().unwrap()).unwrap();
        let payment = Payment { asset: intent.asset, to: intent.destination.clone(), amount };
        token::pays(&payment, context.tokens).unwrap()
    });
    Transaction { pays, ..draft }.encode(&account(context.sender()).unwrap()).into()
}

/// The contents of `starknet.json`.
#[derive(Deserialize)]
struct Vectors {
    own: Address,
    payee: Address,
    strk: Address,
    usdc: Address,
    /// Valid transactions, in the order of [`expected_transactions`].
    ours: Vec<Vector>,
    first: FirstVector,
    /// Transactions that signers must reject.
    others: Vec<Vector>,
}

#[derive(Deserialize)]
struct Vector {
    name: String,
    unsigned: Bytes,
    id: Txid,
    calldata: Value,
    signature: Value,
}

/// What accompanies an account's first payment: the constructor calldata, the deployment's
/// signature, and the signature of the empty transaction that can replace the deployment.
#[derive(Deserialize)]
struct FirstVector {
    constructor: Value,
    deployment: Value,
    instead: Value,
}

fn vectors() -> Vectors {
    serde_json::from_str(include_str!("../../tests/vectors/starknet.json")).unwrap()
}

/// Our representation of the valid vectors: a STRK payment, a token payment, a cancellation, and an
/// account's first payment.
fn expected_transactions(Vectors { payee, strk, usdc, .. }: &Vectors) -> [Transaction; 4] {
    let [to, strk, usdc] =
        [payee, strk, usdc].map(|text| super::parse(Network::STARKNET, text.as_str()).unwrap());
    let at = |max_amount, price| Bound { max_amount, price };
    let bounds = [at(0, 90_000_000_000_000), at(30_000_000, 6_000_000_000), at(2_000, 80_000_000)];
    let native = Some(TokenTransfer { token: strk, to, amount: Amount::new(60_000) });
    let token = Some(TokenTransfer { token: usdc, to, amount: Amount::new(250_000_000) });
    let transaction = |nonce, pays| Transaction { nonce, bounds, tip: 1_000_000, pays };
    [transaction(8, native), transaction(8, token), transaction(8, None), transaction(1, native)]
}

#[test]
fn transactions_and_signatures_match_those_of_starknet_js() {
    let vectors = vectors();
    let withdrawal = ApprovedWithdrawal::on(Network::STARKNET);
    let sender = withdrawal.wallet_context().sender();
    let account = account(sender).unwrap();
    assert_eq!(super::encode(&account.address), Ok(vectors.own.clone()));
    for (vector, transaction) in vectors.ours.iter().zip(expected_transactions(&vectors)) {
        let Vector { name, unsigned, id, calldata, signature } = vector;
        assert_eq!(transaction.encode(&account), unsigned.0, "{name}");
        assert_eq!(Transaction::parse(&account, unsigned.as_slice()), Ok(transaction), "{name}");
        let signatures: Vec<_> = transaction.messages(&account).into_iter().map(sign).collect();
        let assembled = Starknet.assemble(sender, unsigned, &signatures).unwrap();
        assert_eq!(assembled.id, *id, "{name}");
        assert_eq!(Starknet.check_signed(sender, unsigned, &assembled.raw), Ok(assembled.clone()));
        assert_eq!(Starknet.signatures(&assembled.raw), Some(signatures.clone()));
        let sent = submission(Network::STARKNET, assembled.raw.as_slice()).unwrap();
        assert_eq!((&sent.payment["calldata"], &sent.payment["signature"]), (calldata, signature));
        assert_eq!(sent.first.is_some(), transaction.nonce == 1, "{name}");
        let without_deployment = Starknet.assemble(sender, unsigned, &signatures[..1]);
        assert_eq!(without_deployment.is_err(), transaction.nonce == 1, "{name}");
        let found = Starknet.assemble_published(sender, unsigned, &signatures[..1]).unwrap();
        assert_eq!(Starknet.check_signed(sender, unsigned, &found.raw).unwrap().id, *id, "{name}");
        let lacks = |raw| Starknet.lacks_signatures(sender, unsigned, raw);
        assert_eq!((lacks(&assembled.raw), lacks(&found.raw)), (false, transaction.nonce == 1));
        for wrong in [&[[7; 64]][..], &[], &[signatures, vec![[7; 64]]].concat()] {
            assert!(Starknet.assemble(sender, unsigned, wrong).is_err(), "{name}");
        }
    }
}

/// Deployment is permissionless, and ours can never succeed once a third party has deployed the
/// account. The first payment therefore also carries an empty transaction (`instead`) that consumes
/// nonce 0 in that case.
#[test]
fn the_first_payment_of_an_address_deploys_its_account() {
    let vectors = vectors();
    let mut withdrawal = ApprovedWithdrawal::on(Network::STARKNET);
    let payment = &vectors.ours[3].unsigned;
    let decoded = Starknet.decode(&withdrawal.wallet_context(), payment).unwrap();
    let hashes = decoded.sign.iter().map(|payload| sign(payload.hash().unwrap()));
    let signatures: Vec<_> = hashes.collect();
    let signed =
        Starknet.assemble(withdrawal.wallet_context().sender(), payment, &signatures).unwrap();
    let sent = submission(Network::STARKNET, signed.raw.as_slice()).unwrap();
    let AccountDeployment { deployment, instead } = sent.first.unwrap();
    assert_eq!(deployment["signature"], vectors.first.deployment);
    assert_eq!(deployment["constructor_calldata"], vectors.first.constructor);
    assert_eq!(instead["signature"], vectors.first.instead);
    assert_eq!((&instead["nonce"], &instead["calldata"]), (&json!("0x0"), &json!(["0x0"])));
    for transaction in [&deployment, &instead, &sent.payment] {
        assert_eq!(transaction["tip"], "0xf4240");
    }
    // The deployment and the payment both count toward the max fee, and share ledger nonce 0.
    let later = Starknet.decode(&withdrawal.wallet_context(), &vectors.ours[0].unsigned).unwrap();
    assert_eq!(later.cost.units(), 30_000_000 * 6_001_000_000 + 2_000 * 80_000_000, "with the tip");
    assert_eq!(decoded.cost.units(), 2 * later.cost.units());
    assert!(decoded.takes.keys().eq([&ConflictKey::Nonce(0)]));
    let first = unsigned(&withdrawal.wallet_context(), Some(&withdrawal.intent), 0);
    refused(withdrawal.verify_attempt(first), ErrorCode::SignerIntentMismatch);
}

/// The rejected vectors include a second call and an account upgrade.
#[test]
fn only_plain_payments_are_accepted() {
    let Vectors { others, usdc, .. } = vectors();
    assert_eq!(others.len(), 12);
    let mut withdrawal = ApprovedWithdrawal::on(Network::STARKNET);
    withdrawal.admit("usdc", &format!("erc20:{usdc}"));
    for Vector { name, unsigned, .. } in others {
        let refusal = withdrawal.verify_attempt(unsigned).unwrap_err();
        assert!(
            refusal.reason.diagnostic().unwrap().contains("expected one call"),
            "{name}: {refusal}"
        );
    }
}

#[test]
fn a_token_is_paid_by_its_contract_in_the_policy() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::STARKNET);
    let Vectors { usdc, payee, strk, .. } = vectors();
    let asset = withdrawal.admit("usdc", &format!("erc20:{usdc}"));
    let other = withdrawal.admit("usdt", &format!("erc20:{payee}"));
    let native = unsigned(&withdrawal.wallet_context(), Some(&withdrawal.intent), NONCE);
    withdrawal.intent.asset = asset;
    let honest = unsigned(&withdrawal.wallet_context(), Some(&withdrawal.intent), NONCE);
    assert_eq!(withdrawal.verify_attempt(honest.clone()).unwrap().sign.len(), 1);
    let wrong = Intent { asset: other, ..withdrawal.intent.clone() };
    let wrong = unsigned(&withdrawal.wallet_context(), Some(&wrong), NONCE);
    for wrong in [wrong, native] {
        refused(withdrawal.verify_attempt(wrong), ErrorCode::SignerIntentMismatch);
    }
    // A sweep must be sent by the deposit address, and a withdrawal by the omnibus address.
    withdrawal.key.plan.protocol = strongroom_domain::key::Protocol::Dkls23Secp256k1;
    let of_client = WalletContext { from: CLIENT, ..withdrawal.wallet_context() };
    let sweep = unsigned(&of_client, Some(&withdrawal.intent), NONCE);
    let checked = withdrawal.verify_internal_transfer(CLIENT, sweep.clone()).unwrap();
    assert_eq!(checked.sign[0].path, Some(CLIENT.into()));
    refused(withdrawal.verify_internal_transfer(CLIENT, honest), ErrorCode::SignerIntentMismatch);
    refused(withdrawal.verify_attempt(sweep), ErrorCode::SignerIntentMismatch);
    withdrawal.tokens = Tokens::default();
    refused(
        withdrawal.verify_attempt(unsigned_without_policy(&usdc, &payee)),
        ErrorCode::SignerIntentMismatch,
    );
    for (id, is_allowed) in [
        (format!("erc20:{}", usdc.as_str().to_lowercase()), true),
        (format!("erc20:{strk}"), false),
        (format!("erc721:{usdc}"), false),
    ] {
        let parsed = parse_token(Network::STARKNET, &id.parse().unwrap());
        assert_eq!(parsed.is_ok(), is_allowed, "{id}");
    }
}

/// Encodes a token payment directly, since [`unsigned`] requires the token to be in the policy.
fn unsigned_without_policy(usdc: &Address, payee: &Address) -> Bytes {
    let withdrawal = ApprovedWithdrawal::on(Network::STARKNET);
    let [token, to] =
        [usdc, payee].map(|text| super::parse(Network::STARKNET, text.as_str()).unwrap());
    let pays = Some(TokenTransfer { token, to, amount: Amount::new(60_000) });
    let transaction = Transaction { nonce: 8, bounds: [Bound::default(); 3], tip: 0, pays };
    transaction.encode(&account(withdrawal.wallet_context().sender()).unwrap()).into()
}

/// The max fee of [`with_first_attempt`], in fri.
const MAX_FEE: u64 = 100 * ACCOUNT_GAS;

/// Returns a withdrawal whose first attempt, which signers accept, has this bound for L2 gas.
fn with_first_attempt(l2_gas: Bound) -> ApprovedWithdrawal {
    let mut withdrawal = ApprovedWithdrawal::on(Network::STARKNET);
    withdrawal.intent.max_fee = Amount::new(MAX_FEE.into());
    withdrawal.reserve_native(2 * MAX_FEE);
    let context = withdrawal.wallet_context();
    let account = account(context.sender()).unwrap();
    let template = unsigned(&context, Some(&withdrawal.intent), NONCE);
    let mut first = Transaction::parse(&account, template.as_slice()).unwrap();
    first.bounds[1] = l2_gas;
    withdrawal.verify_attempt(first.encode(&account).into()).unwrap();
    withdrawal
}

/// No sequencer includes these attempts of a compromised server, and each blocks all later nonces.
#[test]
fn an_attempt_with_any_gas_can_be_replaced_within_the_max_fee() {
    let market = StarknetTxParams { l1_gas: 50, l2_gas: 30, l1_data_gas: 1 };
    for (max_amount, price) in [(0, u128::MAX / 2), (1, (MAX_FEE - 100).into()), (u64::MAX, 0)] {
        let withdrawal = with_first_attempt(Bound { max_amount, price });
        for returns in [None, Some(ReturnPurpose::Cancellation)] {
            let (attempts, max_fee) = (withdrawal.attempts(), withdrawal.intent.max_fee);
            let stuck = StuckTransfer { attempts, returns, max_fee };
            let context = withdrawal.wallet_context();
            let next = Starknet.replace(&context, &stuck, &crate::TxParams::new(&market)).unwrap();
            let [_, l2_gas, _] = super::transaction::bounds(next.unsigned.as_slice()).unwrap();
            assert_eq!(l2_gas, Bound { max_amount: ACCOUNT_GAS, price: 60 }, "{max_amount}");
        }
    }
}

#[test]
fn a_replacement_pays_a_tenth_more_for_gas_at_the_same_nonce() {
    let withdrawal = with_first_attempt(Bound { max_amount: ACCOUNT_GAS, price: 40 });
    let tx_params = StarknetTxParams { l1_gas: 50, l2_gas: 30, l1_data_gas: 1 };
    let next = |returns, max_fee: u64| {
        let stuck = StuckTransfer {
            attempts: withdrawal.attempts(),
            returns,
            max_fee: Amount::new(max_fee.into()),
        };
        Starknet.replace(&withdrawal.wallet_context(), &stuck, &crate::TxParams::new(&tx_params))
    };
    for returns in [None, Some(ReturnPurpose::Cancellation)] {
        // The planner offers twice the market price (60) if the max fee allows, and otherwise as
        // little as 44, which is 10% above the original 40.
        for (max_fee, price) in [(MAX_FEE, 60), (ACCOUNT_GAS * 45, 44)] {
            let planned = next(returns, max_fee).unwrap();
            let decoded = Starknet.decode(&withdrawal.wallet_context(), &planned.unsigned).unwrap();
            assert!(decoded.takes.keys().eq([&ConflictKey::Nonce(NONCE)]));
            assert_eq!(decoded.payments.len(), usize::from(returns.is_none()));
            assert_eq!(decoded.cost, planned.fee);
            let [_, l2_gas, _] = super::transaction::bounds(planned.unsigned.as_slice()).unwrap();
            assert_eq!(l2_gas.price, price, "{max_fee}");
        }
        assert!(matches!(next(returns, ACCOUNT_GAS * 43), Err(PlanError::AboveMaxFee(_))));
    }
    let tx_params = |l2_gas| crate::TxParams::new(&StarknetTxParams { l2_gas, ..tx_params });
    let current = &withdrawal.attempts().current.unsigned;
    for (price, is_underpriced) in [(40, false), (41, true)] {
        let result = Starknet.is_underpriced(Network::STARKNET, current, &tx_params(price));
        assert_eq!(result, Some(is_underpriced));
    }
}

/// The checksummed addresses in the vectors come from starknet.js.
#[test]
fn a_checksum_reveals_a_wrong_letter_in_an_address() {
    let Vectors { payee, .. } = vectors();
    let parse = |text: &str| parse_address(Network::STARKNET, text);
    let short = format!("0x{}", payee.as_str()[3..].to_lowercase());
    for text in [payee.as_str(), &payee.as_str().to_lowercase(), &short] {
        assert_eq!(parse(text), Ok(payee.clone()), "{text}");
    }
    let wrong = payee.as_str().replace("C91253", "C91254");
    let too_large = format!("0x8{}", payee.as_str()[3..].to_lowercase());
    for text in
        [wrong.as_str(), &too_large, &payee.as_str()[..50], &format!("0x{}", "0".repeat(64))]
    {
        assert!(parse(text).is_err(), "{text}");
    }
    let key = crate::tests::key(Network::STARKNET);
    let [main, test, dev] = [Network::STARKNET, Network::STARKNET_SEPOLIA, Network::STARKNET_DEV]
        .map(|network| address_of(network, key).unwrap());
    assert!(main == test && main != dev, "the account's class is part of its address");
}

#[test]
fn the_strk_contract_is_not_a_valid_destination() {
    let Vectors { strk, .. } = vectors();
    let parsed = parse_address(Network::STARKNET, strk.as_str());
    assert_eq!(parsed, Err(AddressError::TokenContract));
}

#[test]
fn the_simulated_payment_matches_the_signed_one() {
    let vectors = vectors();
    let payment = Payment {
        asset: Network::STARKNET.native_asset(),
        to: vectors.payee.clone(),
        amount: Amount::new(60_000),
    };
    let simulated = simulation_request(&vectors.own, &payment, &Tokens::default(), 8).unwrap();
    assert_eq!(simulated["calldata"], vectors.ours[0].calldata);
    assert_eq!((&simulated["nonce"], &simulated["signature"]), (&json!("0x8"), &json!([])));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn decoders_refuse_invalid_bytes_without_a_panic(
        noise in vec(any::<u8>(), 0..900),
        changes in vec((any::<Index>(), any::<u8>()), 0..6),
        text in ".{0,70}",
    ) {
        let withdrawal = ApprovedWithdrawal::on(Network::STARKNET);
        let mut honest = unsigned(&withdrawal.wallet_context(), Some(&withdrawal.intent), NONCE).0;
        for (at, byte) in changes {
            let at = at.index(honest.len());
            honest[at] = byte;
        }
        for bytes in [noise, honest] {
            let _ = (signed::split(&bytes), submission(Network::STARKNET, &bytes));
            let _ = Starknet.decode(&withdrawal.wallet_context(), &Bytes(bytes));
        }
        let _ = parse_address(Network::STARKNET, &text);
    }
}
