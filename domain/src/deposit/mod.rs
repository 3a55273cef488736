//! A deposit's life: from a block to a client's account, and back if a reorg removes it.
//!
//! The server reports the block that has the deposit. The client gets it once it has enough
//! confirmations and every check of compliance is clear. A deposit is in one block at a time: before
//! the server can report another one, it must report the reorg that removed the first.

use crate::{
    AccountId, Address, Aggregate, Amount, Asset, BlockHash, Corrupt, ErrorCode, ProposalId,
    Refusal, Timestamp, WalletId, event::events, text::named_enum,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[cfg(test)]
mod tests;

events! {
    DepositEvent:

    /// A payment to an address of ours is in a block.
    pub struct DepositSeen = "deposit.seen" {
        pub wallet: WalletId,
        pub address: Address,
        /// The account of the address. For a token, the same client's account in that token.
        pub account: AccountId,
        pub asset: Asset,
        pub amount: Amount,
        pub origin: DepositOrigin,
        /// The outpoint `txid:vout`, or `txid:vout#symbol` for a token in that output; the transaction's
        /// id, `id#number` where one transaction can pay us several times (`id#number.n` if an EVM token's
        /// log is about several items); `id#call.symbol` for what a call of ours brought without a log; or the
        /// discrepancy that reconciliation found.
        pub place: String,
        pub block: BlockRef,
        /// The addresses that paid. `None` if the server's node can't tell, or if there are too many.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub source_addresses: Option<BTreeSet<Address>>,
    }

    /// The deposit has enough confirmations, and waits for compliance.
    pub struct QueuedForScreening = "deposit.queued-for-screening" {
        /// Blocks from the deposit's own to the tip, both counted.
        pub confirmations: u32,
    }

    /// The deposit has enough confirmations and is cleared. It now belongs to the client.
    pub struct Credited = "deposit.credited" {
        /// Blocks from the deposit's own to the tip, both counted.
        pub confirmations: u32,
    }

    /// Compliance officers decided that the client doesn't get the deposit.
    pub struct Held = "deposit.held" {
        /// Gets the deposit instead of the client's account. It can only pay the address that compliance
        /// officers chose.
        pub account: AccountId,
        pub ending: HeldOutcome,
        /// Blocks from the deposit's own to the tip, both counted.
        pub confirmations: u32,
        pub proposal: ProposalId,
    }

    /// A reorg removed the deposit's block. What was credited is taken back.
    pub struct Reverted = "deposit.reverted" {
        pub block: BlockRef,
    }

    /// The deposit is in another block.
    pub struct SeenAgain = "deposit.seen-again" {
        /// What the new block has. A contract that runs again can pay another amount, or somebody else.
        pub seen: DepositSeen,
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BlockRef {
    /// The number of blocks before it.
    pub height: u64,
    pub hash: BlockHash,
}

/// The highest number of source addresses that a deposit names.
pub const MAX_SOURCE_ADDRESSES: usize = 256;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DepositOrigin {
    /// A transaction paid the address.
    Payment,
    /// A block reward was paid to the address.
    Coinbase,
    /// The deposit left Litecoin's extension block (MWEB).
    PegOut,
    /// Reconciliation found it in the wallet's balance, and a quorum credited it.
    Discrepancy,
}

impl DepositOrigin {
    /// The confirmations after which the chain lets it be spent: `COINBASE_MATURITY` and
    /// `PEGOUT_MATURITY` of Litecoin Core's `consensus/consensus.h`.
    const fn maturity(self) -> u32 {
        match self {
            Self::Payment | Self::Discrepancy => 1,
            Self::Coinbase => 100,
            Self::PegOut => 6,
        }
    }
}

/// The longest name of a place or a block. There is a limit because every reader of the log keeps these
/// names. A Solana signature in base58 has at most 88 bytes, and a number of 5 digits follows it.
const MAX_NAME_BYTES: usize = 96;

pub(crate) fn check_name(name: &str) -> Result<(), Refusal> {
    if name.len() <= MAX_NAME_BYTES {
        return Ok(());
    }
    let reason = format!("the name of a place or a block can have at most {MAX_NAME_BYTES} bytes");
    ErrorCode::DepositState.refuse(reason)
}

impl DepositSeen {
    fn check(&self) -> Result<(), Refusal> {
        check_name(&self.place)?;
        if self
            .source_addresses
            .as_ref()
            .is_some_and(|source_addresses| source_addresses.len() > MAX_SOURCE_ADDRESSES)
        {
            let reason = format!(
                "a deposit names at most {MAX_SOURCE_ADDRESSES} source addresses: leave them out"
            );
            return ErrorCode::DepositState.refuse(reason);
        }
        check_name(self.block.hash.as_str())
    }

    /// The place of a token that an output has besides its native coins. Record the token's deposit
    /// first: once the native coins are credited, the wallet gets the UTXO with the tokens that the
    /// log knows by then.
    pub fn place_in(outpoint: &str, token: Asset) -> String {
        format!("{outpoint}#{}", token.symbol().to_lowercase())
    }

    /// The transaction's id on networks with accounts, and the outpoint on others.
    pub fn transaction(place: &str) -> &str {
        place.split_once('#').map_or(place, |(transaction, _)| transaction)
    }

    /// The confirmations that the deposit needs: those that the policy asks for, or more if its
    /// chain doesn't let it be spent before.
    pub fn required(&self, policy: u32) -> u32 {
        policy.max(self.origin.maturity())
    }
}

named_enum! {
    /// What becomes of a deposit that its client doesn't get. An ordinary transfer carries it out.
    pub enum HeldOutcome {
        /// It goes back to whoever sent it.
        Returned = "returned",
        /// An authority gets it.
        Seized = "seized",
    }
}

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Deposit {
    #[default]
    Unknown,
    /// In a block, with too few confirmations.
    Confirming(Box<DepositSeen>),
    /// Has enough confirmations. Until compliance clears it, it is no part of the wallet's funds.
    PendingScreening {
        seen: Box<DepositSeen>,
        confirmations: u32,
    },
    Credited(Box<DepositSeen>),
    /// In no block at the moment.
    Reverted(Box<DepositSeen>),
    /// Credited, and so deep in its chain that no reorg is expected to undo it. Readers of
    /// the log remember its id for a week, and then only the height of such blocks.
    Finalized,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    See(DepositSeen),
    Credit {
        /// Blocks from the deposit's own to the tip, both counted.
        confirmations: u32,
        /// The confirmations that the policy asks for.
        required: u32,
        /// Whether every check of compliance is clear.
        is_cleared: bool,
    },
    /// Credits another account than the client's.
    Hold {
        account: AccountId,
        ending: HeldOutcome,
        proposal: ProposalId,
    },
    /// A reorg removed the deposit's block.
    Revert,
}

impl Deposit {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Confirming(_) => "confirming",
            Self::PendingScreening { .. } => "pending-screening",
            Self::Credited(_) | Self::Finalized => "credited",
            Self::Reverted(_) => "reverted",
        }
    }

    /// Whether it is in a block, and not credited yet.
    pub(crate) const fn is_waiting(&self) -> bool {
        matches!(self, Self::Confirming(_) | Self::PendingScreening { .. })
    }

    pub fn seen(&self) -> Option<&DepositSeen> {
        match self {
            Self::Unknown | Self::Finalized => None,
            Self::Confirming(seen)
            | Self::PendingScreening { seen, .. }
            | Self::Credited(seen)
            | Self::Reverted(seen) => Some(seen),
        }
    }

    /// Finalizes a credited deposit whose block is at most at this height. Returns the height of its block, or `None` if
    /// nothing changes.
    pub(crate) fn finalize(&mut self, height: u64) -> Option<u64> {
        let Self::Credited(seen) = self else { return None };
        let deposit_height = Some(seen.block.height).filter(|own_height| *own_height <= height)?;
        *self = Self::Finalized;
        Some(deposit_height)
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
            // The watcher reads blocks again after a restart.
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
                    let reason = format!(
                        "the deposit has {confirmations} confirmations, and needs {required}"
                    );
                    return ErrorCode::DepositState.refuse(reason);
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
                ErrorCode::DepositState.refuse(format!("the deposit is {}", state.name()))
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
