//! Deposits that are still in a mempool. They come from the server's memory, not from the log.

use serde::Deserialize;
use strongroom_commands::mempool::UnconfirmedDeposit;
use strongroom_domain::{AccountId, State, Tokens, deposit::Deposit};

use crate::{
    application::{
        ApiError, Application, Call, OnMirror, Operation, operation::get_with_query, views,
    },
    caller::Caller,
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get_with_query(
            Op::ReadUnconfirmedDeposits,
            "/api/v1/unconfirmed-deposits",
            Audience::Public,
            OnMirror::ServerClaim,
            |application, call: Call<ReadUnconfirmedDeposits>| async move {
                application.unconfirmed_deposits(&call.caller, call.request.account_id)
            },
        )
        .describe(
            "Lists deposits that are still in the mempool.",
            "Never credit them: the payer can replace them, and neither signers nor observers \
             verify them. Covers the 10,000 largest on each network with `mempool_deposits`.",
        )
        .for_one_client(),
    ]
}

/// A filter for unconfirmed deposits.
#[derive(Deserialize, utoipa::IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReadUnconfirmedDeposits {
    /// Returns only the deposits to this account.
    #[param(value_type = Option<uuid::Uuid>)]
    account_id: Option<AccountId>,
}

crate::application::paging::list_of! {
    /// The deposits that are still in a mempool.
    UnconfirmedDepositList: views::UnconfirmedDeposit
}

impl Application {
    fn unconfirmed_deposits(
        &self,
        caller: &Caller,
        account: Option<AccountId>,
    ) -> Result<UnconfirmedDepositList, ApiError> {
        let mut deposits = self.custody()?.nodes.unconfirmed.all();
        deposits.retain(|deposit| account.is_none_or(|account| account == deposit.account));
        deposits.retain(|deposit| self.require_account(caller, deposit.account).is_ok());
        // The chain scanner may find a deposit's block before the next poll of the mempool.
        self.bus().read(|state| {
            deposits.retain(|deposit| {
                matches!(state.deposits.get(&deposit.id), None | Some(Deposit::Reverted(_)))
            });
        });
        let tokens = self.bus().read(State::tokens);
        Ok(deposits.iter().map(|deposit| view(deposit, &tokens)).collect())
    }
}

fn view(deposit: &UnconfirmedDeposit, tokens: &Tokens) -> views::UnconfirmedDeposit {
    let decimals = tokens.decimals(deposit.payment.asset);
    views::UnconfirmedDeposit {
        id: deposit.id.0,
        object: "unconfirmed_deposit",
        state: "unconfirmed".to_owned(),
        wallet_id: deposit.wallet.0,
        account_id: deposit.account.0,
        address: deposit.payment.to.to_string(),
        asset: deposit.payment.asset.to_string(),
        amount: deposit.payment.amount.to_string(),
        amount_decimal: decimals.map(|places| deposit.payment.amount.with_decimals(places)),
        locator: deposit.payment.locator.clone(),
    }
}
