//! `strongroom-compliance travel-rule`: manages payees and address ownership proofs for the Travel Rule,
//! which requires institutions to exchange originator and beneficiary data.
//!
//! Every command works while the server is running. Compliance officers respond to counterparty
//! VASPs on the `/messages` page.

use anyhow::{Context as _, Result};
use clap::{ArgGroup, Args, Subcommand};
use rcgen::{CertificateParams, KeyPair};
use serde_json::json;
use strongroom_chains::parse_address;
use strongroom_domain::{Address, Asset, IdOrLabel, Network};
use strongroom_secrets::{IfExists, read_secret, write_durably};
use strongroom_terminal::{CliOutput, Lines};

use crate::{
    ComplianceStore,
    command::names::PersonArguments,
    server::{Config, TravelConfig, failed},
    travel::{Payee, PayeeRequest, TrpClient},
};

#[derive(Subcommand)]
pub(super) enum TravelCommand {
    /// Register the beneficiary of an address that a client pays.
    #[command(after_help = "Example:\n  \
        strongroom-compliance travel-rule payee \"Aurora Capital\" --network bitcoin \
        --address ADDRESS --name \"Byron, Ada\"")]
    Payee(PayeeArguments),
    /// Print a challenge with which a client proves an address.
    ///
    /// The client signs it with the key of the address.
    #[command(after_help = "Example:\n  \
        strongroom-compliance travel-rule challenge \"Aurora Capital\" --network bitcoin \
        --address ADDRESS")]
    Challenge(ClientAddress),
    /// Verify and store the signature of a challenge.
    #[command(after_help = "Example:\n  \
        strongroom-compliance travel-rule prove \"Aurora Capital\" --network bitcoin \
        --address ADDRESS SIGNATURE")]
    Prove {
        // The address and its claimed owner.
        #[command(flatten)]
        client_address: ClientAddress,
        /// The signature, as produced by the client's wallet.
        signature: String,
    },
    /// Print a test amount with which a client proves an address.
    ///
    /// They must pay it from the address within an hour. This is an alternative to signing a
    /// challenge.
    #[command(after_help = "Example:\n  \
        strongroom-compliance travel-rule test-payment \"Aurora Capital\" --network bitcoin \
        --address ADDRESS --asset bitcoin/btc")]
    TestPayment {
        // The address and its claimed owner.
        #[command(flatten)]
        client_address: ClientAddress,
        /// The asset to pay in, such as `ethereum/eth`.
        #[arg(long)]
        asset: Asset,
    },
    /// Print the travel address for a client's deposit address.
    ///
    /// The client gives it to the payer.
    #[command(after_help = "Example:\n  \
        strongroom-compliance travel-rule address \"Aurora Capital\" --network bitcoin \
        --address ADDRESS")]
    Address(ClientAddress),
    /// Print a confirmation link for a contact at a VASP.
    ///
    /// This is for VASPs that don't support the Travel Rule Protocol.
    #[command(after_help = "Example:\n  strongroom-compliance travel-rule link dc78800d")]
    Link {
        /// The transfer's ID.
        transfer: IdOrLabel,
    },
    /// Generate the TLS certificate, and print its details.
    ///
    /// Counterparty VASPs need them to admit this institution.
    #[command(after_help = "Example:\n  strongroom-compliance travel-rule certificate")]
    Certificate,
}

#[derive(Args)]
pub(super) struct ClientAddress {
    /// The client's label or ID.
    client: IdOrLabel,
    /// The address's network, such as `bitcoin`.
    #[arg(long)]
    network: Network,
    /// The on-chain address.
    #[arg(long)]
    address: String,
}

#[derive(Args)]
#[command(group(ArgGroup::new("beneficiary").args(["names", "person"]).required(true).multiple(true)))]
pub(super) struct PayeeArguments {
    // The address.
    #[command(flatten)]
    client_address: ClientAddress,
    #[command(flatten)]
    person: PersonArguments,
    /// The address is the client's own self-hosted wallet, which they must prove.
    #[arg(long, conflicts_with_all = ["travel_address", "contact"], group = "beneficiary")]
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
            Self::Payee(payee) => payee.run(config, &store, stdout),
            Self::Challenge(owned) => {
                let text = store.challenge((config.find_client(&owned.client)?, owned.network, &owned.address()?))?;
                stdout.report(&json!({ "challenge": text }), Lines::split(&text))
            }
            Self::Prove { client_address: owned, signature } => {
                let record =
                    store.prove((config.find_client(&owned.client)?, owned.network, &owned.address()?), signature)?;
                stdout.report_fields(&json!({ "record": record }))
            }
            Self::TestPayment { client_address: owned, asset } => {
                let from = owned.address()?;
                let decimals = config.log_copy()?.read(|state| state.tokens().decimals(*asset));
                let decimals =
                    decimals.with_context(|| format!("the policy doesn't admit {asset}"))?;
                let amount =
                    store.test_payment((config.find_client(&owned.client)?, owned.network, &from), *asset, decimals)?;
                let shown = amount.with_decimals(decimals);
                stdout.report_fields(&json!({ "from": from, "pay": shown, "asset": asset, "within_s": 3600 }))
            }
            Self::Address(owned) => {
                let paid = (config.find_client(&owned.client)?, owned.network, &owned.address()?);
                let travel_address = store.travel_address(paid, &travel()?.host)?;
                stdout.report_fields(&json!({ "travel_address": travel_address.to_string() }))
            }
            Self::Link { transfer } => {
                stdout.report_fields(&json!({ "path": store.link(&config.log_copy()?, config.find_transfer(transfer)?)? }))
            }
            Self::Certificate => certificate(travel()?, stdout),
        }
    }
}

impl PayeeArguments {
    fn run(
        &self,
        config: &Config,
        store: &ComplianceStore,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let client = config.find_client(&self.client_address.client)?;
        let request = PayeeRequest {
            network: self.client_address.network,
            address: self.client_address.address()?,
            person: self.person.read()?,
            own: self.own,
            travel_address: self.travel_address.clone(),
            contact: self.contact.clone(),
        };
        let payee = Payee::from_request(request, &store.private, client)?;
        let record = store.add_payee(client, payee)?;
        stdout.report_fields(&json!({ "record": record }))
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
    stdout.report_fields(&json!({
        "lei": travel.lei, "name": travel.name, "country": travel.country, "host": travel.host,
        "tls_key": tls_key, "protocol": crate::travel::VERSION, "form": "2020", "amounts": "base",
    }))
}
