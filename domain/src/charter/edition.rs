//! Editions of the log. Each entry must be decided for ever as it was when it was written. So a release with another
//! rule or form uses it only after a quorum has approved the next edition. Release N.0 is the first that knows
//! edition N. docs/develop/editions.md says how to add one.

use super::{CharterEvent, CharterInForce, PeopleChange};
use crate::{Event, Refusal, Rule, Stream};

/// The newest edition that this program knows, with which it also founds new logs. It knows all earlier ones.
pub const NEWEST_EDITION: u32 = 2;

/// An edition whose rules this program doesn't have.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "edition {0} of the log needs release {0}.0 or newer, and this program knows only editions up to {NEWEST_EDITION}"
)]
pub struct UnknownEdition(pub u32);

impl From<UnknownEdition> for Refusal {
    fn from(error: UnknownEdition) -> Self {
        Self::new(Rule::Edition, error.to_string())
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
    if let Event::Charter(CharterEvent::Founded(founded)) = event {
        Some(founded.charter.edition)
    } else if let Event::Charter(CharterEvent::PeopleChanged(changed)) = event
        && let PeopleChange::ChangeEdition { edition } = changed.change
    {
        Some(edition)
    } else {
        None
    }
}

impl CharterInForce {
    pub fn check_calls_edition(&self) -> Result<(), Refusal> {
        if self.edition >= 2 {
            return Ok(());
        }
        Rule::Edition
            .refuse("calls of contracts need edition 2 of the log: propose that edition first")
    }

    /// Editions only go up, so that nobody can bring back a rule that had a fault.
    pub(super) fn change_edition(&mut self, edition: u32) -> Result<(), Refusal> {
        if edition <= self.edition {
            let reason = format!("the log has edition {}, so name a later one", self.edition);
            return Err(Refusal::new(Rule::Edition, reason));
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
        assert_eq!(env!("CARGO_PKG_VERSION_MAJOR"), NEWEST_EDITION.to_string());
    }
}
