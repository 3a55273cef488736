//! `strongroom compliance`: the changes that compliance officers propose for a quorum's approval.
//!
//! Observers are independent services that check the log's deposits and withdrawals against their
//! own nodes, and sign attestations of them. With `confirm`, a quorum attests in their place.

use anyhow::{Context as _, Result};
use clap::{ArgGroup, Args, Subcommand};
use strongroom_api_types::{
    TransactionDetails,
    objects::{Deposit, Transaction},
};
use strongroom_domain::{
    Date, Digest, IdOrLabel,
    attestation::AttestedFact,
    counterparties::Counterparty,
    proposal::{self, AcceptList},
};
use strongroom_terminal::CliOutput;

use crate::{arguments::parse_argument, session::Session};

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
    /// A transaction that was paid, failed or was canceled on chain.
    #[arg(long, group = "fact", value_name = "TRANSACTION")]
    outcome: Option<IdOrLabel>,
    /// A Tron transaction whose attempts have all expired.
    #[arg(long, group = "fact", value_name = "TRANSACTION")]
    unpaid: Option<IdOrLabel>,
    /// Confirm instead that a reorg removed the block of the --deposit or the --outcome.
    #[arg(long, conflicts_with = "unpaid")]
    reorg: bool,
}

impl ConfirmOnChain {
    fn fact(&self, session: &Session) -> Result<AttestedFact> {
        if let Some(deposit) = &self.deposit {
            let fact =
                if self.reorg { AttestedFact::DepositOrphaned } else { AttestedFact::Deposit };
            return session.find::<Deposit>(deposit).map(fact);
        }
        if let Some(transaction) = &self.outcome {
            let fact =
                if self.reorg { AttestedFact::PaymentOrphaned } else { AttestedFact::Outcome };
            return session.find::<Transaction>(transaction).map(fact);
        }
        let unpaid = self.unpaid.as_ref().context("name the deposit or transaction to confirm")?;
        let transfer = session.find::<Transaction>(unpaid)?;
        let details: TransactionDetails =
            session.get(&format!("/transactions/{transfer}/details"))?;
        let attempt =
            details.attempt.context("the transaction has no attempt that could expire")?;
        Ok(AttestedFact::Unpaid { transfer, attempt })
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
    /// The TRP version that it expects: 3.2.1, or 3.1.0 for TRISA.
    #[arg(long, value_name = "VERSION", default_value = "3.2.1")]
    protocol: String,
    /// The edition of IVMS 101 that it expects: 2020 or 2023.
    #[arg(long, default_value = "2020")]
    form: String,
    /// The unit of its amounts: `base`, such as satoshis, or `whole`, such as BTC, for TRISA.
    #[arg(long, value_name = "UNIT", default_value = "base")]
    amounts: String,
    /// The day on which its due diligence expires.
    #[arg(long, value_name = "DATE")]
    review_by: Date,
}

impl AdmitVasp {
    fn counterparty(&self) -> Result<Counterparty> {
        Ok(Counterparty {
            lei: parse_argument("--lei", &self.lei)?,
            name: parse_argument("name", &self.name)?,
            country: parse_argument("--country", &self.country)?,
            host: parse_argument("--host", &self.host)?,
            tls_key: self.tls_key,
            protocol: parse_argument("--protocol", &self.protocol)?,
            form: parse_argument("--form", &self.form)?,
            amounts: parse_argument("--amounts", &self.amounts)?,
            review_by: self.review_by.start(),
        })
    }
}

impl ComplianceCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::AcceptList { list, sha256 } => {
                let subject = AcceptList { list: parse_argument("list", list)?, sha256: *sha256 };
                session.propose(subject, &format!("accept the new version of {list}"), stdout)
            }
            Self::Confirm(confirm) => {
                // The server fills in the content from its log.
                let subject = proposal::ConfirmOnChain {
                    fact: confirm.fact(session)?,
                    content: Digest::ZERO,
                };
                session.propose(subject, "attest it in place of the observers", stdout)
            }
            Self::AdmitVasp(vasp) => {
                session.propose(vasp.counterparty()?, &format!("admit {}", vasp.name), stdout)
            }
        }
    }
}
