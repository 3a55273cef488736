//! An institution on a log in memory, founded by real commands. Its people have real keys. The test
//! provides the signers. `Actor::Worker` runs all commands, because nobody signs in here.

use crate::founding::{self, evidence, label, public};
use ed25519_dalek::SigningKey;
use std::collections::BTreeMap;
use std::time::SystemTime;
use strongroom_chains::{Context, key_address};
use strongroom_commands::{Bus, CommandError, Outcome, Request};
use strongroom_domain::charter::{CharterText, Enrolment, Role};
use strongroom_domain::deposit::{BlockRef, DepositSeen, Origin};
use strongroom_domain::key::{CeremonyPlan, Custody, Protocol};
use strongroom_domain::policy::{Destination, Policy, PriceSource};
use strongroom_domain::statement::Answer;
use strongroom_domain::transfer::Transfer;
use strongroom_domain::wallet::{AddressDerived, Tier};
use strongroom_domain::{
    AccountId, Actor, Address, AddressPath, Amount, Branch, Bytes, ClientId, Command, DepositId,
    Digest, Intent, KeyId, LogId, Network, PersonId, ProposalId, SignerId, Timestamp, TransferId,
    WalletId,
};
use strongroom_eventlog::{KeyName, LogKeys};
use uuid::Uuid;

pub(crate) fn clock() -> Timestamp {
    SystemTime::now().into()
}

pub(crate) fn signing_key() -> SigningKey {
    SigningKey::generate(&mut rand::rngs::OsRng)
}

/// The keys that the charter names for the log.
pub(crate) fn log_keys(log: LogId) -> LogKeys {
    let origin = KeyName::new(&format!("strongroom/{log}")).unwrap();
    let seed = Digest::of(log.0.as_bytes()).0;
    LogKeys::from_seeds(&origin, &seed, &seed).unwrap()
}

pub(crate) fn price_source() -> SigningKey {
    SigningKey::from_bytes(&[9; 32])
}

/// A wallet with one client's account, which is paid in at `address`.
#[derive(Clone)]
pub(crate) struct Desk {
    pub(crate) network: Network,
    pub(crate) wallet: WalletId,
    pub(crate) account: AccountId,
    pub(crate) address: Address,
}

/// The institution's log, and the people who request and approve.
pub(crate) struct House {
    pub(crate) bus: Bus,
    pub(crate) log: LogId,
    /// The person who requests everything.
    pub(crate) maker: PersonId,
    approvers: Vec<(PersonId, SigningKey)>,
    /// The destination of transfers on each network.
    pub(crate) payees: BTreeMap<Network, Address>,
}

impl House {
    /// Founds it on an empty log. One confirmation is final, and each network has one payee.
    pub(crate) async fn found(
        bus: Bus,
        signers: Vec<Enrolment>,
        payees: BTreeMap<Network, Address>,
    ) -> Self {
        let log = LogId(Uuid::now_v7());
        let maker = PersonId(Uuid::now_v7());
        let approvers: Vec<_> = (0..2).map(|_| (PersonId(Uuid::now_v7()), signing_key())).collect();
        let mut people: Vec<_> =
            approvers.iter().map(|(id, key)| founding::approver(*id, key)).collect();
        // Two people who unlock offline signers and approve nothing.
        let custodian = || founding::person(PersonId(Uuid::now_v7()), Role::KeyCustodian);
        people.extend([custodian(), custodian()]);
        people.push(founding::person(maker, Role::Initiator));
        let verifier = log_keys(log).verifier();
        let [log_key, log_key_ml_dsa_44] = verifier.keys().map(|key| Bytes(key.bytes().to_vec()));
        let charter = CharterText {
            log_key,
            log_key_ml_dsa_44,
            ..founding::charter(log, people, signers, policy(&payees))
        };
        let founded = founding::founded(charter, approvers.iter().map(|(id, key)| (*id, key)));
        let house = Self { bus, log, maker, approvers, payees };
        house.run(founded).await;
        house
    }

    pub(crate) async fn attempt(&self, command: Command) -> Result<Outcome, CommandError> {
        self.bus.execute(Request::new(command, Actor::Worker)).await
    }

    pub(crate) async fn run(&self, command: Command) -> Outcome {
        self.attempt(command).await.unwrap()
    }

    pub(crate) async fn approve(&self, proposal: ProposalId) {
        for (approver, signing) in &self.approvers {
            let answer = Answer::Approve;
            let approver = *approver;
            let text = self.bus.statement(proposal, answer, approver);
            let key = public(signing);
            let evidence = evidence(signing, &text.unwrap());
            self.run(Command::AnswerProposal { proposal, answer, approver, key, evidence }).await;
        }
    }

    /// Requests a threshold key, without approval. All participants must sign with it, or all but one
    /// if it is a multisig key.
    pub(crate) async fn propose_key(
        &self,
        protocol: Protocol,
        participants: Vec<SignerId>,
        expires_at: Timestamp,
    ) -> (KeyId, ProposalId) {
        let key = KeyId(Uuid::now_v7());
        let proposal = ProposalId(Uuid::now_v7());
        let spare = usize::from(protocol.custody() == Custody::Cosigners);
        let threshold = u16::try_from(participants.len() - spare).unwrap();
        let plan = CeremonyPlan { key, protocol, threshold, participants };
        let maker = self.maker;
        let cosigners = Vec::new();
        self.run(Command::RequestKey { proposal, plan, cosigners, maker, expires_at }).await;
        (key, proposal)
    }

    /// Requests a key and approves it. The test runs the ceremony.
    pub(crate) async fn ceremony(&self, protocol: Protocol, participants: Vec<SignerId>) -> KeyId {
        let expires_at = self.bus.now().plus_seconds(600);
        let (key, proposal) = self.propose_key(protocol, participants, expires_at).await;
        self.approve(proposal).await;
        key
    }

    /// Creates a wallet with this key, an account, and an address for its deposits.
    pub(crate) async fn desk(&self, network: Network, key: KeyId) -> Desk {
        self.desk_of(network, key, Tier::Hot).await
    }

    /// Like [`Self::desk`], with a wallet of any tier.
    pub(crate) async fn desk_of(&self, network: Network, key: KeyId, tier: Tier) -> Desk {
        let wallet = WalletId(Uuid::now_v7());
        let account = AccountId(Uuid::now_v7());
        let maker = self.maker;
        self.run(Command::CreateWallet { wallet, network, key, tier, person: maker }).await;
        let client = ClientId(Uuid::now_v7());
        let asset = network.native_asset();
        self.run(Command::OpenAccount { account, client, asset, person: maker }).await;
        let path = AddressPath { branch: Branch::Deposit, index: 0 };
        let address = self.derive(wallet, path, Some(account)).await;
        Desk { network, wallet, account, address }
    }

    pub(crate) async fn derive(
        &self,
        wallet: WalletId,
        path: AddressPath,
        account: Option<AccountId>,
    ) -> Address {
        let address = self.bus.read(|state| {
            let Context { holding, key, .. } = Context::of(state, wallet).unwrap();
            key_address(key, holding.network, path).unwrap()
        });
        let derived = AddressDerived { address: address.clone(), path, account };
        self.run(Command::DeriveAddress { wallet, derived }).await;
        address
    }

    /// Records a deposit and credits it. `place` identifies it on the chain.
    pub(crate) async fn deposit(&self, desk: &Desk, place: String, amount: u128) {
        let deposit = DepositId::of(desk.network, &place);
        let seen = DepositSeen {
            wallet: desk.wallet,
            address: desk.address.clone(),
            account: desk.account,
            asset: desk.network.native_asset(),
            amount: Amount::new(amount),
            origin: Origin::Payment,
            place,
            block: BlockRef { height: 1, hash: "00".repeat(32) },
            senders: None,
        };
        self.run(Command::SeeDeposit { deposit, seen }).await;
        self.run(Command::CreditDeposit { deposit, confirmations: 1 }).await;
    }

    pub(crate) fn intent(&self, desk: &Desk, amount: u128, fee_cap: u128) -> Intent {
        Intent {
            transfer: TransferId(Uuid::now_v7()),
            account: desk.account,
            wallet: desk.wallet,
            network: desk.network,
            asset: desk.network.native_asset(),
            amount: Amount::new(amount),
            includes_fee: false,
            destination: self.payees[&desk.network].clone(),
            request: None,
            call: None,
            to_contract: false,
            reference: None,
            fees_from: desk.account,
            fee_cap: Amount::new(fee_cap),
        }
    }

    /// Requests a transfer, without approval.
    pub(crate) async fn request(&self, intent: Intent, expires_at: Timestamp) -> ProposalId {
        let proposal = ProposalId(Uuid::now_v7());
        let maker = self.maker;
        self.run(Command::RequestTransfer { intent, proposal, maker, expires_at }).await;
        proposal
    }

    /// Requests a transfer and approves it.
    pub(crate) async fn transfer(&self, desk: &Desk, amount: u128, fee_cap: u128) -> TransferId {
        let intent = self.intent(desk, amount, fee_cap);
        let transfer = intent.transfer;
        let proposal = self.request(intent, self.bus.now().plus_seconds(600)).await;
        self.approve(proposal).await;
        transfer
    }

    pub(crate) fn state_of(&self, transfer: TransferId) -> &'static str {
        self.bus.read(|state| state.transfers.get(&transfer).map_or("unknown", Transfer::name))
    }
}

fn policy(payees: &BTreeMap<Network, Address>) -> Policy {
    let destination = |(network, address): (&Network, &Address)| Destination {
        network: *network,
        address: address.clone(),
        label: label("payee"),
        calls: Vec::new(),
    };
    Policy {
        destinations: payees.iter().map(destination).collect(),
        confirmations: payees.keys().map(|network| (*network, 1)).collect(),
        prices: Some(PriceSource {
            key: public(&price_source()),
            currency: label("usd"),
            max_age_s: 3_600,
        }),
        ..founding::policy(payees.keys().map(|network| (network.native_asset(), u128::MAX)))
    }
}
