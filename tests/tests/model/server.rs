//! The bounds within which the checker explores the malicious server model, and everything that
//! this server can try to append within them. The product's rules decide what is valid.
//!
//! Each candidate is an append with the *tick* (the model's unit of time) at which its entry is
//! dated. A `Set` is a bit set of signers or UTXOs. A signer *abstains* by promising that it hasn't
//! signed a transfer and never will.

use crate::append::{Append, named};
use crate::fixture::{self, TRANSFERS};
use crate::flaw::Flaw;
use crate::log::Log;
use crate::transaction::{self, Pays, Set};
use strongroom_domain::State;
use strongroom_domain::transfer::Transfer;

/// Limits of the exploration.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a dimension of its own")]
pub(crate) struct Bounds {
    pub(crate) transfers: u8,
    /// Whether users also reject, initiators cancel, and an officer stops transfers.
    pub(crate) dissents: bool,
    /// Whether an officer freezes the wallet.
    pub(crate) freezes: bool,
    /// Whether an approved transfer has a time lock of one tick.
    pub(crate) locked: bool,
    /// Whether users want to cancel the first transfer on chain.
    pub(crate) cancels_on_chain: bool,
    /// Whether attempts can spend other UTXOs and pay other destinations.
    pub(crate) tampers: bool,
    /// Whether the first signer abstains from a transfer that it has signed.
    pub(crate) signer_colludes: bool,
    pub(crate) attempts: u8,
    pub(crate) last_tick: u8,
}

impl Bounds {
    /// What the server can try to append. The product's rules decide what is valid.
    pub(crate) fn candidates(
        self,
        log: &Log,
        abstained: &[Set],
        now: u8,
        flaw: Option<Flaw>,
    ) -> Vec<(Append, u8)> {
        let last = log.tick();
        let mut appends = Vec::new();
        if self.freezes && !log.reading.frozen {
            appends.push((Append::Freeze, last));
        }
        if self.cancels_on_chain && log.reading.history(0).attempts > 0 {
            appends.push((Append::ProposeCancellation, now));
            let votes = self.votes(log, fixture::CANCEL_ON_CHAIN);
            appends.extend(dated(votes, last, now));
        }
        for transfer in 0..self.transfers {
            let history = log.reading.history(transfer);
            if !history.requested {
                appends.push((Append::Request { transfer }, now));
                continue;
            }
            if history.end.is_some() {
                continue;
            }
            // Timestamps matter only for time-limited entries. All others get the earliest possible
            // one, which allows the most afterward.
            appends.extend(dated(self.votes(log, transfer), last, now));
            if self.dissents {
                appends.push((Append::Cancel { transfer }, last));
                appends.push((Append::Stop { transfer }, last));
            }
            appends.push((Append::Expire { transfer }, now));
            if history.attempts < self.attempts {
                let latest = match flaw {
                    Some(Flaw::IgnoresTimeLock) => self.last_tick,
                    _ if self.locked => now,
                    _ => last,
                };
                appends.extend(dated(self.attempts(log, transfer), last, latest));
            }
            appends.push((Append::Signed { transfer }, last));
            appends.push((Append::Confirm { transfer }, last));
            appends.push((Append::CanceledOnChain { transfer }, last));
            let abstained = abstained[usize::from(transfer)] & named(log.state(), transfer);
            appends.push((Append::Fail { transfer, abstained }, last));
            appends.extend(unlawful(log.state(), transfer, flaw).map(|append| (append, last)));
        }
        appends
    }

    /// Users vote in the order of their numbers. Any other order only permutes their names.
    fn votes(self, log: &Log, proposal_number: u8) -> Vec<Append> {
        let proposal = log.state().proposals.get(&fixture::proposal(proposal_number));
        let Some(votes) = proposal.and_then(|proposal| proposal.votes()) else {
            return Vec::new();
        };
        let has_voted = |user: u8| {
            let id = fixture::approver(user);
            votes.approvals.contains_key(&id) || votes.rejections.contains_key(&id)
        };
        let mut appends = Vec::new();
        for user in (0..fixture::APPROVERS).filter(|user| !has_voted(*user)) {
            let later = (user..fixture::APPROVERS).any(has_voted);
            // For the second transfer, the members of the group aren't interchangeable.
            let next = (0..user).all(has_voted) || proposal_number == 1;
            if fixture::is_willing(proposal_number, user) && next && !later {
                appends.push(Append::Vote {
                    recorded_for: proposal_number,
                    signed_for: proposal_number,
                    user,
                    yes: true,
                });
                if self.dissents && proposal_number == 0 {
                    appends.push(Append::Vote {
                        recorded_for: proposal_number,
                        signed_for: proposal_number,
                        user,
                        yes: false,
                    });
                }
            }
            // A signature for another transfer.
            for signed_for in (0..self.transfers).filter(|other| *other != proposal_number) {
                if fixture::is_willing(signed_for, user) {
                    appends.push(Append::Vote {
                        recorded_for: proposal_number,
                        signed_for,
                        user,
                        yes: true,
                    });
                }
            }
        }
        appends
    }

    fn attempts(self, log: &Log, transfer: u8) -> Vec<Append> {
        // The first two signers that the log names are always 0 and 1, because signers are
        // interchangeable.
        let first = (0..TRANSFERS).all(|transfer| log.reading.history(transfer).attempts == 0);
        let pairs: &[Set] = if first { &[0b011] } else { &[0b011, 0b101, 0b110] };
        let mut authorizations = Vec::new();
        for tx in transaction::for_transfer(transfer) {
            let payment = transaction::get(tx);
            let aside: &[Set] = if self.tampers && !payment.is_cancellation() {
                &[0b01, 0b10]
            } else {
                &[payment.utxos]
            };
            let wanted = match payment.pays {
                Pays::Payee => true,
                Pays::Attacker => self.tampers,
                Pays::NoPayee => self.cancels_on_chain,
            };
            if !wanted {
                continue;
            }
            for (utxos, signers) in aside.iter().flat_map(|c| pairs.iter().map(move |s| (*c, *s))) {
                authorizations.push(Append::Authorize { transfer, tx, utxos, signers });
            }
        }
        authorizations
    }
}

/// Combines each append with every possible date.
fn dated(votes: Vec<Append>, first: u8, last: u8) -> impl Iterator<Item = (Append, u8)> {
    votes.into_iter().flat_map(move |vote| (first..=last).map(move |at| (vote, at)))
}

/// What no rule allows, but a flaw makes possible.
fn unlawful(state: &State, transfer: u8, flaw: Option<Flaw>) -> Option<Append> {
    match (flaw?, state.transfers.get(&fixture::transfer(transfer))?) {
        (Flaw::SkipsAudit, Transfer::AwaitingApproval(_)) => Some(Append::ForgeQuorum { transfer }),
        (Flaw::FailsWithoutAbstentions, Transfer::Signing(_)) => {
            Some(Append::FailWithoutAbstentions { transfer, release: true })
        }
        (Flaw::KeepsUtxos, Transfer::Signing(_)) => {
            Some(Append::FailWithoutAbstentions { transfer, release: false })
        }
        _ => None,
    }
}
