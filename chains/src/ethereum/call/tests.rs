//! Tests contract calls: their call data must match ethers and alloy, and signers must refuse any
//! transaction other than the approved call.
//!
//! The policy describes a function as a template such as `swap(address {token}, uint256 {amount})`.
//! Each argument is a literal, or a placeholder that is filled from the approved intent or the
//! wallet.

use super::*;
use crate::{
    ChainFamily as _, Planner as _,
    check::tests::ApprovedWithdrawal,
    ethereum::{Chain, Eip1559Fields, Ethereum, Gas, MovedToken, UnsignedTx, encode_call},
    key_address,
};
use alloy_dyn_abi::DynSolValue;
use alloy_primitives::{B256, U256};
use proptest::{collection::vec, prelude::*};
use std::collections::BTreeMap;
use strongroom_domain::{AddressPath, Amount, Network};

const NETWORK: Network = Network::ETHEREUM_DEV;
const WALLET: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
/// The value of the `{whom}` placeholder.
const WHOM: &str = "0xfB6916095ca1df60bB79Ce92cE3Ea74c37c5d359";
const TOKEN: &str = "0xA0b86991c6218b36c1d19D4a2e9Eb0cE3606eB48";

/// Returns an approved call of the template `function` that spends an ERC-20 token.
fn approved_call(function: &str) -> ApprovedWithdrawal {
    let mut withdrawal = ApprovedWithdrawal::on(NETWORK);
    withdrawal.intent.asset = withdrawal.admit("usdc", &format!("erc20:{TOKEN}"));
    withdrawal.intent.amount = Amount::new(250_000_000_000);
    let values = [("least", "80000000000000000000"), ("whom", WHOM)];
    let values = values.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    withdrawal.intent.call = Some(Box::new(Call { function: function.parse().unwrap(), values }));
    withdrawal
}

/// Encodes the call data of the template `function`, as called from [`WALLET`].
fn call_data(function: &str) -> Result<Vec<u8>, TransactionError> {
    let withdrawal = approved_call(function);
    Ok(write_call(&withdrawal.intent, &WALLET.parse().unwrap(), &withdrawal.tokens)?.data)
}

/// Builds the transaction that makes exactly the approved call.
fn honest_transaction(withdrawal: &ApprovedWithdrawal) -> Eip1559Fields {
    let own = key_address(&withdrawal.key, NETWORK, AddressPath::OMNIBUS).unwrap();
    let call = write_call(&withdrawal.intent, &own, &withdrawal.tokens).unwrap();
    let gas = Gas { limit: u64::MAX, max_fee_per_gas: 40, max_priority_fee: 2 };
    let empty = Eip1559Fields::empty(Chain::for_network(NETWORK).unwrap(), call.contract, 7, gas);
    Eip1559Fields { input: call.data, value: call.wei, ..empty }
}

/// Whether the signers' decoder accepts the transaction for this withdrawal.
fn is_accepted(withdrawal: &ApprovedWithdrawal, fields: &Eip1559Fields) -> bool {
    Ethereum.decode(&withdrawal.wallet_context(), &fields.encode().into()).is_ok()
}

#[test]
fn call_data_matches_ethers() {
    let vectors: BTreeMap<String, String> =
        serde_json::from_str(include_str!("../../../tests/vectors/calls.json")).unwrap();
    for (function, data) in vectors {
        assert_eq!(hex::encode(call_data(&function).unwrap()), data, "{function}");
    }
    assert_eq!(call_data("receive()"), Ok(Vec::new()));
}

#[test]
fn only_the_bytes_of_the_intent_are_accepted() {
    let mut withdrawal =
        approved_call("swap(address {token}, uint256 {amount}, uint256 {least}, address {wallet})");
    let honest = honest_transaction(&withdrawal);
    assert!(is_accepted(&withdrawal, &honest));
    for index in 0..honest.input.len() {
        let mut changed = honest.clone();
        changed.input[index] ^= 1;
        assert!(!is_accepted(&withdrawal, &changed), "byte {index}");
    }
    let token = address::account(NETWORK, TOKEN).unwrap();
    let plain_payment =
        encode_call(MovedToken::Erc20, [0; 20], honest.to, withdrawal.intent.amount);
    for changed in [
        Eip1559Fields { value: 1, ..honest.clone() },
        Eip1559Fields { to: token, ..honest.clone() },
        Eip1559Fields { input: Vec::new(), ..honest.clone() },
        Eip1559Fields { input: [honest.input.clone(), vec![0]].concat(), ..honest.clone() },
        Eip1559Fields { to: token, input: plain_payment, ..honest.clone() },
    ] {
        assert!(!is_accepted(&withdrawal, &changed), "{changed:?}");
    }
    withdrawal.intent.call = None;
    assert!(!is_accepted(&withdrawal, &honest));
}

/// The intents claim to spend another token and amount, as they could if the policy had a bug.
#[test]
fn the_outflow_of_a_call_follows_from_its_bytes() {
    let (whom, unbounded) = (Some(WHOM), u128::MAX);
    for (function, expected) in [
        (format!("transfer(address {WHOM}, uint256 7)"), Some((whom, 7))),
        (format!("approve(address {WHOM}, uint256 5)"), Some((None, 5))),
        (format!("approve(address {WHOM}, uint256 0)"), Some((None, 0))),
        (format!("approve(address {WHOM}, uint256 {})", U256::MAX), Some((None, unbounded))),
        (format!("setApprovalForAll(address {WHOM}, bool true)"), Some((None, unbounded))),
        ("deposit(uint256 {amount in usdc})".to_owned(), None),
    ] {
        let withdrawal = approved_call(&function);
        let unsigned = honest_transaction(&withdrawal).encode().into();
        let outflow = crate::Outflow::new(&withdrawal.wallet_context(), &unsigned).unwrap();
        let target = &withdrawal.intent.destination;
        let debit = outflow.debits.iter().find(|debit| debit.contract.as_ref() == Some(target));
        let debit =
            debit.map(|debit| (debit.to.as_ref().map(Address::as_str), debit.amount.units()));
        assert_eq!(debit, expected, "{function}");
        assert_eq!(outflow.calls.as_ref(), expected.is_none().then_some(target), "{function}");
    }
    // No exemption applies to the ether that a call sends.
    let sent = effects(WHOM.parse().unwrap(), Amount::new(9), &[1]).debits;
    assert_eq!(sent, [Debit { contract: None, to: None, amount: Amount::new(9) }]);
}

/// These signatures have the same 4-byte selectors as ERC-20's `transfer` and `approve`.
#[test]
fn selector_collisions_with_transfer_and_approve_are_refused() {
    for function in [
        "many_msg_babbage(bytes1 0x00)".to_owned(),
        format!("sign_szabo_bytecode(bytes16 0x{}, uint128 1)", "00".repeat(16)),
    ] {
        assert!(call_data(&function).unwrap_err().to_string().starts_with("selector collision"));
        assert!(Ethereum.check_function(NETWORK, &function.parse().unwrap()).is_err());
    }
}

#[test]
fn a_mistyped_fixed_address_is_refused() {
    let check = |address: &str| {
        Ethereum.check_function(NETWORK, &format!("claim(address {address})").parse().unwrap())
    };
    assert!(check(WHOM).is_ok());
    assert!(check(&WHOM.replace("359", "358")).is_err());
}

#[test]
fn the_longest_calls_fit_into_a_transaction() {
    for function in [
        format!("f({}bytes 0x{})", "(".repeat(244), ")".repeat(244)),
        format!("f(int8[] [0{}])", ", 0".repeat(162)),
    ] {
        let bytes = honest_transaction(&approved_call(&function)).encode();
        UnsignedTx::parse(Chain::for_network(NETWORK).unwrap(), &bytes).unwrap();
    }
}

/// An argument in the policy's template syntax, paired with the same value for alloy.
type RandomArgument = (String, DynSolValue);

fn tuple_of(arguments: Vec<RandomArgument>) -> RandomArgument {
    let (texts, values): (Vec<_>, Vec<_>) = arguments.into_iter().unzip();
    (format!("({})", texts.join(", ")), DynSolValue::Tuple(values))
}

fn random_argument() -> impl Strategy<Value = RandomArgument> {
    let single = prop_oneof![
        any::<bool>().prop_map(|flag| (format!("bool {flag}"), flag.into())),
        any::<[u8; 20]>().prop_map(|bytes| {
            (format!("address 0x{}", hex::encode(bytes)), DynSolValue::Address(bytes.into()))
        }),
        (0..=i64::MAX).prop_map(|number| (format!("int64 {number}"), number.into())),
        vec(any::<u8>(), 1..=32).prop_map(|bytes| {
            let number = U256::from_be_slice(&bytes);
            let bits = bytes.len() * 8;
            (format!("uint{bits} {number}"), DynSolValue::Uint(number, bits))
        }),
        vec(any::<u8>(), 1..=32).prop_map(|bytes| {
            let value = DynSolValue::FixedBytes(B256::right_padding_from(&bytes), bytes.len());
            (format!("bytes{} 0x{}", bytes.len(), hex::encode(bytes)), value)
        }),
        vec(any::<u8>(), 0..40).prop_map(|bytes| (
            format!("bytes 0x{}", hex::encode(&bytes)),
            DynSolValue::Bytes(bytes)
        )),
        vec(any::<u16>(), 1..4).prop_map(|numbers| {
            let text = format!("uint16[] {numbers:?}");
            (text, DynSolValue::Array(numbers.into_iter().map(Into::into).collect()))
        }),
    ];
    single.prop_recursive(3, 6, 3, |inner| vec(inner, 1..4).prop_map(tuple_of))
}

proptest! {
    #[test]
    fn call_data_matches_alloy(arguments in vec(random_argument(), 1..4)) {
        let (text, tuple) = tuple_of(arguments);
        prop_assume!(text.len() < 500);
        // alloy writes a trailing comma in a one-element tuple, but Solidity signatures have none.
        let signature = format!("f{}", tuple.sol_type_name().unwrap().replace(",)", ")"));
        let expected = [&alloy_primitives::keccak256(signature)[..4], &tuple.abi_encode_params()].concat();
        prop_assert_eq!(call_data(&format!("f{text}")), Ok(expected));
    }
}
