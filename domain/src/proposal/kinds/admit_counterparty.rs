//! Admits another institution, with which the compliance server then exchanges travel-rule messages.

use super::prelude::*;
use crate::counterparties::{Admitted, Counterparty};

impl Question for Counterparty {
    fn carry_out(&self, state: &State, approved: &ApprovedProposal<'_>) -> Decided {
        let admit = Admitted { counterparty: self.clone(), proposal: approved.id };
        ask(Stream::Counterparties, &state.counterparties, admit)
    }

    fn text(&self, _: &State, _: Names<'_>) -> String {
        let Self { lei, name, country, host, tls_key, form, review_by } = self;
        format!(
            "ADMIT         another institution, which then gets names of clients who pay its clients\n\
             Institution:  {name}\nLEI:          {lei}\nCountry:      {country}\nHost:         {host}\n\
             TLS key:      SHA-256 {tls_key}\nReads:        IVMS 101 of {}\nReview by:    {review_by}\n\
             CHECK FIRST:  with the institution, that host and TLS key are its own\n",
            form.name(),
        )
    }
}
