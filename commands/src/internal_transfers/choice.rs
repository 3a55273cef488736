//! Chooses a wallet's next *internal transfer*, based on the funds at its addresses and current
//! fees. Such a transfer moves funds between our own addresses, like a sweep of a deposit address.
//! It needs no votes, but its fee must stay within limits that the quorum has approved.
//!
//! On some networks an address needs *gas*, some of the native asset, to pay the fee of a token
//! transfer. If a deposit address lacks it, the wallet's omnibus address first sends it a gas
//! top-up.

use super::{rejected::Rejected, top_up::UnfundedSweep};
use std::collections::BTreeSet;
use strongroom_chains::{Planner, planner};
use strongroom_domain::{
    AddressPath, Amount, Asset, DepositId, FAN_OUT_OUTPUTS, InternalTransferLimits, Tokens,
    key::{ActiveKey, KeyScheme},
    max_internal_transfer_cost,
    wallet::{ActiveWallet, Balance, Funds, OutPoint, Utxo, UtxoSet},
};

/// Returns the current fee for an internal transfer of an asset with this many inputs, or `None` on
/// overflow.
pub(super) type Fee<'a> = &'a dyn Fn(Asset, &ActiveKey, usize) -> Option<Amount>;

/// The next internal transfer, or why there is none.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Choice {
    Move(PlannedTransfer),
    /// Some funds are worth moving, but the approved limits don't allow this cost. For a token, it
    /// includes earlier gas top-ups.
    TooExpensive(Amount),
    /// A token is worth moving, but the omnibus address lacks this much of the native asset.
    Needs(Amount),
    /// An internal transfer would not deliver 20 times its fee.
    TooLittle,
}

/// What an internal transfer carries, and what it may cost.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct PlannedTransfer {
    /// The source address, on account-based networks.
    pub(super) from: AddressPath,
    pub(super) asset: Asset,
    /// Empty if the wallet has a balance instead of UTXOs.
    pub(super) utxos: Vec<OutPoint>,
    pub(super) amount: Amount,
    /// The maximum total fee, including fee bumps.
    pub(super) max_fee: Amount,
    /// Set for a gas top-up.
    pub(super) gas_for: Option<GasReceiver>,
}

/// A deposit address that lacks the gas to sweep a token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct GasReceiver {
    pub(super) address: AddressPath,
    /// The deposit that waits for the gas.
    pub(super) deposit: DepositId,
}

/// Everything that determines a wallet's next internal transfer.
pub(super) struct TransferChooser<'a> {
    pub(super) active_wallet: &'a ActiveWallet,
    pub(super) key: &'a ActiveKey,
    pub(super) tokens: &'a Tokens,
    pub(super) limits: &'a InternalTransferLimits,
    pub(super) fee: Fee<'a>,
    /// The fee of a gas top-up, once one has been simulated.
    pub(super) top_up_fee: Option<Amount>,
    /// The addresses involved in a pending internal transfer.
    pub(super) busy: &'a BTreeSet<AddressPath>,
    /// The tokens that can't leave an address now.
    pub(super) rejected: &'a Rejected,
}

/// The maximum number of addresses or UTXOs considered per asset, because no other task can use the
/// bus meanwhile. If that many are waiting for gas or lower fees, the rest wait too.
pub(super) const MAX_CANDIDATES: usize = 1_000;

/// The maximum number of UTXOs that one internal transfer spends.
pub(super) fn max_utxos(wallet: &ActiveWallet, key: &ActiveKey) -> usize {
    planner(wallet.network).map_or(1, |planner| planner.max_sweep_inputs(key))
}

/// Returns whether a withdrawal could need more UTXOs than a transaction can spend. Always `false`
/// for multisig wallets, because users would have to sign each consolidation.
pub(super) fn has_too_many_utxos(wallet: &ActiveWallet, utxos: &UtxoSet, key: &ActiveKey) -> bool {
    key.plan.protocol.scheme() != KeyScheme::Multisig && utxos.free.len() > max_utxos(wallet, key)
}

/// Returns the smallest UTXOs worth more than `utxo_cost`, in descending order. It spares the
/// wallet's largest, so that withdrawals continue meanwhile and no fan-out is undone.
fn consolidation_candidates(utxos: &UtxoSet, utxo_cost: Amount, max_utxos: usize) -> Vec<&Utxo> {
    let spared = FAN_OUT_OUTPUTS.min(max_utxos / 2);
    let mut smallest: Vec<_> =
        utxos.free.smallest_above(utxo_cost).take(max_utxos.saturating_add(spared)).collect();
    smallest.truncate(smallest.len().saturating_sub(spared));
    smallest.reverse();
    smallest
}

impl TransferChooser<'_> {
    pub(super) fn next(&self) -> Choice {
        match &self.active_wallet.funds {
            Funds::Utxos(utxos) => self.choose_utxos(utxos),
            Funds::Balance(balance) => self.choose_address(balance),
        }
    }

    /// Returns the most that the next transfer may cost.
    fn max_cost(&self) -> Amount {
        self.limits.max_fee.min(self.limits.budget.left(self.limits.total))
    }

    fn is_rotated(&self) -> bool {
        self.limits.rotation.is_some()
    }

    /// Chooses the largest UTXOs of a rotated wallet, so that most of its value is safe soon.
    /// Otherwise consolidates the smallest ones if there are too many.
    fn choose_utxos(&self, utxos: &UtxoSet) -> Choice {
        let max_utxos = max_utxos(self.active_wallet, self.key);
        let free: Vec<&Utxo> = if self.is_rotated() {
            utxos.free.largest_first().take(max_utxos).collect()
        } else if has_too_many_utxos(self.active_wallet, utxos, self.key)
            && let Some(utxo_cost) = self.utxo_cost()
        {
            consolidation_candidates(utxos, utxo_cost, max_utxos)
        } else {
            return Choice::TooLittle;
        };
        let Ok(planner) = planner(self.active_wallet.network) else { return Choice::TooLittle };
        let free = planner.combinable(self.tokens, free);
        let parts = free.into_iter().map(|utxo| (Some(&utxo.outpoint), utxo.amount));
        let choice = self.choose_native(AddressPath::OMNIBUS, &parts.collect::<Vec<_>>());
        // Consolidating a single UTXO would only burn its fee, again and again.
        let is_single = matches!(&choice, Choice::Move(transfer) if transfer.utxos.len() == 1);
        if is_single && !self.is_rotated() { Choice::TooLittle } else { choice }
    }

    /// Returns the marginal fee of one more input.
    fn utxo_cost(&self) -> Option<Amount> {
        let native = self.active_wallet.network.native_asset();
        let cost = |inputs| (self.fee)(native, self.key, inputs);
        cost(2)?.checked_sub(cost(1)?)
    }

    /// Chooses the next address to sweep. The omnibus address pays for gas, so a rotation empties
    /// it last.
    fn choose_address(&self, balance: &Balance) -> Choice {
        let mut choice = Choice::TooLittle;
        let mut highest_cost = Amount::ZERO;
        let is_idle = |at: &AddressPath| *at != AddressPath::OMNIBUS && !self.busy.contains(at);
        for asset in balance.assets().filter(|asset| !self.rejected.is_everywhere(*asset)) {
            let idle = balance.free_at(asset).map(|(address, _)| address).filter(is_idle);
            let movable = idle.filter(|address| !self.rejected.contains(asset, *address));
            for address in movable.take(MAX_CANDIDATES) {
                match self.choose_asset(balance, address) {
                    Choice::Move(planned) => return Choice::Move(planned),
                    // The next addresses have even less of this asset.
                    Choice::TooLittle => break,
                    // The alert must name limits that suffice for every address.
                    Choice::TooExpensive(cost) => {
                        highest_cost = highest_cost.max(cost);
                        choice = Choice::TooExpensive(highest_cost);
                    }
                    needs @ Choice::Needs(_) => choice = needs,
                }
            }
        }
        if self.is_rotated() && self.busy.is_empty() && choice == Choice::TooLittle {
            self.choose_asset(balance, AddressPath::OMNIBUS)
        } else {
            choice
        }
    }

    /// Chooses what to move from one address. Tokens go before the native asset, which pays their
    /// fees.
    fn choose_asset(&self, funds: &Balance, address: AddressPath) -> Choice {
        let native = self.active_wallet.network.native_asset();
        let account = funds.at(address);
        let mut assets = account.assets.iter().map(|(asset, balance)| (*asset, *balance));
        let token = assets.find(|(asset, balance)| {
            self.tokens.get(*asset).is_some_and(|token| token.is_swept(balance.free()))
                && !self.rejected.contains(*asset, address)
        });
        let address_free = account.balance_in(native).free();
        let Some((asset, balance)) = token else {
            let planner = planner(self.active_wallet.network);
            let remainder = planner.map_or(Amount::ZERO, Planner::sweep_remainder);
            return self.choose_native(address, &[(None, address_free.saturating_sub(remainder))]);
        };
        let max_cost = self.max_cost();
        let omnibus_pays =
            self.active_wallet.network.omnibus_pays_for_tokens() || address == AddressPath::OMNIBUS;
        let gas = if omnibus_pays { funds.balance_in(native).free() } else { address_free };
        let fee = (self.fee)(asset, self.key, 0).unwrap_or(Amount::new(u128::MAX));
        if fee > gas && !omnibus_pays {
            if self.rejected.contains(native, AddressPath::OMNIBUS) {
                return Choice::Needs(max_cost);
            }
            let top_up_fee = self.top_up_fee.or_else(|| (self.fee)(native, self.key, 1));
            return UnfundedSweep { address, asset, fee }.top_up(funds, self.limits, top_up_fee);
        }
        if fee > max_cost {
            return Choice::TooExpensive(fee);
        }
        if fee > gas {
            return Choice::Needs(fee);
        }
        Choice::Move(PlannedTransfer {
            from: address,
            asset,
            utxos: Vec::new(),
            amount: balance.free(),
            max_fee: max_cost.min(gas),
            gas_for: None,
        })
    }

    fn choose_native(&self, from: AddressPath, parts: &[(Option<&OutPoint>, Amount)]) -> Choice {
        let asset = self.active_wallet.network.native_asset();
        if self.rejected.contains(asset, from) {
            return Choice::TooLittle;
        }
        let fee = |inputs| (self.fee)(asset, self.key, inputs);
        choose(from, asset, parts, fee, self.max_cost())
    }
}

/// Chooses as many parts as are worth moving together. A part is a UTXO or a balance. `fee` returns
/// the current fee for a number of parts, and `max_cost` is its limit.
pub(super) fn choose(
    from: AddressPath,
    asset: Asset,
    parts: &[(Option<&OutPoint>, Amount)],
    fee: impl Fn(usize) -> Option<Amount>,
    max_cost: Amount,
) -> Choice {
    let mut amount = Amount::ZERO;
    let mut cost = fee(0).unwrap_or_default();
    let mut lowest_cost = None;
    let mut chosen = None;
    for (count, (_, part)) in (1..).zip(parts) {
        let (Some(sum), Some(next)) = (amount.checked_add(*part), fee(count)) else { break };
        // This part costs more to move than it is worth, and so do all that follow, which are
        // smaller.
        if next.checked_sub(cost).is_none_or(|part_cost| part_cost >= *part) {
            break;
        }
        (amount, cost) = (sum, next);
        if cost <= max_internal_transfer_cost(amount) {
            lowest_cost = lowest_cost.or(Some(cost));
            if cost <= max_cost {
                chosen = Some((count, amount));
            }
        }
    }
    match chosen {
        Some((count, amount)) => {
            let utxos = parts.iter().take(count).filter_map(|(outpoint, _)| outpoint.cloned());
            let utxos = utxos.collect();
            let max_fee = max_cost.min(max_internal_transfer_cost(amount));
            Choice::Move(PlannedTransfer { from, asset, utxos, amount, max_fee, gas_for: None })
        }
        None => lowest_cost.map_or(Choice::TooLittle, Choice::TooExpensive),
    }
}
