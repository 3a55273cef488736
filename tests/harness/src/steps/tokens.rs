//! Accounts in tokens, and requests to withdraw from them.

use serde_json::{Value, json};
use strongroom_api_types::objects::Account;
use strongroom_domain::Asset;
use strongroom_sandbox::deployment::Staff;
use strongroom_sandbox::journey::{CustodyAccount, Withdrawal};

/// Holds and withdraws assets other than a network's native one.
pub trait TokenSteps {
    /// Creates an account for the same client in a token. Tokens that arrive at the client's
    /// address are credited to it.
    fn open_token_account(&self, custody: &CustodyAccount, token: Asset) -> CustodyAccount;

    /// Returns the JSON body of a request to withdraw a token from an account created by
    /// [`Self::open_token_account`].
    fn request_token(&self, payment: &Withdrawal, token: Asset) -> Value;
}

impl TokenSteps for Staff {
    fn open_token_account(&self, custody: &CustodyAccount, token: Asset) -> CustodyAccount {
        let owner = self.account(&custody.account);
        let request = json!({"client_id": owner.client_id, "kind": owner.kind, "asset": token});
        let account =
            self.initiator().post("/accounts", &request).parse::<Account>().id.to_string();
        CustodyAccount { account, ..custody.clone() }
    }

    fn request_token(&self, payment: &Withdrawal, token: Asset) -> Value {
        let mut request = self.request(payment);
        request["asset"] = json!(token.to_string());
        request
    }
}
