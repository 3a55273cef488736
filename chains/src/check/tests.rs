//! Tests the checks that signers run before they sign, with the same attacks on every network.
//!
//! [`ApprovedWithdrawal`] is a wallet with one approved withdrawal, described by its *intent*.
//! [`ApprovedWithdrawal::verify_attempt`] plays a possibly compromised server: it records arbitrary
//! bytes as the first *attempt* (one candidate transaction of a transfer), and returns the signers'
//! verdict. Signers must refuse anything but the approved payment, and any attempt that could take
//! effect in addition to an earlier one.
//!
//! A *family* is the implementation that related networks share, such as all EVM chains. The tests
//! of each family reuse this fixture.

mod account_costs;
mod fan_out;
mod limits;
mod outflow;
mod pricing;

use super::{
    CheckedTx, TransferContext, check, check_arrival, check_attempt, check_attempts_expired,
    check_change, check_change_outputs, check_child, check_event, check_leaves_change,
};
use crate::{
    Estimate, FAMILIES, Payer, PlanError, StuckTransfer, TxParams, WalletContext,
    bitcoin::{
        self, Destination, FeeBump, SatPerKvb, SelectionRequest, SpendCondition, cancel, cpfp,
        replace, select,
        tests::{CHANGE, intent, request, sats, utxo},
    },
    cardano, ed25519,
    ethereum::{self, Gas, MIN_GAS, TokenPayment},
    family,
    frost::KeyPath,
    hd::point_at,
    key_address, lightning, solana, starknet, tron,
};
use alloy_consensus::{SignableTransaction, TxEip1559};
use alloy_rlp::Decodable as _;
use k256::ecdsa::{Signature, SigningKey, signature::hazmat::PrehashSigner};
use std::{collections::BTreeMap, fmt::Debug, str::FromStr};
use strongroom_domain::{
    Address, AddressPath, Aggregate as _, Amount, Asset, AssetAmounts, Branch, Bytes, ErrorCode,
    Event, FundsModel, Intent, Network, Pool, Position, Refusal, SignatureKind, Stream, Timestamp,
    Token, Tokens, TransferId, Txid,
    key::{ActiveKey, CeremonyPlan, PossessionStatus, Protocol},
    reasons,
    transfer::{
        AttemptAuthorized, AttemptSigned, Attempts, BatchFormed, BatchWithdrawal, FeeSubsidized,
        InternalRequested, InternalTransfer, ReturnAuthorized, ReturnPurpose, SafeSubmission,
        Transfer, TransferEvent, TransferKind, TransferOrder, TransferRequest,
    },
    wallet::{
        ActiveWallet, Balance, ConflictKey, DerivedAddress, Funds, OutPoint, Reservation, Tier,
        Utxo, UtxoSet,
    },
};
use strongroom_domain_testkit::{TestLedger, names::ETH_WALLET};
use strongroom_testkit::golden::{Golden, is_regenerating};

/// The wallet's secp256k1 public key: the generator (SEC 2, section 2.4.1), so its private key is
/// 1.
const KEY: &str = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798";
const MAX_FEE: u64 = 3_000_000;
/// The approved amount, in base units.
const PAID: u64 = 60_000;

/// The account nonce that the log has reserved for the withdrawal. On networks without nonces, this
/// value selects the fixture's transfer and any other value selects a different transfer.
pub(crate) const NONCE: u64 = 7;
const OTHER_NONCE: u64 = 8;

/// The wallet's Ed25519 public key, from RFC 8032, section 7.1, test 1.
const ED25519_KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";

/// The time at which signers run their checks.
pub(crate) const NOW: Timestamp = Timestamp::from_micros(1_800_000_000_000_000);

/// Returns the same UUID for every ID type, because these tests don't compare IDs.
fn id<T: FromStr<Err: Debug>>() -> T {
    "01890a5d-ac96-774b-bcce-b302099a8057".parse().unwrap()
}

/// A wallet with one approved withdrawal that has no attempt yet. Tests modify the fields to set up
/// a scenario.
pub(crate) struct ApprovedWithdrawal {
    pub(crate) active_wallet: ActiveWallet,
    pub(crate) key: ActiveKey,
    transfer: Transfer,
    pub(crate) intent: Intent,
    pub(crate) tokens: Tokens,
}

fn native(network: Network, units: u64) -> AssetAmounts {
    [(network.native_asset(), sats(units))].into()
}

/// Returns an active key of `protocol`, with [`KEY`] or [`ED25519_KEY`] as its public key.
fn key(protocol: Protocol) -> ActiveKey {
    let participants = Vec::new();
    let plan = CeremonyPlan { key: id(), protocol, threshold: 1, participants, waivers: [].into() };
    let public_key = if protocol == Protocol::FrostEd25519 { ED25519_KEY } else { KEY };
    ActiveKey {
        plan,
        public_key: hex::decode(public_key).unwrap().into(),
        public_package: Bytes::default(),
        epoch: 1,
        participants: BTreeMap::new(),
        former: BTreeMap::new(),
        joiners: BTreeMap::new(),
        last_epoch_allocated: 1,
        change: None,
        backups: BTreeMap::new(),
        drilled: BTreeMap::new(),
        cosigners: Vec::new(),
        expressions: BTreeMap::new(),
        parts: BTreeMap::new(),
        proof: PossessionStatus::Given { epoch: 1 },
        wallets: [id()].into(),
        retired: false,
        proposal: id(),
    }
}

/// Returns a valid address on `network` that doesn't belong to the wallet.
fn third_party(network: Network) -> Address {
    if network.funds() == FundsModel::NodeBalance {
        return third_party(network.native_asset().network());
    }
    if network.signs() == SignatureKind::Ed25519 {
        let key = hex::decode(ED25519_KEY).unwrap().try_into().unwrap();
        let other = ed25519::child(&key, Some(KeyPath { change: 7, index: 7 })).unwrap();
        return crate::address_of(network, &other).unwrap();
    }
    let key = point_at(Protocol::FrostSecp256k1Tr, &hex::decode(KEY).unwrap(), CHANGE).unwrap();
    let other = point_at(Protocol::FrostSecp256k1Tr, &key, CHANGE).unwrap();
    crate::address_of(network, &other).unwrap()
}

/// The UTXOs that are reserved for the withdrawal by default.
fn utxos() -> [Utxo; 1] {
    [utxo(1, 5_000_000)]
}

impl ApprovedWithdrawal {
    /// Creates a hot wallet on `network`, with an approved withdrawal of [`PAID`] to a third party
    /// and funds reserved for it.
    pub(crate) fn on(network: Network) -> Self {
        let deposits =
            |count| (0..count).map(|index| AddressPath { branch: Branch::Deposit, index });
        let (key, paths, funds): (_, Vec<_>, _) = match network.funds() {
            FundsModel::Utxo => {
                let paths = deposits(8).chain([CHANGE, bitcoin::CHANGE]).collect();
                let protocol = match network.signs() {
                    SignatureKind::Taproot => Protocol::FrostSecp256k1Tr,
                    SignatureKind::Ecdsa => Protocol::Dkls23Secp256k1,
                    SignatureKind::Ed25519 => Protocol::FrostEd25519,
                };
                (key(protocol), paths, Funds::Utxos(UtxoSet::default()))
            }
            FundsModel::AccountWithMarker | FundsModel::NodeBalance => {
                let paths = deposits(2).collect();
                (key(Protocol::FrostEd25519), paths, Funds::Balance(Balance::default()))
            }
            FundsModel::AccountWithExpiry => {
                let paths = deposits(2).collect();
                (key(Protocol::Dkls23Secp256k1), paths, Funds::Balance(Balance::default()))
            }
            FundsModel::AccountWithNonce => {
                let paths = deposits(1).collect();
                (key(Protocol::Pkcs11Secp256k1), paths, Funds::Balance(Balance::default()))
            }
        };
        let address = |path| {
            (key_address(&key, network, path).unwrap(), DerivedAddress { path, account: None })
        };
        let addresses = paths.into_iter().map(address).collect();
        let active_wallet = ActiveWallet {
            network,
            key: key.plan.key,
            tier: Tier::Hot,
            addresses,
            funds,
            rotation: None,
            successors: [].into(),
            sibling: None,
            pool: Pool::Omnibus,
        };
        let intent = intent(network, third_party(network), PAID.into(), MAX_FEE.into());
        let transfer = Transfer::default();
        let mut withdrawal =
            Self { active_wallet, key, transfer, intent, tokens: Tokens::default() };
        withdrawal.reserve(&utxos(), NONCE);
        withdrawal.approve();
        withdrawal
    }

    /// Resets the transfer to an approved withdrawal of the current intent, without attempts.
    fn approve(&mut self) {
        let order = TransferOrder {
            initiator: id(),
            is_signed: false,
            client: id(),
            at: NOW,
            proposal: Some(id()),
        };
        let kind = match self.intent.call {
            Some(_) => TransferKind::ContractCall(order),
            None => TransferKind::Withdrawal(order),
        };
        self.transfer = Transfer::Approved(TransferRequest::new(self.intent.clone(), kind).into());
    }

    /// Like [`Self::verify_attempt`], for an internal transfer within the wallet that spends from
    /// `from`.
    pub(crate) fn verify_internal_transfer(
        &mut self,
        from: AddressPath,
        unsigned: Bytes,
    ) -> Result<CheckedTx, Refusal> {
        let to = self.intent.wallet;
        let internal = InternalTransfer {
            from,
            to,
            rotation: None,
            utxos: Vec::new(),
            allows: None,
            submits: None,
        };
        self.transfer = Transfer::default();
        self.record(InternalRequested { intent: self.intent.clone(), internal });
        self.record(self.attempt(unsigned));
        self.check()
    }

    pub(crate) fn request(&self) -> &TransferRequest {
        self.transfer.request().unwrap()
    }

    /// Replaces the withdrawal's reservation: with `utxos` on a UTXO network, and otherwise with
    /// the amount plus the max fee, and `account_nonce` if the network has nonces.
    pub(crate) fn reserve(&mut self, utxos: &[Utxo], account_nonce: u64) {
        let id = self.transfer_id();
        match &mut self.active_wallet.funds {
            Funds::Utxos(utxo_funds) => {
                let reserved = utxos.iter().map(|utxo| (utxo.outpoint.clone(), utxo.clone()));
                utxo_funds.reserved.insert(id, reserved.collect());
            }
            Funds::Balance(balance) => {
                let amounts = native(self.active_wallet.network, PAID + MAX_FEE);
                let from = AddressPath::OMNIBUS;
                let has_nonces = self.active_wallet.network.funds() == FundsModel::AccountWithNonce;
                let account_nonce = has_nonces.then_some(account_nonce);
                let reserved = Reservation { from, account_nonce, own_pays_fee: false, amounts };
                balance.reserved.insert(id, reserved);
            }
        }
    }

    /// Sets the reserved amount of the native asset, on an account-based network.
    pub(crate) fn reserve_native(&mut self, units: u64) {
        let id = self.transfer_id();
        let amounts = native(self.active_wallet.network, units);
        let Funds::Balance(balance) = &mut self.active_wallet.funds else {
            panic!("a wallet with UTXOs")
        };
        balance.reserved.get_mut(&id).unwrap().amounts = amounts;
    }

    fn transfer_id(&self) -> TransferId {
        self.intent.transfer
    }

    /// Applies an event to the transfer without validating it, as a compromised server could.
    fn record(&mut self, event: impl Into<TransferEvent>) {
        self.transfer.evolve(&event.into(), Timestamp::EPOCH).unwrap();
    }

    /// Returns the view of the wallet that a family's methods take.
    pub(crate) fn wallet_context(&self) -> WalletContext<'_> {
        let from = self.transfer.request().map_or(AddressPath::OMNIBUS, TransferRequest::sender);
        let transfer = Some(self.transfer_id());
        let active_wallet = &self.active_wallet;
        let key = &self.key;
        let tokens = &self.tokens;
        let intent = Some(&self.intent);
        let position = Some(Position::START);
        WalletContext {
            active_wallet,
            key,
            tokens,
            from,
            transfer,
            position,
            intent,
            submits: None,
        }
    }

    fn key_at(&self, path: AddressPath) -> Option<SpendCondition> {
        let chain = bitcoin::Chain::for_network(self.active_wallet.network).unwrap();
        SpendCondition::at(chain, self.key.plan.protocol, self.key.public_key.as_slice(), path).ok()
    }

    /// Builds a well-formed unsigned payment of `intent`, which may differ from the approved one.
    /// Pass [`NONCE`] for this transfer, or [`OTHER_NONCE`] for another.
    fn payment(&self, intent: &Intent, utxos: &[Utxo], nonce: u64) -> Bytes {
        let other = "01890a5d-ac96-774b-bcce-b30209900008".parse().unwrap();
        let transfer = if nonce == NONCE { self.transfer_id() } else { other };
        let position = Position::new(if nonce == NONCE { 0 } else { 8 });
        let context = WalletContext { transfer: Some(transfer), position, ..self.wallet_context() };
        match self.active_wallet.network.funds() {
            FundsModel::AccountWithMarker => {
                return solana::tests::unsigned(&context, Some(intent));
            }
            FundsModel::AccountWithExpiry => return tron::tests::unsigned(&context, intent),
            FundsModel::NodeBalance => return lightning::tests::unsigned(&context, intent),
            FundsModel::Utxo | FundsModel::AccountWithNonce => {}
        }
        if let Ok(chain) = bitcoin::Chain::for_network(self.active_wallet.network) {
            return self.spend(chain, intent, utxos).to_bytes();
        }
        if self.active_wallet.network.funds() == FundsModel::Utxo {
            return cardano::tests::unsigned(&self.wallet_context(), utxos, Some(intent));
        }
        if self.active_wallet.network.namespace() == "starknet" {
            return starknet::tests::unsigned(&context, Some(intent), nonce);
        }
        let chain = ethereum::Chain::for_network(self.active_wallet.network).unwrap();
        let gas = Gas { limit: MIN_GAS, max_fee_per_gas: 40, max_priority_fee: 2 };
        let own = key_address(&self.key, self.active_wallet.network, AddressPath::OMNIBUS).unwrap();
        let unsigned = match self.tokens.get(intent.asset) {
            Some(token) => {
                let payment = TokenPayment { from: &own, intent, token };
                ethereum::build_transfer(chain, &payment, nonce, gas)
            }
            None => ethereum::build(chain, intent, nonce, gas),
        };
        unsigned.unwrap().to_bytes()
    }

    /// Adds a token to the policy, and returns its asset.
    pub(crate) fn admit(&mut self, symbol: &str, id: &str) -> Asset {
        let asset = format!("{}/{symbol}", self.active_wallet.network).parse().unwrap();
        let id = id.parse().unwrap();
        let token = Token { id, decimals: 0, min_sweep: sats(1), closed: false };
        self.tokens.0.insert(asset, token);
        asset
    }

    /// Returns an approved withdrawal of item 7804 of an ERC-721 or ERC-1155 collection.
    fn with_item(standard: &str, amount: u64) -> Self {
        let mut withdrawal = Self::on(Network::ETHEREUM_DEV);
        let id = format!("{standard}:0xBC4CA0EdA7647A8aB7C2061c2E118A18a936f13D");
        let bayc = withdrawal.admit("bayc", &id);
        withdrawal.intent.asset = format!("{bayc}#7804").parse().unwrap();
        withdrawal.intent.amount = sats(amount);
        withdrawal
    }

    /// Selects from `utxos` and builds a Bitcoin-family payment of `intent`.
    fn spend(
        &self,
        chain: &'static bitcoin::Chain,
        intent: &Intent,
        utxos: &[Utxo],
    ) -> bitcoin::UnsignedTx {
        let to = Destination::parse(chain, intent.destination.as_str()).unwrap();
        let amount = intent.amount.units().try_into().unwrap();
        let wanted = request(chain, to, amount, utxos);
        let wanted = SelectionRequest { subtract_fee: intent.subtract_fee, ..wanted };
        let plan = select(&wanted).unwrap();
        bitcoin::build(chain, intent, &plan, CHANGE, |path| self.key_at(path)).unwrap()
    }

    /// Returns the event that authorizes `unsigned` as the next attempt. Its fee is the
    /// transaction's decoded cost, or zero if decoding fails.
    fn attempt(&self, unsigned: Bytes) -> AttemptAuthorized {
        let read =
            family(self.active_wallet.network).unwrap().decode(&self.wallet_context(), &unsigned);
        let fee = read.map_or(Amount::ZERO, |decoded| decoded.cost);
        let attempt = self.transfer.attempts().map_or(1, |attempts| attempts.current.attempt + 1);
        AttemptAuthorized { attempt, unsigned, fee, key: self.key.plan.key, signers: Vec::new() }
    }

    pub(crate) fn attempts(&self) -> &Attempts {
        self.transfer.attempts().unwrap()
    }

    /// Runs the signers' checks on the current attempt.
    fn check(&self) -> Result<CheckedTx, Refusal> {
        check(&self.context(), NOW)
    }

    /// Returns the view of the transfer that [`check`] takes.
    fn context(&self) -> TransferContext<'_> {
        let attempts = self.transfer.attempts().unwrap();
        TransferContext { attempts, wallet: self.wallet_context(), receiver: None }
    }

    /// Approves the current intent afresh, records `unsigned` as the first attempt, and runs the
    /// signers' checks on it.
    pub(crate) fn verify_attempt(&mut self, unsigned: Bytes) -> Result<CheckedTx, Refusal> {
        self.approve();
        self.record(self.attempt(unsigned));
        self.check().inspect(|_| self.write_fuzz_seed())
    }

    /// When regenerating fixtures, keeps the current attempt for the fuzz target `attempt`.
    /// Each family gets one seed of each length.
    fn write_fuzz_seed(&self) {
        if !is_regenerating() {
            return;
        }
        let known = (&self.active_wallet, &self.key, &self.tokens, self.attempts(), NOW);
        let unsigned = self.attempts().current.unsigned.as_slice();
        let name = format!("{}-{}", self.active_wallet.network.namespace(), unsigned.len());
        let seed = [serde_json::to_vec(&known).unwrap().as_slice(), b"\n", unsigned].concat();
        Golden::new(format!("tests/fuzz/seeds/attempt-{name}")).record(|| seed);
    }

    /// Like [`Self::verify_attempt`], but the logged fee differs from the transaction's cost by
    /// `fee_offset`.
    fn verify_with_fee_offset(
        &mut self,
        unsigned: Bytes,
        fee_offset: i128,
    ) -> Result<CheckedTx, Refusal> {
        self.approve();
        let attempt = self.attempt(unsigned);
        let fee = Amount::new(attempt.fee.units().checked_add_signed(fee_offset).unwrap());
        self.record(AttemptAuthorized { fee, ..attempt });
        self.check()
    }

    /// Records the current attempt as signed, with an empty transaction and txid.
    fn sign(&mut self) {
        let attempt = self.transfer.attempts().unwrap().current.attempt;
        let raw = Bytes::default();
        let transaction = format!("id{attempt}").into();
        self.record(AttemptSigned { attempt, raw, transaction });
    }

    /// Records a valid Bitcoin-family payment as signed, with its real txid but no signatures, and
    /// returns the transaction.
    fn record_payment(&mut self) -> ::bitcoin::Transaction {
        let payment = self.payment(&self.intent, &utxos(), NONCE);
        self.verify_attempt(payment.clone()).unwrap();
        let signed = ::bitcoin::Psbt::deserialize(payment.as_slice()).unwrap().unsigned_tx;
        let raw = ::bitcoin::consensus::encode::serialize(&signed).into();
        let transaction = signed.compute_txid().to_string().into();
        self.record(AttemptSigned { attempt: 1, raw, transaction });
        signed
    }
}

/// Asserts that the signers refused with `code`.
pub(crate) fn refused(result: Result<CheckedTx, Refusal>, code: ErrorCode) {
    assert_eq!(result.unwrap_err().code, code);
}

#[test]
fn every_network_has_one_family() {
    for network in Network::ALL {
        let families = FAMILIES.iter().filter(|family| family.namespace() == network.namespace());
        assert_eq!(families.count(), 1, "{network}");
        assert_eq!(crate::planner(network).unwrap().namespace(), network.namespace());
    }
}

#[test]
fn an_approved_payment_is_permitted() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let checked = withdrawal.verify_attempt(payment).unwrap();
        assert_eq!((checked.sign.len(), checked.conflict_set.uses.len()), (1, 1), "{network}");
    }
}

/// The log has only the reason, so it must identify the failed check in every family.
#[test]
fn a_refusal_names_the_field_that_differs() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let Intent { asset, amount, destination, .. } = withdrawal.intent.clone();

        withdrawal.intent.amount = sats(1);
        let expected =
            reasons::transaction_amount_mismatch(asset.amount(amount), asset.amount(sats(1)));
        assert_eq!(
            withdrawal.verify_attempt(payment.clone()).unwrap_err().reason,
            expected,
            "{network}"
        );

        let approved: Address = "elsewhere".parse().unwrap();
        let expected = reasons::transaction_destination_mismatch(&destination, &approved);
        withdrawal.intent.destination = approved;
        assert_eq!(withdrawal.verify_attempt(payment).unwrap_err().reason, expected, "{network}");
    }
}

#[test]
fn a_refusal_names_another_asset_or_network() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::POLYGON);
    let native = withdrawal.intent.asset;
    let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    let usdc = withdrawal.admit("usdc", "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359");
    withdrawal.intent.asset = usdc;
    let refusal = withdrawal.verify_attempt(payment.clone()).unwrap_err();
    assert_eq!(refusal.reason, reasons::transaction_asset_mismatch(native, usdc));
    (withdrawal.intent.asset, withdrawal.intent.network) = (native, Network::ETHEREUM);
    let refusal = withdrawal.verify_attempt(payment).unwrap_err();
    assert_eq!(refusal.reason, reasons::transaction_network_mismatch(Network::POLYGON));
}

#[test]
fn a_refusal_distinguishes_a_wrong_nonce_from_a_short_reservation() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::ETHEREUM_DEV);
    let [honest, other] =
        [NONCE, OTHER_NONCE].map(|nonce| withdrawal.payment(&withdrawal.intent, &utxos(), nonce));
    let refusal = withdrawal.verify_attempt(other).unwrap_err();
    assert_eq!(refusal.reason, reasons::transaction_nonce_not_reserved(OTHER_NONCE));
    withdrawal.reserve_native(1);
    let refusal = withdrawal.verify_attempt(honest).unwrap_err();
    assert_eq!(refusal.reason, reasons::transaction_funds_not_reserved());
}

#[test]
fn a_payment_with_subtract_fee_delivers_the_remainder() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        (withdrawal.intent.amount, withdrawal.intent.subtract_fee) = (sats(PAID + MAX_FEE), true);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        assert!(withdrawal.verify_attempt(payment.clone()).is_ok(), "{network}");
        withdrawal.intent.subtract_fee = false;
        refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
    }
}

/// A payment to a contract may need more gas than one to an account.
#[test]
fn a_payment_may_use_as_much_gas_as_its_max_fee_covers() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::ETHEREUM_DEV);
    let chain = ethereum::Chain::for_network(Network::ETHEREUM_DEV).unwrap();
    let uncapped = Intent { max_fee: Amount::new(u128::MAX), ..withdrawal.intent.clone() };
    let pay = |limit| {
        let gas = Gas { limit, max_fee_per_gas: 40, max_priority_fee: 2 };
        ethereum::build(chain, &uncapped, NONCE, gas).unwrap().to_bytes()
    };
    withdrawal.verify_attempt(pay(MAX_FEE / 40)).unwrap();
    refused(withdrawal.verify_attempt(pay(MAX_FEE / 40 + 1)), ErrorCode::SignerIntentMismatch);
}

#[test]
fn only_the_tokens_contract_in_the_policy_can_be_called() {
    for network in Network::ALL.into_iter().filter(|network| network.namespace() == "eip155") {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let usdc = withdrawal.admit("usdc", "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359");
        let other = withdrawal.admit("usdce", "erc20:0x2791Bca1f2de4661ED88A30C99A7a9449Aa84174");
        let native_alone = withdrawal.intent.clone();
        withdrawal.intent.asset = usdc;
        let approved = withdrawal.intent.clone();
        let honest = withdrawal.payment(&approved, &[], NONCE);
        let checked = withdrawal.verify_attempt(honest.clone()).unwrap();
        assert_eq!((checked.sign.len(), checked.conflict_set.uses.len()), (1, 1), "{network}");
        let own = withdrawal.active_wallet.addresses.keys().next().cloned().unwrap();
        for wrong in [
            native_alone,
            Intent { asset: other, ..approved.clone() },
            Intent { amount: sats(PAID + 1), ..approved.clone() },
            Intent { amount: Amount::ZERO, destination: own, ..approved.clone() },
        ] {
            let payment = withdrawal.payment(&wrong, &[], NONCE);
            refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
        }
        // Swap the selector of `transfer` for that of `approve`, which has the same arguments.
        let at = honest.0.windows(4).position(|four| four == [0xa9, 0x05, 0x9c, 0xbb]).unwrap();
        let mut approve = honest.clone();
        approve.0[at..at + 4].copy_from_slice(&[0x09, 0x5e, 0xa7, 0xb3]);
        refused(withdrawal.verify_attempt(approve), ErrorCode::SignerIntentMismatch);
        withdrawal.intent.subtract_fee = true;
        refused(withdrawal.verify_attempt(honest.clone()), ErrorCode::AmountInvalid);
        withdrawal.intent.subtract_fee = false;
        withdrawal.tokens = Tokens::default();
        refused(withdrawal.verify_attempt(honest), ErrorCode::SignerIntentMismatch);
    }
}

/// Many contracts have the same address on several networks, so the chain ID must be checked too.
#[test]
fn a_token_payment_is_valid_only_on_its_own_network() {
    let on = |network| {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let id = "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359";
        withdrawal.intent.asset = withdrawal.admit("usdc", id);
        withdrawal
    };
    let polygon = on(Network::POLYGON);
    let payment = polygon.payment(&polygon.intent, &[], NONCE);
    for network in Network::ALL.into_iter().filter(|network| network.namespace() == "eip155") {
        let result = on(network).verify_attempt(payment.clone());
        assert_eq!(result.is_ok(), network == Network::POLYGON, "{network}");
    }
}

/// Returns the EIP-1559 transaction `honest` with its call data replaced.
fn with_call_data(honest: &Bytes, data: Vec<u8>) -> Bytes {
    let mut payment = TxEip1559::decode(&mut &honest.0[1..]).unwrap();
    payment.input = data.into();
    payment.encoded_for_signing().into()
}

#[test]
fn an_item_is_paid_only_by_the_approved_safe_transfer() {
    for (standard, amount) in [("erc721", 1), ("erc1155", 5)] {
        let mut withdrawal = ApprovedWithdrawal::with_item(standard, amount);
        let others = format!("{standard}:0x2791Bca1f2de4661ED88A30C99A7a9449Aa84174");
        let others = withdrawal.admit("apes", &others);
        let approved = withdrawal.intent.clone();
        let own = withdrawal.active_wallet.addresses.keys().next();
        let own = own.cloned().unwrap();
        let honest = withdrawal.payment(&approved, &[], NONCE);
        withdrawal.verify_attempt(honest.clone()).unwrap();
        let asset = |text: String| text.parse::<Asset>().unwrap();
        for wrong in [
            Intent {
                asset: asset(format!("{}#7805", approved.asset.without_item())),
                ..approved.clone()
            },
            Intent { asset: asset(format!("{others}#7804")), ..approved.clone() },
            Intent { destination: own, ..approved.clone() },
        ] {
            let payment = withdrawal.payment(&wrong, &[], NONCE);
            refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
        }
        let input = TxEip1559::decode(&mut &honest.0[1..]).unwrap().input.to_vec();
        let arguments: Vec<&[u8]> = input[4..].chunks(32).collect();
        let [from, to, item] = [0, 1, 2].map(|number| arguments[number]);
        let call = |function: u32, arguments: &[&[u8]]| {
            [function.to_be_bytes().as_slice(), &arguments.concat()].concat()
        };
        let number = |number: u8| [[0; 31].as_slice(), &[number]].concat();
        let nothing = number(0);
        let number_one = number(1);
        let four_words = number(128);
        let mut dirty_address_padding = input.clone();
        dirty_address_padding[4] = 1;
        for (what, data) in [
            ("transferFrom", call(0x23b8_72dd, &[from, to, item])),
            ("approve", call(0x095e_a7b3, &[to, item])),
            ("setApprovalForAll", call(0xa22c_b465, &[to, &number_one])),
            // The overload of ERC-721's `safeTransferFrom` that takes data.
            ("with data", call(0xb88d_4fde, &[from, to, item, &four_words, &nothing])),
            ("with a byte of data", [&input[..input.len() - 1], &[1], &[0xff; 32]].concat()),
            ("another's item", [&input[..4], to, &input[36..]].concat()),
            ("longer", [input.as_slice(), &[0]].concat()),
            ("a second encoding", dirty_address_padding),
        ] {
            let result = withdrawal.verify_attempt(with_call_data(&honest, data));
            assert_eq!(
                result.unwrap_err().code,
                ErrorCode::SignerIntentMismatch,
                "{standard}: {what}"
            );
        }
    }
}

#[test]
fn an_internal_transfer_must_pay_the_key_of_the_receiving_wallet() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        withdrawal.verify_attempt(payment).unwrap();
        // A forged log claims that the third party's address belongs to the receiving wallet.
        let mut active_wallet = withdrawal.active_wallet.clone();
        let to = withdrawal.intent.destination.clone();
        let path = AddressPath { branch: Branch::Deposit, index: 0 };
        active_wallet.addresses.insert(to, DerivedAddress { path, account: None });
        let receiver =
            Some(WalletContext { active_wallet: &active_wallet, ..withdrawal.wallet_context() });
        let attempts = withdrawal.transfer.attempts().unwrap();
        let context = TransferContext { attempts, wallet: withdrawal.wallet_context(), receiver };
        refused(check(&context, NOW), ErrorCode::SignerAddress);
    }
}

/// A corrupted transaction is either refused, or still makes the same payment from the same funds.
#[test]
#[ignore = "exhaustive"]
fn a_changed_byte_never_changes_the_payment_unnoticed() {
    let items =
        [ApprovedWithdrawal::with_item("erc721", 1), ApprovedWithdrawal::with_item("erc1155", 5)];
    for mut withdrawal in Network::ALL.map(ApprovedWithdrawal::on).into_iter().chain(items) {
        let network = withdrawal.active_wallet.network;
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let family = family(network).unwrap();
        let honest = family.decode(&withdrawal.wallet_context(), &payment).unwrap();
        for at in 0..payment.0.len() {
            for flipped in [0x01, 0x80, 0xff] {
                let mut changed = payment.clone();
                changed.0[at] ^= flipped;
                if withdrawal.verify_attempt(changed.clone()).is_ok() {
                    let decoded = family.decode(&withdrawal.wallet_context(), &changed).unwrap();
                    assert_eq!(decoded.payments, honest.payments, "{network}, byte {at}");
                    // Where only expiry separates attempts, a transaction's conflict key is
                    // specific to that transaction, so it may change.
                    let relies_on_expiry = network.funds() == FundsModel::AccountWithExpiry;
                    assert!(
                        relies_on_expiry || decoded.takes.keys().eq(honest.takes.keys()),
                        "{network}"
                    );
                }
            }
            let cut = Bytes(payment.0[..at].to_vec());
            refused(withdrawal.verify_attempt(cut), ErrorCode::SignerIntentMismatch);
        }
        let mut longer = payment.clone();
        longer.0.push(0);
        refused(withdrawal.verify_attempt(longer), ErrorCode::SignerIntentMismatch);
    }
}

#[test]
fn a_payment_that_differs_from_what_was_approved_is_refused() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let approved = withdrawal.intent.clone();
        let own = key_address(
            &withdrawal.key,
            network,
            AddressPath { branch: Branch::Deposit, index: 0 },
        );
        for wrong in [
            Intent { destination: own.unwrap(), ..approved.clone() },
            Intent { amount: sats(PAID + 1), ..approved.clone() },
            Intent { amount: sats(PAID - 1), ..approved.clone() },
        ] {
            let payment = withdrawal.payment(&wrong, &utxos(), NONCE);
            refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
        }
        // The logged fee differs from the transaction's.
        let payment = withdrawal.payment(&approved, &utxos(), NONCE);
        refused(
            withdrawal.verify_with_fee_offset(payment.clone(), -1),
            ErrorCode::SignerIntentMismatch,
        );
        if network.caps_costs() {
            refused(
                withdrawal.verify_with_fee_offset(payment.clone(), 1),
                ErrorCode::SignerIntentMismatch,
            );
        }
        // The fee is above the approved max fee.
        withdrawal.intent.max_fee = Amount::new(1);
        refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
    }
}

/// Optimism also charges an L1 data fee, which no transaction field limits. Only on such networks
/// may the logged fee exceed the transaction's own, and never the max fee.
#[test]
fn a_higher_fee_is_logged_only_on_networks_with_other_costs() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let cost = withdrawal.attempt(payment.clone()).fee.units();
        let room = i128::from(MAX_FEE) - i128::try_from(cost).unwrap();
        assert_eq!(
            withdrawal.verify_with_fee_offset(payment.clone(), room).is_ok(),
            !network.caps_costs()
        );
        refused(
            withdrawal.verify_with_fee_offset(payment, room + 1),
            ErrorCode::SignerIntentMismatch,
        );
    }
}

/// Otherwise a compromised server could evade policy rules that compare addresses as strings.
#[test]
fn a_non_canonical_destination_is_refused() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let other = withdrawal.intent.destination.as_str().to_uppercase().replace("0X", "0x");
        withdrawal.intent.destination = other.parse().unwrap();
        refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
    }
}

#[test]
fn a_payment_from_unreserved_funds_is_refused() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &[utxo(2, 5_000_000)], OTHER_NONCE);
        refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
        // The UTXO's amount differs from the logged one, or the account's reservation doesn't cover
        // the payment and its fee.
        let honest = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        withdrawal.reserve(&[utxo(1, 5_000_001)], NONCE);
        if let Funds::Balance(balance) = &mut withdrawal.active_wallet.funds {
            let id = withdrawal.intent.transfer;
            let reserved = balance.reserved.get_mut(&id).unwrap();
            reserved.amounts = native(network, PAID);
        }
        refused(withdrawal.verify_attempt(honest), ErrorCode::SignerIntentMismatch);
    }
}

#[test]
fn a_payment_on_another_network_is_refused() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        // Skip networks whose transactions don't name their network. There, the UTXOs or a recent
        // block hash bind a transaction to its chain.
        let is_alike = |other: &Network| {
            other.funds() == network.funds() && network.funds() != FundsModel::AccountWithNonce
        };
        let others = Network::ALL.into_iter().filter(|other| *other != network);
        for other in others.filter(|other| !is_alike(other)) {
            let other_withdrawal = ApprovedWithdrawal::on(other);
            let payment = other_withdrawal.payment(&other_withdrawal.intent, &utxos(), NONCE);
            refused(withdrawal.verify_attempt(payment), ErrorCode::SignerIntentMismatch);
        }
    }
}

/// A forged log lists a third party's address as the wallet's change address. Signers derive
/// addresses from the key, so a transaction to it is still a payment, and never a cancellation.
#[test]
fn an_address_not_derived_from_the_wallets_key_is_external() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let derived = DerivedAddress { path: CHANGE, account: None };
        withdrawal.active_wallet.addresses.insert(third_party(network), derived);
        assert!(withdrawal.verify_attempt(payment).is_ok(), "it still counts as a payment");
        let nothing = Intent { amount: Amount::ZERO, ..withdrawal.intent.clone() };
        if network.funds() == FundsModel::AccountWithNonce {
            let unsigned = withdrawal.payment(&nothing, &utxos(), NONCE);
            withdrawal.approve();
            let attempt = withdrawal.attempt(unsigned);
            withdrawal.record(AttemptAuthorized { attempt: 1, ..attempt.clone() });
            let returns = ReturnPurpose::Cancellation;
            let attempt = AttemptAuthorized { attempt: 2, ..attempt };
            withdrawal.record(ReturnAuthorized { returns, attempt });
            refused(withdrawal.check(), ErrorCode::SignerIntentMismatch);
        }
    }
}

/// An EVM transaction doesn't contain its sender, which is recovered from the signature. So the
/// derivation path alone determines which address pays.
#[test]
fn a_payment_from_a_client_address_is_signed_by_its_key() {
    let network = Network::ETHEREUM_DEV;
    let mut withdrawal = ApprovedWithdrawal::on(network);
    withdrawal.key = key(Protocol::Dkls23Secp256k1);
    let client = AddressPath::deposit(1);
    let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    let own = withdrawal.verify_attempt(payment.clone()).unwrap();
    let hash = own.sign[0].hash().unwrap();
    assert_eq!(own.sign[0].path, None);
    withdrawal.context().assemble(&[sign(hash)]).unwrap();
    let clients = withdrawal.verify_internal_transfer(client, payment).unwrap();
    assert_eq!(clients.sign[0].path, Some(client.into()));
    assert!(
        withdrawal.context().assemble(&[sign(hash)]).is_err(),
        "the root key must not sign for a deposit address"
    );
}

#[test]
fn a_consolidation_returns_everything_to_the_wallet() {
    let network = Network::LITECOIN_REGTEST;
    let mut withdrawal = ApprovedWithdrawal::on(network);
    let honest = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    let destination = key_address(&withdrawal.key, network, CHANGE).unwrap();
    let amount = sats(5_000_000);
    withdrawal.intent =
        Intent { destination, amount, subtract_fee: true, ..withdrawal.intent.clone() };
    let consolidation = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    assert!(
        withdrawal.verify_internal_transfer(AddressPath::OMNIBUS, consolidation.clone()).is_ok()
    );
    refused(
        withdrawal.verify_internal_transfer(AddressPath::OMNIBUS, honest),
        ErrorCode::SignerIntentMismatch,
    );
    refused(withdrawal.verify_attempt(consolidation), ErrorCode::SignerIntentMismatch);
}

/// If two attempts of one transfer don't conflict, both could confirm and pay twice.
#[test]
fn an_attempt_that_does_not_conflict_with_a_signed_one_is_refused() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let first = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        withdrawal.verify_attempt(first).unwrap();
        withdrawal.sign();
        // A corrupt or forged log reserves other funds for the same transfer.
        let others = [utxo(2, 5_000_000)];
        withdrawal.reserve(&others, OTHER_NONCE);
        let second = withdrawal.payment(&withdrawal.intent, &others, OTHER_NONCE);
        let attempt = withdrawal.attempt(second);
        withdrawal.record(attempt);
        let code = match network.funds() {
            // On Cardano, the first attempt's inputs are known only from the reservation, which was
            // just replaced.
            FundsModel::Utxo if network.has_tokens() => ErrorCode::SignerIntentMismatch,
            FundsModel::Utxo | FundsModel::AccountWithNonce => ErrorCode::SignerAttemptConflict,
            // The transaction is bound to another transfer.
            FundsModel::AccountWithMarker
            | FundsModel::AccountWithExpiry
            | FundsModel::NodeBalance => ErrorCode::SignerIntentMismatch,
        };
        refused(withdrawal.check(), code);
    }
}

/// Tron transactions never conflict with each other, and the server could conceal that an attempt
/// was signed. So only the expiry of every earlier attempt, plus a margin, prevents a double
/// payment.
#[test]
fn an_attempt_waits_until_all_earlier_ones_have_expired() {
    let hours = |count: u64| NOW.plus_seconds(3_600 * count);
    let pay = |withdrawal: &ApprovedWithdrawal, count| {
        tron::tests::until(&withdrawal.wallet_context(), &withdrawal.intent, hours(count))
    };
    for is_signed in [false, true] {
        let mut withdrawal = ApprovedWithdrawal::on(Network::TRON_NILE);
        let first = pay(&withdrawal, 1);
        withdrawal.verify_attempt(first).unwrap();
        assert_eq!(withdrawal.context().next_at(), Ok(Some(hours(1).plus_seconds(600))));
        if is_signed {
            withdrawal.sign();
        }
        let second = withdrawal.attempt(pay(&withdrawal, 5));
        withdrawal.record(second);
        let after = |seconds| {
            let result = check(&withdrawal.context(), hours(1).plus_seconds(seconds));
            result.map(drop).map_err(|refusal| refusal.code)
        };
        assert_eq!([after(599), after(600)], [Err(ErrorCode::TimeLock), Ok(())]);
        // An attempt that expires sooner doesn't shorten the wait.
        withdrawal.record(withdrawal.attempt(pay(&withdrawal, 2)));
        assert_eq!(withdrawal.context().next_at(), Ok(Some(hours(5).plus_seconds(600))));
    }
    // A transaction may be valid for at most 24 hours.
    let mut withdrawal = ApprovedWithdrawal::on(Network::TRON_NILE);
    let day = pay(&withdrawal, 24);
    let longer = pay(&withdrawal, 25);
    withdrawal.verify_attempt(day).unwrap();
    refused(withdrawal.verify_attempt(longer), ErrorCode::SignerIntentMismatch);
}

/// A compromised server authorizes an attempt that is never signed. Either the log refuses it, or an
/// honest server can still pay.
#[test]
fn no_unsigned_attempt_strands_a_transfer() {
    for network in Network::ALL {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let honest = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        withdrawal.record(withdrawal.attempt(vec![0].into()));
        if network.funds().counts_unsigned_attempts() {
            assert!(withdrawal.context().check_bounded(NOW).is_err(), "{network}");
            assert_eq!(withdrawal.context().replaceable(NOW).as_ref(), Ok(withdrawal.attempts()));
            withdrawal.verify_attempt(honest).unwrap();
            assert_eq!(withdrawal.context().check_bounded(NOW), Ok(()), "{network}");
            let must_wait = withdrawal.context().next_at().unwrap().is_some();
            assert_eq!(must_wait, network.funds() == FundsModel::AccountWithExpiry, "{network}");
        } else {
            assert!(withdrawal.context().replaceable(NOW).is_err(), "{network}");
            withdrawal.record(withdrawal.attempt(honest.clone()));
            assert_eq!(withdrawal.check().map(drop), Ok(()), "{network}");
            let other = withdrawal.payment(&withdrawal.intent, &[utxo(2, 5_000_000)], OTHER_NONCE);
            for unsignable in [vec![0].into(), other] {
                withdrawal.record(withdrawal.attempt(unsignable));
                assert_eq!(withdrawal.context().next_at(), Ok(None), "{network}");
                let base = withdrawal.context().replaceable(NOW).unwrap();
                assert_eq!(base.current.unsigned, honest, "{network}");
            }
        }
    }
}

/// It can still confirm, so a replacement must outbid it.
#[test]
fn a_signed_attempt_is_replaced_even_if_signers_would_now_refuse_it() {
    let mut withdrawal = signed_on_litecoin(5_000_000);
    withdrawal.reserve(&[utxo(2, 5_000_000)], NONCE);
    withdrawal.record(withdrawal.attempt(vec![0].into()));
    assert_eq!(withdrawal.context().replaceable(NOW).unwrap().current.attempt, 1);
}

#[test]
fn the_log_refuses_an_attempt_whose_expiry_or_fee_would_block_later_ones() {
    let bounded = |withdrawal: &ApprovedWithdrawal| {
        withdrawal.context().check_bounded(NOW).map_err(|refusal| refusal.reason.code().to_owned())
    };
    let mut tron = ApprovedWithdrawal::on(Network::TRON_NILE);
    let far = tron::tests::until(&tron.wallet_context(), &tron.intent, NOW.plus_seconds(90_000));
    tron.record(tron.attempt(far));
    assert_eq!(bounded(&tron).unwrap_err(), "transaction_expiry_too_late");
    let asset = tron.admit("usdt", "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t");
    let decoy = tron.payment(&Intent { asset, ..tron.intent.clone() }, &utxos(), NONCE);
    tron.record(tron.attempt(decoy));
    assert_eq!(bounded(&tron).unwrap_err(), "transaction_asset_mismatch");

    let mut solana = ApprovedWithdrawal::on(Network::SOLANA);
    let mut payment = solana.payment(&solana.intent, &utxos(), NONCE);
    solana.record(AttemptAuthorized { fee: Amount::ZERO, ..solana.attempt(payment.clone()) });
    assert_eq!(bounded(&solana).unwrap_err(), "transaction_fee_mismatch");

    // Each attempt fits the max fee, but the first may have cost its fee too.
    solana.intent.max_fee = solana.attempt(payment.clone()).fee;
    solana.verify_attempt(payment.clone()).unwrap();
    let block_hash = payment.0.windows(32).position(|hash| hash == [9; 32]).unwrap();
    payment.0[block_hash] = 8;
    solana.record(solana.attempt(payment));
    assert_eq!(bounded(&solana).unwrap_err(), "transaction_above_max_fee");
}

/// This is the check of a signer's journal, which needs no log that shows the first attempt.
#[test]
fn a_cold_wallets_attempt_on_tron_excludes_any_other_whatever_the_clock_shows() {
    for (tier, expected) in
        [(Tier::Warm, Ok(())), (Tier::Cold, Err(ErrorCode::SignerAttemptConflict))]
    {
        let [first, second] = [NOW, NOW.plus_seconds(7 * 86_400)].map(|now| {
            let mut withdrawal = ApprovedWithdrawal::on(Network::TRON_NILE);
            withdrawal.active_wallet.tier = tier;
            let expires = now.plus_seconds(3_600);
            let context = withdrawal.wallet_context();
            let attempt =
                withdrawal.attempt(tron::tests::until(&context, &withdrawal.intent, expires));
            withdrawal.record(attempt);
            (check(&withdrawal.context(), now).unwrap().conflict_set, now)
        });
        let result = second.0.check_excludes(1, &first.0, second.1);
        assert_eq!(result.map_err(|refusal| refusal.code), expected, "{tier:?}");
    }
}

/// On Solana and Tron, a failed transaction costs its fee without invalidating the next attempt.
/// Without a shared limit, a compromised server could burn funds on one failure after another.
#[test]
fn attempts_that_can_each_cost_their_fee_share_the_max_fee() {
    let later = NOW.plus_seconds(7_200);
    for network in [Network::SOLANA, Network::TRON_NILE] {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        if network == Network::TRON_NILE {
            withdrawal.intent.asset =
                withdrawal.admit("usdt", "trc20:TR7NHqjeKQxGTCi8q8ZY4pL8otSzgjLj6t");
        }
        let first = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let second = if network == Network::TRON_NILE {
            tron::tests::until(&withdrawal.wallet_context(), &withdrawal.intent, later)
        } else {
            // Change the recent block hash.
            let at = first.0.windows(32).position(|hash| hash == [9; 32]).unwrap();
            let mut second = first.clone();
            second.0[at] = 8;
            second
        };
        let decoded =
            family(network).unwrap().decode(&withdrawal.wallet_context(), &first).unwrap();
        assert!(!decoded.lost_if_failed.is_zero(), "{network}");
        let total_cost = decoded.cost.checked_add(decoded.lost_if_failed).unwrap();
        for (max_fee, is_allowed) in
            [(total_cost, true), (Amount::new(total_cost.units() - 1), false)]
        {
            withdrawal.intent.max_fee = max_fee;
            withdrawal.verify_attempt(first.clone()).unwrap();
            withdrawal.sign();
            let attempt = withdrawal.attempt(second.clone());
            withdrawal.record(attempt);
            assert_eq!(check(&withdrawal.context(), later).is_ok(), is_allowed, "{network}");
        }
    }
}

#[test]
fn a_cancellation_must_return_everything() {
    // Skip the networks that have no cancellation transaction.
    let expires = |network: &Network| {
        matches!(network.funds(), FundsModel::AccountWithExpiry | FundsModel::NodeBalance)
    };
    for network in Network::ALL.into_iter().filter(|network| !expires(network)) {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        withdrawal.verify_attempt(payment.clone()).unwrap();
        let unsigned = if let Ok(chain) = bitcoin::Chain::for_network(network) {
            let bump = FeeBump { rate: SatPerKvb(9_000), max_fee: sats(MAX_FEE), replaced: None };
            let key = |path| withdrawal.key_at(path);
            cancel(chain, &utxos(), CHANGE, key, bump).unwrap().to_bytes()
        } else if network.funds() == FundsModel::Utxo {
            cardano::tests::unsigned(&withdrawal.wallet_context(), &utxos(), None)
        } else if network.funds() == FundsModel::AccountWithMarker {
            solana::tests::unsigned(&withdrawal.wallet_context(), None)
        } else if network.namespace() == "starknet" {
            starknet::tests::unsigned(&withdrawal.wallet_context(), None, NONCE)
        } else {
            let (own, _) = withdrawal.active_wallet.addresses.first_key_value().unwrap();
            let gas = Gas { limit: MIN_GAS, max_fee_per_gas: 45, max_priority_fee: 3 };
            let chain = ethereum::Chain::for_network(network).unwrap();
            ethereum::cancel(chain, own, NONCE, gas).unwrap().to_bytes()
        };
        let cancellation = withdrawal.attempt(unsigned);
        let before = withdrawal.transfer.clone();
        let returns = ReturnPurpose::Cancellation;
        withdrawal.record(ReturnAuthorized { returns, attempt: cancellation.clone() });
        assert!(withdrawal.check().is_ok(), "{network}");
        // A cancellation is not the approved payment, and a payment is not a cancellation.
        withdrawal.transfer = before.clone();
        withdrawal.record(cancellation);
        refused(withdrawal.check(), ErrorCode::SignerIntentMismatch);
        withdrawal.transfer = before;
        let attempt = withdrawal.attempt(payment);
        withdrawal.record(ReturnAuthorized { returns, attempt });
        refused(withdrawal.check(), ErrorCode::SignerIntentMismatch);
    }
}

/// On Arbitrum, gas above 21,000 pays for L1 data.
#[test]
fn repeated_fee_bumps_add_the_l1_gas_only_once() {
    let network = Network::ARBITRUM;
    let mut withdrawal = ApprovedWithdrawal::on(network);
    let mut unsigned = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    let tx_params = TxParams::new(&ethereum::EthereumTxParams {
        next_base_fee: 1,
        priority_fee: 1,
        gas: 22_000,
        other_costs: 0,
    });
    withdrawal.approve();
    for _ in 0..3 {
        withdrawal.record(withdrawal.attempt(unsigned));
        withdrawal.sign();
        let stuck = StuckTransfer {
            attempts: withdrawal.attempts(),
            returns: None,
            max_fee: sats(MAX_FEE),
        };
        let planner = crate::planner(network).unwrap();
        unsigned =
            planner.replace(&withdrawal.wallet_context(), &stuck, &tx_params).unwrap().unsigned;
        let chain = ethereum::Chain::for_network(network).unwrap();
        let bump = ethereum::UnsignedTx::parse(chain, unsigned.as_slice()).unwrap();
        assert_eq!(bump.gas().limit, 27_500);
    }
}

/// Bitcoin Cash supports neither RBF nor CPFP: nodes don't replace transactions, and miners
/// consider only each transaction's own fee.
#[test]
fn without_fee_bumps_only_a_cancellation_can_follow_a_payment() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::BITCOIN_CASH);
    let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
    withdrawal.verify_attempt(payment).unwrap();
    withdrawal.sign();
    let planner = crate::planner(Network::BITCOIN_CASH).unwrap();
    let tx_params =
        TxParams::new(&bitcoin::BitcoinTxParams { per_kvb: 9_000, floor_per_kvb: 1_000 });
    let next = |returns| {
        let attempts = withdrawal.transfer.attempts().unwrap();
        planner.replace(
            &withdrawal.wallet_context(),
            &StuckTransfer { attempts, returns, max_fee: sats(MAX_FEE) },
            &tx_params,
        )
    };
    for fee_bump in [None, Some(ReturnPurpose::Cpfp { parent: 1 })] {
        assert!(matches!(next(fee_bump), Err(PlanError::NotYet(_))), "{fee_bump:?}");
    }
    let cancellation = next(Some(ReturnPurpose::Cancellation)).unwrap();
    let decoded = planner.decode(&withdrawal.wallet_context(), &cancellation.unsigned).unwrap();
    assert!(decoded.payments.is_empty());
}

/// A *subsidy* is the part of a stuck transfer's fee above its max fee, which the institution pays
/// from its gas station. With `subtract_fee`, the destination still receives the amount less the
/// approved max fee.
#[test]
fn a_subsidy_lets_a_replacement_cost_more_than_the_max_fee() {
    let gas = ethereum::EthereumTxParams {
        next_base_fee: 100,
        priority_fee: 3,
        gas: MIN_GAS,
        other_costs: 0,
    };
    let prices = crate::starknet::StarknetTxParams { l1_gas: 50, l2_gas: 100, l1_data_gas: 1 };
    let markets = [
        (Network::ETHEREUM_DEV, TxParams::new(&gas), MAX_FEE),
        (Network::STARKNET, TxParams::new(&prices), 2_000 * MAX_FEE),
    ];
    let cancellation = Some(ReturnPurpose::Cancellation);
    for (network, tx_params, max_fee) in markets {
        for (returns, subtract_fee) in [(None, false), (None, true), (cancellation, false)] {
            let mut withdrawal = ApprovedWithdrawal::on(network);
            withdrawal.reserve_native(5 * max_fee);
            withdrawal.intent.max_fee = sats(max_fee);
            withdrawal.intent.amount = sats(2 * max_fee);
            withdrawal.intent.subtract_fee = subtract_fee;
            let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
            withdrawal.verify_attempt(payment).unwrap();
            let attempts = withdrawal.attempts();
            let stuck = StuckTransfer { attempts, returns, max_fee: sats(3 * max_fee) };
            let planner = crate::planner(network).unwrap();
            let next = planner.replace(&withdrawal.wallet_context(), &stuck, &tx_params).unwrap();
            let decoded = planner.decode(&withdrawal.wallet_context(), &next.unsigned).unwrap();
            let arrives = sats(if subtract_fee { max_fee } else { 2 * max_fee });
            assert!(decoded.payments.iter().all(|payment| payment.amount == arrives), "{network}");
            let attempt = withdrawal.attempt(next.unsigned);
            match returns {
                Some(returns) => withdrawal.record(ReturnAuthorized { returns, attempt }),
                None => withdrawal.record(attempt),
            }
            let total = next.fee.saturating_sub(sats(max_fee));
            let amount = total.saturating_sub(sats(1));
            withdrawal.record(FeeSubsidized { account: id(), amount, total: amount });
            assert_eq!(withdrawal.check().unwrap_err().reason.code(), "transaction_above_max_fee");
            withdrawal.record(FeeSubsidized { account: id(), amount: sats(1), total });
            withdrawal.check().unwrap();
        }
    }
}

/// A CPFP child and its parent also share the max fee.
#[test]
fn a_cpfp_child_spends_only_the_change_of_its_parent() {
    let network = Network::LITECOIN_REGTEST;
    let chain = bitcoin::Chain::for_network(network).unwrap();
    let mut withdrawal = ApprovedWithdrawal::on(network);
    let first = withdrawal.spend(chain, &withdrawal.intent, &utxos());
    withdrawal.verify_attempt(first.to_bytes()).unwrap();
    withdrawal.sign();
    let bump = FeeBump { rate: SatPerKvb(9_000), max_fee: sats(MAX_FEE), replaced: None };
    let cpfp_of = |withdrawal: &ApprovedWithdrawal, parent: &bitcoin::UnsignedTx, bump| {
        cpfp(
            std::slice::from_ref(parent),
            &|a| withdrawal.wallet_context().path_of(a),
            CHANGE,
            |path| withdrawal.key_at(path),
            bump,
        )
        .unwrap()
    };
    let first_child = cpfp_of(&withdrawal, &first, bump);
    let verify_cpfp = |withdrawal: &mut ApprovedWithdrawal,
                       parent,
                       unsigned: &bitcoin::UnsignedTx| {
        let before = withdrawal.transfer.clone();
        let attempt = withdrawal.attempt(unsigned.to_bytes());
        withdrawal.record(ReturnAuthorized { returns: ReturnPurpose::Cpfp { parent }, attempt });
        let result = withdrawal.check();
        let after = std::mem::replace(&mut withdrawal.transfer, before);
        (result, after)
    };
    let (result, after) = verify_cpfp(&mut withdrawal, 1, &first_child);
    let uses = result.unwrap().conflict_set.uses;
    assert!(
        uses.iter().eq(&withdrawal.conflict_keys(&first)),
        "a child's conflict set is its parent's UTXOs"
    );
    // The child is attempt 2 itself, which is not a valid parent.
    refused(verify_cpfp(&mut withdrawal, 2, &first_child).0, ErrorCode::SignerIntentMismatch);
    withdrawal.transfer = after;
    // A payment from other UTXOs conflicts with neither the first attempt nor its child.
    let reserved = withdrawal.active_wallet.clone();
    let others = [utxo(2, 5_000_000)];
    withdrawal.reserve(&others, 0);
    let before = withdrawal.transfer.clone();
    let another = withdrawal.spend(chain, &withdrawal.intent, &others);
    let attempt = withdrawal.attempt(another.to_bytes());
    withdrawal.record(attempt);
    refused(withdrawal.check(), ErrorCode::SignerAttemptConflict);
    (withdrawal.transfer, withdrawal.active_wallet) = (before, reserved);
    // A second child of the same parent is allowed, as is a child of a replacement.
    let higher = FeeBump { replaced: Some(first_child.fee().unwrap()), ..bump };
    let second_child = cpfp_of(&withdrawal, &first, higher);
    assert!(verify_cpfp(&mut withdrawal, 1, &second_child).0.is_ok());
    let replacement_bump =
        FeeBump { rate: SatPerKvb(20_000), max_fee: sats(MAX_FEE), replaced: first.fee().ok() };
    let second =
        replace(&first, &|a| withdrawal.wallet_context().path_of(a), false, replacement_bump)
            .unwrap();
    let attempt = withdrawal.attempt(second.to_bytes());
    withdrawal.record(attempt);
    assert!(
        withdrawal.check().is_ok(),
        "a replacement conflicts with the first attempt and its child"
    );
    let number = withdrawal.transfer.attempts().unwrap().current.attempt;
    withdrawal.sign();
    let of_second = cpfp_of(&withdrawal, &second, higher);
    assert!(verify_cpfp(&mut withdrawal, number, &of_second).0.is_ok());
    refused(verify_cpfp(&mut withdrawal, 1, &of_second).0, ErrorCode::SignerIntentMismatch);
    // The fees of child and parent together exceed the max fee.
    let Transfer::Signed(attempts) = &mut withdrawal.transfer else { panic!("not signed") };
    attempts.request.intent.max_fee = second.fee().unwrap();
    refused(verify_cpfp(&mut withdrawal, number, &of_second).0, ErrorCode::SignerIntentMismatch);
}

/// Otherwise a compromised server could keep the parent from ever being confirmed.
#[test]
fn a_child_can_be_authorized_only_if_the_planner_can_build_one() {
    let signed = |network| {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        withdrawal.verify_attempt(payment).unwrap();
        withdrawal.sign();
        withdrawal
    };
    let is_allowed =
        |withdrawal: &ApprovedWithdrawal, fee| check_child(&withdrawal.context(), 1, fee).is_ok();
    for network in [Network::BITCOIN_CASH, Network::CARDANO] {
        assert!(!is_allowed(&signed(network), sats(300_000)), "{network}");
    }
    let withdrawal = signed(Network::LITECOIN_REGTEST);
    let attempts = withdrawal.attempts();
    let parent = withdrawal.context().decode(&attempts.current).unwrap();
    let change = *parent.change.values().next().unwrap();
    assert!(!is_allowed(&withdrawal, change) && !is_allowed(&withdrawal, sats(1)));
    // However high the market rate is, any fee that the log admits leaves room for a child.
    let market = bitcoin::BitcoinTxParams { per_kvb: 1_000_000_000, floor_per_kvb: 1_000 };
    let planner = crate::planner(Network::LITECOIN_REGTEST).unwrap();
    let returns = Some(ReturnPurpose::Cpfp { parent: 1 });
    let fees: Vec<_> = (1..100_000).map(sats).collect();
    let lowest = fees[fees.partition_point(|fee| !is_allowed(&withdrawal, *fee))];
    for fee in [lowest, change.saturating_sub(sats(10_000))] {
        let stuck = StuckTransfer { attempts, returns, max_fee: parent.cost.saturating_add(fee) };
        let child = planner.replace(&withdrawal.wallet_context(), &stuck, &TxParams::new(&market));
        assert!(is_allowed(&withdrawal, fee) && is_allowed(&withdrawal, child.unwrap().fee));
    }
}

/// Returns a Litecoin withdrawal of `utxo_value` in inputs, whose payment is signed.
fn signed_on_litecoin(utxo_value: u64) -> ApprovedWithdrawal {
    let mut withdrawal = ApprovedWithdrawal::on(Network::LITECOIN_REGTEST);
    let inputs = [utxo(1, utxo_value)];
    withdrawal.reserve(&inputs, NONCE);
    let payment = withdrawal.payment(&withdrawal.intent, &inputs, NONCE);
    withdrawal.verify_attempt(payment).unwrap();
    withdrawal.sign();
    withdrawal
}

/// Plans a child of attempt 1 at the market rate `per_kvb`.
fn plan_child(
    withdrawal: &ApprovedWithdrawal,
    per_kvb: u64,
    max_fee: Amount,
) -> Result<crate::PlannedTx, PlanError> {
    let market = TxParams::new(&bitcoin::BitcoinTxParams { per_kvb, floor_per_kvb: 1_000 });
    let returns = Some(ReturnPurpose::Cpfp { parent: 1 });
    let stuck = StuckTransfer { attempts: withdrawal.attempts(), returns, max_fee };
    let planner = crate::planner(Network::LITECOIN_REGTEST).unwrap();
    planner.replace(&withdrawal.wallet_context(), &stuck, &market)
}

/// If the log refused a planned child, the job would fail instead of suggesting a max fee.
#[test]
fn the_planner_builds_an_admissible_child_or_names_a_sufficient_max_fee() {
    for utxo_value in [PAID + 100_000, 5_000_000] {
        let withdrawal = signed_on_litecoin(utxo_value);
        let parent_fee = withdrawal.attempts().current.fee;
        for per_kvb in [1_000, 33_333, 1_000_000_000] {
            for room in [0, 1, 110, 111, 1_111, 99_999, MAX_FEE] {
                let mut max_fee = parent_fee.saturating_add(sats(room));
                let mut child = plan_child(&withdrawal, per_kvb, max_fee);
                if let Err(PlanError::AboveMaxFee(shortfall)) = &child {
                    assert!(shortfall.needed > max_fee);
                    max_fee = shortfall.needed;
                    child = plan_child(&withdrawal, per_kvb, max_fee);
                }
                let fee = child.unwrap().fee;
                assert!(parent_fee.saturating_add(fee) <= max_fee);
                assert_eq!(check_child(&withdrawal.context(), 1, fee), Ok(()));
            }
        }
    }
}

/// A withheld child can be found after a cheaper one was signed.
#[test]
fn a_child_outbids_the_most_expensive_of_the_earlier_ones() {
    let mut withdrawal = signed_on_litecoin(5_000_000);
    let plan = |withdrawal: &ApprovedWithdrawal, per_kvb| {
        plan_child(withdrawal, per_kvb, sats(MAX_FEE)).unwrap()
    };
    let (expensive, cheap) = (plan(&withdrawal, 1_000_000), plan(&withdrawal, 1_000));
    for unsigned in [expensive.unsigned, cheap.unsigned] {
        let attempt = withdrawal.attempt(unsigned);
        withdrawal.record(ReturnAuthorized { returns: ReturnPurpose::Cpfp { parent: 1 }, attempt });
        withdrawal.sign();
    }
    assert!(plan(&withdrawal, 1_000).fee > expensive.fee);
}

#[test]
fn a_chain_of_cpfp_children_shares_one_max_fee() {
    let network = Network::LITECOIN_REGTEST;
    let chain = bitcoin::Chain::for_network(network).unwrap();
    let mut withdrawal = ApprovedWithdrawal::on(network);
    let mut package = vec![withdrawal.spend(chain, &withdrawal.intent, &utxos())];
    withdrawal.verify_attempt(package[0].to_bytes()).unwrap();
    for (parent, rate) in [(1, 4_000), (2, 6_000)] {
        withdrawal.sign();
        let bump = FeeBump { rate: SatPerKvb(rate), max_fee: sats(MAX_FEE), replaced: None };
        let owns = |address: &_| withdrawal.wallet_context().path_of(address);
        let child = cpfp(&package, &owns, CHANGE, |path| withdrawal.key_at(path), bump).unwrap();
        let attempt = withdrawal.attempt(child.to_bytes());
        withdrawal.record(ReturnAuthorized { returns: ReturnPurpose::Cpfp { parent }, attempt });
        let uses = withdrawal.check().unwrap().conflict_set.uses;
        assert!(uses.iter().eq(&withdrawal.conflict_keys(&package[0])));
        package.push(child);
    }
    let total: u128 = package.iter().map(|unsigned| unsigned.fee().unwrap().units()).sum();
    let mut check_as = |parent, max_fee| {
        let Transfer::Signing(attempts) = &mut withdrawal.transfer else { panic!("not signing") };
        attempts.returns = Some(ReturnPurpose::Cpfp { parent });
        attempts.request.intent.max_fee = Amount::new(max_fee);
        withdrawal.check()
    };
    check_as(2, total).unwrap();
    refused(check_as(2, total - 1), ErrorCode::SignerIntentMismatch);
    // Naming the payment as its parent would hide the first child's fee.
    refused(check_as(1, total), ErrorCode::SignerIntentMismatch);
}

/// Signs `hash` with the private key of [`KEY`], using an RFC 6979 nonce and low `s`.
pub(crate) fn sign(hash: [u8; 32]) -> [u8; 64] {
    let mut secret = [0; 32];
    secret[31] = 1;
    let signature: Signature =
        SigningKey::from_slice(&secret).unwrap().sign_prehash(&hash).unwrap();
    signature.normalize_s().unwrap_or(signature).to_bytes().into()
}

/// Rejects the malleated form with high `s`, a signature by another key, and a signature of another
/// hash.
#[test]
fn only_the_keys_low_s_signature_of_the_payment_is_accepted() {
    let has_accounts = |network: &Network| {
        network.signs() == SignatureKind::Ecdsa && network.funds() != FundsModel::Utxo
    };
    for network in Network::ALL.into_iter().filter(has_accounts) {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        let payment = withdrawal.payment(&withdrawal.intent, &utxos(), NONCE);
        let hash = withdrawal.verify_attempt(payment).unwrap().sign[0].hash().unwrap();
        let honest = sign(hash);
        assert!(withdrawal.context().assemble(&[honest]).is_ok(), "{network}");
        let (r, s) = Signature::from_slice(&honest).unwrap().split_scalars();
        let high = Signature::from_scalars(r, -s).unwrap().to_bytes().into();
        let third_party = SigningKey::from_slice(&[2; 32]).unwrap();
        let third_party_signature: Signature = third_party.sign_prehash(&hash).unwrap();
        let third_party_signature =
            third_party_signature.normalize_s().unwrap_or(third_party_signature).to_bytes().into();
        for wrong in [high, third_party_signature, sign([7; 32])] {
            assert!(withdrawal.context().assemble(&[wrong]).is_err(), "{network}");
        }
    }
}

#[test]
fn a_logged_transaction_must_be_validly_signed_for_its_attempt() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::ETHEREUM_DEV);
    let complete = |withdrawal: &ApprovedWithdrawal, attempt| {
        check_attempt(&withdrawal.context(), attempt, NOW).map_err(|refusal| refusal.code)
    };
    let twice = Intent { amount: sats(2 * PAID), ..withdrawal.intent.clone() };
    // In the second case, the transaction is validly signed but pays twice the approved amount.
    for (paid, expected) in
        [(withdrawal.intent.clone(), Ok(())), (twice, Err(ErrorCode::SignerIntentMismatch))]
    {
        let payment = withdrawal.payment(&paid, &utxos(), NONCE);
        let decoded = family(Network::ETHEREUM_DEV)
            .unwrap()
            .decode(&withdrawal.wallet_context(), &payment)
            .unwrap();
        drop(withdrawal.verify_attempt(payment));
        let signed =
            withdrawal.context().assemble(&[sign(decoded.sign[0].hash().unwrap())]).unwrap();
        let signed = AttemptSigned { attempt: 1, raw: signed.raw, transaction: signed.id };
        let before = withdrawal.transfer.clone();
        withdrawal.record(signed.clone());
        assert_eq!(complete(&withdrawal, 1), expected);
        assert_eq!(complete(&withdrawal, 2), Err(ErrorCode::SignerIntentMismatch));
        // After a reorg, signers wouldn't sign it anymore, but it can still be mined.
        withdrawal.reserve_native(PAID);
        refused(withdrawal.check(), ErrorCode::SignerIntentMismatch);
        assert_eq!(complete(&withdrawal, 1), expected);
        withdrawal.reserve_native(PAID + MAX_FEE);
        for wrong in [
            AttemptSigned { raw: Bytes::default(), ..signed.clone() },
            AttemptSigned { transaction: "".into(), ..signed },
        ] {
            withdrawal.transfer = before.clone();
            withdrawal.record(wrong);
            assert_eq!(complete(&withdrawal, 1), Err(ErrorCode::SignerIntentMismatch));
        }
    }
}

/// The change UTXOs in the log must be exactly those that the signed transaction returns to the
/// wallet.
#[test]
fn only_what_the_signed_transaction_returns_is_change() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::LITECOIN_REGTEST);
    let signed = withdrawal.record_payment();
    let transaction = Txid::from(signed.compute_txid().to_string());
    let output = |vout: u32| {
        let amount = signed.output[vout as usize].value.to_sat();
        let outpoint = OutPoint { txid: transaction.clone(), vout };
        Utxo::new(outpoint, sats(amount), CHANGE)
    };
    let first = output(0);
    let second = output(1);
    let (paid, change) = if first.amount == sats(PAID) { (first, second) } else { (second, first) };
    let verify_attempt = |utxos: &[Utxo]| {
        check_change(&withdrawal.context(), 1, utxos).map_err(|refusal| refusal.code)
    };
    assert_eq!(verify_attempt(std::slice::from_ref(&change)), Ok(()));
    assert_eq!(
        verify_attempt(&[]),
        Err(ErrorCode::SignerIntentMismatch),
        "omitted change would be unspendable"
    );
    let another = OutPoint { txid: "01".repeat(32).into(), ..change.outpoint.clone() };
    for invented in [
        paid,
        Utxo { amount: sats(5_000_000), ..change.clone() },
        Utxo { path: AddressPath::deposit(1), ..change.clone() },
        Utxo { outpoint: another, ..change.clone() },
    ] {
        assert_eq!(
            verify_attempt(&[change.clone(), invented]),
            Err(ErrorCode::SignerIntentMismatch)
        );
    }
    let unsigned = check_change(&withdrawal.context(), 2, &[change]);
    assert_eq!(unsigned.unwrap_err().code, ErrorCode::SignerIntentMismatch);
}

#[test]
fn an_internal_transfer_arrives_only_in_the_output_that_pays_the_receiver() {
    let mut withdrawal = ApprovedWithdrawal::on(Network::LITECOIN_REGTEST);
    let outputs = withdrawal.record_payment().output;
    let destination = DerivedAddress { path: bitcoin::CHANGE, account: None };
    let addresses = [(withdrawal.intent.destination.clone(), destination)].into_iter().collect();
    let active_wallet = ActiveWallet { addresses, ..withdrawal.active_wallet.clone() };
    let to = "01890a5d-ac96-774b-bcce-b30209900008".parse().unwrap();
    let Transfer::Signed(attempts) = &mut withdrawal.transfer else { panic!("not signed") };
    let order = *attempts.request.kind.order().unwrap();
    attempts.request.kind = TransferKind::Refill { order, to };
    let receiver =
        Some(WalletContext { active_wallet: &active_wallet, ..withdrawal.wallet_context() });
    let context = TransferContext { receiver, ..withdrawal.context() };
    let signed = context.attempts.signed.as_ref().unwrap();
    let verify_attempt =
        |vout| check_arrival(&context, signed, vout).map_err(|refusal| refusal.code);
    assert_eq!(outputs.len(), 2);
    for (vout, output) in (0..).zip(&outputs) {
        let pays_receiver = output.value.to_sat() == PAID;
        let expected = if pays_receiver { Ok(()) } else { Err(ErrorCode::SignerIntentMismatch) };
        assert_eq!(verify_attempt(vout), expected, "output {vout}");
    }
    assert_eq!(verify_attempt(2), Err(ErrorCode::SignerIntentMismatch));
}

#[test]
fn only_a_transfer_of_utxos_between_wallets_has_an_output_that_arrives() {
    let signed = AttemptSigned { attempt: 1, raw: Bytes::default(), transaction: "".into() };
    let arrival = |withdrawal: &ApprovedWithdrawal| {
        let receiver = Some(withdrawal.wallet_context());
        check_arrival(&TransferContext { receiver, ..withdrawal.context() }, &signed, 9)
    };
    let mut withdrawal = signed_on_litecoin(5_000_000);
    assert_eq!(arrival(&withdrawal), Ok(()), "the successor of a wallet sees it as a deposit");
    withdrawal.intent.destination =
        key_address(&withdrawal.key, withdrawal.intent.network, CHANGE).unwrap();
    for mut internal in [withdrawal, ApprovedWithdrawal::on(Network::ETHEREUM_DEV)] {
        drop(internal.verify_internal_transfer(AddressPath::OMNIBUS, Bytes::default()));
        assert_eq!(arrival(&internal), Ok(()), "{}", internal.intent.network);
    }
}

#[test]
fn a_transaction_without_an_expiry_never_counts_as_expired() {
    let withdrawal = signed_on_litecoin(5_000_000);
    let refusal = check_attempts_expired(&withdrawal.context(), NOW).unwrap_err();
    assert_eq!(refusal.reason, reasons::transaction_never_expires());
}

/// The rules of `domain` can't compute the call that deploys a Safe.
#[test]
fn the_log_refuses_an_arbitrary_call_as_a_safes_deployment() {
    let intent = ApprovedWithdrawal::on(Network::ETHEREUM_DEV).intent;
    let submission = SafeSubmission { safe: ETH_WALLET, transfer: None, data: Bytes(vec![1]) };
    let internal = InternalTransfer {
        from: AddressPath::OMNIBUS,
        to: intent.wallet,
        rotation: None,
        utxos: Vec::new(),
        allows: None,
        submits: Some(submission.into()),
    };
    let stream = Stream::Transfer(intent.transfer);
    let event = Event::Transfer(InternalRequested { intent, internal }.into());
    let refusal = check_event(&TestLedger::with_wallets().state, stream, &event, NOW).unwrap_err();
    assert_eq!(refusal.reason, reasons::safe_submission_mismatch());
}

/// Returns ordinary fees for a UTXO network.
fn utxo_tx_params(network: Network) -> TxParams {
    if network.has_tokens() {
        TxParams::new(&cardano::tests::tx_params(network))
    } else {
        TxParams::new(&bitcoin::BitcoinTxParams { per_kvb: 2_000, floor_per_kvb: 1_000 })
    }
}

impl ApprovedWithdrawal {
    /// Plans the first attempt of `request`, as if `utxos` were the wallet's free UTXOs.
    fn plan(&self, request: &TransferRequest, utxos: &[Utxo]) -> Result<Bytes, PlanError> {
        let network = self.active_wallet.network;
        let free = serde_json::from_value(serde_json::json!(utxos)).unwrap();
        let payer = Payer {
            key: self.key.clone(),
            tier: Tier::Hot,
            funds: Funds::Utxos(UtxoSet { free, ..UtxoSet::default() }),
            total: AssetAmounts::new(),
            tokens: Tokens::default(),
            spend_next: [].into(),
        };
        let estimate = Estimate::Succeeds { gas: 0 };
        let planner = crate::planner(network).unwrap();
        Ok(planner.plan(&payer, request, &estimate, &utxo_tx_params(network))?.0.unsigned)
    }

    /// Returns the conflict keys (here, the UTXOs) that `unsigned` consumes.
    fn conflict_keys(&self, unsigned: &bitcoin::UnsignedTx) -> Vec<ConflictKey> {
        let family = family(self.active_wallet.network).unwrap();
        let decoded = family.decode(&self.wallet_context(), &unsigned.to_bytes()).unwrap();
        decoded.takes.into_keys().collect()
    }
}

/// Returns a batch whose members were approved with the amounts `approved`, and whose first attempt
/// pays the amounts `paid`.
fn with_batch(network: Network, paid: &[u64], approved: &[u64]) -> ApprovedWithdrawal {
    let mut withdrawal = ApprovedWithdrawal::on(network);
    let utxos = [utxo(1, 50_000_000)];

    withdrawal.reserve(&utxos, NONCE);
    let formed = |amounts: &[u64]| {
        let destination = third_party(network);
        let member = |units: &u64| {
            let destination = destination.clone();
            BatchWithdrawal { transfer: id(), account: id(), destination, amount: sats(*units) }
        };
        let amount = sats(amounts.iter().sum());
        let intent =
            Intent { account: None, fee_account: None, amount, ..withdrawal.intent.clone() };
        BatchFormed { intent, withdrawals: amounts.iter().map(member).collect() }
    };
    let planned = withdrawal.plan(&(&formed(paid)).into(), &utxos);
    let approved = formed(approved);
    withdrawal.transfer = Transfer::default();
    withdrawal.record(approved);
    withdrawal.record(withdrawal.attempt(planned.unwrap()));
    withdrawal
}

#[test]
fn a_batch_has_exactly_one_output_for_each_member() {
    const APPROVED: [u64; 3] = [3_000_000, 2_000_000, 3_000_000];
    for network in Network::ALL.into_iter().filter(|network| network.funds().has_utxos()) {
        with_batch(network, &APPROVED, &APPROVED).check().unwrap();
        for paid in [
            &[3_000_000, 2_000_000][..],
            &[6_000_000, 2_000_000],
            &[3_000_001, 1_999_999, 3_000_000],
            &[3_000_000, 2_000_000, 3_000_000, 2_000_000],
        ] {
            refused(with_batch(network, paid, &APPROVED).check(), ErrorCode::SignerIntentMismatch);
        }
        let refusal = with_batch(network, &[3_000_000, 2_000_000, 4_000_000], &APPROVED).check();
        let [paid, approved] =
            [4_000_000, 3_000_000].map(|it| network.native_asset().amount(sats(it)));
        assert_eq!(
            refusal.unwrap_err().reason,
            reasons::transaction_amount_mismatch(paid, approved)
        );
    }
}

/// The members of a canceled batch must spend the cancellation's change next, so that a concealed
/// attempt can't pay them twice. The fee therefore may not consume all of the inputs.
#[test]
fn the_cancellation_of_a_batch_must_have_change() {
    let mut withdrawal = with_batch(Network::BITCOIN_REGTEST, &[60_000], &[60_000]);
    let attempt = AttemptAuthorized { attempt: 2, ..withdrawal.attempts().current.clone() };
    withdrawal.record(ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt });
    let takes = [(ConflictKey::Output(utxo(1, 900).outpoint), sats(900))].into();
    check_leaves_change(withdrawal.attempts(), &takes, sats(899)).unwrap();
    check_leaves_change(withdrawal.attempts(), &takes, sats(900)).unwrap_err();
}

#[test]
fn signers_refuse_a_batchs_cancellation_that_burns_its_inputs() {
    let mut batch = with_batch(Network::BITCOIN_REGTEST, &[60_000], &[60_000]);
    let Transfer::Signing(attempts) = &mut batch.transfer else { panic!("not signing") };
    attempts.request.intent.max_fee = sats(50_000_000);
    let chain = bitcoin::Chain::for_network(Network::BITCOIN_REGTEST).unwrap();
    let bump = FeeBump { rate: SatPerKvb(9_000), max_fee: sats(MAX_FEE), replaced: None };
    let honest = cancel(chain, &[utxo(1, 50_000_000)], CHANGE, |path| batch.key_at(path), bump);
    let mut psbt = ::bitcoin::Psbt::deserialize(honest.unwrap().to_bytes().as_slice()).unwrap();
    psbt.unsigned_tx.output[0].value = ::bitcoin::Amount::ZERO;
    let attempt = batch.attempt(psbt.serialize().into());
    batch.record(ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt });
    assert_eq!(batch.check().unwrap_err().reason, reasons::transaction_change_is_dust());
}
