//! Builds the shared test scenario's event log at each of its stages, from [`genesis_only`] to
//! [`sample_with_book_transfer`]. Tests pick a stage and extend it with [`Steps`](crate::Steps).

use crate::{
    Steps as _,
    ids::{ETH, LTC, SECURITY_OFFICER, TestWallet, signer, transfer, transfer_proposal},
    signing::{ETH_SEED, HIGHEST_COST, WalletKeys, real_keys, signed_tx, unsigned_tx},
    witnesses::witness_secret,
};
use std::sync::OnceLock;
use strongroom_domain::{
    Amount, Branch, Bytes, Command, Event, Intent, Pool, Stream, UserId,
    account::{Cause, JournalEntry, LedgerAccount, Posted, Purpose},
    approval_message,
    governance::{Enrollment, GovernanceConfig, Role},
    key::{BackedUp, Proven},
    policy::Policy,
    wallet::Tier,
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::{confirm_key, publish_round},
    commands::{open_account, open_house_account},
    genesis::{
        allowlisted, genesis_command, governance_for, link, policy_for, quorum, simulated_signer,
        user,
    },
    names::{
        ANN, BEN, CAT, CLIENT, HOUSE_CLIENT, HOUSE_LTC, INITIATOR, LOG, key_of, label, public, sign,
    },
};
use uuid::Uuid;

/// Half an ether, in wei.
pub const HALF: u128 = 500_000_000_000_000_000;

/// A log with only its genesis entry.
pub fn genesis_only() -> TestLedger {
    initialize(&real_keys(), 0)
}

/// A log with both wallets, their keys, accounts and addresses, but no funds.
pub fn unfunded() -> TestLedger {
    static LEDGER: OnceLock<TestLedger> = OnceLock::new();
    LEDGER.get_or_init(|| unfunded_with(&real_keys())).clone()
}

/// Like [`unfunded`], with these keys for [`LTC`] and [`ETH`].
pub fn unfunded_with(keys: &[WalletKeys; 2]) -> TestLedger {
    create_wallets(initialize(keys, 0), keys)
}

/// Like [`unfunded`], but the proof of possession of [`ETH`]'s key is invalid.
pub fn unfunded_with_forged_proof() -> TestLedger {
    let [ltc, eth] = real_keys();
    unfunded_with(&[ltc, WalletKeys { prove: |_| Bytes(vec![7; 64]), ..eth }])
}

/// Like [`unfunded`], with a backup of a share of [`LTC`]'s key that commits to something else.
pub fn unfunded_with_false_backup() -> TestLedger {
    let (mut ledger, key) = (unfunded(), LTC.key());
    let mut backed_up = BackedUp {
        signer: signer(1),
        epoch: 1,
        taken_at: ledger.now,
        threshold: 2,
        officers: vec![ANN, BEN],
        commitment: vec![Bytes(vec![2; 33]); 2],
        signature: Bytes::default(),
    };
    let text = approval_message::backup(LOG, key, &backed_up);
    backed_up.signature = sign(&key_of(backed_up.signer.0), &text);
    ledger.run(Command::BackUpKey { key, backed_up });
    ledger
}

/// A log in which both wallets are funded, withdrawal 1 is confirmed, and withdrawal 2 has one of
/// its two approvals.
pub fn sample() -> TestLedger {
    static LEDGER: OnceLock<TestLedger> = OnceLock::new();
    LEDGER.get_or_init(|| transact(unfunded())).clone()
}

/// Like [`sample`], but starting one second later: a different, valid history under the same keys.
pub fn rewritten_sample() -> TestLedger {
    let keys = real_keys();
    transact(create_wallets(initialize(&keys, 1), &keys))
}

/// Like [`sample`], plus a final entry that moves 300 base units of the client's LTC to another
/// client.
pub fn sample_with_book_transfer() -> TestLedger {
    let mut ledger = sample();
    let other = ledger.open_for_another_client(1);
    ledger.book_transfer("trades", &[(LTC.account(), 300)], &[(other, 300)]);
    ledger
}

/// Like [`sample`], with a final entry that authorizes garbage as withdrawal 2's transaction.
pub fn sample_with_invalid_attempt() -> TestLedger {
    let mut ledger = sample();
    ledger.approve(transfer_proposal(2), &[ANN]);
    ledger.authorize_attempt(2, 1, Bytes(vec![0]), 100).unwrap();
    ledger
}

/// Opens [`HOUSE_LTC`], an account for the institution's own funds, and moves `units` of the
/// client's LTC to it.
pub fn move_to_house(ledger: &mut TestLedger, units: u128) {
    ledger.run(open_house_account(HOUSE_LTC, HOUSE_CLIENT, LTC.asset()));
    ledger.book_transfer("to-house", &[(LTC.account(), units)], &[(HOUSE_LTC, units)]);
}

/// Appends an unchecked entry that credits `units` to the client's empty ETH account and reverses
/// the credit. It stands in for the thousands of deposits that it would take to bring the account's
/// turnover near 2^128.
pub fn force_turnover(ledger: &mut TestLedger, units: u128) {
    let (deposit, amount) = (ETH.deposit(1), Amount::new(units));
    let post = |debit, credit, purpose| {
        let entries = vec![JournalEntry { debit, credit, amount, purpose }];
        let posted = Posted { cause: Cause::Deposit(deposit), asset: ETH.asset(), entries };
        (Stream::Account(ETH.account()), Event::Account(posted.into()))
    };
    let (custody, client) =
        (LedgerAccount::Custody(ETH.wallet()), LedgerAccount::Client(ETH.account()));
    let events =
        [post(custody, client, Purpose::Deposit), post(client, custody, Purpose::Reversal)];
    ledger.see_deposit(ETH, 1, units).unwrap();
    ledger.force(Command::CreditDeposit { deposit, confirmations: 2 }, events.into());
}

/// Takes withdrawal 1, of [`HALF`] an ether, from approved to confirmed, signing it with the key
/// derived from `seed`.
pub fn complete_withdrawal(ledger: &mut TestLedger, intent: &Intent, seed: u8) {
    let unsigned = unsigned_tx(intent, 0);
    ledger.authorize_attempt(1, 1, unsigned.to_bytes(), HIGHEST_COST).unwrap();
    let signed = signed_tx(&unsigned, seed);
    ledger.record_signed(1, signed.raw, signed.id.to_string()).unwrap();
    ledger.run(Command::RecordBroadcast { transfer: transfer(1), attempt: 1 });
    ledger.confirm_transfer(1, HALF, 40_000_000_000_000, 0).unwrap();
}

/// Writes the genesis entry, `delay_s` seconds after the test clock's start.
fn initialize(keys: &[WalletKeys; 2], delay_s: u64) -> TestLedger {
    let mut ledger = TestLedger::empty();
    // Give each entry its own microsecond, so that a timestamp identifies one entry.
    ledger.tick_us = 1;
    ledger.actor = "worker";
    ledger.wait(delay_s);
    ledger.run(genesis_command(pinned_governance(keys)));
    ledger
}

/// [`governance_for`], with the overrides that the golden files require.
fn pinned_governance([ltc, eth]: &[WalletKeys; 2]) -> GovernanceConfig {
    let allowlist = vec![
        allowlisted(LTC.network, ltc.destination.clone(), "exchange-ltc"),
        allowlisted(ETH.network, eth.destination.clone(), "exchange-eth"),
    ];
    let policy = Policy {
        confirmations: [(LTC.network, 2), (ETH.network, 2)].into(),
        book_transfers: quorum(2, "board"),
        ..policy_for(allowlist, [LTC, ETH].map(|ids| (ids.asset(), 10_u128.pow(17))))
    };
    let signers = (1..=4).map(|n| Enrollment {
        id: signer(n),
        identity_key: public(&key_of(signer(n).0)),
        link: link(&witness_secret(n)),
        ..simulated_signer(n)
    });
    let mut users = vec![
        user(INITIATOR, &[Role::Initiator], &[]),
        user(SECURITY_OFFICER, &[Role::SecurityOfficer], &[]),
    ];
    users.extend([ANN, BEN, CAT].map(|id| user(id, &[Role::Approver], &["board"])));
    users.push(user(UserId(Uuid::from_u128(0xad)), &[Role::Administrator], &[]));
    GovernanceConfig {
        name: label("house"),
        users,
        ..governance_for(LOG, signers.collect(), policy)
    }
}

/// Creates each wallet with its key, the client's account and its first addresses.
fn create_wallets(mut ledger: TestLedger, [ltc, eth]: &[WalletKeys; 2]) -> TestLedger {
    for (ids, keys) in [(LTC, ltc), (ETH, eth)] {
        create_key(&mut ledger, ids, keys);
        let (account, asset) = (ids.account(), ids.asset());
        ledger.run(open_account(account, CLIENT, asset));
        let (wallet, network, key) = (ids.wallet(), ids.network, ids.key());
        ledger.run(Command::CreateWallet {
            wallet,
            network,
            key,
            tier: Tier::Hot,
            user: INITIATOR,
            pool: Pool::Omnibus,
        });
        ledger.derive_address(ids, Branch::Deposit, 0, keys.deposit.clone()).unwrap();
    }
    ledger.derive_address(LTC, Branch::Change, 0, ltc.change.clone()).unwrap();
    ledger
}

/// Runs a key ceremony from the request through the proof of possession.
fn create_key(ledger: &mut TestLedger, ids: TestWallet, keys: &WalletKeys) {
    let (proposal, plan, key) = (ids.key_proposal(), ids.plan(), ids.key());
    ledger.run(Command::RequestKey {
        proposal,
        plan: plan.clone(),
        cosigners: Vec::new(),
        initiator: INITIATOR,
        expires_at: ledger.in_an_hour(),
    });
    ledger.approve(proposal, &[ANN, BEN]);
    // Only an MPC key has DKG rounds. Their content is a placeholder.
    for signer in plan.participants.iter().copied().filter(|_| plan.threshold > 1) {
        ledger.run(publish_round(LOG, key, signer, 1, 1, Bytes(vec![1, 2])));
    }
    for signer in plan.participants {
        ledger.run(confirm_key(LOG, key, signer, keys.public_key.clone(), Bytes::default()));
    }
    let signatures =
        vec![(keys.prove)(&approval_message::proof_of_possession(LOG, key, 1, &keys.public_key))];
    ledger.run(Command::ProveKey { key, proven: Proven { epoch: 1, signatures } });
}

/// Adds the deposits and withdrawals of [`sample`].
fn transact(mut ledger: TestLedger) -> TestLedger {
    ledger.receive(ETH, 1, 2 * HALF);
    ledger.receive(LTC, 2, 700_000);
    let intent = ledger.intent(ETH, 1, HALF, 100_000_000_000_000);
    ledger.request_withdrawal(intent.clone(), 1).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, CAT]);
    complete_withdrawal(&mut ledger, &intent, ETH_SEED);
    ledger.request_withdrawal(ledger.intent(LTC, 2, 5_000, 100), 2).unwrap();
    ledger.approve(transfer_proposal(2), &[BEN]);
    ledger
}
