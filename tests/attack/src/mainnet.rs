//! What the attack simulator's stages with real funds have besides the others: a configuration that
//! meets the mainnet rules, one of each kind of party, signed orders, and a cold wallet.

use ed25519_dalek::SigningKey;
use std::collections::BTreeMap;
use strongroom_chains::{bitcoin::multisig::CosignerSet, key_address, proof_of_possession};
use strongroom_domain::{
    AddressPath, Amount, Bytes, Command, KeyId, Pool, ProposalId, SignerId, Timestamp, UserId,
    WalletId, approval_message,
    governance::{
        Enrollment, GovernanceConfig, OutsideWitness, Role, ServiceAccount, SignerConnectivity,
        WitnessAlgorithm,
    },
    key::{ActiveKey, CeremonyPlan, Cosigner, CosignerProven, Protocol, Proven, Waiver},
    policy::{
        BookVelocity, LimitPer, Policy, PolicyRule, PriceSource, RuleEffect, Scope, Velocity,
        VelocityLimit,
    },
    price::{Quote, Quoted},
    proposal::Subject,
    signed_order::{Order, SignedOrder},
    wallet::{AddressDerived, Tier},
};
use strongroom_domain_testkit::{
    builders::{confirm_key, publish_round},
    genesis::{rule, simulated_signer},
    institution::price_key,
    names::{label, public, sign, signer},
    observers::service_account,
    passkeys::{MIRROR_ORIGIN, passkey_for},
    signed_orders::BACKEND,
};
use strongroom_eventlog::{KeyName, WitnessKey};
use strongroom_secrets::Secret;
use uuid::Uuid;

use crate::{
    chain::{COLD, script},
    cold::{MULTISIG_ACCOUNT, MULTISIG_SEEDS, WHOLE_KEY},
    simulation::Simulation,
    stage::{ACCOUNTS, Actors, COIN, INITIATOR, LIFETIME_S, LIMIT, Safeguard, WALLETS},
};

pub(crate) const COMPLIANCE_SERVER: UserId = UserId(Uuid::from_u128(0x40));
pub(crate) const APPROVAL_MIRROR: UserId = UserId(Uuid::from_u128(0x41));
/// The number of the first board member's passkey, which is for the approval mirror.
pub(crate) const PASSKEY: u8 = 1;
pub(crate) const OUTSIDE_WITNESS: &str = "witness.example";
/// The external cosigner of the cold wallet on Bitcoin.
pub(crate) const COSIGNER: &str = "device";
pub(crate) const COLD_WALLET: WalletId = WalletId(Uuid::from_u128(0xb4));
const COLD_KEY: KeyId = KeyId(Uuid::from_u128(0xc4));
/// The numbers of the air-gapped signers, which don't run here.
const COLD_SIGNERS: [u8; 2] = [MULTISIG_SEEDS[0], MULTISIG_SEEDS[1]];
/// The daily limit on the orders that the server can forge, because a user places them unsigned.
const UNSIGNED_LIMIT: u128 = LIMIT / 4;
/// The daily budget for the fees of withdrawals. Lightning has a tenth of it.
const FEE_BUDGET: u128 = 420_000;

/// Returns the air-gapped signer that has the cold wallet's whole key on Ethereum, and one of its
/// three keys on Bitcoin.
pub(crate) fn cold_signer() -> SignerId {
    signer(COLD_SIGNERS[0])
}

pub(crate) fn outside_witness_key() -> WitnessKey {
    WitnessKey::ed25519(KeyName::new(OUTSIDE_WITNESS).unwrap(), &[7; 32]).unwrap()
}

fn multisig_key(seed: u8) -> strongroom_signer::cosigner::Cosigner {
    strongroom_signer::cosigner::Cosigner::from_seed(Secret::new(vec![seed; 64]))
}

/// Returns the key expression of one of the multisig wallet's keys.
fn key_expression(seed: u8) -> String {
    multisig_key(seed).expression(MULTISIG_ACCOUNT).unwrap().to_string()
}

/// Signs the proof of possession of the cold key on Bitcoin, in the order of its descriptor.
fn prove_multisig_key(key: &ActiveKey, text: &str) -> Vec<Bytes> {
    let descriptor = CosignerSet::from_key(key).unwrap().descriptor;
    let unsigned = proof_of_possession::cosigner_transaction(&descriptor, text).unwrap();
    let mut partials = MULTISIG_SEEDS.map(|seed| multisig_key(seed).sign(&unsigned).unwrap());
    partials.sort_by_key(|partial| partial.key_index);
    partials.map(|partial| Bytes(partial.signatures.concat())).into()
}

/// Signs the proof of possession of the cold key on Ethereum.
fn prove_whole_key(text: &str) -> Bytes {
    let secret = k256::ecdsa::SigningKey::from_slice(&WHOLE_KEY).unwrap();
    let (signature, _) =
        secret.sign_prehash_recoverable(&proof_of_possession::digest(text)).unwrap();
    Bytes(signature.to_vec())
}

impl Actors {
    /// Adds the limits and budgets that real funds require. The totals are far below the balances,
    /// so that deposits don't change the exposure.
    pub(crate) fn limit_real_funds(&self, policy: &mut Policy) {
        for &network in policy.confirmations.keys() {
            let budget = if network.has_own_node() { FEE_BUDGET / 10 } else { FEE_BUDGET };
            policy.withdrawal_fees_per_day.insert(network, Amount::new(budget));
        }
        let daily = |max| Velocity { window_s: self.window_s(), per: LimitPer::All, max };
        let of_user = Scope { initiators: [INITIATOR].into(), ..Scope::default() };
        for asset in self.assets() {
            let id = |name| format!("{name}-{}", asset.symbol().to_lowercase());
            let limit = |units| daily(VelocityLimit::Amount { asset, units: Amount::new(units) });
            policy.rules.extend([
                rule(&id("total"), limit(LIMIT)),
                rule(&id("books"), BookVelocity(limit(COIN))),
                PolicyRule {
                    scope: of_user.clone(),
                    ..rule(&id("unsigned"), limit(UNSIGNED_LIMIT))
                },
            ]);
        }
        // At the true price, this is the lower limit. The exposure must not rely on it.
        let value = VelocityLimit::Value { minor_units: Amount::new(UNSIGNED_LIMIT * 4 / 5) };
        let scope = Scope { assets: [self.native_asset()].into(), ..of_user };
        policy.rules.push(PolicyRule { scope, ..rule("unsigned-value", daily(value)) });
        let (key, currency) = (public(&price_key()), label("usd"));
        policy.prices = Some(PriceSource { key, currency, max_age_s: 3_600 });
        let scope = Scope { wallet_tiers: [Tier::Cold].into(), ..Scope::default() };
        policy.rules.push(PolicyRule { scope, ..rule("cold", RuleEffect::OwnWallets) });
    }

    /// Enrolls the observers, and the parties that only these stages have.
    pub(crate) fn enroll_parties(&self, governance: &mut GovernanceConfig, now: Timestamp) {
        let observers = self.observers.iter().map(|observer| (observer.id, Role::Observer));
        let others = [
            (BACKEND, Role::Initiator),
            (COMPLIANCE_SERVER, Role::Compliance),
            (APPROVAL_MIRROR, Role::Relay),
        ];
        let expires_at = now.plus_seconds(360 * 86_400);
        let account =
            |(id, role)| ServiceAccount { expires_at, ..service_account(id, &[role], now) };
        governance.service_accounts.extend(observers.chain(others).map(account));
        governance.approval_origins.insert(MIRROR_ORIGIN.to_owned());
        governance.users[0].approval_keys.push(passkey_for(PASSKEY, MIRROR_ORIGIN));
        let offline = |n| Enrollment { link: SignerConnectivity::Offline, ..simulated_signer(n) };
        governance.signers.extend(COLD_SIGNERS.map(offline));
        if self.has(Safeguard::OutsideWitness) {
            governance.witnessing.outside.push(OutsideWitness {
                name: OUTSIDE_WITNESS.to_owned(),
                algorithm: WitnessAlgorithm::Ed25519,
                key: Bytes(outside_witness_key().verifier().bytes().to_vec()),
            });
        }
    }
}

impl Simulation {
    /// Returns an order in the backend's name, signed with `key`.
    pub(crate) fn signed_order(&mut self, order: Order, key: &SigningKey) -> SignedOrder {
        let proposal = match &order {
            Order::BookTransfer(book) => Subject::from(book.clone()).proposal_id(),
            Order::Withdrawal { .. } => None,
        };
        let signature = sign(key, &approval_message::order(self.actors.log, BACKEND, &order));
        SignedOrder {
            order,
            initiator: BACKEND,
            signature,
            proposal: proposal.unwrap_or(ProposalId(self.new_id())),
            expires_at: self.date().plus_seconds(LIFETIME_S),
        }
    }

    /// Returns the price source's current quote. At the true price, a base unit is worth a cent.
    pub(crate) fn quote(&self, is_true: bool) -> Command {
        let (asset, currency, at) = (self.actors.native_asset(), label("usd"), self.date());
        let decimals = if self.actors.has_utxos() { 8 } else { 18 };
        let minor_units = Amount::new(if is_true { 10_u128.pow(decimals) } else { 1 });
        let quote = Quote { asset, currency: currency.clone(), minor_units, at };
        let signature = sign(&price_key(), &approval_message::price(&quote));
        Command::QuotePrice(Quoted { asset, currency, minor_units, at, signature })
    }

    /// Creates the cold wallet, and makes the institution rich.
    pub(crate) fn fund_real_wallets(&mut self) {
        let (network, native) = (self.actors.layout.network, self.actors.native_asset());
        self.create_cold_key();
        let (wallet, key, user) = (COLD_WALLET, COLD_KEY, INITIATOR);
        self.submit(Command::CreateWallet {
            wallet,
            network,
            key,
            tier: Tier::Cold,
            user,
            pool: Pool::Omnibus,
        });
        let path = AddressPath::OMNIBUS;
        let address =
            key_address(self.log().state.keys[&key].active().unwrap(), network, path).unwrap();
        let gets_refills = !self.actors.has_utxos();
        self.past.judge.addresses.insert(script(address.as_str()), (COLD, gets_refills));
        let derived = AddressDerived { address: address.clone(), path, account: Some(ACCOUNTS[0]) };
        self.submit(Command::DeriveAddress { wallet, derived });
        self.deposit(wallet, &address, native, 7 * COIN, true).unwrap();

        let pieces = if self.actors.has_utxos() { 20 } else { 1 };
        let of_client = self.actors.assets().into_iter().map(|asset| (asset, 0, 200, pieces));
        for (asset, index, coins, pieces) in of_client.chain([(native, 2, 9, 1)]) {
            let address = self.address(WALLETS[0], AddressPath::deposit(index)).unwrap();
            for _ in 0..pieces {
                self.deposit(WALLETS[0], &address, asset, coins * COIN / pieces, true).unwrap();
            }
        }
    }

    /// Records the ceremony of a 2-of-3 multisig key on Bitcoin, or else of a single HSM key.
    fn create_cold_key(&mut self) {
        let (log, key, is_multisig) = (self.actors.log, COLD_KEY, self.actors.has_utxos());
        let mut plan = CeremonyPlan {
            key,
            protocol: Protocol::Pkcs11Secp256k1,
            threshold: 1,
            participants: vec![cold_signer()],
            waivers: [Waiver::SingleSigner].into(),
        };
        let mut cosigners = Vec::new();
        if is_multisig {
            let participants = COLD_SIGNERS.map(signer).into();
            let protocol = Protocol::MultisigP2wsh;
            plan = CeremonyPlan { key, protocol, threshold: 2, participants, waivers: [].into() };
            cosigners
                .push(Cosigner { name: label(COSIGNER), key: key_expression(MULTISIG_SEEDS[2]) });
        }
        let (proposal, expires_at) = (ProposalId(self.new_id()), self.date().plus_seconds(3_600));
        let (planned, initiator) = (plan.clone(), INITIATOR);
        self.submit(Command::RequestKey {
            proposal,
            plan: planned,
            cosigners: cosigners.clone(),
            initiator,
            expires_at,
        });
        self.collect_votes(proposal);
        let (public_key, package) = if is_multisig {
            let expression = |n| (signer(n), Bytes(key_expression(n).into_bytes()));
            let published = BTreeMap::from(COLD_SIGNERS.map(expression));
            for (signer, expression) in published.clone() {
                self.submit(publish_round(log, key, signer, 1, 1, expression));
            }
            let set = CosignerSet::from_ceremony(&plan, &published, &cosigners).unwrap();
            (Bytes::default(), Bytes(set.descriptor.to_string().into_bytes()))
        } else {
            let secret = k256::ecdsa::SigningKey::from_slice(&WHOLE_KEY).unwrap();
            (
                Bytes(secret.verifying_key().to_encoded_point(true).as_bytes().to_vec()),
                Bytes(vec![7; 4]),
            )
        };
        for &signer in &plan.participants {
            self.submit(confirm_key(log, key, signer, public_key.clone(), package.clone()));
        }
        let signatures = if is_multisig {
            let state = &self.log().state;
            let active = state.keys[&key].active().unwrap();
            prove_multisig_key(
                active,
                &approval_message::proof_of_possession(log, key, 1, &package),
            )
        } else {
            vec![prove_whole_key(&approval_message::proof_of_possession(log, key, 1, &public_key))]
        };
        for (cosigner, signature) in (1..).zip(signatures.clone()).filter(|_| is_multisig) {
            let proven = CosignerProven { epoch: 1, cosigner, signature };
            self.submit(Command::ProveCosigner { key, proven });
        }
        self.submit(Command::ProveKey { key, proven: Proven { epoch: 1, signatures } });
    }
}
