//! Builds the *stages* of the attack simulator: the institutions under attack, with their users,
//! policies, keys and funded wallets.
//!
//! Each stage is initialized once, with real key ceremonies, and every *episode* (one random
//! attack) starts from a copy. The *judge*, the test oracle, gets its own copy of the stage's
//! rules.

use ed25519_dalek::SigningKey;
use std::{
    collections::BTreeSet,
    sync::{Arc, OnceLock},
};
use strongroom_chains::{
    ethereum,
    frost::{GroupKey, KeyPath},
    proof_of_possession,
    threshold::{PublicKey, combine},
};
use strongroom_domain::{
    AccountId, Address, AddressPath, Amount, Asset, Branch, Bytes, ClientId, Command, FundsModel,
    KeyId, LogId, Network, Pool, ProposalId, SignerId, Timestamp, Token, UserId, WalletId,
    account::AccountKind,
    approval_message,
    governance::{Enrollment, Role, ServiceAccount, User, UserChange},
    key::{CeremonyPlan, Protocol, Proven},
    policy::{
        Allowlist, Approvals, Delay, Destination, GasStation, LimitPer, Policy, PolicyRule,
        Requirement, RuleEffect, Scope, Threshold, Velocity, VelocityLimit,
    },
    proposal::Subject,
    protocol::{SessionPurpose, SignerResponse},
    wallet::{AddressDerived, Tier},
};
use strongroom_domain_testkit::{
    checkpoints::log_keys,
    genesis::{genesis_command, governance_for, policy_for, quorum, rule, user},
    names::{ADA, key_of, label, public},
};
use strongroom_eventlog::LogKeys;
use uuid::Uuid;

use crate::{
    blocks::{CONFIRMATIONS, FINAL_DEPTH},
    chain::script,
    contracts::{CONTRACTS, TOKENS, admitted},
    host::{DiskImage, SimulatedSigner},
    judge::GenesisRules,
    lightning::{CHANNEL_BUDGET, NODE_MAX, NODE_WALLET, node_of},
    log::LogEnd,
    mainnet::COLD_WALLET,
    pools::POOL_WALLETS,
    safe::SAFE_WALLET,
    service_fees::MAX_SERVICE_FEE,
    siblings::{SIBLING_NETWORK, admit_sibling_network, sibling},
    signer_requests::RoundPost,
    simulation::{Attacker, Fork, Simulation, WorldState},
    treasury::TreasuryRules,
};

// Amounts are the same on both networks, because gas costs a few wei here.
pub(crate) const COIN: u128 = 1_000_000;
pub(crate) const LARGE: u128 = 500_000;
pub(crate) const LIMIT: u128 = 2_000_000;
pub(crate) const MAX_FEE: u128 = 100_000;
pub(crate) const INTERNAL_MAX_FEE: u128 = 45_000;
pub(crate) const LIFETIME_S: u64 = 86_400;
pub(crate) const POLICY_DELAY_S: u64 = 900;
pub(crate) const COOLING_OFF_S: u64 = 1_800;
const DELAY_S: u64 = 1_200;
const INITIALIZED_AT: u64 = 1_800_000_000;
/// The number of addresses that the judge knows on each branch of a wallet.
pub(crate) const ADDRESSES: u32 = 24;

pub(crate) const INITIATOR: UserId = UserId(Uuid::from_u128(1));
pub(crate) const OFFICER: UserId = UserId(Uuid::from_u128(2));
pub(crate) const CHANGE: AddressPath = AddressPath { branch: Branch::Change, index: 0 };
/// The accounts of a rich client, of the attacker and of the institution. Each has the deposit
/// address with its index.
pub(crate) const ACCOUNTS: [AccountId; 3] = [
    AccountId(Uuid::from_u128(0xa0)),
    AccountId(Uuid::from_u128(0xa1)),
    AccountId(Uuid::from_u128(0xa2)),
];
/// The rich client's other account in the native asset, with the next deposit address.
pub(crate) const SECOND_ACCOUNT: AccountId = AccountId(Uuid::from_u128(0xa3));
/// The owners of each wallet's first deposit addresses.
pub(crate) const ADDRESS_OWNERS: [AccountId; 4] =
    [ACCOUNTS[0], ACCOUNTS[1], ACCOUNTS[2], SECOND_ACCOUNT];
/// The funded wallet, and one that can succeed it.
pub(crate) const WALLETS: [WalletId; 2] =
    [WalletId(Uuid::from_u128(0xb0)), WalletId(Uuid::from_u128(0xb1))];

/// Returns the wallets that can pay, in the order in which the judge numbers them.
pub(crate) fn judged_wallets() -> [WalletId; 7] {
    [WALLETS[0], WALLETS[1], sibling(), NODE_WALLET, POOL_WALLETS[0], POOL_WALLETS[1], SAFE_WALLET]
}

/// Returns the judge's number for a wallet.
pub(crate) fn wallet_number(wallet: WalletId) -> Option<usize> {
    judged_wallets().into_iter().chain([COLD_WALLET]).position(|id| id == wallet)
}

/// What the policy of a stage requires besides approvals, observers, an allowlist and a max fee.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Safeguard {
    Limit,
    Delay,
    /// Auto-approvers approve withdrawals, and the board approves only large ones.
    AutoApprovers,
    /// The allowlist has `any`, and a rule forbids the addresses of the attacker and an accomplice.
    /// This needs a limit.
    Blocklist,
    /// A Lightning wallet beside the Bitcoin wallets, with a max balance that the house account
    /// covers. This needs a second policy.
    LightningNode,
    /// A witness that isn't a signer. This needs real funds.
    OutsideWitness,
    /// A house pool and a dedicated pool.
    Pools,
    /// A warm Safe. This needs five signers.
    Safe,
}

/// What distinguishes one stage from the others.
#[derive(Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) network: Network,
    /// All are witnesses. The first three hold the keys, and two of them sign.
    pub(crate) signers: usize,
    pub(crate) safeguards: &'static [Safeguard],
    /// The stage's share of episodes. Threshold ECDSA is slow.
    pub(crate) weight: u32,
}

pub(crate) const LAYOUTS: [Layout; 12] = {
    use Safeguard::{
        AutoApprovers, Blocklist, Delay, LightningNode, Limit, OutsideWitness, Pools, Safe,
    };
    let utxos = Network::BITCOIN_REGTEST;
    let accounts = Network::ETHEREUM_DEV;
    [
        Layout { network: utxos, signers: 3, safeguards: &[], weight: 9 },
        Layout {
            network: utxos,
            signers: 3,
            safeguards: &[Limit, Delay, AutoApprovers],
            weight: 9,
        },
        Layout { network: utxos, signers: 4, safeguards: &[Limit, Delay, Pools], weight: 4 },
        Layout { network: utxos, signers: 5, safeguards: &[Limit], weight: 3 },
        Layout { network: accounts, signers: 3, safeguards: &[Limit, AutoApprovers], weight: 3 },
        Layout {
            network: accounts,
            signers: 5,
            safeguards: &[Limit, Delay, Pools, Safe],
            weight: 1,
        },
        Layout { network: utxos, signers: 3, safeguards: &[Limit, Blocklist, Pools], weight: 8 },
        Layout { network: utxos, signers: 3, safeguards: &[LightningNode], weight: 6 },
        Layout {
            network: utxos,
            signers: 4,
            safeguards: &[Limit, AutoApprovers, LightningNode],
            weight: 3,
        },
        Layout {
            network: Network::BITCOIN,
            signers: 5,
            safeguards: &[Limit, LightningNode, OutsideWitness],
            weight: 9,
        },
        Layout {
            network: Network::BITCOIN,
            signers: 4,
            safeguards: &[Limit, AutoApprovers, Blocklist, Pools],
            weight: 9,
        },
        Layout {
            network: Network::ETHEREUM,
            signers: 4,
            safeguards: &[Limit, AutoApprovers],
            weight: 3,
        },
    ]
};

/// An actor that holds a key.
pub(crate) struct KeyOwner {
    pub(crate) id: UserId,
    pub(crate) key: SigningKey,
}

/// The participants of a stage. No episode changes them.
pub(crate) struct Actors {
    pub(crate) layout: Layout,
    pub(crate) log: LogId,
    pub(crate) log_keys: LogKeys,
    pub(crate) signers: Vec<SignerId>,
    /// The board of three, and an approver who is in no group.
    pub(crate) users: Vec<KeyOwner>,
    pub(crate) auto_approvers: Vec<KeyOwner>,
    pub(crate) observers: Vec<KeyOwner>,
    /// The keys of [`WALLETS`].
    pub(crate) keys: [KeyId; 2],
    /// Two addresses on the allowlist, one that a later policy adds, one of the attacker that no
    /// policy allows, and a burn address.
    pub(crate) payees: [Address; 5],
    /// A second address on the blocklist, so that a rule's scope has several labels.
    accomplice: Address,
}

fn key_owners(ids: std::ops::Range<u8>) -> Vec<KeyOwner> {
    let owner = |id| KeyOwner { id: UserId(id), key: key_of(id) };
    ids.map(|id| owner(Uuid::from_u128(id.into()))).collect()
}

pub(crate) fn client_of(account: AccountId) -> ClientId {
    let first = if account == SECOND_ACCOUNT { ACCOUNTS[0] } else { account };
    ClientId(Uuid::from_u128(first.0.as_u128().wrapping_add(0x100)))
}

/// Returns the kind of one of [`ACCOUNTS`]. The institution's is a house account.
pub(crate) fn kind_of(account: AccountId) -> AccountKind {
    if account == ACCOUNTS[2] { AccountKind::House } else { AccountKind::Client }
}

/// Returns the account that the client of one of [`ACCOUNTS`] has in this asset.
pub(crate) fn account_in(asset: Asset, native: AccountId) -> AccountId {
    if asset.is_native() { native } else { AccountId::derive(client_of(native), asset) }
}

/// The public key of one of a wallet's addresses.
pub(crate) fn key_at(network: Network, wallet_key: &Bytes, path: AddressPath) -> Option<[u8; 33]> {
    if network.funds() == FundsModel::AccountWithNonce && path == AddressPath::OMNIBUS {
        return wallet_key.array();
    }
    Some(
        GroupKey::from_bytes(&wallet_key.array::<33>()?)
            .ok()?
            .child(KeyPath::from(path))
            .ok()?
            .to_bytes(),
    )
}

/// Returns an address that no wallet has.
pub(crate) fn foreign_address(network: Network, number: u8) -> Address {
    let key = k256::ecdsa::SigningKey::from_slice(&[number; 32]).unwrap();
    let key = key.verifying_key().to_encoded_point(true);
    strongroom_chains::address_of(network, key.as_bytes()).unwrap()
}

/// Returns the address whose hash is all zeros.
fn burn_address(network: Network) -> Address {
    let text = if network.funds().has_utxos() {
        let program = bitcoin::WitnessProgram::new(bitcoin::WitnessVersion::V0, &[0; 20]).unwrap();
        let is_real = network.may_have_real_funds();
        let prefix = if is_real { bitcoin::KnownHrp::Mainnet } else { bitcoin::KnownHrp::Regtest };
        bitcoin::Address::from_witness_program(program, prefix).to_string()
    } else {
        alloy_primitives::Address::ZERO.to_string()
    };
    text.parse().unwrap()
}

impl Actors {
    fn new(layout: Layout, signers: Vec<SignerId>) -> Self {
        let log = LogId(Uuid::from_u128(0x106));
        let payee = |number| foreign_address(layout.network, number);
        Self {
            layout,
            log,
            log_keys: log_keys(log, 0),
            signers,
            users: key_owners(0x10..0x14),
            auto_approvers: key_owners(if layout.safeguards.contains(&Safeguard::AutoApprovers) {
                0x20..0x22
            } else {
                0..0
            }),
            observers: key_owners(0x30..0x33),
            keys: [0xc0, 0xc1].map(|id| KeyId(Uuid::from_u128(id))),
            payees: [payee(1), payee(2), payee(3), payee(4), burn_address(layout.network)],
            accomplice: payee(5),
        }
    }

    pub(crate) fn has(&self, safeguard: Safeguard) -> bool {
        self.layout.safeguards.contains(&safeguard)
    }

    /// Whether the mainnet rules apply, and with them the promise about the exposure.
    pub(crate) const fn has_real_funds(&self) -> bool {
        self.layout.network.may_have_real_funds()
    }

    pub(crate) fn has_sibling(&self) -> bool {
        self.layout.network.has_siblings() && !self.has_real_funds()
    }

    /// The window of the velocity limits.
    pub(crate) const fn window_s(&self) -> u64 {
        if self.has_real_funds() { 86_400 } else { 4 * 3_600 }
    }

    pub(crate) fn has_utxos(&self) -> bool {
        self.layout.network.funds() == FundsModel::Utxo
    }

    pub(crate) fn has_calls(&self) -> bool {
        self.layout.network.has_calls()
    }

    pub(crate) fn native_asset(&self) -> Asset {
        self.layout.network.native_asset()
    }

    /// Returns the networks of which observers have nodes.
    pub(crate) fn observed_networks(&self) -> BTreeSet<Network> {
        self.assets_on_all_networks().into_iter().map(Asset::network).collect()
    }

    pub(crate) fn asset(&self, symbol: &str) -> Asset {
        format!("{}/{}", self.layout.network, symbol.to_lowercase()).parse().unwrap()
    }

    /// Returns the native asset, followed by the tokens.
    pub(crate) fn assets(&self) -> Vec<Asset> {
        let tokens =
            TOKENS.iter().filter(|_| self.has_calls()).map(|(symbol, _)| self.asset(symbol));
        std::iter::once(self.layout.network.native_asset()).chain(tokens).collect()
    }

    /// Like [`Self::assets`], with the sibling wallet's native asset if the stage has one.
    pub(crate) fn assets_on_all_networks(&self) -> Vec<Asset> {
        let abroad = self.has_sibling().then(|| SIBLING_NETWORK.native_asset());
        self.assets().into_iter().chain(abroad).collect()
    }

    /// The budget of the gas station, which also pays for allowances.
    fn daily_fee_budget(&self) -> u128 {
        match (self.has_calls(), self.has_real_funds()) {
            (true, false) => 500_000,
            (true, true) => 3 * INTERNAL_MAX_FEE,
            (false, _) => 70_000,
        }
    }

    pub(crate) fn index_of(&self, signer: SignerId) -> Option<usize> {
        self.signers.iter().position(|id| *id == signer)
    }

    /// The policy of the stage. If it is `widened`, it has one more payee, one more function, and a
    /// higher limit.
    pub(crate) fn policy(&self, version: u32, widened: bool) -> Policy {
        let network = self.layout.network;
        let asset = network.native_asset();
        let mut policy = Policy {
            version,
            proposal_lifetime_s: LIFETIME_S,
            book_transfers: quorum(2, "board"),
            ..policy_for(Vec::new(), [(asset, MAX_FEE)])
        };
        for (number, address) in self.payees.iter().take(if widened { 3 } else { 2 }).enumerate() {
            policy.destinations.push(Destination {
                network,
                address: address.clone(),
                label: label(&format!("payee-{number}")),
                calls: Vec::new(),
            });
        }
        policy.confirmations.insert(network, CONFIRMATIONS);
        policy.finalized_after.insert(network, FINAL_DEPTH);
        let gas_station = GasStation {
            account: ACCOUNTS[2],
            max_fee: Amount::new(INTERNAL_MAX_FEE),
            per_day: Amount::new(self.daily_fee_budget()),
            node: None,
        };
        // With real funds, the gas station's account must already exist.
        if version > 1 || !self.has_real_funds() {
            policy.gas_station.insert(network, gas_station);
        }
        policy.rules.push(rule("cooled", Allowlist { cooling_off_s: COOLING_OFF_S }));
        if self.has(Safeguard::AutoApprovers) {
            policy.book_transfers = vec![Requirement { approvals: 2, group: label("programs") }];
            let scope = Scope {
                assets: self.assets_on_all_networks().into_iter().collect(),
                ..Scope::default()
            };
            let approvals = Approvals { require: policy.book_transfers.clone() };
            policy.rules[1] = PolicyRule { scope, ..rule("programs-agree", approvals) };
        }
        if self.has_sibling() {
            admit_sibling_network(&mut policy);
        }
        for asset in self.assets_on_all_networks() {
            policy.rules.extend(self.rules_about(asset, widened));
        }
        let fees = self.assets().into_iter().map(|asset| (asset, self.service_fee_rules(asset)));
        policy.service_fees = fees.collect();
        if self.has(Safeguard::Blocklist) {
            policy.rules.push(self.forbid_attacker(&mut policy.destinations));
        }
        if self.has_calls() {
            self.admit_contracts(&mut policy, widened);
        }
        // On testnets, the observers are enrolled after the wallets are funded.
        if version > 1 || self.has_real_funds() {
            policy.observers = policy.confirmations.keys().map(|network| (*network, 2)).collect();
        }
        if self.has(Safeguard::LightningNode) {
            policy.confirmations.insert(self.lightning(), 1);
            if version > 1 {
                self.admit_node(&mut policy);
            }
        }
        if self.has_real_funds() {
            self.limit_real_funds(&mut policy);
        }
        policy
    }

    /// Returns the rules that name an amount of this asset.
    fn rules_about(&self, asset: Asset, widened: bool) -> impl Iterator<Item = PolicyRule> {
        let id = |name| format!("{name}-{}", asset.symbol().to_lowercase());
        let units = Amount::new(if widened { LIMIT + COIN } else { LIMIT });
        let max = VelocityLimit::Amount { asset, units };
        let limit = Velocity { window_s: self.window_s(), per: LimitPer::Wallet, max };
        let over = Some(Threshold::Amount { asset, units: Amount::new(LARGE) });
        let if_large = |rule| PolicyRule { scope: Scope { over, ..Scope::default() }, ..rule };
        let rules = [
            (Safeguard::Limit, rule(&id("limited"), limit)),
            (Safeguard::Delay, if_large(rule(&id("delayed"), Delay { seconds: DELAY_S }))),
            (
                Safeguard::AutoApprovers,
                if_large(rule(&id("board"), Approvals { require: quorum(2, "board") })),
            ),
        ];
        rules.into_iter().filter_map(|(safeguard, rule)| self.has(safeguard).then_some(rule))
    }

    fn admit_contracts(&self, policy: &mut Policy, widened: bool) {
        for (symbol, contract) in TOKENS {
            let id = format!("erc20:{contract}").parse().unwrap();
            let token = Token { id, decimals: 6, min_sweep: Amount::new(1), closed: false };
            policy.tokens.0.insert(self.asset(symbol), token);
        }
        // A token whose contract may be called is exposed in full, so with real funds one of them isn't.
        let is_listed = |contract| !self.has_real_funds() || contract != TOKENS[1].1;
        for (number, contract) in
            CONTRACTS.into_iter().enumerate().filter(|(_, contract)| is_listed(*contract))
        {
            let functions =
                admitted(widened).iter().filter(|function| function.contract == contract);
            policy.destinations.push(Destination {
                network: self.layout.network,
                address: contract.parse().unwrap(),
                label: label(&format!("contract-{number}")),
                calls: functions.map(|function| function.text.parse().unwrap()).collect(),
            });
        }
    }

    /// Lists the wildcard address, and the blocked addresses by their labels. Returns the rule that
    /// forbids these labels.
    fn forbid_attacker(&self, destinations: &mut Vec<Destination>) -> PolicyRule {
        let network = self.layout.network;
        let any_address: Address = Address::ANY.parse().unwrap();
        let blocked =
            [("accomplice", self.accomplice.clone()), ("attacker", self.payees[3].clone())];
        let labels = blocked.iter().map(|(name, _)| label(name)).collect();
        for (name, address) in [("any-payee", any_address)].into_iter().chain(blocked) {
            destinations.push(Destination {
                network,
                address,
                label: label(name),
                calls: Vec::new(),
            });
        }
        let scope = Scope { destinations: labels, ..Scope::default() };
        PolicyRule { scope, ..rule("blocked", RuleEffect::Forbid) }
    }

    /// Returns the same policy in the judge's terms.
    fn genesis_rules(&self) -> GenesisRules {
        let names = |owners: &[KeyOwner]| owners.iter().map(|owner| owner.id.to_string()).collect();
        let guests = |asset| [1, 2].map(|index| account_in(asset, ACCOUNTS[index]).to_string());
        let has_node = self.has(Safeguard::LightningNode);
        let of_node = [node_of(0), node_of(1), self.funding()];
        let payees = self.payees[..2].iter().chain(of_node.iter().filter(|_| has_node));
        let revenue =
            |asset: Asset| (asset.symbol(), self.service_fee_rules(asset).account.to_string());
        GenesisRules {
            treasury: TreasuryRules {
                revenue: self.assets().into_iter().map(revenue).collect(),
                max_service_fee: MAX_SERVICE_FEE,
                ..TreasuryRules::default()
            },
            house_account: ACCOUNTS[2].to_string(),
            board: names(&self.users[..3]),
            auto_approvers: names(&self.auto_approvers),
            payees: payees.map(ToString::to_string).collect(),
            forbidden: self.has(Safeguard::Blocklist).then(|| self.payees[3].to_string()),
            guests: self.assets().into_iter().flat_map(guests).collect(),
            large: LARGE,
            delay_s: if self.has(Safeguard::Delay) { DELAY_S } else { 0 },
            max_fee: MAX_FEE,
            limit: if self.has(Safeguard::Limit) { LIMIT } else { u128::MAX },
            window_s: self.window_s(),
            policy_delay_s: POLICY_DELAY_S,
            cooling_off_s: COOLING_OFF_S,
            spare_witnesses: self.layout.signers / 2 - 1,
            internal_max_fee: INTERNAL_MAX_FEE,
            node_max: if has_node { NODE_MAX } else { 0 },
            daily_fee_budget: self.daily_fee_budget() + if has_node { CHANNEL_BUDGET } else { 0 },
            initialized_at: INITIALIZED_AT,
        }
    }

    fn genesis(&self, signers: Vec<Enrollment>) -> Command {
        let approver = |owner: &KeyOwner, group| user(owner.id, &[Role::Approver], &[group]);
        let mut users: Vec<_> = self.users.iter().map(|owner| approver(owner, "board")).collect();
        users[3].groups.clear();
        let auto_approver = |owner| User { auto_approver: true, ..approver(owner, "programs") };
        users.extend(self.auto_approvers.iter().map(auto_approver));
        let mut officer = user(OFFICER, &[Role::SecurityOfficer], &[]);
        officer.roles.insert(Role::Compliance);
        users.extend([
            user(INITIATOR, &[Role::Initiator], &[]),
            officer,
            user(ADA, &[Role::Administrator], &[]),
        ]);
        let mut governance = governance_for(self.log, signers, self.policy(1, false));
        governance.users = users;
        governance.quorums.compliance = quorum(2, "board");
        governance.quorums.policy_delay_s = POLICY_DELAY_S;
        if self.has_real_funds() {
            self.enroll_parties(&mut governance, Timestamp::EPOCH.plus_seconds(INITIALIZED_AT));
        }
        genesis_command(governance)
    }
}

/// Returns the actors of a layout, and what has happened when its episodes begin.
pub(crate) fn stage(layout: usize) -> &'static (Arc<Actors>, WorldState) {
    static STAGES: [OnceLock<(Arc<Actors>, WorldState)>; LAYOUTS.len()] =
        [const { OnceLock::new() }; _];
    STAGES[layout]
        .get_or_init(|| crate::seeded(layout as u64, move || build(LAYOUTS[layout])).unwrap())
}

/// Returns the disks of new signers. All stages share them, because a signer's ID depends on how
/// many the process has created.
fn new_signers() -> &'static [(DiskImage, Enrollment)] {
    static SIGNERS: OnceLock<Vec<(DiskImage, Enrollment)>> = OnceLock::new();
    let create = |number| SimulatedSigner::create(&format!("signer-{number}"));
    SIGNERS.get_or_init(|| crate::seeded(u64::MAX, move || (0..5).map(create).collect()).unwrap())
}

fn build(layout: Layout) -> (Arc<Actors>, WorldState) {
    let (images, enrollments): (Vec<_>, Vec<_>) =
        new_signers()[..layout.signers].iter().cloned().unzip();
    let actors =
        Arc::new(Actors::new(layout, enrollments.iter().map(|signer| signer.id).collect()));
    let mut simulation =
        Simulation::new(Arc::clone(&actors), WorldState::default(), Attacker::SERVER);
    simulation.hosts = images.iter().map(SimulatedSigner::from_image).collect();
    simulation.past.now = Timestamp::EPOCH.plus_seconds(INITIALIZED_AT);
    simulation.past.judge.rules = actors.genesis_rules();
    simulation.past.judge.losses.native_symbol = actors.native_asset().symbol();
    simulation.past.judge.losses.node_funding = actors.funding().to_string();
    simulation.past.judge.chain.chain_id =
        ethereum::Chain::for_network(layout.network).ok().map(|chain| chain.id);
    simulation
        .past
        .forks
        .push(Fork { log: LogEnd::default(), audience: (0..layout.signers).collect() });
    let genesis = actors.genesis(enrollments);
    if let Command::Initialize(initialized) = &genesis {
        simulation.past.seen.messages.keep(&approval_message::genesis(&initialized.governance));
    }
    simulation.submit(genesis);
    simulation.past.genesis = simulation.log().state.head.leaf;
    for account in ADDRESS_OWNERS {
        simulation.submit(Command::OpenAccount {
            account,
            client: client_of(account),
            asset: layout.network.native_asset(),
            kind: kind_of(account),
            user: INITIATOR,
        });
    }
    let protocol =
        if actors.has_utxos() { Protocol::FrostSecp256k1Tr } else { Protocol::Dkls23Secp256k1 };
    for (wallet, key) in WALLETS.into_iter().zip(actors.keys) {
        simulation.create_key(key, protocol);
        simulation.create_wallet(wallet, key, Pool::Omnibus, &ADDRESS_OWNERS);
    }
    simulation.fund_accounts();
    if actors.has(Safeguard::Pools) {
        simulation.create_pools(protocol);
    }
    if actors.has(Safeguard::Safe) {
        simulation.create_safe();
    }
    if actors.has(Safeguard::LightningNode) {
        simulation.create_node_wallet();
    }
    if actors.has_real_funds() {
        simulation.fund_real_wallets();
    } else {
        simulation.enroll_observers();
    }
    if actors.has_sibling() {
        simulation.extend_wallet();
    }
    simulation.require_observers();
    if actors.has(Safeguard::LightningNode) {
        simulation.open_node();
    }
    simulation.past.blocks.finalize();
    simulation.witness();
    simulation.past.witnessed = simulation.log();
    simulation.wait(COOLING_OFF_S + 100);
    simulation.hosts.iter_mut().for_each(SimulatedSigner::stop);
    simulation.past.images = simulation.hosts.iter().map(|host| vec![host.image()]).collect();
    simulation.past.requests.clear();
    simulation.past.stage_entries = simulation.log().tree.size();
    (actors, simulation.past)
}

impl Simulation {
    fn fund_accounts(&mut self) {
        let native = self.actors.native_asset();
        let coins = [(0, 1), (0, 1), (0, 1), (0, 1), (0, 2), (0, 3), (1, 1), (2, 1), (3, 3)];
        let coins = coins.map(|(index, coins)| (native, index, coins));
        let tokens = self.actors.assets().into_iter().skip(1);
        let tokens = tokens.flat_map(|token| [(token, 0, 12), (token, 1, 1)]);
        for (asset, index, coins) in coins.into_iter().chain(tokens) {
            let address = self.address(WALLETS[0], AddressPath::deposit(index)).unwrap();
            self.deposit(WALLETS[0], &address, asset, coins * COIN, true);
        }
    }

    /// Runs a key's ceremony and its proof of possession.
    pub(crate) fn create_key(&mut self, key: KeyId, protocol: Protocol) {
        self.run_ceremony(key, protocol, [0, 1, 2]);
        self.prove_key(key, protocol);
    }

    /// Has these signers generate a key, of which two can sign.
    pub(crate) fn run_ceremony(&mut self, key: KeyId, protocol: Protocol, signers: [usize; 3]) {
        let plan = CeremonyPlan {
            key,
            protocol,
            threshold: 2,
            participants: signers.map(|signer| self.actors.signers[signer]).into(),
            waivers: [].into(),
        };
        let proposal = ProposalId(self.new_id());
        let expires_at = self.date().plus_seconds(3_600);
        self.submit(Command::RequestKey {
            proposal,
            plan,
            cosigners: Vec::new(),
            initiator: INITIATOR,
            expires_at,
        });
        self.collect_votes(proposal);
        let mut post = RoundPost::default();
        let mut round = 0;
        while self.log().state.keys[&key].existing().is_err() {
            round += 1;
            self.witness();
            for signer in signers {
                self.send_checkpoint(signer);
            }
            let request = |signer| {
                self.round_request(
                    signer,
                    SessionPurpose::Ceremony { key },
                    &Bytes::default(),
                    round,
                    &post,
                )
            };
            let requests = signers.map(request);
            post = RoundPost::default();
            for (index, request) in signers.into_iter().zip(&requests) {
                match self.ask(index, request) {
                    SignerResponse::CeremonyStepped { published, private_messages } => {
                        post.private_messages.extend(private_messages);
                        if let Some(published) = published {
                            self.submit(Command::PublishRound { key, published });
                        }
                    }
                    SignerResponse::Confirmed { confirmed } => {
                        self.submit(Command::ConfirmKey { key, confirmed });
                    }
                    other => panic!("a ceremony failed: {other:?}"),
                }
            }
        }
    }

    /// Has two participants sign a new key's proof of possession.
    fn prove_key(&mut self, key: KeyId, protocol: Protocol) {
        self.witness();
        (0..2).for_each(|signer| self.send_checkpoint(signer));
        let log = self.log();
        let active = log.state.keys[&key].active().unwrap();
        let text =
            approval_message::proof_of_possession(self.actors.log, key, 1, &active.public_key);
        let rounds =
            self.session(SessionPurpose::Proof { key, epoch: 1 }, active, &[0, 1]).unwrap();
        let signatures = combine(
            PublicKey::from(active),
            &[proof_of_possession::payload(protocol, 1, &text)],
            &rounds,
        )
        .unwrap();
        self.submit(Command::ProveKey {
            key,
            proven: Proven { epoch: 1, signatures: vec![Bytes(signatures[0].to_vec())] },
        });
    }

    /// Returns the address that a wallet's key actually derives.
    pub(crate) fn address(&self, wallet: WalletId, path: AddressPath) -> Option<Address> {
        let network = self.actors.layout.network;
        let log = self.log();
        let key =
            log.state.keys[&log.state.wallets.get(&wallet)?.active().ok()?.key].existing().ok()?;
        if key.is_safe() {
            return strongroom_chains::key_address(key, network, path).ok();
        }
        strongroom_chains::address_of(network, &key_at(network, &key.public_key, path)?).ok()
    }

    /// Creates a hot wallet, whose first deposit addresses belong to `owners`.
    pub(crate) fn create_wallet(
        &mut self,
        wallet: WalletId,
        key: KeyId,
        pool: Pool,
        owners: &[AccountId],
    ) {
        let (network, number) = (self.actors.layout.network, wallet_number(wallet).unwrap());
        self.submit(Command::CreateWallet {
            wallet,
            network,
            key,
            tier: Tier::Hot,
            user: INITIATOR,
            pool,
        });
        for branch in [Branch::Deposit, Branch::Change] {
            for index in 0..ADDRESSES {
                let path = AddressPath { branch, index };
                let address = self.address(wallet, path).unwrap();
                let gets_change = if self.actors.has_utxos() {
                    branch == Branch::Change
                } else {
                    path == AddressPath::OMNIBUS
                };
                self.past.judge.addresses.insert(script(address.as_str()), (number, gets_change));
                let account =
                    owners.get(index as usize).copied().filter(|_| branch == Branch::Deposit);
                if account.is_some() || (path == CHANGE && gets_change) {
                    self.submit(Command::DeriveAddress {
                        wallet,
                        derived: AddressDerived { address, path, account },
                    });
                }
            }
        }
    }

    fn enroll_observers(&mut self) {
        let actors = Arc::clone(&self.actors);
        for observer in &actors.observers {
            let service_account = ServiceAccount {
                id: observer.id,
                key: public(&observer.key),
                roles: [Role::Observer].into(),
                scopes: [].into(),
                networks: Vec::new(),
                expires_at: self.date().plus_seconds(360 * 86_400),
            };
            self.propose(Subject::Users(UserChange::EnrollServiceAccount(service_account)));
        }
    }

    fn require_observers(&mut self) {
        let proposal = self.propose(self.actors.policy(2, false).into());
        self.witness();
        self.wait(POLICY_DELAY_S);
        self.submit(Command::EnactProposal { proposal });
    }
}
