//! Performs tasks as a user does: by the visible text on the page, without selectors.
//!
//! Matching is case-insensitive. An exact match wins over a prefix match, and that over a substring
//! match. Ties go to the first match in `main`. While a modal dialog is open, only its elements
//! match.

use serde_json::json;

use super::{Browser, Element};

impl Browser {
    /// Clicks the link, button, summary or label with this text, once it is visible and enabled.
    pub fn click_on(&self, text: &str) {
        self.act_by_text(&["control", text], Element::try_click);
    }

    /// Like [`Self::click_on`], but only in a list item that contains the text `item`.
    pub fn click_in_item(&self, item: &str, text: &str) {
        self.act_by_text(&["control", text, item], Element::try_click);
    }

    /// Replaces the text of the field with this label. It counts as one click.
    pub fn fill(&self, label: &str, text: &str) {
        self.count_click();
        self.act_by_text(&["field", label], |field| field.try_fill(text));
    }

    /// Chooses an option of the `select` with this label. It counts as two clicks, because a user
    /// opens the list first.
    pub fn choose(&self, label: &str, option: &str) {
        self.count_click();
        self.act_by_text(&["option", label, option], Element::try_click);
    }

    /// Returns the number of clicks since the last call. Key presses and [`Self::goto`] don't
    /// count.
    pub fn take_clicks(&self) -> u32 {
        self.clicks.take()
    }

    pub(super) fn count_click(&self) {
        self.clicks.set(self.clicks.get() + 1);
    }

    /// Waits for an element, and acts on it. A live update can replace the element in between, so
    /// `act` returns whether it still existed. A user's moving pointer suspends these updates, but a
    /// driver's pointer moves only with a click.
    fn act_by_text<'a>(&'a self, arguments: &[&str], act: impl Fn(&Element<'a>) -> bool) {
        let request = json!({"script": include_str!("by_text.js"), "args": arguments});
        self.await_that(&format!("the page has the {arguments:?}"), || {
            // A script fails if the browser leaves the page meanwhile.
            let reference = self.try_post("/execute/sync", &request).ok()?;
            reference.is_object().then(|| Element::new(self, &reference)).filter(&act)
        });
    }
}
