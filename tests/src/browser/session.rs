//! A browser with one page. It waits for elements and texts, but never repeats an action.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Chromedriver, Element, console::Console};

/// Long enough for a busy machine. Tests don't depend on it.
const TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug)]
pub struct Window {
    /// In CSS pixels.
    pub width: u32,
    /// In CSS pixels.
    pub height: u32,
    /// Sets `prefers-color-scheme: dark`.
    pub dark: bool,
}

impl Window {
    pub const DESK: Self = Self { width: 1100, height: 1000, dark: false };
    /// A small phone in dark mode.
    pub const PHONE: Self = Self { width: 360, height: 740, dark: true };
}

/// [`Browser::close`] panics if the browser's console has an unexpected message.
pub struct Browser {
    http: reqwest::Client,
    runtime: tokio::runtime::Runtime,
    session: String,
    console: Console,
    // `drop` ends the session before chromedriver is killed.
    driver: Chromedriver,
}

impl Browser {
    /// Opens a browser with a new profile.
    pub fn open(window: Window) -> Self {
        Self::start(window, None)
    }

    /// Opens a browser that sends all requests through a proxy on this port of loopback.
    pub fn open_behind(window: Window, proxy: u16) -> Self {
        Self::start(window, Some(proxy))
    }

    fn start(window: Window, proxy: Option<u16>) -> Self {
        let driver = Chromedriver::start();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let http = reqwest::Client::builder().timeout(TIMEOUT * 2).no_proxy().build();
        let mut browser = Self {
            http: http.expect("a client"),
            runtime: runtime.expect("a runtime"),
            session: format!("http://127.0.0.1:{}/session", driver.port),
            console: Console::default(),
            driver,
        };
        let request = json!({"capabilities": {"alwaysMatch": {
            "browserName": "chrome",
            "webauthn:virtualAuthenticators": true,
            "goog:loggingPrefs": {"browser": "ALL"},
            "timeouts": {"script": TIMEOUT.as_millis()},
            "goog:chromeOptions": {
                "binary": browser.driver.chromium,
                "args": arguments(proxy),
            },
        }}});
        let made = browser.send(reqwest::Method::POST, "", Some(&request));
        let id = made["sessionId"].as_str().expect("a session").to_owned();
        browser.session = format!("{}/{id}", browser.session);
        browser.resize(window);
        browser
    }

    pub fn resize(&self, window: Window) {
        let Window { width, height, dark } = window;
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", &size);
        let scheme = if dark { "dark" } else { "light" };
        let features = json!([{"name": "prefers-color-scheme", "value": scheme}]);
        self.devtools("Emulation.setEmulatedMedia", &json!({ "features": features }));
    }

    fn answer(
        &self,
        method: reqwest::Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, String> {
        let mut request = self.http.request(method, format!("{}{path}", self.session));
        if let Some(body) = body {
            request = request.json(body);
        }
        let (status, mut body) = self.runtime.block_on(async {
            let response = request.send().await.map_err(|error| error.to_string())?;
            let status = response.status();
            let body: Value = response.json().await.map_err(|error| error.to_string())?;
            Ok::<_, String>((status, body))
        })?;
        let value = body["value"].take();
        if status.is_success() { Ok(value) } else { Err(format!("{path}: {value}")) }
    }

    fn send(&self, method: reqwest::Method, path: &str, body: Option<&Value>) -> Value {
        self.answer(method, path, body).unwrap_or_else(|error| panic!("the browser: {error}"))
    }

    pub(super) fn post(&self, path: &str, body: &Value) -> Value {
        self.send(reqwest::Method::POST, path, Some(body))
    }

    pub(super) fn try_post(&self, path: &str, body: &Value) -> Result<Value, String> {
        self.answer(reqwest::Method::POST, path, Some(body))
    }

    pub(super) fn get(&self, path: &str) -> Value {
        self.send(reqwest::Method::GET, path, None)
    }

    pub(super) fn try_get(&self, path: &str) -> Result<Value, String> {
        self.answer(reqwest::Method::GET, path, None)
    }

    pub(super) fn delete(&self, path: &str) -> Value {
        self.send(reqwest::Method::DELETE, path, None)
    }

    /// Sends a command of the Chrome `DevTools` protocol.
    pub fn devtools(&self, command: &str, parameters: &Value) -> Value {
        self.post("/goog/cdp/execute", &json!({"cmd": command, "params": parameters}))
    }

    /// Opens a page and waits until it is loaded.
    pub fn goto(&self, url: &str) {
        self.post("/url", &json!({"url": url}));
    }

    pub fn url(&self) -> String {
        self.get("/url").as_str().expect("an address").to_owned()
    }

    /// Presses the browser's back button.
    pub fn back(&self) {
        self.post("/back", &json!({}));
    }

    /// The tab that is shown.
    pub fn tab(&self) -> String {
        self.get("/window").as_str().expect("a tab").to_owned()
    }

    /// Opens an empty tab and shows it.
    pub fn open_tab(&self) {
        let new = self.post("/window/new", &json!({"type": "tab"}));
        self.show(new["handle"].as_str().expect("a tab"));
    }

    pub fn show(&self, tab: &str) {
        self.post("/window", &json!({ "handle": tab }));
        // Otherwise the page doesn't have the focus.
        self.devtools("Page.bringToFront", &json!({}));
    }

    /// Runs a script of the form `return …`, which must not change the page.
    pub fn look(&self, script: &str) -> Value {
        self.post("/execute/sync", &json!({"script": script, "args": []}))
    }

    /// The first matching element, without waiting.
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
        let page = self.look("return document.body ? document.body.innerText : ''");
        let console = self.console.read(self);
        panic!("not within {TIMEOUT:?}: {what}, at {}\n{page}\n{console:#?}", self.url());
    }

    /// Deletes all cookies, which signs the user out.
    pub fn forget_cookies(&self) {
        self.delete("/cookie");
    }

    /// Takes a screenshot of the window without scrollbars, as PNG.
    pub fn picture(&self) -> Vec<u8> {
        use base64::Engine as _;
        self.devtools("Emulation.setScrollbarsHidden", &json!({"hidden": true}));
        let taken = self.devtools("Page.captureScreenshot", &json!({"format": "png"}));
        let text = taken["data"].as_str().expect("a picture");
        base64::engine::general_purpose::STANDARD.decode(text).expect("base64")
    }

    /// Closes the browser. Panics if the console has a message that contains none of the `expected`
    /// texts, or if one of these texts is missing. Messages are script errors, failed requests, and
    /// violations of the content security policy.
    pub fn close(self, expected: &[&str]) {
        self.console.judge(&self, expected);
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Ends Chromium. If this fails, Chromium ends with chromedriver.
        let _ = self.answer(reqwest::Method::DELETE, "", None);
    }
}

fn arguments(proxy: Option<u16>) -> Vec<String> {
    let mut arguments: Vec<String> = [
        "--headless=new",
        // Tests run as root in containers, where Chromium can't create its sandbox.
        "--no-sandbox",
        "--disable-dev-shm-usage",
        "--disable-gpu",
        "--no-first-run",
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
        "--disable-extensions",
        // With a pipe, Chromium also ends if chromedriver is killed.
        "--remote-debugging-pipe",
    ]
    .map(str::to_owned)
    .to_vec();
    if let Some(port) = proxy {
        arguments.push(format!("--proxy-server=127.0.0.1:{port}"));
        // Otherwise Chromium connects to loopback without the proxy.
        arguments.push("--proxy-bypass-list=<-loopback>".to_owned());
    }
    arguments
}
