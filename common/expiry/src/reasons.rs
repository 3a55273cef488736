//! What expires, and how to renew it. None of these reasons is ever stored in the log.

use std::collections::BTreeSet;

use strongroom_domain::{Asset, Reason, Timestamp, UserId, governance::Role};

strongroom_domain::define_reasons! {
    expires_on(time: Timestamp) = "expires on {time}";
    expired_on(time: Timestamp) = "expired on {time}";
    service_account_expiring(service_account: UserId, roles: &BTreeSet<Role>, expiry: Reason, id: &str) =
        "service account {service_account} ({roles}) {expiry}",
        next "Run `strongroom service-account renew {id}`, or with `--expiring` instead of the ID \
              to renew all that are due. If it is no longer needed, remove it";
    api_token_expiring(name: &str, owner: UserId, expiry: Reason, binary: &str, id: &str) =
        "API token {name} of {owner} {expiry}",
        next "On the host that issued it, run `{binary} api-token rotate {id} --out new.token`, and \
              deploy the new token. If it is no longer needed, revoke it";
    certificate_expiring(endpoint: &str, expiry: Reason) =
        "the TLS certificate of {endpoint} {expiry}",
        next "Renew it on that host, for example with `certbot renew`, and reload the service that \
              presents it (docs/operate/expiry.md)";
    price_expiring(asset: Asset, expiry: Reason) = "the latest price of {asset} {expiry}",
        next "Check that `strongroom price-feed` is running, and read its warnings about this \
              asset's source";
}
