//! `strongroom-compliance travel`: manages payees and address ownership proofs for the Travel Rule,
//! which requires institutions to exchange originator and beneficiary data.
//!
//! Every command works while the server is running. Compliance officers respond to counterparty
//! VASPs on the `/messages` page.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use clap::{Args, Subcommand};
use rcgen::{CertificateParams, KeyPair};
use serde_json::json;
use strongroom_chains::parse_address;
use strongroom_domain::{Address, Asset, ClientId, Network, TransferId};
use strongroom_secrets::{IfExists, read_secret, write_durably};
use strongroom_terminal::{CliOutput, read_json};

use crate::{
    ComplianceStore,
    private::Person,
    server::{Config, TravelConfig, failed},
    travel::{Payee, PayeeRequest, TrpClient},
};

#[derive(Subcommand)]
pub(super) enum TravelCommand {
    /// Register the beneficiary of an address that a client pays.
    Payee(PayeeArguments),
    /// Print a challenge for a client to sign, to prove that they own an address.
    Challenge(ClientAddress),
    /// Verify and store the signature of a challenge.
    Prove {
        // The address and its claimed owner.
        #[command(flatten)]
        client_address: ClientAddress,
        /// The signature, as produced by the client's wallet.
        signature: String,
    },
    /// Print a test amount that proves ownership when paid from the address within an hour.
    ///
    /// This is an alternative to signing a challenge.
    TestPayment {
        // The address and its claimed owner.
        #[command(flatten)]
        client_address: ClientAddress,
        /// The asset to pay in, such as `ethereum/eth`.
        #[arg(long)]
        asset: Asset,
    },
    /// Print the travel address for a client's deposit address, which the client gives to the
    /// payer.
    Address(ClientAddress),
    /// Print a confirmation link for a contact at a VASP that doesn't support the Travel Rule
    /// Protocol.
    Link {
        /// The transfer's ID.
        transfer: TransferId,
    },
    /// Generate the configured TLS certificate and key, and print the details for counterparty
    /// VASPs.
    Certificate,
}

#[derive(Args)]
pub(super) struct ClientAddress {
    /// The client's ID.
    client: ClientId,
    /// The address's network, such as `bitcoin`.
    #[arg(long)]
    network: Network,
    /// The on-chain address.
    #[arg(long)]
    address: String,
}

#[derive(Args)]
pub(super) struct PayeeArguments {
    // The address.
    #[command(flatten)]
    client_address: ClientAddress,
    /// A JSON file with `names`, and optionally `country` and `is_company`. Not needed with
    /// `--own`.
    #[arg(long, required_unless_present = "own")]
    person: Option<PathBuf>,
    /// The address is the client's own self-hosted wallet, which they must prove.
    #[arg(long, conflicts_with_all = ["travel_address", "contact"])]
    own: bool,
    /// The travel address that the payee received from their VASP.
    #[arg(long, conflicts_with = "contact")]
    travel_address: Option<String>,
    /// The payee's VASP, if it doesn't support the Travel Rule Protocol.
    ///
    /// Without `--own`, `--travel-address` or `--contact`, the address is the payee's self-hosted
    /// wallet.
    #[arg(long)]
    contact: Option<String>,
}

impl ClientAddress {
    fn address(&self) -> Result<Address> {
        Ok(parse_address(self.network, &self.address)?)
    }
}

impl TravelCommand {
    pub(super) fn run(&self, config: &Config, stdout: &mut CliOutput<'_>) -> Result<()> {
        let store = config.store(None)?;
        let travel =
            || config.travel_rule.as_ref().context("the configuration has no [travel_rule]");
        match self {
            Self::Payee(payee) => payee.run(&store, stdout),
            Self::Challenge(owned) => {
                let text = store.challenge((owned.client, owned.network, &owned.address()?))?;
                stdout.text(&format!("{text}\n"))
            }
            Self::Prove { client_address: owned, signature } => {
                let record =
                    store.prove((owned.client, owned.network, &owned.address()?), signature)?;
                stdout.json(&json!({ "record": record }))
            }
            Self::TestPayment { client_address: owned, asset } => {
                let from = owned.address()?;
                let decimals = config.log_copy()?.read(|state| state.tokens().decimals(*asset));
                let decimals =
                    decimals.with_context(|| format!("the policy doesn't admit {asset}"))?;
                let amount =
                    store.test_payment((owned.client, owned.network, &from), *asset, decimals)?;
                let shown = amount.with_decimals(decimals);
                stdout
                    .json(&json!({ "from": from, "pay": shown, "asset": asset, "within_s": 3600 }))
            }
            Self::Address(owned) => {
                let paid = (owned.client, owned.network, &owned.address()?);
                let travel_address = store.travel_address(paid, &travel()?.host)?;
                stdout.json(&json!({ "travel_address": travel_address.to_string() }))
            }
            Self::Link { transfer } => {
                stdout.json(&json!({ "path": store.link(&config.log_copy()?, *transfer)? }))
            }
            Self::Certificate => certificate(travel()?, stdout),
        }
    }
}

impl PayeeArguments {
    fn run(&self, store: &ComplianceStore, stdout: &mut CliOutput<'_>) -> Result<()> {
        let client = self.client_address.client;
        let request = PayeeRequest {
            network: self.client_address.network,
            address: self.client_address.address()?,
            person: self.person.as_deref().map(read_json::<Person>).transpose()?,
            own: self.own,
            travel_address: self.travel_address.clone(),
            contact: self.contact.clone(),
        };
        let payee = Payee::from_request(request, &store.private, client)?;
        let record = store.name(client, payee)?;
        stdout.json(&json!({ "record": record }))
    }
}

/// Generates the certificate. It is self-signed, because counterparties pin only its public key.
fn certificate(travel: &TravelConfig, stdout: &mut CliOutput<'_>) -> Result<()> {
    let host = travel.host.split(':').next().unwrap_or_default().to_owned();
    let key = KeyPair::generate()?;
    let certificate = CertificateParams::new(vec![host])?.self_signed(&key)?;
    write_durably(&travel.key, key.serialize_pem().as_bytes(), IfExists::Keep)?;
    write_durably(&travel.certificate, certificate.pem().as_bytes(), IfExists::Keep)?;
    let tls_identity = TrpClient::new(certificate.pem().as_bytes(), &read_secret(&travel.key)?);
    let tls_key = tls_identity.map_err(failed)?.tls_key();
    stdout.json(&json!({
        "lei": travel.lei, "name": travel.name, "country": travel.country, "host": travel.host,
        "tls_key": tls_key, "form": "2023",
    }))
}
