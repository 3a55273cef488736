//! Controls a headless browser for tests like a user: with real processes, key presses, and a
//! virtual authenticator for passkeys. The browser ends with its test. It is Chromium, or Firefox
//! with `STRONGROOM_BROWSER=firefox`.
//!
//! This is a small client of `WebDriver`, which is JSON over HTTP (W3C WebDriver; WebAuthn Level 2
//! §11 for authenticators). It uses the HTTP client that the tests have already. `fantoccini` needs
//! a crate with a license that deny.toml doesn't allow (MPL-2.0), and `thirtyfour` needs a second
//! HTTP client.

#![allow(
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "a browser that fails is a failed test"
)]

mod accessibility;
mod authenticator;
mod chromium;
mod console;
mod element;
mod firefox;
mod keyboard;
mod session;
mod sign_in;
mod tampering_proxy;
mod tasks;

pub use authenticator::{Authenticator, Passkey};
pub use element::Element;
pub use keyboard::Key;
pub use session::{Browser, Window};
pub use tampering_proxy::TamperingProxy;
