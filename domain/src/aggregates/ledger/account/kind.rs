//! Whose funds an account holds: a client's, or the institution's own.

use strongroom_primitives::named_enum;

named_enum! {
    /// Whose funds an account holds. It is fixed when the account is opened, and is the same for all
    /// accounts of a client ID (decision 0079).
    pub enum AccountKind {
        /// A client's funds, which count as liabilities.
        Client = "client",
        /// The institution's own funds, such as its gas station or its fee income. They are not
        /// liabilities, so no proof of reserves includes them in a client's claim.
        House = "house",
    }
}
