//! A browser session. It waits for elements and text to appear, but never retries an action.

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Element, chromium::Chromium, console::Console, firefox::Firefox};

/// Long enough for a busy host. No test depends on its value.
pub(super) const TIMEOUT: Duration = Duration::from_mins(1);

/// How long a script may run before it counts as hung. On a busy machine, axe-core needs more than
/// a minute for the API reference.
pub(super) const SCRIPT_TIMEOUT: Duration = Duration::from_mins(5);

/// A viewport's size and color scheme.
#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// The width, in CSS pixels.
    pub width: u32,
    /// The height, in CSS pixels.
    pub height: u32,
    /// Sets `prefers-color-scheme: dark`.
    pub dark: bool,
}

impl Window {
    /// A desktop window in light mode.
    pub const DESKTOP: Self = Self { width: 1440, height: 900, dark: false };
    /// A small phone in dark mode.
    pub const PHONE: Self = Self { width: 360, height: 740, dark: true };
}

/// The browser engine, selected by `STRONGROOM_BROWSER`.
pub(super) enum Engine {
    Chromium(Box<Chromium>),
    Firefox(Box<Firefox>),
}

/// A headless browser. End a test with [`Browser::close`], which checks the browser's console for
/// unexpected messages.
pub struct Browser {
    pub(super) engine: Engine,
    pub(super) clicks: Cell<u32>,
    console: Console,
}

impl Browser {
    /// Opens a browser with a new profile.
    pub fn open(window: Window) -> Self {
        Self::start(window, None)
    }

    /// Opens a browser that sends all requests through the proxy on this loopback port.
    pub fn open_behind(window: Window, proxy: u16) -> Self {
        Self::start(window, Some(proxy))
    }

    fn start(window: Window, proxy: Option<u16>) -> Self {
        let engine = match std::env::var("STRONGROOM_BROWSER").as_deref().unwrap_or("chromium") {
            "chromium" => Engine::Chromium(Box::new(Chromium::start(proxy))),
            "firefox" => Engine::Firefox(Box::new(Firefox::start(proxy))),
            other => panic!("STRONGROOM_BROWSER is {other:?}: set it to chromium or firefox"),
        };
        let browser = Self { engine, clicks: Cell::new(0), console: Console::default() };
        browser.resize(window);
        browser
    }

    /// Sets the viewport's size and color scheme.
    pub fn resize(&self, window: Window) {
        match &self.engine {
            Engine::Chromium(chromium) => chromium.resize(window),
            Engine::Firefox(firefox) => firefox.resize(window),
        }
    }

    fn respond(
        &self,
        method: reqwest::Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        match &self.engine {
            Engine::Chromium(chromium) => chromium.respond(method, path, body),
            Engine::Firefox(firefox) => firefox.respond(&method, path, body),
        }
    }

    fn send(&self, method: reqwest::Method, path: &str, body: Option<&Value>) -> Value {
        self.respond(method, path, body).unwrap_or_else(|error| panic!("the browser: {error}"))
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> Value {
        self.send(reqwest::Method::POST, path, Some(body))
    }

    pub(super) fn try_post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        self.respond(reqwest::Method::POST, path, Some(body))
    }

    pub(super) fn get(&self, path: &str) -> Value {
        self.send(reqwest::Method::GET, path, None)
    }

    pub(super) fn try_get(&self, path: &str) -> anyhow::Result<Value> {
        self.respond(reqwest::Method::GET, path, None)
    }

    pub(super) fn delete(&self, path: &str) -> Value {
        self.send(reqwest::Method::DELETE, path, None)
    }

    /// Opens a page and waits until it is loaded.
    pub fn goto(&self, url: &str) {
        self.post("/url", &json!({"url": url}));
    }

    /// Returns the current page's URL.
    pub fn url(&self) -> String {
        self.get("/url").as_str().expect("an address").to_owned()
    }

    /// Presses the browser's back button.
    pub fn back(&self) {
        self.post("/back", &json!({}));
    }

    /// Returns the handle of the current tab.
    pub fn tab(&self) -> String {
        self.get("/window").as_str().expect("a tab").to_owned()
    }

    /// Opens an empty tab and switches to it.
    pub fn open_tab(&self) {
        let new = self.post("/window/new", &json!({"type": "tab"}));
        self.show(new["handle"].as_str().expect("a tab"));
    }

    /// Switches to the tab with this [handle](Self::tab), and focuses its page.
    pub fn show(&self, tab: &str) {
        self.post("/window", &json!({ "handle": tab }));
        self.focus_page();
    }

    pub(super) fn focus_page(&self) {
        match &self.engine {
            Engine::Chromium(chromium) => chromium.focus_page(),
            Engine::Firefox(firefox) => firefox.focus_page(),
        }
    }

    /// Evaluates a script of the form `return …` in the page, and returns its value.
    pub fn evaluate(&self, script: &str) -> Value {
        self.post("/execute/sync", &json!({"script": script, "args": []}))
    }

    /// Returns the first element that matches a CSS selector, without waiting.
    pub fn find(&self, selector: &str) -> Option<Element<'_>> {
        let request = json!({"using": "css selector", "value": selector});
        let reference = self.try_post("/element", &request).ok()?;
        Some(Element::new(self, &reference))
    }

    /// Waits until the element exists and is visible.
    pub fn await_shown(&self, selector: &str) -> Element<'_> {
        self.await_that(&format!("{selector} is shown"), || {
            self.find(selector).filter(Element::is_shown)
        })
    }

    /// Waits until the element's text contains `part`, and returns the text.
    pub fn await_text(&self, selector: &str, part: &str) -> String {
        self.await_that(&format!("{selector} says {part:?}"), || {
            let text = self.find(selector)?.try_text()?;
            text.contains(part).then_some(text)
        })
    }

    /// Waits until a page with this path and any query is loaded.
    pub fn await_path(&self, path: &str) {
        let script = "return document.readyState === 'complete' && location.pathname";
        self.await_that(&format!("the page is {path}"), || {
            // A script fails if the browser leaves the page meanwhile.
            let loaded = self.try_post("/execute/sync", &json!({"script": script, "args": []}));
            (loaded.ok()? == path).then_some(())
        });
    }

    pub(super) fn await_that<T>(&self, what: &str, ask: impl Fn() -> Option<T>) -> T {
        let started = Instant::now();
        while started.elapsed() < TIMEOUT {
            if let Some(result) = ask() {
                return result;
            }
            std::thread::sleep(Duration::from_millis(30));
        }
        let page = self.evaluate("return document.body ? document.body.innerText : ''");
        let console = self.console.read(self);
        panic!(
            "timed out after {TIMEOUT:?} waiting until {what}, at {}\n{page}\n{console:#?}",
            self.url()
        );
    }

    /// Deletes all cookies, which signs the user out.
    pub fn forget_cookies(&self) {
        self.delete("/cookie");
    }

    /// Takes a screenshot of the window without scrollbars, as PNG.
    pub fn picture(&self) -> Vec<u8> {
        self.take_picture(false)
    }

    /// Takes a full-page screenshot, as PNG.
    pub fn picture_of_whole_page(&self) -> Vec<u8> {
        self.take_picture(true)
    }

    fn take_picture(&self, is_whole_page: bool) -> Vec<u8> {
        use base64::Engine as _;
        let picture = match &self.engine {
            Engine::Chromium(chromium) => chromium.picture(is_whole_page),
            Engine::Firefox(firefox) => firefox.picture(is_whole_page),
        };
        let text = picture.as_str().expect("a picture");
        base64::engine::general_purpose::STANDARD.decode(text).expect("base64")
    }

    /// Returns the console's errors and warnings so far that contain none of the `expected` texts.
    pub fn unexpected_messages(&self, expected: &[&str]) -> Vec<String> {
        let mut messages = self.console.read(self);
        messages.retain(|text| !expected.iter().any(|part| text.contains(part)));
        messages
    }

    /// Closes the browser. Panics if the console has a message that contains none of the `expected`
    /// texts, or if one of these texts is missing. Messages are script errors, failed requests, and
    /// violations of the content security policy.
    pub fn close(self, expected: &[&str]) {
        self.console.judge(&self, expected);
    }
}
