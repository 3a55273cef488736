//! Balances on networks with accounts, and the account nonces that spend them, if the network has
//! any. No nonce is reserved for two transfers.
//!
//! Each address of a wallet is an account there. Clients' payments leave from the wallet's first
//! address, and internal transfers collect there what arrives at the others.

use super::{
    event::{
        AccountNoncesSkipped, BalanceReleased, BalanceReserved, BalanceSpent, FundsReceived,
        FundsReversed, ReservationRaised, ReservationRestored, WalletEvent,
    },
    funds::SpentFunds,
};
use crate::{AddressPath, Amount, Asset, AssetAmounts, DepositId, ErrorCode, Refusal, TransferId};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// What a wallet has on a network with accounts. Each of its addresses is an account there.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Balance {
    /// By the address's index. Contains every address that ever received something.
    addresses: BTreeMap<u32, ChainAccount>,
    /// By transfer.
    pub reserved: BTreeMap<TransferId, Reservation>,
    /// Every asset that any address has. Kept, because nobody searches a million addresses.
    everywhere: BTreeMap<Asset, Everywhere>,
}

/// What all addresses have of one asset.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Everywhere {
    total: Amount,
    /// What is free at each address where anything is free, with the address's index. The most comes first.
    free: BTreeSet<(Reverse<Amount>, u32)>,
}

/// What one address has, and the account nonces that spend it.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ChainAccount {
    /// Every asset that the address has or had.
    pub assets: BTreeMap<Asset, AssetBalance>,
    /// The lowest nonce that was never reserved.
    pub next_nonce: u64,
    /// Nonces that were reserved and released. The next transfers take these first, because a gap
    /// would stop all later ones.
    pub released: BTreeSet<u64>,
}

/// An address that never received anything.
static EMPTY: ChainAccount =
    ChainAccount { assets: BTreeMap::new(), next_nonce: 0, released: BTreeSet::new() };

/// What an address has of one asset.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AssetBalance {
    /// Final receipts less final payments.
    pub amount: Amount,
    /// What a reorg took back after it was spent.
    pub missing: Amount,
    /// The last deposit of this asset. `None` once a transfer brings the gas that is needed to collect it.
    pub last: Option<DepositId>,
    /// What is reserved for all transfers together.
    held: Amount,
}

/// What is reserved for a transfer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Reservation {
    /// The wallet's address that pays.
    pub from: AddressPath,
    /// `None` on networks without account nonces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_nonce: Option<u64>,
    /// Whether the wallet's omnibus address pays the network, and `from` only the amount.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_pays_fee: bool,
    /// Payment and max fee, by asset.
    pub sums: AssetAmounts,
}

impl Reservation {
    fn from_event(reserved: &BalanceReserved) -> Self {
        let BalanceReserved { transfer: _, from, account_nonce, own_pays_fee, sums } =
            reserved.clone();
        Self { from, account_nonce, own_pays_fee, sums }
    }

    /// The wallet's address that pays in this asset.
    fn payer(&self, asset: Asset) -> AddressPath {
        if self.own_pays_fee && asset.is_native() { AddressPath::OMNIBUS } else { self.from }
    }
}

impl AssetBalance {
    pub const fn held(self) -> Amount {
        self.held
    }

    /// What is not reserved.
    pub fn free(self) -> Amount {
        self.amount.saturating_sub(self.held)
    }

    /// Covers first what a reorg took back after it was spent.
    fn grow(&mut self, amount: Amount) -> Option<()> {
        let covered = amount.min(self.missing);
        self.missing = self.missing.checked_sub(covered)?;
        self.amount = self.amount.checked_add(amount.checked_sub(covered)?)?;
        Some(())
    }

    /// What isn't there any more is missing, until later receipts cover it.
    fn shrink(&mut self, amount: Amount) -> Option<()> {
        let available = amount.min(self.amount);
        self.amount = self.amount.checked_sub(available)?;
        self.missing = self.missing.checked_add(amount.checked_sub(available)?)?;
        Some(())
    }

    fn reserve(&mut self, amount: Amount) -> Option<()> {
        self.held = self.held.checked_add(amount)?;
        Some(())
    }

    fn release(&mut self, amount: Amount) -> Option<()> {
        self.held = self.held.checked_sub(amount)?;
        Some(())
    }
}

impl ChainAccount {
    pub fn balance_in(&self, asset: Asset) -> AssetBalance {
        self.assets.get(&asset).copied().unwrap_or_default()
    }

    /// The nonce that the next transfer takes.
    pub fn lowest_nonce(&self) -> u64 {
        self.released.first().copied().unwrap_or(self.next_nonce)
    }

    /// Returns `None` if this is not the next nonce, which means that the log is corrupt.
    fn take_nonce(&mut self, nonce: u64) -> Option<()> {
        if !self.released.remove(&nonce) {
            if nonce != self.next_nonce {
                return None;
            }
            self.next_nonce = self.next_nonce.checked_add(1)?;
        }
        Some(())
    }
}

impl Balance {
    pub fn at(&self, address: AddressPath) -> &ChainAccount {
        self.addresses.get(&address.index).unwrap_or(&EMPTY)
    }

    /// Every address that ever received something.
    pub fn addresses(&self) -> impl Iterator<Item = (AddressPath, &ChainAccount)> {
        self.addresses.iter().map(|(index, account)| (AddressPath::deposit(*index), account))
    }

    /// What the wallet's omnibus address has of an asset.
    pub fn balance_in(&self, asset: Asset) -> AssetBalance {
        self.at(AddressPath::OMNIBUS).balance_in(asset)
    }

    /// The nonce that the next transfer from the wallet's omnibus address takes.
    pub fn lowest_nonce(&self) -> u64 {
        self.at(AddressPath::OMNIBUS).lowest_nonce()
    }

    /// What all addresses have of an asset together.
    pub fn total(&self, asset: Asset) -> Amount {
        self.everywhere.get(&asset).map_or(Amount::ZERO, |everywhere| everywhere.total)
    }

    /// Every asset that any address has.
    pub fn assets(&self) -> impl Iterator<Item = Asset> {
        self.everywhere.keys().copied()
    }

    /// The addresses at which some of an asset is free, and how much, the most first.
    pub fn free_at(&self, asset: Asset) -> impl Iterator<Item = (AddressPath, Amount)> {
        let free = self.everywhere.get(&asset).into_iter().flat_map(|everywhere| &everywhere.free);
        free.map(|(Reverse(amount), index)| (AddressPath::deposit(*index), *amount))
    }

    /// How many moves it takes to collect everything that is free.
    pub fn moves(&self) -> usize {
        self.everywhere.values().map(|everywhere| everywhere.free.len()).sum()
    }

    /// A copy of this address and the wallet's own only, without reservations and the sums of all addresses.
    pub(super) fn only(&self, address: AddressPath) -> Self {
        let both = [AddressPath::OMNIBUS, address];
        let addresses = both.map(|at| (at.index, self.at(at).clone())).into();
        Self { addresses, ..Self::default() }
    }

    pub(super) fn reservation(&self, transfer: TransferId) -> Result<&Reservation, Refusal> {
        self.reserved.get(&transfer).ok_or_else(|| {
            Refusal::new(ErrorCode::WalletReserved, "nothing is reserved for this transfer")
        })
    }

    /// Notes for which deposit at this address a transfer brings gas.
    pub(super) fn note_gas(&mut self, transfer: TransferId, address: AddressPath) {
        let account = self.addresses.get_mut(&address.index);
        for balance in account.into_iter().flat_map(|account| account.assets.values_mut()) {
            balance.last = balance.last.filter(|deposit| !transfer.is_gas_for(*deposit));
        }
    }

    fn account(&mut self, address: AddressPath) -> &mut ChainAccount {
        self.addresses.entry(address.index).or_default()
    }

    /// Changes what an address has of an asset. Returns `None` if that isn't possible, which means
    /// that the log is corrupt.
    fn change(
        &mut self,
        at: AddressPath,
        asset: Asset,
        change: impl FnOnce(&mut AssetBalance) -> Option<()>,
    ) -> Option<()> {
        let balance = self.account(at).assets.entry(asset).or_default();
        let before = *balance;
        change(balance)?;
        let after = *balance;
        let everywhere = self.everywhere.entry(asset).or_default();
        everywhere.total =
            everywhere.total.checked_sub(before.amount)?.checked_add(after.amount)?;
        everywhere.free.remove(&(Reverse(before.free()), at.index));
        if !after.free().is_zero() {
            everywhere.free.insert((Reverse(after.free()), at.index));
        }
        if everywhere.total.is_zero() {
            self.everywhere.remove(&asset);
        }
        Some(())
    }

    /// Changes the balance of each of these assets at the address that pays in it. Returns `None` if
    /// one doesn't allow that, which means that the log is corrupt.
    fn change_sums(
        &mut self,
        reservation: &Reservation,
        sums: &AssetAmounts,
        change: impl Fn(&mut AssetBalance, Amount) -> Option<()>,
    ) -> Option<()> {
        sums.iter().try_for_each(|(asset, sum)| {
            self.change(reservation.payer(*asset), *asset, |balance| change(balance, *sum))
        })
    }

    /// Returns `None` if nothing is reserved for the transfer, which means that the log is corrupt.
    fn release(&mut self, transfer: TransferId) -> Option<Reservation> {
        let reservation = self.reserved.remove(&transfer)?;
        self.change_sums(&reservation, &reservation.sums, AssetBalance::release)?;
        Some(reservation)
    }

    /// Returns `None` if something is already reserved for the transfer, which means that the log
    /// is corrupt.
    fn add_reservation(&mut self, transfer: TransferId, reservation: Reservation) -> Option<()> {
        self.change_sums(&reservation, &reservation.sums, AssetBalance::reserve)?;
        self.reserved.insert(transfer, reservation).is_none().then_some(())
    }

    pub(super) fn receive(&self, received: FundsReceived) -> Result<Vec<WalletEvent>, Refusal> {
        if self.total(received.asset).checked_add(received.amount).is_none() {
            let reason = "the balance would be more than the ledger can hold (2^128 base units)";
            return ErrorCode::AmountInvalid.refuse(reason);
        }
        Ok(vec![received.into()])
    }

    pub(super) fn reverse(&self, reversed: FundsReversed) -> Result<Vec<WalletEvent>, Refusal> {
        let balance = self.at(reversed.path).balance_in(reversed.asset);
        if balance.missing.checked_add(reversed.amount).is_none() {
            let reason = "the shortfall would be more than the ledger can hold (2^128 base units)";
            return ErrorCode::AmountInvalid.refuse(reason);
        }
        Ok(vec![reversed.into()])
    }

    pub(super) fn reserve(&self, reserved: BalanceReserved) -> Result<Vec<WalletEvent>, Refusal> {
        let wanted = Reservation::from_event(&reserved);
        if let Some(reservation) = self.reserved.get(&reserved.transfer) {
            if *reservation == wanted {
                return Ok(Vec::new());
            }
            let reason = match reservation.account_nonce {
                Some(nonce) => format!("this transfer already has account nonce {nonce}"),
                None => "other funds are reserved for this transfer".to_owned(),
            };
            return ErrorCode::WalletReserved.refuse(reason);
        }
        let next = self.at(reserved.from).lowest_nonce();
        if reserved.account_nonce.is_some_and(|nonce| nonce != next) {
            return ErrorCode::WalletReserved.refuse(format!("the next account nonce is {next}"));
        }
        if reserved.account_nonce == Some(u64::MAX) {
            return ErrorCode::WalletReserved
                .refuse("no transaction can have this nonce (EIP-2681)");
        }
        for (asset, sum) in &reserved.sums {
            let free = self.at(wanted.payer(*asset)).balance_in(*asset).free();
            if *sum > free {
                let reason =
                    format!("payment and max fee need {sum} of {asset}, but only {free} is free");
                return ErrorCode::WalletFunds.refuse(reason);
            }
        }
        Ok(vec![reserved.into()])
    }

    /// Whether another transfer from the same address has a later nonce, so that it can't confirm
    /// before this one's is used.
    pub(super) fn is_waited_for(&self, transfer: TransferId) -> bool {
        let reservation = self.reserved.get(&transfer);
        reservation.is_some_and(|reservation| {
            let waits = |other: &Reservation| {
                other.from == reservation.from && other.account_nonce > reservation.account_nonce
            };
            self.reserved.values().any(waits)
        })
    }

    pub(super) fn raise(&self, raised: ReservationRaised) -> Result<Vec<WalletEvent>, Refusal> {
        let reservation = self.reservation(raised.transfer)?;
        let before = |asset: &Asset| reservation.sums.get(asset).copied().unwrap_or_default();
        let is_more = raised.sums.iter().all(|(asset, sum)| *sum >= before(asset));
        if !is_more || raised.sums == reservation.sums {
            return ErrorCode::WalletReserved.refuse("as much is already reserved");
        }
        for (asset, sum) in &raised.sums {
            let more = sum.checked_sub(before(asset));
            let free = self.at(reservation.payer(*asset)).balance_in(*asset).free();
            if more.is_none_or(|more| more > free) {
                let reason =
                    format!("{sum} of {asset} would be reserved, but only {free} more is free");
                return ErrorCode::WalletFunds.refuse(reason);
            }
        }
        Ok(vec![raised.into()])
    }

    /// `skipped.next` is the lowest nonce that no final transaction has used, as a node says.
    pub(super) fn skip(&self, skipped: AccountNoncesSkipped) -> Vec<WalletEvent> {
        let is_news = skipped.next > self.at(skipped.from).lowest_nonce();
        is_news.then(|| skipped.into()).into_iter().collect()
    }

    pub(super) fn evolve(&mut self, event: &WalletEvent) -> Option<()> {
        use WalletEvent as E;
        match event {
            E::FundsReceived(FundsReceived { deposit, path, asset, amount }) => {
                self.change(*path, *asset, |balance| {
                    balance.last = Some(*deposit);
                    balance.grow(*amount)
                })
            }
            E::FundsReversed(FundsReversed { path, asset, amount, .. }) => {
                self.change(*path, *asset, |balance| balance.shrink(*amount))
            }
            E::BalanceReserved(reserved) => {
                if let Some(nonce) = reserved.account_nonce {
                    self.account(reserved.from).take_nonce(nonce)?;
                }
                self.add_reservation(reserved.transfer, Reservation::from_event(reserved))
            }
            E::ReservationRaised(ReservationRaised { transfer, sums }) => {
                let reservation = self.release(*transfer)?;
                self.add_reservation(*transfer, Reservation { sums: sums.clone(), ..reservation })
            }
            E::BalanceReleased(BalanceReleased { transfer }) => {
                let reservation = self.release(*transfer)?;
                let Some(nonce) = reservation.account_nonce else { return Some(()) };
                self.account(reservation.from).released.insert(nonce).then_some(())
            }
            E::BalanceSpent(BalanceSpent { transfer, spent }) => {
                let reservation = self.release(*transfer)?;
                self.change_sums(&reservation, spent, AssetBalance::shrink)
            }
            E::AccountNoncesSkipped(AccountNoncesSkipped { from, next }) => {
                let account = self.account(*from);
                account.released = account.released.split_off(next);
                account.next_nonce = account.next_nonce.max(*next);
                Some(())
            }
            E::ReservationRestored(ReservationRestored { transfer, spent }) => {
                let SpentFunds::Nonce(reservation) = spent else { return None };
                self.change_sums(reservation, &reservation.sums, AssetBalance::grow)?;
                self.add_reservation(*transfer, reservation.clone())
            }
            E::Created(_)
            | E::RotationApproved(_)
            | E::TransferPosted(_)
            | E::AddressDerived(_)
            | E::UtxoAdded(_)
            | E::UtxoRemoved(_)
            | E::UtxosReserved(_)
            | E::UtxosReleased(_)
            | E::UtxosSpent(_) => None,
        }
    }
}
