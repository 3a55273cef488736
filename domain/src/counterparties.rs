//! Counterparty VASPs with which this one exchanges messages. The *travel rule* requires that before
//! a payment both institutions know who pays and who is paid. Compliance officers admit each
//! institution.

use crate::{
    Aggregate, Corrupt, Digest, ErrorCode, ProposalId, Refusal, Timestamp, event::events,
    policy::Label, text::named_enum,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

events! {
    CounterpartyEvent:

    /// Compliance officers admitted an institution, or reviewed it.
    pub struct Admitted = "counterparty.admitted" {
        pub counterparty: Counterparty,
        pub proposal: ProposalId,
    }
}

/// An institution that holds other people's assets.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Counterparty {
    /// Its Legal Entity Identifier (ISO 17442).
    pub lei: Label,
    /// As in its commercial register.
    pub name: Label,
    /// Where it is registered: two capital letters (ISO 3166-1).
    pub country: Label,
    /// Where it takes messages: a host, and a port if that isn't 443.
    pub host: Label,
    /// SHA-256 of the public key in its TLS certificate (`SubjectPublicKeyInfo`), because the protocol names no
    /// certificate authority.
    pub tls_key: Digest,
    pub form: Ivms101Version,
    /// From then on no messages are exchanged.
    pub review_by: Timestamp,
}

named_enum! {
    /// The version of IVMS 101 that an institution reads. The data about payer and payee has this
    /// format.
    pub enum Ivms101Version {
        Of2020 = "2020",
        Of2023 = "2023",
    }
}

/// Every institution that was ever admitted.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Counterparties {
    /// By LEI.
    known: BTreeMap<Label, Counterparty>,
    /// The LEI of the institution that has each TLS key.
    by_key: BTreeMap<Digest, Label>,
    /// The LEI of the institution at each host.
    by_host: BTreeMap<Label, Label>,
}

/// Whether the check digits of an LEI are right (ISO 7064, MOD 97-10).
pub fn is_lei(text: &str) -> bool {
    // Letters stand for the numbers 10 to 35, so they take two places.
    let value_of = |c: char| c.to_digit(36).filter(|_| !c.is_ascii_lowercase());
    let remainder = text.chars().try_fold(0_u32, |remainder, c| {
        let value = value_of(c)?;
        let places = if value < 10 { 10 } else { 100 };
        Some(remainder.saturating_mul(places).saturating_add(value) % 97)
    });
    text.len() == 20 && remainder == Some(1)
}

/// Whether it has the form of a country's code, such as `AT`.
pub fn is_country(text: &str) -> bool {
    text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_uppercase())
}

impl Counterparty {
    fn check(&self) -> Result<(), Refusal> {
        let is_allowed =
            |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-:".contains(c);
        if !is_lei(&self.lei.to_string()) {
            return ErrorCode::CounterpartyInvalid.refuse(
                "its LEI has 20 letters and digits, of which the last two are check digits",
            );
        }
        if !is_country(&self.country.to_string()) {
            let reason = "its country has two capital letters, such as AT";
            return ErrorCode::CounterpartyInvalid.refuse(reason);
        }
        if !self.host.to_string().chars().all(is_allowed) {
            return ErrorCode::CounterpartyInvalid.refuse(
                "its host has no scheme and no path: write travel.bank.example or travel.bank.example:8443",
            );
        }
        Ok(())
    }
}

impl Counterparties {
    /// Refuses malformed data, and what belongs to another counterparty VASP.
    pub(crate) fn check(&self, new: &Counterparty) -> Result<(), Refusal> {
        new.check()?;
        let owners = [self.by_key.get(&new.tls_key), self.by_host.get(&new.host)];
        if owners.into_iter().flatten().any(|owner| *owner != new.lei) {
            let reason = "another counterparty VASP has this TLS key or host";
            return ErrorCode::CounterpartyInvalid.refuse(reason);
        }
        Ok(())
    }

    pub fn get(&self, lei: &Label) -> Option<&Counterparty> {
        self.known.get(lei)
    }

    /// The institution with this TLS key, if its review isn't overdue.
    pub fn by_tls_key(&self, tls_key: &Digest, now: Timestamp) -> Option<&Counterparty> {
        self.get(self.by_key.get(tls_key)?).filter(|counterparty| now < counterparty.review_by)
    }

    /// The institution that takes messages at this host, if its review isn't overdue.
    pub fn at_host(&self, host: &Label, now: Timestamp) -> Option<&Counterparty> {
        self.get(self.by_host.get(host)?).filter(|counterparty| now < counterparty.review_by)
    }
}

impl Aggregate for Counterparties {
    const KIND: &'static str = "counterparties";
    /// Records an institution. Compliance officers approved.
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

    /// The right ones are the Bundesbank's, and one of TRP's examples.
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
