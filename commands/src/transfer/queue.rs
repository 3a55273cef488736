//! Finds the transfer that holds up another because it has an earlier nonce. Only the head of such
//! a queue escalates a stalled fee or raises a fee alert, because neither would help the others.

use super::{SHORT_WAIT, Transfers, fees::nonce_queue};
use crate::{reasons, worker::Next};
use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
};
use strongroom_domain::{TransferId, transfer::Attempts};

/// The unconfirmed transfers that were in a block at their last step. Sharing this spares each
/// transfer the lookups of those before it.
#[derive(Default)]
pub(super) struct MinedTransfers(Mutex<BTreeSet<TransferId>>);

impl MinedTransfers {
    pub(super) fn set(&self, id: TransferId, is_mined: bool) {
        if is_mined {
            self.lock().insert(id);
        } else {
            self.lock().remove(&id);
        }
    }

    pub(super) fn contains(&self, id: TransferId) -> bool {
        self.lock().contains(&id)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<TransferId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Transfers {
    /// Returns the wait for the first transfer with an earlier nonce that no block has yet.
    pub(super) fn wait_in_queue(&self, attempts: &Attempts) -> Option<Next> {
        self.wait_behind(attempts, |_| true)
    }

    /// Like [`Self::wait_in_queue`], but waits only for a transfer that `is_obstacle`.
    pub(super) fn wait_behind(
        &self,
        attempts: &Attempts,
        is_obstacle: impl Fn(&Attempts) -> bool,
    ) -> Option<Next> {
        let head = self.bus.read(|state| {
            let (nonce, queue) = nonce_queue(state, attempts)?;
            let mut head = None;
            for (_, &earlier) in queue.range(..nonce).rev() {
                let id = earlier.request.intent.transfer;
                if self.mined.contains(id) {
                    break;
                }
                if is_obstacle(earlier) {
                    head = Some(id);
                }
            }
            head
        })?;
        Some(Next::Wait(self.wait(SHORT_WAIT, reasons::awaiting_earlier_nonce(head))))
    }
}
