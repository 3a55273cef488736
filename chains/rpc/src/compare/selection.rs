//! Chooses the addresses whose balances a reconciliation scan reads on account-based networks, where
//! each one costs a request or a share of one. UTXO networks are always scanned in full.
//!
//! A routine scan reads the active addresses, and one *slice* of the idle ones, chosen by
//! derivation index. The *gas station* is the account that pays the fees of sweeps.

use std::collections::BTreeSet;
use strongroom_domain::{
    Address, AddressPath, Amount, Asset, State, Timestamp,
    wallet::{ActiveWallet, ChainAccount},
};

/// The number of consecutive routine scans that together read every address.
pub const SLICES: u32 = 24;
/// Wallets with at most this many addresses are read in full, because one request covers them.
const SMALL_WALLET: usize = 500;
/// Without a gas station, native amounts up to one unit in this decimal place (0.0001 ETH) are dust.
const DUST_DECIMALS: u8 = 4;

/// The addresses that a scan reads.
#[derive(Clone, Debug)]
pub struct AddressSelection {
    /// The rule that selects most of them.
    pub breadth: ScanBreadth,
    /// Addresses that are read in any case, such as those where the last scan found a difference.
    pub named: BTreeSet<Address>,
}

/// How many addresses a scan reads besides [`AddressSelection::named`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ScanBreadth {
    /// No others.
    Named,
    /// Omnibus addresses, those with a deposit or transfer in progress or a balance worth sweeping,
    /// and this slice of the rest, modulo [`SLICES`].
    Routine(u32),
    /// Like [`Self::Routine`], plus every address with a ledger balance.
    Funded(u32),
    /// All addresses.
    Full,
}

/// Rotates through the slices of a network's addresses.
///
/// It isn't persisted. Instead, the first scan reads everything, so that restarts can't starve a
/// slice. Should that scan fail because of its size, the rotation starts at the current hour.
#[derive(Clone, Copy, Default, Debug)]
pub struct SliceRotation(Option<u32>);

impl SliceRotation {
    /// Returns the breadth of the next scan. A proof of reserves needs every funded address.
    pub fn breadth(&mut self, now: Timestamp, for_reserves: bool) -> ScanBreadth {
        match self.0 {
            None => {
                self.0 = Some(u32::try_from(now.micros() / 3_600_000_000).unwrap_or_default());
                ScanBreadth::Full
            }
            Some(slice) if for_reserves => ScanBreadth::Funded(slice),
            Some(slice) => ScanBreadth::Routine(slice),
        }
    }

    /// Moves on to the next slice. Call it only after a scan has succeeded.
    pub fn advance(&mut self) {
        self.0 = self.0.map(|slice| slice.wrapping_add(1));
    }
}

impl ScanBreadth {
    /// Whether the scan reads an address that has no deposit or transfer in progress.
    pub(super) fn includes(
        self,
        state: &State,
        wallet: &ActiveWallet,
        path: AddressPath,
        account: &ChainAccount,
    ) -> bool {
        let mut held = account.assets.iter().filter(|(_, held)| !held.amount.is_zero());
        let is_due = |slice: u32| {
            // A sibling wallet recovers deposits made on the wrong EVM network, so each of its
            // addresses is expected to have funds.
            wallet.sibling.is_some()
                || wallet.addresses.len() <= SMALL_WALLET
                || path.index % SLICES == slice % SLICES
        };
        match self {
            Self::Named => false,
            Self::Routine(slice) => {
                is_due(slice)
                    || held.any(|(asset, held)| is_worth_sweeping(state, *asset, held.amount))
            }
            Self::Funded(slice) => is_due(slice) || held.next().is_some(),
            Self::Full => true,
        }
    }
}

/// Whether an amount is more than dust: it reaches a token's `min_sweep`, or exceeds the max fee of
/// the network's gas station.
pub fn is_worth_sweeping(state: &State, asset: Asset, amount: Amount) -> bool {
    let policy = state.governance.in_force().ok().map(|governance| &governance.policy);
    if !asset.is_native() {
        let token = policy.and_then(|policy| policy.tokens.get(asset));
        return token.is_none_or(|token| amount >= token.min_sweep);
    }
    let network = asset.network();
    let dust = 10_u128.saturating_pow(network.decimals().saturating_sub(DUST_DECIMALS).into());
    let gas_station = policy.and_then(|policy| policy.gas_station.get(&network));
    amount > gas_station.map_or(Amount::new(dust), |gas_station| gas_station.max_fee)
}
