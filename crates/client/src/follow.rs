//! `strongroom approve --follow`: a program that approves transfers if the institution's own accounting system
//! says so. It signs nothing before that has answered.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow};
use futures::{StreamExt as _, stream::FuturesUnordered};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_domain::ProposalId;
use strongroom_secrets::{confidential_url, outlive_terminal};
use tokio::{
    sync::Semaphore,
    time::{MissedTickBehavior, interval, sleep},
};

use crate::{
    OpenApprovalKey, ServerClient,
    approve::{Answer, not_signed},
};

/// How often the program looks for new proposals.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a transfer waits after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The longest time for the accounting system's answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// How many transfers are decided at the same time.
const MAX_PARALLEL_DECISIONS: usize = 32;

pub(super) struct Follower {
    server: ServerClient,
    key: OpenApprovalKey,
    /// The program's own id.
    own_id: Value,
    accounting: reqwest::Client,
    url: reqwest::Url,
    decision_slots: Semaphore,
}

/// The accounting system's answer.
#[derive(Deserialize)]
struct AccountingAnswer {
    approve: bool,
    reason: Option<String>,
}

impl Follower {
    pub(super) async fn open(
        server: ServerClient,
        key: OpenApprovalKey,
        url: &str,
    ) -> Result<Self> {
        outlive_terminal().context("can't ignore the end of the terminal")?;
        let url = confidential_url(url).ok_or_else(|| {
            let reason = "its URL must begin with https://, or with http:// on this machine, and have no \
                           user and password";
            anyhow!("the accounting system: {reason}")
        })?;
        // Whoever a proxy or a redirect leads to could decide about transfers, so none are used.
        let accounting = reqwest::Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .timeout(ANSWER_TIMEOUT)
            .build()
            .map_err(failed)?;
        let own_id = server.get("/me").await?.get("person").cloned().unwrap_or_default();
        Ok(Self {
            server,
            key,
            own_id,
            accounting,
            url,
            decision_slots: Semaphore::new(MAX_PARALLEL_DECISIONS),
        })
    }

    /// Never returns. Errors are logged, and tried again. Nothing is stored: after a restart, the program finds what it
    /// hasn't answered on the server.
    pub(super) async fn run(&self) -> Result<()> {
        let mut poll = interval(POLL_INTERVAL);
        poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The proposals that are being decided, and those whose answer the reports don't show yet.
        let mut taken = BTreeSet::<ProposalId>::new();
        let mut deciding = FuturesUnordered::new();
        loop {
            tokio::select! {
                _ = poll.tick() => match self.open_transfers().await {
                    Ok(open) => {
                        taken.retain(|proposal| open.contains_key(proposal));
                        for (proposal, transfer) in open {
                            if taken.insert(proposal) {
                                deciding.push(self.decide(proposal, transfer));
                            }
                        }
                    }
                    Err(error) => tracing::warn!(%error, "can't read the open proposals"),
                },
                Some(decided) = deciding.next() => {
                    if let Err(proposal) = decided {
                        taken.remove(&proposal);
                    }
                }
            }
        }
    }

    /// Returns the transfers that wait for this program's answer, by proposal.
    async fn open_transfers(&self) -> Result<BTreeMap<ProposalId, String>> {
        let mut open = BTreeMap::new();
        let mut after = 0;
        loop {
            let page = self.server.get(&format!("/approvals?limit=500&after={after}")).await?;
            open.extend(
                list(&page, "items").filter_map(|proposal| self.transfer_to_answer(proposal)),
            );
            match page.get("next").and_then(Value::as_u64) {
                Some(next) => after = next,
                None => return Ok(open),
            }
        }
    }

    /// `None` if the proposal is about something else, or doesn't wait for this program.
    fn transfer_to_answer(&self, proposal: &Value) -> Option<(ProposalId, String)> {
        let transfer = proposal.pointer("/subject/transfer/intent/transfer")?.as_str()?;
        let key = json!(self.key.public().public());
        let has_answered = list(proposal, "answers").any(|answer| answer.get("key") == Some(&key));
        let is_asked = list(proposal, "group").any(|person| *person == self.own_id);
        let id = proposal.get("proposal")?.as_str()?.parse().ok()?;
        (is_asked && !has_answered).then(|| (id, transfer.to_owned()))
    }

    /// Returns the proposal as an error if it must be tried again.
    async fn decide(&self, proposal: ProposalId, transfer: String) -> Result<(), ProposalId> {
        let slot = self.decision_slots.acquire().await;
        let answered = self.answer(proposal, &transfer).await;
        drop(slot);
        let Err(error) = answered else { return Ok(()) };
        tracing::warn!(%proposal, %error, "not answered: trying again");
        sleep(RETRY_PAUSE).await;
        Err(proposal)
    }

    async fn answer(&self, proposal: ProposalId, transfer: &str) -> Result<()> {
        let approval = Answer { server: &self.server, proposal, decline: false };
        let statement = approval.statement().await?;
        let transaction = self.server.get(&format!("/transactions/{transfer}")).await?;
        let transaction = transaction.get("transaction").cloned().unwrap_or_default();
        if !is_about(&statement, &transaction) {
            let reason = "the server shows another transfer than the one in the statement";
            return Err(not_signed(reason));
        }
        let question = json!({ "transaction": transaction, "statement": statement });
        let response = self.accounting.post(self.url.clone()).json(&question).send().await;
        let answer = response.and_then(reqwest::Response::error_for_status).map_err(failed)?;
        let AccountingAnswer { approve, reason } = answer.json().await.map_err(failed)?;
        if approve {
            return approval.sign(&statement, &self.key).await.map(drop);
        }
        let reason = reason.unwrap_or_default();
        tracing::warn!(%proposal, %reason, "the accounting system declines the transfer");
        let rejection = Answer { decline: true, ..approval };
        rejection.sign(&rejection.statement().await?, &self.key).await.map(drop)
    }
}

fn failed(error: reqwest::Error) -> anyhow::Error {
    anyhow!("the accounting system: {}", error.without_url())
}

fn list<'a>(value: &'a Value, name: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    value.get(name).and_then(Value::as_array).into_iter().flatten()
}

/// Whether the statement has the transfer's id, account, amount and destination. Otherwise a compromised server
/// could have the accounting system decide about one transfer, and the program sign for another.
fn is_about(statement: &str, transfer: &Value) -> bool {
    let line = |title: &str| {
        statement.lines().find_map(|line| line.strip_prefix(title)).unwrap_or_default()
    };
    // A label can follow an id, and contain any words, such as another id. So only the first word counts.
    let says = |text: &str, field: &str| {
        let stated = text.trim_start().split([' ', ',']).next().unwrap_or_default();
        !stated.is_empty() && transfer.get(field).and_then(Value::as_str) == Some(stated)
    };
    // `0.001 LTC (100000 litoshi)` has the amount in base units at its end. An asset without decimals has nothing else.
    let payment = line("PAY ");
    let amount = payment.rsplit_once('(').map_or(payment, |(_, base_units)| base_units);
    says(amount, "amount")
        && says(line("To: "), "destination")
        && says(line("For account: "), "account")
        && says(line("Transfer: "), "transaction")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_accounting_system_decides_about_the_stated_transfer() {
        let statement = "PAY           0.00100001 LTC (100001 litoshi)\nTo:           rltc1qexchange\n\
                         For account:  a-20, known as Jonas\nTransfer:     t-101\n";
        let transaction = json!({
            "transaction": "t-101", "account": "a-20", "amount": "100001",
            "destination": "rltc1qexchange",
        });
        assert!(is_about(statement, &transaction));
        for field in ["transaction", "account", "amount", "destination"] {
            let mut other = transaction.clone();
            other[field] = "1".into();
            assert!(!is_about(statement, &other), "{field}");
            other[field] = Value::Null;
            assert!(!is_about(statement, &other), "{field}");
        }
    }

    #[test]
    fn whole_coins_and_labels_are_no_amounts_and_accounts() {
        let statement = "PAY           5 LTC (500000000 litoshi)\nTo:           rltc1qexchange\n\
                         For account:  a-20, known as a-21\nTransfer:     t-101\n";
        let transaction = |account: &str, amount: &str| {
            json!({
                "transaction": "t-101", "account": account, "amount": amount,
                "destination": "rltc1qexchange",
            })
        };
        assert!(is_about(statement, &transaction("a-20", "500000000")));
        assert!(!is_about(statement, &transaction("a-20", "5")));
        assert!(!is_about(statement, &transaction("a-21", "500000000")));
        let item = statement.replace("5 LTC (500000000 litoshi)", "1 of item 7 of BAYC");
        assert!(is_about(&item, &transaction("a-20", "1")));
        assert!(!is_about(&item, &transaction("a-20", "7")));
    }
}
