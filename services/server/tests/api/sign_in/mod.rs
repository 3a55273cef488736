//! Signing in over HTTP, from the invitation to the session, and attacks on it. Only the
//! authenticator is simulated.

mod enrollment;
mod guessing;
mod secrets;
mod service_accounts;
mod sessions;
mod takeover;
