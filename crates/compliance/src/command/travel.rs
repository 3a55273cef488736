//! `strongroom compliance travel`: who is behind the addresses that clients pay, proofs that an address is a client's own,
//! and messages of other institutions. Each command works while the server runs.
//!
//! The travel rule demands that institutions tell each other who pays and who is paid. All messages about one address
//! are in its *mailbox*, whose id is called `place` here.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use rcgen::{CertificateParams, KeyPair};
use serde_json::json;
use strongroom_api::clock;
use strongroom_chains::parse_address;
use strongroom_client::{Say, read_json};
use strongroom_domain::{Address, Asset, ClientId, Network, PersonId, SubjectId, TransferId};
use strongroom_secrets::{Existing, read_secret, write_durably};

use super::ConfigPlace;
use crate::{
    VerifiedLog,
    journal::note_names,
    private::{Person, Store},
    server::{Config, TravelConfig, failed},
    travel::{Desk, Ids, PayeeRequest, Post},
};

#[derive(Subcommand)]
pub enum TravelCommand {
    /// Say who is behind an address that a client pays.
    Payee(PayeeArguments),
    /// Print a text for a client who says that an address is their own. They sign it with the address's key.
    Challenge(ClientAddress),
    /// Check and store the signature of such a text.
    Prove {
        // Whose address it is.
        #[command(flatten)]
        client_address: ClientAddress,
        /// The signature, as the client's wallet writes it.
        signature: String,
    },
    /// Print an amount that a client pays from the address within an hour, instead of a signature.
    TestPayment {
        // Whose address it is.
        #[command(flatten)]
        client_address: ClientAddress,
        /// What the client pays, such as `ethereum/eth`.
        #[arg(long)]
        asset: Asset,
    },
    /// Print the travel address for payments to a client's address here. The client gives it to whoever pays.
    Address(ClientAddress),
    /// Show inquiries of other institutions that nobody has answered.
    Messages {
        /// Your id in the charter, for the journal.
        #[arg(long)]
        person: PersonId,
        #[command(flatten)]
        config: ConfigPlace,
    },
    /// Answer an inquiry.
    Answer {
        /// Its `place`.
        place: SubjectId,
        /// Its `about`.
        about: String,
        /// Agree to the payment. Default: reject it.
        #[arg(long)]
        approve: bool,
        /// Your reason, for auditors.
        #[arg(long)]
        reason: String,
        #[command(flatten)]
        config: ConfigPlace,
    },
    /// Print the link to a page for a contact at an institution that takes no messages.
    Link {
        /// The transfer.
        transfer: TransferId,
        #[command(flatten)]
        config: ConfigPlace,
    },
    /// Create the certificate and key that the configuration names. Prints what other institutions must know.
    Certificate {
        #[command(flatten)]
        config: ConfigPlace,
    },
}

#[derive(Args)]
pub struct ClientAddress {
    /// The client.
    client: ClientId,
    /// The address's network, such as `bitcoin`.
    #[arg(long)]
    network: Network,
    /// The address.
    #[arg(long)]
    address: String,
    #[command(flatten)]
    config: ConfigPlace,
}

#[derive(Args)]
pub struct PayeeArguments {
    // The address.
    #[command(flatten)]
    client_address: ClientAddress,
    /// JSON with `names`, and perhaps `country` and `is_company`. Not needed with `--own`.
    #[arg(long, required_unless_present = "own")]
    person: Option<PathBuf>,
    /// The client has the address's key, and will prove it.
    #[arg(long, conflicts_with_all = ["travel_address", "contact"])]
    own: bool,
    /// The travel address that the payee got from their institution.
    #[arg(long, conflicts_with = "contact")]
    travel_address: Option<String>,
    /// An institution that takes no messages. Without any of these, the payee has the address's key.
    #[arg(long)]
    contact: Option<String>,
}

impl ClientAddress {
    fn address(&self) -> Result<Address> {
        let address = parse_address(self.network, &self.address);
        address.map_err(failed)
    }
}

/// The configuration and the files that each command uses.
struct Opened {
    config: Config,
    store: Store,
    ids: Ids,
    folder: PathBuf,
}

impl Opened {
    fn new(place: &ConfigPlace) -> Result<Self> {
        let config = place.read()?;
        let store = config.store(Vec::new())?;
        let folder = config.folder()?;
        Ok(Self { ids: Ids::open(&folder)?, config, store, folder })
    }

    fn desk(&self) -> Desk<'_> {
        let Self { store, ids, folder, .. } = self;
        Desk { store, ids, folder, now: clock::now() }
    }

    fn log(&self) -> Result<VerifiedLog> {
        self.config.log_copy()
    }

    fn travel(&self) -> Result<&TravelConfig> {
        self.config
            .travel_rule
            .as_ref()
            .ok_or_else(|| failed("the configuration has no [travel_rule]".to_owned()))
    }
}

impl TravelCommand {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Payee(payee) => payee.run(say),
            Self::Challenge(client_address) => {
                let opened = Opened::new(&client_address.config)?;
                let address = client_address.address()?;
                let text = opened.desk().challenge((
                    client_address.client,
                    client_address.network,
                    &address,
                ))?;
                say.text(&format!("{text}\n"))
            }
            Self::Prove { client_address, signature } => {
                let opened = Opened::new(&client_address.config)?;
                let address = client_address.address()?;
                let proven = opened
                    .desk()
                    .prove((client_address.client, client_address.network, &address), signature)?;
                say.json(&json!({ "record": proven }))
            }
            Self::TestPayment { client_address, asset } => {
                let opened = Opened::new(&client_address.config)?;
                let address = client_address.address()?;
                let decimals = opened.log()?.read(|state| state.tokens().decimals(*asset));
                let unknown = || failed(format!("the policy doesn't admit {asset}"));
                let decimals = decimals.ok_or_else(unknown)?;
                let client_and_address = (client_address.client, client_address.network, &address);
                let amount = opened.desk().test_payment(client_and_address, *asset, decimals)?;
                let shown = amount.with_decimals(decimals);
                say.json(
                    &json!({ "from": address, "pay": shown, "asset": asset, "within_s": 3600 }),
                )
            }
            Self::Address(client_address) => {
                let opened = Opened::new(&client_address.config)?;
                let address = client_address.address()?;
                let host = &opened.travel()?.host;
                let client_and_address = (client_address.client, client_address.network, &address);
                let travel_address = opened.desk().travel_address(client_and_address, host)?;
                say.json(&json!({ "travel_address": travel_address.to_string() }))
            }
            Self::Messages { person, config } => {
                let opened = Opened::new(config)?;
                let open = opened.desk().inquiries(&opened.config.log_for(*person)?)?;
                let clients = open.iter().map(|question| question.place).collect();
                note_names(&opened.store, &opened.ids, *person, &clients, clock::now())?;
                say.json(&json!(open))
            }
            Self::Answer { place, about, approve, reason, config } => {
                let record = Opened::new(config)?.desk().answer(*place, about, *approve, reason)?;
                say.json(&json!({ "record": record }))
            }
            Self::Link { transfer, config } => {
                let opened = Opened::new(config)?;
                let link = opened.desk().link(&opened.log()?, *transfer)?;
                say.json(&json!({ "path": link }))
            }
            Self::Certificate { config } => certificate(&Opened::new(config)?, say),
        }
    }
}

impl PayeeArguments {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let opened = Opened::new(&self.client_address.config)?;
        let client = self.client_address.client;
        let request = PayeeRequest {
            network: self.client_address.network,
            address: self.client_address.address()?,
            person: self.person.as_deref().map(read_json::<Person>).transpose()?,
            own: self.own,
            travel_address: self.travel_address.clone(),
            contact: self.contact.clone(),
        };
        let payee = request.payee(&opened.store, client)?;
        let record = opened.desk().name(client, payee)?;
        say.json(&json!({ "record": record }))
    }
}

/// Self-signed, because others only compare its key.
fn certificate(opened: &Opened, say: &mut Say<'_>) -> Result<()> {
    let travel = opened.travel()?;
    let host = travel.host.split(':').next().unwrap_or_default().to_owned();
    let key = KeyPair::generate().map_err(failed)?;
    let params = CertificateParams::new(vec![host]).map_err(failed)?;
    let certificate = params.self_signed(&key).map_err(failed)?;
    write_durably(&travel.key, key.serialize_pem().as_bytes(), Existing::Keep)?;
    write_durably(&travel.certificate, certificate.pem().as_bytes(), Existing::Keep)?;
    let tls_identity = Post::new(certificate.pem().as_bytes(), &read_secret(&travel.key)?);
    let tls_key = tls_identity.map_err(failed)?.tls_key();
    say.json(&json!({
        "lei": travel.lei, "name": travel.name, "country": travel.country, "host": travel.host,
        "tls_key": tls_key, "form": "2023",
    }))
}
