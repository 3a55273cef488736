//! A simulated browser, with a cookie, a CSRF token and a software authenticator. It sends the
//! console's requests, and those that an attacker could make it send.

use reqwest::{Method, header::HeaderMap};
use serde_json::{Value, json};
use webauthn_authenticator_rs::{WebauthnAuthenticator as _, softpasskey::SoftPasskey};

use super::Running;

/// A response with its headers.
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Value,
}

pub(crate) struct Browser {
    url: String,
    client: reqwest::Client,
    pub(crate) origin: String,
    /// The address that the proxy reports.
    pub(crate) address: &'static str,
    pub(crate) cookie: Option<String>,
    pub(crate) csrf: String,
    pub(crate) passkey: SoftPasskey,
}

impl Reply {
    /// Asserts that this is a problem document of this type.
    #[track_caller]
    pub(crate) fn is_problem(&self, status: u16, kind: &str) {
        assert_eq!(self.status, status, "{}", self.body);
        assert_eq!(self.body["type"], format!("/problems/{kind}"), "{}", self.body);
    }

    /// Asserts that the request succeeded, and returns the body.
    #[track_caller]
    pub(crate) fn expect_success(self) -> Value {
        assert!((200..300).contains(&self.status), "{}: {}", self.status, self.body);
        self.body
    }

    pub(crate) fn set_cookie(&self) -> Option<&str> {
        self.headers.get("set-cookie").map(|value| value.to_str().unwrap())
    }
}

impl Browser {
    pub(crate) fn new(server: &Running) -> Self {
        Self::at(&server.url)
    }

    /// Uses the server at this URL.
    pub(crate) fn at(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            client: reqwest::Client::builder().no_proxy().build().unwrap(),
            origin: "http://localhost:3008".to_owned(),
            address: "192.0.2.7",
            cookie: None,
            csrf: String::new(),
            // A software authenticator can't verify its user, so it claims that it did.
            passkey: SoftPasskey::new(true),
        }
    }

    /// Sends a request with only these headers and the cookie.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &Value,
    ) -> Reply {
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let mut request = self.client.request(method, format!("{}{path}", self.url));
        request = request.header("x-forwarded-for", self.address);
        if let Some(cookie) = &self.cookie {
            request = request.header("cookie", format!("strongroom={cookie}"));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if !body.is_null() {
            request = request.header("content-type", "application/json").body(body.to_string());
        }
        let response = request.send().await.unwrap();
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let text = response.text().await.unwrap();
        let mut body = serde_json::from_str(&text).unwrap_or(Value::String(text));
        // The request ID differs between otherwise identical problems.
        if let Some(fields) = body.as_object_mut() {
            fields.remove("request_id");
        }
        Reply { status, headers, body }
    }

    /// Sends a request as the console does.
    pub(crate) async fn send_as_console(&self, method: &str, path: &str, body: &Value) -> Reply {
        let headers = [("origin", self.origin.as_str()), ("x-csrf-token", self.csrf.as_str())];
        self.send(method, &format!("/api/v1{path}"), &headers, body).await
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        self.send("GET", &format!("/api/v1{path}"), &[], &Value::Null).await
    }

    /// Remembers the cookie and CSRF token of a new session.
    #[track_caller]
    pub(crate) fn adopt_session(&mut self, reply: Reply) -> Value {
        let cookie = reply.set_cookie().map(str::to_owned);
        let body = reply.expect_success();
        let cookie = cookie.unwrap();
        let value = cookie.strip_prefix("strongroom=").unwrap().split(';').next().unwrap();
        self.cookie = Some(value.to_owned());
        body["csrf"].as_str().unwrap().clone_into(&mut self.csrf);
        body
    }

    /// Has the authenticator create a passkey.
    pub(crate) fn create_passkey(&mut self, options: &Value) -> Value {
        let options = serde_json::from_value(options.clone()).unwrap();
        let origin = self.origin.parse().unwrap();
        serde_json::to_value(self.passkey.do_registration(origin, options).unwrap()).unwrap()
    }

    /// Returns the authenticator's response to a challenge.
    pub(crate) fn sign_challenge(&mut self, options: &Value) -> Value {
        let options = serde_json::from_value(options.clone()).unwrap();
        let origin = self.origin.parse().unwrap();
        serde_json::to_value(self.passkey.do_authentication(origin, options).unwrap()).unwrap()
    }

    pub(crate) async fn by_invitation(&self, invitation: &str) -> Reply {
        self.send_as_console("POST", "/sign-in/invitation", &json!({ "invitation": invitation }))
            .await
    }

    /// Signs in with an invitation, creates the first passkey, and returns the response.
    pub(crate) async fn enroll_passkey(&mut self, invitation: &str, name: &str) -> Reply {
        let reply = self.by_invitation(invitation).await;
        self.adopt_session(reply);
        self.enroll(name).await
    }

    /// Creates the first passkey in an invitation session, and returns the response.
    pub(crate) async fn enroll(&mut self, name: &str) -> Reply {
        let begun = self.send_as_console("POST", "/enrollment", &json!({ "name": name })).await;
        if begun.status != 200 {
            return begun;
        }
        let begun = begun.expect_success();
        let credential = self.create_passkey(&begun["passkey"]);
        let made = json!({ "ceremony": begun["ceremony"], "credential": credential });
        self.send_as_console("POST", "/enrollment/finish", &made).await
    }

    pub(crate) async fn sign_in(&mut self, name: &str) -> Reply {
        let begun = self
            .send_as_console("POST", "/sign-in/passkey", &json!({ "name": name }))
            .await
            .expect_success();
        let credential = self.sign_challenge(&begun["passkey"]);
        let shown = json!({ "ceremony": begun["ceremony"], "credential": credential });
        self.send_as_console("POST", "/sign-in/passkey/finish", &shown).await
    }

    pub(crate) async fn by_recovery_code(&self, name: &str, code: &str) -> Reply {
        let body = json!({ "name": name, "recovery_code": code });
        self.send_as_console("POST", "/sign-in/recovery-code", &body).await
    }

    pub(crate) async fn step_up(&mut self) -> Reply {
        let begun =
            self.send_as_console("POST", "/session/step-up", &Value::Null).await.expect_success();
        let credential = self.sign_challenge(&begun["passkey"]);
        let shown = json!({ "ceremony": begun["ceremony"], "credential": credential });
        self.send_as_console("POST", "/session/step-up/finish", &shown).await
    }

    /// Adds a passkey of a new authenticator, which this browser uses from now on.
    pub(crate) async fn add_passkey(&mut self) -> Reply {
        let begun = self.send_as_console("POST", "/passkeys", &Value::Null).await;
        if begun.status != 200 {
            return begun;
        }
        let begun = begun.expect_success();
        self.passkey = SoftPasskey::new(true);
        let credential = self.create_passkey(&begun["passkey"]);
        let made = json!({ "ceremony": begun["ceremony"], "credential": credential });
        self.send_as_console("POST", "/passkeys/finish", &made).await
    }
}
