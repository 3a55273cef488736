//! `strongroom wallet`: lists and shows wallets, and creates their deposit addresses.

use anyhow::Result;
use clap::{ArgGroup, Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{IdOrLabel, Network, WalletId, policy::Label};
use strongroom_terminal::{CliOutput, Table, parse_label};

use crate::{
    fields::Fields as _,
    frozen_balance::FrozenBalanceCommand,
    lookup::{ACCOUNT, CLIENT, SIGNER, WALLET},
    new_wallet::CreateWallet,
    quantity::Quantity,
    rotation::{RotateAll, WalletRotation},
    session::{ListLimit, Session, next_step, report_list},
};

#[derive(Subcommand)]
pub(crate) enum WalletCommand {
    /// Propose a wallet, and wait until its key is generated.
    ///
    /// Repeating the command is safe: it resumes waiting for the wallet with this label.
    #[command(after_help = "Example:\n  strongroom wallet create \"Hot BTC\" --network bitcoin")]
    Create(CreateWallet),
    /// List wallets with their balances.
    #[command(after_help = "Example:\n  strongroom wallet list")]
    List {
        /// Only those on this network.
        #[arg(long)]
        network: Option<Network>,
        #[command(flatten)]
        limit: ListLimit,
    },
    /// Show a wallet, its balances and its key.
    #[command(after_help = "Example:\n  strongroom wallet show \"Hot BTC\"")]
    Show(WalletArgument),
    /// Create a deposit address for a client.
    ///
    /// The address comes from the server. Verify it through a mirror or with `strongroom-signer
    /// verify-address` before funds are sent to it.
    #[command(after_help = "Example:\n  \
        strongroom wallet address \"Hot BTC\" --client \"Aurora Capital\"")]
    Address(CreateAddress),
    /// Label a wallet, or propose to change its label.
    #[command(after_help = "Example:\n  strongroom wallet rename \"Hot BTC\" \"Warm BTC\"")]
    Rename {
        #[command(flatten)]
        wallet: WalletArgument,
        /// The new label.
        #[arg(value_parser = parse_label)]
        label: Label,
    },
    /// Propose to move all of a wallet's funds to a successor.
    #[command(after_help = "Example:\n  \
        strongroom wallet rotate \"Hot BTC\" --successor \"Hot BTC 2\" --fee-account Fees \
        --max-fee \"0.001 BTC\"")]
    Rotate(WalletRotation),
    /// Propose a key rotation for every wallet of a signer.
    #[command(after_help = "Example:\n  \
        strongroom wallet rotate-all --signer zurich-1 --plan rotations.toml")]
    RotateAll(RotateAll),
    /// Propose a sibling wallet on another EVM network.
    ///
    /// It has the same key, so it can recover deposits that were sent on the wrong network.
    #[command(after_help = "Example:\n  strongroom wallet extend \"Hot ETH\" --network polygon")]
    Extend {
        #[command(flatten)]
        wallet: WalletArgument,
        /// The network on which the deposits arrived.
        #[arg(long)]
        network: Network,
    },
    /// Credit a wrong-network deposit through a sibling wallet.
    ///
    /// The sibling mirrors the address, and credits the funds there to the same client.
    #[command(after_help = "Example:\n  \
        strongroom wallet mirror 3f4a5b6c 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed")]
    Mirror {
        /// The sibling wallet's label or ID.
        wallet: IdOrLabel,
        /// The deposit address of the original wallet.
        address: String,
        /// The client's account in the network's native asset. Default: an existing account, or a
        /// new one.
        #[arg(long)]
        account: Option<IdOrLabel>,
    },
    /// Print a multisig wallet's output descriptor.
    ///
    /// With it, other software can watch or recover the wallet.
    #[command(after_help = "Example:\n  strongroom wallet descriptor \"Vault BTC\"")]
    Descriptor(WalletArgument),
    /// Release or write off tokens that their issuer has frozen.
    #[command(subcommand)]
    FrozenBalance(FrozenBalanceCommand),
}

#[derive(Args)]
pub(crate) struct WalletArgument {
    /// The wallet's label or ID.
    pub(crate) wallet: IdOrLabel,
}

#[derive(Args)]
#[command(group(ArgGroup::new("owner").required(true)))]
pub(crate) struct CreateAddress {
    #[command(flatten)]
    wallet: WalletArgument,
    /// The client to whom deposits will belong.
    #[arg(long, group = "owner")]
    client: Option<IdOrLabel>,
    /// The account to which deposits will belong. It can get the wallet's omnibus address.
    #[arg(long, group = "owner")]
    account: Option<IdOrLabel>,
    /// The amount of the invoice, on a network that uses invoices.
    #[arg(long)]
    amount: Option<Quantity>,
}

impl WalletCommand {
    pub(crate) fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Create(create) => create.run(session, stdout),
            Self::List { network, limit } => {
                let filters = [("network", network.map(|network| network.to_string()))];
                let rows = session.newest_rows("/wallets", &filters, limit, stdout)?;
                let headings = ["ID", "LABEL", "NETWORK", "TIER", "STATE", "BALANCE"];
                report_list(stdout, &rows, "wallets", headings, |wallet| {
                    let [label, network, tier] =
                        ["label", "network", "tier"].map(|path| wallet.text(path));
                    [
                        wallet.short_id("id"),
                        label,
                        network,
                        tier,
                        state(session, wallet),
                        balances(session, wallet),
                    ]
                })
            }
            Self::Show(named) => show(session, &named.wallet, stdout),
            Self::Address(address) => address.run(session, stdout),
            Self::Rename { wallet, label } => {
                session.rename(&WALLET, &wallet.wallet, label, stdout)
            }
            Self::Rotate(rotation) => rotation.run(session, stdout),
            Self::RotateAll(rotations) => rotations.run(session, stdout),
            Self::Extend { wallet, network } => {
                let wallet = WalletId(session.find(&WALLET, &wallet.wallet)?);
                let subject = json!({ "extend_wallet": { "wallet": wallet, "network": network } });
                let approval = session.open_approval(&subject)?;
                let sibling = wallet.sibling(*network);
                let (id, next_step) = (IdOrLabel::abbreviate(sibling), next_step(&approval));
                let text = format!("Proposed the sibling wallet {id} on {network}.\n{next_step}");
                stdout.report(&json!({ "approval": approval, "sibling_id": sibling }), text)
            }
            Self::Mirror { wallet, address, account } => {
                let path =
                    format!("/wallets/{}/mirrored-addresses", session.find(&WALLET, wallet)?);
                let account = session.find_optional(&ACCOUNT, account.as_ref())?;
                let mirrored =
                    session.post(&path, json!({ "address": address, "account_id": account }))?;
                let client = session.name_of(&CLIENT, mirrored.at("client_id"));
                stdout.report(
                    &mirrored,
                    format_args!("Funds at {address} will be credited to {client}."),
                )
            }
            Self::Descriptor(named) => {
                let id = session.find(&WALLET, &named.wallet)?;
                let descriptors = session.get(&format!("/wallets/{id}/descriptor"))?;
                stdout.report(&descriptors, descriptors.text("descriptor"))
            }
            Self::FrozenBalance(command) => command.run(session, stdout),
        }
    }
}

/// A wallet stays active while its key is quarantined, although it can't pay.
fn state(session: &Session, wallet: &Value) -> String {
    let id = wallet.parse::<uuid::Uuid>("key_id").unwrap_or_default();
    let is_quarantined =
        session.get_for_display(&format!("/keys/{id}")).at("state") == "quarantined";
    wallet.words("state") + if is_quarantined { ", but its key is quarantined" } else { "" }
}

/// Returns what the wallet holds according to the ledger, such as `2 ETH, 150 USDC`.
fn balances(session: &Session, wallet: &Value) -> String {
    let id = wallet.parse::<uuid::Uuid>("id").unwrap_or_default();
    let balances = session.get_for_display(&format!("/wallets/{id}/balances"));
    let amounts: Vec<_> =
        balances.items("data").iter().map(|balance| balance.amount("amount")).collect();
    amounts.join(", ")
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, wallet) = session.fetch(&WALLET, reference)?;
    let key = session.get_for_display(&format!("/keys/{}", wallet.parse::<uuid::Uuid>("key_id")?));
    let fields = Table::fields([
        ("ID", id.to_string()),
        ("Label", wallet.text("label")),
        ("Network", wallet.text("network")),
        ("Tier", wallet.text("tier")),
        ("State", state(session, &wallet)),
        ("Detail", wallet.text("unverified.state_reason.message")),
        ("Failure", wallet.text("failure.message")),
        ("Balance", balances(session, &wallet)),
        ("Key", wallet.short_id("key_id")),
        ("Protocol", key.text("protocol")),
        ("Threshold", key.text("threshold")),
        ("Signers", session.names_of(&SIGNER, key.items("participants"))),
        ("Successor", session.name_of(&WALLET, wallet.at("successor_id"))),
        ("Sibling of", session.name_of(&WALLET, wallet.at("original_id"))),
        ("Created", wallet.time("created_at")),
    ]);
    stdout.report(&wallet, fields)
}

impl CreateAddress {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (id, wallet) = session.fetch(&WALLET, &self.wallet.wallet)?;
        let network = wallet.parse("network")?;
        let request = json!({
            "client_id": session.find_optional(&CLIENT, self.client.as_ref())?,
            "account_id": session.find_optional(&ACCOUNT, self.account.as_ref())?,
            "amount": self.amount.as_ref().map(|amount| amount.in_native_asset(network)).transpose()?,
        });
        let address = session.post(&format!("/wallets/{id}/addresses"), request)?;
        stdout.hint(format_args!(
            "Deposits there belong to {}.",
            session.describe_client(address.at("client_id"))
        ));
        let invoice = address.text("unverified.invoice");
        stdout.report(&address, if invoice.is_empty() { address.text("address") } else { invoice })
    }
}
