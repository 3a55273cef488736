//! `strongroom wallet`: lists and shows wallets, and creates their deposit addresses.
//!
//! A *sibling* wallet has the same key as its original, on another EVM network, and recovers
//! deposits that were sent to the wrong network. To *mirror* an address is to add one of the
//! original's deposit addresses to the sibling.

use crate::{display::label_or_id, session::EmptyBody};
use anyhow::Result;
use clap::{ArgGroup, Args, Subcommand};
use serde_json::json;
use strongroom_api_types::{
    KeyRow, SignerRow, WalletState, field_name,
    objects::{Account, Address, Client, Wallet},
    requests::{DeriveAddress, MirrorAddress},
    responses::{ListPage, SafeCall, SafeWallet, WalletBalance, WalletDescriptor},
};
use strongroom_domain::{
    IdOrLabel, Network, WalletId, labels::LabelTarget, policy::Label, proposal::ExtendWallet,
};
use strongroom_terminal::{CliOutput, Lines, Table, parse_label};

use crate::{
    Received,
    display::{amount, joined, message, optional, short_id, time, words},
    keys::rotation::{RotateAll, WalletRotation},
    ledger::{
        frozen_balance::{Unlock, WriteOff},
        liquidity::TransferFunds,
        new_wallet::CreateWallet,
        pool::{PoolOptions, pool_name},
    },
    quantity::Quantity,
    resource::Resource as _,
    session::{ListLimit, Session, next_step, optional_filter, report_list},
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
        /// Also list archived wallets.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        limit: ListLimit,
        #[command(flatten)]
        pool: PoolOptions,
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
    /// Propose to move funds to another wallet.
    ///
    /// The paying wallet's quorum must approve. No client's balance changes.
    #[command(after_help = "Example:\n  \
        strongroom wallet transfer \"2 BTC\" --from \"Cold BTC\" --to \"Hot BTC\"")]
    Transfer(TransferFunds),
    /// Hide an empty wallet from lists.
    ///
    /// Its addresses are still scanned, and a deposit restores it.
    #[command(after_help = "Example:\n  strongroom wallet archive \"Old BTC\"")]
    Archive(WalletArgument),
    /// Restore an archived wallet.
    #[command(after_help = "Example:\n  strongroom wallet restore \"Old BTC\"")]
    Restore(WalletArgument),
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
    /// Print a Safe's owners, and its signed calls.
    ///
    /// A hot wallet normally deploys the Safe and submits its transactions. If none can, send the
    /// call data from any account.
    #[command(after_help = "Example:\n  strongroom wallet safe \"Cold ETH\"")]
    Safe(WalletArgument),
    /// Propose to unlock tokens after their issuer's freeze ends.
    #[command(after_help = "Example:\n  \
        strongroom wallet unlock ethereum/usdc --wallet \"Hot ETH\" \
        --address 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed")]
    Unlock(Unlock),
    /// Propose to write off a shortfall or seized tokens.
    #[command(after_help = "Example:\n  \
        strongroom wallet write-off \"500 USDC\" --wallet \"Hot ETH\" \
        --address 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed --height 21000000 --account \
        Losses")]
    WriteOff(WriteOff),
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
            Self::List { network, all, limit, pool } => {
                let filters = [
                    optional_filter(field_name!(Wallet.network), *network),
                    optional_filter(field_name!(Wallet.pool), pool.find(session)?),
                ];
                let mut rows =
                    session.newest_rows::<Wallet>("/wallets", &filters, limit, stdout)?;
                rows.retain(|wallet| *all || wallet.state != WalletState::Archived);
                list(session, &rows, stdout)
            }
            Self::Archive(named) => set_archived(session, &named.wallet, "archive", stdout),
            Self::Restore(named) => set_archived(session, &named.wallet, "restore", stdout),
            Self::Show(named) => show(session, &named.wallet, stdout),
            Self::Address(address) => address.run(session, stdout),
            Self::Transfer(transfer) => transfer.run(session, stdout),
            Self::Rename { wallet, label } => {
                session.rename::<Wallet>(&wallet.wallet, LabelTarget::Wallet, label, stdout)
            }
            Self::Rotate(rotation) => rotation.run(session, stdout),
            Self::RotateAll(rotations) => rotations.run(session, stdout),
            Self::Extend { wallet, network } => {
                let wallet = session.find::<Wallet>(&wallet.wallet)?;
                let approval = session.open_approval(ExtendWallet { wallet, network: *network })?;
                let sibling = wallet.sibling(*network);
                let text =
                    format!("Proposed the sibling wallet {} on {network}.", short_id(sibling));
                let text = Lines::from(text).and(next_step(&approval));
                stdout.report(&json!({ "approval": approval, "sibling_id": sibling }), text)
            }
            Self::Mirror { wallet, address, account } => {
                let path =
                    format!("/wallets/{}/mirrored-addresses", session.find::<Wallet>(wallet)?);
                let account_id = session.find_optional::<Account>(account.as_ref())?;
                let request = MirrorAddress { address: address.clone(), account_id };
                let mirrored = session.post::<Address>(&path, &request)?;
                let client = session.names_of::<Client>(mirrored.client_id.as_slice());
                stdout.report(
                    &mirrored,
                    format_args!("Funds at {address} will be credited to {client}."),
                )
            }
            Self::Descriptor(named) => {
                let id = session.find::<Wallet>(&named.wallet)?;
                let descriptors: Received<WalletDescriptor> =
                    session.get(&format!("/wallets/{id}/descriptor"))?;
                stdout.report(&descriptors, descriptors.descriptor.as_str())
            }
            Self::Safe(named) => {
                let id = session.find::<Wallet>(&named.wallet)?;
                let safe: Received<SafeWallet> = session.get(&format!("/wallets/{id}/safe"))?;
                stdout.report(&safe, describe_safe(session, &safe))
            }
            Self::Unlock(command) => command.run(session, stdout),
            Self::WriteOff(command) => command.run(session, stdout),
        }
    }
}

fn describe_safe(session: &Session, safe: &SafeWallet) -> Lines {
    let SafeWallet { address, network, threshold, owners, factory, deployment_data, .. } = safe;
    let mut text =
        Lines::from(format!("Safe {address} on {network} needs {threshold} of these owners:"));
    for owner in owners {
        let signer = session.names_of::<SignerRow>(&[owner.signer_id]);
        let key = owner.derivation_path.as_deref().unwrap_or("in its HSM or AWS KMS");
        text = text.and(format!("  {}  {signer}, {key}", owner.address));
    }
    for SafeCall { transaction_id, nonce, data, .. } in &safe.calls {
        let heading = format!(
            "To execute transaction {transaction_id} (nonce {nonce}), send this to the Safe:"
        );
        text = text.and_paragraph(heading).and(data.as_str());
    }
    if safe.calls.is_empty() {
        text = text
            .and_paragraph(format!("If it isn't deployed yet, send this to {factory}:"))
            .and(deployment_data.as_str());
    }
    text
}

/// Archives or restores a wallet. `action` is the last segment of the route.
fn set_archived(
    session: &Session,
    reference: &IdOrLabel,
    action: &str,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let id = session.find::<Wallet>(reference)?;
    let wallet = session.post::<Wallet>(&format!("/wallets/{id}/{action}"), &EmptyBody {})?;
    let name = label_or_id(wallet.label.as_ref(), id);
    stdout.report(&wallet, format_args!("Wallet {name} is {}.", words(wallet.state)))
}

fn list(session: &Session, rows: &[Received<Wallet>], stdout: &mut CliOutput<'_>) -> Result<()> {
    let cells = |wallet: &Received<Wallet>| {
        [
            short_id(wallet.id),
            optional(wallet.label.as_ref()),
            wallet.network.to_string(),
            wallet.tier.name().to_owned(),
            state(wallet),
            balances(session, wallet.id),
        ]
    };
    if rows.iter().all(|wallet| wallet.pool.is_omnibus()) {
        let headings = ["ID", "LABEL", "NETWORK", "TIER", "STATE", "BALANCE"];
        return report_list(stdout, rows, "wallets", headings, cells);
    }
    let headings = ["ID", "LABEL", "NETWORK", "TIER", "POOL", "STATE", "BALANCE"];
    report_list(stdout, rows, "wallets", headings, |wallet| {
        let [id, label, network, tier, state, balance] = cells(wallet);
        [id, label, network, tier, pool_name(session, wallet.pool), state, balance]
    })
}

/// Describes a wallet's status: what stops it, or else its state.
fn state(wallet: &Wallet) -> String {
    let stopped = wallet.unverified.as_ref().and_then(|live| live.stopped);
    stopped.map_or_else(|| words(wallet.state), words)
}

/// Returns what the wallet holds according to the ledger, such as `2 ETH, 150 USDC`.
fn balances(session: &Session, id: WalletId) -> String {
    let page: Option<ListPage<WalletBalance>> =
        session.get_for_display(&format!("/wallets/{id}/balances"));
    let balances = page.iter().flat_map(|page| &page.data);
    joined(balances.map(|balance| amount(balance.amount_decimal.as_deref(), balance.asset)))
}

fn show(session: &Session, reference: &IdOrLabel, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (id, wallet) = session.fetch::<Wallet>(reference)?;
    let key = KeyRow::for_display(session, wallet.key_id);
    let key = key.as_ref();
    let detail = wallet.unverified.as_ref().and_then(|live| live.state_reason.as_ref());
    let fields = Table::fields([
        ("ID", id.to_string()),
        ("Label", optional(wallet.label.as_ref())),
        ("Network", wallet.network.to_string()),
        ("Tier", wallet.tier.name().to_owned()),
        ("Pool", optional((!wallet.pool.is_omnibus()).then(|| pool_name(session, wallet.pool)))),
        ("State", state(&wallet)),
        ("Detail", message(detail)),
        ("Failure", message(wallet.failure.as_ref())),
        ("Balance", balances(session, id)),
        ("Key", short_id(wallet.key_id)),
        ("Protocol", optional(key.map(|key| key.protocol.name()))),
        ("Threshold", optional(key.map(|key| key.threshold))),
        ("Signers", optional(key.map(|key| session.names_of::<SignerRow>(&key.participants)))),
        ("Successor", session.names_of::<Wallet>(wallet.successor_id.as_slice())),
        ("Sibling of", session.names_of::<Wallet>(wallet.original_id.as_slice())),
        ("Created", time(wallet.created_at)),
    ]);
    stdout.report(&wallet, fields)
}

impl CreateAddress {
    fn run(&self, session: &Session, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (id, wallet) = session.fetch::<Wallet>(&self.wallet.wallet)?;
        let amount = self.amount.as_ref().map(|amount| amount.in_native_asset(wallet.network));
        let request = DeriveAddress {
            client_id: session.find_optional::<Client>(self.client.as_ref())?,
            account_id: session.find_optional::<Account>(self.account.as_ref())?,
            amount: amount.transpose()?,
        };
        let address = session.post::<Address>(&format!("/wallets/{id}/addresses"), &request)?;
        if let Some(client) = address.client_id {
            stdout.hint(format_args!(
                "Deposits there belong to {}.",
                session.describe_client(client)
            ));
        }
        let invoice = address.unverified.as_ref().and_then(|live| live.invoice.as_deref());
        stdout.report(&address, invoice.unwrap_or(address.address.as_str()))?;
        // Neither a mirror nor a signer can vouch for an invoice.
        if invoice.is_none() {
            stdout.hint(super::UNVERIFIED_ADDRESS);
        }
        Ok(())
    }
}
