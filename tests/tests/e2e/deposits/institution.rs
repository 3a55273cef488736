//! An institution with a charter, keys, wallets and accounts, made by the commands of the domain.
//! People and signers have real keys, but the wallets' private keys don't exist.

use ed25519_dalek::SigningKey;
use std::time::SystemTime;
use strongroom_chains::{Context, key_address};
use strongroom_commands::{Bus, Request};
use strongroom_domain::charter::Role;
use strongroom_domain::key::{CeremonyPlan, Confirmed, Custody, Protocol};
use strongroom_domain::policy::Policy;
use strongroom_domain::statement::{self, Answer};
use strongroom_domain::wallet::{AddressDerived, Tier};
use strongroom_domain::{
    AccountId, Actor, Address, Amount, Asset, Branch, Bytes, ClientId, Command, FundsModel, KeyId,
    LogId, Network, PersonId, ProposalId, SignerId, Timestamp, Token, Tokens, WalletId, next_path,
};
use strongroom_fixtures::founding::{self, evidence, public, sign};
use uuid::Uuid;

pub(super) fn clock() -> Timestamp {
    SystemTime::now().into()
}

/// The address of the first contract that a new anvil's first account creates.
pub(super) const COIN_CONTRACT: &str = "0x5FbDB2315678afecb367f032d93F642f64180aa3";

/// The only token of the policy.
pub(super) fn coin() -> Asset {
    "ethereum-dev/test".parse().unwrap()
}

/// The collections that it admits, with their contracts: the second and third of a new anvil's first account.
const COLLECTIONS: [(&str, &str); 2] = [
    ("ethereum-dev/apes", "erc721:0xe7f1725E7734CE288F8367e1Bb143E90bb3F0512"),
    ("ethereum-dev/swords", "erc1155:0x9fE46736679d2D9a65F0992F2272dE9f3c7fa6e0"),
];

fn key() -> SigningKey {
    SigningKey::generate(&mut rand::rngs::OsRng)
}

/// A random compressed secp256k1 point without a known private key.
fn point() -> [u8; 33] {
    let key = k256::ecdsa::SigningKey::random(&mut rand::rngs::OsRng);
    let point = key.verifying_key().to_encoded_point(true);
    point.as_bytes().try_into().expect("33 bytes")
}

pub(super) struct Institution {
    pub(super) bus: Bus,
    log: LogId,
    maker: PersonId,
    approvers: Vec<(PersonId, SigningKey)>,
    signers: Vec<(SignerId, SigningKey)>,
}

impl Institution {
    /// Begins an empty log. All chains need the same number of confirmations.
    pub(super) async fn found(bus: Bus, confirmations: u32) -> Self {
        let log = LogId(Uuid::now_v7());
        let maker = PersonId(Uuid::now_v7());
        let approvers: Vec<_> = (0..2).map(|_| (PersonId(Uuid::now_v7()), key())).collect();
        let signers: Vec<_> = (0..2).map(|_| (SignerId(Uuid::now_v7()), key())).collect();
        let mut people: Vec<_> =
            approvers.iter().map(|(id, key)| founding::approver(*id, key)).collect();
        people.push(founding::person(maker, Role::Initiator));
        let enrolled = signers.iter().map(|(id, key)| founding::signer(*id, key)).collect();
        let token = |id: &str, decimals| {
            let id = id.parse().unwrap();
            let min_sweep = Amount::new(1);
            Token { id, decimals, min_sweep, closed: false }
        };
        let collections = COLLECTIONS.map(|(asset, id)| (asset.parse().unwrap(), token(id, 0)));
        let coin = (coin(), token(&format!("erc20:{COIN_CONTRACT}"), 6));
        let chains = Network::ALL.into_iter().filter(|network| !network.has_own_node());
        let policy = Policy {
            confirmations: chains.map(|network| (network, confirmations)).collect(),
            tokens: Tokens(collections.into_iter().chain([coin]).collect()),
            ..founding::policy([])
        };
        let charter = founding::charter(log, people, enrolled, policy);
        let founded = founding::founded(charter, approvers.iter().map(|(id, key)| (*id, key)));
        let institution = Self { bus, log, maker, approvers, signers };
        institution.run(founded).await;
        institution
    }

    async fn run(&self, command: Command) {
        self.bus.execute(Request::new(command, Actor::Founders)).await.unwrap();
    }

    /// Creates a key with approvals and its signers' confirmations.
    async fn key(&self, protocol: Protocol) -> KeyId {
        let key = KeyId(Uuid::now_v7());
        let proposal = ProposalId(Uuid::now_v7());
        let holders = match protocol.custody() {
            Custody::Shares => 2,
            Custody::Whole => 1,
            Custody::Cosigners => panic!("a multisig key names its cosigners"),
        };
        let holders = &self.signers[..holders];
        let participants = holders.iter().map(|(id, _)| *id).collect();
        let threshold = u16::try_from(holders.len()).unwrap();
        let plan = CeremonyPlan { key, protocol, threshold, participants };
        let maker = self.maker;
        let expires_at = self.bus.now().plus_seconds(600);
        let cosigners = Vec::new();
        self.run(Command::RequestKey { proposal, plan, cosigners, maker, expires_at }).await;
        for (approver, signing) in &self.approvers {
            let answer = Answer::Approve;
            let text = self.bus.statement(proposal, answer, *approver);
            let evidence = evidence(signing, &text.unwrap());
            let approver = *approver;
            let key = public(signing);
            self.run(Command::AnswerProposal { proposal, answer, approver, key, evidence }).await;
        }
        let public_key = Bytes(point().to_vec());
        let public_package = Bytes::default();
        for (signer, identity) in holders {
            let signer = *signer;
            let text = statement::confirmation(self.log, key, signer, &public_key, &public_package);
            let signature = sign(identity, &text);
            let public_key = public_key.clone();
            let public_package = public_package.clone();
            let confirmed = Confirmed { signer, public_key, public_package, signature };
            self.run(Command::ConfirmKey { key, confirmed }).await;
        }
        self.run(founding::prove(key)).await;
        key
    }

    /// Creates a wallet with a key of its own.
    pub(super) async fn wallet(&self, network: Network) -> WalletId {
        let key = match network.funds() {
            FundsModel::Outputs => self.key(Protocol::FrostSecp256k1Tr).await,
            FundsModel::Plain | FundsModel::Expiring | FundsModel::Pooled => {
                unreachable!("no test runs there")
            }
            FundsModel::Nonces => self.key(Protocol::Pkcs11Secp256k1).await,
        };
        let wallet = WalletId(Uuid::now_v7());
        let maker = self.maker;
        let tier = Tier::Hot;
        self.run(Command::CreateWallet { wallet, network, key, tier, person: maker }).await;
        wallet
    }

    /// Creates an account in the network's native asset.
    pub(super) async fn account(&self, network: Network) -> AccountId {
        let account = AccountId(Uuid::now_v7());
        let client = ClientId(Uuid::now_v7());
        let asset = network.native_asset();
        let maker = self.maker;
        self.run(Command::OpenAccount { account, client, asset, person: maker }).await;
        account
    }

    /// The account of another account's client in a token.
    pub(super) async fn account_in(&self, account: AccountId, asset: Asset) -> AccountId {
        let client = self.bus.read(|state| state.accounts[&account].claim().unwrap().client);
        let in_asset = AccountId::of(client, asset);
        let maker = self.maker;
        self.run(Command::OpenAccount { account: in_asset, client, asset, person: maker }).await;
        in_asset
    }

    /// Returns the wallet's next address: for an account's deposits, or for change without one.
    pub(super) async fn address(&self, wallet: WalletId, account: Option<AccountId>) -> Address {
        let branch = if account.is_some() { Branch::Deposit } else { Branch::Change };
        let (address, path) = self.bus.read(|state| {
            let Context { holding, key, .. } = Context::of(state, wallet).unwrap();
            let path = next_path(state, wallet, branch).unwrap();
            (key_address(key, holding.network, path).unwrap(), path)
        });
        let derived = AddressDerived { address: address.clone(), path, account };
        self.run(Command::DeriveAddress { wallet, derived }).await;
        address
    }
}
