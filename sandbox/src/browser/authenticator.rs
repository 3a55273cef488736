//! A virtual authenticator (WebAuthn Level 2 §11), which creates and uses passkeys like a device
//! with a fingerprint reader. The browser keeps its private keys.

use serde_json::{Value, json};

use super::{Browser, session::Engine};

/// The domain of a passkey that Firefox creates for itself, to let the device ask for a touch.
const FIREFOX_DUMMY: &str = "make.me.blink";

pub struct Authenticator<'a> {
    browser: &'a Browser,
    path: String,
}

#[derive(Clone, Debug)]
pub struct Passkey {
    /// In base64url.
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

    /// How much one use raises a passkey's counter. Firefox tries the passkey before it uses it.
    pub const fn counter_step(&self) -> u64 {
        match self.browser.engine {
            Engine::Chromium(_) => 1,
            Engine::Firefox(_) => 2,
        }
    }

    /// Whether it finds its passkey if a page allows several. That of Firefox 153 doesn't, on any page.
    pub const fn chooses_among_passkeys(&self) -> bool {
        matches!(self.browser.engine, Engine::Chromium(_))
    }

    /// Stores the same passkeys as another one. Chromium has an authenticator for each tab, while
    /// the tabs of Firefox share one, which has them already.
    pub fn copy(&self, passkeys: &Value) {
        if matches!(self.browser.engine, Engine::Firefox(_)) {
            assert_eq!(self.export(), *passkeys, "Firefox can't take another browser's passkeys");
            return;
        }
        for passkey in passkeys.as_array().expect("a list") {
            self.browser.post(&format!("{}/credential", self.path), passkey);
        }
    }

    /// All passkeys with their private keys, for [`Self::copy`].
    pub fn export(&self) -> Value {
        self.browser.get(&format!("{}/credentials", self.path))
    }

    /// Sets whether user verifications succeed from now on.
    pub fn knows_its_user(&self, verified: bool) {
        let request = json!({ "isUserVerified": verified });
        self.browser.post(&format!("{}/uv", self.path), &request);
    }
}
