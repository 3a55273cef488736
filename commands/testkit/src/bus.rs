//! [`BusExt`]: the steps that tests take on a command bus. Amounts are in base units.

use crate::{TestWallet, participants, simulated_signers, withdrawal_policy};
use k256::ecdsa::SigningKey;
use strongroom_chains::{WalletContext, key_address};
use strongroom_chains_testkit::signing::{compressed_key, generator_key, prove_possession};
use strongroom_commands::{Bus, CommandError, Outcome, Request};
use strongroom_domain::{
    AccountId, Actor, Address, AddressPath, Branch, Bytes, ClientId, Command, DepositId,
    FundsModel, Intent, KeyId, LogId, Network, Pool, ProposalId, SignatureKind, SignerId,
    Timestamp, TransferId, UserId, WalletId,
    approval_message::Vote,
    deposit::DepositSeen,
    governance::{Enrollment, Role},
    key::{CeremonyPlan, KeyScheme, Protocol},
    next_path,
    policy::Policy,
    proposal::Subject,
    transfer::Transfer,
    wallet::{AddressDerived, Tier},
};
use strongroom_domain_testkit::{
    builders,
    commands::{open_account, txid},
    genesis::{genesis_command, governance_for},
    names::{ANN, BEN, CAT, DAN, INITIATOR, OLA},
};
use uuid::Uuid;

/// Test steps on a [`Bus`]. [`INITIATOR`] initiates everything, and [`ANN`] and [`BEN`] approve.
/// Except for [`Self::try_run`], a step panics if one of its commands fails.
#[expect(async_fn_in_trait, reason = "no caller is generic over this trait")]
pub trait BusExt {
    /// Returns the bus that executes the steps.
    fn bus(&self) -> &Bus;

    /// Executes a command as a background job would.
    async fn try_run(&self, command: Command) -> Result<Outcome, CommandError> {
        self.bus().execute(Request::new(command, Actor::Worker)).await
    }

    /// Executes a command that must succeed.
    async fn run(&self, command: Command) -> Outcome {
        self.try_run(command).await.unwrap()
    }

    /// Appends a genesis entry with the [`simulated_signers`], and a [`withdrawal_policy`] for
    /// three networks.
    async fn initialize(&self) {
        let networks =
            [Network::LITECOIN_REGTEST, Network::BITCOIN_CASH_REGTEST, Network::ETHEREUM_DEV];
        self.initialize_with(simulated_signers(), withdrawal_policy(&networks)).await;
    }

    /// Appends a genesis entry with a new log ID. It has only the two approvers, and no security
    /// officer.
    async fn initialize_with(&self, signers: Vec<Enrollment>, policy: Policy) {
        let mut governance = governance_for(LogId(Uuid::now_v7()), signers, policy);
        governance.users.retain(|user| ![CAT, DAN, OLA].contains(&user.id));
        // The quorum needs both approvers, so neither may be an initiator.
        for user in governance.users.iter_mut().filter(|user| user.id != INITIATOR) {
            user.roles.remove(&Role::Initiator);
        }
        self.run(genesis_command(governance)).await;
    }

    /// Returns the log's ID from the genesis entry.
    fn log_id(&self) -> LogId {
        self.bus().read(builders::log_id)
    }

    /// Returns `who`'s approval. Asserts that it signs the message that the bus shows to approvers.
    fn approval(&self, proposal: ProposalId, who: UserId) -> Request {
        let shown = self.bus().approval_message(proposal, Vote::Approve, who).unwrap();
        self.bus().read(|state| {
            assert_eq!(shown, builders::approval_message(state, proposal, who, Vote::Approve));
            Request::new(builders::vote(state, proposal, who, Vote::Approve), Actor::User(who))
        })
    }

    /// Records a quorum of approvals.
    async fn approve(&self, proposal: ProposalId) {
        for approver in [ANN, BEN] {
            self.bus().execute(self.approval(proposal, approver)).await.unwrap();
        }
    }

    /// Opens a proposal for an hour, and records a quorum of approvals.
    async fn propose_and_approve(&self, subject: Subject) -> ProposalId {
        let proposal = subject.proposal_id().unwrap_or_else(|| ProposalId(Uuid::now_v7()));
        let expires_at = self.bus().now().plus_seconds(3_600);
        let command = Command::Propose { proposal, subject, initiator: INITIATOR, expires_at };
        self.bus().execute(Request::new(command, Actor::User(INITIATOR))).await.unwrap();
        self.approve(proposal).await;
        proposal
    }

    /// Proposes, approves and enacts the next version of the policy.
    async fn change_policy(&self, change: impl FnOnce(&mut Policy)) {
        let mut policy =
            self.bus().read(|state| state.governance.in_force().unwrap().policy.clone());
        policy.version += 1;
        change(&mut policy);
        let proposal = self.propose_and_approve(Subject::PolicyChange(policy)).await;
        self.run(Command::EnactProposal { proposal }).await;
    }

    /// Requests a key without approving it. It needs all participants to sign, or all but one if
    /// it's a multisig key.
    async fn propose_key(
        &self,
        protocol: Protocol,
        participants: Vec<SignerId>,
        expires_at: Timestamp,
    ) -> (KeyId, ProposalId) {
        let key = KeyId(Uuid::now_v7());
        let proposal = ProposalId(Uuid::now_v7());
        let spare = usize::from(protocol.scheme() == KeyScheme::Multisig);
        let threshold = u16::try_from(participants.len() - spare).unwrap();
        let plan = CeremonyPlan { key, protocol, threshold, participants, waivers: [].into() };
        let cosigners = Vec::new();
        self.run(Command::RequestKey {
            proposal,
            plan,
            cosigners,
            initiator: INITIATOR,
            expires_at,
        })
        .await;
        (key, proposal)
    }

    /// Requests and approves a key. The caller runs its ceremony.
    async fn approve_key(&self, protocol: Protocol, participants: Vec<SignerId>) -> KeyId {
        let expires_at = self.bus().now().plus_seconds(600);
        let (key, proposal) = self.propose_key(protocol, participants, expires_at).await;
        self.approve(proposal).await;
        key
    }

    /// Creates an active key of the [`simulated_signers`], whose private key is `secret`.
    async fn create_key(&self, protocol: Protocol, secret: &SigningKey) -> KeyId {
        let key = self.approve_key(protocol, participants(protocol)).await;
        let log = self.log_id();
        for signer in participants(protocol) {
            let public_key = Bytes(compressed_key(secret).to_vec());
            self.run(builders::confirm_key(log, key, signer, public_key, Bytes::default())).await;
        }
        self.run(prove_possession(log, key, protocol, secret)).await;
        key
    }

    /// Creates a wallet, and an account with a deposit address in it.
    async fn create_wallet(&self, network: Network, key: KeyId, tier: Tier) -> TestWallet {
        let id = WalletId(Uuid::now_v7());
        self.run(Command::CreateWallet {
            wallet: id,
            network,
            key,
            tier,
            user: INITIATOR,
            pool: Pool::Omnibus,
        })
        .await;
        let account = self.open_account(network).await;
        let address = self.next_address(id, Some(account)).await;
        TestWallet { id, network, account, address }
    }

    /// Creates a key of the network's signature scheme, and a hot wallet on it.
    async fn create_hot_wallet(&self, network: Network, secret: &SigningKey) -> TestWallet {
        let protocol = match network.signs() {
            SignatureKind::Taproot => Protocol::FrostSecp256k1Tr,
            SignatureKind::Ecdsa => Protocol::Pkcs11Secp256k1,
            SignatureKind::Ed25519 => panic!("simulated keys are on secp256k1"),
        };
        let key = self.create_key(protocol, secret).await;
        self.create_wallet(network, key, Tier::Hot).await
    }

    /// Creates a hot wallet with the [`generator_key`], and calls [`Self::fund`].
    async fn funded_wallet(&self, network: Network, amounts: &[u128]) -> TestWallet {
        let wallet = self.create_hot_wallet(network, &generator_key()).await;
        self.fund(&wallet, amounts).await;
        wallet
    }

    /// Opens a new client's account in the network's native asset.
    async fn open_account(&self, network: Network) -> AccountId {
        let client = ClientId(Uuid::now_v7());
        let asset = network.native_asset();
        let account = AccountId::derive(client, asset);
        self.run(open_account(account, client, asset)).await;
        account
    }

    /// Derives the wallet's next deposit address for an account, or its next change address for
    /// `None`.
    async fn next_address(&self, wallet: WalletId, account: Option<AccountId>) -> Address {
        let branch = if account.is_some() { Branch::Deposit } else { Branch::Change };
        let path = self.bus().read(|state| next_path(state, wallet, branch)).unwrap();
        self.derive_address(wallet, path, account).await
    }

    /// Derives and records the wallet's address at `path`.
    async fn derive_address(
        &self,
        wallet: WalletId,
        path: AddressPath,
        account: Option<AccountId>,
    ) -> Address {
        let address = self.bus().read(|state| {
            let WalletContext { active_wallet, key, .. } =
                WalletContext::from_state(state, wallet).unwrap();
            key_address(key, active_wallet.network, path).unwrap()
        });
        let derived = AddressDerived { address: address.clone(), path, account };
        self.run(Command::DeriveAddress { wallet, derived }).await;
        address
    }

    /// Records a deposit, and then the confirmations that the policy requires.
    async fn credit(&self, seen: DepositSeen) -> DepositId {
        let network = seen.asset.network();
        let deposit = DepositId::derive(network, &seen.locator);
        let confirmations = self
            .bus()
            .read(|state| state.governance.in_force().unwrap().policy.confirmations[&network]);
        self.run(Command::SeeDeposit { deposit, seen }).await;
        self.run(Command::CreditDeposit { deposit, confirmations }).await;
        deposit
    }

    /// Credits one deposit per amount, in the transactions [`txid`] 1, 2 and so on.
    async fn fund(&self, wallet: &TestWallet, amounts: &[u128]) {
        let output = if wallet.network.funds() == FundsModel::Utxo { ":0" } else { "" };
        for (number, amount) in (1..).zip(amounts) {
            self.credit(wallet.deposit(format!("{}{output}", txid(number)), *amount)).await;
        }
    }

    /// Requests a withdrawal without approving it.
    async fn request_withdrawal(&self, intent: Intent, expires_at: Timestamp) -> ProposalId {
        let proposal = ProposalId(Uuid::now_v7());
        self.run(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at })
            .await;
        proposal
    }

    /// Requests and approves a withdrawal, which expires in ten minutes.
    async fn withdraw(&self, wallet: &TestWallet, amount: u128, max_fee: u128) -> TransferId {
        let intent = wallet.intent(amount, max_fee);
        let transfer = intent.transfer;
        let proposal = self.request_withdrawal(intent, self.bus().now().plus_seconds(600)).await;
        self.approve(proposal).await;
        transfer
    }

    /// Returns the name of a transfer's state, or `"unknown"`.
    fn state_of(&self, transfer: TransferId) -> &'static str {
        self.bus().read(|state| state.transfers.get(&transfer).map_or("unknown", Transfer::name))
    }
}

impl BusExt for Bus {
    fn bus(&self) -> &Bus {
        self
    }
}
