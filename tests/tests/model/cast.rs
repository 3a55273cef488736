//! The people, signers and funds in the model of a transfer, before anything is requested. A checker then tries all
//! that can happen, so there are few of them, and small numbers stand for their ids. Time has only three points,
//! called ticks. Keys are real and fixed, so that all runs have the same signatures.

use ed25519_dalek::{Signer as _, SigningKey};
use std::collections::BTreeSet;
use strongroom_domain::approval_key::{ApprovalKey, Evidence};
use strongroom_domain::charter::{
    CharterText, Enrolment, Founded, FoundingSignature, Governance, Link, Person, Role, Witnessing,
};
use strongroom_domain::deposit::{BlockRef, DepositSeen, Origin};
use strongroom_domain::key::{CeremonyPlan, Confirmed, Protocol, RoundPublished};
use strongroom_domain::policy::{
    Allowlist, Approvals, Delay, Demand, Destination, FeeCap, Label, Policy, PolicyRule,
    Requirement, Scope,
};
use strongroom_domain::statement::{self, Answer};
use strongroom_domain::wallet::{AddressDerived, OutPoint, Tier};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Branch, Bytes, ClientId, Command, DepositId, FreezeId,
    Intent, KeyId, LogId, Network, PersonId, ProposalId, SignerId, State, Timestamp, Tokens,
    TransferId, WalletId, proposal_context,
};
use uuid::Uuid;

pub(crate) const NETWORK: Network = Network::LITECOIN_REGTEST;
/// Number of transfers that can be requested.
pub(crate) const TRANSFERS: u8 = 2;
/// Number of signers that hold the key. Two of them must sign.
pub(crate) const SIGNERS: u8 = 3;
pub(crate) const THRESHOLD: u32 = 2;
/// Number of people in the group. Two of them must approve.
pub(crate) const APPROVERS: u8 = 3;
/// Number of points in time: the start, one at which nothing has expired, and one at which every
/// approval has.
pub(crate) const TICKS: u8 = 3;
/// Ticks after which a new proposal expires.
const LIFETIME: u8 = 2;
/// Duration of a time lock in ticks.
const LOCK: u8 = 1;
/// In base units: the amount of a transfer, its fee cap, and the value of each UTXO.
pub(crate) const AMOUNT: u128 = 100;
pub(crate) const FEE_CAP: u128 = 10;
pub(crate) const COIN: u128 = 1_000;
const COINS: u8 = 2;
const HOUR_S: u64 = 3_600;
const BASE_MICROS: u64 = 1_767_225_600_000_000;

pub(crate) const LOG: LogId = LogId(Uuid::from_u128(1));
pub(crate) const ACCOUNT: AccountId = AccountId(Uuid::from_u128(2));
pub(crate) const WALLET: WalletId = WalletId(Uuid::from_u128(3));
pub(crate) const KEY: KeyId = KeyId(Uuid::from_u128(4));
/// Can stop and freeze payments.
pub(crate) const OFFICER: PersonId = PersonId(Uuid::from_u128(8));
pub(crate) const FREEZE: FreezeId = FreezeId(Uuid::from_u128(9));
const ADMINISTRATOR: PersonId = PersonId(Uuid::from_u128(10));
/// Requests the first transfer, and is in no group.
const CLERK: PersonId = PersonId(Uuid::from_u128(5));
const CEREMONY: ProposalId = ProposalId(Uuid::from_u128(6));
const CLIENT: ClientId = ClientId(Uuid::from_u128(7));
const DEPOSIT: AddressPath = AddressPath { branch: Branch::Deposit, index: 0 };

pub(crate) fn transfer(number: u8) -> TransferId {
    TransferId(Uuid::from_u128(0x100 + u128::from(number)))
}

/// The proposal of a transfer has the transfer's number. [`ABANDON`] and [`LIFT`] are the others.
pub(crate) fn proposal(number: u8) -> ProposalId {
    ProposalId(Uuid::from_u128(0x200 + u128::from(number)))
}

pub(crate) fn signer(number: u8) -> SignerId {
    SignerId(Uuid::from_u128(0x300 + u128::from(number)))
}

pub(crate) fn approver(number: u8) -> PersonId {
    PersonId(Uuid::from_u128(0x400 + u128::from(number)))
}

/// The maker of the proposal with this number (see [`proposal`]). A member of the group requests the second transfer,
/// which has the number 1.
pub(crate) fn maker(proposal_number: u8) -> PersonId {
    if proposal_number == 1 { approver(APPROVERS - 1) } else { CLERK }
}

/// Whether this person would approve this transfer. The second one never gets a quorum, because one
/// of the two who would approve it is its initiator.
pub(crate) const fn is_willing(proposal_number: u8, approver: u8) -> bool {
    proposal_number != 1 || approver != 1
}

pub(crate) fn time(tick: u8) -> Timestamp {
    Timestamp::from_micros(BASE_MICROS).plus_seconds(HOUR_S * u64::from(tick))
}

/// The last tick that is not after `time`.
pub(crate) fn tick(time: Timestamp) -> u8 {
    let hours = time.micros().saturating_sub(BASE_MICROS) / (HOUR_S * 1_000_000);
    u8::try_from(hours).unwrap()
}

/// The number of whole ticks in these seconds.
pub(crate) fn ticks(seconds: u64) -> u8 {
    u8::try_from(seconds / HOUR_S).unwrap()
}

pub(crate) fn destination() -> Address {
    "known".parse().unwrap()
}

pub(crate) fn outpoint(coin: u8) -> OutPoint {
    OutPoint { txid: format!("{:064x}", 0xc0 + u32::from(coin)).into(), vout: 0 }
}

pub(crate) fn intent(number: u8) -> Intent {
    Intent {
        transfer: transfer(number),
        account: ACCOUNT,
        wallet: WALLET,
        network: NETWORK,
        asset: NETWORK.native_asset(),
        amount: Amount::new(AMOUNT),
        includes_fee: false,
        destination: destination(),
        request: None,
        call: None,
        to_contract: false,
        reference: None,
        fees_from: ACCOUNT,
        fee_cap: Amount::new(FEE_CAP),
    }
}

fn secret(kind: u8, number: u8) -> SigningKey {
    let mut bytes = [kind; 32];
    bytes[0] = number + 1;
    SigningKey::from_bytes(&bytes)
}

fn public(key: &SigningKey) -> Bytes {
    Bytes(key.verifying_key().to_bytes().to_vec())
}

fn sign(key: &SigningKey, text: &str) -> Bytes {
    Bytes(key.sign(text.as_bytes()).to_bytes().to_vec())
}

fn approval_key(number: u8) -> SigningKey {
    secret(1, number)
}

fn identity_key(number: u8) -> SigningKey {
    secret(2, number)
}

/// The proposal to abandon the first transfer.
pub(crate) const ABANDON: u8 = 8;
/// The proposal to lift the freeze.
pub(crate) const LIFT: u8 = 9;

/// This person's answer to the proposal `signed_for`, recorded for the proposal `recorded_for`. They differ if
/// somebody reuses a signature. Returns `None` if there is no such proposal yet.
pub(crate) fn answer(
    state: &State,
    signed_for: u8,
    recorded_for: u8,
    number: u8,
    answer: Answer,
) -> Option<Command> {
    let key = approval_key(number);
    let context = proposal_context(state, proposal(signed_for)).ok()?;
    let answers = state.proposals.get(&proposal(signed_for))?.answers()?;
    let text = statement::approval(state, &context, answers, answer, approver(number));
    Some(Command::AnswerProposal {
        proposal: proposal(recorded_for),
        answer,
        approver: approver(number),
        key: public(&key),
        evidence: Evidence::Signature { signature: sign(&key, &text) },
    })
}

/// A signer's signed abstention from a transfer.
pub(crate) fn abstention(number: u8, transfer_number: u8) -> Bytes {
    sign(
        &identity_key(number),
        &statement::abstention(LOG, transfer(transfer_number), signer(number)),
    )
}

fn label(name: &str) -> Label {
    name.to_owned().try_into().unwrap()
}

fn quorum() -> Vec<Requirement> {
    vec![Requirement { approvals: 2, group: label("group") }]
}

/// With a time lock, approvals are given in the first tick, and are valid as long as without one.
fn policy(locked: bool) -> Policy {
    let asset = NETWORK.native_asset();
    let rule = |id: &str, demand| PolicyRule { id: label(id), scope: Scope::default(), demand };
    let mut rules = vec![
        rule("every-asset", Demand::Permit),
        rule("known", Allowlist { cooling_off_s: 0 }.into()),
        rule("two-agree", Approvals { require: quorum() }.into()),
        rule("fees", FeeCap { asset, max: Amount::new(FEE_CAP) }.into()),
    ];
    let mut lifetime = LIFETIME;
    if locked {
        rules.push(rule("wait", Delay { seconds: HOUR_S * u64::from(LOCK) }.into()));
        lifetime -= LOCK;
    }
    Policy {
        version: 1,
        destinations: vec![Destination {
            network: NETWORK,
            address: destination(),
            label: label("known"),
            calls: Vec::new(),
        }],
        rules,
        confirmations: [(NETWORK, 1)].into(),
        settled_after: [].into(),
        cancellation_fees: [].into(),
        tokens: Tokens::default(),
        upkeep: [].into(),
        proposal_lifetime_s: HOUR_S * u64::from(lifetime),
        prices: None,
        reserves_every_s: None,
        bookings: Vec::new(),
        visits: None,
        compliance: None,
    }
}

fn people() -> Vec<Person> {
    let nobody = |id: PersonId, role: Role| Person {
        id,
        roles: [role].into(),
        groups: BTreeSet::new(),
        approval_keys: Vec::new(),
        invitation: None,
        program: false,
    };
    let approver = |number: u8| Person {
        id: approver(number),
        roles: if approver(number) == maker(1) {
            [Role::Approver, Role::Initiator].into()
        } else {
            [Role::Approver].into()
        },
        groups: [label("group")].into(),
        approval_keys: vec![ApprovalKey::Ed25519 { key: public(&approval_key(number)) }],
        invitation: None,
        program: false,
    };
    let others = [
        nobody(CLERK, Role::Initiator),
        nobody(OFFICER, Role::Officer),
        nobody(ADMINISTRATOR, Role::Administrator),
    ];
    (0..APPROVERS).map(approver).chain(others).collect()
}

fn enrolment(number: u8) -> Enrolment {
    Enrolment {
        id: signer(number),
        identity_key: public(&identity_key(number)),
        sealing_key: Bytes(vec![number + 1; 32]),
        link: Link::Connected { witness_key: public(&secret(3, number)) },
        label: None,
        running: None,
    }
}

fn found(locked: bool) -> Command {
    let charter = CharterText {
        edition: strongroom_domain::charter::NEWEST_EDITION,
        log: LOG,
        name: label("model"),
        log_key: public(&secret(4, 0)),
        log_key_ml_dsa_44: Bytes(vec![7; 1_312]),
        people: people(),
        signers: (0..SIGNERS).map(enrolment).collect(),
        witnessing: Witnessing { max_age_s: 600, outside: Vec::new() },
        governance: Governance {
            policy: quorum(),
            people: quorum(),
            keys: quorum(),
            release: quorum(),
            compliance: Vec::new(),
            policy_delay_s: 0,
        },
        policy: policy(locked),
    };
    let text = statement::founding(&charter);
    let signature = |number: u8| FoundingSignature {
        person: approver(number),
        key: public(&approval_key(number)),
        signature: sign(&approval_key(number), &text),
    };
    let signatures = (0..APPROVERS).map(signature).collect();
    Command::Found(Founded { charter: charter.into(), signatures })
}

/// The ceremony of the key, after its approval.
fn ceremony() -> Vec<Command> {
    let public_key = Bytes(vec![2; 33]);
    let public_package = Bytes(vec![9; 8]);
    let publish = |number: u8| {
        let signer = signer(number);
        let package = Bytes(vec![number]);
        let published = RoundPublished { signer, epoch: 1, round: 1, package };
        Command::PublishRound { key: KEY, published }
    };
    let confirm = |number: u8| {
        let text = statement::confirmation(LOG, KEY, signer(number), &public_key, &public_package);
        Command::ConfirmKey {
            key: KEY,
            confirmed: Confirmed {
                signer: signer(number),
                public_key: public_key.clone(),
                public_package: public_package.clone(),
                signature: sign(&identity_key(number), &text),
            },
        }
    };
    let made = (0..SIGNERS).map(publish).chain((0..SIGNERS).map(confirm));
    made.chain([strongroom_fixtures::founding::prove(KEY)]).collect()
}

fn funding() -> Vec<Command> {
    let address: Address = "ours".parse().unwrap();
    let asset = NETWORK.native_asset();
    let derived =
        AddressDerived { address: address.clone(), path: DEPOSIT, account: Some(ACCOUNT) };
    let mut commands = vec![
        Command::CreateWallet {
            wallet: WALLET,
            network: NETWORK,
            key: KEY,
            tier: Tier::Hot,
            person: CLERK,
        },
        Command::OpenAccount { account: ACCOUNT, client: CLIENT, asset, person: CLERK },
        Command::DeriveAddress { wallet: WALLET, derived },
    ];
    for coin in 0..COINS {
        let deposit = DepositId::of(NETWORK, &outpoint(coin).to_string());
        let seen = DepositSeen {
            wallet: WALLET,
            address: address.clone(),
            account: ACCOUNT,
            asset,
            amount: Amount::new(COIN),
            origin: Origin::Payment,
            place: outpoint(coin).to_string(),
            block: BlockRef { height: 1, hash: "00".repeat(32) },
            senders: None,
        };
        commands.push(Command::SeeDeposit { deposit, seen });
        commands.push(Command::CreditDeposit { deposit, confirmations: 1 });
    }
    commands
}

/// A command of the preparation, which may depend on the state before it.
pub(crate) type Next = Box<dyn Fn(&State) -> Command>;

/// The commands that lead to a funded wallet, in order.
pub(crate) fn prelude(locked: bool) -> Vec<Next> {
    let plan = CeremonyPlan {
        key: KEY,
        protocol: Protocol::FrostSecp256k1Tr,
        threshold: u16::try_from(THRESHOLD).unwrap(),
        participants: (0..SIGNERS).map(signer).collect(),
    };
    let proposal = CEREMONY;
    let cosigners = Vec::new();
    let expires_at = time(1);
    let request = Command::RequestKey { proposal, plan, cosigners, maker: CLERK, expires_at };
    let fixed = |command: Command| -> Next { Box::new(move |_| command.clone()) };
    let mut steps = vec![fixed(found(locked)), fixed(request)];
    for number in 0..2 {
        steps.push(Box::new(move |state| agree(state, number)));
    }
    steps.extend(ceremony().into_iter().chain(funding()).map(fixed));
    steps
}

fn agree(state: &State, number: u8) -> Command {
    let context = proposal_context(state, CEREMONY).unwrap();
    let answers = state.proposals[&CEREMONY].answers().unwrap();
    let text = statement::approval(state, &context, answers, Answer::Approve, approver(number));
    Command::AnswerProposal {
        proposal: CEREMONY,
        answer: Answer::Approve,
        approver: approver(number),
        key: public(&approval_key(number)),
        evidence: Evidence::Signature { signature: sign(&approval_key(number), &text) },
    }
}
