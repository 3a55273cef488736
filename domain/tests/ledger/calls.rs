//! Tests of contract calls: which functions a policy can allowlist, who can call them with which
//! arguments, and their ERC-20 allowances.
//!
//! A policy lists each function as a template whose `{placeholders}` are filled in per request. A
//! call that spends tokens is bracketed by two internal transfers: the *grant* approves exactly its
//! amount, and the *revocation* resets the allowance to 0.

use crate::{
    commands::*,
    genesis::*,
    ledger::*,
    names::*,
    policy::{enact, propose},
    pruning::wait_until_pruned,
    rules::{refused_by, tightened},
    tokens::{self, usdc},
};
use strongroom_domain::{
    AccountId, Amount, Command, ErrorCode, FreezeId, Intent, ProposalId, allowance_transfer,
    approval_message::Vote,
    call::{Call, Function, TemplateError, ValueType},
    freeze::{self, FreezeScope},
    policy::{Delay, Destination, LimitPer, Policy, Velocity, VelocityLimit},
    reason::ReasonParam,
    reasons,
    transfer::{InternalRequested, ReturnAuthorized, ReturnPurpose},
};
use uuid::Uuid;

const ROUTER: &str = "0x68b3465833fb72A70ecDF485E0e4C7bD8665Fc45";
const SWAP: &str =
    "swap(address {token}, uint16 {amount}, uint256 {least in eth}, address {wallet})";
const BURN: &str = "burn(uint256 {amount in usdc})";
const BLOCK: &str = "block(address {whom}, bool {blocked})";
const POLICY: ProposalId = ProposalId(Uuid::from_u128(0xc9));

/// The transfer numbers of a swap, its grant and its revocation.
const CALL: u8 = 1;
const GRANT: u8 = 2;
const REVOCATION: u8 = 3;

/// An allowlist entry for the contract at address `at`, with these function templates.
fn contract(name: &str, at: &str, functions: &[&str]) -> Destination {
    let calls = functions.iter().map(|text| text.parse().unwrap()).collect();
    Destination { network: ETH.network(), address: address(at), label: label(name), calls }
}

/// A ledger whose policy allowlists a token contract and a router. The client has 1 000 tokens and
/// a daily limit of 600, and its ETH account serves as the gas station.
pub(crate) fn ledger_with_contracts() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    tokens::admit(&mut ledger, "treasury");
    tokens::receive(&mut ledger, 9, 1_000);
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xc2)), |policy| {
        policy.destinations.push(contract("token", tokens::CONTRACT, &[BURN, BLOCK]));
        policy.destinations.push(contract("router", ROUTER, &[SWAP, "claim()"]));
        let max = VelocityLimit::Amount { asset: usdc(), units: Amount::new(600) };
        policy.rules.push(rule("a-day", Velocity { window_s: 86_400, per: LimitPer::Client, max }));
        let gas_station = policy.gas_station.get_mut(&ETH.network()).unwrap();
        gas_station.account = ETH_ACCOUNT;
        gas_station.per_day = Amount::new(10_000);
    });
    // Wait out the new destinations' cooling-off period.
    ledger.wait(3_600);
    ledger
}

/// The intent of transfer `n`: a call of `function` at address `at` that spends no assets.
fn call(n: u8, at: &str, function: &str, values: &[(&str, &str)]) -> Intent {
    let values = values.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    let call = Some(Box::new(Call { function: function.parse().unwrap(), values }));
    Intent { destination: address(at), call, to_contract: true, ..intent(n, ETH_WALLET, 0) }
}

/// Makes `intent` spend `amount` of the client's USDC.
fn paying(amount: u128, intent: Intent) -> Intent {
    let account = AccountId::derive(CLIENT, usdc());
    Intent { account: Some(account), asset: usdc(), amount: Amount::new(amount), ..intent }
}

/// The intent of transfer `n`: a swap of `amount` USDC for at least 80 wei.
pub(crate) fn swap(n: u8, amount: u128) -> Intent {
    paying(amount, call(n, ROUTER, SWAP, &[("least", "80")]))
}

fn request(ledger: &TestLedger, n: u8, intent: Intent) -> Command {
    let expires_at = ledger.in_an_hour();
    Command::RequestTransfer {
        intent,
        proposal: transfer_proposal(n),
        initiator: INITIATOR,
        expires_at,
    }
}

fn approve(ledger: &mut TestLedger, n: u8, intent: Intent) {
    ledger.execute(request(ledger, n, intent)).unwrap();
    ledger.approve(transfer_proposal(n), &[ANN, BEN]);
}

/// The grant or revocation that is due next for transfer `call`, as transfer `n`.
fn next_allowance_transfer(
    ledger: &TestLedger,
    call: u8,
    n: u8,
) -> Result<InternalRequested, ErrorCode> {
    allowance_transfer(&ledger.state, transfer(call), transfer(n), ledger.now)
        .map_err(|refusal| refusal.code)
}

/// Requests the swap's next grant or revocation as transfer `n`, and returns the function that it
/// calls.
fn request_internal_transfer(ledger: &mut TestLedger, n: u8) -> String {
    let requested = next_allowance_transfer(ledger, CALL, n).unwrap();
    ledger.execute(Command::RequestInternalTransfer(requested.clone())).unwrap();
    requested.intent.call.unwrap().function.to_string()
}

/// Authorizes transfer `n`'s first attempt, checks that signers would accept it, and records it as
/// signed.
fn sign_attempt(ledger: &mut TestLedger, n: u8) {
    ledger.execute(ledger.attempt(n, 1)).unwrap();
    ledger.authorized(n, 1).unwrap();
    ledger.execute(signed(n, 1)).unwrap();
}

/// A ledger with an approved swap of 400 tokens.
fn approved_swap() -> TestLedger {
    let mut ledger = ledger_with_contracts();
    approve(&mut ledger, CALL, swap(CALL, 400));
    ledger
}

/// Like `approved_swap`, with its grant confirmed.
fn granted() -> TestLedger {
    let mut ledger = approved_swap();
    assert_eq!(
        request_internal_transfer(&mut ledger, GRANT),
        format!("approve(address {ROUTER}, uint256 400)")
    );
    sign_attempt(&mut ledger, GRANT);
    ledger.execute(confirm(GRANT, 1, 0, None)).unwrap();
    ledger
}

/// A log with a complete swap, a call that spends nothing, and two allowlist refusals: a plain
/// payment to a contract, and an unlisted function.
pub(crate) fn called() -> TestLedger {
    let mut ledger = granted();
    sign_attempt(&mut ledger, CALL);
    assert_eq!(
        request_internal_transfer(&mut ledger, REVOCATION),
        format!("approve(address {ROUTER}, uint256 0)")
    );
    sign_attempt(&mut ledger, REVOCATION);
    ledger.execute(confirm(CALL, 1, 400, None)).unwrap();
    ledger.execute(confirm(REVOCATION, 1, 0, None)).unwrap();
    approve(
        &mut ledger,
        4,
        call(4, tokens::CONTRACT, BLOCK, &[("whom", ROUTER), ("blocked", "true")]),
    );
    sign_attempt(&mut ledger, 4);
    ledger.execute(confirm(4, 1, 0, None)).unwrap();
    for (n, intent) in
        [(5, Intent { call: None, ..swap(5, 1) }), (6, call(6, ROUTER, "upgrade()", &[]))]
    {
        let events = ledger.execute(request(&ledger, n, intent)).unwrap();
        refused_by(&events, ErrorCode::DestinationAllowlist, "allowlist");
    }
    ledger
}

fn cancel_call() -> Command {
    Command::CancelTransfer { transfer: transfer(CALL), user: INITIATOR }
}

fn freeze_contract(at: &str) -> Command {
    let scope = FreezeScope::Destination { network: ETH.network(), address: address(at) };
    let freeze = FreezeId(Uuid::from_u128(0xf1));
    Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason: "hacked".to_owned() })
}

/// The ledger deducts all 400 tokens, but the contract has taken only 300 so far. The other 100 are
/// a surplus: on chain, but not in the ledger.
#[test]
fn what_a_call_left_is_a_surplus_only_after_the_revocation() {
    let surplus_at = |ledger: &TestLedger, height: u8| {
        let key = ledger.state.balance_key(ETH_WALLET, &eth_address(), usdc()).unwrap();
        let heights = height.into()..=height.into();
        strongroom_domain::creditable_surplus(&ledger.state, key, Amount::new(700), heights).ok()
    };
    let mut ledger = granted();
    sign_attempt(&mut ledger, CALL);
    ledger.run(confirm(CALL, 1, 400, None));
    assert_eq!(surplus_at(&ledger, 99), None);
    let revoked = called();
    assert_eq!(surplus_at(&revoked, REVOCATION - 1), None);
    assert_eq!(surplus_at(&revoked, 99), Some(Amount::new(100)));
}

/// Observers are independent services that verify the server's reports against the chain. Without
/// them, the server could invent the revocation, and credit tokens that the contract can still
/// take.
#[test]
fn observers_must_attest_the_revocation_of_an_allowance() {
    let mut ledger = granted();
    sign_attempt(&mut ledger, CALL);
    request_internal_transfer(&mut ledger, REVOCATION);
    sign_attempt(&mut ledger, REVOCATION);
    let mut ledger = ledger.with_observers();
    ledger.refused(confirm(REVOCATION, 1, 0, None), ErrorCode::ObserversMissing);
}

#[test]
fn calls_are_posted_like_withdrawals() {
    let ledger = called();
    let funds = &ledger.state.wallets[&ETH_WALLET].active().unwrap().funds;
    assert_eq!(funds.total(usdc()).units(), 600);
    // Four transactions, with a fee of 400 each.
    assert_eq!(funds.total(ETH).units(), 1_800_000 - 4 * 400);
    assert_eq!(
        ledger.state.accounts[&AccountId::derive(CLIENT, usdc())].active().unwrap().total.units(),
        600
    );
}

#[test]
fn an_invalid_function_template_has_a_specific_error() {
    use TemplateError as E;
    let literal = |value_type, cause| E::Literal { value_type, cause };
    let uint256 = ValueType::Uint { bits: 256 };
    for (text, expected) in [
        ("", E::MissingName),
        ("claim", E::Expected { expected: "(", rest: String::new() }),
        ("claim()\nTo: me", E::TrailingText),
        ("claim(bool true", E::Unclosed(")")),
        (
            "claim(bool true,bool true)",
            E::Expected { expected: ", ", rest: ",bool true)".to_owned() },
        ),
        ("claim(uint 1)", E::UnknownType("uint".to_owned())),
        ("claim(uint08 1)", E::UnknownType("uint08".to_owned())),
        ("claim(bytes33 0x)", E::UnknownType("bytes33".to_owned())),
        ("claim(uint256)", E::MissingValue(uint256)),
        ("multicall(bytes[] [0x])", E::MissingValue(ValueType::Bytes)),
        (
            "claim(uint8 256)",
            literal(ValueType::Uint { bits: 8 }, reasons::abi_integer_invalid("256".to_owned(), 8)),
        ),
        (
            "claim(int8 128)",
            literal(ValueType::Int { bits: 8 }, reasons::abi_integer_invalid("128".to_owned(), 7)),
        ),
        (
            "claim(address 0x12)",
            literal(ValueType::Address, reasons::abi_fixed_bytes_invalid("0x12".to_owned(), 20)),
        ),
        ("execute(bytes {data})", E::BytesPlaceholder),
        ("execute(bytes32[] [{data}])", E::BytesPlaceholder),
        ("claim(address {Wallet})", E::PlaceholderName),
        (
            "claim(uint256 {wallet})",
            E::PlaceholderType { name: "wallet".to_owned(), value_type: uint256 },
        ),
        ("claim(address {to in eth})", E::AmountNotUnsigned("to".to_owned())),
        ("claim(address {token})", E::TokenWithoutAmount),
        ("burn(uint256 {amount})", E::AmountWithoutAsset),
        (
            "burn(uint256[] [{amount in usdc}, {amount in usdc}])",
            E::DuplicatePlaceholder("amount".to_owned()),
        ),
        (&format!("claim(bytes 0x{})", "00".repeat(250)), E::TooLong),
    ] {
        assert_eq!(Function::parse(text), Err(expected), "{text}");
    }
}

/// These functions could move or approve tokens without counting against the policy's limits, or
/// are otherwise invalid.
#[test]
fn a_policy_cannot_allowlist_functions_that_evade_its_limits() {
    let mut ledger = ledger_with_contracts();
    let functions = [
        "transfer(address {to}, uint256 {sum})",
        "transferFrom(address {wallet}, address {to}, uint256 {sum})",
        "approve(address {to}, uint256 1)",
        "permit()",
        "approve(address {to}, uint256 0)",
        "withdraw(uint256 {assets}, address {to}, address {wallet})",
        "setApprovalForAll(address {to}, bool true)",
        "deposit(uint256 {amount in usdc}, address {receiver})",
        "deposit(uint256 {amount in dai})",
        "deposit(address {token}, uint256 {amount in eth})",
        "mint(uint256 {new in dai})",
    ];
    let others = [
        contract("new", "any", &["claim()"]),
        contract("new", "0xNew", &["claim()", "claim()"]),
        Destination { network: LTC.network(), ..contract("new", "0xNew", &["claim()"]) },
    ];
    for destination in
        functions.map(|text| contract("new", "0xNew", &[text])).into_iter().chain(others)
    {
        let proposal = propose(&ledger, POLICY, |policy| policy.destinations.push(destination));
        let refusal = ledger.execute(proposal).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::PolicyInvalid);
        assert_eq!(refusal.reason.param("label"), Some(&ReasonParam::Text("new".to_owned())));
    }
}

/// Adding a function takes a quorum, and restarts the cooling-off period of that entry only.
#[test]
fn adding_a_function_counts_as_a_new_allowlist_entry() {
    let mut ledger = ledger_with_contracts();
    let add = |policy: &mut Policy| {
        policy.destinations.last_mut().unwrap().calls.push("exit()".parse().unwrap());
    };
    ledger.refused(tightened(&ledger, add), ErrorCode::PolicyTightens);
    enact(&mut ledger, POLICY, add);
    let events = ledger.execute(request(&ledger, 1, call(1, ROUTER, "exit()", &[]))).unwrap();
    refused_by(&events, ErrorCode::DestinationAllowlist, "known");
    approve(&mut ledger, 2, paying(5, call(2, tokens::CONTRACT, BURN, &[])));
    ledger.wait(3_600);
    approve(&mut ledger, 3, call(3, ROUTER, "exit()", &[]));
}

#[test]
fn a_request_must_match_its_function_template() {
    let mut ledger = ledger_with_contracts();
    let with_values = |values| paying(1, call(1, ROUTER, SWAP, values));
    let block = call(1, tokens::CONTRACT, BLOCK, &[("whom", ROUTER), ("blocked", "true")]);
    let not_a_number = reasons::abi_integer_invalid("1\nTo: me".to_owned(), 256);
    for (intent, expected) in [
        (with_values(&[]), reasons::call_value_missing("least")),
        (
            with_values(&[("least", "1"), ("wallet", ROUTER)]),
            reasons::call_value_unknown(SWAP, "wallet"),
        ),
        (
            with_values(&[("least", "1\nTo: me")]),
            reasons::call_value_invalid("least", "uint256".to_owned(), not_a_number),
        ),
        (with_values(&[("least", &"9".repeat(40))]), reasons::call_value_too_large("least")),
        (swap(1, 0), reasons::call_amount_required("swap")),
        (
            swap(1, 65_536),
            reasons::call_amount_too_large(usdc().amount(Amount::new(65_536)), "uint16".to_owned()),
        ),
        (Intent { subtract_fee: true, ..swap(1, 1) }, reasons::call_option_unsupported()),
        (
            paying(1, call(1, ROUTER, "claim()", &[])),
            reasons::call_asset_mismatch("claim", ETH, usdc()),
        ),
        (
            Intent { amount: Amount::new(5), ..call(1, tokens::CONTRACT, BURN, &[]) },
            reasons::call_asset_mismatch("burn", usdc(), ETH),
        ),
        (Intent { amount: Amount::new(5), ..block }, reasons::call_amount_not_allowed("block")),
    ] {
        let refusal = ledger.execute(request(&ledger, 1, intent)).unwrap_err();
        assert_eq!((refusal.code, refusal.reason), (ErrorCode::CallInvalid, expected));
    }
}

#[test]
fn a_client_cannot_claim_anothers_reward() {
    let mut ledger = ledger_with_contracts();
    let intent = Intent {
        account: Some(tokens::GAS),
        fee_account: Some(tokens::GAS),
        ..call(1, ROUTER, "claim()", &[])
    };
    ledger.refused(request(&ledger, 1, intent), ErrorCode::CallInvalid);
}

#[test]
fn the_approval_message_shows_the_function_and_each_argument() {
    let text = approved_swap().approval_message(transfer_proposal(CALL), CAT, Vote::Approve);
    let lines = format!(
        "To:           {ROUTER}\nKnown as:     router\nCalls:        {SWAP}\n  least:      0.00000000000000008 ETH\n"
    );
    assert!(text.contains(&lines), "{text}");
}

#[test]
fn only_an_approved_call_gets_an_allowance() {
    let mut ledger = ledger_with_contracts();
    assert_eq!(next_allowance_transfer(&ledger, CALL, GRANT), Err(ErrorCode::TransferState));
    ledger.execute(request(&ledger, CALL, swap(CALL, 400))).unwrap();
    assert_eq!(next_allowance_transfer(&ledger, CALL, GRANT), Err(ErrorCode::SignerQuorum));
    approve(&mut ledger, 4, paying(5, call(4, tokens::CONTRACT, BURN, &[])));
    assert_eq!(next_allowance_transfer(&ledger, 4, GRANT), Err(ErrorCode::InternalTransfer));
    approve(&mut ledger, 5, paying(5, intent(5, ETH_WALLET, 0)));
    assert_eq!(next_allowance_transfer(&ledger, 5, GRANT), Err(ErrorCode::InternalTransfer));
}

#[test]
fn the_server_cannot_change_a_grant() {
    let mut ledger = approved_swap();
    let honest = next_allowance_transfer(&ledger, CALL, GRANT).unwrap();
    let allowing = |spender: &str, amount: u32| {
        let text = format!("approve(address {spender}, uint256 {amount})");
        Intent { call: call(GRANT, ROUTER, &text, &[]).call, ..honest.intent.clone() }
    };
    for intent in [
        allowing(ROUTER, 401),
        allowing(tokens::CONTRACT, 400),
        Intent { destination: address(ROUTER), ..honest.intent.clone() },
        Intent { amount: Amount::new(1), ..honest.intent.clone() },
    ] {
        ledger.refused(
            Command::RequestInternalTransfer(InternalRequested { intent, ..honest.clone() }),
            ErrorCode::InternalTransfer,
        );
    }
    let mut plain_transfer = honest.clone();
    plain_transfer.internal.allows = None;
    let refusal = ledger.execute(Command::RequestInternalTransfer(plain_transfer)).unwrap_err();
    assert_eq!(refusal.reason.code(), "internal_transfer_calls_contract");
}

#[test]
fn a_grant_is_signed_only_while_its_call_is_authorized() {
    let mut ledger = approved_swap();
    request_internal_transfer(&mut ledger, GRANT);
    ledger.execute(ledger.attempt(GRANT, 1)).unwrap();
    let time_lock =
        tightened(&ledger, |policy| policy.rules.push(rule("waits", Delay { seconds: 60 })));
    let removal = tightened(&ledger, |policy| drop(policy.destinations.pop()));
    for (command, code) in [
        (freeze_contract(ROUTER), ErrorCode::Frozen),
        (cancel_call(), ErrorCode::SignerQuorum),
        (time_lock, ErrorCode::TimeLock),
        (removal, ErrorCode::SignerPolicy),
    ] {
        let mut changed = ledger.clone();
        changed.execute(command).unwrap();
        assert_eq!(changed.authorized(GRANT, 1).unwrap_err().code, code);
    }
    ledger.wait(3_600);
    assert_eq!(ledger.authorized(GRANT, 1).unwrap_err().code, ErrorCode::SignerExpired);
}

#[test]
fn the_grant_comes_before_the_call_and_the_revocation() {
    let mut ledger = approved_swap();
    ledger.refused(ledger.attempt(CALL, 1), ErrorCode::TransferState);
    request_internal_transfer(&mut ledger, GRANT);
    ledger.execute(ledger.attempt(GRANT, 1)).unwrap();
    ledger.refused(ledger.attempt(CALL, 1), ErrorCode::TransferState);
    assert_eq!(next_allowance_transfer(&ledger, CALL, REVOCATION), Err(ErrorCode::TransferState));
}

#[test]
fn a_revoked_allowance_is_not_granted_again() {
    let mut ledger = granted();
    request_internal_transfer(&mut ledger, REVOCATION);
    assert_eq!(next_allowance_transfer(&ledger, CALL, 4), Err(ErrorCode::TransferState));
    sign_attempt(&mut ledger, REVOCATION);
    ledger.execute(confirm(REVOCATION, 1, 0, None)).unwrap();
    assert_eq!(next_allowance_transfer(&ledger, CALL, 4), Err(ErrorCode::TransferState));
    ledger.refused(ledger.attempt(CALL, 1), ErrorCode::TransferState);
}

#[test]
fn freezing_a_contract_does_not_block_a_revocation() {
    for at in [ROUTER, tokens::CONTRACT] {
        let mut ledger = granted();
        ledger.execute(freeze_contract(at)).unwrap();
        request_internal_transfer(&mut ledger, REVOCATION);
        sign_attempt(&mut ledger, REVOCATION);
    }
}

#[test]
fn the_next_grant_waits_for_a_confirmed_revocation() {
    let mut ledger = granted();
    ledger.execute(cancel_call()).unwrap();
    approve(&mut ledger, 5, swap(5, 100));
    request_internal_transfer(&mut ledger, REVOCATION);
    ledger.execute(fail(REVOCATION)).unwrap();
    request_internal_transfer(&mut ledger, 4);
    sign_attempt(&mut ledger, 4);
    assert_eq!(next_allowance_transfer(&ledger, 5, 6), Err(ErrorCode::InternalTransfer));
    ledger.execute(confirm(4, 1, 0, None)).unwrap();
    assert!(next_allowance_transfer(&ledger, 5, 6).is_ok());
    ledger.execute(Command::RevertTransfer { transfer: transfer(4) }).unwrap();
    assert_eq!(next_allowance_transfer(&ledger, 5, 6), Err(ErrorCode::InternalTransfer));
}

/// Once the grant exists, the contract can take the tokens without the call, so canceling the call
/// doesn't free the limit.
#[test]
fn a_canceled_call_with_an_allowance_still_counts_toward_limits() {
    for (mut ledger, next_state) in [(approved_swap(), "awaiting_approval"), (granted(), "refused")]
    {
        ledger.execute(cancel_call()).unwrap();
        ledger.execute(request(&ledger, 4, swap(4, 400))).unwrap();
        assert_eq!(ledger.state.transfers[&transfer(4)].name(), next_state);
    }
}

#[test]
fn an_allowance_is_retained_until_it_is_revoked() {
    let mut ledger = granted();
    ledger.execute(cancel_call()).unwrap();
    wait_until_pruned(&mut ledger);
    assert!(!ledger.state.transfers.contains_key(&transfer(CALL)));
    request_internal_transfer(&mut ledger, REVOCATION);
    sign_attempt(&mut ledger, REVOCATION);
    ledger.execute(confirm(REVOCATION, 1, 0, None)).unwrap();
    ledger.execute(Command::FinalizeTransfers([transfer(REVOCATION)].into())).unwrap();
    assert!(ledger.state.allowances.is_empty());
}

#[test]
fn a_revoked_allowance_is_pruned_with_its_call() {
    let mut ledger = called();
    for n in [CALL, GRANT, REVOCATION] {
        ledger.execute(Command::FinalizeTransfers([transfer(n)].into())).unwrap();
    }
    wait_until_pruned(&mut ledger);
    assert!(ledger.state.allowances.is_empty());
}

/// Otherwise a revocation with a lower nonce would execute first, and the allowance would remain in
/// force.
#[test]
fn a_revocation_cannot_overtake_its_grant() {
    let mut ledger = approved_swap();
    ledger.start_signing(4, ETH_WALLET, 1_000);
    request_internal_transfer(&mut ledger, GRANT);
    sign_attempt(&mut ledger, GRANT);
    // A compromised server falsely confirms the grant, so that failing the earlier withdrawal
    // releases a nonce below the grant's.
    ledger.execute(confirm(GRANT, 1, 0, None)).unwrap();
    ledger.execute(ledger.fail(4)).unwrap();
    ledger.refused(ledger.attempt(CALL, 1), ErrorCode::WalletReserved);
    request_internal_transfer(&mut ledger, REVOCATION);
    ledger.refused(ledger.attempt(REVOCATION, 1), ErrorCode::WalletReserved);
}

#[test]
fn a_call_of_a_frozen_contract_can_be_canceled() {
    let mut ledger = granted();
    ledger.execute(ledger.attempt(CALL, 1)).unwrap();
    ledger.execute(freeze_contract(ROUTER)).unwrap();
    assert_eq!(ledger.authorized(CALL, 1).unwrap_err().code, ErrorCode::Frozen);
    let returned = ReturnAuthorized {
        returns: ReturnPurpose::Cancellation,
        attempt: attempt_of(ETH_WALLET, 2),
    };
    ledger.execute(Command::AuthorizeReturn { transfer: transfer(CALL), returned }).unwrap();
    ledger.authorized(CALL, 2).unwrap();
}

#[test]
fn users_can_revoke_an_allowance_themselves() {
    let mut ledger = ledger_with_contracts();
    let admit = |policy: &mut Policy, text: &str| {
        let token =
            policy.destinations.iter_mut().find(|destination| destination.label == label("token"));
        token.unwrap().calls.push(text.parse().unwrap());
    };
    let granting =
        propose(&ledger, POLICY, |policy| admit(policy, "approve(address {spender}, uint256 10)"));
    ledger.refused(granting, ErrorCode::PolicyInvalid);
    let revoke = "approve(address {spender}, uint256 0)";
    enact(&mut ledger, POLICY, |policy| admit(policy, revoke));
    ledger.wait(3_600);
    approve(&mut ledger, 1, call(1, tokens::CONTRACT, revoke, &[("spender", ROUTER)]));
}

/// No account holds the token yet, but approvers have read an amount of it.
#[test]
fn an_open_call_keeps_the_decimals_of_its_values() {
    const BUY: &str = "buy(uint256 {least in usdc})";
    let mut ledger = TestLedger::with_officers();
    tokens::admit(&mut ledger, "treasury");
    enact(&mut ledger, ProposalId(Uuid::from_u128(0xc2)), |policy| {
        policy.destinations.push(contract("router", ROUTER, &[BUY]));
    });
    ledger.wait(3_600);
    approve(&mut ledger, CALL, call(CALL, ROUTER, BUY, &[("least", "80")]));
    ledger.refused(propose(&ledger, POLICY, tokens::change_decimals), ErrorCode::PolicyInvalid);
}
