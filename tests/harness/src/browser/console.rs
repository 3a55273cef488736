//! Collects the errors and warnings in the browser's console. Reading them clears the browser's own
//! list, so they are accumulated here.

use std::cell::RefCell;

use super::{Browser, session::Engine};

/// The prefix of a warning that only Chromium logs.
const ONLY_IN_CHROMIUM: &str = "pubKeyCredParams is missing";

#[derive(Default)]
pub(super) struct Console {
    said: RefCell<Vec<String>>,
}

impl Console {
    /// Returns all errors and warnings so far, including violations of the content security policy.
    pub(super) fn read(&self, browser: &Browser) -> Vec<String> {
        let mut messages = self.said.borrow_mut();
        messages.extend(match &browser.engine {
            Engine::Chromium(chromium) => chromium.take_messages(),
            Engine::Firefox(firefox) => firefox.take_messages(),
        });
        messages.clone()
    }

    /// Panics if there is an unexpected message, or an expected one is missing.
    pub(super) fn judge(&self, browser: &Browser, expected: &[&str]) {
        let unexpected = browser.unexpected_messages(expected);
        assert!(unexpected.is_empty(), "unexpected console messages: {unexpected:#?}");
        let messages = self.read(browser);
        let is_firefox = matches!(browser.engine, Engine::Firefox(_));
        for part in
            expected.iter().filter(|part| !(is_firefox && part.starts_with(ONLY_IN_CHROMIUM)))
        {
            let came = messages.iter().any(|text| text.contains(part));
            assert!(came, "expected a console message with {part:?}: {messages:#?}");
        }
    }
}
