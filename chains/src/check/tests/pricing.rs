//! Tests fee escalation and the sufficient max fee, in every family that can exceed a max fee.
//!
//! *Escalation* is the planner doubling a transaction's price because the node rejects it or block
//! producers leave it out. The *sufficient max fee* is the fee limit that is suggested when
//! planning fails with `AboveMaxFee`.

use super::*;
use crate::{Escalation, PlannedTx, planner};
use proptest::{prelude::ProptestConfig, proptest};
use serde_json::json;

const FUNDS: u64 = 500_000_000;
const AMPLE: Amount = Amount::new(10_u128.pow(18));
/// The [`market`] level at which first attempts are signed.
const CALM: u64 = 2;
const REJECTED: Option<Escalation> = Some(Escalation::Rejected { min_priority_fee: None });
const STALLED: Option<Escalation> = Some(Escalation::Stalled);
const WITH_FEE_BUMPS: [Network; 5] =
    [Network::BITCOIN, Network::ETHEREUM, Network::OPTIMISM, Network::STARKNET, Network::SOLANA];

/// Returns fees that are proportional to `level`, where the network has a market.
fn market(network: Network, level: u64) -> TxParams {
    let price = u128::from(level);
    match network.namespace() {
        "bip122" => TxParams::new(&bitcoin::BitcoinTxParams {
            per_kvb: 1_000 * level,
            floor_per_kvb: 1_000,
        }),
        "eip155" => TxParams::new(&ethereum::EthereumTxParams {
            next_base_fee: 1_000 * price,
            priority_fee: 10 * price,
            gas: MIN_GAS,
            other_costs: if network.caps_costs() { 0 } else { 50_000_000 * price },
        }),
        "starknet" => TxParams::new(&starknet::StarknetTxParams {
            l1_gas: 100 * price,
            l2_gas: 100 * price,
            l1_data_gas: 100 * price,
        }),
        "solana" => TxParams::new(&solana::SolanaTxParams {
            blockhash: "1".repeat(32).into(),
            unit_price: 100_000 * level,
            rent: 897_840,
        }),
        "tron" => TxParams::new(&tron::TronTxParams {
            block: "07".repeat(32).into(),
            time_ms: NOW.micros() / 1_000,
            energy_price: 100,
        }),
        _ => utxo_tx_params(network),
    }
}

fn ample_funds(network: Network) -> Funds {
    if network.funds().has_utxos() {
        let free = serde_json::from_value(json!([utxo(1, FUNDS)])).unwrap();
        return Funds::Utxos(UtxoSet { free, ..UtxoSet::default() });
    }
    let mut account = Balance::default().at(AddressPath::OMNIBUS).clone();
    account.assets.entry(network.native_asset()).or_default().amount = AMPLE.saturating_add(AMPLE);
    let mut balance = json!(Balance::default());
    balance["addresses"] = json!({ "0": account });
    Funds::Balance(serde_json::from_value(balance).unwrap())
}

/// A withdrawal whose attempts all come from the planner.
struct Priced {
    network: Network,
    tier: Tier,
    withdrawal: ApprovedWithdrawal,
}

impl Priced {
    fn new(network: Network, tier: Tier) -> Self {
        let mut withdrawal = ApprovedWithdrawal::on(network);
        // Above every network's minimum.
        withdrawal.intent.amount = sats(2_000_000);
        withdrawal.reserve(&[utxo(1, FUNDS)], NONCE);
        withdrawal.approve();
        Self { network, tier, withdrawal }
    }

    fn first(&self, max_fee: Amount, level: u64) -> Result<PlannedTx, PlanError> {
        let mut request = self.withdrawal.request().clone();
        request.intent.max_fee = max_fee;
        let payer = Payer {
            key: self.withdrawal.key.clone(),
            tier: self.tier,
            funds: ample_funds(self.network),
            total: AssetAmounts::new(),
            tokens: Tokens::default(),
            spend_next: [].into(),
        };
        let (estimate, fees) = (Estimate::Succeeds { gas: 0 }, market(self.network, level));
        Ok(planner(self.network).unwrap().plan(&payer, &request, &estimate, &fees)?.0)
    }

    fn replacement(
        &self,
        returns: Option<ReturnPurpose>,
        escalation: Option<Escalation>,
        max_fee: Amount,
        level: u64,
    ) -> Result<PlannedTx, PlanError> {
        let stuck = StuckTransfer { attempts: self.withdrawal.attempts(), returns, max_fee };
        let fees = market(self.network, level).with_escalation(escalation);
        planner(self.network).unwrap().replace(&self.withdrawal.wallet_context(), &stuck, &fees)
    }

    /// Records a payment as signed, and returns its fee.
    fn sign(&mut self, planned: PlannedTx) -> Amount {
        let attempt = self.withdrawal.attempt(planned.unsigned);
        self.withdrawal.record(attempt);
        self.withdrawal.sign();
        planned.fee
    }

    /// Returns a withdrawal with a signed first attempt, and its fee.
    fn signed(network: Network, tier: Tier, max_fee: Amount) -> (Self, Amount) {
        let mut priced = Self::new(network, tier);
        let fee = priced.sign(priced.first(max_fee, CALM).unwrap());
        (priced, fee)
    }

    /// Asserts that `plan` fails with `too_low`, and pays the market fee with each max fee that it
    /// suggests. The first of those must also survive a doubling of fees.
    fn assert_suggestions_suffice(
        &self,
        too_low: Amount,
        level: u64,
        returns: Option<ReturnPurpose>,
        plan: impl Fn(Amount, u64) -> Result<PlannedTx, PlanError>,
    ) {
        let network = self.network;
        let Err(PlanError::AboveMaxFee(shortfall)) = plan(too_low, level) else {
            panic!("{network}, {returns:?}: {:?}", plan(too_low, level))
        };
        let unchanged = shortfall.sufficient_max_fees(Amount::ZERO).map(|max_fee| (max_fee, level));
        let doubled = (shortfall.sufficient_max_fee(Amount::ZERO), 2 * level);
        for (max_fee, level) in unchanged.into_iter().chain([doubled]) {
            let PlannedTx { unsigned, fee } = plan(max_fee, level).unwrap();
            let (family, fees) = (planner(network).unwrap(), market(network, level));
            let is_underpriced = if matches!(returns, Some(ReturnPurpose::Cpfp { .. })) {
                let parent = &self.withdrawal.attempts().current.unsigned;
                family.is_package_underpriced(network, &[parent, &unsigned], &fees)
            } else {
                family.is_underpriced(network, &unsigned, &fees)
            };
            assert_eq!(is_underpriced, Some(false), "{network}, {returns:?}, {max_fee}");
            assert!(fee <= max_fee, "{network}, {returns:?}");
        }
    }

    fn gas(&self) -> Gas {
        let chain = ethereum::Chain::for_network(self.network).unwrap();
        let current = &self.withdrawal.attempts().current.unsigned;
        ethereum::UnsignedTx::parse(chain, current.as_slice()).unwrap().gas()
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6))]

    #[test]
    fn the_suggested_max_fee_suffices_for_a_first_attempt(level in 2_u64..200, low in 1_u64..100) {
        let others = [Network::BITCOIN_CASH, Network::CARDANO, Network::TRON];
        for network in WITH_FEE_BUMPS.into_iter().chain(others) {
            let priced = Priced::new(network, Tier::Hot);
            let plan = |max_fee, level| priced.first(max_fee, level);
            priced.assert_suggestions_suffice(sats(low), level, None, plan);
        }
    }

    #[test]
    fn the_suggested_max_fee_suffices_for_a_replacement(level in 5_u64..200) {
        for network in WITH_FEE_BUMPS {
            let (priced, fee) = Priced::signed(network, Tier::Hot, AMPLE);
            let cpfp = network.funds().has_utxos().then_some(Some(ReturnPurpose::Cpfp { parent: 1 }));
            for returns in [None, Some(ReturnPurpose::Cancellation)].into_iter().chain(cpfp) {
                for escalation in [None, REJECTED, STALLED] {
                    let plan = |max_fee, level| priced.replacement(returns, escalation, max_fee, level);
                    priced.assert_suggestions_suffice(fee, level, returns, plan);
                }
            }
        }
    }
}

#[test]
fn escalation_uses_the_whole_budget_in_few_attempts() {
    for (network, tier, escalation) in [
        (Network::BITCOIN, Tier::Hot, REJECTED),
        (Network::BITCOIN, Tier::Hot, STALLED),
        (Network::BITCOIN_CASH, Tier::Hot, REJECTED),
        (Network::ETHEREUM, Tier::Hot, REJECTED),
        (Network::ETHEREUM, Tier::Cold, REJECTED),
        (Network::ETHEREUM, Tier::Hot, STALLED),
        (Network::STARKNET, Tier::Hot, REJECTED),
    ] {
        // Six doublings leave less than the 10% that a regular replacement adds.
        let budget = Amount::new(Priced::signed(network, Tier::Hot, AMPLE).1.units() * 66);
        let (mut priced, mut fee) = Priced::signed(network, tier, budget);
        while let Ok(planned) = priced.replacement(None, escalation, budget, CALM) {
            fee = priced.sign(planned);
            assert!(priced.withdrawal.attempts().current.attempt < 15, "{network}");
        }
        assert_eq!(fee, budget, "{network}, {escalation:?}");
        if network == Network::ETHEREUM {
            let gas = priced.gas();
            assert!(gas.max_priority_fee * 100 >= gas.max_fee_per_gas * 99, "{gas:?}");
        }
        let plan = |max_fee, level| priced.replacement(None, escalation, max_fee, level);
        priced.assert_suggestions_suffice(budget, CALM, None, plan);
    }
}

#[test]
fn a_minimum_tip_that_the_node_names_is_met_at_once_or_by_the_first_suggestion() {
    let (mut priced, fee) = Priced::signed(Network::ETHEREUM, Tier::Hot, AMPLE);
    let demand = Some(Escalation::Rejected { min_priority_fee: Some(900_000) });
    let Err(PlanError::AboveMaxFee(shortfall)) = priced.replacement(None, demand, fee, CALM) else {
        panic!("the max fee can't pay that tip")
    };
    let max_fee = shortfall.sufficient_max_fee(Amount::ZERO);
    priced.sign(priced.replacement(None, demand, max_fee, CALM).unwrap());
    assert_eq!(priced.gas().max_priority_fee, 900_000);
}

#[test]
fn a_solana_payment_that_is_left_out_keeps_offering_more() {
    let (mut priced, mut fee) = Priced::signed(Network::SOLANA, Tier::Hot, AMPLE);
    for _ in 0..8 {
        let higher = priced.sign(priced.replacement(None, STALLED, AMPLE, CALM).unwrap());
        assert!(higher > fee);
        fee = higher;
    }
}

#[test]
fn a_starknet_payment_that_is_left_out_tips_more_until_its_budget_is_used() {
    let network = Network::STARKNET;
    let budget = Amount::new(Priced::signed(network, Tier::Hot, AMPLE).1.units() * 20);
    let (mut priced, mut fee) = Priced::signed(network, Tier::Hot, budget);
    let mut tips = Vec::new();
    while let Ok(planned) = priced.replacement(None, STALLED, budget, CALM) {
        // The tip is the fourth word.
        tips.push(u64::from_be_bytes(planned.unsigned.as_slice()[120..128].try_into().unwrap()));
        fee = priced.sign(planned);
        assert!(fee <= budget && tips.len() < 15, "{tips:?}");
    }
    assert_eq!(tips[..3], [25, 50, 100]);
    assert!(fee.units() * 11 > budget.units() * 10, "another replacement would fit");
    let plan = |max_fee, level| priced.replacement(None, STALLED, max_fee, level);
    priced.assert_suggestions_suffice(budget, CALM, None, plan);
}
