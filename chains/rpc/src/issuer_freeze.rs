//! Detects that a token's issuer has frozen an address, on networks where only the token's contract
//! knows.
//!
//! Every issuer names its blocklist differently, so the clients simulate a *probe* instead: the address
//! transfers zero tokens to itself. A probe involves no other address and needs no balance, so neither
//! a frozen recipient, a lagging node nor a theft makes it fail.

use crate::NodeError;
use strongroom_chains::Payment;
use strongroom_domain::{Address, Amount, Asset, Tokens};

/// An arbitrary 20-byte account, to compare with if the omnibus address is frozen itself.
pub(crate) const UNRELATED_ACCOUNT: [u8; 20] = [0x51; 20];

/// The subject of [`ChainNode::is_frozen`](crate::ChainNode::is_frozen).
#[derive(Clone, Copy)]
pub struct FreezeQuery<'a> {
    /// The address that may be frozen.
    pub holder: &'a Address,
    /// The omnibus address of its wallet, for comparison.
    pub omnibus: &'a Address,
    /// A fungible token.
    pub asset: Asset,
    /// The tokens that the policy lists.
    pub tokens: &'a Tokens,
}

/// The outcome of one probe.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ProbeOutcome {
    Accepted,
    /// The token's contract ran, and refused the transfer.
    Refused,
    /// The probe didn't reach the contract, for example because the node requires a gas balance.
    Inconclusive,
}

impl FreezeQuery<'_> {
    /// Returns whether the contract refuses the holder, but accepts the omnibus address or
    /// `unrelated`. A paused token refuses all of them. `probe` simulates a payment from its own
    /// recipient.
    pub(crate) async fn is_singled_out<Probe>(
        self,
        unrelated: Option<Address>,
        probe: impl Fn(Payment) -> Probe,
    ) -> Result<bool, NodeError>
    where
        Probe: Future<Output = Result<ProbeOutcome, NodeError>>,
    {
        let payment = |to| Payment { asset: self.asset, to, amount: Amount::ZERO };
        if probe(payment(self.holder.clone())).await? != ProbeOutcome::Refused {
            return Ok(false);
        }
        let omnibus = (self.omnibus != self.holder).then(|| self.omnibus.clone());
        for other in omnibus.into_iter().chain(unrelated) {
            if probe(payment(other)).await? == ProbeOutcome::Accepted {
                // A pause may have ended since the first probe.
                return Ok(probe(payment(self.holder.clone())).await? == ProbeOutcome::Refused);
            }
        }
        Ok(false)
    }
}
