//! The Starknet methods that [`crate::missing_calls`] tries.

use crate::probe::{Methods, RECONCILIATION, WITHDRAWALS};

pub(super) const METHODS: Methods = &[
    (WITHDRAWALS, "starknet_addInvokeTransaction starknet_addDeployAccountTransaction"),
    (WITHDRAWALS, "starknet_simulateTransactions starknet_getNonce starknet_getClass"),
    (WITHDRAWALS, "starknet_getTransactionByHash starknet_getTransactionReceipt"),
    (WITHDRAWALS, "starknet_getTransactionStatus"),
    (RECONCILIATION, "starknet_call"),
];
