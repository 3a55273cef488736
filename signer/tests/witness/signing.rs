//! Tests the checks that a signer makes by its own journal, clock and limits before it signs.
//!
//! The wallet's key is in an HSM that the signer doesn't have, so a request that passes every check
//! is recorded in the journal and then fails as unavailable. The log is dated three hours ago, which
//! makes all of its entries *late*: their waiting periods count from when the signer reads them.

use std::collections::BTreeMap;

use k256::ecdsa::{Signature, SigningKey, signature::hazmat::PrehashSigner as _};
use strongroom_chains::{
    Estimate, Payer, SignedTx, TransferContext, TxParams,
    bitcoin::BitcoinTxParams,
    check,
    ethereum::{self, Chain},
    planner,
};
use strongroom_chains_testkit::signing::prove_possession;
use strongroom_domain::{
    AddressPath, Amount, Bytes, Command, ErrorCode, Network, Spends, Timestamp, TransferId,
    approval_message::{backup, ceremony_round, confirmation},
    form_batch,
    key::{BackedUp, Confirmed, Joining, KeyChange, Protocol, RoundPublished},
    policy::{Allowlist, Delay, LimitPer, Policy, RuleEffect, Threshold, Velocity, VelocityLimit},
    proposal::{CancelOnChain, Subject},
    protocol::{SignerRequest, SignerResponse},
    transfer::{AttemptSigned, ReturnAuthorized, ReturnPurpose},
};
use strongroom_domain_testkit::{
    builders::{confirm_key, log_id, publish_round, spends},
    genesis::{rule, simulated_signer},
    institution::{policy_with_delays, quoted},
    ledger::active_policy,
    names::{self, ANN, BEN, CAT, INITIATOR, OLA, clock},
};
use strongroom_signer::{
    handlers::Signer,
    identity::Identity,
    journal::Journal,
    signing_history::JournalRecord,
    spending_limits::{NetworkLimitsConfig, SpendingLimits},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet, ledger_for,
    wallet::{GAS_PRICE, gas, unknown_address},
};
use uuid::Uuid;

use crate::home::*;

const ETHEREUM: Network = Network::ETHEREUM_DEV;
const HOUR_S: u64 = 3_600;
/// The gas price of replacements and cancellations, and their fee.
const BUMPED: (u128, u128) = (2 * GAS_PRICE, 21_000 * 2 * GAS_PRICE);

/// A signer and its wallet, which has an HSM key on Ethereum and an MPC key elsewhere.
struct Setup {
    home: SignerHome,
    wallet: TestWallet,
}

fn wallet_key() -> SigningKey {
    SigningKey::from_slice(&[7; 32]).unwrap()
}

/// A time at which the approvals of [`TestWallet`]'s withdrawals have expired.
fn tomorrow() -> Timestamp {
    clock().plus_seconds(24 * HOUR_S)
}

/// Asks for the signature of an attempt. Returns the refusal's code, unless all checks pass.
fn sign(signer: &Signer, transfer: TransferId, attempt: u32) -> Result<(), ErrorCode> {
    match send_request(signer, &SignerRequest::SignAlone { transfer, attempt }) {
        SignerResponse::Unavailable { reason } if reason.contains("HSM") => Ok(()),
        SignerResponse::Refused(refusal) => Err(refusal.code),
        other => panic!("{other:?}"),
    }
}

fn abstain(signer: &Signer, transfer: TransferId) -> Result<(), ErrorCode> {
    match send_request(signer, &SignerRequest::Abstain { transfer }) {
        SignerResponse::Abstained { .. } => Ok(()),
        SignerResponse::Refused(refusal) => Err(refusal.code),
        other => panic!("{other:?}"),
    }
}

impl Setup {
    fn on(network: Network) -> Self {
        let mut home = SignerHome::connected();
        let (identity, _) = Identity::open(home.directory(), &passphrase()).unwrap();
        let enrolled = home.ledger.state.governance.in_force().unwrap().signers[&home.me].clone();
        let start = Timestamp::from_micros(clock().micros() - 3 * HOUR_S * 1_000_000);
        home.ledger = ledger_for(vec![enrolled, simulated_signer(1)], start);
        let (ledger, me) = (&mut home.ledger, home.me);
        let (protocol, threshold, signers) = if network == ETHEREUM {
            (Protocol::Pkcs11Secp256k1, 1, vec![me])
        } else {
            (Protocol::FrostSecp256k1Tr, 2, vec![me, names::signer(1)])
        };
        let (key, proposal) = ledger.propose_key(protocol, threshold, signers.clone());
        ledger.reach_quorum(proposal);
        let log = ledger.state.governance.in_force().unwrap().log;
        let public_key = Bytes(wallet_key().verifying_key().to_sec1_bytes().into());
        let empty = Bytes::default;
        if threshold > 1 {
            let package = Bytes(vec![1]);
            ledger.run(publish_round(log, key, signers[1], 1, 1, package.clone()));
            let mut published =
                RoundPublished { signer: me, epoch: 1, round: 1, package, signature: empty() };
            published.signature = identity.sign_text(&ceremony_round(log, key, &published));
            ledger.run(Command::PublishRound { key, published });
            ledger.run(confirm_key(log, key, signers[1], public_key.clone(), empty()));
        }
        let signature = identity.sign_text(&confirmation(log, key, 1, me, &public_key, &empty()));
        let confirmed = Confirmed { signer: me, public_key, public_package: empty(), signature };
        ledger.run(Command::ConfirmKey { key, confirmed });
        ledger.run(prove_possession(log, key, protocol, &wallet_key()));
        let wallet = TestWallet::create(ledger, key, network, signers);
        Self { home, wallet }
    }

    fn withdrawal(&mut self) -> TransferId {
        self.wallet.signable_withdrawal(&mut self.home.ledger).intent.transfer
    }

    /// Starts the signer with this clock, and sends it the log and a fresh checkpoint.
    fn start_at(&self, clock: fn() -> Timestamp) -> Signer {
        let (signer, ledger) = (self.home.open_at(clock).unwrap(), &self.home.ledger);
        follow(&signer, ledger);
        let checkpoint = ledger.witnessed_then(ledger.size(), 0..ledger.witness_count(), clock());
        send_request(&signer, &checkpoint);
        signer
    }

    fn start(&self) -> Signer {
        self.start_at(clock)
    }

    fn next_policy(&self) -> Policy {
        let policy = active_policy(&self.home.ledger);
        Policy { version: policy.version + 1, ..policy }
    }

    fn tighten(&mut self, effect: impl Into<RuleEffect>) {
        let mut policy = self.next_policy();
        policy.rules.push(rule("added", effect));
        self.home.ledger.run(Command::TightenPolicy { policy, user: OLA });
    }

    /// Has a quorum approve a proposal that expires in an hour.
    fn pass(&mut self, subject: Subject) {
        let ledger = &mut self.home.ledger;
        let (proposal, expires_at) = (ledger.new_proposal_id(), ledger.in_an_hour());
        let is_policy = matches!(subject, Subject::PolicyChange(_));
        ledger.run(Command::Propose { proposal, subject, initiator: INITIATOR, expires_at });
        ledger.reach_quorum(proposal);
        if is_policy {
            ledger.run(Command::EnactProposal { proposal });
        }
    }

    /// Records the current attempt as signed, without the signer's knowledge.
    fn record_signed(&mut self, transfer: TransferId) {
        let ledger = &mut self.home.ledger;
        let context = TransferContext::from_state(&ledger.state, transfer).unwrap();
        let hash = check(&context, ledger.now).unwrap().sign[0].hash().unwrap();
        let signature: Signature = wallet_key().sign_prehash(&hash).unwrap();
        let SignedTx { raw, id } = context.assemble(&[signature.to_bytes().into()]).unwrap();
        let attempt = context.attempts.current.attempt;
        let signed = AttemptSigned { attempt, raw, transaction: id };
        ledger.run(Command::RecordSigned { transfer, signed });
    }

    /// Authorizes attempt 2 of the wallet's first withdrawal, which pays a higher fee.
    fn bump(&mut self, transfer: TransferId) {
        let (ledger, (price, fee)) = (&mut self.home.ledger, BUMPED);
        let intent = &ledger.state.transfers[&transfer].request().unwrap().intent;
        let built = ethereum::build(Chain::for_network(ETHEREUM).unwrap(), intent, 0, gas(price));
        let attempt = self.wallet.numbered_attempt(2, built.unwrap().to_bytes(), fee);
        let spends = spends(&ledger.state, self.wallet.id, transfer);
        ledger.run(Command::AuthorizeAttempt { transfer, attempt, spends });
    }

    /// Authorizes attempt 2 of the wallet's first withdrawal, which cancels it.
    fn cancel(&mut self, transfer: TransferId) {
        let (chain, (price, fee)) = (Chain::for_network(ETHEREUM).unwrap(), BUMPED);
        let built = ethereum::cancel(chain, &self.wallet.deposit, 0, gas(price));
        let attempt = self.wallet.numbered_attempt(2, built.unwrap().to_bytes(), fee);
        let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
        self.home.ledger.run(Command::AuthorizeReturn { transfer, returned });
    }
}

#[test]
fn a_signer_neither_signs_nor_abstains_without_witnesses() {
    let mut setup = Setup::on(ETHEREUM);
    let transfer = setup.withdrawal();
    let signer = setup.home.reader();
    assert_eq!(sign(&signer, transfer, 1), Err(ErrorCode::SignerNotWitnessed));
    assert_eq!(abstain(&signer, transfer), Err(ErrorCode::SignerNotWitnessed));
}

#[test]
fn a_restarted_signer_remembers_what_it_signed_and_what_it_abstained_from() {
    let mut setup = Setup::on(ETHEREUM);
    let [paid, abstained] = [(); 2].map(|()| setup.withdrawal());
    let signer = setup.start();
    assert_eq!((sign(&signer, paid, 1), abstain(&signer, abstained)), (Ok(()), Ok(())));
    drop(signer);
    // After a rollback, another wallet could pay the same transfer with an equal nonce.
    let journal = Journal::open(&setup.home.directory().join("journal")).unwrap().records;
    let owner = Some((setup.wallet.id, AddressPath::OMNIBUS));
    let names_owner =
        |record: &_| matches!(record, JournalRecord::MaybeSigned(it) if it.nonce_owner == owner);
    assert!(journal.iter().any(names_owner), "{journal:?}");

    let signer = setup.start();
    assert_eq!(abstain(&signer, paid), Err(ErrorCode::SignerAttemptConflict));
    assert_eq!(sign(&signer, abstained, 1), Err(ErrorCode::SignerAttemptConflict));
}

#[test]
fn a_signer_counts_what_it_signs_toward_its_spending_limit() {
    let mut setup = Setup::on(ETHEREUM);
    let [first, second] = [(); 2].map(|()| setup.withdrawal());
    // Each withdrawal takes 0.001 ETH and a fee.
    let table: NetworkLimitsConfig = toml::from_str("per_day = '0.002 ETH'").unwrap();
    let limits = SpendingLimits::new(&BTreeMap::from([(ETHEREUM, table)])).unwrap();
    for _start in 0..2 {
        let signer = setup.start().with_spending_limits(limits.clone());
        assert_eq!(sign(&signer, first, 1), Ok(()));
        assert_eq!(sign(&signer, second, 1), Err(ErrorCode::SignerSpendingLimit));
    }
}

/// Otherwise a transfer whose response was lost, or whose fee is too low, could never end.
#[test]
fn only_a_signer_that_signed_in_time_signs_again_after_the_approval_has_expired() {
    for has_signed in [true, false] {
        let mut setup = Setup::on(ETHEREUM);
        let transfer = setup.withdrawal();
        if has_signed {
            sign(&setup.start(), transfer, 1).unwrap();
        }
        let expected = if has_signed { Ok(()) } else { Err(ErrorCode::SignerExpired) };
        assert_eq!(sign(&setup.start_at(tomorrow), transfer, 1), expected);
        setup.record_signed(transfer);
        setup.bump(transfer);
        assert_eq!(sign(&setup.start_at(tomorrow), transfer, 2), expected);
    }
}

#[test]
fn a_signed_payment_does_not_extend_the_approval_of_its_cancellation() {
    let mut setup = Setup::on(ETHEREUM);
    let transfer = setup.withdrawal();
    sign(&setup.start(), transfer, 1).unwrap();
    setup.record_signed(transfer);
    setup.pass(CancelOnChain { transfer, excluded_by: None }.into());
    setup.cancel(transfer);
    assert_eq!(sign(&setup.start_at(tomorrow), transfer, 2), Err(ErrorCode::SignerExpired));
}

#[test]
fn a_new_velocity_limit_stops_only_what_the_signer_has_not_signed() {
    for has_signed in [true, false] {
        let mut setup = Setup::on(ETHEREUM);
        setup.withdrawal();
        setup.home.ledger.wait(2 * HOUR_S);
        let transfer = setup.withdrawal();
        if has_signed {
            sign(&setup.start(), transfer, 1).unwrap();
        }
        let max = VelocityLimit::Count { transfers: 1 };
        setup.tighten(Velocity { window_s: HOUR_S, per: LimitPer::Wallet, max });
        let expected = if has_signed { Ok(()) } else { Err(ErrorCode::SignerClock) };
        assert_eq!(sign(&setup.start(), transfer, 1), expected);
    }
}

#[test]
fn a_new_time_lock_counts_from_when_the_signer_read_the_approval() {
    let mut setup = Setup::on(ETHEREUM);
    let transfer = setup.withdrawal();
    sign(&setup.start(), transfer, 1).unwrap();
    setup.tighten(Delay { seconds: HOUR_S });
    assert_eq!(sign(&setup.start(), transfer, 1), Err(ErrorCode::TimeLock));
}

/// The server could have chosen the request's date for its price.
#[test]
fn a_late_request_gets_the_time_lock_of_its_value_on_arrival() {
    for is_approval_late in [true, false] {
        let mut setup = Setup::on(Network::LITECOIN_REGTEST);
        let mut policy = Policy { prices: policy_with_delays().prices, ..setup.next_policy() };
        let mut large = rule("large", Delay { seconds: HOUR_S });
        large.scope.over = Some(Threshold::Value { minor_units: Amount::new(1_000_000) });
        policy.rules.push(large);
        setup.pass(Subject::PolicyChange(policy));
        let Setup { home: SignerHome { ledger, .. }, wallet } = &mut setup;
        ledger.run(Command::QuotePrice(quoted(ledger.now, 100)));
        let (utxo, request) = (wallet.fund(ledger), wallet.request_withdrawal(ledger));
        if !is_approval_late {
            ledger.now = clock();
        }
        ledger.reach_quorum(request.proposal);
        wallet.authorize_honestly(ledger, &request, &utxo);
        ledger.now = clock();
        ledger.run(Command::QuotePrice(quoted(ledger.now, 1_000_000_000)));
        let transfer = request.intent.transfer;
        assert_eq!(sign(&setup.start(), transfer, 1), Err(ErrorCode::TimeLock));
    }
}

#[test]
fn a_backdated_destination_stops_a_payment_but_not_its_cancellation() {
    let mut setup = Setup::on(ETHEREUM);
    let listed = setup.next_policy().destinations;
    let mut without = setup.next_policy();
    without.destinations[0].address = unknown_address(ETHEREUM);
    without.rules.push(rule("listed", Allowlist { cooling_off_s: HOUR_S }));
    setup.pass(Subject::PolicyChange(without));
    setup.pass(Subject::PolicyChange(Policy { destinations: listed, ..setup.next_policy() }));
    setup.home.ledger.wait(HOUR_S);
    let transfer = setup.withdrawal();
    assert_eq!(sign(&setup.start(), transfer, 1), Err(ErrorCode::TimeLock));
    setup.cancel(transfer);
    assert_eq!(sign(&setup.start(), transfer, 2), Ok(()));
}

#[test]
#[expect(clippy::disallowed_methods, reason = "the test plans in place of the server")]
fn a_batch_waits_for_the_time_locks_of_its_members() {
    let mut setup = Setup::on(Network::LITECOIN_REGTEST);
    setup.tighten(Delay { seconds: HOUR_S });
    let Setup { home: SignerHome { ledger, .. }, wallet } = &mut setup;
    let members = [(); 2].map(|()| {
        wallet.fund(ledger);
        wallet.request_and_approve(ledger).intent.transfer
    });
    ledger.wait(HOUR_S);
    let batch = TransferId(Uuid::now_v7());
    let request = (&form_batch(&ledger.state, batch, &members).unwrap()).into();
    let payer = Payer::from_state(&ledger.state, &request).unwrap();
    let market = TxParams::new(&BitcoinTxParams { per_kvb: 2_000, floor_per_kvb: 1_000 });
    let estimate = Estimate::Succeeds { gas: 0 };
    let planned = planner(wallet.network).unwrap().plan(&payer, &request, &estimate, &market);
    let (planned, Spends::Utxos(utxos)) = planned.unwrap() else { panic!("no UTXOs") };
    let attempt = wallet.attempt(planned.unsigned, planned.fee.units());
    ledger.run(Command::AuthorizeBatch { batch, members: members.into(), attempt, utxos });

    assert_eq!(sign(&setup.start(), batch, 1), Err(ErrorCode::TimeLock));
    // The last check finds that an MPC key can't sign alone.
    let later = setup.start_at(|| clock().plus_seconds(HOUR_S));
    assert_eq!(sign(&later, batch, 1), Err(ErrorCode::SignerProtocol));
}

/// Its disk may be an old image, whose journal lacks the transfers from which it has abstained.
#[test]
fn a_signer_signs_nothing_while_its_share_is_being_restored() {
    let mut setup = Setup::on(Network::LITECOIN_REGTEST);
    let transfer = setup.withdrawal();
    let (identity, _) = Identity::open(setup.home.directory(), &passphrase()).unwrap();
    let (ledger, me, key) = (&mut setup.home.ledger, setup.home.me, setup.wallet.key);
    let mut backed_up = BackedUp {
        signer: me,
        epoch: 1,
        taken_at: ledger.now,
        threshold: 2,
        officers: vec![ANN, BEN, CAT],
        commitment: vec![Bytes(vec![2; 33]), Bytes(vec![3; 33])],
        signature: Bytes::default(),
    };
    backed_up.signature = identity.sign_text(&backup(log_id(&ledger.state), key, &backed_up));
    ledger.run(Command::BackUpKey { key, backed_up });
    let active = ledger.state.keys[&key].active().unwrap();
    let index = *active.participants.iter().find(|(_, signer)| **signer == me).unwrap().0;
    let joining = Some(Joining { signer: me, index });
    let change = KeyChange { key, dropped: [me].into(), joining, helpers: Vec::new() };
    let (proposal, expires_at) = (ledger.new_proposal_id(), ledger.in_an_hour());
    ledger.run(Command::RequestKeyChange { proposal, change, initiator: INITIATOR, expires_at });
    ledger.reach_quorum(proposal);
    let response = send_request(&setup.start(), &SignerRequest::SignAlone { transfer, attempt: 1 });
    let SignerResponse::Unavailable { reason } = response else { panic!("{response:?}") };
    assert!(reason.contains("being restored"), "{reason}");
}
