//! `strongroom wallet rotate` and `rotate-all`: key rotation for one wallet, or for all wallets of a
//! signer.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, ensure};
use clap::Args;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_domain::IdOrLabel;
use strongroom_terminal::{CliOutput, cant_read, read_text};
use uuid::Uuid;

use crate::{
    fields::Fields as _,
    lookup::{ACCOUNT, SIGNER, WALLET},
    quantity::Quantity,
    session::{Session, next_step, report_list},
};

/// The arguments of `strongroom wallet rotate`, and also one item in the plan of `rotate-all`.
#[derive(Args, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WalletRotation {
    /// The wallet to retire.
    wallet: IdOrLabel,
    /// The wallet that replaces it.
    #[arg(long, value_name = "WALLET")]
    successor: IdOrLabel,
    /// The account that pays the network fees.
    #[arg(long, value_name = "ACCOUNT")]
    fee_account: IdOrLabel,
    /// The maximum fee per transaction.
    #[arg(long, value_name = "AMOUNT")]
    max_fee: Quantity,
    /// The maximum total of all fees. Default: the server suggests one.
    #[arg(long, value_name = "AMOUNT")]
    fee_total: Option<Quantity>,
}

#[derive(Args)]
pub(crate) struct RotateAll {
    /// The signer. The plan must cover every wallet whose key it participates in.
    #[arg(long)]
    signer: IdOrLabel,
    /// A TOML file with a `[[rotation]]` table for each wallet. Its keys are the arguments of `wallet
    /// rotate`: `wallet`, `successor`, `fee_account`, `max_fee`, and optionally `fee_total`.
    #[arg(long, value_name = "FILE")]
    plan: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RotationPlan {
    #[serde(default)]
    rotation: Vec<WalletRotation>,
}

impl WalletRotation {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (_, subject) = self.resolve(session)?;
        session.propose(&subject, &format!("rotate {} to {}", self.wallet, self.successor), stdout)
    }

    /// Returns the wallet's ID, and the subject of the proposal.
    fn resolve(&self, session: &Session) -> Result<(Uuid, Value)> {
        let (id, wallet) = session.fetch(&WALLET, &self.wallet)?;
        let network = wallet.parse("network")?;
        let fee_total = self.fee_total.as_ref().map(|total| total.in_native_asset(network));
        let rotation = json!({
            "wallet": id,
            "successor": session.find(&WALLET, &self.successor)?,
            "fee_account": session.find(&ACCOUNT, &self.fee_account)?,
            "max_fee": self.max_fee.in_native_asset(network)?,
            // The server replaces 0 with its suggestion.
            "fee_total": fee_total.transpose()?.unwrap_or_default(),
        });
        Ok((id, json!({ "rotate": rotation })))
    }
}

impl RotateAll {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let plan: RotationPlan = toml::from_str(&read_text(&self.plan)?)
            .map_err(|error| cant_read(&self.plan, error))?;
        let planned = plan.rotation.iter().map(|rotation| rotation.resolve(session));
        let planned = planned.collect::<Result<BTreeMap<_, _>>>()?;
        let wallets = wallets_of(session, session.find(&SIGNER, &self.signer)?)?;
        // A wallet missing from the plan would stay on the signer's key, so propose nothing in that
        // case.
        let missing: Vec<_> =
            wallets.iter().filter(|id| !planned.contains_key(id)).map(|id| json!(id)).collect();
        ensure!(
            missing.is_empty(),
            "the plan must also contain the wallets {}",
            session.names_of(&WALLET, &missing)
        );
        // One refusal doesn't stop the other proposals. The command fails at the end instead.
        let outcomes = planned.iter().filter(|(id, _)| wallets.contains(id)).map(
            |(id, subject)| match session.open_approval(subject) {
                Ok(approval) => json!({ "wallet_id": id, "approval": approval }),
                Err(error) => json!({ "wallet_id": id, "error": error.to_string() }),
            },
        );
        let outcomes: Vec<_> = outcomes.collect();
        report_list(stdout, &outcomes, "wallets to rotate", ["WALLET", "ROTATION"], |outcome| {
            let result = outcome.get("approval").map_or_else(|| outcome.text("error"), next_step);
            [session.name_of(&WALLET, outcome.at("wallet_id")), result]
        })?;
        let refused = outcomes.iter().filter(|outcome| outcome.get("error").is_some()).count();
        ensure!(
            refused == 0,
            "no rotation was proposed for {refused} of {} wallets: see the errors above. Run the \
             command again to retry those that are not rotated yet",
            wallets.len()
        );
        Ok(())
    }
}

/// Returns the wallets whose key the signer participates in, except those whose rotation a quorum
/// has approved. The server empties those automatically.
fn wallets_of(session: &Session, signer: Uuid) -> Result<Vec<Uuid>> {
    let mut wallets = Vec::new();
    for key in session.all_rows("/keys", &[])? {
        if key.items("participants").contains(&json!(signer)) {
            for wallet in key.parse::<Vec<Uuid>>("wallets")? {
                if session.get(&format!("/wallets/{wallet}"))?.at("successor_id").is_null() {
                    wallets.push(wallet);
                }
            }
        }
    }
    Ok(wallets)
}
