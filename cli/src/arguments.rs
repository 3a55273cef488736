//! The list of `strongroom`'s commands.

use anyhow::Result;
use clap::{Parser, Subcommand};
use strongroom_secrets::LogOutput;

use crate::{
    AccountCommand, AirgapCommand, Approve, CliOutput, KeyCommand, LightningCommand, PriceCommand,
    PsbtCommand, ReservesRequest, SignerCommand, WalletCommand, WithUserConfig, enrollment_file,
    explain_refusal, follow, genesis::GenesisCommand, halt::HaltArguments,
    identity::IdentityCommand, invite::Invite, policy::PolicyCommand, rollback::LogCommand,
    user::UserCommand, wait_for,
};

/// Request and approve withdrawals, and manage wallets, keys and policies on a Strongroom server.
#[derive(Parser)]
#[command(name = "strongroom", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
pub struct CliArguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Show a proposal, and sign your vote.
    Approve(Approve),
    /// Open client accounts and house accounts.
    Account(WithUserConfig<AccountCommand>),
    /// Create and replace wallets, ask for withdrawals, and export descriptors of multisig wallets.
    Wallet(WithUserConfig<WalletCommand>),
    /// Show what the institution's own Lightning node can pay, and open and close its channels.
    Lightning(WithUserConfig<LightningCommand>),
    /// Carry transactions of multisig wallets to air-gapped cosigners, and back.
    Psbt(WithUserConfig<PsbtCommand>),
    /// Carry the log to air-gapped signers, and their responses back.
    Airgap(WithUserConfig<AirgapCommand>),
    /// Prepare your own computer for approving.
    #[command(subcommand)]
    Approver(enrollment_file::ApproverCommand),
    /// Create an invitation with which a user signs in for the first time. Prints its hash, which the
    /// governance configuration or a proposal must contain.
    Invite(Invite),
    /// Approval keys of users, and changes of the signers that hold a custody key.
    Key(WithUserConfig<KeyCommand>),
    /// Quarantine, release, enroll and retire signers.
    Signer(WithUserConfig<SignerCommand>),
    /// Stop every signer at once, without the server. Requires the security officer role.
    Halt(HaltArguments),
    /// Suspend and reinstate users and service accounts.
    User(WithUserConfig<UserCommand>),
    /// Sign prices.
    #[command(subcommand)]
    Price(PriceCommand),
    /// Check and propose policies.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Prove that wallets hold what clients are owed.
    #[command(subcommand)]
    Reserves(ReservesRequest),
    /// Review and sign the log's genesis entry.
    #[command(subcommand)]
    Genesis(GenesisCommand),
    /// Review and sign a rollback of the log.
    #[command(subcommand)]
    Log(LogCommand),
    /// Propose the server's new log keys, such as after a breach.
    #[command(subcommand)]
    Identity(IdentityCommand),
}

impl CliArguments {
    /// Runs the command. Its error is a message for the user.
    pub fn run(self, stdout: &mut CliOutput<'_>) -> Result<()> {
        if matches!(self.command, Command::Price(_) | Command::Approve(_)) {
            log_warnings();
        }
        self.command.run(stdout).map_err(explain_refusal)
    }
}

impl Command {
    fn run(self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Approve(approve) if approve.follow => wait_for(follow(&approve)),
            Self::Approve(approve) => approve.run(stdout),
            Self::Account(account) => account.command.run(&account.config, stdout),
            Self::Wallet(wallet) => wallet.command.run(&wallet.config, stdout),
            Self::Lightning(lightning) => lightning.command.run(&lightning.config, stdout),
            Self::Psbt(psbt) => psbt.command.run(&psbt.config, stdout),
            Self::Airgap(airgap) => airgap.command.run(&airgap.config, stdout),
            Self::Approver(enrollment_file::ApproverCommand::New(new)) => new.run(stdout),
            Self::Invite(invite) => invite.run(stdout),
            Self::Key(key) => key.command.run(&key.config, stdout),
            Self::Signer(signer) => signer.command.run(&signer.config, stdout),
            Self::Halt(halt) => halt.run(stdout),
            Self::User(user) => user.command.run(&user.config, stdout),
            Self::Price(PriceCommand::Follow(prices)) => prices.run(),
            Self::Policy(policy) => policy.run(stdout),
            Self::Reserves(reserves) => reserves.run(stdout),
            Self::Genesis(genesis) => genesis.run(stdout),
            Self::Log(LogCommand::Rollback(rollback)) => rollback.run(stdout),
            Self::Identity(identity) => identity.run(stdout),
        }
    }
}

/// Logs warnings to standard error, for commands that have no `[log]` settings.
pub fn log_warnings() {
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN);
    // Tests run several commands in one process. Only the first one can start logging.
    let _ = subscriber.with_writer(|| LogOutput).try_init();
}
