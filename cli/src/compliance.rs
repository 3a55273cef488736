//! `strongroom compliance`: the proposals of compliance officers.

use anyhow::Result;
use clap::{ArgGroup, Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{Date, Digest, IdOrLabel};
use strongroom_terminal::CliOutput;

use crate::{
    fields::Fields as _,
    lookup::{DEPOSIT, TRANSACTION},
    session::Session,
};

#[derive(Subcommand)]
pub(crate) enum ComplianceCommand {
    /// Propose to accept a sanctions list that has shrunk.
    ///
    /// A new version that lacks more than 5% of a list's entries is used only once a quorum has
    /// accepted it.
    #[command(after_help = "Example:\n  \
        strongroom compliance accept-list ofac-sdn --sha256 SHA256")]
    AcceptList {
        /// The list: ofac-sdn, un, eu, uk or own.
        list: String,
        /// The hash of the new version, as its alert shows it.
        #[arg(long)]
        sha256: Digest,
    },
    /// Propose to attest a transfer while the observers are down.
    ///
    /// Each member of the quorum must check it against a node that the server doesn't control.
    #[command(after_help = "Example:\n  strongroom compliance confirm --deposit 7c8d9e0f")]
    Confirm(ConfirmOnChain),
    /// Propose to admit a counterparty VASP for the Travel Rule.
    ///
    /// The counterparty gets these values from `strongroom-compliance travel-rule certificate`, or
    /// from its own software.
    #[command(after_help = "Example:\n  \
        strongroom compliance admit-vasp \"Example Bank\" --lei 529900T8BM49AURSDO55 \
        --country AT --host travel.bank.example --tls-key SHA256 --review-by 2027-12-31")]
    AdmitVasp(AdmitVasp),
}

#[derive(Args)]
#[command(group(ArgGroup::new("fact").required(true)))]
pub(crate) struct ConfirmOnChain {
    /// A deposit that the chain has confirmed.
    #[arg(long, group = "fact")]
    deposit: Option<IdOrLabel>,
    /// A transaction that the chain has confirmed.
    #[arg(long, group = "fact", value_name = "TRANSACTION")]
    paid: Option<IdOrLabel>,
    /// A transaction that failed or was canceled on chain, or cost more than its max fee.
    #[arg(long, group = "fact", value_name = "TRANSACTION")]
    outcome: Option<IdOrLabel>,
    /// A Tron transaction whose attempts have all expired.
    #[arg(long, group = "fact", value_name = "TRANSACTION")]
    unpaid: Option<IdOrLabel>,
    /// Confirm instead that a reorg removed the block of the --deposit or the --paid transaction.
    #[arg(long, conflicts_with_all = ["outcome", "unpaid"])]
    reorg: bool,
}

impl ConfirmOnChain {
    fn fact(&self, session: &Session) -> Result<Value> {
        if let Some(deposit) = &self.deposit {
            let fact = if self.reorg { "deposit_orphaned" } else { "deposit" };
            return Ok(json!({ fact: session.find(&DEPOSIT, deposit)? }));
        }
        if let Some(transaction) = &self.outcome {
            return Ok(json!({ "outcome": session.find(&TRANSACTION, transaction)? }));
        }
        let Some(unpaid) = &self.unpaid else {
            let fact = if self.reorg { "payment_orphaned" } else { "paid" };
            return Ok(json!({ fact: session.find_optional(&TRANSACTION, self.paid.as_ref())? }));
        };
        let id = session.find(&TRANSACTION, unpaid)?;
        let details = session.get(&format!("/transactions/{id}/details"))?;
        Ok(json!({ "unpaid": { "transfer": id, "attempt": details.at("attempt") } }))
    }
}

#[derive(Args)]
pub(crate) struct AdmitVasp {
    /// Its legal name.
    name: String,
    /// Its Legal Entity Identifier (ISO 17442).
    #[arg(long)]
    lei: String,
    /// Its country, as a two-letter code (ISO 3166-1).
    #[arg(long)]
    country: String,
    /// The host of its Travel Rule Protocol endpoint.
    #[arg(long)]
    host: String,
    /// The SHA-256 of its TLS public key.
    #[arg(long, value_name = "SHA256")]
    tls_key: Digest,
    /// The version of IVMS101 that it expects.
    #[arg(long, default_value = "2023")]
    form: String,
    /// The day on which its due diligence expires.
    #[arg(long, value_name = "DATE")]
    review_by: Date,
}

impl ComplianceCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::AcceptList { list, sha256 } => {
                let subject = json!({ "accept_list": { "list": list, "sha256": sha256 } });
                session.propose(&subject, &format!("accept the new version of {list}"), stdout)
            }
            Self::Confirm(confirm) => {
                let subject = json!({ "confirm_on_chain": { "fact": confirm.fact(session)? } });
                session.propose(&subject, "attest it in place of the observers", stdout)
            }
            Self::AdmitVasp(AdmitVasp { name, lei, country, host, tls_key, form, review_by }) => {
                let subject = json!({ "admit_counterparty": {
                    "name": name, "lei": lei, "country": country, "host": host, "tls_key": tls_key,
                    "form": form, "review_by": format!("{review_by}T00:00:00.000000Z"),
                }});
                session.propose(&subject, &format!("admit {name}"), stdout)
            }
        }
    }
}
