//! A larger fixture, [`TestLedger::with_officers`], which adds a security officer and a compliance
//! officer. Its policy has a time lock, a cooling-off period for new destinations and a price
//! source.
//!
//! Also builds price quotes and reconciliation discrepancies for it.

use crate::{
    TestLedger,
    commands::{block, ltc_address, seen, txid},
    genesis::*,
    names::*,
};
use ed25519_dalek::SigningKey;
use std::sync::OnceLock;
use strongroom_domain::{
    AccountId, Amount, Bytes, Command, DepositId, DiscrepancyId, FreezeId, ProposalId,
    SuspensionId, Timestamp, UserId,
    account::NameRequested,
    approval_message,
    deposit::{DepositOrigin, DepositSeen},
    freeze::{self, FreezeScope, Halt, SignedHalt},
    governance::{GovernanceConfig, Role, UserSuspended},
    key::Halted,
    policy::{
        Allowlist, Approvals, Delay, MaxFee, Policy, PolicyRule, PriceSource, RuleEffect, Scope,
        Threshold,
    },
    price::{Quote, Quoted},
    proposal::{LiftUnrecordedHalts, Reinstate, ReleaseKey, Unfreeze},
    reconciliation::{DiscrepancyFound, DiscrepancyKind, DiscrepancyResolved, Shortfall},
    transfer::Stopped,
    wallet::OutPoint,
};
use uuid::Uuid;

/// LTC withdrawals above this many base units are time-locked.
pub const WAITS_ABOVE: u128 = 100_000;
/// The length of the time lock, in seconds.
pub const WAITS_S: u64 = 600;

/// The signing key of the policy's price source.
pub fn price_key() -> SigningKey {
    key_of(Uuid::from_u128(0x70))
}

/// Requires two `treasury` approvals, an hour of cooling-off for new destinations, and a time lock
/// above [`WAITS_ABOVE`].
pub fn policy_with_delays() -> Policy {
    let over = Some(Threshold::Amount { asset: LTC, units: Amount::new(WAITS_ABOVE) });
    let fee = |asset| RuleEffect::MaxFee(MaxFee { asset, max: Amount::new(10_000) });
    Policy {
        rules: vec![
            rule("permitted", RuleEffect::Permit),
            rule("known", Allowlist { cooling_off_s: 3_600 }),
            rule("two-agree", Approvals { require: quorum(2, "treasury") }),
            rule("fee-ltc", fee(LTC)),
            rule("fee-eth", fee(ETH)),
            PolicyRule {
                scope: Scope { over, ..Scope::default() },
                ..rule("large-waits", Delay { seconds: WAITS_S })
            },
        ],
        prices: Some(PriceSource {
            key: public(&price_key()),
            currency: label("usd"),
            max_age_s: 3_600,
        }),
        ..policy()
    }
}

/// Like [`governance`], with [`OLA`], [`COM`] and [`policy_with_delays`]. All four approvers are in
/// the group `treasury`.
pub fn governance_with_officers() -> GovernanceConfig {
    let treasury: &[&str] = &["treasury"];
    GovernanceConfig {
        users: vec![
            user(INITIATOR, &[Role::Initiator, Role::KeyCustodian], &[]),
            user(ANN, &[Role::Initiator, Role::Approver], treasury),
            user(BEN, &[Role::Approver], treasury),
            user(CAT, &[Role::Approver], treasury),
            user(DAN, &[Role::Approver], treasury),
            user(AUDITOR, &[Role::Auditor], &[]),
            user(OLA, &[Role::SecurityOfficer], &[]),
            user(COM, &[Role::Compliance], &[]),
            user(ADA, &[Role::Administrator], &[]),
        ],
        quorums: quorums(2, "treasury"),
        policy: policy_with_delays(),
        ..governance()
    }
}

impl TestLedger {
    /// Like [`Self::funded`], under [`governance_with_officers`].
    pub fn with_officers() -> Self {
        static LEDGER: OnceLock<TestLedger> = OnceLock::new();
        LEDGER.get_or_init(|| Self::new(governance_with_officers()).create_wallets().fund()).clone()
    }

    /// An emergency halt of this log, signed now with the [`key_of`] `officer`.
    pub fn signed_halt(&self, officer: UserId, reason: &str) -> SignedHalt {
        let halt = Halt { officer, signed_at: self.now, reason: reason.to_owned() };
        let log = self.state.governance.in_force().unwrap().log;
        let signature = sign(&key_of(officer.0), &approval_message::halt(log, &halt));
        SignedHalt { halt, signature }
    }
}

/// The ID of the suspension that [`suspend`] imposes on `user`.
pub const fn suspension_of(user: UserId) -> SuspensionId {
    SuspensionId(Uuid::from_u128(user.0.as_u128() ^ 0x5000))
}

/// Builds the command by which `officer` suspends `user`.
pub fn suspend(officer: UserId, user: UserId) -> Command {
    let reason = "a stolen laptop".to_owned();
    Command::SuspendUser(UserSuspended { suspension: suspension_of(user), user, officer, reason })
}

/// A placeholder signature, for building a value whose message must be rendered before it can be
/// signed.
pub fn no_signature() -> Bytes {
    Bytes(vec![7; 64])
}

/// A log with every event that security officers, the price source and reconciliation can cause.
pub fn stopped_and_released() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    let run = |ledger: &mut TestLedger, command| drop(ledger.execute(command).unwrap());
    let reason = || "a report of theft".to_owned();
    let propose = |ledger: &TestLedger, n: u128, subject| {
        let proposal = ProposalId(Uuid::from_u128(n));
        let expires_at = ledger.in_an_hour();
        (proposal, Command::Propose { proposal, subject, initiator: INITIATOR, expires_at })
    };
    let freeze = FreezeId(Uuid::from_u128(0xf1));
    let scope = FreezeScope::Wallet(LTC_WALLET);
    run(&mut ledger, Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason: reason() }));
    let halted = Halted { user: OLA, reason: reason() };
    run(&mut ledger, Command::HaltKey { key: FROST_KEY, halted });
    for (n, subject) in [
        (0xa1, Unfreeze { freezes: [freeze].into() }.into()),
        (0xa2, ReleaseKey { key: FROST_KEY }.into()),
    ] {
        let (proposal, propose) = propose(&ledger, n, subject);
        run(&mut ledger, propose);
        ledger.approve(proposal, &[ANN, BEN]);
    }
    ledger.approve_transfer(1, LTC_WALLET, WAITS_ABOVE + 1);
    let stopped = Stopped { user: OLA, reason: reason() };
    run(&mut ledger, Command::StopTransfer { transfer: transfer(1), stopped });
    let quoted = quoted(ledger.now, 9_100);
    run(&mut ledger, Command::QuotePrice(quoted));
    let report = balance_discrepancy(1, 5);
    let discrepancy = report.discrepancy;
    run(&mut ledger, Command::FindDiscrepancy(report));
    let resolved = DiscrepancyResolved { discrepancy, user: OLA, reason: "a lost UTXO".to_owned() };
    run(&mut ledger, Command::ResolveDiscrepancy(resolved));
    let seen = surplus(&ledger, 5_000);
    let deposit = DepositId::derive(ETH.network(), &seen.locator);
    run(&mut ledger, Command::SeeDeposit { deposit, seen });
    run(&mut ledger, Command::CreditDeposit { deposit, confirmations: 3 });
    run(&mut ledger, name_requested(AUDITOR, LTC_ACCOUNT, "case 7"));
    run(&mut ledger, suspend(OLA, DAN));
    let [recorded, unrecorded] =
        ["the server lies", "a drill gone wrong"].map(|reason| ledger.signed_halt(OLA, reason));
    let halt = recorded.halt.id(LOG);
    run(&mut ledger, Command::RecordHalt(recorded));
    for (n, subject) in [
        (0xa3, Reinstate::new([suspension_of(DAN)].into()).into()),
        (0xa4, Unfreeze { freezes: [halt].into() }.into()),
        (0xa5, LiftUnrecordedHalts { halts: vec![unrecorded] }.into()),
    ] {
        let (proposal, propose) = propose(&ledger, n, subject);
        run(&mut ledger, propose);
        ledger.approve(proposal, &[ANN, BEN]);
    }
    ledger
}

/// Records a request to look up the name of an account's client.
pub fn name_requested(user: UserId, account: AccountId, reason: &str) -> Command {
    let requested = NameRequested { user, reason: reason.to_owned() };
    Command::RequestName { account, requested }
}

/// A price of LTC in US cents, signed by the policy's price source.
pub fn quoted(at: Timestamp, minor_units: u128) -> Quoted {
    let minor_units = Amount::new(minor_units);
    let quote = Quote { asset: LTC, currency: label("usd"), minor_units, at };
    let signature = sign(&price_key(), &approval_message::price(&quote));
    let Quote { asset, currency, minor_units, at } = quote;
    Quoted { asset, currency, minor_units, at, signature }
}

/// Discrepancy `n` in [`LTC_WALLET`]: the on-chain balance is `chain`, and the ledger's is 10.
pub fn balance_discrepancy(n: u128, chain: u128) -> DiscrepancyFound {
    let ledger = Amount::new(10);
    let chain = Amount::new(chain);
    DiscrepancyFound {
        discrepancy: DiscrepancyId(Uuid::from_u128(n)),
        kind: DiscrepancyKind::Balance {
            wallet: LTC_WALLET,
            asset: LTC,
            ledger,
            chain,
            largest: vec![Shortfall {
                address: ltc_address(),
                utxo: Some(OutPoint { txid: txid(1), vout: 0 }),
                amount: ledger.saturating_sub(chain),
            }],
            block: block(9),
        },
        owner: OLA,
    }
}

/// A *balance deposit* in [`ETH_WALLET`]: a surplus that reconciliation found, with no identifiable
/// payment. After block 9, the chain has `more` than the ledger.
pub fn surplus(ledger: &TestLedger, more: u128) -> DepositSeen {
    let recorded = ledger.state.wallets[&ETH_WALLET].active().unwrap().funds.total(ETH);
    balance_deposit(seen(ETH_WALLET, 9, more).1, recorded.units() + more)
}

/// Turns `payment` into a balance deposit of the same amount, at an address that holds `balance`.
pub fn balance_deposit(payment: DepositSeen, balance: u128) -> DepositSeen {
    DepositSeen {
        origin: DepositOrigin::Balance(Amount::new(balance)),
        locator: DepositSeen::balance_locator(&payment.block, &payment.address, payment.asset),
        source_addresses: None,
        ..payment
    }
}
