//! `strongroom wallet new` and `wallet pay`: shortcuts to a deposit address and to a withdrawal.
//! They use the same API as any other caller, so the key and each withdrawal still need approval.

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::Args;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use strongroom_domain::{
    AccountId, Address, Asset, Network, ProposalId, SignerId, WalletId,
    call::{Call, Function},
    policy::{Policy, decimal_places, parse_amount},
};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_terminal::{CliOutput, cant_write, read_json};

use crate::{AccountKindOption, ServerClient, UserConfigFile};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The arguments of `strongroom wallet new`.
#[derive(Args)]
pub struct WalletNew {
    /// The wallet's network, which the policy must list.
    network: Network,
    /// The number of signers needed to sign. Default: a majority.
    #[arg(long)]
    threshold: Option<u16>,
    /// The ID of a signer that holds a share. Can be repeated. Default: connected signers chosen by
    /// the server.
    #[arg(long = "signer")]
    signers: Vec<SignerId>,
    #[command(flatten)]
    kind: AccountKindOption,
}

/// The wallet that `wallet new` has proposed. It is saved next to the configuration until the
/// wallet has an address, so that an interrupted run can resume.
#[derive(Serialize, Deserialize)]
struct ProposedWallet {
    wallet: WalletId,
    proposal: ProposalId,
}

impl WalletNew {
    pub(crate) async fn create(
        &self,
        config: &UserConfigFile,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let server = config.connect()?;
        let network = self.network;
        let file = config.path()?.with_extension(format!("new-{network}-wallet.json"));
        // A crash before the file is written leaves an orphaned proposal, which no approver is
        // asked to approve.
        if !file.exists() {
            let participants = Some(&self.signers).filter(|signers| !signers.is_empty());
            let request = json!({
                "network": network, "threshold": self.threshold, "participants": participants,
            });
            let created = server.post("/wallets", &request).await?;
            let proposed = ProposedWallet {
                wallet: field(&created, "/id")?,
                proposal: field(&created, "/approval_id")?,
            };
            write_durably(&file, &serde_json::to_vec(&proposed)?, IfExists::Keep)?;
        }
        let ProposedWallet { wallet, proposal } = read_json(&file)?;
        stdout.text(&ask_to_approve(proposal))?;
        wait_until_active(&server, wallet, &file).await?;
        // A crash from here on leaves at worst an empty account behind.
        let request = json!({ "asset": network.native_asset(), "kind": self.kind.get() });
        let account: AccountId = field(&server.post("/accounts", &request).await?, "/id")?;
        let request = json!({ "account_id": account });
        let given = server.post(&format!("/wallets/{wallet}/addresses"), &request).await?;
        let address: Address = field(&given, "/address")?;
        stdout.json(&json!({ "wallet": wallet, "account": account, "address": address }))?;
        forget(&file)
    }
}

/// Polls until the wallet is active. If it never will be, deletes `file`, so that the next run
/// proposes a new wallet.
async fn wait_until_active(server: &ServerClient, wallet: WalletId, file: &Path) -> Result<()> {
    loop {
        let response = server.get(&format!("/wallets/{wallet}")).await?;
        let state: String = field(&response, "/state")?;
        match state.as_str() {
            "active" | "retired" => return Ok(()),
            "pending_approval" | "generating" => tokio::time::sleep(POLL_INTERVAL).await,
            _ => {
                forget(file)?;
                bail!("wallet {wallet} is {state:?}: run the command again to propose a new one");
            }
        }
    }
}

fn forget(file: &Path) -> Result<()> {
    fs::remove_file(file).map_err(|error| cant_write(file, error))
}

/// The arguments of `strongroom wallet pay`.
#[derive(Args)]
pub struct WalletPay {
    /// The amount in whole coins or tokens, such as 0.001. The network fee is charged on top.
    amount: String,
    /// The destination address, which the policy must allow.
    destination: String,
    /// The ID of the wallet to pay from.
    #[arg(long)]
    wallet: WalletId,
    /// The ID of the account to debit.
    #[arg(long)]
    account: AccountId,
    /// Call a function of the destination contract, given by name or by its full text in the
    /// policy.
    #[arg(long, value_name = "FUNCTION")]
    call: Option<String>,
    /// An argument of the function. Amounts are in whole coins or tokens. Can be repeated.
    #[arg(long = "value", value_name = "NAME=VALUE", requires = "call")]
    values: Vec<String>,
}

impl WalletPay {
    pub(crate) async fn request(
        &self,
        config: &UserConfigFile,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let server = config.connect()?;
        let account = server.get(&format!("/accounts/{}", self.account)).await?;
        let asset: Asset = field(&account, "/asset")?;
        // A plain withdrawal of the native asset must work without permission to read the policy.
        let (decimals, call) = if asset.is_native() && self.call.is_none() {
            (asset.network().decimals(), None)
        } else {
            let policy: Policy = field(&server.get("/policy").await?, "/policy")?;
            (decimal_places(&policy.tokens, asset)?, self.read_call(&policy, asset)?)
        };
        let amount = parse_amount(&self.amount, decimals)?;
        let request = json!({
            "external_id": format!("cli-{}", uuid::Uuid::now_v7()),
            "wallet_id": self.wallet, "account_id": self.account, "asset": asset, "amount": amount,
            "destination": self.destination, "call": call,
        });
        let response = server.post("/transactions", &request).await?;
        // If compliance must clear the withdrawal first, there is no proposal yet.
        if response.get("state").is_some_and(|state| state == "pending_approval") {
            let proposal = field(&response, "/approval_id")?;
            stdout.text(&ask_to_approve(proposal))?;
        }
        stdout.json(&response)
    }

    /// Builds the call. It looks the function up in the policy, because only its text shows which
    /// values are amounts. The server validates everything else.
    fn read_call(&self, policy: &Policy, asset: Asset) -> Result<Option<Call>> {
        let Some(name) = &self.call else { return Ok(None) };
        let network = asset.network();
        let contract = policy.contracts().find(|contract| {
            contract.network == network
                && contract.address.as_str().eq_ignore_ascii_case(&self.destination)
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
                *value = parse_amount(value, decimal_places(&policy.tokens, unit)?)?.to_string();
            }
        }
        Ok(Some(Call { function: function.clone(), values }))
    }
}

fn ask_to_approve(proposal: ProposalId) -> String {
    format!("Other approvers must run: strongroom approve {proposal}\n")
}

/// Deserializes the part of a server response at a JSON pointer.
pub(crate) fn field<T: DeserializeOwned>(response: &Value, pointer: &str) -> Result<T> {
    let value = response.pointer(pointer).and_then(|value| T::deserialize(value).ok());
    value.ok_or_else(|| anyhow!("the server's response has no valid `{pointer}`"))
}
