//! The tests with real nodes and processes, except for those in `core_e2e`. They are in one binary
//! so that it is linked only once. If a required program is missing, the test fails with
//! instructions for installing it.

// cargo doesn't need this attribute, but clippy does: it allows `unwrap` in the fixtures, as in
// tests.
#[cfg(test)]
mod at_rest;
#[cfg(test)]
mod browser;
#[cfg(test)]
mod builds;
#[cfg(test)]
mod calls;
#[cfg(test)]
mod cardano;
#[cfg(test)]
mod cash;
#[cfg(test)]
mod changes;
#[cfg(test)]
mod cluster;
#[cfg(test)]
mod cold;
#[cfg(test)]
mod contract_deposits;
#[cfg(test)]
mod deposits;
#[cfg(test)]
mod ed25519;
#[cfg(test)]
mod emergencies;
#[cfg(test)]
mod evm;
#[cfg(test)]
mod exchange;
#[cfg(test)]
mod expiry;
#[cfg(test)]
mod hostile;
#[cfg(test)]
mod hsm;
#[cfg(test)]
mod install;
#[cfg(test)]
mod issuer_freezes;
#[cfg(test)]
mod kafka;
#[cfg(test)]
mod kms;
#[cfg(test)]
mod kubernetes;
#[cfg(test)]
mod lightning;
#[cfg(test)]
mod mempool;
#[cfg(test)]
mod mirror;
#[cfg(test)]
mod mirror_admin;
#[cfg(test)]
mod missing_witnesses;
#[cfg(test)]
mod monitoring;
#[cfg(test)]
mod multisig;
#[cfg(test)]
mod nodes;
#[cfg(test)]
mod observers;
#[cfg(test)]
mod operations;
#[cfg(test)]
mod overload;
#[cfg(test)]
mod pools;
#[cfg(test)]
mod recovery_tool;
#[cfg(test)]
mod regulator;
#[cfg(test)]
mod releases;
#[cfg(test)]
mod renewal;
#[cfg(test)]
mod reserves;
#[cfg(test)]
mod restored;
#[cfg(test)]
mod rob;
#[cfg(test)]
mod rotation;
#[cfg(test)]
mod siblings;
#[cfg(test)]
mod soak;
#[cfg(test)]
mod solana;
#[cfg(test)]
mod starknet;
#[cfg(test)]
mod stuck;
#[cfg(test)]
mod tokens;
#[cfg(test)]
mod transparency;
#[cfg(test)]
mod tron;
#[cfg(test)]
mod tron_energy;
#[cfg(test)]
mod unsolicited;
#[cfg(test)]
mod waiting;
