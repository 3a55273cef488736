//! Tests the bounds on state growth from entries that the server can write without a quorum.
//!
//! Every verifier keeps the state in memory, and a compromised server could send its signers
//! millions of such entries. `docs/security/threat-model.md` documents their cost. Sizes are measured as serialized
//! JSON.

use crate::{
    commands::*, governance::proposal_id, ledger::*, names::*, orders, policy, pruning::pay,
    signer_builds::reach,
};
use strongroom_domain::{
    AccountId, Branch, ClientId, Command, DepositId, ErrorCode, FreezeId, Intent, KeyId, Network,
    ProposalId, TransferId,
    account::Account,
    deposit::DepositSeen,
    freeze::{self, FreezeScope},
    key::CeremonyPlan,
    proposal::Proposal,
    snapshot,
    transfer::Transfer,
};
use strongroom_domain_testkit::names::any_failure;
use uuid::Uuid;

/// How many items of each kind the size test writes.
const MANY: u32 = 1_500;

/// A kind of item: its description, the maximum bytes of JSON that the state may retain per item,
/// and a function that builds the commands for item `n`.
type Kind = (&'static str, usize, fn(&TestLedger, u32) -> Vec<Command>);

const KINDS: [Kind; 8] = [
    ("an account", 250, |_, n| {
        let account = AccountId(id(1, n));
        let client = ClientId(id(10, n));
        vec![open_account(account, client, LTC)]
    }),
    ("an address", 200, |_, n| {
        let next = address(&format!("rltc1qmore{n}"));
        vec![derive(LTC_WALLET, next, Branch::Deposit, n + 1)]
    }),
    ("a deposit", 600, |_, n| {
        let locator = format!("{n:064x}:0");
        let deposit = DepositId::derive(Network::LITECOIN_REGTEST, &locator);
        let seen = DepositSeen { locator, ..seen(LTC_WALLET, 1, 1).1 };
        vec![Command::SeeDeposit { deposit, seen }]
    }),
    ("a withdrawal that the policy refuses", 150, |ledger, n| {
        vec![request_transfer(ledger, id(2, n), id(3, n), "rltc1qstranger")]
    }),
    ("a payment that is taken back", 250, |ledger, n| {
        let proposal = ProposalId(id(5, n));
        let request = request_transfer(ledger, id(4, n), proposal.0, "rltc1qexchange");
        vec![request, Command::CancelProposal { proposal, user: INITIATOR }]
    }),
    ("a key that is asked for and taken back", 250, |ledger, n| {
        let proposal = ProposalId(id(7, n));
        let plan = CeremonyPlan { key: KeyId(id(6, n)), ..frost_plan() };
        let cosigners = Vec::new();
        let expires_at = ledger.in_an_hour();
        let build_request =
            Command::RequestKey { proposal, plan, cosigners, initiator: INITIATOR, expires_at };
        vec![build_request, Command::CancelProposal { proposal, user: INITIATOR }]
    }),
    ("a signer that comes and goes", 0, |ledger, _| {
        let signer = signer(1);
        let reason = any_failure();
        vec![reach(ledger, 1), Command::LoseSigner { signer, reason }]
    }),
    ("a freeze", 750, |_, n| {
        let address = address(&format!("rltc1qmore{n}"));
        let scope = FreezeScope::Destination { network: Network::LITECOIN_REGTEST, address };
        let (freeze, reason) = (FreezeId(id(9, n)), "x".repeat(freeze::MAX_REASON));
        vec![Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason })]
    }),
];

/// Returns ID `n` within the namespace `kind`, so that different kinds of item never collide.
fn id(kind: u128, n: u32) -> Uuid {
    Uuid::from_u128((kind << 64) + u128::from(n))
}

/// Builds a request to withdraw 1 000 of LTC to `to`. Only `rltc1qexchange` is allowlisted.
fn request_transfer(ledger: &TestLedger, transfer: Uuid, proposal: Uuid, to: &str) -> Command {
    let transfer = TransferId(transfer);
    let destination = address(to);
    let intent = Intent { transfer, destination, ..intent(1, LTC_WALLET, 1_000) };
    let proposal = ProposalId(proposal);
    let expires_at = ledger.in_an_hour();
    Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at }
}

#[test]
#[ignore = "exhaustive"]
fn state_growth_per_item_is_bounded_without_a_quorum() {
    // The in-memory size of a closed transfer or proposal in its map, excluding the ID.
    assert!(size_of::<Transfer>() <= 16 && size_of::<Proposal>() <= 16);
    assert!(size_of::<Account>() <= 112);
    let mut ledger = TestLedger::with_officers();
    let kept = |ledger: &TestLedger| snapshot::to_vec(&ledger.state).unwrap().len();
    for (what, max, write) in KINDS {
        let before = kept(&ledger);
        for n in 0..MANY {
            for command in write(&ledger, n) {
                ledger.write(command).unwrap();
            }
        }
        let each = (kept(&ledger) - before) / usize::try_from(MANY).unwrap();
        assert!(each <= max, "the state retains {each} bytes for {what}");
    }
    let events: usize = ledger.history.iter().map(|recorded| recorded.events.len()).sum();
    assert!(events > 20_000, "{events} events");
}

/// Approvers must see whether an address was ever paid, and how much, so the state retains 14 bytes
/// of hashes and 2 of the amount (25 in JSON).
#[test]
#[ignore = "exhaustive"]
fn a_withdrawal_to_a_new_address_retains_only_a_few_bytes() {
    let mut ledger = orders::with_wildcard_allowlist();
    // One withdrawal every 12 hours. The first sample is taken after 100 days, once the totals for
    // velocity limits have reached their full size.
    let mut sizes = Vec::new();
    for n in 1..=1_000 {
        ledger.wait(43_200);
        let withdrawal = orders::to_new_address(&ledger, n);
        pay(&mut ledger, withdrawal);
        if n == 200 || n == 1_000 {
            sizes.push(snapshot::to_vec(&ledger.state).unwrap().len());
        }
    }
    let each = (sizes[1] - sizes[0]) / 800;
    assert!(each <= 32, "the state retains {each} bytes per withdrawal");
}

#[test]
fn a_client_has_at_most_10_000_accounts() {
    let mut ledger = TestLedger::with_officers();
    let open = |n, client| {
        let account = AccountId(id(1, n));
        open_account(account, client, LTC)
    };
    let mut last = 0;
    while ledger.state.account_holders[&CLIENT] < 10_000 {
        last += 1;
        ledger.write(open(last, CLIENT)).unwrap();
    }
    ledger.refused(open(last + 1, CLIENT), ErrorCode::CountLimit);
    ledger.write(open(last + 1, ClientId(id(10, 1)))).unwrap();
    // A deposit on another network needs this one.
    ledger.write(open_account(AccountId::derive(CLIENT, ETH), CLIENT, ETH)).unwrap();
}

#[test]
fn at_most_10_000_withdrawals_of_a_client_wait_for_approval() {
    let mut ledger = TestLedger::with_officers();
    // Fill the index directly instead of making 10 000 requests.
    let waiting = (1..=10_000).map(|n| (CLIENT, TransferId(id(8, n))));
    ledger.state.waiting_transfers.extend(waiting);
    let build_request = request_transfer(&ledger, id(4, 1), id(5, 1), "rltc1qexchange");
    ledger.refused(build_request.clone(), ErrorCode::CountLimit);
    ledger.state.waiting_transfers.pop_last();
    ledger.write(build_request).unwrap();
}

/// Policy proposals have a lower limit because each can be as large as 1 MiB.
#[test]
fn a_user_has_at_most_10_open_proposals_for_a_policy() {
    let mut ledger = TestLedger::with_officers();
    for n in 1..=10 {
        ledger.execute(policy::propose(&ledger, proposal_id(n), |_| {})).unwrap();
    }
    ledger.refused(policy::propose(&ledger, proposal_id(11), |_| {}), ErrorCode::CountLimit);
}

#[test]
fn a_user_has_at_most_1_000_open_proposals_of_other_kinds() {
    let mut ledger = TestLedger::with_officers();
    let build_request = |ledger: &TestLedger, n| {
        // The key request from `KINDS`, without its cancellation.
        let (_, _, write) = KINDS[5];
        write(ledger, n).swap_remove(0)
    };
    for n in 1..=1_000 {
        ledger.write(build_request(&ledger, n)).unwrap();
    }
    ledger.refused(build_request(&ledger, 1_001), ErrorCode::CountLimit);
    // Withdrawals don't count towards this limit, and canceling a proposal frees a slot.
    ledger.write(request_transfer(&ledger, id(4, 1), id(5, 1), "rltc1qexchange")).unwrap();
    ledger
        .write(Command::CancelProposal { proposal: ProposalId(id(7, 1)), user: INITIATOR })
        .unwrap();
    ledger.write(build_request(&ledger, 1_001)).unwrap();
}
