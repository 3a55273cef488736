//! Tests the Vault client without a Vault: validation of addresses and settings, URL escaping,
//! misbehaving servers, and keeping secrets out of logs. The tests against a real Vault are in
//! `signer/tests/at_rest`.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    os::unix::{fs::PermissionsExt, net::UnixListener},
    path::Path,
    sync::Mutex,
    thread,
    time::Duration,
};

use ureq::http::Method;

use crate::{
    Address, AddressError, TokenLifetime, Vault, VaultConfig, VaultError,
    connection::MAX_RESPONSE_BYTES,
};

#[test]
fn an_address_must_use_https_or_be_on_this_host() {
    for good in [
        "https://vault.bank.example:8200",
        "https://10.0.0.7:8200/",
        "http://127.0.0.1:8100",
        "http://[::1]:8100",
        "unix:/run/vault/agent.sock",
    ] {
        assert!(good.parse::<Address>().is_ok(), "{good}");
    }
    for clear in ["http://10.0.0.7:8200", "http://vault.example", "http://localhost:8200"] {
        assert!(matches!(clear.parse::<Address>(), Err(AddressError::Unencrypted(_))), "{clear}");
    }
    for more in [
        "https://vault.example/v1",
        "https://me@vault.example",
        "https://vault.example?x=1",
        "https://vault.example#x",
        "http://127.0.0.1:1@vault.example",
        "http://127.0.0.1:8100/v1",
    ] {
        assert!(matches!(more.parse::<Address>(), Err(AddressError::NotOnlyHost(_))), "{more}");
    }
    for form in [
        "",
        "vault.example:8200",
        "ftp://vault.example",
        "unix:relative",
        "unix:",
        "https://:8200",
        "https://vault.example:82000",
    ] {
        assert!(matches!(form.parse::<Address>(), Err(AddressError::Malformed(_))), "{form}");
    }
}

/// Long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_mins(1);

fn settings(address: &str, ca: Option<&Path>) -> VaultConfig {
    VaultConfig {
        address: address.parse().unwrap(),
        ca_certificate: ca.map(Into::into),
        token_file: None,
        mount: "team/transit".to_owned(),
        namespace: None,
        timeout: TIMEOUT,
    }
}

#[test]
fn only_https_addresses_have_a_certificate_authority() {
    let home = tempfile::tempdir().unwrap();
    let empty = home.path().join("empty");
    let missing = home.path().join("missing");
    fs::write(&empty, "no certificate").unwrap();

    let new_error = |address, ca| Vault::new(settings(address, ca)).err();
    assert!(matches!(new_error("https://v.example", None), Some(VaultError::Settings(_))));
    for bad in [&empty, &missing] {
        let error = new_error("https://v.example", Some(bad));
        assert!(matches!(error, Some(VaultError::Authority { .. })));
    }
    for here in ["http://127.0.0.1:1", "unix:/nowhere"] {
        assert!(matches!(new_error(here, Some(&empty)), Some(VaultError::Settings(_))));
        assert!(new_error(here, None).is_none());
    }
}

#[test]
fn a_key_name_cannot_escape_the_transit_mount() {
    let vault = Vault::new(settings("http://127.0.0.1:1", None)).unwrap();
    for (path, url) in [
        ("keys/kek", "http://127.0.0.1:1/v1/team/transit/keys/kek"),
        ("keys/../../sys/seal", "http://127.0.0.1:1/v1/team/transit/keys/sys/seal"),
        ("keys/a?b#c", "http://127.0.0.1:1/v1/team/transit/keys/a%3Fb%23c"),
        ("keys/%2e%2e", "http://127.0.0.1:1/v1/team/transit/keys/%252e%252e"),
    ] {
        assert_eq!(vault.url(path), url);
    }
}

/// A Vault token that is easy to search for in logs.
const TOKEN: &str = "hvs.ZZZZZZZZZZZZZZZZZZZZZZZZZZZZZZZZ";

/// Sends one request to a fake server that writes `response` and then keeps the connection open.
fn respond_with(response: &str, timeout: Duration) -> Result<Vec<u8>, VaultError> {
    respond_to(response, timeout, |vault| vault.send(Method::GET, "keys/kek", "kek", None))
}

#[test]
fn only_a_token_with_a_ttl_has_a_lifetime() {
    for (remaining_s, total_s, expires) in [(90, 100, true), (0, 0, false)] {
        let body = format!(r#"{{"data":{{"ttl":{remaining_s},"creation_ttl":{total_s}}}}}"#);
        let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        let lifetime = respond_to(&response, TIMEOUT, Vault::token_lifetime).unwrap();
        assert_eq!(lifetime, expires.then_some(TokenLifetime { remaining_s, total_s }));
    }
}

/// Like [`respond_with`], for the request that `call` sends.
fn respond_to<T>(response: &str, timeout: Duration, call: impl FnOnce(&Vault) -> T) -> T {
    let home = tempfile::tempdir().unwrap();
    let token_file = home.path().join("token");
    fs::write(&token_file, TOKEN).unwrap();
    fs::set_permissions(&token_file, fs::Permissions::from_mode(0o600)).unwrap();
    let socket = home.path().join("socket");
    let listener = UnixListener::bind(&socket).unwrap();
    let address = format!("unix:{}", socket.display());
    let vault = Vault::new(VaultConfig {
        token_file: Some(token_file),
        timeout,
        ..settings(&address, None)
    })
    .unwrap();
    thread::scope(|scope| {
        let server = scope.spawn(|| {
            let (mut stream, _) = listener.accept().unwrap();
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            assert!(head.contains(&format!("x-vault-token: {TOKEN}")));
            // The client may close the connection before it has read everything.
            let _ = stream.write_all(response.as_bytes());
            stream
        });
        let result = call(&vault);
        server.join().unwrap();
        result
    })
}

/// Covers a redirect, no response, an incomplete body and an oversized one.
#[test]
fn a_misbehaving_server_is_unavailable() {
    let too_long = "x".repeat(usize::try_from(MAX_RESPONSE_BYTES).unwrap() + 1);
    for (response, reason) in [
        ("HTTP/1.1 307 Moved\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n", "status 307"),
        ("", "timeout"),
        ("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf", "timeout"),
        (&format!("HTTP/1.1 200 OK\r\n\r\n{too_long}"), "larger than"),
    ] {
        let timeout = if reason == "timeout" { Duration::from_secs(1) } else { TIMEOUT };
        let Err(VaultError::Unavailable { what, .. }) = respond_with(response, timeout) else {
            panic!("{reason}")
        };
        assert!(what.contains(reason), "{what}");
    }
}

/// A logger that captures every message, including those of dependencies.
struct LogLines(Mutex<Vec<String>>);

impl log::Log for LogLines {
    fn enabled(&self, _: &log::Metadata) -> bool {
        true
    }

    fn log(&self, record: &log::Record) {
        self.0.lock().unwrap().push(record.args().to_string());
    }

    fn flush(&self) {}
}

#[test]
fn no_log_level_shows_the_token_or_a_response() {
    static LINES: LogLines = LogLines(Mutex::new(Vec::new()));
    assert!(log::set_logger(&LINES).is_ok());
    log::set_max_level(log::LevelFilter::Trace);
    let body =
        respond_with("HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nZZZZZZZZ", TIMEOUT).unwrap();
    assert_eq!(body, b"ZZZZZZZZ");
    let text = LINES.0.lock().unwrap().join("\n");
    assert!(text.contains("GET"), "nothing was logged");
    assert!(!text.contains("ZZZZ"), "{text}");
}
