//! An institution for tests of the bus, with one wallet and one account. It is founded by real commands, and its people
//! and signers have real keys, because the domain verifies their signatures.

use crate::{
    Bus, CommandError, IdempotencyKey, Outcome, Request,
    founding::{self, evidence, label, public, sign},
};
use ed25519_dalek::SigningKey;
use std::{sync::Arc, time::SystemTime};
use strongroom_chains::{Context, key_address};
use strongroom_domain::{
    AccountId, Actor, Address, AddressPath, Amount, Branch, Bytes, ClientId, Command, DepositId,
    Digest, Intent, KeyId, LogId, Network, PersonId, ProposalId, SignerId, Timestamp, TransferId,
    WalletId,
    charter::Role,
    deposit::{BlockRef, DepositSeen, Origin},
    key::{CeremonyPlan, Confirmed, Protocol},
    policy::{Destination, Policy, PolicyRule},
    statement::{self, Answer},
    wallet::{AddressDerived, Tier},
};
use strongroom_store::AppendLog;
use uuid::Uuid;

pub(super) const NETWORK: Network = Network::LITECOIN_REGTEST;
/// The only destination on the allowlist.
const ALLOWED: &str = "rltc1qallowed";
/// The most that a transfer may pay in fees. It is held together with the amount.
pub(super) const FEE_CAP: u128 = 100;

pub(super) fn clock() -> Timestamp {
    SystemTime::now().into()
}

fn new_key() -> SigningKey {
    SigningKey::generate(&mut rand::rngs::OsRng)
}

pub(super) struct Institution {
    pub(super) bus: Bus,
    pub(super) log: Arc<dyn AppendLog>,
    log_id: LogId,
    pub(super) maker: PersonId,
    pub(super) approvers: Vec<(PersonId, SigningKey)>,
    signers: Vec<(SignerId, SigningKey)>,
    pub(super) wallet: WalletId,
    pub(super) account: AccountId,
}

impl Institution {
    /// Creates an institution with one wallet, and one account that has `funds`.
    pub(super) async fn with_funds(log: Arc<dyn AppendLog>, funds: u128) -> Self {
        Self::with(log, funds, Vec::new()).await
    }

    /// Like [`Self::with_funds`], with more policy rules.
    pub(super) async fn with(log: Arc<dyn AppendLog>, funds: u128, rules: Vec<PolicyRule>) -> Self {
        let bus = Bus::open(Arc::clone(&log), clock).await.unwrap();
        let institution = Self {
            bus,
            log,
            log_id: LogId(Uuid::now_v7()),
            maker: PersonId(Uuid::now_v7()),
            approvers: (0..3).map(|_| (PersonId(Uuid::now_v7()), new_key())).collect(),
            signers: (0..2).map(|_| (SignerId(Uuid::now_v7()), new_key())).collect(),
            wallet: WalletId(Uuid::now_v7()),
            account: AccountId(Uuid::now_v7()),
        };
        institution.found(rules).await;
        institution.open().await;
        institution.deposit(funds).await;
        institution
    }

    pub(super) async fn run(&self, command: Command) -> Outcome {
        self.bus.execute(Request::new(command, Actor::Founders)).await.unwrap()
    }

    pub(super) async fn reopened(&self) -> Bus {
        Bus::open(Arc::clone(&self.log), clock).await.unwrap()
    }

    async fn found(&self, rules: Vec<PolicyRule>) -> Outcome {
        let mut people: Vec<_> =
            self.approvers.iter().map(|(id, key)| founding::approver(*id, key)).collect();
        people.push(founding::person(self.maker, Role::Initiator));
        let signers = self.signers.iter().map(|(id, key)| founding::signer(*id, key)).collect();
        let address = ALLOWED.parse().unwrap();
        let mut policy = Policy {
            destinations: vec![Destination {
                network: NETWORK,
                address,
                label: label("exchange"),
                calls: Vec::new(),
            }],
            confirmations: [(NETWORK, 1)].into(),
            ..founding::policy([(NETWORK.native_asset(), FEE_CAP)])
        };
        policy.rules.extend(rules);
        let charter = founding::charter(self.log_id, people, signers, policy);
        let approvers = self.approvers.iter().map(|(id, key)| (*id, key));
        self.run(founding::founded(charter, approvers)).await
    }

    /// Creates a key, its wallet, and an account with a deposit address.
    async fn open(&self) {
        let key = KeyId(Uuid::now_v7());
        let proposal = ProposalId(Uuid::now_v7());
        let maker = self.maker;
        let participants = self.signers.iter().map(|(signer, _)| *signer).collect();
        let protocol = Protocol::FrostSecp256k1Tr;
        let plan = CeremonyPlan { key, protocol, threshold: 2, participants };
        let expires_at = self.bus.now().plus_seconds(600);
        let cosigners = Vec::new();
        self.run(Command::RequestKey { proposal, plan, cosigners, maker, expires_at }).await;
        for approver in 0..2 {
            self.bus.execute(self.answer(proposal, approver)).await.unwrap();
        }
        let public_key = Bytes(vec![2; 33]);
        let public_package = Bytes::default();
        for (signer, identity) in &self.signers {
            let signer = *signer;
            let public_key = public_key.clone();
            let public_package = public_package.clone();
            let text =
                statement::confirmation(self.log_id, key, signer, &public_key, &public_package);
            let signature = sign(identity, &text);
            let confirmed = Confirmed { signer, public_key, public_package, signature };
            self.run(Command::ConfirmKey { key, confirmed }).await;
        }
        self.run(founding::prove(key)).await;
        let wallet = self.wallet;
        let account = self.account;
        let client = ClientId(Uuid::now_v7());
        self.run(Command::CreateWallet {
            wallet,
            network: NETWORK,
            key,
            tier: Tier::Hot,
            person: maker,
        })
        .await;
        let asset = NETWORK.native_asset();
        self.run(Command::OpenAccount { account, client, asset, person: maker }).await;
        let path = AddressPath { branch: Branch::Deposit, index: 0 };
        let address = self.deposit_address();
        let derived = AddressDerived { address, path, account: Some(account) };
        self.run(Command::DeriveAddress { wallet, derived }).await;
    }

    /// The address at which the account gets deposits.
    fn deposit_address(&self) -> Address {
        self.bus.read(|state| {
            let wallet = Context::of(state, self.wallet).unwrap();
            key_address(wallet.key, NETWORK, AddressPath::deposit(0)).unwrap()
        })
    }

    fn seen(&self, units: u128, place: String) -> (DepositId, DepositSeen) {
        let deposit = DepositId::of(NETWORK, &place);
        let seen = DepositSeen {
            wallet: self.wallet,
            address: self.deposit_address(),
            account: self.account,
            asset: NETWORK.native_asset(),
            amount: Amount::new(units),
            origin: Origin::Payment,
            place,
            block: BlockRef { height: 1, hash: "cd".repeat(32) },
            senders: None,
        };
        (deposit, seen)
    }

    pub(super) fn reach_signer(&self) -> Command {
        let (signer, identity) = &self.signers[0];
        let report =
            founding::report(self.log_id, *signer, self.bus.now(), |text| sign(identity, text));
        Command::ReachSigner { signer: *signer, report }
    }

    /// Records that a signer was reached, and then lost for this reason.
    pub(super) async fn lose_signer(&self, reason: String) -> Result<Outcome, CommandError> {
        let signer = self.signers[0].0;
        self.run(self.reach_signer()).await;
        self.bus.execute(Request::new(Command::LoseSigner { signer, reason }, Actor::Worker)).await
    }

    async fn deposit(&self, units: u128) {
        let (deposit, seen) = self.seen(units, format!("{}:0", "ab".repeat(32)));
        self.run(Command::SeeDeposit { deposit, seen }).await;
        self.run(Command::CreditDeposit { deposit, confirmations: 1 }).await;
    }

    /// A request to pay `units`, with new ids.
    pub(super) fn transfer(&self, units: u128) -> Request {
        let transfer = TransferId(Uuid::now_v7());
        let proposal = ProposalId(Uuid::now_v7());
        let intent = Intent {
            transfer,
            account: self.account,
            wallet: self.wallet,
            network: NETWORK,
            asset: NETWORK.native_asset(),
            amount: Amount::new(units),
            includes_fee: false,
            destination: ALLOWED.parse().unwrap(),
            request: None,
            call: None,
            to_contract: false,
            reference: None,
            fees_from: self.account,
            fee_cap: Amount::new(FEE_CAP),
        };
        let maker = self.maker;
        let expires_at = self.bus.now().plus_seconds(600);
        let command = Command::RequestTransfer { intent, proposal, maker, expires_at };
        let subject = serde_json::json!({ "transfer": transfer, "proposal": proposal });
        Request { subject, ..Request::new(command, Actor::Person(maker)) }
    }

    /// [`Self::transfer`] under an idempotency key. `body` stands for the request's body.
    pub(super) fn keyed(&self, units: u128, key: &str, body: &str) -> Request {
        let idempotency = Some(IdempotencyKey {
            caller: "tester".to_owned(),
            key: key.to_owned(),
            request_sha256: Digest::of(body.as_bytes()),
        });
        Request { idempotency, ..self.transfer(units) }
    }

    /// An approval, signed over the statement that the bus returns.
    pub(super) fn answer(&self, proposal: ProposalId, approver: usize) -> Request {
        let (approver, signing) = &self.approvers[approver];
        let answer = Answer::Approve;
        let text = self.bus.statement(proposal, answer, *approver);
        let evidence = evidence(signing, &text.unwrap());
        let approver = *approver;
        let key = public(signing);
        let command = Command::AnswerProposal { proposal, answer, approver, key, evidence };
        Request::new(command, Actor::Person(approver))
    }

    pub(super) fn available(&self, bus: &Bus) -> u128 {
        bus.read(|state| state.accounts[&self.account].claim().unwrap().available().units())
    }
}

pub(super) fn proposal_of(request: &Request) -> ProposalId {
    let Command::RequestTransfer { proposal, .. } = &request.command else {
        panic!("a request for a transfer, not {:?}", request.command);
    };
    *proposal
}

pub(super) fn refused_by(error: &CommandError) -> &'static str {
    let CommandError::Refused(refusal) = error else { panic!("a refusal, not: {error}") };
    refusal.rule.id()
}
