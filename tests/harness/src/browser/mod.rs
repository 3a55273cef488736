//! Drives a headless browser as a user would, with real key presses and a virtual authenticator for
//! passkeys. The browser exits with its test. It is Chromium by default, or Firefox with
//! `STRONGROOM_BROWSER=firefox`.
//!
//! This is a small `WebDriver` client (JSON over HTTP: W3C WebDriver, and WebAuthn Level 2 §11 for
//! authenticators), built on the HTTP client that the tests already use. `fantoccini` depends on a
//! crate whose license deny.toml doesn't allow (MPL-2.0), and `thirtyfour` would add a second HTTP
//! client.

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
