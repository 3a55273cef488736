//! The publisher of checkpoints, with a real log and real signatures of witnesses. It works in
//! rounds: the log's keys sign a checkpoint, and all witnesses are asked to cosign it. The end-to-end
//! tests show how signers and outside witnesses are reached.

mod publisher;
mod publishing;
mod restart;
mod witness;
