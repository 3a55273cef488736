//! `strongroom transaction create`: requests a withdrawal or a contract call by names.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::{ArgGroup, Args};
use serde_json::{Value, json};
use strongroom_chains::payable;
use strongroom_domain::{
    Asset, IdOrLabel, Network,
    call::{Call, Function},
    policy::{Policy, decimal_places, parse_amount},
};
use strongroom_terminal::CliOutput;

use crate::{
    fields::{Fields as _, unless_empty},
    lookup::{ACCOUNT, CLIENT, WALLET},
    quantity::Quantity,
    session::Session,
    transaction::{describe, waiting_for},
};

#[derive(Args)]
#[command(group(ArgGroup::new("payer").required(true)))]
pub(crate) struct CreateWithdrawal {
    /// The amount with its unit, such as "0.5 BTC". The network fee is charged on top.
    amount: Quantity,
    /// An address, or the label of an allowlisted destination.
    #[arg(long, value_name = "DESTINATION")]
    to: String,
    /// The wallet to pay from.
    #[arg(long)]
    wallet: IdOrLabel,
    /// The client whose account is debited.
    #[arg(long, group = "payer")]
    client: Option<IdOrLabel>,
    /// The account to debit, if the client has several in this asset.
    #[arg(long, group = "payer")]
    account: Option<IdOrLabel>,
    /// Your own unique name for this withdrawal, so that it can never be paid twice. Omit personal
    /// data: it can't be deleted from the log.
    #[arg(long, value_name = "ID")]
    external_id: String,
    /// The maximum network fee. Default: a multiple of the current estimate.
    #[arg(long, value_name = "AMOUNT")]
    max_fee: Option<Quantity>,
    /// How quickly it should confirm. Default: medium.
    #[arg(long, value_parser = ["low", "medium", "high"])]
    priority: Option<String>,
    /// Take the network fee out of the amount, for example to withdraw a whole balance.
    #[arg(long)]
    subtract_fee: bool,
    /// After its approval, wait for `strongroom transaction sign`.
    #[arg(long)]
    no_auto_sign: bool,
    /// Call a function of the destination contract, given by name or by its full text in the
    /// policy.
    #[arg(long, value_name = "FUNCTION")]
    call: Option<String>,
    /// An argument of the function. Amounts carry their unit. Can be repeated.
    #[arg(long = "value", value_name = "NAME=VALUE", requires = "call")]
    values: Vec<String>,
}

impl CreateWithdrawal {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (wallet_id, wallet) = session.fetch(&WALLET, &self.wallet)?;
        let network = wallet.parse("network")?;
        let (asset, amount) = self.amount.on(network, session)?;
        let (destination, shown) = self.destination(session, network)?;
        let max_fee = self.max_fee.as_ref().map(|fee| fee.in_native_asset(network)).transpose()?;
        let request = json!({
            "external_id": self.external_id, "wallet_id": wallet_id, "asset": asset,
            "client_id": session.find_optional(&CLIENT, self.client.as_ref())?,
            "account_id": session.find_optional(&ACCOUNT, self.account.as_ref())?,
            "amount": amount, "destination": destination, "max_fee": max_fee,
            "priority": self.priority, "auto_sign": !self.no_auto_sign, "subtract_fee": self.subtract_fee,
            "call": self.read_call(session, asset, &destination)?,
        });
        request_transaction(session, request, &shown, stdout)
    }

    /// Returns the address to pay, and how to display it. An address takes precedence, so that no
    /// label can redirect a payment to one.
    fn destination(&self, session: &Session, network: Network) -> Result<(String, String)> {
        let to = &self.to;
        let Err(problem) = payable(network, to) else { return Ok((to.clone(), to.clone())) };
        let filters = [("network", Some(network.to_string())), ("q", Some(to.clone()))];
        let mut listed = session.all_rows("/destinations", &filters)?;
        listed.retain(|row| {
            row.is("listed") && row.text("label").to_lowercase() == to.to_lowercase()
        });
        match listed.as_slice() {
            [] => {
                bail!(
                    "--to \"{to}\" is neither an allowlisted destination's label nor valid: {problem}. See `strongroom policy show`"
                )
            }
            [row] if payable(network, &row.text("address")).is_ok() => Ok((
                row.text("address"),
                format!("{} ({})", row.text("label"), row.text("address")),
            )),
            _ => bail!("\"{to}\" stands for several addresses on {network}: pass one with --to"),
        }
    }

    /// Builds the call. It looks the function up in the policy, because only its text shows which
    /// values are amounts. The server validates everything else.
    fn read_call(
        &self,
        session: &Session,
        asset: Asset,
        destination: &str,
    ) -> Result<Option<Call>> {
        let Some(name) = &self.call else { return Ok(None) };
        let policy: Policy = session.get("/policy")?.parse("policy")?;
        let network = asset.network();
        let contract = policy.contracts().find(|contract| {
            contract.network == network
                && contract.address.as_str().eq_ignore_ascii_case(destination)
        });
        let contract = contract.context("the policy has no functions for this destination")?;
        let function = Function::find(&contract.calls, name, asset)?;
        let mut values = BTreeMap::new();
        for argument in &self.values {
            let (key, value) = argument.split_once('=').context("expected --value NAME=VALUE")?;
            let earlier = values.insert(key.to_owned(), value.to_owned());
            ensure!(earlier.is_none(), "the value `{key}` is given twice");
        }
        for parameter in function.parameters(network) {
            if let Some((unit, value)) = parameter.asset.zip(values.get_mut(parameter.name)) {
                let symbol = format!(" {}", unit.symbol());
                let number = value.to_uppercase().strip_suffix(&symbol).map(str::to_owned);
                let number = number.ok_or_else(|| {
                    anyhow!("`{}` is an amount: write it as \"1.5{symbol}\"", parameter.name)
                })?;
                *value = parse_amount(&number, decimal_places(&policy.tokens, unit)?)?.to_string();
            }
        }
        Ok(Some(Call { function: function.clone(), values }))
    }
}

/// Sends a request for a transaction, and reports whether it is new. `destination` is for display.
pub(crate) fn request_transaction(
    session: &Session,
    request: Value,
    destination: &str,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let external_id = request.text("external_id");
    let earlier =
        session.all_rows("/transactions", &[("external_id", Some(external_id.clone()))])?;
    // The ledger's external IDs are unique only per client, which wouldn't stop a repeated command
    // whose names now resolve differently.
    let has_same_payer = |other: &Value| {
        ["client_id", "account_id"]
            .iter()
            .any(|id| request.at(id).is_string() && other.at(id) == request.at(id))
    };
    if let Some(other) = earlier.first().filter(|_| !earlier.iter().any(has_same_payer)) {
        bail!(
            "another client or account has used the external ID {external_id} for {}: choose another",
            describe(other)
        );
    }
    let transaction = session.post("/transactions", request)?;
    let what = format!(
        "{} {}: {} from {} to {destination}, network fee at most {}.",
        transaction.words("type"),
        transaction.short_id("id"),
        transaction.amount("amount"),
        session.describe_client(transaction.at("client_id")),
        transaction.native_amount("max_fee", transaction.parse("network")?),
    );
    let outcome = if earlier.iter().any(|other| other.at("id") == transaction.at("id")) {
        format!("Nothing was created, because {external_id} is already {what}")
    } else {
        format!("Created {what}")
    };
    let next_step = if transaction.at("state") == "pending_approval" {
        session.next_step_of(&transaction, "approval_id")
    } else {
        format!(
            "It is {}{}.",
            transaction.words("state"),
            unless_empty(&waiting_for(session, &transaction), |why| format!(": {why}"))
        )
    };
    stdout.report(&transaction, format_args!("{outcome}\n{}", next_step.trim_end()))
}
