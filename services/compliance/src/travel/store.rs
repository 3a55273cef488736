//! Stores and reads the Travel Rule data that clients, compliance officers and contacts provide
//! through commands and the console. All functions block.
//!
//! The messages about one on-chain address are stored together in its *mailbox*. A *contact* is a
//! person at a VASP that doesn't support the Travel Rule Protocol (TRP), who responds through a
//! link.

use super::{
    Holder, Message, Payee, StoredMessage, TASKS, Task, TravelAddress,
    inbox::{ReceivedInquiry, about_address, inquiries},
    transfers::{human_response, payee, sent_messages},
    trp::{Inquiry, is_asset, read_amount},
};
use crate::{
    ComplianceStore,
    payment::{Payment, is_open},
    persons,
    private::{Person, Store, StoreError},
};
use rand::{Rng as _, rngs::OsRng};
use serde_json::Value;
use strongroom_api::application::personal_data::PayeeRequest;
use strongroom_chains::{messages, min_payment};
use strongroom_domain::{
    Address, Amount, Asset, ClientId, Digest, Network, State, SubjectId, Timestamp, TransferId,
    approval_message,
    counterparties::TrpAmountUnit,
    policy::Label,
    screening::{AddressOwnershipProof, ScreeningSubject},
};
use strongroom_follower::VerifiedLog;
use strongroom_service::clock;
use uuid::Uuid;

/// How long a client has to sign a challenge, in seconds.
const CHALLENGE_VALID_S: u64 = 86_400;

/// A client and an external address that they pay. For [`ComplianceStore::travel_address`], it is
/// the client's deposit address instead.
pub type ClientAddressRef<'a> = (ClientId, Network, &'a Address);

/// A payment awaiting a human response: a counterparty VASP's inquiry, or our question to a
/// contact.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Question {
    /// The mailbox that holds the related messages.
    pub mailbox: SubjectId,
    /// The ID of our transfer, or the commitment of the counterparty VASP's inquiry.
    pub about: String,
    /// The inquiring VASP's name. `None` if it hasn't been admitted, or for a question to a
    /// contact.
    pub institution: Option<Label>,
    /// The hash of the inquiring VASP's TLS key, which officers verify before they admit it.
    pub tls_key: Option<Digest>,
    /// The originators' names.
    pub payers: Vec<String>,
    /// The beneficiaries' names.
    pub payees: Vec<String>,
    /// The amount and asset, formatted for display.
    pub amount: String,
    /// The receiving address.
    pub address: Address,
    /// The address's network.
    pub network: Network,
    /// Whether the payment was approved, or `None` if there is no response yet.
    pub response: Option<bool>,
}

fn refuse<T>(reason: impl Into<String>) -> Result<T, StoreError> {
    Err(StoreError::Refused(reason.into()))
}

impl Payee {
    /// Validates a request, whose address must be in its canonical form. For the client's own
    /// address, the person defaults to the client's stored identity.
    pub fn from_request(
        request: PayeeRequest,
        private_store: &Store,
        client: ClientId,
    ) -> Result<Self, StoreError> {
        let PayeeRequest { network, address, person, own, travel_address, contact } = request;
        let holder = match (own, travel_address, contact) {
            (true, None, None) => Holder::Client,
            (false, None, None) => Holder::Payee,
            (false, Some(to), None) => match to.parse::<TravelAddress>() {
                Ok(_) => Holder::Institution(to),
                Err(wrong) => return refuse(wrong.to_string()),
            },
            (false, None, Some(contact)) => Holder::Contact(contact),
            _ => return refuse("use only one of `own`, `travel_address` and `contact`"),
        };
        let person = match person {
            None if own => persons(private_store, client.into())?.0.into_iter().next(),
            named => named,
        };
        match person.filter(|person| !person.names.is_empty()) {
            Some(person) => Ok(Self { network, address, person, holder }),
            None if own => refuse("the client's identity isn't stored: store it first"),
            None => refuse("the payee needs a name"),
        }
    }
}

impl ComplianceStore {
    fn mailbox(&self, (client, network, address): ClientAddressRef<'_>) -> SubjectId {
        self.ids.payee(client, network, address)
    }

    fn add_about_payee(
        &self,
        client_address: ClientAddressRef<'_>,
        message: &Message,
    ) -> Result<Digest, StoreError> {
        let (client, ..) = client_address;
        self.add_message(client, self.mailbox(client_address), message)
    }

    /// Stores the beneficiary of an address that a client pays, and returns the record's
    /// commitment. It applies to all later transfers to that address.
    pub fn add_payee(&self, client: ClientId, payee: Payee) -> Result<Digest, StoreError> {
        let network = payee.network;
        let address = payee.address.clone();
        self.add_about_payee((client, network, &address), &Message::Payee(payee))
    }

    /// Returns the legal name of an address's beneficiary, if the client has declared one.
    pub(crate) fn payee_name(
        &self,
        client_address: ClientAddressRef<'_>,
    ) -> Result<Option<String>, StoreError> {
        let messages = self.messages_about(self.mailbox(client_address), None)?;
        Ok(payee(&messages).and_then(|(_, named)| named.person.names.first().cloned()))
    }

    /// Creates a challenge, and returns the message that the client must sign with the address's
    /// key within a day.
    pub fn challenge(&self, client_address: ClientAddressRef<'_>) -> Result<String, StoreError> {
        let nonce = Uuid::new_v4();
        let commitment = self.add_about_payee(client_address, &Message::Challenge { nonce })?;
        // The message uses the record's time, because `prove` rebuilds it from the record.
        let Some(record) = self.private.find(commitment)? else {
            return refuse("the client was erased");
        };
        let (client, network, address) = client_address;
        Ok(approval_message::ownership(client, network, address, record.head.at, nonce))
    }

    /// Verifies and stores a client's signature over the latest challenge. The running server
    /// submits the proof to the log within a minute.
    pub fn prove(
        &self,
        client_address: ClientAddressRef<'_>,
        signature: &str,
    ) -> Result<Digest, StoreError> {
        let earlier_messages = self.messages_about(self.mailbox(client_address), None)?;
        let newest = earlier_messages.iter().rev().find_map(|(_, at, message)| {
            let Message::Challenge { nonce } = message else { return None };
            Some((*at, *nonce))
        });
        let in_time =
            |(at, _): &(Timestamp, Uuid)| clock::now() < at.plus_seconds(CHALLENGE_VALID_S);
        let Some((at, nonce)) = newest.filter(in_time) else {
            return refuse(
                "this client and address have no challenge from the last 24 hours: ask for one, and sign \
                 that",
            );
        };
        let (client, network, address) = client_address;
        let text = approval_message::ownership(client, network, address, at, nonce);
        let signature = signature.trim();
        let checked = messages(network)
            .and_then(|form| form.check_message(network, address, &text, signature));
        if let Err(error) = checked {
            return refuse(format!(
                "the signature doesn't prove that {address} signed the text below: {error}. For a contract, \
                 or a wallet that can't sign it, make a test payment instead.\n\n{text}"
            ));
        }
        let signature = signature.to_owned();
        self.add_about_payee(
            client_address,
            &Message::Proven(AddressOwnershipProof::Message { at, nonce, signature }),
        )
    }

    /// Requests a test payment. Returns the amount that the client must pay from the address to one
    /// of their deposit addresses within an hour.
    pub fn test_payment(
        &self,
        client_address: ClientAddressRef<'_>,
        asset: Asset,
        decimals: u8,
    ) -> Result<Amount, StoreError> {
        let (_, network, address) = client_address;
        if !network.holds(asset) {
            return refuse(format!("{asset} isn't on {network}"));
        }
        let ten_to = |places: u8| 10_u128.saturating_pow(places.into());
        let min = min_payment(network, asset, address);
        let min = min.map_err(|error| StoreError::Refused(error.to_string()))?;
        // The base is 0.0001 of the asset, or more if the network requires it. The random digits
        // make an accidental match with another payment unlikely.
        let base = ten_to(decimals.saturating_sub(4)).max(min.units().saturating_mul(2));
        let random_digits = u128::from(OsRng.gen_range(1_u16..10_000));
        let random_units = random_digits.saturating_mul(ten_to(decimals.saturating_sub(8)));
        let amount = Amount::new(base.saturating_add(random_units));
        self.add_about_payee(client_address, &Message::TestPayment { asset, amount })?;
        Ok(amount)
    }

    /// Returns the travel address for one of the institution's addresses, creating its mailbox if
    /// necessary. The client gives it to the payer.
    pub fn travel_address(
        &self,
        (client, network, address): ClientAddressRef<'_>,
        host: &str,
    ) -> Result<TravelAddress, StoreError> {
        let mailbox = self.ids.payers(network, address);
        if about_address(&self.messages_about(mailbox, None)?).is_none() {
            let message = Message::OwnAddress { network, address: address.clone() };
            self.add_message(client, mailbox, &message)?;
        }
        Ok(TravelAddress { host: host.to_owned(), target: format!("/{mailbox}?t=i") })
    }

    /// Returns the counterparty VASPs' inquiries to which no response has been sent yet.
    pub fn inquiries(&self, log: &VerifiedLog) -> Result<Vec<Question>, StoreError> {
        let mut questions = Vec::new();
        for task in self.queue(TASKS).items()? {
            let Task::Inquiries(mailbox) = task else { continue };
            let messages = self.messages_about(mailbox, None)?;
            questions.extend(open_questions(mailbox, &messages, log));
        }
        Ok(questions)
    }

    /// Records a compliance officer's response to an inquiry, or a contact's response to ours.
    /// Fails if there already is one.
    pub fn respond(
        &self,
        mailbox: SubjectId,
        about: &str,
        approve: bool,
        reason: &str,
    ) -> Result<Digest, StoreError> {
        let messages = self.messages_about(mailbox, Some(about))?;
        if human_response(&messages, about).is_some() {
            return refuse("this question already has a response");
        }
        let Some(client) = self.private.client_of(mailbox)? else {
            return refuse("there is no such question");
        };
        let about = about.to_owned();
        let reason = reason.to_owned();
        self.add_message(client, mailbox, &Message::Responded { about, approve, reason })
    }

    /// Returns the question about a transfer for a contact at a VASP without TRP, or `None` if
    /// there is none.
    pub fn contact_question(
        &self,
        log: &VerifiedLog,
        mailbox: SubjectId,
        transfer: TransferId,
    ) -> Result<Option<Question>, StoreError> {
        let payment = log.read(|state| open_transfer(state, transfer));
        let Some((payment, decimals)) = payment else { return Ok(None) };
        let network = payment.network;
        let address = payment.address.clone();
        if self.mailbox((payment.client, network, &address)) != mailbox {
            return Ok(None);
        }
        let about = transfer.to_string();
        let messages = self.messages_about(mailbox, Some(&about))?;
        let Some((_, Payee { person, holder: Holder::Contact(_), .. })) = payee(&messages) else {
            return Ok(None);
        };
        let (payers, _) = persons(&self.private, payment.client.into())?;
        let amount = payment.amount.with_decimals(decimals);
        Ok(Some(Question {
            mailbox,
            response: human_response(&messages, &about).map(|(_, approve)| approve),
            about,
            institution: None,
            tls_key: None,
            payers: payers.into_iter().flat_map(|person| person.names).collect(),
            payees: person.names,
            amount: format!("{amount} {}", payment.asset.symbol()),
            address,
            network,
        }))
    }

    /// Returns the console path at which a transfer's contact can respond.
    pub fn link(&self, log: &VerifiedLog, transfer: TransferId) -> Result<String, StoreError> {
        let Some((payment, _)) = log.read(|state| open_transfer(state, transfer)) else {
            return refuse("no transfer with this ID is awaiting compliance checks");
        };
        let mailbox = self.mailbox((payment.client, payment.network, &payment.address));
        match self.contact_question(log, mailbox, transfer)? {
            Some(_) => Ok(format!("/ask/{mailbox}/{transfer}")),
            None => {
                refuse("the payee at that address isn't at an institution that responds by a link")
            }
        }
    }
}

fn open_questions(
    mailbox: SubjectId,
    messages: &[StoredMessage],
    log: &VerifiedLog,
) -> Vec<Question> {
    let Some((network, address)) = about_address(messages) else { return Vec::new() };
    let question = |ReceivedInquiry { record, tls_key, inquiry, identities, .. }| {
        let about = record.to_string();
        if sent_messages(messages, &about).next().is_some() {
            return None;
        }
        let names_of =
            |persons: Vec<Person>| persons.into_iter().flat_map(|person| person.names).collect();
        let (institution, unit) = log.read(|state| {
            let counterparty = state.counterparties.by_tls_key(&tls_key, clock::now());
            counterparty.map(|known| (known.name.clone(), known.amounts)).unzip()
        });
        Some(Question {
            mailbox,
            response: human_response(messages, &about).map(|(_, approve)| approve),
            about,
            institution,
            tls_key: Some(tls_key),
            payers: names_of(identities.originators),
            payees: names_of(identities.beneficiaries),
            amount: stated_amount(&inquiry, network, unit),
            address: address.clone(),
            network,
        })
    };
    inquiries(messages).into_iter().filter_map(question).collect()
}

/// Formats an inquiry's amount, such as `0.5 BTC`, or as it was stated if the asset isn't the native one.
fn stated_amount(inquiry: &Inquiry, network: Network, unit: Option<TrpAmountUnit>) -> String {
    let (native, decimals) = (network.native_asset(), network.decimals());
    let amount = unit.filter(|_| is_asset(&inquiry.asset, native, &[].into()));
    if let Some(amount) = amount.and_then(|unit| read_amount(&inquiry.amount, decimals, unit)) {
        return format!("{} {}", amount.with_decimals(decimals), native.symbol());
    }
    let unit = unit.map_or("unknown", TrpAmountUnit::name);
    format!("{} ({unit} units) of {}", inquiry.amount, without_punctuation(&inquiry.asset))
}

/// Formats an asset's JSON for display, without quotation marks and braces.
fn without_punctuation(asset: &Value) -> String {
    let fields = asset.as_object().into_iter().flatten();
    let fields =
        fields.map(|(name, value)| format!("{name} {}", value.to_string().trim_matches('"')));
    fields.collect::<Vec<_>>().join(", ")
}

/// Returns a transfer that compliance can still stop, and its asset's decimals.
pub(super) fn open_transfer(state: &State, id: TransferId) -> Option<(Payment, u8)> {
    state.transfers.get(&id).filter(|transfer| is_open(transfer))?;
    let payment = Payment::from_state(state, &ScreeningSubject::Transfer(id))?;
    let decimals = state.tokens().decimals(payment.asset)?;
    Some((payment, decimals))
}
