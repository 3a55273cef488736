//! Signing in over HTTP, from invitation to session, and attacks on it. Only the authenticator is
//! simulated.

mod enrollment;
mod guessing;
mod secrets;
mod service_accounts;
mod sessions;
mod sso;
mod takeover;
