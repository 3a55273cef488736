//! The end-to-end tests of `make test`: withdrawals with MPC, an HSM, PostgreSQL, a mirror and a
//! killed server. They are separate from `e2e`, so that `make test` needn't compile that target.

// cargo doesn't need this attribute, but clippy does: it allows `unwrap` in the fixtures, as in
// tests.
#[cfg(test)]
mod backends;
#[cfg(test)]
mod command_line;
#[cfg(test)]
mod crashes;
#[cfg(test)]
mod ecdsa;
#[cfg(test)]
mod mirror;
#[cfg(test)]
mod spine;
