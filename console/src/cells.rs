//! Formats the cells of projection rows, so that templates can use rows directly. A corrupt cell
//! fails the page.

use std::borrow::Borrow;

use strongroom_api::failure::ApiError;
use strongroom_domain::{Amount, Asset, Network, Timestamp, policy::Label};
use strongroom_projections::{DepositRow, RenderedReason, Row, TransferRow};

use crate::{
    escape::Markup,
    format::{
        ago, asset_name, duration, exact_time, full_amount, full_time, list_amount, name,
        network_name, plain, time, untyped_time_left,
    },
    frame::PageContext,
    withdrawal::asset_and_value,
};

impl PageContext {
    /// Formats a relative time for lists.
    pub(super) fn ago(&self, at: impl Borrow<Timestamp>) -> Markup {
        ago(*at.borrow(), self.now)
    }

    /// Formats a time for use in a sentence.
    pub(super) fn time(&self, at: impl Borrow<Timestamp>) -> Markup {
        time(*at.borrow(), self.now)
    }

    /// Formats a time with seconds.
    pub(super) fn exact_time(&self, at: impl Borrow<Timestamp>) -> Markup {
        exact_time(*at.borrow(), self.now)
    }

    /// Formats the time remaining, which the page's script counts down.
    pub(super) fn time_left(&self, until: impl Borrow<Timestamp>) -> Markup {
        crate::format::time_left(*until.borrow(), self.now)
    }

    /// Formats an amount, rounded down for lists.
    pub(super) fn list_amount(
        &self,
        amount: impl Borrow<Amount>,
        asset: impl Borrow<Asset>,
    ) -> Markup {
        list_amount(&self.tokens, *amount.borrow(), *asset.borrow())
    }

    /// Formats an exact amount.
    pub(super) fn full_amount(
        &self,
        amount: impl Borrow<Amount>,
        asset: impl Borrow<Asset>,
    ) -> Markup {
        full_amount(&self.tokens, *amount.borrow(), *asset.borrow())
    }

    /// Formats the current value of an amount, or `no price`.
    pub(super) fn current_value(
        &self,
        amount: impl Borrow<Amount>,
        asset: impl Borrow<Asset>,
    ) -> String {
        self.value(*amount.borrow(), *asset.borrow())
    }

    /// Formats an asset's name, and the current value of an amount of it.
    pub(super) fn asset_and_value(
        &self,
        amount: impl Borrow<Amount>,
        asset: impl Borrow<Asset>,
    ) -> String {
        asset_and_value(self, *amount.borrow(), *asset.borrow())
    }

    /// Returns a row's `value` at its creation, by which lists are sorted. `None` if there was no
    /// price in the current currency then.
    pub(super) fn first_value(
        &self,
        value: Option<Amount>,
        currency: Option<&Label>,
    ) -> Option<Amount> {
        value
            .filter(|_| currency.is_some_and(|it| it.as_str().eq_ignore_ascii_case(&self.currency)))
    }
}

/// Returns an asset's name.
pub(super) fn asset(asset: impl Borrow<Asset>) -> String {
    asset_name(*asset.borrow())
}

/// Returns a network's name.
pub(super) fn network(network: impl Borrow<Network>) -> String {
    network_name(*network.borrow())
}

/// Returns the message of a reason, or nothing.
pub(super) fn reason(reason: Option<&RenderedReason>) -> &str {
    reason.map_or("", |reason| &reason.message)
}

/// The live columns that say what a transfer or a deposit is waiting for.
#[derive(Clone, Copy, Default)]
pub(super) struct Progress<'a> {
    so_far: Option<u64>,
    needed: Option<u64>,
    seconds_left: Option<u64>,
    state_reason: Option<&'a RenderedReason>,
}

impl<'a> Progress<'a> {
    pub(super) const fn from_transfer(row: &'a TransferRow) -> Self {
        Self {
            so_far: row.confirmations_so_far,
            needed: row.confirmations_needed,
            seconds_left: row.confirmed_in_s,
            state_reason: row.state_reason.as_ref(),
        }
    }

    pub(super) const fn from_deposit(row: &'a DepositRow) -> Self {
        Self {
            so_far: row.confirmations_so_far,
            needed: row.confirmations_needed,
            seconds_left: row.confirmed_in_s,
            state_reason: row.state_reason.as_ref(),
        }
    }

    /// Describes the wait for more blocks: `2 of 6 confirmations, about 40 min left`. Returns `None`
    /// if it is waiting for something else, or for nothing.
    pub(super) fn confirmations(self) -> Option<String> {
        let (so_far, needed) = self.so_far.zip(self.needed)?;
        if so_far >= needed && self.state_reason.is_some() {
            return None;
        }
        let count = format!("{} of {needed} confirmations", so_far.min(needed));
        Some(match self.seconds_left {
            Some(seconds) => format!("{count}, about {} left", duration(seconds)),
            None => count,
        })
    }

    /// Returns the confirmations so far, or else the state reason.
    pub(super) fn note(self) -> String {
        self.confirmations().unwrap_or_else(|| reason(self.state_reason).to_owned())
    }
}

impl PageContext {
    pub(super) fn untyped_waits_for_me(&self, row: &Row) -> bool {
        row.read::<strongroom_domain::ProposalId>("proposal").is_ok_and(|id| self.waits_for_me(id))
    }

    /// Formats a relative time for lists. Empty if the cell is null.
    pub(super) fn untyped_ago(&self, row: &Row, column: &str) -> Result<Markup, ApiError> {
        let time: Option<Timestamp> = row.read(column)?;
        Ok(time.map_or_else(|| plain(""), |time| ago(time, self.now)))
    }

    /// Formats a relative time for lists, from a timestamp as the API returns it.
    pub(super) fn untyped_since(&self, time: &str) -> Markup {
        ago(time.parse().unwrap_or_default(), self.now)
    }

    /// Formats a time for use in a sentence.
    pub(super) fn untyped_time(&self, row: &Row, column: &str) -> Result<Markup, ApiError> {
        Ok(time(row.read(column)?, self.now))
    }

    /// Formats a time with seconds.
    pub(super) fn untyped_exact_time(&self, row: &Row, column: &str) -> Result<Markup, ApiError> {
        Ok(exact_time(row.read(column)?, self.now))
    }

    /// Formats the time of the request, for printouts.
    pub(super) fn printed_at(&self) -> Markup {
        full_time(self.now)
    }

    /// Formats the time remaining, which the page's script counts down.
    pub(super) fn untyped_time_left(&self, until: &str) -> Markup {
        untyped_time_left(until, self.now)
    }

    /// Formats an amount of the row's asset, rounded down for lists.
    pub(super) fn untyped_list_amount(&self, row: &Row, column: &str) -> Result<Markup, ApiError> {
        Ok(list_amount(&self.tokens, row.read(column)?, row.read("asset")?))
    }

    /// Formats an exact amount of the row's asset.
    pub(super) fn untyped_full_amount(&self, row: &Row, column: &str) -> Result<Markup, ApiError> {
        Ok(full_amount(&self.tokens, row.read(column)?, row.read("asset")?))
    }

    /// Formats the current value of an amount of the row's asset, or `no price`.
    pub(super) fn untyped_current_value(
        &self,
        row: &Row,
        column: &str,
    ) -> Result<String, ApiError> {
        Ok(self.value(row.read(column)?, row.read("asset")?))
    }

    /// Formats a withdrawal's asset, and the current value of its amount.
    pub(super) fn untyped_asset_and_value(&self, row: &Row) -> Result<String, ApiError> {
        Ok(asset_and_value(self, row.read("amount")?, row.read("asset")?))
    }

    /// Returns the value at the row's creation, by which lists are sorted. `None` if there was no
    /// price in the current currency then.
    pub(super) fn untyped_first_value(&self, row: &Row) -> Option<Amount> {
        row.read("value").ok().filter(|_| row.text("currency").eq_ignore_ascii_case(&self.currency))
    }
}

/// Returns the name of the row's asset.
pub(super) fn untyped_asset(row: &Row) -> Result<String, ApiError> {
    Ok(asset_name(row.read("asset")?))
}

/// Returns the name of the row's network.
pub(super) fn untyped_network(row: &Row) -> Result<String, ApiError> {
    Ok(network_name(row.read("network")?))
}

/// Renders the name of the row's client.
pub(super) fn untyped_client(row: &Row) -> Markup {
    name(row.text("client_label"), row.text("client"))
}

/// Renders the row's label, or else the short form of the ID in the column `key`.
pub(super) fn untyped_label(row: &Row, key: &str) -> Markup {
    name(row.text("label"), row.text(key))
}

/// Returns the message of a rendered reason, or a user's note. Empty if the cell has neither.
pub(super) fn untyped_reason<'a>(row: &'a Row, column: &str) -> &'a str {
    let cell = row.get(column);
    cell.get("message").unwrap_or(cell).as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn confirmations_are_shown_while_a_payment_waits_for_them() {
        let waiting = Progress { so_far: Some(2), needed: Some(6), ..Progress::default() };
        assert_eq!(waiting.confirmations().as_deref(), Some("2 of 6 confirmations"));
        assert_eq!(Progress { so_far: None, ..waiting }.confirmations(), None);
        let shown = Progress { seconds_left: Some(2_400), ..waiting }.confirmations();
        assert_eq!(shown.as_deref(), Some("2 of 6 confirmations, about 40 min left"));
    }
}
