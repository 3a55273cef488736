//! The extension traits that add test steps and assertions to the sandbox's types. Import them
//! with `use strongroom_harness::prelude::*`.

pub use crate::steps::anvil::AnvilSteps;
pub use crate::steps::archive::ArchiveSteps;
pub use crate::steps::audit::AuditSteps;
pub use crate::steps::bitcoin::{BitcoinSteps, BtcdSteps, CoreSteps};
pub use crate::steps::coins::ContractSteps;
pub use crate::steps::deployments::DeploymentSetups;
pub use crate::steps::deposits::DepositSteps;
pub use crate::steps::governance::GovernanceSteps;
pub use crate::steps::invitations::InvitationSteps;
pub use crate::steps::lightning::{LightningSteps, LndSteps};
pub use crate::steps::mirrors::MirrorSteps;
pub use crate::steps::networks::{NetworkSetups, NetworkSteps};
pub use crate::steps::observer::ObserverSteps;
pub use crate::steps::policy::PolicySteps;
pub use crate::steps::processes::{BinaryCommands, ProcessControl, ProcessSteps, StandbySteps};
pub use crate::steps::reserves::ReservesSteps;
pub use crate::steps::responses::{DeletingClient, GraphqlClient, ResponseAssertions, TextClient};
pub use crate::steps::server::ServerSteps;
pub use crate::steps::signers::SignerSteps;
pub use crate::steps::tokens::TokenSteps;
pub use crate::steps::transfers::TransferSteps;
pub use crate::steps::withdrawals::{WithdrawalSource, WithdrawalSteps, WithdrawalVariants};
