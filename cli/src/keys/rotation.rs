//! `strongroom wallet rotate` and `rotate-all`: key rotation for one wallet, or for all wallets of a
//! signer.

use std::{collections::BTreeMap, path::PathBuf};

use anyhow::{Result, ensure};
use clap::Args;
use serde::{Deserialize, Serialize};
use strongroom_api_types::{
    KeyRow, SignerRow,
    objects::{Account, Approval, Wallet},
};
use strongroom_domain::{Amount, IdOrLabel, SignerId, WalletId, wallet::Rotation};
use strongroom_terminal::{CliOutput, cant_read, read_text};

use crate::{
    Received,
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

/// What became of one wallet's proposal in `rotate-all`.
#[derive(Serialize)]
struct Outcome {
    wallet_id: WalletId,
    #[serde(flatten)]
    result: ProposalResult,
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum ProposalResult {
    Approval(Box<Received<Approval>>),
    Error(String),
}

impl WalletRotation {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let action = format!("rotate {} to {}", self.wallet, self.successor);
        session.propose(self.resolve(session)?, &action, stdout)
    }

    fn resolve(&self, session: &Session) -> Result<Rotation> {
        let (id, wallet) = session.fetch::<Wallet>(&self.wallet)?;
        let in_base_units = |fee: &Quantity| fee.in_native_asset(wallet.network);
        Ok(Rotation {
            wallet: id,
            successor: session.find::<Wallet>(&self.successor)?,
            fee_account: session.find::<Account>(&self.fee_account)?,
            max_fee: in_base_units(&self.max_fee)?,
            // The server replaces 0 with its suggestion.
            fee_total: self.fee_total.as_ref().map_or(Ok(Amount::ZERO), in_base_units)?,
        })
    }
}

impl RotateAll {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let plan: RotationPlan = toml::from_str(&read_text(&self.plan)?)
            .map_err(|error| cant_read(&self.plan, error))?;
        let planned = plan
            .rotation
            .iter()
            .map(|item| item.resolve(session).map(|rotation| (rotation.wallet, rotation)));
        let planned = planned.collect::<Result<BTreeMap<_, _>>>()?;
        let wallets = wallets_of(session, session.find::<SignerRow>(&self.signer)?)?;
        // A wallet missing from the plan would stay on the signer's key, so propose nothing in that
        // case.
        let missing: Vec<_> =
            wallets.iter().filter(|id| !planned.contains_key(id)).copied().collect();
        ensure!(
            missing.is_empty(),
            "the plan must also contain the wallets {}",
            session.names_of::<Wallet>(&missing)
        );
        // One refusal doesn't stop the other proposals. The command fails at the end instead.
        let planned = planned.into_iter().filter(|(id, _)| wallets.contains(id));
        let outcomes = planned.map(|(wallet_id, rotation)| {
            let result = match session.open_approval(rotation) {
                Ok(approval) => ProposalResult::Approval(Box::new(approval)),
                Err(error) => ProposalResult::Error(error.to_string()),
            };
            Outcome { wallet_id, result }
        });
        let outcomes: Vec<_> = outcomes.collect();
        report_list(stdout, &outcomes, "wallets to rotate", ["WALLET", "ROTATION"], |outcome| {
            let result = match &outcome.result {
                ProposalResult::Approval(approval) => next_step(approval),
                ProposalResult::Error(error) => error.clone(),
            };
            [session.name_of::<Wallet>(outcome.wallet_id), result]
        })?;
        let is_refused = |outcome: &&Outcome| matches!(outcome.result, ProposalResult::Error(_));
        let refused = outcomes.iter().filter(is_refused).count();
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
fn wallets_of(session: &Session, signer: SignerId) -> Result<Vec<WalletId>> {
    let mut wallets = Vec::new();
    for key in session.all_rows::<KeyRow>("/keys", &[])? {
        if key.participants.contains(&signer) {
            for wallet in key.wallets {
                if session.get::<Wallet>(&format!("/wallets/{wallet}"))?.successor_id.is_none() {
                    wallets.push(wallet);
                }
            }
        }
    }
    Ok(wallets)
}
