//! *Service fees*: what the institution charges a client for a withdrawal (decision 0090).
//!
//! The fee is in the withdrawn asset and is held with the amount. It stays in the wallet, so the
//! entry that posts the withdrawal only books it to a house account. In return, the gas station pays
//! the network fee.

use crate::{
    aggregates::{
        ledger::account::AccountKind,
        transfers::intent::{Intent, ServiceFee},
    },
    rules::{
        DecisionResult, Events,
        ledger::{accounts, pools},
    },
    state::State,
};
use strongroom_primitives::{AccountId, ClientId, ErrorCode, Reason, Refusal, reasons};

fn refuse<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::ServiceFee.refuse(reason)
}

/// Refuses a service fee on a transfer that no client ordered.
pub(in crate::rules) fn check_absent(intent: &Intent) -> Result<(), Refusal> {
    if intent.service_fee.is_some() {
        refuse(reasons::service_fee_not_applicable())
    } else {
        Ok(())
    }
}

/// Checks a requested withdrawal against the policy's service fee rules for its asset.
pub(in crate::rules) fn check_request(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let payer = state.active_account(intent.require_account()?)?;
    if payer.kind != AccountKind::Client || payer.only_to.is_some() || intent.call.is_some() {
        return check_absent(intent);
    }
    let asset = intent.asset;
    let rules = state.policy()?.service_fees.get(&asset);
    if let Some(min) = rules.map(|rules| rules.min_withdrawal).filter(|min| intent.amount < *min) {
        let reason =
            reasons::withdrawal_below_minimum(asset.amount(intent.amount), asset.amount(min));
        return ErrorCode::AmountDust.refuse(reason);
    }
    let Some(&ServiceFee { amount, account }) = intent.service_fee.as_deref() else {
        return Ok(());
    };
    let Some(rules) = rules else { return refuse(reasons::service_fee_not_configured(asset)) };
    if amount > rules.max_fee {
        return refuse(reasons::service_fee_above_max(
            asset.amount(amount),
            asset.amount(rules.max_fee),
        ));
    }
    let owner = match state.active_account(account) {
        Ok(revenue) if revenue.kind == AccountKind::House && revenue.asset == asset => {
            revenue.only_to.is_none().then_some(revenue.client)
        }
        Ok(_) => None,
        Err(_) => (account == AccountId::default_revenue(asset)).then(ClientId::default_house),
    };
    let Some(owner) = owner.filter(|_| account == rules.account) else {
        return refuse(reasons::service_fee_account_invalid(rules.account, asset));
    };
    if state.pool_of(owner) != state.pool_of(payer.client) {
        return ErrorCode::PoolMismatch.refuse(reasons::service_fee_crosses_pools(account));
    }
    let gas_station = pools::gas_station_account(state, intent.wallet)?;
    if intent.fee_account != Some(gas_station) || intent.subtract_fee {
        return ErrorCode::FeeAccount
            .refuse(reasons::service_fee_requires_gas_station(gas_station));
    }
    Ok(())
}

/// Opens the default revenue account for the first withdrawal that pays into it.
pub(in crate::rules) fn open_revenue_account(state: &State, intent: &Intent) -> DecisionResult {
    match intent.service_fee.as_deref() {
        Some(fee) if !state.accounts.contains_key(&fee.account) => {
            accounts::open(state, fee.account, ClientId::default_house(), intent.asset)
        }
        Some(_) | None => Ok(Events::default()),
    }
}
