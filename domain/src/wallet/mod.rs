//! A wallet has the addresses of one key on one network, and the UTXOs or balances there. What a
//! transfer spends is reserved for it before anything is signed, so that no two transfers spend the
//! same. The accounts in `account/` say whose money it is.

mod addresses;
mod balance;
mod event;
mod free_utxos;
mod funds;
mod tier;

pub use addresses::Addresses;
pub use balance::{AssetBalance, Balance, ChainAccount, Reservation};
pub use event::*;
pub use free_utxos::FreeUtxos;
pub(crate) use funds::tokens_in;
pub use funds::{ConflictKey, Funds, SpentFunds, UtxoSet};
pub use tier::{ParticipantCounts, Tier};

use crate::{
    AccountId, Address, AddressPath, Aggregate, Amount, Asset, AssetAmounts, Branch, Corrupt,
    ErrorCode, FundsModel, Intent, KeyId, Network, Refusal, Timestamp, Tokens, TransferId,
    WalletId, max_internal_transfer_cost,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod tests;

/// `None` until the wallet is created.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Wallet(Option<ActiveWallet>);

/// An open wallet.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActiveWallet {
    pub network: Network,
    pub key: KeyId,
    pub tier: Tier,
    pub addresses: Addresses,
    pub funds: Funds,
    /// Set once a quorum has given the wallet up.
    pub rotation: Option<RotationApproved>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DerivedAddress {
    pub path: AddressPath,
    /// The account that gets deposits to this address. `None` for change addresses.
    pub account: Option<AccountId>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    Create(Created),
    Derive(AddressDerived),
    /// A UTXO became final.
    AddUtxo(Utxo),
    /// A reorg removed a UTXO.
    RemoveUtxo(OutPoint),
    /// Repeating it for the same UTXOs changes nothing.
    ReserveUtxos(UtxosReserved),
    Receive(FundsReceived),
    /// A reorg took back part of the balance.
    Reverse(FundsReversed),
    /// Reserves part of the balance, and an account nonce if the network has them. Repeating it
    /// changes nothing.
    ReserveNonce(BalanceReserved),
    /// Reserves more of the balance.
    RaiseNonce(ReservationRaised),
    /// The transfer ended before anybody could have signed, so its reservation is free again.
    Release {
        transfer: TransferId,
    },
    /// A quorum rotated the wallet. The caller has checked that the successor can hold what the
    /// wallet holds.
    Rotate(RotationApproved),
    /// A sweep is final.
    PostTransfer(TransferPosted),
    /// The transfer is final.
    Spend {
        transfer: TransferId,
        /// Payment and fee, by asset.
        spent: AssetAmounts,
    },
    /// Others have used nonces of the account. Repeating it changes nothing.
    SkipNonces(AccountNoncesSkipped),
    /// Others have spent what is reserved for a transfer.
    Lose {
        transfer: TransferId,
        /// The reserved UTXOs that others have spent. Empty on networks with accounts.
        utxos: Vec<OutPoint>,
    },
    /// A reorg undid the transaction that spent the reservation.
    Restore(ReservationRestored),
}

impl Wallet {
    pub(crate) const UNKNOWN: Self = Self(None);

    /// Refuses if there is no such wallet.
    pub fn active(&self) -> Result<&ActiveWallet, Refusal> {
        self.0
            .as_ref()
            .ok_or_else(|| Refusal::new(ErrorCode::WalletState, "there is no such wallet"))
    }

    /// Notes that a transfer brings gas to this address, if it does, so that no other one does for the same deposit.
    pub(crate) fn note_gas(&mut self, transfer: TransferId, to: &Address) {
        let Some(ActiveWallet { addresses, funds: Funds::Balance(balance), .. }) = &mut self.0
        else {
            return;
        };
        if let Some(derived) = addresses.get(to) {
            balance.note_gas(transfer, derived.path);
        }
    }
}

/// The successor of a rotated wallet, if the transfer pays the account's own address there. Then
/// the money stays the same client's.
pub(crate) fn paid_successor(
    wallets: &BTreeMap<WalletId, Wallet>,
    intent: &Intent,
) -> Option<WalletId> {
    let from = wallets.get(&intent.wallet)?.active().ok()?;
    let successor = from.rotation.as_ref()?.rotation.successor;
    let to = wallets.get(&successor)?.active().ok()?;
    let account = to.addresses.get(&intent.destination)?.account;
    (account == Some(intent.account)).then_some(successor)
}

impl ActiveWallet {
    /// The address at this path, and the account that gets deposits to it.
    pub fn address_at(&self, path: AddressPath) -> Option<(&Address, Option<AccountId>)> {
        let address = self.addresses.at(path)?;
        Some((address, self.addresses.get(address)?.account))
    }

    /// Refuses if no quorum has approved a rotation.
    pub fn rotation(&self) -> Result<&RotationApproved, Refusal> {
        self.rotation.as_ref().ok_or_else(|| {
            Refusal::new(
                ErrorCode::InternalTransfer,
                "no quorum has agreed that this wallet is rotated",
            )
        })
    }

    /// What sweeps leave behind of an asset in a rotated wallet. Users can move it with an
    /// ordinary transfer. `None` while a UTXO or an address has enough for a sweep: for native
    /// coins, if a sweep at the approved max fee is worth it, and for tokens, if the policy says
    /// so.
    pub fn left_behind(&self, asset: Asset, tokens: &Tokens) -> Option<Amount> {
        let max_fee = self.rotation.as_ref()?.rotation.max_fee;
        let is_worth_it = |amount: Amount| max_internal_transfer_cost(amount) >= max_fee;
        let is_swept = |amount: Amount| match tokens.get(asset) {
            Some(token) => token.is_swept(amount),
            None => is_worth_it(amount),
        };
        let can_be_swept = match &self.funds {
            // Tokens move with the native asset of their UTXOs, so only the coins count.
            Funds::Utxos(utxos) => {
                utxos.free.largest_first().next().is_some_and(|utxo| is_worth_it(utxo.amount))
            }
            Funds::Balance(balance) => {
                balance.free_at(asset).next().is_some_and(|(_, amount)| is_swept(amount))
            }
        };
        (!can_be_swept).then(|| self.funds.free(asset))
    }

    /// All tokens that the wallet has. Native coins are swept last, because they pay for the
    /// sweeps of tokens.
    pub fn tokens(&self) -> BTreeSet<Asset> {
        let assets = self.funds.assets(self.network.native_asset()).into_iter();
        assets.filter(|asset| !asset.is_native()).collect()
    }

    /// Refuses if the wallet was rotated, because its successor must be used.
    pub fn check_not_rotated(&self) -> Result<(), Refusal> {
        let Some(approved) = &self.rotation else { return Ok(()) };
        let successor = approved.rotation.successor;
        let reason = format!("the wallet was rotated: its successor is wallet {successor}");
        ErrorCode::WalletRotated.refuse(reason)
    }

    /// Another rotation to the same successor can let sweeps cost more. Another successor is
    /// refused, because users were told of the first one.
    fn rotate(&self, approved: RotationApproved) -> Result<Vec<WalletEvent>, Refusal> {
        let earlier = self.rotation.as_ref().map(|earlier| earlier.rotation);
        if earlier == Some(approved.rotation) {
            let reason = "the wallet is already rotated on exactly these terms";
            return ErrorCode::WalletRotated.refuse(reason);
        }
        if earlier.is_some_and(|earlier| earlier.successor != approved.rotation.successor) {
            self.check_not_rotated()?;
        }
        Ok(vec![approved.into()])
    }

    fn reserve(&self, reserved: BalanceReserved) -> Result<Vec<WalletEvent>, Refusal> {
        let balance = self.funds.balance()?;
        let network = self.network;
        let has_nonces = network.funds() == FundsModel::AccountWithNonce;
        if has_nonces != reserved.account_nonce.is_some() {
            let reason = if has_nonces {
                format!("every transaction on {network} has an account nonce")
            } else {
                format!("transactions on {network} have no account nonces")
            };
            return ErrorCode::WalletReserved.refuse(reason);
        }
        if has_nonces && reserved.own_pays_fee {
            let reason = format!("on {network} the sender of a transaction pays its fee");
            return ErrorCode::WalletReserved.refuse(reason);
        }
        balance.reserve(reserved)
    }

    fn derive(&self, derived: AddressDerived) -> Result<Vec<WalletEvent>, Refusal> {
        let AddressPath { branch, index } = derived.path;
        let is_deposit = matches!(branch, Branch::Deposit);
        if is_deposit {
            self.check_not_rotated()?;
        }
        if is_deposit != derived.account.is_some() {
            let reason = "deposit addresses belong to an account, change addresses to none";
            return ErrorCode::AddressState.refuse(reason);
        }
        if !is_deposit && !self.network.funds().has_utxos() {
            let reason = format!(
                "transactions on {} have no change, so they need no change address",
                self.network
            );
            return ErrorCode::AddressState.refuse(reason);
        }
        let next = self.addresses.next_index(branch);
        if self.addresses.contains_key(&derived.address) || index != next {
            let reason = format!("the next address must be a new one, with index {next}");
            return ErrorCode::AddressState.refuse(reason);
        }
        // From 2^31 on, BIP 32 has only hardened children, whose public keys can't be derived.
        if index >= 1 << 31 {
            return ErrorCode::AddressState.refuse("the branch has no further addresses");
        }
        Ok(vec![derived.into()])
    }
}

impl Aggregate for Wallet {
    const KIND: &'static str = "wallet";
    type Command = Command;
    type Event = WalletEvent;

    fn decide(&self, command: Command) -> Result<Vec<WalletEvent>, Refusal> {
        match command {
            Command::Create(created) if self.0.is_none() => Ok(vec![created.into()]),
            Command::Create(_) => {
                ErrorCode::IdTaken.refuse("there is a wallet with this id already")
            }
            Command::Derive(derived) => self.active()?.derive(derived),
            Command::AddUtxo(utxo) => self.active()?.funds.utxos()?.add(utxo),
            Command::RemoveUtxo(outpoint) => Ok(self.active()?.funds.utxos()?.remove(outpoint)),
            Command::ReserveUtxos(reserved) => self.active()?.funds.utxos()?.reserve(reserved),
            Command::Receive(received) => self.active()?.funds.balance()?.receive(received),
            Command::Reverse(reversed) => self.active()?.funds.balance()?.reverse(reversed),
            Command::ReserveNonce(reserved) => self.active()?.reserve(reserved),
            Command::RaiseNonce(raised) => self.active()?.funds.balance()?.raise(raised),
            Command::Rotate(approved) => self.active()?.rotate(approved),
            Command::PostTransfer(transfer_posted) => {
                self.active()?;
                Ok(vec![transfer_posted.into()])
            }
            Command::Release { transfer } => self.active()?.funds.release(transfer),
            Command::Spend { transfer, spent } => self.active()?.funds.spend(transfer, spent),
            Command::SkipNonces(skipped) => Ok(self.active()?.funds.balance()?.skip(skipped)),
            Command::Lose { transfer, utxos } => self.active()?.funds.lose(transfer, &utxos),
            Command::Restore(restored) => self.active()?.funds.restore(restored),
        }
    }

    fn evolve(&mut self, event: &WalletEvent, _: Timestamp) -> Result<(), Corrupt> {
        let state = if self.0.is_some() { "open" } else { "unknown" };
        let corrupt = || Corrupt { aggregate: Self::KIND, state, event: event.kind() };
        match (&mut self.0, event) {
            (wallet @ None, WalletEvent::Created(created)) => {
                *wallet = Some(ActiveWallet {
                    network: created.network,
                    key: created.key,
                    tier: created.tier,
                    addresses: Addresses::default(),
                    funds: Funds::empty(created.network.funds()),
                    rotation: None,
                });
                Ok(())
            }
            (Some(active_wallet), WalletEvent::AddressDerived(derived)) => {
                let address = DerivedAddress { path: derived.path, account: derived.account };
                let earlier = active_wallet.addresses.insert(derived.address.clone(), address);
                earlier.map_or(Ok(()), |_| Err(corrupt()))
            }
            (Some(active_wallet), WalletEvent::RotationApproved(approved)) => {
                active_wallet.rotation = Some(approved.clone());
                Ok(())
            }
            // Changes nothing, because other events of the same entry move the UTXOs or balances.
            (Some(_), WalletEvent::TransferPosted(_)) => Ok(()),
            (Some(active_wallet), event) => active_wallet.funds.evolve(event).ok_or_else(corrupt),
            (None, _) => Err(corrupt()),
        }
    }
}
