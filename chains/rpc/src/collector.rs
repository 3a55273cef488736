//! Accumulates the payments to our addresses while a node client parses a block, and builds the
//! resulting [`ScannedBlock`].

use crate::{IncomingPayment, IsOurs, ScannedBlock, funding::FundingGraph};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_chains::Payment;
use strongroom_domain::{
    Address, Amount, BlockHash, Network, Tokens, Txid,
    deposit::{BlockRef, DepositOrigin, DepositSeen, MAX_SOURCE_ADDRESSES},
};

/// A transfer of the native asset within a transaction, which took effect.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ValueTransfer {
    pub(crate) from: Address,
    pub(crate) to: Address,
    /// Zero for a transfer that is never a deposit but can fund one, such as the endowment of a new
    /// contract.
    pub(crate) amount: Amount,
}

/// The inputs and the partial result of scanning one block.
pub(crate) struct PaymentCollector<'a> {
    pub(crate) network: Network,
    /// The tokens that the policy lists. Only these are credited.
    pub(crate) tokens: &'a Tokens,
    pub(crate) is_ours: IsOurs<'a>,
    pub(crate) arrivals: Vec<IncomingPayment>,
    /// Contracts that logged a transfer to us of a token that the policy doesn't list.
    pub(crate) ignored: BTreeSet<Address>,
}

impl<'a> PaymentCollector<'a> {
    pub(crate) const fn new(network: Network, tokens: &'a Tokens, is_ours: IsOurs<'a>) -> Self {
        Self { network, tokens, is_ours, arrivals: Vec::new(), ignored: BTreeSet::new() }
    }

    /// Records a payment. The caller must have checked that the recipient is ours. `locator` and
    /// `source_addresses` are as in [`IncomingPayment`].
    pub(crate) fn add(
        &mut self,
        paid: Payment,
        locator: String,
        source_addresses: Option<BTreeSet<Address>>,
    ) {
        let Payment { asset, to, amount } = paid;
        // A truncated list could hide a sanctioned payer, whereas unknown sources need a review.
        let source_addresses =
            source_addresses.filter(|sources| sources.len() <= MAX_SOURCE_ADDRESSES);
        self.arrivals.push(IncomingPayment {
            to,
            asset,
            amount,
            origin: DepositOrigin::Payment,
            locator,
            source_addresses,
        });
    }

    /// Records one payment for each of our addresses that contracts paid in a transaction.
    ///
    /// Add the transaction's token deposits first, so that their source addresses are the same with
    /// and without a trace.
    pub(crate) fn add_contract_payments(
        &mut self,
        transaction: &Txid,
        transfers: &[ValueTransfer],
        mut funding: FundingGraph,
    ) {
        let mut received: BTreeMap<&Address, (Amount, BTreeSet<Address>)> = BTreeMap::new();
        for ValueTransfer { from, to, amount } in transfers {
            if from == to {
                continue;
            }
            funding.record(None, from, to);
            if !amount.is_zero() && (self.is_ours)(to) {
                let (total, payers) = received.entry(to).or_default();
                *total = total.saturating_add(*amount);
                payers.insert(from.clone());
            }
        }
        for (to, (amount, payers)) in received {
            let sources = funding.source_addresses(None, payers, self.is_ours);
            let paid = Payment { asset: self.network.native_asset(), to: to.clone(), amount };
            self.add(paid, DepositSeen::contract_payment_locator(transaction, to), Some(sources));
        }
    }

    pub(crate) fn into_block(self, at: BlockRef, previous: Option<BlockHash>) -> ScannedBlock {
        ScannedBlock {
            at,
            previous,
            arrivals: self.arrivals,
            ignored: self.ignored,
            trace_gap: None,
        }
    }
}
