//! Page elements. Tests click and type into them, but never modify them with a script.

use serde_json::{Value, json};

use super::Browser;

/// The JSON key of an element reference (W3C WebDriver §12).
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// A reference to an element, which goes stale if the page removes the element.
pub struct Element<'a> {
    browser: &'a Browser,
    path: String,
}

impl<'a> Element<'a> {
    pub(super) fn new(browser: &'a Browser, reference: &Value) -> Self {
        let id = reference[ELEMENT].as_str().expect("an element");
        Self { browser, path: format!("/element/{id}") }
    }

    /// Returns whether the element still exists, is displayed and has a nonzero width.
    pub fn is_shown(&self) -> bool {
        let rect = self.try_get("rect");
        let wide = rect.is_some_and(|rect| rect["width"].as_f64().unwrap_or_default() > 0.0);
        wide && self.try_get("displayed").is_some_and(|shown| shown == true)
    }

    fn try_get(&self, what: &str) -> Option<Value> {
        // The page may have changed, so that the element no longer exists.
        self.browser.try_get(&format!("{}/{what}", self.path)).ok()
    }

    pub(super) fn try_text(&self) -> Option<String> {
        self.try_get("text")?.as_str().map(str::to_owned)
    }

    /// Returns the visible text. Panics if the element no longer exists.
    pub fn text(&self) -> String {
        self.try_text().expect("a text")
    }

    /// Returns an attribute's value, or `None` if the attribute or the element doesn't exist.
    pub fn attribute(&self, name: &str) -> Option<String> {
        self.try_get(&format!("attribute/{name}"))?.as_str().map(str::to_owned)
    }

    /// Scrolls the element into view and clicks it. Panics if the element no longer exists.
    pub fn click(&self) {
        assert!(self.try_click(), "the page has replaced the element to click");
    }

    /// Like [`Self::click`], but returns `false` without clicking if the element no longer exists.
    pub(super) fn try_click(&self) -> bool {
        // Unlike a user, drivers don't scroll to an element hidden behind the phone layout's bottom
        // bar.
        let script = "arguments[0].scrollIntoView({ block: 'center' })";
        let element = json!({ ELEMENT: self.path.trim_start_matches("/element/") });
        let scroll = json!({ "script": script, "args": [element] });
        let is_clicked = self.try_post("/execute/sync", &scroll)
            && self.try_post(&format!("{}/click", self.path), &json!({}));
        if is_clicked {
            self.browser.count_click();
        }
        is_clicked
    }

    /// Replaces the element's text. Returns `false` if the element no longer exists.
    pub(super) fn try_fill(&self, text: &str) -> bool {
        self.try_post(&format!("{}/clear", self.path), &json!({}))
            && self.try_post(&format!("{}/value", self.path), &json!({"text": text}))
    }

    /// Returns `false` if the element no longer exists, and panics on any other error.
    fn try_post(&self, path: &str, body: &Value) -> bool {
        match self.browser.try_post(path, body) {
            Ok(_) => true,
            Err(error) if error.to_string().contains("stale element reference") => false,
            Err(error) => panic!("the browser: {error}"),
        }
    }

    /// Types into the element, without clearing it first.
    pub fn write(&self, text: &str) {
        self.browser.post(&format!("{}/value", self.path), &json!({"text": text}));
    }
}
