//! What a wallet can spend: UTXOs on networks with outputs, and balances on networks with accounts,
//! some of which have account nonces. Nothing is reserved for two transfers.

use super::{
    balance::{Balance, Reservation},
    event::{
        BalanceReleased, BalanceSpent, OutPoint, ReservationRestored, Utxo, UtxoAdded, UtxoRemoved,
        UtxosReleased, UtxosReserved, UtxosSpent, WalletEvent,
    },
    free_utxos::FreeUtxos,
};
use crate::{
    Address, Amount, Asset, AssetAmounts, ErrorCode, FundsModel, Refusal, Spends, TransferId, Txid,
    transfer::TransferRequest,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Funds {
    Utxos(UtxoSet),
    /// On networks with accounts, with or without account nonces.
    Balance(Balance),
}

/// The final UTXOs of a wallet.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UtxoSet {
    pub free: FreeUtxos,
    /// The UTXOs that only this transfer can spend.
    pub reserved: BTreeMap<TransferId, BTreeMap<OutPoint, Utxo>>,
    /// UTXOs that a reorg removed while they were reserved or spent. If the chain has them
    /// again, they are not free.
    pub gone: BTreeSet<OutPoint>,
}

/// Something that a chain lets at most one transaction use. Two attempts that share it exclude each
/// other.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConflictKey {
    Output(OutPoint),
    /// A nonce of the wallet's account.
    Nonce(u64),
    /// The payment's receipt, which belongs to one transfer and can't exist twice: on Solana an account that
    /// the transaction creates, on Lightning the hash by which the payee is paid.
    Receipt(Address),
    /// The transaction itself, by its id. Attempts share nothing, so each must expire before the next.
    Transaction(Txid),
}

/// What was reserved for a transfer, and its transaction has spent.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SpentFunds {
    Utxos(Vec<Utxo>),
    /// Part of the balance, and an account nonce if the network has them.
    Nonce(Reservation),
}

/// The sum of each token in these UTXOs. The largest amount on overflow.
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

    /// Whether exactly this is reserved for the transfer: the same UTXOs with the same amounts, or at
    /// least this amount of native coins, with the same account nonce if the network has them.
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
                let mut native = reservation.sums.iter().filter(|(asset, _)| asset.is_native());
                let reserved = native.next().map(|(_, sum)| *sum).unwrap_or_default();
                takes.len() == 1 && amount.is_some_and(|amount| *amount <= reserved)
            }),
        }
    }

    /// Refuses on networks with accounts.
    pub fn utxos(&self) -> Result<&UtxoSet, Refusal> {
        match self {
            Self::Utxos(utxos) => Ok(utxos),
            Self::Balance(_) => ErrorCode::WalletState.refuse("this wallet's network has no UTXOs"),
        }
    }

    /// Refuses on networks with outputs.
    pub fn balance(&self) -> Result<&Balance, Refusal> {
        match self {
            Self::Balance(balance) => Ok(balance),
            Self::Utxos(_) => {
                ErrorCode::WalletState.refuse("this wallet's network has no accounts")
            }
        }
    }

    /// What transfers can spend of an asset. On networks with accounts, that is only what the
    /// wallet's omnibus address has.
    pub fn free(&self, asset: Asset) -> Amount {
        match self {
            Self::Utxos(utxos) => utxos.free.sum(asset),
            Self::Balance(balance) => balance.balance_in(asset).free(),
        }
    }

    /// Every asset that the wallet has. `native` is the one in which its network's fees are paid.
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

    /// All that the wallet has of an asset, reserved or not. The largest amount on overflow.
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

    /// A copy of what an approved transfer can spend. If it pays with UTXOs, it must spend an output
    /// of each transaction in `needed`.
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

    /// Whether anything is reserved for any transfer.
    pub fn has_reservations(&self) -> bool {
        match self {
            Self::Utxos(utxos) => !utxos.reserved.is_empty(),
            Self::Balance(balance) => !balance.reserved.is_empty(),
        }
    }

    pub(crate) fn is_reserved(&self, transfer: TransferId) -> bool {
        match self {
            Self::Utxos(utxos) => utxos.reserved.contains_key(&transfer),
            Self::Balance(balance) => balance.reserved.contains_key(&transfer),
        }
    }

    /// What every attempt of `transfer` spends, because it is reserved for it.
    pub fn spends(&self, transfer: TransferId) -> Result<Spends, Refusal> {
        match self {
            Self::Utxos(utxos) => {
                Ok(Spends::Utxos(utxos.reservation(transfer)?.keys().cloned().collect()))
            }
            Self::Balance(balance) => {
                let reservation = balance.reservation(transfer)?;
                let own_pays_fee = reservation.own_pays_fee;
                let of_balance = Spends::Balance { own_pays_fee };
                Ok(reservation.account_nonce.map_or(of_balance, Spends::AccountNonce))
            }
        }
    }

    /// The tokens in the UTXOs that are reserved for a transfer.
    pub fn reserved_tokens(&self, transfer: TransferId) -> AssetAmounts {
        let utxos = self.utxos().ok().and_then(|utxos| utxos.reserved.get(&transfer));
        tokens_in(utxos.into_iter().flat_map(BTreeMap::values))
    }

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

    /// Whether later transfers would wait for the account nonce if `transfer` released it.
    pub fn leaves_gap(&self, transfer: TransferId) -> bool {
        match self {
            Self::Utxos(_) => false,
            Self::Balance(balance) => balance.is_waited_for(transfer),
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

    /// Doesn't compare the cost with the reservation, because the chain has already taken it.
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

    /// Reserves again what a reverted transaction had spent. Like a first reservation, it must not share a UTXO with
    /// the free ones or with another transfer.
    pub(super) fn restore(
        &self,
        restored: ReservationRestored,
    ) -> Result<Vec<WalletEvent>, Refusal> {
        if let (Self::Utxos(utxos), SpentFunds::Utxos(spent)) = (self, &restored.spent)
            && let Some(utxo) = spent.iter().find(|utxo| utxos.lists(&utxo.outpoint))
        {
            return ErrorCode::WalletReserved.refuse(format!(
                "the UTXO {} was added to the wallet again after this transfer spent it: revert that deposit first",
                utxo.outpoint
            ));
        }
        Ok(vec![restored.into()])
    }

    /// Gives up what others have spent although it was reserved: the account nonce, or these UTXOs.
    /// The transfer's other UTXOs are free again.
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
                    return ErrorCode::WalletReserved.refuse(
                        "name the UTXOs that are reserved for this transfer and that others have \
                         spent",
                    );
                }
                let distinct: BTreeSet<_> = lost.iter().cloned().collect();
                let removed = distinct.into_iter().flat_map(|outpoint| utxos.remove(outpoint));
                Ok(removed.chain([UtxosReleased { transfer }.into()]).collect())
            }
            Self::Balance(_) if !lost.is_empty() => {
                ErrorCode::WalletReserved.refuse("name no UTXOs: this wallet's network has none")
            }
            Self::Balance(_) => self.spend(transfer, AssetAmounts::new()),
        }
    }

    /// Returns `None` if the event doesn't fit, which means that the log is corrupt.
    pub(super) fn evolve(&mut self, event: &WalletEvent) -> Option<()> {
        match self {
            Self::Utxos(utxos) => utxos.evolve(event),
            Self::Balance(balance) => balance.evolve(event),
        }
    }
}

impl UtxoSet {
    fn reservation(&self, transfer: TransferId) -> Result<&BTreeMap<OutPoint, Utxo>, Refusal> {
        self.reserved.get(&transfer).ok_or_else(|| {
            Refusal::new(ErrorCode::WalletReserved, "no UTXOs are reserved for this transfer")
        })
    }

    /// Whether the UTXO is free or reserved, even if a reorg has removed it.
    fn lists(&self, outpoint: &OutPoint) -> bool {
        self.free.contains_key(outpoint)
            || self.reserved.values().any(|utxos| utxos.contains_key(outpoint))
    }

    fn contains(&self, outpoint: &OutPoint) -> bool {
        !self.gone.contains(outpoint) && self.lists(outpoint)
    }

    pub(super) fn add(&self, utxo: Utxo) -> Result<Vec<WalletEvent>, Refusal> {
        if self.contains(&utxo.outpoint) {
            let reason = format!("the wallet already has the UTXO {}", utxo.outpoint);
            return ErrorCode::WalletState.refuse(reason);
        }
        if !self.free.has_room_for(&utxo) {
            let reason = "the UTXOs would be more than the ledger can hold (2^128 base units)";
            return ErrorCode::AmountInvalid.refuse(reason);
        }
        Ok(vec![UtxoAdded { utxo }.into()])
    }

    /// Also removes UTXOs that are reserved or spent, because their transaction can't confirm
    /// without them.
    pub(super) fn remove(&self, outpoint: OutPoint) -> Vec<WalletEvent> {
        if self.gone.contains(&outpoint) {
            Vec::new()
        } else {
            vec![UtxoRemoved { outpoint }.into()]
        }
    }

    pub(super) fn reserve(&self, reserved: UtxosReserved) -> Result<Vec<WalletEvent>, Refusal> {
        let wanted: BTreeSet<_> = reserved.outpoints.iter().collect();
        if let Some(reservation) = self.reserved.get(&reserved.transfer) {
            if reservation.keys().collect::<BTreeSet<_>>() == wanted {
                return Ok(Vec::new());
            }
            let reason = "other UTXOs are reserved for this transfer: each attempt must spend the \
                           same";
            return ErrorCode::WalletReserved.refuse(reason);
        }
        if wanted.is_empty() || wanted.len() != reserved.outpoints.len() {
            return ErrorCode::WalletReserved.refuse("name at least one UTXO, and none twice");
        }
        if let Some(taken) = wanted.iter().find(|outpoint| !self.free.contains_key(**outpoint)) {
            return ErrorCode::WalletReserved.refuse(format!("the UTXO {taken} is not free"));
        }
        Ok(vec![reserved.into()])
    }

    fn evolve(&mut self, event: &WalletEvent) -> Option<()> {
        use WalletEvent as E;
        match event {
            E::UtxoAdded(UtxoAdded { utxo }) => {
                // The chain has it again, but it is still reserved or spent, so it isn't free.
                if self.gone.remove(&utxo.outpoint) {
                    return Some(());
                }
                self.free.insert(utxo.clone())
            }
            E::UtxoRemoved(UtxoRemoved { outpoint }) => {
                let was_free = self.free.remove(outpoint).is_some();
                (was_free || self.gone.insert(outpoint.clone())).then_some(())
            }
            E::UtxosReserved(UtxosReserved { transfer, outpoints }) => {
                let mut reservation = BTreeMap::new();
                for outpoint in outpoints {
                    reservation.insert(outpoint.clone(), self.free.remove(outpoint)?);
                }
                self.reserved.insert(*transfer, reservation).is_none().then_some(())
            }
            E::UtxosReleased(UtxosReleased { transfer }) => {
                for (outpoint, utxo) in self.reserved.remove(transfer)? {
                    // What the chain lacks by now isn't free. If the chain has it again, it is added anew.
                    if !self.gone.remove(&outpoint) {
                        self.free.insert(utxo)?;
                    }
                }
                Some(())
            }
            E::UtxosSpent(UtxosSpent { transfer }) => self.reserved.remove(transfer).map(drop),
            E::ReservationRestored(ReservationRestored { transfer, spent }) => {
                let SpentFunds::Utxos(utxos) = spent else { return None };
                let reservation = utxos.iter().map(|utxo| (utxo.outpoint.clone(), utxo.clone()));
                self.reserved.insert(*transfer, reservation.collect()).is_none().then_some(())
            }
            E::Created(_)
            | E::RotationApproved(_)
            | E::TransferPosted(_)
            | E::AddressDerived(_)
            | E::FundsReceived(_)
            | E::FundsReversed(_)
            | E::BalanceReserved(_)
            | E::ReservationRaised(_)
            | E::BalanceReleased(_)
            | E::BalanceSpent(_)
            | E::AccountNoncesSkipped(_) => None,
        }
    }
}
