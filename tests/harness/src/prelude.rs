//! The extension traits that add test steps and assertions to the sandbox's types. Import them
//! with `use strongroom_harness::prelude::*`.

pub use crate::steps::audit::AuditSteps;
pub use crate::steps::deposits::DepositSteps;
pub use crate::steps::governance::GovernanceSteps;
pub use crate::steps::networks::{NetworkSetups, NetworkSteps};
pub use crate::steps::policy::PolicySteps;
pub use crate::steps::processes::{ProcessSteps, StandbySteps};
pub use crate::steps::reserves::ReservesSteps;
pub use crate::steps::responses::{GraphqlClient, ResponseAssertions};
pub use crate::steps::tokens::TokenSteps;
pub use crate::steps::transfers::TransferSteps;
pub use crate::steps::withdrawals::{WithdrawalSource, WithdrawalSteps, WithdrawalVariants};
