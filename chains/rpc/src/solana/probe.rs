//! The Solana methods that [`crate::missing_calls`] tries.

use crate::probe::{DEPOSITS, Methods, RECONCILIATION, WITHDRAWALS};

pub(super) const METHODS: Methods = &[
    (DEPOSITS, "getBlocksWithLimit"),
    (WITHDRAWALS, "sendTransaction simulateTransaction getTransaction getSignatureStatuses"),
    (WITHDRAWALS, "getSignaturesForAddress getBlockHeight getBlockTime isBlockhashValid"),
    (RECONCILIATION, "getMultipleAccounts"),
];
