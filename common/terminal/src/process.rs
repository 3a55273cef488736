//! The start and end of a command: argument parsing, the async runtime, errors and exit codes.

use std::{
    fmt::{self, Display},
    io::{self, Write as _, stderr, stdout},
    path::Path,
    process::ExitCode,
};

use anyhow::{Result, anyhow};
use clap::{
    Command, Parser,
    builder::{PossibleValuesParser, TypedValueParser},
};
use strongroom_domain::{
    ErrorCode, Refusal,
    governance::Role,
    policy::{Label, LabelError},
};
use strongroom_secrets::{Memory, harden};

use crate::{CliOutput, sanitize};

/// The section on exit codes in a binary's help.
pub const EXIT_CODES: &str = "Exit codes:
  0  success
  1  local error, or another refusal
  2  invalid command line
  3  server unreachable
  4  not authorized
  5  denied by policy";

/// The error codes with which the policy, a freeze or compliance screening denies a request.
const POLICY_DENIALS: [ErrorCode; 9] = [
    ErrorCode::Policy,
    ErrorCode::DestinationAllowlist,
    ErrorCode::AmountTier,
    ErrorCode::MaxFee,
    ErrorCode::Frozen,
    ErrorCode::ScreeningRefused,
    ErrorCode::DestinationListed,
    ErrorCode::ClientInactive,
    ErrorCode::ReviewOverdue,
];

/// The classes of failure that scripts can tell apart. The discriminant is the exit code.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailureKind {
    /// A local error, or a refusal that has no class of its own.
    Other = 1,
    /// The server is down, or didn't respond in time. The request may have taken effect.
    Unreachable = 3,
    /// The credential is invalid, or lacks a role.
    NotAuthorized = 4,
    /// The policy, a freeze or compliance screening denies the request.
    DeniedByPolicy = 5,
}

/// An error that determines the exit code. Any other error exits with 1.
#[derive(Debug)]
pub struct Failure {
    /// The class of the failure.
    pub kind: FailureKind,
    message: String,
}

impl Failure {
    /// Creates an error of this kind.
    pub fn error(kind: FailureKind, message: impl Display) -> anyhow::Error {
        Self { kind, message: message.to_string() }.into()
    }

    /// Formats a refusal with its message first and its error code, for scripts and searches, last.
    pub fn refusal(message: impl Display, code: &str) -> anyhow::Error {
        let kind = if POLICY_DENIALS.iter().any(|denial| denial.id() == code) {
            FailureKind::DeniedByPolicy
        } else if [ErrorCode::RoleMissing.id(), ErrorCode::UserSuspended.id()].contains(&code) {
            FailureKind::NotAuthorized
        } else {
            FailureKind::Other
        };
        Self::error(kind, format!("{message} (code {code})"))
    }

    /// Returns the class of any error.
    pub fn kind_of(error: &anyhow::Error) -> FailureKind {
        error.downcast_ref::<Self>().map_or(FailureKind::Other, |failure| failure.kind)
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Implements `main` for a command-line binary: hardens the process, parses the arguments, runs
/// `command`, and prints any error to standard error.
pub fn run_main<A: Parser>(command: impl FnOnce(A, &mut CliOutput<'_>) -> Result<()>) -> ExitCode {
    // Lock only secrets into memory. The caches are large and not secret.
    harden(Memory::Secrets);
    let matches = with_group_examples(A::command()).get_matches();
    let arguments = A::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    let Err(error) = command(arguments, &mut CliOutput::to(&mut stdout())) else {
        return ExitCode::SUCCESS;
    };
    let error = explain_refusal(error);
    // A reader such as `head` closes the pipe once it has enough, which needs no message.
    let is_pipe_closed =
        error.downcast_ref::<io::Error>().map(io::Error::kind) == Some(io::ErrorKind::BrokenPipe);
    if !is_pipe_closed {
        let lines: Vec<_> = describe(&error).lines().map(sanitize).collect();
        // If standard error is closed too, nothing can be reported.
        let _ = writeln!(stderr(), "error: {}", locate_documentation(&lines.join("\n")));
    }
    ExitCode::from(Failure::kind_of(&error) as u8)
}

/// Joins an error with its causes, except those that its message already includes.
fn describe(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    text
}

/// Rewrites references such as `docs/operate/deploy.md` to the copy in the binary's package, if it
/// is installed. Otherwise they are relative to the repository.
pub(crate) fn locate_documentation(text: &str) -> String {
    let binary = std::env::current_exe().unwrap_or_default();
    let package = Path::new("/usr/share/doc").join(binary.file_name().unwrap_or_default());
    if !binary.starts_with("/usr") || !package.join("docs").is_dir() {
        return text.to_owned();
    }
    let package = package.display();
    text.replace(" docs/", &format!(" {package}/docs/"))
        .replace("(docs/", &format!("({package}/docs/"))
}

/// Gives each group of commands without examples the first example of its first three commands.
pub fn with_group_examples(command: Command) -> Command {
    let command = command.mut_subcommands(with_group_examples);
    if command.get_after_help().is_some() {
        return command;
    }
    let examples = command
        .get_subcommands()
        .filter_map(|child| Some(child.get_after_help()?.to_string().lines().nth(1)?.to_owned()));
    let examples: Vec<_> = examples.take(3).collect();
    command.after_help(format!("Examples:\n{}", examples.join("\n")))
}

/// Formats a local [`Refusal`] like one from the server. Other errors pass through.
pub fn explain_refusal(error: anyhow::Error) -> anyhow::Error {
    match error.downcast_ref::<Refusal>() {
        Some(Refusal { code, reason }) => Failure::refusal(reason, code.id()),
        None => error,
    }
}

/// Runs `work` to completion on a new Tokio runtime. Must not be called from async code.
pub fn wait_for<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| anyhow!("can't start the runtime: {error}"))?.block_on(work)
}

/// Returns a clap `value_parser` for a [`Role`], which lists all roles in the help.
pub fn parse_role() -> impl TypedValueParser<Value = Role> {
    PossibleValuesParser::new(Role::ALL.map(Role::name)).try_map(|name| {
        Role::ALL.into_iter().find(|role| role.name() == name).ok_or("unknown role")
    })
}

/// Parses a [`Label`], for use as a clap `value_parser`.
pub fn parse_label(text: &str) -> Result<Label, LabelError> {
    Label::try_from(text.to_owned())
}
