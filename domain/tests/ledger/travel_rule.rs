//! Tests the log's Travel Rule records: counterparty VASPs, proofs that a client controls an
//! address, and held deposits.
//!
//! A *held* deposit is credited to a restricted account of its own instead of the client's usual
//! account. It can be withdrawn only to the address that the compliance quorum approved, for
//! example to return it to its sender.

use crate::{
    book_transfers,
    commands::seen,
    compliance::{
        ledger_with_compliance_server, ledger_with_travel_rule, propose_as_compliance, sign_result,
        signed_by_server,
    },
    golden::same_text,
    governance::proposal_id,
    ledger::*,
    names::*,
};
use strongroom_domain::{
    AccountId, Address, Command, DepositId, Digest, ErrorCode,
    account::AccountKind,
    approval_message::{self, Vote},
    counterparties::{Counterparty, Ivms101Version, TrpAmountUnit, TrpVersion},
    deposit::{Deposit, HeldOutcome},
    policy::{ComplianceRules, KeepYears, ListRules, ScreeningOutcome, TravelRules},
    proposal::{HoldDeposit, Subject},
    screening::{
        AddressOwnershipProof, ScreeningCheck, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
};
use strongroom_domain::{Branch, wallet::AddressDerived};
use uuid::Uuid;

const DAY_S: u64 = 86_400;
/// The return address of held deposits. It is on the allowlist.
const SENDER: &str = "rltc1qexchange";

/// Returns a valid counterparty VASP whose review is due in a year.
fn counterparty_vasp(ledger: &TestLedger) -> Counterparty {
    Counterparty {
        lei: label("529900T8BM49AURSDO55"),
        name: label("Example Bank AG"),
        country: label("AT"),
        host: label("travel.bank.example"),
        tls_key: Digest([7; 32]),
        protocol: TrpVersion::V3_2,
        form: Ivms101Version::Of2020,
        amounts: TrpAmountUnit::Base,
        review_by: ledger.now.plus_seconds(365 * DAY_S),
    }
}

/// Builds proposal `n` to hold `deposit` for return to the address `to`.
fn hold_deposit(ledger: &TestLedger, n: u128, deposit: DepositId, to: &str) -> Command {
    let ending = HeldOutcome::Returned;
    let to = address(to);
    let record = Digest([6; 32]);
    propose_as_compliance(ledger, n, HoldDeposit { deposit, ending, to, record }.into())
}

/// Returns a ledger with an admitted counterparty VASP, and a deposit of 5 000 that is held for
/// return to [`SENDER`].
fn returned() -> (TestLedger, DepositId) {
    let mut ledger = ledger_with_travel_rule();
    let counterparty = Subject::AdmitCounterparty(counterparty_vasp(&ledger));
    ledger.execute(propose_as_compliance(&ledger, 1, counterparty)).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    let (deposit, seen) = seen(LTC_WALLET, 9, 5_000);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    // A deposit can be held only after it is confirmed.
    ledger.refused(hold_deposit(&ledger, 2, deposit, SENDER), ErrorCode::DepositState);
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    ledger.execute(hold_deposit(&ledger, 2, deposit, SENDER)).unwrap();
    ledger.approve(proposal_id(2), &[ANN, BEN]);
    (ledger, deposit)
}

/// Returns a ledger with an admitted counterparty and a held deposit, for the golden tests.
pub(crate) fn everything() -> TestLedger {
    returned().0
}

/// Builds the request for transfer 1, a withdrawal from the held deposit's restricted account.
fn pay(ledger: &TestLedger, deposit: DepositId, to: Address) -> Command {
    let Command::RequestTransfer { intent, proposal, initiator, expires_at } =
        ledger.request(1, LTC_WALLET, 1_000)
    else {
        unreachable!()
    };
    let account = AccountId::held(deposit);
    let intent = strongroom_domain::Intent {
        account: Some(account),
        fee_account: Some(account),
        destination: to,
        ..intent
    };
    Command::RequestTransfer { intent, proposal, initiator, expires_at }
}

#[test]
fn a_held_deposit_can_only_go_to_the_approved_address() {
    let (mut ledger, deposit) = returned();
    let held = ledger.state.accounts[&AccountId::held(deposit)].active().unwrap();
    assert_eq!((held.total.units(), held.client), (5_000, CLIENT));
    assert_eq!(held.kind, AccountKind::Client, "held funds remain a liability");
    ledger.refused(pay(&ledger, deposit, address("rltc1qthief")), ErrorCode::AccountRestricted);
    // The sender's VASP has since confirmed a different address.
    ledger.execute(hold_deposit(&ledger, 3, deposit, "rltc1qthief")).unwrap();
    ledger.approve(proposal_id(3), &[ANN, BEN]);
    ledger.refused(pay(&ledger, deposit, address(SENDER)), ErrorCode::AccountRestricted);
    ledger.execute(hold_deposit(&ledger, 4, deposit, SENDER)).unwrap();
    ledger.approve(proposal_id(4), &[ANN, BEN]);
    ledger.execute(pay(&ledger, deposit, address(SENDER))).unwrap();
}

/// The client's next deposit could otherwise be paid to the held deposit's sender.
#[test]
fn a_held_deposits_account_gets_no_deposit_address() {
    let (mut ledger, deposit) = returned();
    let path = strongroom_domain::next_path(&ledger.state, LTC_WALLET, Branch::Deposit).unwrap();
    let derive = |account| Command::DeriveAddress {
        wallet: LTC_WALLET,
        derived: AddressDerived { address: address("rltc1qnext"), path, account: Some(account) },
    };
    ledger.refused(derive(AccountId::held(deposit)), ErrorCode::AccountRestricted);
    ledger.run(derive(LTC_ACCOUNT));
}

#[test]
fn a_held_deposit_takes_no_part_in_book_transfers() {
    let (mut ledger, deposit) = returned();
    book_transfers::allow(&mut ledger, "treasury");
    let held = AccountId::held(deposit);
    for (from, to) in [(held, LTC_ACCOUNT), (LTC_ACCOUNT, held)] {
        let book_transfer = book_transfers::between("trades", from, to, 1_000);
        book_transfers::refused(&mut ledger, &book_transfer, ErrorCode::AccountRestricted);
    }
}

/// Compliance officers redirect a held deposit by approving a different address.
#[test]
fn a_withdrawal_of_a_held_deposit_ends_if_it_is_redirected() {
    let (mut ledger, deposit) = returned();
    ledger.execute(pay(&ledger, deposit, address(SENDER))).unwrap();
    let refuse = Command::RefuseTransfer { transfer: transfer(1) };
    ledger.refused(refuse.clone(), ErrorCode::TransferState);
    ledger.execute(hold_deposit(&ledger, 3, deposit, "rltc1qthief")).unwrap();
    ledger.approve(proposal_id(3), &[ANN, BEN]);
    ledger.execute(refuse).unwrap();
    assert_eq!(ledger.state.transfers[&transfer(1)].name(), "refused");
}

/// The sender's VASP may name a different address weeks later. By then the deposit is finalized and
/// the state no longer records its sender, who could be on a sanctions list. Redirecting it
/// therefore needs the larger quorum that lifts freezes.
#[test]
fn redirecting_a_finalized_deposit_needs_the_release_quorum() {
    let (ledger, first) = returned();
    let mut ledger = ledger.with_observers();
    ledger.scan(LTC.network(), 9);
    assert_eq!(ledger.state.deposits[&first], Deposit::Finalized);
    ledger.execute(hold_deposit(&ledger, 4, first, "rltc1qother")).unwrap();
    ledger.approve(proposal_id(4), &[ANN, BEN]);
    ledger.refused(pay(&ledger, first, address("rltc1qother")), ErrorCode::AccountRestricted);
    ledger.approve(proposal_id(4), &[CAT]);
    ledger.refused(pay(&ledger, first, address(SENDER)), ErrorCode::AccountRestricted);
}

#[test]
fn a_held_deposit_is_reverted_by_a_reorg() {
    let (mut ledger, deposit) = returned();
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    let held = ledger.state.accounts[&AccountId::held(deposit)].active().unwrap();
    assert!(held.total.is_zero());
}

#[test]
fn a_held_deposit_cannot_return_in_another_asset() {
    let mut ledger = ledger_with_travel_rule();
    crate::tokens::admit(&mut ledger, "treasury");
    let (deposit, native) = seen(ETH_WALLET, 9, 5_000);
    let asset = crate::tokens::usdc();
    let account = AccountId::derive(CLIENT, asset);
    let token = strongroom_domain::deposit::DepositSeen { account, asset, ..native.clone() };
    let credit_and_hold = |ledger: &mut TestLedger, n, seen| {
        ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
        ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
        ledger.execute(hold_deposit(ledger, n, deposit, "0xExchange")).unwrap();
        ledger.approve(proposal_id(n), &[ANN]);
        ledger.execute(ledger.vote(proposal_id(n), BEN, Vote::Approve))
    };
    credit_and_hold(&mut ledger, 2, native).unwrap();
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    assert_eq!(credit_and_hold(&mut ledger, 3, token).unwrap_err().code, ErrorCode::DepositState);
}

#[test]
fn golden_counterparty_and_hold_messages_match_the_golden_files() {
    let mut ledger = ledger_with_travel_rule();
    let counterparty = Subject::AdmitCounterparty(counterparty_vasp(&ledger));
    ledger.execute(propose_as_compliance(&ledger, 1, counterparty)).unwrap();
    let text = ledger.approval_message(proposal_id(1), BEN, Vote::Approve);
    same_text("approve-admit-counterparty.v1.txt", &text);
    let (deposit, seen) = seen(LTC_WALLET, 9, 5_000);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    ledger.execute(hold_deposit(&ledger, 2, deposit, SENDER)).unwrap();
    let text = ledger.approval_message(proposal_id(2), BEN, Vote::Approve);
    same_text("approve-hold-deposit.v1.txt", &text);
}

#[test]
fn a_counterparty_needs_an_lei_and_its_own_host_and_key() {
    let (ledger, _) = returned();
    let right = counterparty_vasp(&ledger);
    let other = Counterparty { lei: label("506700T7Z685VUOZL877"), ..right.clone() };
    for wrong in [
        // A wrong LEI checksum, a malformed country and host, and the TLS key and host of an
        // admitted VASP.
        Counterparty { lei: label("529900T8BM49AURSDO56"), ..right.clone() },
        Counterparty { country: label("Austria"), ..right.clone() },
        Counterparty { host: label("https://travel.bank.example"), ..right.clone() },
        Counterparty { host: label("travel.other.example"), ..other.clone() },
        Counterparty { tls_key: Digest([8; 32]), ..other },
    ] {
        let subject = Subject::AdmitCounterparty(wrong);
        ledger
            .clone()
            .refused(propose_as_compliance(&ledger, 5, subject), ErrorCode::CounterpartyInvalid);
    }
    let counterparties = &ledger.state.counterparties;
    assert_eq!(counterparties.by_tls_key(&right.tls_key, ledger.now), Some(&right));
    assert_eq!(counterparties.at_host(&right.host, right.review_by), None, "its review is overdue");
}

/// Builds a signed screening result stating that the client controls the address [`SENDER`].
fn ownership_result(ledger: &TestLedger, proof: Option<AddressOwnershipProof>) -> Command {
    let network = LTC.network();
    let address = address(SENDER);
    let about = ScreeningSubject::Address { network, address, client: CLIENT };
    let result = signed_by_server(ledger, ledger.now, about, ScreeningVerdict::Clear);
    let result = ScreeningResult { check: ScreeningCheck::Ownership, proof, ..result };
    Command::RecordScreening(sign_result(ledger, result))
}

#[test]
fn golden_address_is_a_clients_own_only_with_a_recent_proof() {
    let mut ledger = ledger_with_compliance_server();
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    policy.compliance = Some(ComplianceRules {
        lists: ListRules { need: [].into(), max_age_s: DAY_S, names_at: 92 },
        keep_years: KeepYears::EU,
        services: [].into(),
        clients: None,
        travel_rule: Some(TravelRules {
            proof_days: 2,
            near: [label("AT")].into(),
            near_days: 3,
            far_days: 5,
            overdue: ScreeningOutcome::Human,
        }),
        sample: None,
    });
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    let at = ledger.now;
    let proof = || {
        Some(AddressOwnershipProof::Message {
            at,
            nonce: Uuid::from_u128(1),
            signature: "H3…".to_owned(),
        })
    };
    ledger.refused(ownership_result(&ledger, None), ErrorCode::ScreeningInvalid);
    ledger.execute(ownership_result(&ledger, proof())).unwrap();
    ledger.wait(2 * DAY_S);
    ledger.refused(ownership_result(&ledger, proof()), ErrorCode::ScreeningInvalid);
    let text =
        approval_message::ownership(CLIENT, LTC.network(), &address(SENDER), at, Uuid::nil());
    same_text("ownership.v1.txt", &text);
}
