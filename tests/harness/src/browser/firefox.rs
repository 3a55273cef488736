//! Controls Firefox through Marionette, its built-in protocol, so no driver is needed. Marionette
//! has `WebDriver`'s commands under other names, as JSON over TCP
//! (<https://firefox-source-docs.mozilla.org/testing/marionette/Protocol.html>).

use std::cell::OnceCell;
use std::fmt::Write as _;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use anyhow::{anyhow, ensure};
use reqwest::Method;
use serde_json::{Value, json};

use super::{
    Window,
    session::{SCRIPT_TIMEOUT, TIMEOUT},
};
use strongroom_sandbox::regtest::process::{Process, ScratchDirectory, free_port};
use strongroom_sandbox::regtest::tool;

/// Maps the `WebDriver` requests that tests use to Marionette commands. A `{name}` in a path
/// becomes a parameter.
const COMMANDS: &[(&str, &str)] = &[
    ("POST /url", "WebDriver:Navigate"),
    ("GET /url", "WebDriver:GetCurrentURL"),
    ("POST /back", "WebDriver:Back"),
    ("GET /window", "WebDriver:GetWindowHandle"),
    ("POST /window", "WebDriver:SwitchToWindow"),
    ("POST /window/new", "WebDriver:NewWindow"),
    ("POST /execute/sync", "WebDriver:ExecuteScript"),
    ("POST /actions", "WebDriver:PerformActions"),
    ("DELETE /cookie", "WebDriver:DeleteAllCookies"),
    ("POST /element", "WebDriver:FindElement"),
    ("GET /element/{id}/rect", "WebDriver:GetElementRect"),
    ("GET /element/{id}/displayed", "WebDriver:IsElementDisplayed"),
    ("GET /element/{id}/text", "WebDriver:GetElementText"),
    ("GET /element/{id}/attribute/{name}", "WebDriver:GetElementAttribute"),
    ("POST /element/{id}/click", "WebDriver:ElementClick"),
    ("POST /element/{id}/clear", "WebDriver:ElementClear"),
    ("POST /element/{id}/value", "WebDriver:ElementSendKeys"),
    ("GET /webauthn/authenticator/{authenticatorId}/credentials", "WebAuthn:GetCredentials"),
    ("POST /webauthn/authenticator/{authenticatorId}/uv", "WebAuthn:SetUserVerified"),
];

/// A Firefox process, which is killed on drop.
pub(super) struct Firefox {
    connection: TcpStream,
    authenticator: OnceCell<Value>,
    // Declared before the directory, so that the process exits before the directory is removed.
    _process: Process,
    _profile: ScratchDirectory,
}

impl Firefox {
    /// Starts Firefox with a new profile. `proxy` is a loopback port.
    pub(super) fn start(proxy: Option<u16>) -> Self {
        let profile = ScratchDirectory::temporary();
        let port = free_port();
        std::fs::write(profile.path().join("user.js"), preferences(port, proxy)).expect("a file");
        let mut command = Command::new(tool("firefox-esr"));
        command.args(["--headless", "--no-remote", "--marionette", "--remote-allow-system-access"]);
        command.arg("--profile").arg(profile.path()).env("HOME", profile.path());
        let connect = || TcpStream::connect(("127.0.0.1", port));
        let process = Process::start(command, profile.path(), || connect().is_ok());
        let connection = connect().expect("a connection to Firefox");
        connection.set_read_timeout(Some(SCRIPT_TIMEOUT + TIMEOUT)).expect("a timeout");
        let authenticator = OnceCell::new();
        let firefox = Self { connection, authenticator, _process: process, _profile: profile };
        firefox.receive().expect("a greeting");
        firefox.must(
            "WebDriver:NewSession",
            &json!({"timeouts": {"script": SCRIPT_TIMEOUT.as_millis()}}),
        );
        // Large enough for the largest viewport passed to `resize`.
        firefox.must("WebDriver:SetWindowRect", &json!({"width": 1600, "height": 1400}));
        firefox.run_in_own_window(include_str!("firefox_console.js"));
        firefox
    }

    /// Executes a `WebDriver` request.
    pub(super) fn respond(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        let request = format!("{method} {path}");
        let translate = |row: &(&'static str, &'static str)| {
            parameters(row.0, &request, body).map(|parameters| (row.1, parameters))
        };
        let translated = COMMANDS.iter().find_map(translate);
        let (command, parameters) =
            translated.unwrap_or_else(|| panic!("add `{request}` to COMMANDS in firefox.rs"));
        self.call(command, &parameters)
    }

    /// Returns the ID of the only authenticator, which all tabs share. The first call adds it.
    pub(super) fn authenticator(&self, options: &Value) -> Value {
        self.authenticator
            .get_or_init(|| self.must("WebAuthn:AddVirtualAuthenticator", options))
            .clone()
    }

    /// Sizes the page inside the window, because a window can't be as narrow as a phone.
    pub(super) fn resize(&self, window: Window) {
        let Window { width, height, dark } = window;
        let scheme = u8::from(!dark);
        self.run_in_own_window(&format!(
            "Services.prefs.setIntPref('layout.css.prefers-color-scheme.content-override', {scheme});
             gBrowser.tabpanels.style.cssText =
                 'flex: none; width: {width}px; min-height: {height}px; max-height: {height}px';"
        ));
    }

    /// Moves the focus from the toolbar to the page.
    pub(super) fn focus_page(&self) {
        self.run_in_own_window("gBrowser.selectedBrowser.focus()");
    }

    /// Returns the errors and warnings since the last call.
    pub(super) fn take_messages(&self) -> Vec<String> {
        let messages = self.run_in_own_window("return window.testMessages.splice(0)");
        serde_json::from_value(messages).expect("texts")
    }

    /// Returns a PNG in base64.
    pub(super) fn picture(&self, is_whole_page: bool) -> Value {
        self.must("WebDriver:TakeScreenshot", &json!({ "full": is_whole_page }))
    }

    /// Runs a privileged script in Firefox's own (chrome) context.
    fn run_in_own_window(&self, script: &str) -> Value {
        self.must("Marionette:SetContext", &json!({"value": "chrome"}));
        let result = self.must("WebDriver:ExecuteScript", &json!({"script": script, "args": []}));
        self.must("Marionette:SetContext", &json!({"value": "content"}));
        result
    }

    fn must(&self, command: &str, parameters: &Value) -> Value {
        self.call(command, parameters).unwrap_or_else(|error| panic!("Firefox: {error}"))
    }

    fn call(&self, command: &str, parameters: &Value) -> anyhow::Result<Value> {
        // Only one command is in flight at a time, so all can use message ID 1.
        let message = json!([0, 1, command, parameters]).to_string();
        let packet = format!("{}:{message}", message.len());
        let response =
            (&self.connection).write_all(packet.as_bytes()).and_then(|()| self.receive());
        let response = response.map_err(|error| anyhow!("{command}: {error}"))?;
        ensure!(response[2].is_null(), "{command}: {}", response[2]);
        // Some results are wrapped in an object.
        Ok(response[3].get("value").unwrap_or(&response[3]).clone())
    }

    /// Reads a length, a colon, and that many bytes of JSON. Nothing follows them before the next
    /// command.
    fn receive(&self) -> io::Result<Value> {
        let mut reader = BufReader::new(&self.connection);
        let mut prefix = Vec::new();
        reader.read_until(b':', &mut prefix)?;
        let length = String::from_utf8_lossy(&prefix).trim_end_matches(':').parse::<usize>();
        let mut message = vec![0; length.map_err(io::Error::other)?];
        reader.read_exact(&mut message)?;
        Ok(serde_json::from_slice(&message)?)
    }
}

/// Returns the body merged with the path parameters, or `None` if the request doesn't match the
/// pattern.
fn parameters(pattern: &str, request: &str, body: Option<&Value>) -> Option<Value> {
    if pattern.split('/').count() != request.split('/').count() {
        return None;
    }
    let mut parameters = body.cloned().unwrap_or_else(|| json!({}));
    for (expected, part) in pattern.split('/').zip(request.split('/')) {
        if expected.starts_with('{') {
            parameters[expected.trim_matches(['{', '}'])] = json!(part);
        } else if expected != part {
            return None;
        }
    }
    Some(parameters)
}

/// Renders the profile's `user.js`.
fn preferences(port: u16, proxy: Option<u16>) -> String {
    let mut preferences = vec![
        ("marionette.port", json!(port)),
        ("security.webauth.webauthn_enable_softtoken", json!(true)),
        ("security.webauth.webauthn_enable_usbtoken", json!(false)),
        // As on a phone, scrollbars take no room.
        ("ui.useOverlayScrollbars", json!(1)),
    ];
    if let Some(proxy) = proxy {
        preferences.extend([
            ("network.proxy.type", json!(1)),
            ("network.proxy.http", json!("127.0.0.1")),
            ("network.proxy.http_port", json!(proxy)),
            // Otherwise Firefox connects to loopback without the proxy, or refuses passkeys there.
            ("network.proxy.allow_hijacking_localhost", json!(true)),
            ("network.proxy.testing_localhost_is_secure_when_hijacked", json!(true)),
        ]);
    }
    let mut text = String::new();
    for (name, value) in preferences {
        let _ = writeln!(text, "user_pref({name:?}, {value});");
    }
    text
}
