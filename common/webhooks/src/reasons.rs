//! The state reasons of the delivery job.

strongroom_domain::define_reasons! {
    awaiting_delivery_position() =
        "waiting to learn which messages other servers have already delivered";
    webhook_delivery_failed(webhook: &str) =
        "waiting to retry, because the last delivery to webhook {webhook} failed",
        next "Find out why the receiver doesn't accept messages";
}
