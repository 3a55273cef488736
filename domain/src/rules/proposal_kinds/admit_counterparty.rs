//! The `admit_counterparty` proposal: compliance officers admit a counterparty VASP (virtual asset
//! service provider), with which the compliance server then exchanges Travel Rule messages.

use super::prelude::*;
use crate::aggregates::compliance::counterparties::{Admitted, Counterparty};

impl ProposalAction for Counterparty {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let admit = Admitted { counterparty: self.clone(), proposal: approved.id };
        decide_on(Stream::Counterparties, &state.counterparties, admit)
    }

    fn text(&self, _: &State, _: LabelResolver<'_>) -> Message {
        let Self { lei, name, country, host, tls_key, protocol, form, amounts, review_by } = self;
        Message::default()
            .field(
                "ADMIT",
                "a counterparty VASP, which will receive the names of our clients who pay its clients",
            )
            .field("Institution:", name)
            .field("LEI:", lei)
            .field("Country:", country)
            .field("Host:", host)
            .field("TLS key:", phrase!("SHA-256 {}", tls_key))
            .field("Reads:", phrase!("TRP {}, IVMS 101 of {}", protocol.name(), form.name()))
            .field("Amounts in:", phrase!("{} units", amounts.name()))
            .field("Review by:", Phrase::time(*review_by))
            .field("CHECK FIRST:", "with the institution, that host and TLS key are its own")
    }
}
