//! The deposit aggregate: tracks an incoming payment from its block to the client's account, and
//! back if a reorg removes it.
//!
//! The server reports the block that contains the deposit. The client is credited once the deposit
//! has enough confirmations and compliance screening is clear. Compliance officers can instead
//! *hold* it in a separate account. A deposit is in one block at a time: the server must report the
//! reorg that removed it before reporting another block.
//!
//! A deposit's *locator*, such as `txid:vout`, identifies it on its chain and determines its ID.
//! The rules that involve wallets and accounts are in `rules/ledger/deposits.rs`.

use crate::aggregates::{Aggregate, Corrupt, events};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_primitives::{
    AccountId, Address, AddressPath, Amount, Asset, BlockHash, ErrorCode, Position, ProposalId,
    Refusal, Timestamp, Txid, WalletId, named_enum, reasons,
};

#[cfg(test)]
mod tests;

events! {
    DepositEvent:

    /// A payment to one of our addresses was found in a block.
    pub struct DepositSeen = "deposit.seen" {
        /// The receiving wallet.
        pub wallet: WalletId,
        /// The receiving address.
        pub address: Address,
        /// The account that owns the address. For a token, the same client's account in that token.
        pub account: AccountId,
        /// The deposited asset.
        pub asset: Asset,
        /// The amount in base units of `asset`.
        pub amount: Amount,
        /// How the funds arrived, which determines when they become spendable.
        pub origin: DepositOrigin,
        /// Identifies the deposit on its chain. One of:
        ///
        /// - `txid:vout` for a UTXO, or `txid:vout#symbol` for a token in that output
        /// - the transaction ID, or `id#number` where one transaction can pay us several times
        /// - `id#number.n` if one EVM token log covers several items
        /// - `id#address` for the native asset that contracts paid to that address
        /// - `id#call.symbol` for tokens that our own contract call brought in without emitting a
        ///   log
        /// - `block hash#address#asset` for a balance deposit
        pub locator: String,
        /// The block that contains the deposit.
        pub block: BlockRef,
        /// The sending addresses. `None` if the server's node can't determine them, or if there are
        /// more than [`MAX_SOURCE_ADDRESSES`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub source_addresses: Option<BTreeSet<Address>>,
    }

    /// The deposit has enough confirmations and is pending compliance screening.
    pub struct QueuedForScreening = "deposit.queued_for_screening" {
        /// The number of blocks from the deposit's block to the tip, inclusive.
        pub confirmations: u32,
    }

    /// The deposit has enough confirmations, passed screening, and was credited to the client.
    pub struct Credited = "deposit.credited" {
        /// The number of blocks from the deposit's block to the tip, inclusive.
        pub confirmations: u32,
    }

    /// Compliance officers decided to withhold the deposit from the client.
    pub struct Held = "deposit.held" {
        /// The account credited instead of the client's. It can pay only the address that the
        /// compliance officers chose.
        pub account: AccountId,
        /// Where the funds will go.
        pub ending: HeldOutcome,
        /// The number of blocks from the deposit's block to the tip, inclusive.
        pub confirmations: u32,
        /// The proposal that the compliance officers approved.
        pub proposal: ProposalId,
    }

    /// A reorg removed the deposit's block, or an uncredited balance deposit was superseded. Any
    /// credit is reversed.
    pub struct Reverted = "deposit.reverted" {
        /// The block that was removed.
        pub block: BlockRef,
    }

    /// A reverted deposit was found in a block again.
    pub struct SeenAgain = "deposit.seen_again" {
        /// The deposit as it appears in the new block. A re-executed contract can pay a different
        /// amount or recipient.
        pub seen: DepositSeen,
    }
}

/// Identifies a block by height and hash.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BlockRef {
    /// The block's height; the genesis block has 0.
    pub height: u64,
    /// The block's hash, which distinguishes it from competing blocks at the same height.
    pub hash: BlockHash,
}

/// The maximum number of source addresses that a deposit can record.
pub const MAX_SOURCE_ADDRESSES: usize = 256;

/// How a deposit's funds reached the address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DepositOrigin {
    /// An ordinary transaction.
    Payment,
    /// A block reward.
    Coinbase,
    /// A peg-out from Litecoin's MimbleWimble extension block (MWEB).
    PegOut,
    /// No identifiable payment: a *balance deposit* of a surplus that reconciliation found. The
    /// amount here is the address's whole balance after the deposit's block, which observers
    /// (independent services with their own nodes) attest.
    Balance(Amount),
}

impl DepositOrigin {
    /// Returns the origin's `snake_case` name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Payment => "payment",
            Self::Coinbase => "coinbase",
            Self::PegOut => "peg_out",
            Self::Balance(_) => "balance",
        }
    }

    /// Whether this is a balance deposit.
    pub const fn is_balance(self) -> bool {
        matches!(self, Self::Balance(_))
    }

    /// Returns the confirmations that consensus requires before the output can be spent:
    /// `COINBASE_MATURITY` and `PEGOUT_MATURITY` in Litecoin Core's `consensus/consensus.h`.
    pub const fn maturity(self) -> u32 {
        match self {
            Self::Payment | Self::Balance(_) => 1,
            Self::Coinbase => 100,
            Self::PegOut => 6,
        }
    }
}

/// The maximum length of a locator or block hash, bounded because every reader of the log keeps
/// these strings. The longest locator consists of a block hash, an address and an asset.
const MAX_NAME_BYTES: usize = 256;

/// Refuses a locator or block hash that is longer than [`MAX_NAME_BYTES`].
pub(crate) fn check_name(name: &str) -> Result<(), Refusal> {
    if name.len() <= MAX_NAME_BYTES {
        return Ok(());
    }
    ErrorCode::DepositState.refuse(reasons::chain_identifier_too_long(MAX_NAME_BYTES))
}

impl DepositSeen {
    fn check(&self) -> Result<(), Refusal> {
        check_name(&self.locator)?;
        if self
            .source_addresses
            .as_ref()
            .is_some_and(|source_addresses| source_addresses.len() > MAX_SOURCE_ADDRESSES)
        {
            return ErrorCode::DepositState
                .refuse(reasons::deposit_too_many_source_addresses(MAX_SOURCE_ADDRESSES));
        }
        check_name(self.block.hash.as_str())
    }

    /// Returns the locator of a token that a UTXO carries alongside its native asset.
    ///
    /// Record the token's deposit first: when the native asset is credited, the wallet receives the
    /// UTXO with only the tokens that the log has recorded by then.
    pub fn token_locator(outpoint: &str, token: Asset) -> String {
        format!("{outpoint}#{}", token.symbol().to_lowercase())
    }

    /// Returns whether the deposit is a token that a UTXO carries alongside its native asset.
    pub const fn is_utxo_token(&self) -> bool {
        !self.asset.is_native() && self.asset.network().funds().has_utxos()
    }

    /// Returns the locator of all the native asset that contracts paid to `recipient` in one
    /// transaction. Unlike the index of a call frame or log, it is the same on every node.
    pub fn contract_payment_locator(transaction: &Txid, recipient: &Address) -> String {
        format!("{transaction}#{recipient}")
    }

    /// Returns whether the deposit has a [`Self::contract_payment_locator`].
    pub fn is_contract_payment(&self) -> bool {
        self.locator.split_once('#').is_some_and(|(_, suffix)| suffix == self.address.as_str())
    }

    /// Returns whether our own contract call brought in these tokens without emitting a log.
    pub fn is_unlogged_token(&self) -> bool {
        self.locator.split_once('#').is_some_and(|(_, suffix)| suffix.starts_with("call."))
    }

    /// Returns the locator of a balance deposit.
    pub fn balance_locator(block: &BlockRef, address: &Address, asset: Asset) -> String {
        format!("{}#{address}#{asset}", block.hash)
    }

    /// Strips the `#…` suffix from a locator, which leaves the transaction ID on account-based
    /// networks and the outpoint on UTXO networks.
    pub fn transaction(locator: &str) -> &str {
        locator.split_once('#').map_or(locator, |(transaction, _)| transaction)
    }

    /// Returns the confirmations that the deposit needs: the number that the `policy` requires, or
    /// its origin's maturity period if that is longer.
    pub fn required(&self, policy: u32) -> u32 {
        policy.max(self.origin.maturity())
    }
}

named_enum! {
    /// Where a held deposit goes instead of to the client. An ordinary transfer moves the funds.
    pub enum HeldOutcome {
        /// Back to its sender.
        Returned = "returned",
        /// To an authority.
        Seized = "seized",
    }
}

/// What remains known of a deposit's last reversal, also once it is in a block again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct DepositReversal {
    /// The entry that reverted it.
    pub(crate) position: Position,
    /// The client's account to which it was last credited, if any.
    pub(crate) credited_to: Option<AccountId>,
}

/// The state of one deposit.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Deposit {
    /// The log has no record of this deposit.
    #[default]
    Unknown,
    /// In a block, with too few confirmations.
    Confirming(Box<DepositSeen>),
    /// Has enough confirmations, but is not part of the wallet's funds until screening clears it.
    PendingScreening {
        /// The deposit as reported.
        seen: Box<DepositSeen>,
        /// Its confirmations when it was queued for screening.
        confirmations: u32,
    },
    /// Credited to the client or, if it is held, to a restricted account. A reorg can still revert
    /// it.
    Credited(Box<DepositSeen>),
    /// Removed by a reorg, and not currently in any block.
    Reverted(Box<DepositSeen>),
    /// Credited, and buried too deep for a reorg to be expected, according to observers' scans.
    /// Readers of the log keep its ID for a week, and after that only the height up to which
    /// deposits were pruned.
    Finalized,
}

/// A command for the [`Deposit`] aggregate.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(clippy::large_enum_variant, reason = "a command is consumed at once")]
pub enum Command {
    /// Records the deposit in a block. Idempotent for the same block.
    See(DepositSeen),
    /// Credits a deposit that has enough confirmations, or queues it for screening if it is not yet
    /// cleared.
    Credit {
        /// The number of blocks from the deposit's block to the tip, inclusive.
        confirmations: u32,
        /// The confirmations that the policy requires.
        required: u32,
        /// Whether every compliance check is clear.
        is_cleared: bool,
    },
    /// Credits a deposit that is pending screening to a restricted account instead of the client's.
    Hold {
        /// The restricted account.
        account: AccountId,
        /// Where the funds will go.
        ending: HeldOutcome,
        /// The proposal that compliance officers approved.
        proposal: ProposalId,
    },
    /// Records that a reorg removed the deposit's block.
    Revert,
}

impl Deposit {
    /// Returns the state's name. A finalized deposit is reported as `credited`.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Confirming(_) => "confirming",
            Self::PendingScreening { .. } => "pending_screening",
            Self::Credited(_) | Self::Finalized => "credited",
            Self::Reverted(_) => "reverted",
        }
    }

    /// Whether the deposit is in a block but not yet credited.
    pub const fn is_waiting(&self) -> bool {
        matches!(self, Self::Confirming(_) | Self::PendingScreening { .. })
    }

    /// Returns the deposit's details, or `None` if it is unknown or they were pruned at
    /// finalization.
    pub fn seen(&self) -> Option<&DepositSeen> {
        match self {
            Self::Unknown | Self::Finalized => None,
            Self::Confirming(seen)
            | Self::PendingScreening { seen, .. }
            | Self::Credited(seen)
            | Self::Reverted(seen) => Some(seen),
        }
    }
}

impl Aggregate for Deposit {
    const KIND: &'static str = "deposit";
    type Command = Command;
    type Event = DepositEvent;

    fn decide(&self, command: Command) -> Result<Vec<DepositEvent>, Refusal> {
        match (self, command) {
            (Self::Unknown, Command::See(seen)) => {
                seen.check()?;
                Ok(vec![seen.into()])
            }
            (Self::Reverted(_), Command::See(seen)) => {
                seen.check()?;
                Ok(vec![SeenAgain { seen }.into()])
            }
            // Idempotent, because the chain watcher rescans blocks after a restart.
            (
                Self::Confirming(before)
                | Self::PendingScreening { seen: before, .. }
                | Self::Credited(before),
                Command::See(seen),
            ) if before.block == seen.block => Ok(Vec::new()),
            (Self::Finalized, Command::See(_)) => Ok(Vec::new()),
            (Self::Confirming(seen), Command::Credit { confirmations, required, is_cleared }) => {
                let required = seen.required(required);
                if confirmations < required {
                    return ErrorCode::DepositState
                        .refuse(reasons::deposit_lacks_confirmations(confirmations, required));
                }
                Ok(vec![if is_cleared {
                    Credited { confirmations }.into()
                } else {
                    QueuedForScreening { confirmations }.into()
                }])
            }
            (Self::PendingScreening { confirmations, .. }, Command::Credit { is_cleared, .. }) => {
                let credited = Credited { confirmations: *confirmations };
                Ok(if is_cleared { vec![credited.into()] } else { Vec::new() })
            }
            (
                Self::PendingScreening { confirmations, .. },
                Command::Hold { account, ending, proposal },
            ) => {
                let confirmations = *confirmations;
                Ok(vec![Held { account, ending, confirmations, proposal }.into()])
            }
            (
                Self::Confirming(seen) | Self::PendingScreening { seen, .. } | Self::Credited(seen),
                Command::Revert,
            ) => Ok(vec![Reverted { block: seen.block.clone() }.into()]),
            (state, _) => {
                ErrorCode::DepositState.refuse(reasons::deposit_wrong_state(state.name()))
            }
        }
    }

    fn evolve(&mut self, event: &DepositEvent, _: Timestamp) -> Result<(), Corrupt> {
        use DepositEvent as E;
        let name = self.name();
        *self = match (std::mem::take(self), event) {
            (Self::Unknown, E::DepositSeen(seen)) => Self::Confirming(Box::new(seen.clone())),
            (
                Self::Confirming(seen),
                E::QueuedForScreening(QueuedForScreening { confirmations }),
            ) => Self::PendingScreening { seen, confirmations: *confirmations },
            (Self::Confirming(seen) | Self::PendingScreening { seen, .. }, E::Credited(_)) => {
                Self::Credited(seen)
            }
            (Self::PendingScreening { seen, .. }, E::Held(Held { account, .. })) => {
                Self::Credited(Box::new(DepositSeen { account: *account, ..*seen }))
            }
            (
                Self::Confirming(seen) | Self::PendingScreening { seen, .. } | Self::Credited(seen),
                E::Reverted(_),
            ) => Self::Reverted(seen),
            (Self::Reverted(_), E::SeenAgain(SeenAgain { seen })) => {
                Self::Confirming(Box::new(seen.clone()))
            }
            (_, event) => {
                return Err(Corrupt { aggregate: Self::KIND, state: name, event: event.kind() });
            }
        };
        Ok(())
    }
}

/// Identifies one address's balance of one asset on an account-based network.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct BalanceKey {
    /// The wallet that owns the address.
    pub wallet: WalletId,
    /// The address's derivation path.
    pub path: AddressPath,
    /// The asset held.
    pub asset: Asset,
}
