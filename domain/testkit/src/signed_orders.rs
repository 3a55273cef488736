//! Enrolls a backend's service account, and signs its orders.

use crate::{
    TestLedger,
    builders::log_id,
    names::{BEN, key_of, label, sign},
    observers::service_account,
};
use strongroom_domain::{
    Date, Intent, LogId, ProposalId, TransferId, UserId, approval_message,
    governance::{Role, UserChange},
    signed_order::{Order, SignedOrder},
};
use uuid::Uuid;

/// The service account that signs orders.
pub const BACKEND: UserId = UserId(Uuid::from_u128(0xbac));

/// Replaces an order's signature with its initiator's signature for the log with ID `log`.
pub fn signed_for(log: LogId, signed: SignedOrder) -> SignedOrder {
    let text = approval_message::order(log, signed.initiator, &signed.order);
    SignedOrder { signature: sign(&key_of(signed.initiator.0), &text), ..signed }
}

impl TestLedger {
    /// Enrolls [`BACKEND`] as an initiator.
    #[track_caller]
    pub fn enroll_backend(&mut self) {
        let account = service_account(BACKEND, &[Role::Initiator], self.now);
        self.pass_setup(0xd7, UserChange::EnrollServiceAccount(account).into(), BEN);
    }

    /// Today's order `withdrawal-1`, which pays `intent` and sets its max fee.
    pub fn withdrawal_order(&self, intent: Intent) -> Order {
        let (external_id, today) = (label("withdrawal-1"), Date::from_timestamp(self.now));
        let transfer = TransferId::for_order(intent.account.unwrap(), &external_id, today);
        let intent = Box::new(Intent { transfer, external_id: Some(external_id), ..intent });
        Order::Withdrawal { intent, sets_max_fee: true, is_deferred: false }
    }

    /// Signs `order` for this log, as [`BACKEND`].
    pub fn sign_order(&self, order: Order, proposal: ProposalId) -> SignedOrder {
        let text = approval_message::order(log_id(&self.state), BACKEND, &order);
        let signature = sign(&key_of(BACKEND.0), &text);
        let expires_at = self.in_an_hour();
        SignedOrder { order, initiator: BACKEND, signature, proposal, expires_at }
    }
}
