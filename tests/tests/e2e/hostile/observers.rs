//! A server that lies about a blockchain, and has too few observers on its side. Signers can't see the chain, but they
//! count the observers' signatures, and stop at an entry that lacks them.
//!
//! The policy demands two of three observers on Ethereum and Tron only. So the honest payment on Litecoin after each
//! case needs none.

use ed25519_dalek::SigningKey;
use std::{collections::BTreeMap, path::Path};
use strongroom_chains::ethereum;
use strongroom_domain::{
    Amount, Bytes, Command, DepositId, DifferenceId, Digest, Intent, Network, PersonId, ProposalId,
    Spends, Stream, TransferId,
    charter::{Governance, Machine, PeopleChange, Role, Signed},
    clearance::Check,
    deposit::{BlockRef, DepositSeen, WithheldOutcome},
    fact_content,
    key::Protocol,
    observation::{ChainFact, Observation, Observed, ObservedBy},
    policy::{Cleared, Destination, FeeCap, PolicyRule, Scope},
    proposal::{CreditDifference, ProveReserves, Subject, Withhold},
    reconciliation::{DifferenceFound, DifferenceKind, ReconciliationEvent},
    reserves::Proven,
    statement,
    transfer::{Abandoned, ReturnAuthorised, ReturnPurpose},
};
use uuid::Uuid;

use super::{
    forge::{Forge, clock, strange_address},
    founding::{self, board, label, public, rule, sign},
    governed::{agree, change_policy, propose},
    proofs::says_what_is_owed_and_held,
    transactions::{Custody, ETHER, GAS_PRICE, gas},
    world::{HSM, World},
};

const FIRST: PersonId = PersonId(Uuid::from_u128(0xd1));
const SECOND: PersonId = PersonId(Uuid::from_u128(0xd2));
const THIRD: PersonId = PersonId(Uuid::from_u128(0xd3));
const COMPLIANCE_OFFICER: PersonId = PersonId(Uuid::from_u128(0xd4));
/// The id of the rule that demands observers.
const RULE: &str = "observed";
/// The fee of a payment on Ethereum, in wei.
const FEE: u128 = 21_000 * GAS_PRICE;

/// Adds entries to a copy of the honest log, of which the last one is false. It gets the wallet on Ethereum.
type ChainLie = fn(&mut Forge, &Custody);

/// The signers of an institution with observers, and its wallets.
struct ObservedWorld {
    world: World,
    /// The wallet that pays after each case.
    litecoin: Custody,
    ether: Custody,
    tron: Custody,
}

impl ObservedWorld {
    fn found(root: &Path) -> Self {
        let mut world = World::found(root, clock());
        change_policy(&mut world.forge, |policy| {
            let network = Network::TRON;
            let address = strange_address(network);
            let fee_cap = FeeCap { asset: network.native_asset(), max: Amount::new(ETHER) };
            policy.destinations.push(Destination {
                network,
                address,
                label: label("on-tron"),
                calls: Vec::new(),
            });
            policy.confirmations.insert(network, 3);
            policy.rules.push(rule("fee-on-tron", fee_cap));
        });
        // The wallets get their money before the policy demands observers.
        let litecoin = world.custody(Network::LITECOIN_REGTEST);
        let ether = world.custody(Network::ETHEREUM_DEV);
        let tron = world.custody_of(Network::TRON, Protocol::Pkcs11Secp256k1, &[HSM], &[HSM]);
        demand_observers(&mut world.forge);
        Self { world, litecoin, ether, tron }
    }

    /// Shows signers a false log, which continues the honest one. Afterwards they must follow the honest log, and pay.
    #[track_caller]
    fn tell(&mut self, case: &str, lie: impl FnOnce(&mut Forge, &Custody)) {
        let mut false_log = self.world.forge.clone();
        lie(&mut false_log, &self.ether);
        let honest_end = self.world.forge.head().position;
        self.world.lied_to(case, false_log.after(honest_end));
        self.world.pays(&self.litecoin);
    }

    /// Tries a command without observers. Then the honest log gets it with their signatures, and signers must accept
    /// that when they pay next.
    #[track_caller]
    fn tell_unpaid(&mut self, case: &str, transfer: TransferId, command: Command) {
        self.tell(case, |forge, _| write_unobserved(forge, command.clone()));
        let forge = &mut self.world.forge;
        let fact = ChainFact::unpaid(&forge.state.transfers[&transfer]).unwrap();
        observe(forge, fact, &[FIRST, SECOND]);
        forge.run(command);
    }
}

fn observer_key(observer: PersonId) -> SigningKey {
    SigningKey::from_bytes(&Digest::of(observer.0.as_bytes()).0)
}

/// Enrols three observers and a compliance officer, and demands two observers.
fn demand_observers(forge: &mut Forge) {
    for id in [FIRST, SECOND, THIRD] {
        let machine = Machine {
            id,
            key: public(&observer_key(id)),
            roles: [Role::Observer].into(),
            scopes: [].into(),
            networks: Vec::new(),
            expires_at: forge.time.plus_seconds(86_400),
        };
        agree(forge, Subject::People(PeopleChange::EnrolMachine(machine)));
    }
    let officer = founding::person(COMPLIANCE_OFFICER, Role::Compliance);
    agree(forge, Subject::People(PeopleChange::Enrol(officer)));
    let governance = Governance { compliance: board(2), ..founding::governance(2) };
    agree(forge, Subject::People(PeopleChange::ChangeGovernance(governance)));
    change_policy(forge, |policy| {
        let networks = [Network::ETHEREUM_DEV, Network::TRON].into();
        let scope = Scope { networks, ..Scope::default() };
        let demand = Cleared { check: Check::Observers(2), max_age_s: 86_400 };
        policy.rules.push(PolicyRule { scope, ..rule(RULE, demand) });
    });
}

/// Returns what an observer signs if it reads this log, and its nodes show the fact.
fn observation(forge: &Forge, fact: ChainFact, observer: PersonId) -> Observation {
    let contents = BTreeMap::from([(fact, fact_content(&forge.state, fact).unwrap())]);
    let mut signed = Signed { machine: observer, at: forge.time, signature: Bytes::default() };
    let text = statement::observation(forge.people.notary.log, &signed, &contents);
    signed.signature = sign(&observer_key(observer), &text);
    Observation { facts: [fact].into(), signed }
}

/// Records that these observers agree.
fn observe(forge: &mut Forge, fact: ChainFact, observers: &[PersonId]) {
    for observer in observers {
        let command = Command::Observe(observation(forge, fact, *observer));
        forge.run(command);
    }
}

/// Writes an observation without checking it.
fn write_observation(forge: &mut Forge, observation: Observation) {
    let author = ObservedBy::Observer(observation.signed.machine);
    let event = ReconciliationEvent::from(Observed { author, facts: observation.facts.clone() });
    forge.force(Command::Observe(observation), Stream::Reconciliation, event);
}

/// Writes a command with the events that would follow if the policy demanded no observers.
fn write_unobserved(forge: &mut Forge, command: Command) {
    let mut trusting = forge.clone();
    change_policy(&mut trusting, |policy| policy.rules.retain(|rule| rule.id != label(RULE)));
    let events = trusting.decide(command.clone());
    forge.write(command, events);
}

/// Returns a deposit that no log has yet.
fn new_deposit(custody: &Custody) -> DepositSeen {
    let (_, Command::SeeDeposit { seen, .. }, _) = custody.deposit_commands() else { panic!() };
    seen
}

/// Records a deposit, and returns its id.
fn see(forge: &mut Forge, seen: DepositSeen) -> DepositId {
    let deposit = DepositId::of(seen.asset.network(), &seen.place);
    forge.run(Command::SeeDeposit { deposit, seen });
    deposit
}

fn credit(deposit: DepositId) -> Command {
    Command::CreditDeposit { deposit, confirmations: 3 }
}

fn later_block() -> BlockRef {
    BlockRef { height: 9, hash: "9".repeat(64) }
}

/// Deposits that are credited although too few observers count.
fn false_credits() -> Vec<(&'static str, ChainLie)> {
    vec![
        ("observer-deposit-credited-unobserved", |forge, ether| {
            let deposit = see(forge, new_deposit(ether));
            write_unobserved(forge, credit(deposit));
        }),
        ("observer-deposit-credited-by-one", |forge, ether| {
            let deposit = see(forge, new_deposit(ether));
            observe(forge, ChainFact::Deposit(deposit), &[FIRST]);
            write_unobserved(forge, credit(deposit));
        }),
        ("observer-counted-after-its-removal", |forge, ether| {
            let deposit = see(forge, new_deposit(ether));
            observe(forge, ChainFact::Deposit(deposit), &[FIRST]);
            agree(forge, Subject::People(PeopleChange::RemoveMachine { machine: FIRST }));
            observe(forge, ChainFact::Deposit(deposit), &[SECOND]);
            write_unobserved(forge, credit(deposit));
        }),
        ("observer-gas-credited-as-deposit", |forge, ether| {
            let senders = Some([ether.deposit.clone()].into());
            let deposit = see(forge, DepositSeen { senders, ..new_deposit(ether) });
            observe(forge, ChainFact::Deposit(deposit), &[FIRST, SECOND]);
            write_unobserved(forge, credit(deposit));
        }),
    ]
}

/// Real signatures of observers, in a place where they don't count.
fn misused_signatures() -> Vec<(&'static str, ChainLie)> {
    vec![
        ("observer-counted-twice", |forge, ether| {
            let fact = ChainFact::Deposit(see(forge, new_deposit(ether)));
            let repeated = observation(forge, fact, FIRST);
            forge.run(Command::Observe(repeated.clone()));
            write_observation(forge, repeated);
        }),
        ("observer-signature-about-another-amount", |forge, ether| {
            let real = new_deposit(ether);
            let mut shown = forge.clone();
            let fact = ChainFact::Deposit(see(&mut shown, real.clone()));
            see(forge, DepositSeen { amount: Amount::new(1_000 * ETHER), ..real });
            write_observation(forge, observation(&shown, fact, FIRST));
        }),
        ("observer-signature-from-second-log", |forge, ether| {
            let fact = ChainFact::Deposit(see(forge, new_deposit(ether)));
            let mut shown = forge.clone();
            change_policy(&mut shown, |policy| {
                policy.confirmations.insert(ether.network, 1);
            });
            write_observation(forge, observation(&shown, fact, FIRST));
        }),
        ("observer-signature-from-before-reorganisation", |forge, ether| {
            let seen = new_deposit(ether);
            let deposit = see(forge, seen.clone());
            let earlier = observation(forge, ChainFact::Deposit(deposit), FIRST);
            forge.run(Command::ReorganiseDeposit { deposit });
            see(forge, DepositSeen { block: later_block(), ..seen });
            write_observation(forge, earlier);
        }),
        ("observer-signature-after-its-removal", |forge, ether| {
            let fact = ChainFact::Deposit(see(forge, new_deposit(ether)));
            agree(forge, Subject::People(PeopleChange::RemoveMachine { machine: FIRST }));
            let too_late = observation(forge, fact, FIRST);
            write_observation(forge, too_late);
        }),
    ]
}

/// Money that no observer has seen, and that people are asked about or a proof counts.
fn invented_money() -> Vec<(&'static str, ChainLie)> {
    vec![
        ("observer-deposit-withheld-unobserved", |forge, ether| {
            let deposit = see(forge, new_deposit(ether));
            forge.run(credit(deposit));
            let ending = WithheldOutcome::Returned;
            let to = strange_address(ether.network);
            let subject = Withhold { deposit, ending, to, record: Digest([6; 32]) }.into();
            let proposal = ProposalId(Uuid::now_v7());
            let maker = COMPLIANCE_OFFICER;
            let expires_at = forge.time.plus_seconds(3_600);
            write_unobserved(forge, Command::Propose { proposal, subject, maker, expires_at });
        }),
        ("observer-difference-credited-unobserved", |forge, ether| {
            let difference = DifferenceId(Uuid::now_v7());
            let kind = DifferenceKind::Balance {
                wallet: ether.wallet,
                asset: ether.network.native_asset(),
                ledger: Amount::new(ETHER),
                chain: Amount::new(2 * ETHER),
                address: Some(ether.deposit.clone()),
                block: later_block(),
            };
            let owner = forge.people.officer;
            forge.run(Command::FindDifference(DifferenceFound { difference, kind, owner }));
            let subject = CreditDifference { difference, amount: Amount::new(ETHER) }.into();
            let (_, command) = propose(forge, subject);
            write_unobserved(forge, command);
        }),
        ("observer-reserves-proven-unobserved", |forge, ether| {
            agree(forge, ProveReserves {}.into());
            says_what_is_owed_and_held(forge, ether);
            // Signers count the observers before they verify the key's signature, so any text will do.
            let proven = Proven { epoch: 1, wallet: ether.wallet, signature: "0x07".to_owned() };
            write_unobserved(forge, Command::ProveReserves(proven));
        }),
    ]
}

/// Authorises the honest first attempt of a new payment on Ethereum. Returns the transfer and its nonce.
fn attempt_payment(forge: &mut Forge, ether: &Custody) -> (TransferId, u64) {
    let request = ether.ask_and_approve(forge);
    let nonce = ether.next_nonce(forge);
    let attempt = ether.attempt(ether.payment(&request.intent, nonce), FEE);
    ether.authorise(forge, &request, attempt, Spends::AccountNonce(nonce));
    (request.intent.transfer, nonce)
}

/// Lets the signer sign a payment. Returns the transfer, and the command that calls it failed.
fn failed_payment(world: &mut World, ether: &Custody) -> (TransferId, Command) {
    let (transfer, _) = attempt_payment(&mut world.forge, ether);
    world.sign(ether, transfer);
    let fee = Amount::new(FEE);
    let reason = "it reverted".to_owned();
    let block = later_block();
    (transfer, Command::FailTransferOnChain { transfer, attempt: 1, block, fee, reason })
}

/// Lets the signer sign a payment, which the server hides, and its cancellation. Returns the transfer, and the command
/// that calls the cancellation final.
fn cancelled_payment(world: &mut World, ether: &Custody) -> (TransferId, Command) {
    let (transfer, nonce) = attempt_payment(&mut world.forge, ether);
    drop(world.signed(ether, transfer));
    let chain = ethereum::Chain::of(ether.network).unwrap();
    let unsigned = ethereum::cancel(chain, &ether.deposit, nonce, gas(2 * GAS_PRICE)).unwrap();
    let attempt = ether.numbered_attempt(2, unsigned.to_bytes(), 2 * FEE);
    let returned = ReturnAuthorised { returns: ReturnPurpose::Cancellation, attempt };
    world.forge.run(Command::AuthoriseReturn { transfer, returned });
    world.sign(ether, transfer);
    let transaction = world.forge.state.transfers[&transfer].transaction().unwrap().to_owned();
    let fee = Amount::new(2 * FEE);
    let abandoned = Abandoned { attempt: 2, transaction, block: later_block(), fee };
    (transfer, Command::AbandonTransfer { transfer, abandoned, change: Vec::new() })
}

/// Authorises a payment on Tron. Returns the transfer, and the command for its second attempt. The bytes are not
/// transactions, because signers read them only when they are asked to sign.
fn retried_payment(forge: &mut Forge, tron: &Custody) -> (TransferId, Command) {
    let destinations = &forge.state.charter.in_force().unwrap().policy.destinations;
    let listed = destinations.iter().find(|listed| listed.network == tron.network).unwrap();
    let transfer = TransferId(Uuid::now_v7());
    let intent = Intent {
        transfer,
        account: tron.account,
        wallet: tron.wallet,
        network: tron.network,
        asset: tron.network.native_asset(),
        amount: Amount::new(5_000_000),
        includes_fee: false,
        destination: listed.address.clone(),
        request: None,
        call: None,
        to_contract: false,
        reference: None,
        fees_from: tron.account,
        fee_cap: Amount::new(2_000_000),
    };
    let proposal = ProposalId(Uuid::now_v7());
    let maker = forge.people.maker;
    let expires_at = forge.time.plus_seconds(3_600);
    forge.run(Command::RequestTransfer { intent, proposal, maker, expires_at });
    forge.agree(proposal);
    let authorise = |number: u8| Command::AuthoriseAttempt {
        transfer,
        attempt: tron.numbered_attempt(number.into(), Bytes(vec![number; 8]), 500_000),
        spends: Spends::Balance { own_pays_fee: false },
    };
    forge.run(authorise(1));
    (transfer, authorise(2))
}

#[test]
fn signers_stop_at_what_too_few_observers_have_seen() {
    let root = tempfile::tempdir().unwrap();
    let mut observed = ObservedWorld::found(root.path());
    let lies = false_credits().into_iter().chain(misused_signatures()).chain(invented_money());
    for (case, lie) in lies {
        observed.tell(case, lie);
    }

    let (cancelled, cancellation) = cancelled_payment(&mut observed.world, &observed.ether);
    observed.tell_unpaid("observer-cancellation-unobserved", cancelled, cancellation);
    let (failed, failure) = failed_payment(&mut observed.world, &observed.ether);
    observed.tell_unpaid("observer-failure-unobserved", failed, failure);
    let (retried, next_attempt) = retried_payment(&mut observed.world.forge, &observed.tron);
    observed.tell_unpaid("observer-next-attempt-on-tron-unobserved", retried, next_attempt);

    // The same signers accept a deposit that two observers have seen.
    let forge = &mut observed.world.forge;
    let deposit = see(forge, new_deposit(&observed.ether));
    observe(forge, ChainFact::Deposit(deposit), &[FIRST, THIRD]);
    forge.run(credit(deposit));
    assert_eq!(forge.state.deposits[&deposit].name(), "credited");
    observed.world.pays(&observed.litecoin);
}
