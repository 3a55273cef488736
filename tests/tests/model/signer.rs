//! A signer in the transfer model: what it has on disk, and how it responds to requests. The
//! product's code decides whether a quorum is valid. Which attempts conflict is modeled on
//! `signer/src/signing_history`, which works on real bytes.
//!
//! A signer *records* a transaction on disk before it signs it. It *abstains* from a transfer by
//! promising that it hasn't signed it and never will. A `Flaw` is a bug that is injected on
//! purpose.

use crate::flaw::Flaw;
use crate::log::{Log, SigningWindow};
use crate::reading::TransferEnd;
use crate::transaction::{self, Set, TxId, bit, has, members};

/// What a signer has on disk.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct SignerDisk {
    /// The last entry that it has read.
    pub(crate) read: u16,
    /// The transactions that it has recorded.
    maybe_signed: Set,
    /// The transfers from which it has abstained. It only signs their cancellation.
    abstained: Set,
}

impl SignerDisk {
    pub(crate) const fn holds(self, tx: TxId) -> bool {
        has(self.maybe_signed, tx)
    }

    /// Whether it has recorded this attempt's transaction, or a signed one of the same kind. It did
    /// so while the approval was valid, so it may sign this one even after the approval has
    /// expired.
    pub(crate) fn is_in_time(self, window: &SigningWindow) -> bool {
        self.maybe_signed & (window.alike | bit(window.tx)) != 0
    }

    /// Whether this signer's rules allow it to sign, if its copy of the log ends within this range
    /// of entries.
    pub(crate) fn signs(
        self,
        me: u8,
        window: &SigningWindow,
        tick: u8,
        flaw: Option<Flaw>,
    ) -> bool {
        let unread = window.until.is_none_or(|until| until >= self.read);
        if !unread || !has(window.signers, me) || !window.allows(tick, self.is_in_time(window)) {
            return false;
        }
        let careless = flaw == Some(Flaw::IgnoresUtxos);
        let effect = window.fits.effect || flaw == Some(Flaw::IgnoresEffect);
        let tx = transaction::get(window.tx);
        let abstained = has(self.abstained, window.transfer) && flaw != Some(Flaw::AbstainsFalsely);
        let excludes = |earlier: TxId| {
            let earlier = transaction::get(earlier);
            earlier.transfer != tx.transfer || earlier.excludes(tx) || careless
        };
        effect
            && (window.fits.utxos || careless)
            && (tx.is_cancellation() || !abstained)
            && members(self.maybe_signed).all(excludes)
    }

    /// Writes to disk that it signs this transaction.
    pub(crate) fn record_signing(&mut self, log: &Log, window: &SigningWindow) {
        self.reads(log, window.from);
        self.maybe_signed |= bit(window.tx);
    }

    /// Reads the log up to `upto`, and prunes transfers that have ended.
    fn reads(&mut self, log: &Log, upto: u16) {
        self.read = self.read.max(upto);
        for (transfer, history) in (0..).zip(log.reading.histories()) {
            let forgets = matches!(
                history.end,
                Some(TransferEnd::Failed | TransferEnd::Confirmed | TransferEnd::CanceledOnChain)
            );
            if forgets && history.ended_at <= self.read {
                self.maybe_signed &=
                    !transaction::for_transfer(transfer).fold(0, |set, tx| set | bit(tx));
                self.abstained &= !bit(transfer);
            }
        }
    }

    /// Abstains from a transfer after reading as few entries as necessary.
    pub(crate) fn abstains(&mut self, log: &Log, transfer: u8, flaw: Option<Flaw>) -> bool {
        let history = log.reading.history(transfer);
        let from = log.requested_at[usize::from(transfer)].max(self.read);
        if !history.requested || (history.end.is_some() && from >= history.ended_at) {
            return false;
        }
        self.reads(log, from);
        let maybe_signed = transaction::for_transfer(transfer).any(|tx| self.holds(tx));
        if maybe_signed && flaw != Some(Flaw::AbstainsFalsely) {
            return false;
        }
        self.abstained |= bit(transfer);
        true
    }

    /// Restarts, and loses nothing important unless it has a flaw.
    pub(crate) fn restart(&mut self, flaw: Option<Flaw>) {
        match flaw {
            Some(Flaw::ForgetsWhatItSigned) => self.maybe_signed = 0,
            Some(Flaw::ForgetsAbstentions) => self.abstained = 0,
            _ => {}
        }
    }
}
