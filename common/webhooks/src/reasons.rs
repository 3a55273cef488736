//! The reasons that the webhook delivery job reports when a queue waits or an endpoint is disabled.
//! Each has a message for operators, and after `next` the action that they should take.

strongroom_domain::define_reasons! {
    awaiting_delivery_position() =
        "waiting to learn which messages other servers have already delivered";
    webhook_origin_not_allowed(webhook: &str) =
        "webhook endpoint {webhook} is disabled, because `webhooks.allowed_origins` lacks its origin",
        next "Allow the origin, or delete the endpoint";
    webhook_creator_unauthorized(webhook: &str) =
        "webhook endpoint {webhook} is disabled, because its creator is suspended or is no longer an \
         initiator",
        next "Restore the creator's rights, or delete the endpoint";
    webhook_secret_revoked(webhook: &str) =
        "webhook endpoint {webhook} is disabled, because its secret predates its creator's suspension",
        next "Have the creator check its URL and rotate its secret, or delete the endpoint";
    webhook_delivery_failed(webhook: &str) =
        "waiting to retry, because the last delivery to webhook {webhook} failed",
        next "Find out why the receiver doesn't accept messages";
}
