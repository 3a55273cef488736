//! The check by the attack simulator's test oracle (`Judge`) that client accounts and house
//! accounts (the institution's own funds) stay apart. It shares no code with the product.

use std::collections::BTreeMap;

use crate::judge::{Judge, Violation, require};

/// An account in a log that every signer has accepted.
pub(crate) struct ListedAccount {
    pub(crate) id: String,
    pub(crate) client: String,
    pub(crate) asset: String,
    pub(crate) is_house: bool,
    pub(crate) total: u128,
}

impl Judge {
    /// Checks that no account or client has changed its kind since the judge first saw it, and that
    /// the log's `liabilities` in each asset are the sum of the client accounts.
    pub(crate) fn check_segregation(
        &mut self,
        accounts: &[ListedAccount],
        liabilities: &BTreeMap<String, u128>,
    ) -> Result<(), Violation> {
        let mut owed = BTreeMap::<String, u128>::new();
        for account in accounts {
            for name in [format!("account {}", account.id), format!("client {}", account.client)] {
                let was_house = *self.is_house.entry(name.clone()).or_insert(account.is_house);
                require(was_house == account.is_house, "two-kinds", name)?;
            }
            if !account.is_house && account.total > 0 {
                let sum = owed.entry(account.asset.clone()).or_default();
                *sum = sum.saturating_add(account.total);
            }
        }
        require(owed == *liabilities, "false-liabilities", format!("{liabilities:?} for {owed:?}"))
    }
}
