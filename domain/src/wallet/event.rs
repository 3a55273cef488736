//! The events of a wallet.
//!
//! On networks with outputs, a transfer reserves UTXOs. On those with accounts, it reserves a part of
//! the balance, and on some an account nonce. All of them use the events that are named after the nonce.

use super::{funds::SpentFunds, tier::Tier};
use crate::{
    AccountId, Address, AddressPath, Amount, Asset, AssetAmounts, DepositId, KeyId, Network,
    ProposalId, TextError, TransferId, Txid, UserId, WalletId, account::JournalEntry,
    event::events, text::as_text,
};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

events! {
    WalletEvent:

    pub struct Created = "wallet.created" {
        pub network: Network,
        pub key: KeyId,
        pub tier: Tier,
    }

    pub struct AddressDerived = "wallet.address-derived" {
        /// In its canonical spelling.
        pub address: Address,
        /// How to derive it from the wallet's key.
        pub path: AddressPath,
        /// The account that gets deposits to this address. `None` only for change addresses.
        pub account: Option<AccountId>,
    }

    /// The wallet can spend another UTXO.
    pub struct UtxoAdded = "wallet.utxo-added" {
        pub utxo: Utxo,
    }

    /// A reorg removed a UTXO.
    pub struct UtxoRemoved = "wallet.utxo-removed" {
        pub outpoint: OutPoint,
    }

    /// UTXOs are reserved for a transfer.
    pub struct UtxosReserved = "wallet.utxos-reserved" {
        pub transfer: TransferId,
        pub outpoints: Vec<OutPoint>,
    }

    /// The transfer ended without a payment, so its UTXOs are free again.
    pub struct UtxosReleased = "wallet.utxos-released" {
        pub transfer: TransferId,
    }

    /// A final transaction has spent the transfer's UTXOs.
    pub struct UtxosSpent = "wallet.utxos-spent" {
        pub transfer: TransferId,
    }

    /// The balance grew.
    pub struct FundsReceived = "wallet.funds-received" {
        pub deposit: DepositId,
        /// The wallet's address that received them.
        pub path: AddressPath,
        pub asset: Asset,
        pub amount: Amount,
    }

    /// A reorg took back part of the balance.
    pub struct FundsReversed = "wallet.funds-reversed" {
        pub deposit: DepositId,
        /// The wallet's address that had received them.
        pub path: AddressPath,
        pub asset: Asset,
        pub amount: Amount,
    }

    /// Part of the balance is reserved for a transfer, and an account nonce if the network has them.
    pub struct BalanceReserved = "wallet.balance-reserved" {
        pub transfer: TransferId,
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

    /// More of the balance is reserved, because the transfer's max fee was raised.
    pub struct ReservationRaised = "wallet.reservation-raised" {
        pub transfer: TransferId,
        /// The new totals: payment and raised max fee, by asset.
        pub sums: AssetAmounts,
    }

    /// The transfer ended without a payment, so what was reserved for it is free again.
    pub struct BalanceReleased = "wallet.balance-released" {
        pub transfer: TransferId,
    }

    /// A final transaction has used what was reserved, and the balance shrank.
    pub struct BalanceSpent = "wallet.balance-spent" {
        pub transfer: TransferId,
        /// Payment and fee, by asset.
        pub spent: AssetAmounts,
    }

    /// Others have used nonces of the account, as a quorum confirmed. Transfers skip these.
    pub struct AccountNoncesSkipped = "wallet.account-nonces-skipped" {
        /// The wallet's address whose nonces they are.
        pub from: AddressPath,
        /// The lowest nonce that no final transaction has used.
        pub next: u64,
    }

    /// A reorg undid the transaction that spent the reservation, so everything is
    /// reserved again.
    pub struct ReservationRestored = "wallet.reservation-restored" {
        pub transfer: TransferId,
        /// What the undone transaction had spent.
        pub spent: SpentFunds,
    }

    /// A quorum approved that everything moves to a successor with another key.
    pub struct RotationApproved = "wallet.rotation-approved" {
        pub rotation: Rotation,
        pub proposal: ProposalId,
        pub initiator: UserId,
    }

    /// An internal transfer to another wallet of ours is final. Events of the same entry change what both have.
    pub struct TransferPosted = "wallet.transfer-posted" {
        pub transfer: TransferId,
        pub asset: Asset,
        /// From this wallet's account in the ledger to the other one's.
        pub entries: Vec<JournalEntry>,
    }
}

/// An output of a transaction.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct OutPoint {
    /// Parsing an outpoint requires 64 lowercase hex digits here.
    pub txid: Txid,
    pub vout: u32,
}

impl fmt::Display for OutPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.txid, self.vout)
    }
}

impl FromStr for OutPoint {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        let refuse = || {
            TextError(format!("`{text}` is not an outpoint: expected `<64 hex digits>:<number>`"))
        };
        let (txid, vout) = text.split_once(':').ok_or_else(refuse)?;
        let is_hex_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
        let number: u32 = vout.parse().map_err(|_| refuse())?;
        let is_canonical =
            txid.len() == 64 && txid.bytes().all(is_hex_digit) && number.to_string() == vout;
        if is_canonical { Ok(Self { txid: txid.into(), vout: number }) } else { Err(refuse()) }
    }
}

as_text!(OutPoint);

/// A UTXO that a wallet can spend.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Utxo {
    pub outpoint: OutPoint,
    /// Of native coins, in base units.
    pub amount: Amount,
    /// What the output has besides, on networks whose outputs can have tokens.
    #[serde(default, skip_serializing_if = "AssetAmounts::is_empty")]
    pub tokens: AssetAmounts,
    /// The wallet's address that received it.
    pub path: AddressPath,
}

impl Utxo {
    /// A UTXO without tokens.
    pub const fn new(outpoint: OutPoint, amount: Amount, path: AddressPath) -> Self {
        Self { outpoint, amount, tokens: AssetAmounts::new(), path }
    }

    /// What it has of an asset.
    pub fn amount_in(&self, asset: Asset) -> Amount {
        if asset.is_native() {
            self.amount
        } else {
            self.tokens.get(&asset).copied().unwrap_or_default()
        }
    }

    /// What it has of every asset. `native` is its network's.
    pub fn sums(&self, native: Asset) -> AssetAmounts {
        let tokens = self.tokens.iter().map(|(asset, amount)| (*asset, *amount));
        tokens.chain([(native, self.amount)]).collect()
    }
}

/// Where everything in a wallet goes, and who pays for it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rotation {
    /// The wallet that is rotated.
    pub wallet: WalletId,
    /// On the same network, with another key.
    pub successor: WalletId,
    /// The account that pays the network's fees. It belongs to the institution, never to a client.
    pub fee_account: AccountId,
    /// The highest fee of one sweep, in base units of the native asset.
    pub max_fee: Amount,
    /// The highest cost of all sweeps together, in base units of the native asset.
    pub fee_total: Amount,
}
