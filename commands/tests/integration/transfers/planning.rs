//! A chain family's `plan` builds the transaction for an approved transfer, and returns the funds
//! that it spends. The fee follows the market, but never exceeds the transfer's max fee. A plan
//! reserves nothing: if two plans select the same funds, the log accepts only the first.
//!
//! `funded_wallet` takes the amounts of the wallet's deposits, and `intent` takes an amount and a
//! max fee, all in base units. `GWEI * GWEI` is one ether.

use serde::Serialize;
use strongroom_chains::{
    Estimate, Payer, Payment, PlanError, PlannedTx, TxParams, WalletContext, bitcoin, ethereum,
    key_address, planner,
};
use strongroom_commands::{Bus, CommandError};
use strongroom_commands_testkit::{
    BusExt as _, TestWallet, empty_bus, initialized_bus, participants, simulated_signers,
    withdrawal_policy,
};
use strongroom_domain::key::Protocol;
use strongroom_domain::transfer::{
    AttemptAuthorized, TransferKind, TransferOrder, TransferRequest,
};
use strongroom_domain::wallet::{DerivedAddress, Tier};
use strongroom_domain::{
    AddressPath, Amount, Command, ErrorCode, Intent, KeyId, Network, ProposalId, Spends, State,
    reasons,
};
use strongroom_domain_testkit::names::INITIATOR;

const LTC: Network = Network::LITECOIN_REGTEST;
const ETH: Network = Network::ETHEREUM_DEV;
const GWEI: u128 = 1_000_000_000;

fn rate(per_kvb: u64) -> bitcoin::BitcoinTxParams {
    bitcoin::BitcoinTxParams { per_kvb, floor_per_kvb: 1_000 }
}

fn gas(next_base_fee: u128, priority_fee: u128) -> ethereum::EthereumTxParams {
    ethereum::EthereumTxParams {
        next_base_fee,
        priority_fee,
        gas: ethereum::MIN_GAS,
        other_costs: 0,
    }
}

/// The destination has no code.
const PLAIN: Estimate = Estimate::Succeeds { gas: 0 };

/// Returns the planner's input for an approved withdrawal.
fn approved(bus: &Bus, intent: &Intent) -> (Payer, TransferRequest) {
    let client =
        bus.read(|state| state.accounts[&intent.account.unwrap()].active().unwrap().client);
    let order = TransferOrder {
        initiator: INITIATOR,
        is_signed: false,
        client,
        at: bus.now(),
        proposal: None,
    };
    let request = TransferRequest::new(intent.clone(), TransferKind::Withdrawal(order));
    (bus.read(|state| Payer::from_state(state, &request)).unwrap(), request)
}

type Plan = (PlannedTx, Spends);

fn plan(bus: &Bus, intent: &Intent, fees: impl Serialize) -> Result<Plan, PlanError> {
    let (payer, request) = approved(bus, intent);
    planner(intent.network()).unwrap().plan(&payer, &request, &PLAIN, &TxParams::new(&fees))
}

/// Checks that the planned transaction pays exactly the intent, and returns its fee.
fn checked_fee(bus: &Bus, wallet: &TestWallet, intent: &Intent, plan: &Plan) -> Amount {
    let (planned, _) = plan;
    let (mut active_wallet, key) = bus.read(|state| {
        let context = WalletContext::from_state(state, wallet.id).unwrap();
        (context.active_wallet.clone(), context.key.clone())
    });
    let family = planner(wallet.network).unwrap();
    if let Some(path) = family.change_path() {
        // The job derives the change address before it plans.
        let address = key_address(&key, wallet.network, path).unwrap();
        active_wallet.addresses.insert(address, DerivedAddress { path, account: None });
    }
    let tokens = bus.read(State::tokens);
    let active_wallet = &active_wallet;
    let key = &key;
    let tokens = &tokens;
    let from = AddressPath::OMNIBUS;
    let context = WalletContext {
        active_wallet,
        key,
        tokens,
        from,
        transfer: None,
        position: None,
        intent: Some(intent),
        submits: None,
    };
    let does = family.decode(&context, &planned.unsigned).unwrap();
    let amount = intent.amount_after_fee(planned.fee).unwrap();
    let wanted = Payment { asset: intent.asset, to: intent.destination.clone(), amount };
    assert_eq!((does.payments, does.cost), (vec![wanted], planned.fee));
    planned.fee
}

fn authorize(intent: &Intent, plan: Plan, key: KeyId, protocol: Protocol) -> Command {
    let signers = participants(protocol);
    let (PlannedTx { unsigned, fee }, spends) = plan;
    let attempt = AttemptAuthorized { attempt: 1, unsigned, fee, key, signers };
    Command::AuthorizeAttempt { transfer: intent.transfer, attempt, spends }
}

fn key_of(bus: &Bus, wallet: &TestWallet) -> KeyId {
    bus.read(|state| state.wallets[&wallet.id].active().unwrap().key)
}

/// Otherwise a compromised server could lock a whole wallet, because a reservation never changes.
#[tokio::test]
async fn the_log_refuses_to_reserve_more_utxos_than_a_cancellation_can_spend() {
    let bus = initialized_bus().await;
    let wallet = bus.funded_wallet(LTC, &[]).await;
    for number in 0..1_739 {
        bus.credit(wallet.deposit(format!("{number:064x}:0"), 100_000)).await;
    }
    let intent = Intent {
        transfer: bus.withdraw(&wallet, 50_000, 9_000).await,
        ..wallet.intent(50_000, 9_000)
    };
    let (planned, _) = plan(&bus, &intent, rate(10_000)).unwrap();
    let free = bus.read(|state| {
        let utxos = state.wallets[&wallet.id].active().unwrap().funds.utxos().unwrap();
        utxos.free.keys().cloned().collect::<Vec<_>>()
    });
    let reserve = |utxos: &[_]| {
        let plan = (planned.clone(), Spends::Utxos(utxos.to_vec()));
        authorize(&intent, plan, key_of(&bus, &wallet), Protocol::FrostSecp256k1Tr)
    };
    let refused = bus.try_run(reserve(&free)).await;
    let Err(CommandError::Refused(refusal)) = refused else { panic!("{refused:?}") };
    assert_eq!(refusal.reason, reasons::transaction_not_cancelable(1_739_usize));
    bus.run(reserve(&free[1..])).await;
}

/// Otherwise a compromised server could lock a withdrawal of any size, which no transaction could end.
#[tokio::test]
async fn the_log_refuses_to_reserve_less_than_a_withdrawal_pays() {
    let bus = initialized_bus().await;
    let wallet = bus.funded_wallet(LTC, &[1_000_000, 1_000]).await;
    let transfer = bus.withdraw(&wallet, 50_000, 9_000).await;
    let intent = Intent { transfer, ..wallet.intent(50_000, 9_000) };
    let (planned, _) = plan(&bus, &intent, rate(10_000)).unwrap();
    let tiny = bus.read(|state| {
        let utxos = state.wallets[&wallet.id].active().unwrap().funds.utxos().unwrap();
        utxos.free.largest_first().last().unwrap().outpoint.clone()
    });
    let plan = (planned, Spends::Utxos(vec![tiny]));
    let reserve = authorize(&intent, plan, key_of(&bus, &wallet), Protocol::FrostSecp256k1Tr);
    let refused = bus.try_run(reserve).await;
    let Err(CommandError::Refused(refusal)) = refused else { panic!("{refused:?}") };
    assert_eq!(refusal.reason, reasons::transaction_funds_not_reserved());
}

/// Otherwise any client could lock a wallet's UTXOs, with transactions that signers refuse.
#[tokio::test]
async fn the_log_refuses_a_withdrawal_to_a_change_address() {
    let bus = initialized_bus().await;
    let wallet = bus.funded_wallet(LTC, &[1_000_000]).await;
    let change = bus.read(|state| {
        let key = WalletContext::from_state(state, wallet.id).unwrap().key;
        key_address(key, LTC, bitcoin::CHANGE).unwrap()
    });
    let intent = wallet.intent_to(change.clone(), 50_000, 9_000);
    let (proposal, expires_at) = (ProposalId(intent.transfer.0), bus.now().plus_seconds(600));
    let refused = bus
        .try_run(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at })
        .await;
    let Err(CommandError::Refused(refusal)) = refused else { panic!("{refused:?}") };
    assert_eq!(refusal.reason, reasons::destination_is_change(&change));
}

/// Otherwise any client could use up the fee budget, with transactions that nodes reject.
#[tokio::test]
async fn the_log_refuses_a_tron_withdrawal_to_its_own_sender() {
    let (bus, tron) = (empty_bus().await, Network::TRON_NILE);
    bus.initialize_with(simulated_signers(), withdrawal_policy(&[tron])).await;
    let wallet = bus.funded_wallet(tron, &[9_000_000]).await;
    let intent = wallet.intent_to(wallet.address.clone(), 1, 2_000_000);
    let (proposal, expires_at) = (ProposalId(intent.transfer.0), bus.now().plus_seconds(600));
    let request = Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at };
    let refused = bus.try_run(request).await;
    let Err(CommandError::Refused(refusal)) = refused else { panic!("{refused:?}") };
    assert_eq!(refusal.reason, reasons::destination_is_sender(&wallet.address));
}

/// Otherwise any client could burn the institution's gas, or block its nonces with a transaction that
/// fits in no block.
#[tokio::test]
async fn a_recipient_cannot_demand_more_than_half_a_million_gas() {
    let bus = initialized_bus().await;
    let wallet = bus.funded_wallet(ETH, &[GWEI * GWEI]).await;
    let (payer, request) = approved(&bus, &wallet.intent(1, GWEI * GWEI / 2));
    let fee = |needed| {
        let (estimate, tx_params) = (Estimate::Succeeds { gas: needed }, TxParams::new(&gas(0, 1)));
        let planned = planner(ETH).unwrap().plan(&payer, &request, &estimate, &tx_params);
        planned.map(|(planned, _)| planned.fee.units())
    };
    assert_eq!(fee(490_000).unwrap(), 500_000);
    assert!(matches!(fee(500_001), Err(PlanError::WouldFail(_))));
}

#[tokio::test]
async fn a_plan_does_what_the_intent_says() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[1_000_000, 2_000_000]).await;
    let intent = ltc.intent(1_500_000, 100_000);
    let planned = plan(&bus, &intent, rate(10_000)).unwrap();
    assert!(checked_fee(&bus, &ltc, &intent, &planned) > Amount::ZERO);

    let bch = bus.funded_wallet(Network::BITCOIN_CASH_REGTEST, &[2_000_000]).await;
    let intent = bch.intent(1_500_000, 100_000);
    let planned = plan(&bus, &intent, rate(2_000)).unwrap();
    assert!(checked_fee(&bus, &bch, &intent, &planned) > Amount::ZERO);

    let eth = bus.funded_wallet(ETH, &[10 * GWEI * GWEI]).await;
    let intent = eth.intent(GWEI, 1_000_000 * GWEI);
    let planned = plan(&bus, &intent, gas(GWEI, GWEI)).unwrap();
    assert_eq!(planned.1, Spends::AccountNonce(0));
    // Twice the base fee and the priority fee, for the gas of a plain payment.
    assert_eq!(checked_fee(&bus, &eth, &intent, &planned), Amount::new(21_000 * 3 * GWEI));
}

#[tokio::test]
async fn a_wallet_can_be_emptied_if_the_amount_includes_the_fee() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[1_000_000, 2_000_000]).await;
    let eth = bus.funded_wallet(ETH, &[GWEI * GWEI]).await;
    let all_ltc = 3_000_000;
    let all_eth = GWEI * GWEI;
    let everything = |wallet: &TestWallet, amount, max_fee| {
        let intent = wallet.intent(amount, max_fee);
        (Intent { subtract_fee: true, ..intent.clone() }, intent)
    };
    let (included, added) = everything(&ltc, all_ltc, 100_000);
    let planned = plan(&bus, &included, rate(10_000)).unwrap();
    assert!(checked_fee(&bus, &ltc, &included, &planned) > Amount::ZERO);
    let error = plan(&bus, &added, rate(10_000)).unwrap_err();
    assert!(matches!(error, PlanError::Impossible(_)), "{error:?}");

    let (included, added) = everything(&eth, all_eth, 1_000_000 * GWEI);
    let planned = plan(&bus, &included, gas(GWEI, GWEI)).unwrap();
    assert_eq!(checked_fee(&bus, &eth, &included, &planned), Amount::new(21_000 * 3 * GWEI));
    let error = plan(&bus, &added, gas(GWEI, GWEI)).unwrap_err();
    assert!(matches!(error, PlanError::Impossible(_)), "{error:?}");
}

/// A cold wallet overpays up front, because signing a fee bump would take another offline signing
/// session.
#[tokio::test]
async fn a_cold_payment_offers_a_higher_fee_within_the_max_fee() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[3_000_000]).await;
    let eth = bus.funded_wallet(ETH, &[GWEI * GWEI]).await;
    let fee = |wallet: &TestWallet, max_fee: u128, tx_params: &TxParams, tier: Tier| {
        let (payer, request) = approved(&bus, &wallet.intent(1_500_000, max_fee));
        let payer = Payer { tier, ..payer };
        let planned = planner(wallet.network).unwrap().plan(&payer, &request, &PLAIN, tx_params);
        planned.unwrap().0.fee.units()
    };
    let market = TxParams::new(&rate(10_000));
    let hot = fee(&ltc, 100_000, &market, Tier::Hot);
    assert_eq!(fee(&ltc, 100_000, &market, Tier::Cold), 3 * hot);
    assert!(fee(&ltc, 2 * hot, &market, Tier::Cold) <= 2 * hot);
    let market = TxParams::new(&gas(GWEI, GWEI));
    let max_fee = 21_000 * 40 * GWEI;
    assert_eq!(fee(&eth, max_fee, &market, Tier::Hot), 21_000 * 3 * GWEI);
    assert_eq!(fee(&eth, max_fee, &market, Tier::Cold), max_fee);
}

/// The recipient can gain code before the payment is signed.
#[tokio::test]
async fn a_cold_payment_gets_the_gas_that_its_max_fee_can_spare() {
    let bus = initialized_bus().await;
    let eth = bus.funded_wallet(ETH, &[GWEI * GWEI]).await;
    let market = TxParams::new(&gas(GWEI, GWEI));
    let chain = ethereum::Chain::for_network(ETH).unwrap();
    for (gwei, limit) in [(5, 21_000), (40, 42_000), (900, 63_000)] {
        let (payer, request) = approved(&bus, &eth.intent(GWEI, 21_000 * gwei * GWEI));
        let payer = Payer { tier: Tier::Cold, ..payer };
        let (planned, _) = planner(ETH).unwrap().plan(&payer, &request, &PLAIN, &market).unwrap();
        let unsigned = ethereum::UnsignedTx::parse(chain, planned.unsigned.as_slice()).unwrap();
        assert_eq!(unsigned.gas().limit, limit);
    }
}

/// The 25% margin is added to the current gas estimate.
#[tokio::test]
async fn a_contract_gets_a_quarter_more_gas_within_the_max_fee() {
    let bus = initialized_bus().await;
    let eth = bus.funded_wallet(ETH, &[GWEI * GWEI]).await;
    let intent = eth.intent(GWEI, 40_000 * 4 * GWEI);
    let (payer, request) = approved(&bus, &intent);
    let tx_params = TxParams::new(&gas(3 * GWEI / 2, GWEI));
    let plan = |estimate| planner(ETH).unwrap().plan(&payer, &request, &estimate, &tx_params);
    let planned = plan(Estimate::Succeeds { gas: 32_000 }).unwrap();
    assert_eq!(checked_fee(&bus, &eth, &intent, &planned), intent.max_fee);
    let error = plan(Estimate::Succeeds { gas: 56_000 }).unwrap_err();
    assert!(matches!(error, PlanError::AboveMaxFee(_)), "{error:?}");
    let error = plan(Estimate::Fails { reason: "not now".to_owned() }).unwrap_err();
    assert_eq!(error, PlanError::WouldFail(reasons::plan_simulation_failed("not now")));
}

/// On Arbitrum, gas also pays for publishing the transaction.
#[tokio::test]
async fn a_plain_payment_gets_the_gas_that_its_network_takes() {
    let bus = initialized_bus().await;
    let eth = bus.funded_wallet(ETH, &[10 * GWEI * GWEI]).await;
    let intent = eth.intent(GWEI, 1_000_000 * GWEI);
    let fees = ethereum::EthereumTxParams { gas: 100_000, ..gas(GWEI, GWEI) };
    let planned = plan(&bus, &intent, fees).unwrap();
    assert_eq!(checked_fee(&bus, &eth, &intent, &planned), Amount::new(125_000 * 3 * GWEI));
}

#[tokio::test]
async fn a_fee_is_lowered_to_the_max_fee_unless_nodes_would_not_relay_it() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[10_000_000]).await;
    let max_fee = 10_000;
    let intent = ltc.intent(1_000_000, max_fee);
    let planned = plan(&bus, &intent, rate(1_000_000)).unwrap();
    let fee = checked_fee(&bus, &ltc, &intent, &planned);
    assert!(fee <= Amount::new(max_fee) && fee > Amount::new(max_fee / 2), "{fee}");

    let intent = ltc.intent(1_000_000, 50);
    let error = plan(&bus, &intent, rate(1_000_000)).unwrap_err();
    assert!(matches!(error, PlanError::AboveMaxFee(_)), "{error:?}");
}

#[tokio::test]
async fn the_max_fee_must_cover_twice_the_base_fee_plus_the_priority_fee() {
    let bus = initialized_bus().await;
    let eth = bus.funded_wallet(ETH, &[10 * GWEI * GWEI]).await;
    let max_fee = 21_000 * 5 * GWEI;
    let intent = eth.intent(GWEI, max_fee);
    let planned = plan(&bus, &intent, gas(2 * GWEI, GWEI)).unwrap();
    // On BNB Smart Chain, the base fee is zero and the priority fee is the whole price.
    for fees in [gas(2 * GWEI + 1, GWEI), gas(0, 5 * GWEI + 1)] {
        let error = plan(&bus, &intent, fees).unwrap_err();
        assert_eq!(error.reason().code(), "plan_max_fee_lacks_headroom");
    }
    assert_eq!(checked_fee(&bus, &eth, &intent, &planned), Amount::new(max_fee));
    for fees in [gas(6 * GWEI, GWEI), gas(u128::MAX, u128::MAX)] {
        let error = plan(&bus, &intent, fees).unwrap_err();
        assert!(matches!(error, PlanError::AboveMaxFee(_)), "{error:?}");
    }
}

#[tokio::test]
async fn a_plan_waits_for_reserved_utxos_but_not_for_missing_funds() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[1_000_000, 2_000_000]).await;
    let first = bus.withdraw(&ltc, 1_900_000, 10_000).await;
    let intent = ltc.intent(1_900_000, 10_000);
    let first = Intent { transfer: first, ..intent.clone() };
    let planned = plan(&bus, &first, rate(10_000)).unwrap();
    let key = key_of(&bus, &ltc);
    let frost = Protocol::FrostSecp256k1Tr;
    bus.run(authorize(&first, planned, key, frost)).await;

    let error = plan(&bus, &intent, rate(10_000)).unwrap_err();
    assert!(matches!(error, PlanError::NotYet(_)), "{error:?}");
    let more = ltc.intent(3_000_000, 10_000);
    let error = plan(&bus, &more, rate(10_000)).unwrap_err();
    assert!(matches!(error, PlanError::Impossible(_)), "{error:?}");
    let dust = ltc.intent(10, 10_000);
    let error = plan(&bus, &dust, rate(10_000)).unwrap_err();
    assert!(matches!(error, PlanError::Impossible(_)), "{error:?}");
}

#[tokio::test]
async fn a_withdrawal_that_only_high_fees_prevent_waits_for_lower_ones() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[1_000_000]).await;
    let nearly_all = ltc.intent(995_000, 5_000);
    let dust_after_fee = Intent { subtract_fee: true, ..ltc.intent(16_000, 15_900) };
    for intent in [nearly_all, dust_after_fee] {
        let error = plan(&bus, &intent, rate(200_000)).unwrap_err();
        assert!(matches!(error, PlanError::NotYet(_)), "{error:?}");
        plan(&bus, &intent, rate(20_000)).unwrap();
    }
}

#[tokio::test]
async fn a_withdrawal_is_not_sent_without_change_for_fee_bumps_if_the_wallet_has_it() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[1_000_000, 2_000_000]).await;
    // This max fee is below the market, and leaves no room for the second input.
    let error = plan(&bus, &ltc.intent(1_990_000, 1_000), rate(10_000)).unwrap_err();
    assert!(matches!(error, PlanError::AboveMaxFee(_)), "{error:?}");
    let (_, spends) = plan(&bus, &ltc.intent(1_990_000, 20_000), rate(10_000)).unwrap();
    assert!(matches!(spends, Spends::Utxos(utxos) if utxos.len() == 2));

    let transfer = bus.withdraw(&ltc, 100_000, 10_000).await;
    let other = Intent { transfer, ..ltc.intent(100_000, 10_000) };
    let planned = plan(&bus, &other, rate(10_000)).unwrap();
    bus.run(authorize(&other, planned, key_of(&bus, &ltc), Protocol::FrostSecp256k1Tr)).await;
    let error = plan(&bus, &ltc.intent(998_000, 20_000), rate(10_000)).unwrap_err();
    assert!(matches!(error, PlanError::NotYet(_)), "{error:?}");
}

#[tokio::test]
async fn a_payment_that_needs_too_many_utxos_says_so() {
    let bus = initialized_bus().await;
    // An HSM signs 100 inputs at most.
    let bch = bus.funded_wallet(Network::BITCOIN_CASH_REGTEST, &[100_000; 110]).await;
    let intent = bch.intent(10_500_000, 100_000);
    let error = plan(&bus, &intent, rate(1_000)).unwrap_err();
    assert!(matches!(error, PlanError::TooLarge(_)), "{error:?}");
}

/// After a cancellation, the account's next transaction must spend the cancellation's output. If
/// the server falsely reported the cancellation, that transaction is then invalid, so the recipient
/// isn't paid twice. If necessary, planning waits for the output.
#[tokio::test]
async fn a_plan_spends_what_the_cancellations_of_its_account_returned() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[1_000_000, 2_000_000]).await;
    let intent = ltc.intent(900_000, 100_000);
    let (payer, request) = approved(&bus, &intent);
    let with = |id: &str| {
        let payer = Payer { spend_next: [id.into()].into(), ..payer.clone() };
        planner(LTC).unwrap().plan(&payer, &request, &PLAIN, &TxParams::new(&rate(10_000)))
    };
    for outpoint in payer.funds.utxos().unwrap().free.keys() {
        let Spends::Utxos(spent) = with(outpoint.txid.as_str()).unwrap().1 else { panic!() };
        assert!(spent.contains(outpoint), "{spent:?}");
    }
    let error = with(&"00".repeat(32)).unwrap_err();
    assert!(matches!(error, PlanError::NotYet(_)), "{error:?}");
}

#[tokio::test]
async fn a_plan_waits_for_a_held_balance_but_not_for_missing_funds() {
    let poor = initialized_bus().await;
    let wallet = poor.funded_wallet(ETH, &[50 * GWEI * GWEI]).await;
    let (payer, request) = approved(&poor, &wallet.intent(60 * GWEI * GWEI, GWEI * GWEI));
    let too_poor = Estimate::Fails { reason: "insufficient funds".to_owned() };
    let tx_params = TxParams::new(&gas(GWEI, GWEI));
    let error = planner(ETH).unwrap().plan(&payer, &request, &too_poor, &tx_params).unwrap_err();
    assert!(matches!(error, PlanError::Impossible(_)), "{error:?}");
    // Funds at deposit addresses are swept to the omnibus address later.
    let total = [(wallet.network.native_asset(), Amount::new(61 * GWEI * GWEI))].into();
    let later = Payer { total, ..payer };
    let error = planner(ETH).unwrap().plan(&later, &request, &too_poor, &tx_params).unwrap_err();
    assert!(matches!(error, PlanError::NotYet(_)), "{error:?}");

    let bus = initialized_bus().await;
    let eth = bus.funded_wallet(ETH, &[100 * GWEI * GWEI]).await;
    let intent = eth.intent(60 * GWEI * GWEI, GWEI * GWEI);

    // Another transfer holds half of it.
    let held = bus.withdraw(&eth, 49 * GWEI * GWEI, GWEI * GWEI).await;
    let held = Intent { transfer: held, ..eth.intent(49 * GWEI * GWEI, GWEI * GWEI) };
    let planned = plan(&bus, &held, gas(GWEI, GWEI)).unwrap();
    let hsm = Protocol::Pkcs11Secp256k1;
    bus.run(authorize(&held, planned, key_of(&bus, &eth), hsm)).await;
    let error = plan(&bus, &intent, gas(GWEI, GWEI)).unwrap_err();
    assert!(matches!(error, PlanError::NotYet(_)), "{error:?}");
}

#[tokio::test]
async fn the_ledger_accepts_one_of_two_plans_for_the_same_utxo() {
    let bus = initialized_bus().await;
    let ltc = bus.funded_wallet(LTC, &[5_000_000]).await;
    let intent = ltc.intent(1_000_000, 10_000);
    let frost = Protocol::FrostSecp256k1Tr;
    let key = key_of(&bus, &ltc);
    let first_id = bus.withdraw(&ltc, 1_000_000, 10_000).await;
    let second_id = bus.withdraw(&ltc, 1_000_000, 10_000).await;
    let first_intent = Intent { transfer: first_id, ..intent.clone() };
    let second_intent = Intent { transfer: second_id, ..intent };
    let first_plan = plan(&bus, &first_intent, rate(10_000)).unwrap();
    let second_plan = plan(&bus, &second_intent, rate(10_000)).unwrap();
    assert_eq!(first_plan.1, second_plan.1);
    let again = authorize(&first_intent, first_plan.clone(), key, frost);
    bus.run(authorize(&first_intent, first_plan, key, frost)).await;
    // The job may repeat its step.
    assert!(bus.run(again).await.events.is_empty());
    let refused = bus.try_run(authorize(&second_intent, second_plan, key, frost)).await;
    let Err(CommandError::Refused(refusal)) = refused else { panic!("{refused:?}") };
    assert_eq!(refusal.code, ErrorCode::WalletReserved);
}

#[tokio::test]
async fn only_one_of_two_plans_for_an_account_nonce_is_accepted() {
    let bus = initialized_bus().await;
    let eth = bus.funded_wallet(ETH, &[100 * GWEI * GWEI]).await;
    let intent = eth.intent(GWEI, GWEI * GWEI);
    let hsm = Protocol::Pkcs11Secp256k1;
    let key = key_of(&bus, &eth);
    let first_id = bus.withdraw(&eth, GWEI, GWEI * GWEI).await;
    let second_id = bus.withdraw(&eth, GWEI, GWEI * GWEI).await;
    let first_intent = Intent { transfer: first_id, ..intent.clone() };
    let second_intent = Intent { transfer: second_id, ..intent };
    let cheap = gas(GWEI, GWEI);
    let first_plan = plan(&bus, &first_intent, cheap).unwrap();
    let second_plan = plan(&bus, &second_intent, cheap).unwrap();
    bus.run(authorize(&first_intent, first_plan, key, hsm)).await;
    let refused = bus.try_run(authorize(&second_intent, second_plan, key, hsm)).await;
    let Err(CommandError::Refused(refusal)) = refused else { panic!("{refused:?}") };
    assert_eq!(refusal.code, ErrorCode::WalletReserved);
    let again = plan(&bus, &second_intent, cheap).unwrap();
    assert_eq!(again.1, Spends::AccountNonce(1));
    bus.run(authorize(&second_intent, again, key, hsm)).await;
}
