//! Re-evaluates past transfer requests under another policy, for `strongroom-server policy
//! backtest` and the console's policy editor.

use strongroom_domain::{
    Event, RecordedEntry, State, Timestamp,
    governance::ActiveGovernance,
    policy::{
        AllowlistDates, Groups, Policy, PolicyContext, PolicyDecision, PolicyInput, Valuation,
    },
    transfer::{Requested, TransferEvent},
    usage::Usage,
};

use crate::application::{ApiError, Application, assurance::log::position_after};

/// A transfer request in the log.
pub struct PastRequest {
    /// The timestamp of its entry.
    pub at: Timestamp,
    /// The request, with the decision at that time.
    pub requested: Requested,
}

impl PastRequest {
    /// Returns the request that the entry records, if any.
    pub fn from_entry(recorded: &RecordedEntry) -> Option<Self> {
        recorded.events.iter().find_map(|(_, event)| {
            let Event::Transfer(TransferEvent::Requested(requested)) = event else { return None };
            Some(Self { at: recorded.time, requested: requested.clone() })
        })
    }
}

/// A policy that need not be in force, with what its evaluation needs from the governance.
pub struct PolicyUnderTest<'a> {
    policy: &'a Policy,
    groups: Groups,
    destinations_since: AllowlistDates,
}

impl<'a> PolicyUnderTest<'a> {
    /// Destinations that `governance` doesn't list count as listed from the start, because their
    /// cooling-off period would otherwise deny every past request to them.
    pub fn new(policy: &'a Policy, governance: &ActiveGovernance) -> Self {
        let mut destinations_since = AllowlistDates::new();
        for destination in &policy.destinations {
            let listed = governance.destinations_since.get(&destination.network);
            let listed = listed.and_then(|addresses| addresses.get(&destination.address)).copied();
            destinations_since
                .entry(destination.network)
                .or_default()
                .insert(destination.address.clone(), listed.unwrap_or_default());
        }
        Self { policy, groups: governance.groups(), destinations_since }
    }

    /// Evaluates `request` after the earlier requests in `usage`. Without `priced`, the latest
    /// price in `state` applies. Returns `None` if the wallet isn't active in `state`.
    pub fn evaluate(
        &self,
        request: &PastRequest,
        state: &State,
        usage: &Usage,
        priced: Option<&Valuation>,
    ) -> Option<PolicyDecision> {
        let Requested { intent, initiator, client, refills, .. } = &request.requested;
        Some(self.policy.evaluate(&PolicyInput {
            intent,
            initiator: *initiator,
            client: *client,
            class: self.policy.class(&state.clients, *client),
            wallet_tier: state.wallets.get(&intent.wallet)?.active().ok()?.tier,
            at: request.at,
            priced,
            refills: *refills,
            context: PolicyContext {
                groups: &self.groups,
                destinations_since: &self.destinations_since,
                usage,
                // Only signers count usage by their own clock.
                late: None,
                prices: &state.prices,
                wallets: &state.wallets,
            },
        }))
    }
}

impl Application {
    /// Reads the transfer request in the entry at `position`, if it has one. This performs no
    /// authorization check.
    pub async fn past_request(&self, position: u64) -> Result<Option<PastRequest>, ApiError> {
        let position = position_after(position.saturating_sub(1))?;
        let records = self.stop_if_corrupt(self.bus().log().read_from(position, 1).await)?;
        let recorded = records.first().map(strongroom_commands::recorded).transpose();
        let recorded = recorded.map_err(|error| ApiError::Corrupt(error.to_string()))?;
        Ok(recorded.as_ref().and_then(PastRequest::from_entry))
    }
}
