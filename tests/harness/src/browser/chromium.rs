//! Controls Chromium through `chromedriver`. Dropping the driver kills it, and the browser then
//! exits because its pipe to the driver closes.

use std::net::TcpStream;
use std::process::Command;

use anyhow::anyhow;
use reqwest::Method;
use serde_json::{Value, json};

use super::{
    Window,
    session::{SCRIPT_TIMEOUT, TIMEOUT},
};
use strongroom_sandbox::regtest::process::{Process, ScratchDirectory, free_port};
use strongroom_sandbox::regtest::tool;

pub(super) struct Chromium {
    http: reqwest::Client,
    runtime: tokio::runtime::Runtime,
    /// The URL of the session.
    session: String,
    // Declared before the directory, so that the process exits before the directory is removed.
    _driver: Process,
    _directory: ScratchDirectory,
}

impl Chromium {
    /// Starts Chromium with a new profile. `proxy` is a loopback port.
    pub(super) fn start(proxy: Option<u16>) -> Self {
        // Not the quick start's directory: Chromium binds a Unix socket here, whose path is limited
        // to 107 bytes (unix(7)).
        let directory = ScratchDirectory::temporary_in(&std::env::temp_dir());
        let port = free_port();
        let mut command = Command::new(tool("chromedriver"));
        command.arg(format!("--port={port}"));
        // Browser profiles are then removed with this directory.
        command.env("TMPDIR", directory.path());
        // `process::responds` would read until the connection ends, but chromedriver keeps it open.
        let listens = || TcpStream::connect(("127.0.0.1", port)).is_ok();
        let driver = Process::start(command, directory.path(), listens);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let http = reqwest::Client::builder().timeout(SCRIPT_TIMEOUT + TIMEOUT).no_proxy().build();
        let mut chromium = Self {
            http: http.expect("a client"),
            runtime: runtime.expect("a runtime"),
            session: format!("http://127.0.0.1:{port}/session"),
            _driver: driver,
            _directory: directory,
        };
        let request = json!({"capabilities": {"alwaysMatch": {
            "browserName": "chrome",
            "webauthn:virtualAuthenticators": true,
            "goog:loggingPrefs": {"browser": "ALL"},
            "timeouts": {"script": SCRIPT_TIMEOUT.as_millis()},
            "goog:chromeOptions": {"binary": tool("chromium"), "args": arguments(proxy)},
        }}});
        let session = chromium.post("", &request);
        let id = session["sessionId"].as_str().expect("a session");
        chromium.session = format!("{}/{id}", chromium.session);
        chromium
    }

    /// Executes a `WebDriver` request.
    pub(super) fn respond(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        let mut request = self.http.request(method, format!("{}{path}", self.session));
        if let Some(body) = body {
            request = request.json(body);
        }
        let (status, mut body) = self.runtime.block_on(async {
            let response = request.send().await?;
            let status = response.status();
            let body: Value = response.json().await?;
            anyhow::Ok((status, body))
        })?;
        let value = body["value"].take();
        if status.is_success() { Ok(value) } else { Err(anyhow!("{path}: {value}")) }
    }

    pub(super) fn resize(&self, window: Window) {
        let Window { width, height, dark } = window;
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.devtools("Emulation.setDeviceMetricsOverride", &size);
        let scheme = if dark { "dark" } else { "light" };
        let features = json!([{"name": "prefers-color-scheme", "value": scheme}]);
        self.devtools("Emulation.setEmulatedMedia", &json!({ "features": features }));
    }

    pub(super) fn focus_page(&self) {
        self.devtools("Page.bringToFront", &json!({}));
    }

    /// Returns the errors and warnings since the last call.
    pub(super) fn take_messages(&self) -> Vec<String> {
        let entries = self.post("/se/log", &json!({"type": "browser"}));
        let is_fault = |entry: &&Value| entry["level"] == "SEVERE" || entry["level"] == "WARNING";
        let faults = entries.as_array().into_iter().flatten().filter(is_fault);
        faults.map(|entry| entry["message"].as_str().unwrap_or_default().to_owned()).collect()
    }

    /// Returns a PNG in base64.
    pub(super) fn picture(&self, is_whole_page: bool) -> Value {
        self.devtools("Emulation.setScrollbarsHidden", &json!({"hidden": true}));
        let mut request = json!({"format": "png", "captureBeyondViewport": is_whole_page});
        if is_whole_page {
            let metrics = self.devtools("Page.getLayoutMetrics", &json!({}));
            request["clip"] = metrics["cssContentSize"].clone();
            request["clip"]["scale"] = json!(1);
        }
        let picture = self.devtools("Page.captureScreenshot", &request)["data"].take();
        self.devtools("Emulation.setScrollbarsHidden", &json!({"hidden": false}));
        picture
    }

    /// Sends a Chrome `DevTools` Protocol command.
    fn devtools(&self, command: &str, parameters: &Value) -> Value {
        self.post("/goog/cdp/execute", &json!({"cmd": command, "params": parameters}))
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let response = self.respond(Method::POST, path, Some(body));
        response.unwrap_or_else(|error| panic!("Chromium: {error}"))
    }
}

impl Drop for Chromium {
    fn drop(&mut self) {
        // Closes the browser. If this fails, the browser exits with chromedriver.
        let _ = self.respond(Method::DELETE, "", None);
    }
}

fn arguments(proxy: Option<u16>) -> Vec<String> {
    let mut arguments: Vec<String> = [
        "--headless=new",
        // Tests run as root in containers, where Chromium can't create its sandbox.
        "--no-sandbox",
        "--disable-dev-shm-usage",
        "--disable-gpu",
        // Subpixel antialiasing would give the text in screenshots colored fringes.
        "--disable-lcd-text",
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
