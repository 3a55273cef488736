//! IVMS 101, the interVASP Messaging Standard for originator and beneficiary data. Both the 2020
//! and 2023 editions can be read and written.

mod reader;

pub(crate) use reader::{envelope, read};

use crate::private::Person;
use any_ascii::any_ascii;
use serde_json::{Value, json};
use strongroom_domain::{
    SubjectId, Timestamp,
    counterparties::{Counterparty, Ivms101Version, is_country, is_lei},
    policy::Label,
};

/// The originator or beneficiary of a payment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PaymentParty {
    pub person: Person,
    /// The client's ID at the institution that sends the message.
    pub client: Option<SubjectId>,
    /// The address or account.
    pub account: Option<String>,
}

/// The identity under which an institution sends Travel Rule messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Institution {
    /// Its registered legal name.
    pub name: Label,
    /// Its Legal Entity Identifier (ISO 17442).
    pub lei: Label,
    /// Its country of registration, as an ISO 3166-1 alpha-2 code.
    pub country: Label,
}

impl From<&Counterparty> for Institution {
    fn from(Counterparty { name, lei, country, .. }: &Counterparty) -> Self {
        Self { name: name.clone(), lei: lei.clone(), country: country.clone() }
    }
}

/// The originators and beneficiaries in a message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Identities {
    pub originators: Vec<Person>,
    pub beneficiaries: Vec<Person>,
}

/// Why a payload violates IVMS 101. The message never quotes personal data.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("IVMS 101: {0}")]
pub struct Ivms101Error(pub String);

fn broken<T>(reason: impl Into<String>) -> Result<T, Ivms101Error> {
    Err(Ivms101Error(reason.into()))
}

/// The limits of IVMS 101 for names and postal addresses.
const MAX_NAME_CHARS: usize = 100;
const MAX_LINE_CHARS: usize = 70;
const MAX_TOWN_CHARS: usize = 35;
const MAX_ADDRESS_LINES: usize = 7;

/// Transliterates a string to Latin script, as the standard requires. The error doesn't quote the
/// string, because it is logged.
fn latin(text: &str, longest: usize) -> Result<String, Ivms101Error> {
    let latin = any_ascii(text).trim().to_owned();
    if (1..=longest).contains(&latin.chars().count()) {
        Ok(latin)
    } else {
        broken(format!(
            "a name or a line of an address must have 1 to {longest} Latin letters, and one has {}",
            latin.chars().count()
        ))
    }
}

/// Splits `Family, Others` into the family name and the other names. A name without a comma can't
/// be split.
fn split_name(name: &str) -> (&str, Option<&str>) {
    match name.split_once(',') {
        Some((family, others)) => (family.trim(), Some(others.trim())),
        None => (name, None),
    }
}

/// Encodes a natural person's names. `kind` is the JSON key for a name's type.
fn natural_names_json(names: &[String], kind: &str) -> Result<Value, Ivms101Error> {
    let mut latin_names = Vec::new();
    let mut local = Vec::new();
    for (number, name) in names.iter().enumerate() {
        let (family, others) = split_name(name);
        // The first is the legal name.
        let code = if number == 0 { "LEGL" } else { "ALIA" };
        latin_names.push(json!({
            "primaryIdentifier": latin(family, MAX_NAME_CHARS)?,
            kind: code,
            "secondaryIdentifier": others.map(|others| latin(others, MAX_NAME_CHARS)).transpose()?,
        }));
        if !name.is_ascii() {
            local.push(json!({
                "primaryIdentifier": family, "nameIdentifierType": code, "secondaryIdentifier": others,
            }));
        }
    }
    if latin_names.is_empty() {
        return broken("a person needs a legal name");
    }
    let local = (!local.is_empty()).then_some(local);
    Ok(json!({ "nameIdentifier": latin_names, "localNameIdentifier": local }))
}

fn legal_names_json(names: &[String]) -> Result<Value, Ivms101Error> {
    let mut identifiers = Vec::new();
    for (number, name) in names.iter().enumerate() {
        let code = if number == 0 { "LEGL" } else { "TRAD" };
        let name = latin(name, MAX_NAME_CHARS)?;
        identifiers.push(json!({ "legalPersonName": name, "legalPersonNameIdentifierType": code }));
    }
    if identifiers.is_empty() {
        return broken("a company needs a legal name");
    }
    Ok(json!({ "nameIdentifier": identifiers }))
}

/// Removes all `null` fields, because the standard omits unknown values.
fn remove_nulls(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, field| !field.is_null());
        fields.values_mut().for_each(remove_nulls);
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(remove_nulls);
    }
}

/// Encodes a postal address, whose last line is the town.
fn postal_address(lines: &[String], country: &str) -> Result<Value, Ivms101Error> {
    let Some((town, rest)) = lines.split_last() else { return broken("the address is empty") };
    let rest = if rest.is_empty() { lines } else { rest };
    if rest.len() > MAX_ADDRESS_LINES {
        return broken(format!(
            "a postal address can have at most {MAX_ADDRESS_LINES} lines before its town"
        ));
    }
    let rest =
        rest.iter().map(|line| latin(line, MAX_LINE_CHARS)).collect::<Result<Vec<_>, _>>()?;
    let town = latin(town, MAX_TOWN_CHARS)?;
    Ok(json!({
        "addressType": "GEOG", "addressLine": rest, "townName": town, "country": country,
    }))
}

fn party_json(party: &PaymentParty, form: Ivms101Version) -> Result<Value, Ivms101Error> {
    let Person { names, is_company, lives_at, country, .. } = &party.person;
    if country.as_ref().is_some_and(|country| !is_country(country)) {
        return broken("a country code must be two capital letters");
    }
    let kind = match form {
        Ivms101Version::Of2020 => "nameIdentifierType",
        Ivms101Version::Of2023 => "naturalPersonNameIdentifierType",
    };
    let names =
        if *is_company { legal_names_json(names)? } else { natural_names_json(names, kind)? };
    // `XX` stands for an unknown country.
    let address = (!lives_at.is_empty())
        .then(|| postal_address(lives_at, country.as_deref().unwrap_or("XX")));
    let person_field = if *is_company { "legalPerson" } else { "naturalPerson" };
    let country_field = if *is_company { "countryOfRegistration" } else { "countryOfResidence" };
    let account = party.account.as_ref().filter(|_| form == Ivms101Version::Of2023);
    Ok(json!({
        person_field: {
            "name": names,
            "geographicAddress": address.transpose()?.map(|address| [address]),
            "customerIdentification": party.client,
            country_field: country,
        },
        "accountNumber": account.map(|account| [account]),
    }))
}

fn institution_json(institution: &Institution) -> Result<Value, Ivms101Error> {
    if !is_lei(&institution.lei.to_string()) {
        return broken("the institution's LEI is invalid");
    }
    let person = json!({ "legalPerson": {
        "name": legal_names_json(&[institution.name.to_string()])?,
        "nationalIdentification": { "nationalIdentifier": institution.lei, "nationalIdentifierType": "LEIX" },
        "countryOfRegistration": institution.country,
    }});
    Ok(person)
}

/// Encodes the originator, the beneficiary and their VASPs. Fails if the payload would violate the standard, for
/// example if the originator has neither a postal address nor a client ID (C1, C4).
pub(crate) fn write(
    originator: &PaymentParty,
    beneficiary: &PaymentParty,
    [sender, recipient]: [&Institution; 2],
    form: Ivms101Version,
) -> Result<Value, Ivms101Error> {
    if originator.client.is_none() && originator.person.lives_at.is_empty() {
        return broken("the originator needs a client id or a postal address");
    }
    let originator_json = party_json(originator, form)?;
    let beneficiary_json = party_json(beneficiary, form)?;
    let sender = json!({ "originatingVASP": institution_json(sender)? });
    let recipient = json!({ "beneficiaryVASP": institution_json(recipient)? });
    let mut message = match form {
        Ivms101Version::Of2020 => json!({
            "originator": { "originatorPersons": [originator_json], "accountNumber": originator.account.as_slice() },
            "beneficiary": { "beneficiaryPersons": [beneficiary_json], "accountNumber": beneficiary.account.as_slice() },
            "originatingVASP": sender,
            "beneficiaryVASP": recipient,
        }),
        Ivms101Version::Of2023 => json!({
            "originator": { "originatorPerson": [originator_json] },
            "beneficiary": { "beneficiaryPerson": [beneficiary_json] },
            "originatingVASP": sender,
            "beneficiaryVASP": recipient,
            "payloadMetadata": { "payloadVersion": "101.2023" },
        }),
    };
    remove_nulls(&mut message);
    Ok(message)
}

/// Returns the time `days` business days later, skipping Saturdays and Sundays.
pub(crate) fn working_days_after(time: Timestamp, days: u8) -> Timestamp {
    const DAY_US: u64 = 86_400_000_000;
    let mut end = time.micros();
    let mut days_left = days;
    while days_left > 0 {
        end = end.saturating_add(DAY_US);
        // The first day of 1970 was a Thursday.
        let is_weekend = matches!((end / DAY_US).saturating_add(4) % 7, 0 | 6);
        days_left = days_left.saturating_sub(u8::from(!is_weekend));
    }
    Timestamp::from_micros(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn label(text: &str) -> Label {
        text.to_owned().try_into().unwrap()
    }

    fn party(names: &[&str], is_company: bool) -> PaymentParty {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        let lives_at = vec!["24 Potential Street".to_owned(), "Wien".to_owned()];
        let country = Some("AT".to_owned());
        let person = Person { names, country, is_company, lives_at, ..Person::default() };
        let client = Some(SubjectId(uuid::Uuid::from_u128(5)));
        PaymentParty { person, client, account: Some("rltc1q".to_owned()) }
    }

    fn us() -> Institution {
        let name = label("Example Bank AG");
        let lei = label("529900T8BM49AURSDO55");
        Institution { name, lei, country: label("AT") }
    }

    #[test]
    fn what_was_written_in_either_form_can_be_read() {
        for form in [Ivms101Version::Of2020, Ivms101Version::Of2023] {
            let payer = party(&["Müller, Änne", "Anni"], false);
            let written =
                write(&payer, &party(&["吴 Trading"], true), [&us(), &us()], form).unwrap();
            let read = read(&written).unwrap();
            assert_eq!(read.originators[0].names, ["Muller, Anne", "Anni", "Müller, Änne"]);
            assert_eq!(read.originators[0].country.as_deref(), Some("AT"));
            assert!(read.beneficiaries[0].is_company, "{written}");
        }
    }

    /// Other implementations omit addresses, and sometimes a first name.
    #[test]
    fn messages_of_others_are_read() {
        let text = r#"{"originator":{"originatorPersons":[{"naturalPerson":{"name":{"nameIdentifier":[
            {"primaryIdentifier":"Lind","secondaryIdentifier":"Tobias","nameIdentifierType":"LEGL"}]},
            "dateAndPlaceOfBirth":{"dateOfBirth":"1992-03-17","placeOfBirth":"Uppsala"}}}]},
            "beneficiary":{"beneficiaryPersons":[{"naturalPerson":{"name":{"nameIdentifier":[
            {"primaryIdentifier":"Okonkwo","nameIdentifierType":"LEGL"}]}}}]}}"#;
        let read = read(&serde_json::from_str(text).unwrap()).unwrap();
        assert_eq!(
            (read.originators[0].names[0].as_str(), read.originators[0].born),
            ("Lind, Tobias", Some(1992))
        );
        assert_eq!(read.beneficiaries[0].names, ["Okonkwo"]);
    }

    #[test]
    fn nothing_is_written_that_breaks_the_standard() {
        let right = party(&["Smith, Alice"], false);
        let form = Ivms101Version::Of2023;
        let nameless = party(&[], false);
        let unreachable = PaymentParty {
            client: None,
            person: Person { lives_at: Vec::new(), ..right.person.clone() },
            ..right.clone()
        };
        let long = party(&["x".repeat(101).as_str()], false);
        for wrong in [&nameless, &unreachable, &long] {
            let refused = write(wrong, &right, [&us(), &us()], form).unwrap_err().to_string();
            assert!(!refused.contains("xx"), "errors are logged: {refused}");
        }
        let other = Institution { lei: label("529900T8BM49AURSDO56"), ..us() };
        assert!(write(&right, &right, [&other, &us()], form).is_err());
        for wrong in ["{}", r#"{"originator":{}}"#, "[]", "null"] {
            assert!(read(&serde_json::from_str(wrong).unwrap()).is_err(), "{wrong}");
        }
    }

    #[test]
    fn weekends_are_no_working_days() {
        // A Friday.
        let friday: Timestamp = "2026-12-18T15:00:00.000000Z".parse().unwrap();
        assert_eq!(working_days_after(friday, 1).to_string(), "2026-12-21T15:00:00.000000Z");
        assert_eq!(working_days_after(friday, 3).to_string(), "2026-12-23T15:00:00.000000Z");
    }
}
