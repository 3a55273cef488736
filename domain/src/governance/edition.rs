//! Protocol versions of the log, called editions.
//!
//! Signers and auditors re-run `decide` on every entry, so all of them must apply the same rules to it. A release with
//! new rules therefore uses them only after a quorum has approved the next edition. Edition 1 may still change in
//! place until release 1.0; after that, release N.0 introduces edition N. See `docs/develop/editions.md`.

use super::{ActiveGovernance, GovernanceEvent, PeopleChange};
use crate::{ErrorCode, Event, Refusal, Stream};

/// The newest edition that this program knows, with which it also initializes new logs. It knows all earlier ones.
pub const NEWEST_EDITION: u32 = 1;

/// An edition whose rules this program doesn't have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "edition {0} of the log needs release {0}.0 or newer, and this program knows only editions up to {NEWEST_EDITION}"
)]
pub struct UnknownEdition(pub u32);

impl From<UnknownEdition> for Refusal {
    fn from(error: UnknownEdition) -> Self {
        Self::new(ErrorCode::Edition, error.to_string())
    }
}

/// Fails if these events begin an edition that this program doesn't know. A proposal for one passes, so that older
/// programs can be installed again until the quorum has approved it.
pub(crate) fn check_edition_is_known(events: &[(Stream, Event)]) -> Result<(), UnknownEdition> {
    match events.iter().filter_map(|(_, event)| edition_begun_by(event)).max() {
        Some(edition) if edition > NEWEST_EDITION => Err(UnknownEdition(edition)),
        _ => Ok(()),
    }
}

fn edition_begun_by(event: &Event) -> Option<u32> {
    if let Event::Governance(GovernanceEvent::Initialized(initialized)) = event {
        Some(initialized.governance.edition)
    } else if let Event::Governance(GovernanceEvent::PeopleChanged(changed)) = event
        && let PeopleChange::ChangeEdition { edition } = changed.change
    {
        Some(edition)
    } else {
        None
    }
}

impl ActiveGovernance {
    /// Editions only go up, so that nobody can bring back a rule that had a fault.
    pub(super) fn change_edition(&mut self, edition: u32) -> Result<(), Refusal> {
        if edition <= self.edition {
            let reason = format!("the log has edition {}, so name a later one", self.edition);
            return Err(Refusal::new(ErrorCode::Edition, reason));
        }
        self.edition = edition;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_is_named_after_its_newest_edition() {
        // The 0.x versions lead up to 1.0, and share its edition.
        let major: u32 = env!("CARGO_PKG_VERSION_MAJOR").parse().unwrap();
        assert_eq!(major.max(1), NEWEST_EDITION);
    }
}
