//! The [`Wallet`] aggregate: the addresses of one key on one network, and their UTXOs or balances.
//!
//! A wallet tracks what is on chain. Which client owns the funds is recorded by the ledger accounts
//! in `account/`. Whatever a transfer will spend is *reserved* for it before anything is signed, so
//! that no two transfers spend the same funds. Key rotation retires a wallet by moving its funds to
//! a *successor* wallet with a new key.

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
pub use funds::{ConflictKey, Funds, Spends, SpentFunds, UtxoSet};
pub use strongroom_primitives::OutPoint;
pub use tier::{ParticipantCounts, Tier};

use crate::aggregates::{
    Aggregate, Corrupt,
    transfers::{budget::max_internal_transfer_cost, intent::Intent},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    AccountId, Address, AddressPath, Amount, Asset, AssetAmounts, Branch, ErrorCode, KeyId, Label,
    Network, Pool, Refusal, Timestamp, Tokens, TransferId, WalletId, reasons,
};

#[cfg(test)]
mod tests;

/// The wallet aggregate. Empty until the wallet is created; see [`Self::active`].
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Wallet(Option<ActiveWallet>);

/// The state of a wallet that has been created.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActiveWallet {
    /// The network on which it holds funds.
    pub network: Network,
    /// The key from which its addresses are derived.
    pub key: KeyId,
    /// Whether it is hot, warm or cold.
    pub tier: Tier,
    /// Whose funds it holds. No event changes it.
    #[serde(default, skip_serializing_if = "Pool::is_omnibus")]
    pub pool: Pool,
    /// All deposit and change addresses derived so far.
    pub addresses: Addresses,
    /// Its UTXOs or balances, and the reservations on them.
    pub funds: Funds,
    /// The latest approved key rotation, if the wallet has been rotated.
    pub rotation: Option<RotationApproved>,
    /// The successors of all of its rotations, each of which may have received funds.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub successors: BTreeSet<WalletId>,
    /// Set if this is a sibling wallet.
    pub sibling: Option<Sibling>,
}

/// A wallet that is requested together with its key, and created when that key has given its proof
/// of possession. Its ID is [`WalletId::planned`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedWallet {
    /// The network on which it will hold funds.
    pub network: Network,
    /// Whether it will be hot, warm or cold.
    pub tier: Tier,
    /// Whose funds it will hold.
    #[serde(default, skip_serializing_if = "Pool::is_omnibus")]
    pub pool: Pool,
    /// Its first label, which no other wallet can take in the meantime.
    pub label: Option<Label>,
}

/// The link from a *sibling wallet* to its original. A sibling uses the original's key on another
/// EVM network, to recover deposits that were sent there by mistake (decision 0076).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sibling {
    /// The wallet whose addresses it mirrors. Never a sibling itself.
    pub original: WalletId,
    /// The mirrored addresses, oldest first. Their indexes come in any order, so incremental readers
    /// track their position in this list.
    pub mirrored: Vec<AddressPath>,
}

/// The derivation and owner of a wallet address.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DerivedAddress {
    /// The derivation path from the wallet's key.
    pub path: AddressPath,
    /// The account credited with deposits to this address. `None` for change addresses.
    pub account: Option<AccountId>,
}

/// A command to a [`Wallet`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Creates the wallet.
    Create(Created),
    /// Creates the wallet as a sibling of another.
    CreateSibling(Created, SiblingLinked),
    /// Records a sibling's address. The caller has checked it against the original wallet.
    Mirror(AddressDerived),
    /// Records the next deposit or change address.
    Derive(AddressDerived),
    /// Adds a confirmed UTXO.
    AddUtxo(Utxo),
    /// Removes a UTXO after a reorg.
    RemoveUtxo(OutPoint),
    /// Reserves UTXOs for a transfer. Idempotent for the same UTXOs.
    ReserveUtxos(UtxosReserved),
    /// Credits a confirmed receipt on an account-based network.
    Receive(FundsReceived),
    /// Reverses a receipt after a reorg.
    Reverse(FundsReversed),
    /// Reserves part of the balance, and an account nonce if the network has them. Idempotent.
    ReserveBalance(BalanceReserved),
    /// Increases a balance reservation after the transfer's max fee was raised.
    RaiseReservation(ReservationRaised),
    /// Releases the reservation of a transfer that ended without a payment.
    Release {
        /// The transfer that holds the reservation.
        transfer: TransferId,
    },
    /// Records an approved key rotation. The caller has checked that the successor can hold the
    /// wallet's assets.
    Rotate(RotationApproved),
    /// Archives or restores the wallet. The caller has checked that no transfer involves it.
    Archive(ArchiveChanged),
    /// Posts a confirmed internal transfer to another of our wallets to the ledger.
    PostTransfer(TransferPosted),
    /// Consumes the reservation of a confirmed transfer.
    Spend {
        /// The transfer that holds the reservation.
        transfer: TransferId,
        /// The amount paid plus the actual fee, by asset.
        spent: AssetAmounts,
    },
    /// Skips account nonces that external transactions used. Idempotent.
    SkipNonces(AccountNoncesSkipped),
    /// Writes off reserved funds that an external transaction spent.
    Lose {
        /// The transfer that holds the reservation.
        transfer: TransferId,
        /// The reserved UTXOs that were spent externally. Empty on account-based networks.
        utxos: Vec<OutPoint>,
    },
    /// Restores a reservation after a reorg undid the transaction that spent it.
    Restore(ReservationRestored),
}

impl Wallet {
    pub(crate) const UNKNOWN: Self = Self(None);

    /// Returns the wallet's state, or [`ErrorCode::WalletState`] if it doesn't exist.
    pub fn active(&self) -> Result<&ActiveWallet, Refusal> {
        self.0
            .as_ref()
            .ok_or_else(|| Refusal::new(ErrorCode::WalletState, reasons::wallet_not_found()))
    }

    /// Returns the [`AssetBalance::top_up_cost`] that includes a gas top-up.
    pub(crate) fn top_up_cost_mut(&mut self, top_up: &Intent) -> Option<&mut Amount> {
        let Some(ActiveWallet { addresses, funds: Funds::Balance(balance), .. }) = &mut self.0
        else {
            return None;
        };
        balance.top_up_cost_mut(top_up.transfer, addresses.get(&top_up.destination)?.path)
    }
}

/// Returns the successor of the intent's rotated wallet, if the destination is the paying account's
/// own address there. The funds then remain with the same client.
pub(crate) fn destination_successor(
    wallets: &BTreeMap<WalletId, Wallet>,
    intent: &Intent,
) -> Option<WalletId> {
    let from = wallets.get(&intent.wallet)?.active().ok()?;
    let successor = from.rotation.as_ref()?.rotation.successor;
    let to = wallets.get(&successor)?.active().ok()?;
    let account = to.addresses.get(&intent.destination)?.account?;
    (Some(account) == intent.account).then_some(successor)
}

impl ActiveWallet {
    /// Returns the address at `path`, and the account credited with deposits to it.
    pub fn address_at(&self, path: AddressPath) -> Option<(&Address, Option<AccountId>)> {
        let address = self.addresses.at(path)?;
        Some((address, self.addresses.get(address)?.account))
    }

    /// Whether each of its transfers gets only [one transaction](Tier::allows_one_transaction).
    pub const fn allows_one_transaction(&self) -> bool {
        self.tier.allows_one_transaction(self.network)
    }

    /// Returns the approved key rotation, or [`ErrorCode::InternalTransfer`] if there is none.
    pub fn rotation(&self) -> Result<&RotationApproved, Refusal> {
        self.rotation
            .as_ref()
            .ok_or_else(|| Refusal::new(ErrorCode::InternalTransfer, reasons::wallet_not_rotated()))
    }

    /// Returns the remainder of `asset` that is too small for rotation transfers to move. Users can
    /// move it with an ordinary withdrawal.
    ///
    /// Returns `None` if the wallet is not rotated, or while a UTXO or address still holds enough
    /// to be moved. For the native asset, that means enough to be economical at the approved max
    /// fee. For a token, the policy decides.
    pub fn rotation_dust(&self, asset: Asset, tokens: &Tokens) -> Option<Amount> {
        let max_fee = self.rotation.as_ref()?.rotation.max_fee;
        let is_worth_it = |amount: Amount| max_internal_transfer_cost(amount) >= max_fee;
        let is_swept = |amount: Amount| match tokens.get(asset) {
            Some(token) => token.is_swept(amount),
            None => is_worth_it(amount),
        };
        let can_be_swept = match &self.funds {
            // Tokens move along with their UTXO, so only the native amount matters.
            Funds::Utxos(utxos) => {
                utxos.free.largest_first().next().is_some_and(|utxo| is_worth_it(utxo.amount))
            }
            Funds::Balance(balance) => {
                balance.free_at(asset).next().is_some_and(|(_, amount)| is_swept(amount))
            }
        };
        (!can_be_swept).then(|| self.funds.free(asset))
    }

    /// Returns every token that the wallet holds. A rotation moves these before the native asset,
    /// which pays their fees.
    pub fn tokens(&self) -> BTreeSet<Asset> {
        let assets = self.funds.assets(self.network.native_asset()).into_iter();
        assets.filter(|asset| !asset.is_native()).collect()
    }

    /// Returns [`ErrorCode::WalletRotated`] if the wallet was rotated and its successor must be
    /// used instead.
    pub fn check_not_rotated(&self) -> Result<(), Refusal> {
        let Some(approved) = &self.rotation else { return Ok(()) };
        let successor = approved.rotation.successor;
        ErrorCode::WalletRotated.refuse(reasons::wallet_rotated(successor))
    }

    /// Decides a key rotation. A repeated rotation may change the terms, for example to allow
    /// higher fees.
    fn rotate(&self, approved: RotationApproved) -> Result<Vec<WalletEvent>, Refusal> {
        let earlier = self.rotation.as_ref().map(|earlier| earlier.rotation);
        if earlier == Some(approved.rotation) {
            return ErrorCode::WalletRotated.refuse(reasons::rotation_unchanged());
        }
        Ok(vec![approved.into()])
    }

    fn archive(&self, changed: ArchiveChanged) -> Result<Vec<WalletEvent>, Refusal> {
        let mut assets = self.tokens().into_iter().chain([self.network.native_asset()]);
        match assets.find(|asset| changed.archived && !self.funds.total(*asset).is_zero()) {
            Some(asset) => ErrorCode::WalletState
                .refuse(reasons::archived_wallet_not_empty(asset.amount(self.funds.total(asset)))),
            None => Ok(vec![changed.into()]),
        }
    }

    fn reserve(&self, reserved: BalanceReserved) -> Result<Vec<WalletEvent>, Refusal> {
        let balance = self.funds.balance()?;
        let network = self.network;
        let has_nonces = network.funds().has_nonces();
        if has_nonces != reserved.account_nonce.is_some() {
            let reason = if has_nonces {
                reasons::nonce_required(network)
            } else {
                reasons::nonce_not_supported(network)
            };
            return ErrorCode::WalletReserved.refuse(reason);
        }
        balance.reserve(reserved)
    }

    /// Decides to add one of the original wallet's addresses to this sibling wallet. Unlike
    /// [`Self::derive`], this is allowed after a rotation, because no other wallet can ever reach
    /// the funds at the address.
    fn mirror(&self, derived: AddressDerived) -> Result<Vec<WalletEvent>, Refusal> {
        match self.address_at(derived.path) {
            Some((_, account)) if account == derived.account => Ok(Vec::new()),
            Some((address, _)) => {
                ErrorCode::AddressState.refuse(reasons::address_already_mirrored(address))
            }
            None if self.addresses.is_empty() && derived.path != AddressPath::OMNIBUS => {
                ErrorCode::AddressState.refuse(reasons::omnibus_address_not_mirrored())
            }
            None => Ok(vec![derived.into()]),
        }
    }

    fn derive(&self, derived: AddressDerived) -> Result<Vec<WalletEvent>, Refusal> {
        let AddressPath { branch, index } = derived.path;
        let is_deposit = matches!(branch, Branch::Deposit);
        if is_deposit {
            self.check_not_rotated()?;
        }
        if is_deposit != derived.account.is_some() {
            return ErrorCode::AddressState.refuse(reasons::address_account_invalid());
        }
        if !is_deposit && !self.network.funds().has_utxos() {
            return ErrorCode::AddressState
                .refuse(reasons::change_address_not_supported(self.network));
        }
        let next = self.addresses.next_index(branch);
        // A later change address would alter how a signed payment to it decodes.
        if !is_deposit && next > 0 {
            return ErrorCode::AddressState.refuse(reasons::change_address_exists());
        }
        if self.addresses.contains_key(&derived.address) || index != next {
            return ErrorCode::AddressState.refuse(reasons::address_not_next(next));
        }
        // BIP 32 indexes from 2^31 are hardened, so they can't be derived from the public key.
        if index >= 1 << 31 {
            return ErrorCode::AddressState.refuse(reasons::addresses_exhausted());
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
            Command::CreateSibling(created, linked) if self.0.is_none() => {
                Ok(vec![created.into(), linked.into()])
            }
            Command::Create(_) | Command::CreateSibling(..) => {
                ErrorCode::IdTaken.refuse(reasons::wallet_already_exists())
            }
            Command::Derive(derived) => self.active()?.derive(derived),
            Command::Mirror(derived) => self.active()?.mirror(derived),
            Command::AddUtxo(utxo) => self.active()?.funds.utxos()?.add(utxo),
            Command::RemoveUtxo(outpoint) => Ok(self.active()?.funds.utxos()?.remove(outpoint)),
            Command::ReserveUtxos(reserved) => self.active()?.funds.utxos()?.reserve(reserved),
            Command::Receive(received) => self.active()?.funds.balance()?.receive(received),
            Command::Reverse(reversed) => self.active()?.funds.balance()?.reverse(reversed),
            Command::ReserveBalance(reserved) => self.active()?.reserve(reserved),
            Command::RaiseReservation(raised) => self.active()?.funds.balance()?.raise(raised),
            Command::Rotate(approved) => self.active()?.rotate(approved),
            Command::Archive(changed) => self.active()?.archive(changed),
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
                    pool: created.pool,
                    addresses: Addresses::default(),
                    funds: Funds::empty(created.network.funds()),
                    rotation: None,
                    successors: [].into(),
                    sibling: None,
                });
                Ok(())
            }
            (Some(active_wallet), WalletEvent::SiblingLinked(linked)) => {
                active_wallet.sibling =
                    Some(Sibling { original: linked.original, mirrored: Vec::new() });
                Ok(())
            }
            (Some(active_wallet), WalletEvent::AddressDerived(derived)) => {
                if let Some(sibling) = &mut active_wallet.sibling {
                    sibling.mirrored.push(derived.path);
                }
                let address = DerivedAddress { path: derived.path, account: derived.account };
                let earlier = active_wallet.addresses.insert(derived.address.clone(), address);
                earlier.map_or(Ok(()), |_| Err(corrupt()))
            }
            (Some(active_wallet), WalletEvent::RotationApproved(approved)) => {
                active_wallet.rotation = Some(approved.clone());
                active_wallet.successors.insert(approved.rotation.successor);
                Ok(())
            }
            // No state change: other events in the same log entry move the UTXOs or balances, and
            // no rule depends on whether a wallet is archived.
            (Some(_), WalletEvent::TransferPosted(_) | WalletEvent::ArchiveChanged(_)) => Ok(()),
            (Some(active_wallet), event) => {
                active_wallet.funds.evolve(event).map_err(|_| corrupt())
            }
            (None, _) => Err(corrupt()),
        }
    }
}

/// Returns the derivation path of one of the wallet's addresses.
pub(crate) fn path_of(wallet: &ActiveWallet, address: &Address) -> Result<AddressPath, Refusal> {
    let unknown = || Refusal::new(ErrorCode::AddressState, reasons::address_not_in_wallet(address));
    Ok(wallet.addresses.get(address).ok_or_else(unknown)?.path)
}

/// Returns the path whose balance receives deposits to `address`. A Lightning node keeps a single
/// balance, at the omnibus address.
pub(crate) fn balance_of(wallet: &ActiveWallet, address: &Address) -> Result<AddressPath, Refusal> {
    if wallet.network.has_own_node() { Ok(AddressPath::OMNIBUS) } else { path_of(wallet, address) }
}
