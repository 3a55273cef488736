//! The Tron methods that [`crate::missing_calls`] tries.

use crate::probe::{DEPOSITS, Methods, Need::Optional, RECONCILIATION, WITHDRAWALS};

pub(super) const METHODS: Methods = &[
    (DEPOSITS, "walletsolidity/gettransactioninfobyblocknum"),
    (WITHDRAWALS, "wallet/broadcasthex wallet/getcontract wallet/triggerconstantcontract"),
    (WITHDRAWALS, "wallet/gettransactionbyid wallet/gettransactionfrompending"),
    (WITHDRAWALS, "wallet/gettransactioninfobyid walletsolidity/gettransactionbyid"),
    (WITHDRAWALS, "walletsolidity/gettransactioninfobyid"),
    (RECONCILIATION, "walletsolidity/getaccount walletsolidity/triggerconstantcontract"),
    (Optional("the energy hook"), "wallet/getaccountresource"),
];
