//! The registry of counterparty VASPs (virtual asset service providers) with which we exchange
//! Travel Rule messages.
//!
//! The Travel Rule requires both institutions to know a transfer's originator and beneficiary
//! before it is made. Compliance officers admit each counterparty through a proposal, and must
//! review it periodically. The compliance server looks counterparties up by TLS key or by host.

use crate::aggregates::{Aggregate, Corrupt, events};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{
    Digest, ErrorCode, Label, ProposalId, Refusal, Timestamp, named_enum, reasons,
};

events! {
    CounterpartyEvent:

    /// Compliance officers admitted a counterparty, or reviewed it.
    pub struct Admitted = "counterparty.admitted" {
        /// The counterparty's details, which replace any earlier ones with the same LEI.
        pub counterparty: Counterparty,
        /// The proposal that the officers approved.
        pub proposal: ProposalId,
    }
}

/// Another institution that holds assets for its clients, and with which we exchange Travel Rule
/// messages.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counterparty {
    /// Its Legal Entity Identifier (ISO 17442).
    pub lei: Label,
    /// Its legal name, as in the commercial register.
    pub name: Label,
    /// Its country of registration, as two capital letters (ISO 3166-1).
    pub country: Label,
    /// The host that receives its messages, with a port unless that is 443.
    pub host: Label,
    /// The SHA-256 of its TLS certificate's `SubjectPublicKeyInfo`. We pin the key because the
    /// protocol specifies no certificate authority.
    pub tls_key: Digest,
    /// The version of the Travel Rule Protocol that it accepts.
    pub protocol: TrpVersion,
    /// The version of IVMS 101 that it accepts.
    pub form: Ivms101Version,
    /// The unit of the amounts in its messages and in ours to it.
    pub amounts: TrpAmountUnit,
    /// The deadline for the next review. From then on, no messages are exchanged.
    pub review_by: Timestamp,
}

named_enum! {
    /// A version of the Travel Rule Protocol (TRP). Implementations reject any but their own.
    pub enum TrpVersion {
        /// What TRISA's library and TRISA Envoy accept.
        V3_1 = "3.1.0",
        /// The current version.
        V3_2 = "3.2.1",
    }
}

named_enum! {
    /// The unit of an amount in a Travel Rule message. Implementations differ, and a message doesn't
    /// state it.
    pub enum TrpAmountUnit {
        /// The asset's smallest unit, such as the satoshi.
        Base = "base",
        /// Whole units, such as BTC. TRISA uses these.
        Whole = "whole",
    }
}

named_enum! {
    /// A version of IVMS 101, the data format for originators and beneficiaries.
    pub enum Ivms101Version {
        /// The original version, from 2020.
        Of2020 = "2020",
        /// The 2023 revision.
        Of2023 = "2023",
    }
}

/// The aggregate of all counterparties that were ever admitted.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Counterparties {
    /// The counterparties by LEI.
    known: BTreeMap<Label, Counterparty>,
    /// The LEI for each TLS key.
    by_key: BTreeMap<Digest, Label>,
    /// The LEI for each host.
    by_host: BTreeMap<Label, Label>,
}

/// Returns whether `text` is a 20-character LEI with valid check digits (ISO 7064, MOD 97-10).
pub fn is_lei(text: &str) -> bool {
    // Letters stand for 10 to 35, so each takes two decimal digits.
    let value_of = |c: char| c.to_digit(36).filter(|_| !c.is_ascii_lowercase());
    let remainder = text.chars().try_fold(0_u32, |remainder, c| {
        let value = value_of(c)?;
        let places = if value < 10 { 10 } else { 100 };
        Some(remainder.saturating_mul(places).saturating_add(value) % 97)
    });
    text.len() == 20 && remainder == Some(1)
}

/// Returns whether `text` has the form of a country code, such as `AT`. Doesn't check that the
/// country exists.
pub fn is_country(text: &str) -> bool {
    text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_uppercase())
}

impl Counterparty {
    fn check(&self) -> Result<(), Refusal> {
        let is_allowed =
            |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-:".contains(c);
        if !is_lei(&self.lei.to_string()) {
            return ErrorCode::CounterpartyInvalid.refuse(reasons::counterparty_lei_invalid());
        }
        if !is_country(&self.country.to_string()) {
            return ErrorCode::CounterpartyInvalid.refuse(reasons::counterparty_country_invalid());
        }
        if !self.host.to_string().chars().all(is_allowed) {
            return ErrorCode::CounterpartyInvalid.refuse(reasons::counterparty_host_invalid());
        }
        Ok(())
    }
}

impl Counterparties {
    /// Refuses malformed data, and a TLS key or host that belongs to another counterparty.
    pub(crate) fn check(&self, new: &Counterparty) -> Result<(), Refusal> {
        new.check()?;
        let owners = [self.by_key.get(&new.tls_key), self.by_host.get(&new.host)];
        if owners.into_iter().flatten().any(|owner| *owner != new.lei) {
            return ErrorCode::CounterpartyInvalid
                .refuse(reasons::counterparty_key_or_host_taken());
        }
        Ok(())
    }

    /// Returns the counterparty with this LEI, even if its review is overdue.
    pub fn get(&self, lei: &Label) -> Option<&Counterparty> {
        self.known.get(lei)
    }

    /// Returns the counterparty with this TLS key, unless its review is overdue.
    pub fn by_tls_key(&self, tls_key: &Digest, now: Timestamp) -> Option<&Counterparty> {
        self.get(self.by_key.get(tls_key)?).filter(|counterparty| now < counterparty.review_by)
    }

    /// Returns the counterparty at this host, unless its review is overdue.
    pub fn at_host(&self, host: &Label, now: Timestamp) -> Option<&Counterparty> {
        self.get(self.by_host.get(host)?).filter(|counterparty| now < counterparty.review_by)
    }
}

impl Aggregate for Counterparties {
    const KIND: &'static str = "counterparties";
    /// Records a counterparty that compliance officers have approved.
    type Command = Admitted;
    type Event = CounterpartyEvent;

    fn decide(&self, admitted: Admitted) -> Result<Vec<CounterpartyEvent>, Refusal> {
        self.check(&admitted.counterparty)?;
        Ok(vec![admitted.into()])
    }

    fn evolve(
        &mut self,
        CounterpartyEvent::Admitted(admitted): &CounterpartyEvent,
        _: Timestamp,
    ) -> Result<(), Corrupt> {
        let new = admitted.counterparty.clone();
        if let Some(before) = self.known.get(&new.lei) {
            self.by_key.remove(&before.tls_key);
            self.by_host.remove(&before.host);
        }
        self.by_key.insert(new.tls_key, new.lei.clone());
        self.by_host.insert(new.host.clone(), new.lei.clone());
        self.known.insert(new.lei.clone(), new);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::is_lei;

    /// The valid LEIs are the Bundesbank's and one from the examples of the Travel Rule Protocol
    /// (TRP).
    #[test]
    fn an_lei_has_right_check_digits() {
        for right in ["529900SEOICVR2VM6Y05", "506700T7Z685VUOZL877"] {
            assert!(is_lei(right), "{right}");
        }
        for wrong in ["", "529900SEOICVR2VM6Y50", "529900seoicvr2vm6y05", "506700T7Z685VUOZL87"] {
            assert!(!is_lei(wrong), "{wrong}");
        }
    }
}
