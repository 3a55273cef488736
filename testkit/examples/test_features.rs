//! An empty example that lets `cargo test` reuse the dependencies of an earlier `cargo build`.
//!
//! Cargo resolves features as it does for tests only if a test or an example is selected. Builds of
//! the binaries therefore select this one too, which costs nothing.

fn main() {}
