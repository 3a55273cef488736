//! The top-level command line of `strongroom`, and dispatch to its subcommands.

use anyhow::Result;
use clap::{Parser, Subcommand};
use strongroom_secrets::LogOutput;
use strongroom_terminal::{CliOutput, explain_refusal, wait_for};

use crate::{
    AccountCommand, AirgapCommand, Approve, KeyCommand, LightningCommand, PriceCommand,
    PsbtCommand, ReservesRequest, SignerCommand, WalletCommand, WithUserConfig, enrollment_file,
    follow, genesis::GenesisCommand, halt::HaltArguments, identity::IdentityCommand,
    invite::Invite, policy::PolicyCommand, rollback::LogCommand, user::UserCommand,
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
    /// Create and rotate wallets, request withdrawals, and export multisig descriptors.
    Wallet(WithUserConfig<WalletCommand>),
    /// Show the liquidity of the institution's Lightning node, and open and close channels.
    Lightning(WithUserConfig<LightningCommand>),
    /// Exchange PSBTs of multisig wallets with air-gapped cosigners.
    Psbt(WithUserConfig<PsbtCommand>),
    /// Exchange data with air-gapped signers.
    Airgap(WithUserConfig<AirgapCommand>),
    /// Set up this computer for approving.
    #[command(subcommand)]
    Approver(enrollment_file::ApproverCommand),
    /// Create an invitation for a user's first sign-in.
    ///
    /// Prints the invitation's hash, which goes into the governance configuration or a proposal.
    Invite(Invite),
    /// Manage approval keys, and refresh or reshare custody keys.
    Key(WithUserConfig<KeyCommand>),
    /// Quarantine, release, enroll and retire signers.
    Signer(WithUserConfig<SignerCommand>),
    /// Stop every signer at once, without the server. Requires the security officer role.
    Halt(HaltArguments),
    /// Suspend and reinstate users and service accounts.
    User(WithUserConfig<UserCommand>),
    /// Run a signed price feed.
    #[command(subcommand)]
    Price(PriceCommand),
    /// Check and propose policies.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Run proofs of reserves.
    #[command(subcommand)]
    Reserves(ReservesRequest),
    /// Review and sign the log's genesis entry.
    #[command(subcommand)]
    Genesis(GenesisCommand),
    /// Review and sign a rollback of the log.
    #[command(subcommand)]
    Log(LogCommand),
    /// Propose new log keys for the server, for example after a breach.
    #[command(subcommand)]
    Identity(IdentityCommand),
}

impl CliArguments {
    /// Runs the command. Errors are worded for display to the user.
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
    // Tests run several commands in one process, and only the first can install a subscriber.
    let _ = subscriber.with_writer(|| LogOutput).try_init();
}
