//! Refusals of a configuration that is unsafe for real funds.

use crate::Network;

crate::define_reasons! {
    mainnet_unobserved(network: Network) =
        "{network} may have real funds, and without an observer, a compromised server could \
         fabricate deposits there",
        next "Enroll an observer, and add `{network} = 1` to the policy's `[observers]`";
}
