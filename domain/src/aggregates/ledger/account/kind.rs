//! Whose funds an account holds: a client's, or the institution's own.

use strongroom_primitives::named_enum;

named_enum! {
    /// Whose funds an account holds. It is fixed when the account is opened, and is the same for all
    /// accounts of a client ID (decision 0079).
    pub enum AccountKind {
        /// A client's funds, which count as liabilities.
        Client = "client",
        /// The institution's own funds, such as its fee income or the account that pays for sweeps.
        /// Proofs of reserves don't count them as liabilities.
        House = "house",
    }
}
