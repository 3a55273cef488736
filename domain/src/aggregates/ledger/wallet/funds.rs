//! A wallet's spendable funds, with one interface over UTXO and account-based networks.
//!
//! Before a transfer is signed, it gets a *reservation*: specific UTXOs, or part of a balance and
//! possibly an account nonce. Nothing is ever reserved for two transfers. The reservation is spent
//! when the transfer confirms, released if it fails, and restored after a reorg. All of a
//! transfer's *attempts* (alternative transactions) draw on the same reservation.

use super::{
    balance::{Balance, Reservation},
    event::{
        BalanceReleased, BalanceSpent, ReservationRestored, Utxo, UtxoAdded, UtxoRemoved,
        UtxosReleased, UtxosReserved, UtxosSpent, WalletEvent,
    },
    free_utxos::FreeUtxos,
};
use crate::aggregates::{EventMismatch, transfers::transfer::TransferRequest};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Address, Amount, Asset, AssetAmounts, ErrorCode, FundsModel, OutPoint, Refusal, TransferId,
    Txid, reasons,
};

/// A wallet's funds, in the model that its network uses.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Funds {
    /// The funds on a UTXO network.
    Utxos(UtxoSet),
    /// The funds on an account-based network, with or without account nonces.
    Balance(Balance),
}

/// A wallet's confirmed UTXOs.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UtxoSet {
    /// The UTXOs that no transfer has reserved.
    pub free: FreeUtxos,
    /// The UTXOs reserved for each transfer, which no other transfer may spend.
    pub reserved: BTreeMap<TransferId, BTreeMap<OutPoint, Utxo>>,
    /// UTXOs that a reorg removed while they were reserved or spent. If they reappear on chain,
    /// they must not become free.
    pub gone: BTreeSet<OutPoint>,
}

/// A resource that the chain lets at most one transaction consume. Two attempts that share one are
/// mutually exclusive.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConflictKey {
    /// A UTXO.
    Output(OutPoint),
    /// An account nonce of the sending address.
    Nonce(u64),
    /// A per-transfer receipt that can't exist twice: on Solana, an account that the transaction
    /// creates; on Lightning, the payment hash.
    Receipt(Address),
    /// The transaction itself, by ID. Attempts then share nothing, so each must expire before the
    /// next.
    Transaction(Txid),
}

/// A reservation that a confirmed transaction spent, retained so that a reorg can restore it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SpentFunds {
    /// The UTXOs that were reserved.
    Utxos(Vec<Utxo>),
    /// Part of the balance, and an account nonce if the network has them.
    Nonce(Reservation),
}

/// Returns the total of each token in these UTXOs, saturating on overflow.
pub(crate) fn tokens_in<'a>(utxos: impl Iterator<Item = &'a Utxo>) -> AssetAmounts {
    let mut sums = AssetAmounts::new();
    for (asset, amount) in utxos.flat_map(|utxo| &utxo.tokens) {
        let sum = sums.entry(*asset).or_default();
        *sum = sum.saturating_add(*amount);
    }
    sums
}

impl Funds {
    pub(super) fn empty(model: FundsModel) -> Self {
        if model.has_utxos() {
            Self::Utxos(UtxoSet::default())
        } else {
            Self::Balance(Balance::default())
        }
    }

    /// Returns whether what a transaction consumes, `takes`, matches the transfer's reservation.
    ///
    /// On UTXO networks the outpoints and amounts must be identical. On account-based networks the
    /// reservation must cover the native amount, and have the same nonce if the network has them.
    pub fn has_reserved(&self, id: TransferId, takes: &BTreeMap<ConflictKey, Amount>) -> bool {
        match self {
            Self::Utxos(utxos) => utxos.reserved.get(&id).is_some_and(|reservation| {
                let output =
                    |utxo: &Utxo| (ConflictKey::Output(utxo.outpoint.clone()), utxo.amount);
                reservation.values().map(output).collect::<BTreeMap<_, _>>() == *takes
            }),
            Self::Balance(balance) => balance.reserved.get(&id).is_some_and(|reservation| {
                let is_reserved = |used: &ConflictKey| match used {
                    ConflictKey::Nonce(nonce) => reservation.account_nonce == Some(*nonce),
                    ConflictKey::Receipt(_) | ConflictKey::Transaction(_) => {
                        reservation.account_nonce.is_none()
                    }
                    ConflictKey::Output(_) => false,
                };
                let amount =
                    takes.iter().find(|(used, _)| is_reserved(used)).map(|(_, amount)| amount);
                let mut native = reservation.amounts.iter().filter(|(asset, _)| asset.is_native());
                let reserved = native.next().map_or_default(|(_, sum)| *sum);
                takes.len() == 1 && amount.is_some_and(|amount| *amount <= reserved)
            }),
        }
    }

    /// Returns the UTXO set, or [`ErrorCode::WalletState`] on an account-based network.
    pub fn utxos(&self) -> Result<&UtxoSet, Refusal> {
        match self {
            Self::Utxos(utxos) => Ok(utxos),
            Self::Balance(_) => ErrorCode::WalletState.refuse(reasons::wallet_not_utxo_based()),
        }
    }

    /// Returns the balances, or [`ErrorCode::WalletState`] on a UTXO network.
    pub fn balance(&self) -> Result<&Balance, Refusal> {
        match self {
            Self::Balance(balance) => Ok(balance),
            Self::Utxos(_) => ErrorCode::WalletState.refuse(reasons::wallet_not_account_based()),
        }
    }

    /// Returns the unreserved amount of `asset` available to withdrawals. On account-based
    /// networks, only the omnibus address counts.
    pub fn free(&self, asset: Asset) -> Amount {
        match self {
            Self::Utxos(utxos) => utxos.free.sum(asset),
            Self::Balance(balance) => balance.balance_in(asset).free(),
        }
    }

    /// Returns every asset that the wallet holds. On UTXO networks this always includes `native`,
    /// the network's native asset.
    pub fn assets(&self, native: Asset) -> BTreeSet<Asset> {
        match self {
            Self::Utxos(utxos) => {
                let reserved = utxos.reserved.values().flat_map(BTreeMap::values);
                let reserved = reserved.flat_map(|utxo| utxo.tokens.keys().copied());
                utxos.free.tokens().chain(reserved).chain([native]).collect()
            }
            Self::Balance(balance) => balance.assets().collect(),
        }
    }

    /// Returns the wallet's total of `asset`, reserved or not, saturating on overflow.
    pub fn total(&self, asset: Asset) -> Amount {
        match self {
            Self::Utxos(utxos) => {
                let reserved = utxos.reserved.values().flatten();
                let on_chain = reserved.filter(|(outpoint, _)| !utxos.gone.contains(*outpoint));
                on_chain.fold(utxos.free.sum(asset), |sum, (_, utxo)| {
                    sum.saturating_add(utxo.amount_in(asset))
                })
            }
            Self::Balance(balance) => balance.total(asset),
        }
    }

    /// Returns a small copy of these funds with only what is needed to plan an approved transfer.
    ///
    /// On UTXO networks the transfer must spend an output of each transaction in `needed`, so the
    /// copy includes one.
    pub fn for_transfer(
        &self,
        request: &TransferRequest,
        needed: &BTreeSet<&Txid>,
    ) -> Result<Self, Refusal> {
        Ok(match self {
            Self::Utxos(utxos) => {
                let free = utxos.free.for_transfer(request, needed)?;
                Self::Utxos(UtxoSet { free, ..UtxoSet::default() })
            }
            Self::Balance(balance) => Self::Balance(balance.only(request.sender())),
        })
    }

    /// Returns whether any transfer holds a reservation.
    pub fn has_reservations(&self) -> bool {
        match self {
            Self::Utxos(utxos) => !utxos.reserved.is_empty(),
            Self::Balance(balance) => !balance.reserved.is_empty(),
        }
    }

    /// Returns the transfers that hold a reservation.
    pub(crate) fn reserving_transfers(&self) -> Box<dyn Iterator<Item = TransferId> + '_> {
        match self {
            Self::Utxos(utxos) => Box::new(utxos.reserved.keys().copied()),
            Self::Balance(balance) => Box::new(balance.reserved.keys().copied()),
        }
    }

    pub(crate) fn is_reserved(&self, transfer: TransferId) -> bool {
        match self {
            Self::Utxos(utxos) => utxos.reserved.contains_key(&transfer),
            Self::Balance(balance) => balance.reserved.contains_key(&transfer),
        }
    }

    /// Returns what every attempt of `transfer` spends, according to its reservation.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::WalletReserved`] if the transfer has no reservation.
    pub fn spends(&self, transfer: TransferId) -> Result<Spends, Refusal> {
        match self {
            Self::Utxos(utxos) => {
                Ok(Spends::Utxos(utxos.reservation(transfer)?.keys().cloned().collect()))
            }
            Self::Balance(balance) => {
                let nonce = balance.reservation(transfer)?.account_nonce;
                Ok(nonce.map_or(Spends::Balance, Spends::AccountNonce))
            }
        }
    }

    /// Returns the total of each token in the transfer's reserved UTXOs.
    pub fn reserved_tokens(&self, transfer: TransferId) -> AssetAmounts {
        let utxos = self.utxos().ok().and_then(|utxos| utxos.reserved.get(&transfer));
        tokens_in(utxos.into_iter().flat_map(BTreeMap::values))
    }

    /// Returns the transfer's reservation in the form that is retained for reorgs.
    pub(crate) fn reserved_for(&self, transfer: TransferId) -> Option<SpentFunds> {
        match self {
            Self::Utxos(utxos) => {
                let reservation = utxos.reserved.get(&transfer)?;
                Some(SpentFunds::Utxos(reservation.values().cloned().collect()))
            }
            Self::Balance(balance) => {
                balance.reserved.get(&transfer).cloned().map(SpentFunds::Nonce)
            }
        }
    }

    /// Returns whether releasing the transfer's nonce would leave a gap that blocks later
    /// transfers.
    pub fn leaves_gap(&self, transfer: TransferId) -> bool {
        match self {
            Self::Utxos(_) => false,
            Self::Balance(balance) => balance.blocks_later_nonces(transfer),
        }
    }

    pub(super) fn release(&self, transfer: TransferId) -> Result<Vec<WalletEvent>, Refusal> {
        match self {
            Self::Utxos(utxos) => {
                utxos.reservation(transfer)?;
                Ok(vec![UtxosReleased { transfer }.into()])
            }
            Self::Balance(balance) => {
                balance.reservation(transfer)?;
                Ok(vec![BalanceReleased { transfer }.into()])
            }
        }
    }

    /// Decides to consume a reservation. `spent` is not checked against it, because the chain has
    /// already taken that amount.
    pub(super) fn spend(
        &self,
        transfer: TransferId,
        spent: AssetAmounts,
    ) -> Result<Vec<WalletEvent>, Refusal> {
        match self {
            Self::Utxos(utxos) => {
                utxos.reservation(transfer)?;
                Ok(vec![UtxosSpent { transfer }.into()])
            }
            Self::Balance(balance) => {
                balance.reservation(transfer)?;
                Ok(vec![BalanceSpent { transfer, spent }.into()])
            }
        }
    }

    /// Decides to restore the reservation of a reverted transaction. Like a new reservation, it
    /// must not share a UTXO with the free set or with another transfer.
    pub(super) fn restore(
        &self,
        restored: ReservationRestored,
    ) -> Result<Vec<WalletEvent>, Refusal> {
        if let (Self::Utxos(utxos), SpentFunds::Utxos(spent)) = (self, &restored.spent)
            && let Some(utxo) = spent.iter().find(|utxo| utxos.lists(&utxo.outpoint))
        {
            return ErrorCode::WalletReserved
                .refuse(reasons::spent_utxo_deposited_again(&utxo.outpoint));
        }
        Ok(vec![restored.into()])
    }

    /// Decides to write off reserved funds that an external transaction consumed: the account
    /// nonce, or the UTXOs in `lost`. The transfer's other UTXOs become free.
    pub(super) fn lose(
        &self,
        transfer: TransferId,
        lost: &[OutPoint],
    ) -> Result<Vec<WalletEvent>, Refusal> {
        match self {
            Self::Utxos(utxos) => {
                let reservation = utxos.reservation(transfer)?;
                if lost.is_empty()
                    || lost.iter().any(|outpoint| !reservation.contains_key(outpoint))
                {
                    return ErrorCode::WalletReserved.refuse(reasons::lost_utxos_not_reserved());
                }
                let distinct: BTreeSet<_> = lost.iter().cloned().collect();
                let removed = distinct.into_iter().flat_map(|outpoint| utxos.remove(outpoint));
                Ok(removed.chain([UtxosReleased { transfer }.into()]).collect())
            }
            Self::Balance(_) if !lost.is_empty() => {
                ErrorCode::WalletReserved.refuse(reasons::wallet_not_utxo_based())
            }
            Self::Balance(_) => self.spend(transfer, AssetAmounts::new()),
        }
    }

    /// Applies an event. Fails if it doesn't fit, which means the log is corrupt.
    pub(super) fn evolve(&mut self, event: &WalletEvent) -> Result<(), EventMismatch> {
        match self {
            Self::Utxos(utxos) => utxos.evolve(event),
            Self::Balance(balance) => balance.evolve(event),
        }
    }
}

impl UtxoSet {
    fn reservation(&self, transfer: TransferId) -> Result<&BTreeMap<OutPoint, Utxo>, Refusal> {
        self.reserved.get(&transfer).ok_or_else(|| {
            Refusal::new(ErrorCode::WalletReserved, reasons::reservation_not_found())
        })
    }

    /// Returns whether the UTXO is free or reserved, even if a reorg has since removed it.
    fn lists(&self, outpoint: &OutPoint) -> bool {
        self.free.contains_key(outpoint)
            || self.reserved.values().any(|utxos| utxos.contains_key(outpoint))
    }

    /// Returns whether a confirmed transfer has spent a UTXO that a reorg has removed. The wallet
    /// then counts that transfer's change, although the ledger lacks its source.
    pub(crate) fn has_orphaned_spend(&self) -> bool {
        self.gone.iter().any(|outpoint| !self.lists(outpoint))
    }

    /// Returns whether the UTXO is free or reserved, and still on chain.
    fn contains(&self, outpoint: &OutPoint) -> bool {
        !self.gone.contains(outpoint) && self.lists(outpoint)
    }

    pub(super) fn add(&self, utxo: Utxo) -> Result<Vec<WalletEvent>, Refusal> {
        if self.contains(&utxo.outpoint) {
            return ErrorCode::WalletState.refuse(reasons::utxo_already_in_wallet(&utxo.outpoint));
        }
        if !self.free.has_room_for(&utxo) {
            return ErrorCode::AmountInvalid.refuse(reasons::amount_overflow());
        }
        Ok(vec![UtxoAdded { utxo }.into()])
    }

    /// Decides to remove a UTXO. This applies to reserved and spent UTXOs too, because the
    /// transaction that spends one can't confirm without it.
    pub(super) fn remove(&self, outpoint: OutPoint) -> Vec<WalletEvent> {
        if self.gone.contains(&outpoint) {
            Vec::new()
        } else {
            vec![UtxoRemoved { outpoint }.into()]
        }
    }

    /// Decides a new reservation of free UTXOs. Repeating an identical reservation is a no-op.
    pub(super) fn reserve(&self, reserved: UtxosReserved) -> Result<Vec<WalletEvent>, Refusal> {
        let wanted: BTreeSet<_> = reserved.outpoints.iter().collect();
        if let Some(reservation) = self.reserved.get(&reserved.transfer) {
            if reservation.keys().collect::<BTreeSet<_>>() == wanted {
                return Ok(Vec::new());
            }
            return ErrorCode::WalletReserved.refuse(reasons::reservation_mismatch());
        }
        if wanted.is_empty() || wanted.len() != reserved.outpoints.len() {
            return ErrorCode::WalletReserved.refuse(reasons::utxo_selection_invalid());
        }
        if let Some(taken) = wanted.iter().find(|outpoint| !self.free.contains_key(**outpoint)) {
            return ErrorCode::WalletReserved.refuse(reasons::utxo_not_available(taken));
        }
        Ok(vec![reserved.into()])
    }

    fn evolve(&mut self, event: &WalletEvent) -> Result<(), EventMismatch> {
        use WalletEvent as E;
        match event {
            E::UtxoAdded(UtxoAdded { utxo }) => {
                // The UTXO is back on chain, but is still reserved or spent, so it must not become
                // free.
                if self.gone.remove(&utxo.outpoint) {
                    return Ok(());
                }
                self.free.insert(utxo.clone())
            }
            E::UtxoRemoved(UtxoRemoved { outpoint }) => {
                let was_free = self.free.remove(outpoint).is_some();
                if was_free || self.gone.insert(outpoint.clone()) {
                    Ok(())
                } else {
                    Err(EventMismatch)
                }
            }
            E::UtxosReserved(UtxosReserved { transfer, outpoints }) => {
                let mut reservation = BTreeMap::new();
                for outpoint in outpoints {
                    let utxo = self.free.remove(outpoint).ok_or(EventMismatch)?;
                    reservation.insert(outpoint.clone(), utxo);
                }
                if self.reserved.insert(*transfer, reservation).is_some() {
                    return Err(EventMismatch);
                }
                Ok(())
            }
            E::UtxosReleased(UtxosReleased { transfer }) => {
                for (outpoint, utxo) in self.reserved.remove(transfer).ok_or(EventMismatch)? {
                    // A UTXO that is no longer on chain doesn't become free. If it reappears, it is
                    // added like a new one.
                    if !self.gone.remove(&outpoint) {
                        self.free.insert(utxo)?;
                    }
                }
                Ok(())
            }
            E::UtxosSpent(UtxosSpent { transfer }) => {
                self.reserved.remove(transfer).map(drop).ok_or(EventMismatch)
            }
            E::ReservationRestored(ReservationRestored { transfer, spent }) => {
                let SpentFunds::Utxos(utxos) = spent else { return Err(EventMismatch) };
                let reservation = utxos.iter().map(|utxo| (utxo.outpoint.clone(), utxo.clone()));
                if self.reserved.insert(*transfer, reservation.collect()).is_some() {
                    return Err(EventMismatch);
                }
                Ok(())
            }
            E::Created(_)
            | E::SiblingLinked(_)
            | E::RotationApproved(_)
            | E::ArchiveChanged(_)
            | E::TransferPosted(_)
            | E::AddressDerived(_)
            | E::FundsReceived(_)
            | E::FundsReversed(_)
            | E::BalanceReserved(_)
            | E::ReservationRaised(_)
            | E::BalanceFrozen(_)
            | E::BalanceUnfrozen(_)
            | E::BalanceWrittenOff(_)
            | E::BalanceReleased(_)
            | E::BalanceSpent(_)
            | E::AccountNoncesSkipped(_) => Err(EventMismatch),
        }
    }
}

/// The wallet funds that are reserved for a transfer, so that no other transfer uses them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Spends {
    /// These UTXOs, on UTXO networks.
    Utxos(Vec<OutPoint>),
    /// Part of the balance, and this account nonce (Ethereum family and Starknet).
    AccountNonce(u64),
    /// Part of the balance, on networks with neither UTXOs nor account nonces.
    Balance,
}
