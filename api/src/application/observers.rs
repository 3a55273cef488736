//! What observers send: signed facts about blockchains, and blocks whose deposits the log lacks.

use serde::Deserialize;
use serde_json::json;
use strongroom_domain::{
    Command, Network, State,
    charter::{Machine, Role},
    observation::{MAX_FACTS, Observation},
};
use utoipa::ToSchema;

use super::{Application, Call, Failure, Operation, operation::post, views};

/// The longest observation. No fact has more than 100 bytes, and the signature needs some too.
const MAX_OBSERVATION_BYTES: usize = MAX_FACTS * 128;

/// The operations of this file.
pub(super) fn operations() -> Vec<Operation> {
    vec![
        post("record-observation", "/api/v1/observations", Application::record_observation)
            .says(
                "Records that an observer's own nodes show the same as the log.",
                "The observer must have signed it. The log gets only the facts that something waits for.",
            )
            .roles(&[Role::Observer])
            .body_up_to(MAX_OBSERVATION_BYTES)
            .answers(201, "It is recorded, unless nothing waited for it."),
        post(
            "report-unread-block",
            "/api/v1/unread-blocks",
            |application, call: Call<ReportUnreadBlock>| async move {
                application.read_block_again(call.request)
            },
        )
        .says(
            "Lets the server read a block again, because the log lacks a deposit in it.",
            "The log gets no entry about this request. Repeat it while the deposit is missing.",
        )
        .roles(&[Role::Observer])
        .without_key()
        .answers(202, "The server will read the block."),
    ]
}

/// What an observer has seen.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RecordObservation {
    /// At most 1,000 facts, and the observer's signature.
    #[schema(value_type = Object)]
    observation: Observation,
}

/// A block with a deposit that the log lacks.
#[derive(Clone, Copy, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReportUnreadBlock {
    /// The blockchain on which the block is.
    #[schema(value_type = String)]
    network: Network,
    /// The block's height.
    height: u64,
}

impl Application {
    /// Records an observation. The rules in `domain` check that an observer has signed it.
    async fn record_observation(
        self,
        call: Call<RecordObservation>,
    ) -> Result<views::ObservationRecorded, Failure> {
        let RecordObservation { observation } = call.request;
        let response = json!({ "signed_at": observation.signed.at });
        self.answer(&call.caller, call.once, Command::Observe(observation), response).await
    }

    fn read_block_again(&self, block: ReportUnreadBlock) -> Result<views::BlockQueued, Failure> {
        let ReportUnreadBlock { network, height } = block;
        let nodes = &self.0.parts.nodes;
        if nodes.node(network).is_none() {
            let id = network.to_string();
            return Err(Failure::NotFound { what: "node for the network", id });
        }
        nodes.read_again(network, height);
        Ok(views::BlockQueued { network: network.to_string(), height })
    }
}

/// Lists the observers of the charter.
pub(super) fn observer_statuses(state: &State) -> Vec<views::ObserverStatus> {
    let Ok(charter) = state.charter.in_force() else { return Vec::new() };
    let observations = &state.reconciliation.observations;
    let status = |observer: &Machine| views::ObserverStatus {
        machine: observer.id.to_string(),
        last_entry_at: observations.last_entry(observer.id).map(|at| at.to_string()),
    };
    charter.observers().map(status).collect()
}
