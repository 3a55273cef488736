//! `strongroom-mirror ask-name`: has the institution record a regulator's request for a client's name.

use clap::Args;
use serde_json::json;
use strongroom_domain::AccountId;
use strongroom_projections::{requests::StatedReason, responses::NameRequested};
use strongroom_replay::LogFinding;
use strongroom_terminal::{CliOutput, Lines};
use uuid::Uuid;

use crate::postgres::Login;

#[derive(Args)]
pub(crate) struct AskName {
    /// The account's ID.
    account: AccountId,
    /// The reason, in 1 to 500 bytes. Omit personal data: it can never be deleted from the log.
    #[arg(long)]
    reason: String,
    #[command(flatten)]
    login: Login,
}

impl AskName {
    /// Sends the request, and prints the position of the entry that records it.
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<(), LogFinding> {
        let server = self.login.open()?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(LogFinding::unreadable)?;
        let path = format!("/api/v1/accounts/{}/name-requests", self.account);
        let idempotency_key = Uuid::now_v7().to_string();
        let body = json!(StatedReason { reason: self.reason.clone() });
        let recorded = runtime.block_on(server.post(&path, &idempotency_key, &body));
        let recorded = recorded.map_err(LogFinding::unreadable)?;
        let NameRequested { position, .. } =
            serde_json::from_value(recorded).map_err(LogFinding::unreadable)?;
        let position = position
            .ok_or_else(|| LogFinding::unreadable("the server's response has no log position"))?;
        let text = format!("The request is entry {position} of the log.");
        stdout
            .report(&json!({ "position": position }), Lines::split(text))
            .map_err(LogFinding::unreadable)
    }
}
