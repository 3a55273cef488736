//! Real chain nodes and processes for Strongroom's end-to-end tests, and the quick start. `regtest`
//! starts the nodes, `deployment` the rest, and `journey` has the steps to a withdrawal. `logged`
//! reads the events in a log.

pub mod approving;
pub mod browser;
pub mod cursors;
pub mod custodian;
pub mod deployment;
pub mod founding;
pub mod installed;
pub mod invitations;
pub mod journey;
pub mod logged;
pub mod long_log;
pub mod patroni;
pub mod postgres;
pub mod regtest;
pub mod repetitions;
pub mod screenshots;
pub mod soak;
pub mod withdrawals;
