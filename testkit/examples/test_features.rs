//! Cargo resolves features as it does for tests only if a test or an example is selected. Builds of
//! the binaries select this one, which costs nothing, so that `cargo test` can reuse them.

fn main() {}
