//! The publisher of checkpoints, with a real log and real signatures of witnesses. It works in
//! rounds: the log's keys sign a checkpoint, and all witnesses are asked to cosign it. The end-to-end
//! tests show how signers and outside witnesses are reached.

#![expect(
    clippy::unwrap_used,
    reason = "a test that cannot go on panics; the lints' exceptions for tests cover test functions only"
)]

#[path = "../../../tests/fixtures/src/founding.rs"]
mod founding;
mod publishing;
mod restart;
mod witness;
mod world;
