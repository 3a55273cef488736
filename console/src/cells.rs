//! Helpers with which templates format the fields of projection rows. They accept values and
//! references alike, because templates pass fields by reference.

use std::borrow::Borrow;

use strongroom_domain::{Amount, Asset, Network, Timestamp, policy::Label};
use strongroom_projections::{DepositRow, RenderedReason, TransferRow};

use crate::{
    escape::Markup,
    format::{
        ago, asset_name, duration, exact_time, full_amount, full_time, list_amount, network_name,
        time, time_left,
    },
    frame::PageContext,
    transfers::withdrawal::asset_and_value,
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

    /// Formats the time of the request, for printouts.
    pub(super) fn printed_at(&self) -> Markup {
        full_time(self.now)
    }

    /// Formats the time remaining, which the page's script counts down.
    pub(super) fn time_left(&self, until: impl Borrow<Timestamp>) -> Markup {
        time_left(*until.borrow(), self.now)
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

/// Omits the rule from a policy denial, because a list's cell is too narrow for both it and the cause.
pub(crate) fn short_reason(rendered: Option<&RenderedReason>) -> &str {
    let denial = strongroom_domain::reasons::denied_by_rule::CODE;
    let (message, is_denial) = (reason(rendered), rendered.is_some_and(|it| it.code == denial));
    message.split_once(": ").filter(|_| is_denial).map_or(message, |(_, cause)| cause)
}

/// What a transfer or a deposit is waiting for: more confirmations, or whatever its `state_reason`
/// says. These columns are computed on each read.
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
