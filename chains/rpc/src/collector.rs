//! Collects the payments to our addresses while a client reads a block.

use crate::{IncomingPayment, IsOurs, ScannedBlock};
use std::collections::BTreeSet;
use strongroom_chains::Payment;
use strongroom_domain::{
    Address, BlockHash, Network, Tokens,
    deposit::{BlockRef, DepositOrigin},
};

pub(crate) struct PaymentCollector<'a> {
    pub(crate) network: Network,
    pub(crate) tokens: &'a Tokens,
    pub(crate) is_ours: IsOurs<'a>,
    pub(crate) arrivals: Vec<IncomingPayment>,
    /// Contracts that logged a payment to us in a token that nobody has admitted.
    pub(crate) ignored: BTreeSet<Address>,
}

impl<'a> PaymentCollector<'a> {
    pub(crate) const fn new(network: Network, tokens: &'a Tokens, is_ours: IsOurs<'a>) -> Self {
        Self { network, tokens, is_ours, arrivals: Vec::new(), ignored: BTreeSet::new() }
    }

    /// Adds a payment to one of our addresses. `place` and `source_addresses` as in [`IncomingPayment`].
    pub(crate) fn add(
        &mut self,
        paid: Payment,
        place: String,
        source_addresses: Option<BTreeSet<Address>>,
    ) {
        let Payment { asset, to, amount } = paid;
        self.arrivals.push(IncomingPayment {
            to,
            asset,
            amount,
            origin: DepositOrigin::Payment,
            place,
            source_addresses,
        });
    }

    pub(crate) fn into_block(self, at: BlockRef, previous: Option<BlockHash>) -> ScannedBlock {
        ScannedBlock { at, previous, arrivals: self.arrivals, ignored: self.ignored }
    }
}
