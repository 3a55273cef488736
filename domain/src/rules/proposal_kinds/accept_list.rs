//! The `accept_list` proposal: compliance officers accept a sanctions list file that would
//! otherwise be rejected, because it is older than the last one or omits many of its entries.

use super::prelude::*;
use crate::aggregates::{
    approvals::proposal::AcceptList,
    compliance::sanctions_lists::{Accepted, Command},
};

impl ProposalAction for AcceptList {
    fn execute(&self, state: &State, approved: &ApprovedProposal) -> DecisionResult {
        let Self { list, sha256 } = self.clone();
        let accept = Command::Accept(Accepted { list, sha256, proposal: approved.id });
        decide_on(Stream::Lists, &state.lists, accept)
    }

    fn text(&self, state: &State, _: LabelResolver<'_>) -> Message {
        let last_read = state.lists.known().get(&self.list);
        let entries = last_read.map_or(0, |last_read| last_read.entries);
        let flaw =
            phrase!("that is older than the last file, or lacks many of its {} entries", entries);
        Message::default()
            .field("ACCEPT A LIST", flaw)
            .field("List:", &self.list)
            .field("File:", phrase!("SHA-256 {}", self.sha256))
            .field("CHECK FIRST:", "with its publisher, that it is complete")
    }
}
