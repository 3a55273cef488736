//! Tests the reconciliation of a wallet's funds in the event log against a node's scan of the
//! chain.
//!
//! Not every difference is a discrepancy: in-flight transactions, unconfirmed deposits and events
//! logged during the scan must be tolerated, without masking a real loss. Most tests build a
//! [`WalletLog`], compare it with handwritten scan results, and assert on the [`Gap`]: `More` is a
//! surplus on chain, and `Less` is a shortfall. An *item* is an NFT or another token with an ID
//! within a collection.

use super::*;
use crate::{
    connect,
    tests::{Responses, serve},
};
use serde_json::json;
use std::collections::BTreeSet;
use strongroom_chains::bitcoin::Chain;
use strongroom_domain::{
    AccountId, Address, AddressPath, Asset, Bytes, ClientId, DepositId, Event, Intent, KeyId,
    Network, ProposalId, SignerId, State, Stream, Timestamp, TransferId, UserId, WalletId,
    account::{AccountEvent, Opened},
    deposit::{BlockRef, DepositEvent, DepositOrigin, DepositSeen, QueuedForScreening},
    policy::{PolicyDecision, Quorums},
    reconciliation::{DiscrepancyKind, Gap},
    transfer::{Approved, AttemptAuthorized, AttemptSigned, Requested, TransferEvent},
    wallet::{
        AddressDerived, Created, FundsReceived, OutPoint, Tier, Utxo, UtxoAdded, UtxoRemoved,
        UtxosReserved, UtxosSpent, WalletEvent,
    },
};
use uuid::Uuid;

const WALLET: WalletId = WalletId(Uuid::from_u128(1));
const TRANSFER: TransferId = TransferId(Uuid::from_u128(2));
const ACCOUNT: AccountId = AccountId(Uuid::from_u128(3));
const LTC: Asset = Network::LITECOIN_REGTEST.native_asset();
const ETH: Asset = Network::ETHEREUM_DEV.native_asset();
/// The number of confirmations that the policy requires.
const REQUIRED: u32 = 3;
/// The lowest confirmation count that satisfies [`REQUIRED`].
const CONFIRMED: u64 = 3;

/// Returns output 0 of a fake transaction whose txid is derived from `n`.
fn outpoint(n: u8) -> OutPoint {
    OutPoint { txid: format!("{n:02x}").repeat(32).into(), vout: 0 }
}

/// UTXO `n` at the wallet's address, as a node reports it.
fn utxo(n: u8, amount: u128, confirmations: u64) -> OnChainBalance {
    let address = "rltc1qours".parse().unwrap();
    let outpoint = Some(outpoint(n));
    OnChainBalance { address, asset: LTC, amount: Amount::new(amount), outpoint, confirmations }
}

/// Event-log state with a single wallet, built by applying events directly.
struct WalletLog(State);

impl WalletLog {
    /// Creates a hot wallet that has an omnibus address and no funds.
    fn on(network: Network) -> Self {
        let mut log = Self(State::default());
        let key = KeyId(Uuid::from_u128(4));
        log.wallet(Created { network, key, tier: Tier::Hot });
        let address = "rltc1qours".parse().unwrap();
        let path = AddressPath::OMNIBUS;
        log.wallet(AddressDerived { address, path, account: Some(ACCOUNT) });
        log
    }

    /// Applies an event to the state.
    fn put(&mut self, stream: Stream, event: impl Into<Event>) {
        self.0.apply(stream, &event.into(), Timestamp::EPOCH).unwrap();
    }

    /// Applies an event to the stream of [`WALLET`].
    fn wallet(&mut self, event: impl Into<WalletEvent>) {
        self.put(Stream::Wallet(WALLET), event.into());
    }

    /// Applies an event to the stream of [`TRANSFER`].
    fn transfer(&mut self, event: impl Into<TransferEvent>) {
        self.put(Stream::Transfer(TRANSFER), event.into());
    }

    /// Credits deposit `n` to the omnibus address of an account-based wallet.
    fn received(&mut self, n: u128, asset: Asset, amount: u128) {
        let deposit = DepositId(Uuid::from_u128(n));
        let path = AddressPath::OMNIBUS;
        self.wallet(FundsReceived { deposit, path, asset, amount: Amount::new(amount) });
    }

    /// Adds UTXO `n` to the wallet.
    fn utxo(&mut self, n: u8, amount: u128) {
        let path = AddressPath::OMNIBUS;
        let utxo = Utxo::new(outpoint(n), Amount::new(amount), path);
        self.wallet(UtxoAdded { utxo });
    }

    /// Records a signed withdrawal that reserves UTXO `n` and has the same txid as `transaction`.
    fn signed(&mut self, n: u8, transaction: &OutPoint) {
        let intent = Intent {
            transfer: TRANSFER,
            account: ACCOUNT,
            wallet: WALLET,
            network: LTC.network(),
            asset: LTC,
            subtract_fee: false,
            destination: "rltc1qpayee".parse().unwrap(),
            request: None,
            call: None,
            to_contract: false,
            external_id: None,
            fee_account: ACCOUNT,
            amount: Amount::new(1),
            max_fee: Amount::new(1),
        };
        let decision = PolicyDecision {
            policy_version: 1,
            verdicts: Vec::new(),
            quorums: Quorums::default(),
            delay_s: 0,
            checks: [].into(),
            priced: None,
        };
        let proposal = Some(ProposalId(Uuid::from_u128(5)));
        let initiator = UserId(Uuid::from_u128(6));
        let client = ClientId(Uuid::from_u128(8));
        self.transfer(Requested {
            intent,
            initiator,
            proposal,
            client,
            refills: None,
            decision,
            cleared_until: None,
        });
        self.transfer(Approved {});
        self.wallet(UtxosReserved { transfer: TRANSFER, outpoints: vec![outpoint(n)] });
        self.transfer(AttemptAuthorized {
            attempt: 1,
            unsigned: Bytes(vec![1]),
            fee: Amount::new(1),
            key: KeyId(Uuid::from_u128(4)),
            signers: vec![SignerId(Uuid::from_u128(7))],
        });
        let raw = Bytes(vec![2]);
        let transaction = transaction.txid.clone();
        self.transfer(AttemptSigned { attempt: 1, raw, transaction });
    }

    /// Takes the snapshot of the wallet's funds that a scan starts from.
    fn recorded(&self) -> RecordedFunds {
        self.copied().0
    }

    /// Copies the wallet's funds in batches, as a scan does, and collects the items to look for at
    /// each address.
    fn copied(&self) -> (RecordedFunds, NftCandidates) {
        let mut items = NftCandidates::new();
        let mut recorded = RecordedFunds::begin(&self.0, WALLET).unwrap();
        let mut addresses = Vec::new();
        while recorded.copy_addresses(&self.0, WALLET, &mut addresses, &mut items) {}
        while recorded.copy_utxos(&self.0, WALLET) {}
        let wallet = self.0.wallets[&WALLET].active().unwrap();
        assert!(addresses.iter().eq(wallet.addresses.keys()));
        (recorded, items)
    }

    /// Compares the snapshot `recorded` with the scan results `held`, and returns one result per
    /// asset.
    fn compare_all(
        &self,
        recorded: &RecordedFunds,
        held: &[OnChainBalance],
    ) -> Vec<DiscrepancyKind> {
        let is_recorded = |outpoint: &OutPoint| is_recorded(&self.0, WALLET, outpoint);
        recorded.compare(WALLET, held, REQUIRED, &block(), is_recorded)
    }

    /// Like [`Self::compare_all`], for a wallet with exactly one asset.
    fn compare(&self, recorded: &RecordedFunds, held: &[OnChainBalance]) -> DiscrepancyKind {
        let mut results = self.compare_all(recorded, held);
        assert_eq!(results.len(), 1);
        results.remove(0)
    }

    /// Returns the gap between the wallet's current funds and the scan results `held`.
    fn gap(&self, held: &[OnChainBalance]) -> Gap {
        self.compare(&self.recorded(), held).gap()
    }
}

impl ReadState for WalletLog {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.0)
    }
}

/// Completes a scan that started from the snapshot `recorded`, including asking a node whether our
/// own transactions spent the missing UTXOs. The stub node has only the genesis block, and its
/// mempool contains only the transaction of `in_mempool`.
async fn gap_after_scan(
    log: &WalletLog,
    mut recorded: RecordedFunds,
    held: &[OnChainBalance],
    in_mempool: &OutPoint,
) -> Gap {
    let genesis = Chain::for_network(LTC.network()).unwrap().genesis;
    let responses: Responses = vec![
        (in_mempool.txid.to_string().leak(), json!({})),
        ("getrawtransaction", json!({ "code": -5, "message": "No such mempool transaction" })),
        ("getblockchaininfo", json!({ "blocks": 0, "bestblockhash": genesis })),
        ("getblockhash", json!(genesis)),
        ("getblock", json!({ "hash": genesis, "height": 0, "confirmations": 1, "tx": [] })),
    ];
    let node = connect(LTC.network(), serve(responses).await).unwrap();
    for outpoint in
        spent_by_own_transactions(log, node.as_ref(), WALLET, &recorded, held, 0).await.unwrap()
    {
        recorded.mark_spent(&outpoint);
    }
    log.compare(&recorded, held).gap()
}

/// The block at which the scan observed the chain.
fn block() -> BlockRef {
    BlockRef { height: 9, hash: "09".repeat(32).into() }
}

#[test]
fn a_utxo_missing_on_chain_is_a_discrepancy() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    log.utxo(1, 500);
    assert_eq!(log.gap(&[utxo(1, 500, CONFIRMED)]), Gap::None);
    let result = log.compare(&log.recorded(), &[]);
    let ledger = Amount::new(500);
    let chain = Amount::ZERO;
    let wallet = WALLET;
    let asset = LTC;
    let address = None;
    let expected =
        DiscrepancyKind::Balance { wallet, asset, ledger, chain, address, block: block() };
    assert_eq!(result, expected);
    assert_eq!(result.gap(), Gap::Less(Amount::new(500)), "the chain lacks the UTXO");
}

#[test]
fn each_asset_of_a_utxo_is_compared() {
    let ada = Network::CARDANO.native_asset();
    let usdx = "cardano/usdx".parse().unwrap();
    let mut log = WalletLog::on(Network::CARDANO);
    let native_only = Utxo::new(outpoint(1), Amount::new(500), AddressPath::OMNIBUS);
    log.wallet(UtxoAdded { utxo: Utxo { tokens: [(usdx, Amount::new(7))].into(), ..native_only } });
    let held = |asset, amount| OnChainBalance { asset, ..utxo(1, amount, CONFIRMED) };
    let gaps = |on_chain_balances: &[OnChainBalance]| {
        let results = log.compare_all(&log.recorded(), on_chain_balances);
        results.iter().map(DiscrepancyKind::gap).collect::<Vec<_>>()
    };
    assert_eq!(gaps(&[held(ada, 500), held(usdx, 7)]), [Gap::None, Gap::None]);
    assert_eq!(gaps(&[held(ada, 500)]), [Gap::None, Gap::Less(Amount::new(7))]);
}

#[test]
fn an_unrecorded_utxo_is_a_discrepancy_once_it_is_confirmed() {
    let log = WalletLog::on(Network::LITECOIN_REGTEST);
    assert_eq!(log.gap(&[utxo(9, 70, CONFIRMED - 1)]), Gap::None);
    assert_eq!(log.gap(&[utxo(9, 70, CONFIRMED)]), Gap::More(Amount::new(70)));
}

/// Returns the stream and the first event of a deposit of 70 at `outpoint(9)`.
fn seen(asset: Asset) -> (Stream, DepositSeen) {
    let locator = outpoint(9).to_string();
    let deposit = DepositId::derive(asset.network(), &locator);
    let seen = DepositSeen {
        wallet: WALLET,
        address: "rltc1qours".parse().unwrap(),
        account: ACCOUNT,
        asset,
        amount: Amount::new(70),
        origin: DepositOrigin::Payment,
        locator,
        block: BlockRef { height: 1, hash: "00".repeat(32).into() },
        source_addresses: None,
    };
    (Stream::Deposit(deposit), seen)
}

#[test]
fn a_confirming_deposit_is_not_a_discrepancy() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    let (deposit, seen) = seen(LTC);
    log.put(deposit, DepositEvent::from(seen));
    assert_eq!(log.gap(&[utxo(9, 70, CONFIRMED)]), Gap::None);
}

/// Otherwise the deposit could be credited twice: once when users resolve the surplus, and again
/// when it passes screening.
#[test]
fn a_deposit_pending_screening_is_not_a_discrepancy() {
    for asset in [LTC, ETH] {
        let mut log = WalletLog::on(asset.network());
        let (deposit, seen) = seen(asset);
        log.put(deposit, DepositEvent::from(seen));
        log.put(deposit, DepositEvent::from(QueuedForScreening { confirmations: REQUIRED }));
        assert_eq!(
            log.gap(&[OnChainBalance { asset, ..utxo(9, 70, CONFIRMED) }]),
            Gap::None,
            "{asset}"
        );
    }
}

#[test]
fn events_during_a_scan_cause_no_discrepancy() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    log.utxo(1, 500);
    let recorded = log.recorded();
    // While the node scans, a deposit is credited and the earlier UTXO is spent.
    log.utxo(2, 70);
    log.wallet(UtxosReserved { transfer: TRANSFER, outpoints: vec![outpoint(1)] });
    log.wallet(UtxosSpent { transfer: TRANSFER });
    let on_chain_balances = [utxo(1, 500, CONFIRMED), utxo(2, 70, CONFIRMED)];
    assert_eq!(log.compare(&recorded, &on_chain_balances).gap(), Gap::None);
    assert_eq!(log.compare(&recorded, &on_chain_balances[..1]).gap(), Gap::None);
}

/// The snapshot is copied in batches (`COPY_BATCH` is 2 in tests). A UTXO that is reserved between
/// two batches must still be copied.
#[test]
fn events_between_copy_batches_cause_no_discrepancy() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    for n in 1..=5 {
        log.utxo(n, 500);
    }
    let mut recorded = RecordedFunds::begin(&log.0, WALLET).unwrap();
    assert!(recorded.copy_utxos(&log.0, WALLET), "more UTXOs remain to be copied");
    log.utxo(0, 70);
    log.wallet(UtxosReserved { transfer: TRANSFER, outpoints: vec![outpoint(1), outpoint(4)] });
    while recorded.copy_utxos(&log.0, WALLET) {}
    let utxos = [(0, 70), (1, 500), (2, 500), (3, 500), (4, 500), (5, 500)];
    let on_chain_balances = utxos.map(|(n, amount)| utxo(n, amount, CONFIRMED));
    assert_eq!(log.compare(&recorded, &on_chain_balances).gap(), Gap::None);
    let lacks = log.compare(&recorded, &on_chain_balances[..5]).gap();
    assert_eq!(lacks, Gap::Less(Amount::new(500)), "every UTXO was copied");
}

#[tokio::test]
async fn inputs_and_change_of_an_open_transfer_cause_no_discrepancy() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    log.utxo(1, 500);
    log.signed(1, &outpoint(2));
    // Before the transaction is mined, the node reports its input. Afterwards, it reports the
    // change.
    assert_eq!(log.gap(&[utxo(1, 500, CONFIRMED)]), Gap::None);
    let change = [utxo(2, 400, CONFIRMED)];
    assert_eq!(gap_after_scan(&log, log.recorded(), &change, &outpoint(7)).await, Gap::None);
}

/// The input is gone, but the node doesn't know our transaction, so another transaction spent it.
#[tokio::test]
async fn a_signed_withdrawal_does_not_hide_the_theft_of_its_input() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    log.utxo(1, 500);
    log.signed(1, &outpoint(2));
    let theft = outpoint(7);
    let gap = gap_after_scan(&log, log.recorded(), &[], &theft).await;
    assert_eq!(gap, Gap::Less(Amount::new(500)));
}

#[test]
fn a_reserved_utxo_must_still_be_on_the_chain() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    log.utxo(1, 500);
    log.wallet(UtxosReserved { transfer: TRANSFER, outpoints: vec![outpoint(1)] });
    assert_eq!(log.gap(&[]), Gap::Less(Amount::new(500)));
}

#[test]
fn a_utxo_removed_by_a_reorg_is_not_a_discrepancy() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    log.utxo(1, 500);
    log.wallet(UtxosReserved { transfer: TRANSFER, outpoints: vec![outpoint(1)] });
    log.wallet(UtxoRemoved { outpoint: outpoint(1) });
    assert_eq!(log.gap(&[]), Gap::None);
}

#[test]
fn any_deviation_of_a_balance_is_a_discrepancy() {
    let mut log = WalletLog::on(Network::ETHEREUM_DEV);
    log.received(8, ETH, 900);
    let balance = |chain: u128| OnChainBalance { asset: ETH, outpoint: None, ..utxo(0, chain, 1) };
    let gap = |chain: u128| log.gap(&[balance(chain)]);
    assert_eq!(gap(900), Gap::None);
    assert_eq!(gap(901), Gap::More(Amount::new(1)));
    assert_eq!(gap(0), Gap::Less(Amount::new(900)));
    let recorded = log.recorded();
    log.received(8, ETH, 100);
    let gap = log.compare(&recorded, &[balance(900)]).gap();
    assert_eq!(gap, Gap::None, "a deposit credited during the scan is not a discrepancy");
}

#[test]
fn a_surplus_names_its_address_unless_there_are_several() {
    let mut log = WalletLog::on(Network::ETHEREUM_DEV);
    let path = AddressPath::deposit(1);
    let client: Address = "rltc1qclient".parse().unwrap();
    let account = Some(ACCOUNT);
    log.wallet(AddressDerived { address: client.clone(), path, account });
    log.received(8, ETH, 900);
    let at = |address: &Address, chain: u128| OnChainBalance {
        address: address.clone(),
        asset: ETH,
        outpoint: None,
        ..utxo(0, chain, 1)
    };
    let own: Address = "rltc1qours".parse().unwrap();
    let surplus_address = |own_chain, client_chain| {
        let on_chain_balances = [at(&own, own_chain), at(&client, client_chain)];
        let DiscrepancyKind::Balance { address, .. } =
            log.compare(&log.recorded(), &on_chain_balances)
        else {
            panic!()
        };
        address
    };
    assert_eq!(surplus_address(900, 5), Some(client.clone()));
    assert_eq!(
        surplus_address(890, 5),
        Some(client.clone()),
        "a shortfall at another address doesn't matter"
    );
    assert_eq!(surplus_address(901, 5), None);
}

/// A scan looks for an item at the address where the log records it, and at every address of a
/// client who has an account for it. The wallet's four addresses span several copy batches.
#[test]
fn nft_candidates_cover_recorded_items_and_client_accounts() {
    let mut log = WalletLog::on(Network::ETHEREUM_DEV);
    let item = |text: &str| text.parse::<Asset>().unwrap();
    let seventh = item("ethereum-dev/bayc#7");
    let eighth = item("ethereum-dev/bayc#8");
    let [client, other] = [8, 9].map(|n| ClientId(Uuid::from_u128(n)));
    let of_other = AccountId(Uuid::from_u128(10));
    for (account, client, asset) in [
        (ACCOUNT, client, ETH),
        (of_other, other, ETH),
        (AccountId::derive(client, seventh), client, seventh),
        (AccountId::derive(client, item("ethereum/bayc#7")), client, item("ethereum/bayc#7")),
    ] {
        log.put(Stream::Account(account), AccountEvent::from(Opened { client, asset }));
    }
    for (n, account) in [(1, ACCOUNT), (2, of_other), (3, ACCOUNT)] {
        let address = format!("rltc1qclient{n}").parse().unwrap();
        let path = AddressPath::deposit(n);
        log.wallet(AddressDerived { address, path, account: Some(account) });
    }
    log.received(8, eighth, 1);
    let expected = [
        ("rltc1qclient1", BTreeSet::from([seventh])),
        ("rltc1qclient3", [seventh].into()),
        ("rltc1qours", [seventh, eighth].into()),
    ];
    let expected = expected.map(|(address, items)| (address.parse().unwrap(), items));
    assert_eq!(log.copied().1, NftCandidates::from(expected));
}

#[test]
fn each_asset_of_a_wallet_is_compared_separately() {
    let mut log = WalletLog::on(Network::ETHEREUM_DEV);
    let usdc: Asset = "ethereum-dev/usdc".parse().unwrap();
    log.received(8, ETH, 900);
    log.received(9, usdc, 50);
    let held =
        |asset: Asset, chain: u128| OnChainBalance { asset, outpoint: None, ..utxo(0, chain, 1) };
    let other: Asset = "ethereum-dev/dai".parse().unwrap();
    let on_chain_balances = [held(ETH, 900), held(other, 7)];
    let compared = log.compare_all(&log.recorded(), &on_chain_balances);
    let gaps: BTreeMap<String, Gap> =
        compared.iter().map(|result| (result.about().to_string(), result.gap())).collect();
    let gap = |asset: Asset| gaps[&format!("{asset} in wallet {WALLET}")];
    assert_eq!((gap(ETH), gap(usdc)), (Gap::None, Gap::Less(Amount::new(50))));
    assert_eq!(
        gap(other),
        Gap::More(Amount::new(7)),
        "it arrived before the policy admitted the token"
    );
}

/// An attacker can mint and send such items at will, so their sum must saturate instead of aborting
/// the comparison.
#[test]
fn an_overflowing_surplus_of_unsolicited_items_saturates() {
    let mut log = WalletLog::on(Network::ETHEREUM_DEV);
    log.received(8, ETH, 900);
    let sword: Asset = "ethereum-dev/swords#7".parse().unwrap();
    let held =
        |asset: Asset, chain: u128| OnChainBalance { asset, outpoint: None, ..utxo(0, chain, 1) };
    let client =
        OnChainBalance { address: "rltc1qclient".parse().unwrap(), ..held(sword, u128::MAX) };
    let on_chain_balances = [held(ETH, 900), held(sword, u128::MAX), client];
    let compared = log.compare_all(&log.recorded(), &on_chain_balances);
    let gaps: Vec<_> = compared.iter().map(DiscrepancyKind::gap).collect();
    assert_eq!(gaps, [Gap::None, Gap::More(Amount::new(u128::MAX))]);
}

#[test]
fn on_chain_totals_are_summed_per_wallet_and_asset() {
    let usdc: Asset = "ethereum-dev/usdc".parse().unwrap();
    let held =
        |asset: Asset, chain: u128| OnChainBalance { asset, outpoint: None, ..utxo(0, chain, 1) };
    // A token can be at several addresses of the wallet.
    let on_chain_balances = vec![held(ETH, 900), held(usdc, 30), held(usdc, 10)];
    let on_chain = totals(&[(WALLET, on_chain_balances)].into());
    let expected = [((WALLET, ETH), Amount::new(900)), ((WALLET, usdc), Amount::new(40))];
    assert_eq!(on_chain, expected.into());
}

/// UTXO 1 is spent by our own transaction in the mempool, so only UTXO 2 counts as missing.
#[tokio::test]
async fn a_utxo_that_we_spend_during_the_scan_is_not_a_shortfall() {
    let mut log = WalletLog::on(Network::LITECOIN_REGTEST);
    log.utxo(1, 500);
    log.utxo(2, 70);
    let recorded = log.recorded();
    log.signed(1, &outpoint(9));
    let gap = gap_after_scan(&log, recorded, &[], &outpoint(9)).await;
    assert_eq!(gap, Gap::Less(Amount::new(70)));
}

/// Solana and Tron nodes report current balances, which include deposits that are still confirming.
/// The log's side must include them too, or they would offset a loss.
#[test]
fn a_confirming_deposit_does_not_hide_a_shortfall() {
    let gap_at = |height, on_chain| {
        let mut log = WalletLog::on(Network::ETHEREUM_DEV);
        log.received(1, ETH, 50);
        let (deposit, mut seen) = seen(ETH);
        seen.block.height = height;
        log.put(deposit, DepositEvent::from(seen));
        log.gap(&[OnChainBalance { asset: ETH, outpoint: None, ..utxo(9, on_chain, CONFIRMED) }])
    };
    assert_eq!(gap_at(block().height, 120), Gap::None);
    assert_eq!(gap_at(block().height, 70), Gap::Less(Amount::new(50)));
    assert_eq!(
        gap_at(block().height + 1, 50),
        Gap::None,
        "the deposit is in a later block than the scan"
    );
}
