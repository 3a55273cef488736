//! `strongroom approve`: shows a proposal's statement, and signs exactly this text. It refuses a text
//! that names another proposal, person or answer.

use std::fmt::Display;
use std::io::{BufRead as _, stdin};

use anyhow::{Context as _, Result, anyhow, bail};
use clap::Args;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use strongroom_domain::{PersonId, ProposalId, policy::is_hidden};

use crate::{
    KeyArguments, OpenApprovalKey, Say, ServerArguments, ServerClient, follow::Follower, wait_for,
};

#[derive(Args)]
pub struct Approve {
    /// The proposal's id.
    #[arg(required_unless_present = "follow")]
    pub proposal: Option<ProposalId>,
    #[command(flatten)]
    pub at: ServerArguments,
    /// Your approval key.
    #[command(flatten)]
    pub key: KeyArguments,
    /// Decline instead of approving.
    #[arg(long)]
    pub decline: bool,
    /// Don't ask for confirmation. Only for scripts: read the statement before you sign.
    #[arg(long)]
    pub yes: bool,
    /// For programs: answer every transfer that waits for this approver, until the command is stopped.
    #[arg(long, requires = "ask", conflicts_with_all = ["proposal", "decline", "yes"])]
    pub follow: bool,
    /// The URL of your accounting system, which decides about each transfer: https://…, or http://… on this
    /// machine.
    #[arg(long, requires = "follow")]
    pub ask: Option<String>,
}

impl Approve {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        wait_for(self.answer(say))
    }

    pub async fn answer(&self, say: &mut Say<'_>) -> Result<()> {
        let server = self.at.open()?;
        let Some(proposal) = self.proposal else {
            let url = self.ask.as_deref().unwrap_or_default();
            return Follower::open(server, self.key.open()?, url).await?.run().await;
        };
        let answer = Answer { server: &server, proposal, decline: self.decline };
        let statement = answer.statement().await?;
        say.text(&format!("{statement}\n"))?;
        if !self.yes {
            say.text(&format!("Type `{}` to sign this text: ", answer.word()))?;
            let mut line = String::new();
            stdin().lock().read_line(&mut line).context("can't read standard input")?;
            if line.trim() != answer.word() {
                bail!("not signed: expected the word `{}`", answer.word());
            }
        }
        say.json(&answer.sign(&statement, &self.key.open()?).await?)
    }
}

/// What the caller answers to a proposal.
pub(super) struct Answer<'a> {
    pub(super) server: &'a ServerClient,
    pub(super) proposal: ProposalId,
    pub(super) decline: bool,
}

impl Answer<'_> {
    const fn word(&self) -> &'static str {
        if self.decline { "decline" } else { "approve" }
    }

    /// Reads the text to sign, and checks that it gives this answer.
    pub(super) async fn statement(&self) -> Result<String> {
        let path = format!("/approvals/{}?answer={}", self.proposal, self.word());
        let response = self.server.get(&path).await?;
        let field = |name: &str| response.get(name).and_then(Value::as_str);
        let malformed =
            || not_signed("the server sent neither a statement nor a proposal".to_owned());
        let Some(statement) = field("statement") else {
            return Err(nothing_to_sign(&response).unwrap_or_else(malformed));
        };
        let approver = field("approver").and_then(|id| id.parse().ok()).ok_or_else(malformed)?;
        check(statement, self.proposal, approver, self.decline)?;
        Ok(statement.to_owned())
    }

    /// Signs a text that [`Self::statement`] returned, and sends the answer.
    pub(super) async fn sign(&self, statement: &str, key: &OpenApprovalKey) -> Result<Value> {
        let signature = key.sign(statement)?;
        let body = json!({
            "answer": self.word(),
            "key": key.public().public(),
            "signature": signature,
        });
        // If the response is lost and the command is repeated, a P-256 key makes another signature. The
        // server then says that this approver has already answered.
        let idempotency_key = hex::encode(Sha256::digest(signature.as_slice()));
        self.server
            .post_once(&format!("/approvals/{}", self.proposal), &idempotency_key, &body)
            .await
    }
}

/// Explains from the proposal's state why it has no statement.
fn nothing_to_sign(response: &Value) -> Option<anyhow::Error> {
    let proposal = response.get("proposal")?;
    let field = |name: &str| proposal.get(name).and_then(Value::as_str).map(printable);
    let state = field("state")?;
    let expires = field("expires_at")?;
    let reason = field("reason").map(|reason| format!(" ({reason})")).unwrap_or_default();
    let reason = if state == "open" {
        format!("the proposal is open until {expires}, but this person can't answer it")
    } else {
        format!("the proposal is {state}{reason}, it was open until {expires}: nothing to sign")
    };
    Some(not_signed(reason))
}

/// Replaces characters that could control the terminal.
fn printable(text: &str) -> String {
    let is_printable = |character: &char| (' '..='~').contains(character);
    text.chars().map(|character| if is_printable(&character) { character } else { '?' }).collect()
}

/// Refuses text that isn't a statement of this person with this answer about this proposal, or that has
/// characters that people can't see. Some of these control the terminal.
fn check(text: &str, proposal: ProposalId, approver: PersonId, decline: bool) -> Result<()> {
    let refuse = |reason: &str| Err(not_signed(reason));
    if text.chars().any(|character| character != '\n' && is_hidden(character)) {
        return refuse("the text contains characters that people can't see");
    }
    let word = if decline { "DECLINE" } else { "APPROVE" };
    let is_opening = |program: &str| {
        text.starts_with(&format!(
            "Strongroom approval statement, version 1\n\nI, approver {approver}{program},\n{word} the \
             following.\n\n"
        ))
    };
    if !is_opening("") && !is_opening(" (a program)") {
        return refuse("the text isn't this approver's statement with this answer");
    }
    let named: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("Proposal:")).collect();
    match named.as_slice() {
        [line] if line.trim() == proposal.to_string() => Ok(()),
        _ => refuse("the text must name this proposal exactly once"),
    }
}

pub(crate) fn not_signed(reason: impl Display) -> anyhow::Error {
    anyhow!("not signed: {reason}")
}

#[cfg(test)]
mod tests {
    use super::check;

    const ID: &str = "0193a5b0-0000-7000-8000-000000000001";

    fn text(word: &str, who: &str, proposal: &str) -> String {
        format!(
            "Strongroom approval statement, version 1\n\nI, approver {who},\n{word} the \
             following.\n\nPAY\nProposal:     {proposal}\nLog: x\n"
        )
    }

    #[test]
    fn only_a_text_about_this_proposal_person_and_answer_is_signed() {
        let other = "0193a5b0-0000-7000-8000-000000000002";
        let proposal = ID.parse().unwrap();
        let person = ID.parse().unwrap();
        let fits = |text: &str| check(text, proposal, person, false).is_ok();
        assert!(fits(&text("APPROVE", ID, ID)));
        assert!(fits(&text("APPROVE", &format!("{ID} (a program)"), ID)));
        assert!(!fits(&text("DECLINE", ID, ID)));
        assert!(!fits(&text("APPROVE", other, ID)));
        assert!(!fits(&text("APPROVE", ID, other)));
        assert!(!fits(&format!("{}Proposal: {other}\n", text("APPROVE", ID, ID))));
        assert!(fits(&text("APPROVE", ID, ID).replace("PAY", "PAY, known as Müller & Söhne")));
        for hidden in ["PAY\u{1b}[2K", "PAY\r", "PAY\u{202e}"] {
            assert!(!fits(&text("APPROVE", ID, ID).replace("PAY", hidden)), "{hidden:?}");
        }
        assert!(check(&text("DECLINE", ID, ID), proposal, person, true).is_ok());
    }
}
