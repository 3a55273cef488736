//! Changes of the policy, and what they do to transfers under way.

use crate::{book::*, commands::*, names::*};
use strongroom_domain::{
    Amount, Command, Network, ProposalId, Rule,
    policy::{Approvals, Demand, Destination, Policy},
    proposal::Subject,
    statement::Answer,
};
use uuid::Uuid;

const PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(0x9a));

pub(crate) fn propose(
    book: &Book,
    proposal: ProposalId,
    change: impl FnOnce(&mut Policy),
) -> Command {
    let mut policy = standing_policy(book);
    policy.version += 1;
    change(&mut policy);
    let subject = Subject::PolicyChange(policy);
    let expires_at = book.in_an_hour();
    Command::Propose { proposal, subject, maker: MAKER, expires_at }
}

/// Puts a policy in force that two people approved.
pub(crate) fn enact(book: &mut Book, proposal: ProposalId, change: impl FnOnce(&mut Policy)) {
    book.put(propose(book, proposal, change)).unwrap();
    book.approve(proposal, &[ANN, CAT]);
    book.put(Command::EnactPolicy { proposal }).unwrap();
}

#[test]
fn a_quorum_puts_a_policy_in_force() {
    let mut book = Book::funded();
    let network = Network::LITECOIN_REGTEST;
    let to = address("rltc1qnew");
    let destination =
        Destination { network, address: to.clone(), label: label("new"), calls: Vec::new() };
    book.put(propose(&book, PROPOSAL, |policy| policy.destinations.push(destination))).unwrap();
    let request = |book: &Book, n| {
        let mut intent = intent(n, LTC_WALLET, 1_000);
        intent.destination = to.clone();
        let expires_at = book.in_an_hour();
        Command::RequestTransfer {
            intent,
            proposal: transfer_proposal(n),
            maker: MAKER,
            expires_at,
        }
    };
    book.approve(PROPOSAL, &[ANN, BEN]);
    assert_eq!(book.put(request(&book, 1)).unwrap().len(), 2, "still refused");
    book.put(Command::EnactPolicy { proposal: PROPOSAL }).unwrap();
    assert_eq!(standing_policy(&book).version, 2);
    assert_eq!(book.state.proposals[&PROPOSAL].name(), "fulfilled");
    book.put(request(&book, 2)).unwrap();
    book.approve(transfer_proposal(2), &[ANN, BEN]);
    book.put(book.attempt(2, 1)).unwrap();
    assert_eq!(book.authorised(2, 1), Ok(()));
}

#[test]
fn a_declined_policy_changes_nothing() {
    let mut book = Book::funded();
    book.put(propose(&book, PROPOSAL, |policy| policy.rules.clear())).unwrap();
    for who in [ANN, BEN] {
        book.put(book.answer(PROPOSAL, who, Answer::Decline)).unwrap();
    }
    book.refused(Command::EnactPolicy { proposal: PROPOSAL }, Rule::ProposalNotOpen);
    assert_eq!(standing_policy(&book), policy());
}

#[test]
fn the_next_policy_must_be_valid_and_have_the_next_version() {
    let mut book = Book::founded();
    let wrong: [&dyn Fn(&mut Policy); 6] = [
        &|policy| policy.version += 1,
        &|policy| policy.version = 1,
        &|policy| policy.proposal_lifetime_s = 59,
        &|policy| policy.proposal_lifetime_s = 30 * 86_400 + 1,
        &|policy| policy.rules.push(policy.rules[0].clone()),
        &|policy| {
            policy.confirmations.insert(Network::BITCOIN, 0);
        },
    ];
    for change in wrong {
        let command = propose(&book, PROPOSAL, change);
        book.refused(command, Rule::PolicyInvalid);
    }
    let strangers = rule("strangers", Approvals { require: quorum(2, "nobody") });
    let strangers = propose(&book, PROPOSAL, |policy| policy.rules.push(strangers));
    book.refused(strangers, Rule::QuorumUnmeetable);
}

#[test]
fn signers_hold_an_approved_transfer_to_the_present_allowlist() {
    let mut book = Book::funded();
    book.start_signing(1, LTC_WALLET, 1_000);
    assert_eq!(book.authorised(1, 1), Ok(()));
    enact(&mut book, PROPOSAL, |policy| policy.destinations.clear());
    assert_eq!(book.authorised(1, 1).unwrap_err().rule, Rule::SignerPolicy);
}

#[test]
fn the_second_of_two_policies_with_the_same_version_is_refused() {
    let mut book = Book::founded();
    let second = ProposalId(Uuid::from_u128(0x9b));
    book.put(propose(&book, second, |policy| policy.proposal_lifetime_s = 200)).unwrap();
    enact(&mut book, PROPOSAL, |policy| policy.proposal_lifetime_s = 100);
    book.refused(book.answer(second, BEN, Answer::Approve), Rule::PolicyInvalid);
    book.put(Command::CancelProposal { proposal: second, person: MAKER }).unwrap();
}

#[test]
fn an_asset_without_a_fee_cap_or_confirmations_is_not_served() {
    let mut book = Book::with_wallets();
    enact(&mut book, PROPOSAL, |policy| {
        policy.rules.retain(|rule| !matches!(rule.demand, Demand::FeeCap(_)));
        policy.confirmations.clear();
    });
    let (deposit, seen) = seen(LTC_WALLET, 1, 5_000);
    book.put(Command::SeeDeposit { deposit, seen }).unwrap();
    book.refused(Command::CreditDeposit { deposit, confirmations: 99 }, Rule::PolicyInvalid);
    let events = book.put(book.request(1, LTC_WALLET, 1_000)).unwrap();
    assert_eq!(events.len(), 2, "asked and refused");
    assert_eq!(Amount::ZERO, book.state.accounts[&LTC_ACCOUNT].claim().unwrap().pending());
}

#[test]
fn a_transfers_proposal_is_not_enacted_as_a_policy() {
    let mut book = Book::funded();
    book.put(book.request(1, LTC_WALLET, 1_000)).unwrap();
    book.refused(Command::EnactPolicy { proposal: transfer_proposal(1) }, Rule::ProposalKind);
}

/// The label once imitated the words of the scope that it replaced, so the change didn't show.
#[test]
fn a_rule_cannot_select_a_label_that_matches_nothing() {
    let mut book = Book::funded();
    let disguised = propose(&book, PROPOSAL, |policy| {
        let words =
            "exchange-ltc; only above 1.00000000 LTC (100000000 litoshi) of litecoin-regtest/ltc";
        policy.rules[0].scope.destinations = [label(words)].into();
    });
    book.refused(disguised, Rule::PolicyInvalid);
}

#[test]
fn a_rule_cannot_select_a_label_that_only_another_network_has() {
    let mut book = Book::funded();
    let elsewhere = propose(&book, PROPOSAL, |policy| {
        policy.rules[0].scope.destinations = [label("exchange-ltc")].into();
        policy.rules[0].scope.networks = [Network::ETHEREUM_DEV].into();
    });
    book.refused(elsewhere, Rule::PolicyInvalid);
}

#[test]
fn a_destination_cannot_be_labeled_like_a_wallet_of_ours() {
    let mut book = Book::funded();
    for name in [format!("our wallet {LTC_WALLET}"), "own-address-in-the-successor".to_owned()] {
        let relabel =
            propose(&book, PROPOSAL, |policy| policy.destinations[0].label = label(&name));
        book.refused(relabel, Rule::PolicyInvalid);
    }
}
