//! The Bitcoin Core methods that [`crate::missing_calls`] tries.

use crate::probe::{DEPOSITS, Methods, Need::Optional, WITHDRAWALS};

pub(super) const METHODS: Methods = &[
    (DEPOSITS, "getrawtransaction"),
    (WITHDRAWALS, "sendrawtransaction getblockheader gettxout"),
    (Optional("`mempool_deposits`"), "getrawmempool"),
    (Optional("finding funds that the ledger doesn't know"), "scantxoutset"),
];
