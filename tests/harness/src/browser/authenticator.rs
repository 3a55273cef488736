//! A virtual authenticator (WebAuthn Level 2 §11), which creates and uses passkeys like a device
//! with a fingerprint reader. The browser keeps its private keys.

use serde_json::{Value, json};

use super::{Browser, session::Engine};

/// The domain of the dummy passkey that Firefox creates to make a device prompt for a touch.
const FIREFOX_DUMMY: &str = "make.me.blink";

/// A virtual WebAuthn authenticator, added with [`Browser::authenticator`].
pub struct Authenticator<'a> {
    browser: &'a Browser,
    path: String,
}

/// A credential stored in an [`Authenticator`].
#[derive(Clone, Debug)]
pub struct Passkey {
    /// The credential ID, in base64url.
    pub id: String,
    /// The domain of the relying party.
    pub rp_id: String,
    /// The signature counter.
    pub used: u64,
}

impl Browser {
    /// Adds a built-in authenticator that stores passkeys and verifies its user.
    pub fn authenticator(&self) -> Authenticator<'_> {
        let request = json!({
            "protocol": "ctap2",
            "transport": "internal",
            "hasResidentKey": true,
            "hasUserVerification": true,
            "isUserConsenting": true,
            "isUserVerified": true,
        });
        let id = match &self.engine {
            Engine::Chromium(_) => self.post("/webauthn/authenticator", &request),
            Engine::Firefox(firefox) => firefox.authenticator(&request),
        };
        let id = id.as_str().expect("an authenticator").to_owned();
        Authenticator { browser: self, path: format!("/webauthn/authenticator/{id}") }
    }
}

impl Authenticator<'_> {
    /// Returns the stored passkeys, except Firefox's dummy one.
    pub fn passkeys(&self) -> Vec<Passkey> {
        let held = self.export();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let passkey = |held: &Value| Passkey {
            id: text(&held["credentialId"]),
            rp_id: text(&held["rpId"]),
            used: held["signCount"].as_u64().unwrap_or_default(),
        };
        let passkeys = held.as_array().expect("a list").iter().map(passkey);
        passkeys.filter(|passkey| passkey.rp_id != FIREFOX_DUMMY).collect()
    }

    /// Returns how much one use increments a passkey's counter. Firefox probes the passkey before
    /// using it, which counts as a second use.
    pub const fn counter_step(&self) -> u64 {
        match self.browser.engine {
            Engine::Chromium(_) => 1,
            Engine::Firefox(_) => 2,
        }
    }

    /// Returns whether the authenticator finds its passkey when a page allows several. Firefox
    /// 153's doesn't, on any page.
    pub const fn chooses_among_passkeys(&self) -> bool {
        matches!(self.browser.engine, Engine::Chromium(_))
    }

    /// Imports the passkeys from another authenticator's [`Self::export`]. Chromium has one
    /// authenticator per tab. Firefox's tabs share one, so there this only asserts that it has
    /// them.
    pub fn copy(&self, passkeys: &Value) {
        if matches!(self.browser.engine, Engine::Firefox(_)) {
            assert_eq!(self.export(), *passkeys, "Firefox can't take another browser's passkeys");
            return;
        }
        for passkey in passkeys.as_array().expect("a list") {
            self.browser.post(&format!("{}/credential", self.path), passkey);
        }
    }

    /// Returns all passkeys with their private keys, for [`Self::copy`].
    pub fn export(&self) -> Value {
        self.browser.get(&format!("{}/credentials", self.path))
    }

    /// Sets whether user verification succeeds from now on.
    pub fn knows_its_user(&self, verified: bool) {
        let request = json!({ "isUserVerified": verified });
        self.browser.post(&format!("{}/uv", self.path), &request);
    }
}
