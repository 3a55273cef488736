//! Key presses, which go to the focused element.

use serde_json::json;

use super::Browser;

/// An upper bound on the number of focusable elements on a page.
const STOPS: usize = 80;

/// A control key. The key codes are from W3C WebDriver §17.4.2.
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
    /// Presses and releases a key.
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

    /// Presses Tab until `selector` has the focus. Panics if it never does, or if an element on the
    /// way has no visible focus indicator.
    pub fn tab_to(&self, selector: &str) {
        let script = format!(
            "const element = document.activeElement, style = getComputedStyle(element);
             const hasOutline = style.outlineStyle !== 'none' && parseFloat(style.outlineWidth) >= 2;
             return {{isTarget: element.matches({selector:?}), inActiveWindow: document.hasFocus(),
                 isShown: element === document.body || hasOutline, html: element.outerHTML.slice(0, 120)}};"
        );
        for _ in 0..STOPS {
            // No element can show its focus before the window has it.
            let focus = self.await_that("the window has the focus", || {
                let focus = self.evaluate(&script);
                // After the page's last element, Firefox moves the focus to its toolbar.
                if focus["inActiveWindow"] == false {
                    self.focus_page();
                }
                (focus["isShown"] == true || focus["inActiveWindow"] == true).then_some(focus)
            });
            assert!(focus["isShown"] == true, "no visible focus on {}", focus["html"]);
            if focus["isTarget"] == true {
                return;
            }
            self.press(Key::Tab);
        }
        panic!("{selector} is unreachable by keyboard at {}", self.url());
    }
}
