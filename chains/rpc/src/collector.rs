//! Accumulates the payments to our addresses while a node client parses a block, and builds the
//! resulting [`ScannedBlock`].

use crate::{IncomingPayment, IsOurs, ScannedBlock};
use std::collections::BTreeSet;
use strongroom_chains::Payment;
use strongroom_domain::{
    Address, BlockHash, Network, Tokens,
    deposit::{BlockRef, DepositOrigin},
};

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
        self.arrivals.push(IncomingPayment {
            to,
            asset,
            amount,
            origin: DepositOrigin::Payment,
            locator,
            source_addresses,
        });
    }

    pub(crate) fn into_block(self, at: BlockRef, previous: Option<BlockHash>) -> ScannedBlock {
        ScannedBlock { at, previous, arrivals: self.arrivals, ignored: self.ignored }
    }
}
