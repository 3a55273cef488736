//! Key presses, which go to the focused element.

use serde_json::json;

use super::Browser;

/// More than any page has focusable elements.
const STOPS: usize = 80;

/// Keys that aren't letters. Their codes are in W3C WebDriver §17.4.2.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Key {
    /// Moves the focus to the next element.
    Tab,
    /// Activates the focused element.
    Enter,
    /// Activates the focused element, or toggles a checkbox.
    Space,
}

impl Key {
    const fn code(self) -> char {
        match self {
            Self::Tab => '\u{e004}',
            Self::Enter => '\u{e007}',
            Self::Space => ' ',
        }
    }
}

impl Browser {
    pub fn press(&self, key: Key) {
        self.type_text(&key.code().to_string());
    }

    /// Types into the focused element.
    pub fn type_text(&self, text: &str) {
        let strokes: Vec<_> = text
            .chars()
            .flat_map(|letter| {
                ["keyDown", "keyUp"].map(|kind| json!({"type": kind, "value": letter.to_string()}))
            })
            .collect();
        let actions = json!([{"type": "key", "id": "keyboard", "actions": strokes}]);
        self.post("/actions", &json!({ "actions": actions }));
    }

    /// Presses Tab until `selector` has the focus. Panics if it never gets it, or if an element on
    /// the way doesn't show its focus.
    pub fn tab_to(&self, selector: &str) {
        for _ in 0..STOPS {
            // A page shows no focus until its window has it, which on a busy machine takes a moment.
            let has_focus = self.await_that("the focused element shows its focus", || {
                let focus = self.look(&format!(
                    "const at = document.activeElement, style = getComputedStyle(at);
                     return [at.matches({selector:?}), at === document.body
                         || (style.outlineStyle !== 'none' && parseFloat(style.outlineWidth) >= 2)];"
                ));
                (focus[1] == true).then(|| focus[0] == true)
            });
            if has_focus {
                return;
            }
            self.press(Key::Tab);
        }
        panic!("the keyboard does not come to {selector} at {}", self.url());
    }
}
