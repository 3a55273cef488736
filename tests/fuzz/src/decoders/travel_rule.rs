//! Fuzz harness for what counterparty VASPs send: Travel Rule Protocol messages with their IVMS 101
//! payloads, and travel addresses.
//!
//! The decoders are included by path, because their crate links the API and the console.

#![allow(dead_code, reason = "the included files also have code for sending")]

#[path = "../../../../services/compliance/src/travel/address.rs"]
mod address;
#[path = "../../../../services/compliance/src/travel/ivms101/mod.rs"]
mod ivms101;
#[path = "../../../../services/compliance/src/travel/trp.rs"]
mod trp;

use address::TravelAddress;
use strongroom_domain::{Amount, Network, counterparties::TrpAmountUnit};
use strongroom_sanctions::Name;
use trp::{Identifiers, Inquiry, TrpMessage};

/// Stands in for the compliance server's module of this name.
pub(crate) mod private {
    /// Has the fields of the API's type of this name.
    #[derive(Clone, Default, PartialEq, Eq, Debug)]
    pub(crate) struct Person {
        pub(crate) names: Vec<String>,
        pub(crate) born: Option<u16>,
        pub(crate) country: Option<String>,
        pub(crate) is_company: bool,
        pub(crate) lives_at: Vec<String>,
    }
}

/// The input is a message in JSON, or else the URL in a travel address.
pub(super) fn read(bytes: &[u8]) -> bool {
    let Ok(body) = serde_json::from_slice(bytes) else {
        return str::from_utf8(bytes).is_ok_and(travel_address);
    };
    let Some(message) = TrpMessage::read(&body) else { return false };
    assert_eq!(TrpMessage::read(&message.write()).as_ref(), Some(&message));
    let TrpMessage::Inquiry(Inquiry { asset, amount, identities, .. }) = message else {
        return true;
    };
    let _ = trp::is_asset(&asset, Network::BITCOIN.native_asset(), &Identifiers::new());
    // A message about 3 satoshis must not clear 3 BTC.
    let is = |unit| trp::is_amount(&amount, Amount::new(300_000_000), 8, unit);
    assert!(!(is(TrpAmountUnit::Base) && is(TrpAmountUnit::Whole)));
    let Ok(identities) = ivms101::read(&identities) else { return false };
    for persons in [identities.originators, identities.beneficiaries] {
        // A party without a name would escape screening.
        assert!(!persons.is_empty() && persons.iter().all(|person| !person.names.is_empty()));
        for name in persons.iter().flat_map(|person| &person.names) {
            let _ = Name::new(name);
        }
    }
    true
}

/// Encodes the URL first, so that it has a valid checksum.
fn travel_address(url: &str) -> bool {
    let _ = url.parse::<TravelAddress>();
    let encoded = TravelAddress { host: url.to_owned(), target: "?t=i".to_owned() }.to_string();
    let Ok(read) = encoded.parse::<TravelAddress>() else { return false };
    assert!(!read.host.contains(['/', '@', '?', '#', '\\']) && read.target.starts_with('/'));
    true
}
