//! `strongroom policy`: lints, tests and proposes policies. The policy commands that need the log
//! are in `strongroom-server`.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_domain::{
    policy::{Groups, Label, Policy, lint, lint_observers},
    reason::ReasonRenderer,
};
use strongroom_terminal::{CliOutput, read_text, wait_for};

use crate::{
    UserConfigFile,
    policy_file::{self, Examples, WELL_KNOWN, imitations, invent_groups},
};

#[derive(Subcommand)]
pub(crate) enum PolicyCommand {
    /// Find rules that never apply, contradictions and gaps in a policy.
    Lint(Lint),
    /// Test a policy against its examples.
    Test(Test),
    /// Print well-known tokens and contracts in policy file syntax, each with the source of its
    /// address.
    Tokens,
    /// Propose a new policy to the quorum.
    Propose(Propose),
}

impl PolicyCommand {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        match self {
            Self::Lint(lint) => lint.run(stdout),
            Self::Test(test) => test.run(stdout),
            Self::Tokens => stdout.text(WELL_KNOWN),
            Self::Propose(propose) => propose.run(stdout),
        }
    }
}

/// Reads a policy file, and gives the policy `version`. The file has no version, because the
/// proposal sets it. For linting and testing, any version will do.
pub fn read_policy(path: &Path, version: u32) -> Result<Policy> {
    policy_file::read(&read_text(path)?, version)
}

#[derive(Args)]
pub(crate) struct Lint {
    /// The policy file.
    policy: PathBuf,
    /// A group and its number of users, such as `treasury=3`. Can be repeated.
    /// `strongroom-server policy lint` reads the groups from the log instead.
    #[arg(long = "group", value_name = "NAME=USERS", required = true, value_parser = parse_group)]
    groups: Vec<(Label, u8)>,
}

fn parse_group(text: &str) -> Result<(Label, u8)> {
    let (name, size) = text.split_once('=').context("expected a name and size, such as desk=3")?;
    Ok((Label::try_from(name.to_owned())?, size.parse()?))
}

impl Lint {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let groups = invent_groups(self.groups.clone());
        print_findings(&read_policy(&self.policy, 1)?, &groups, None, stdout)
    }
}

/// Prints the linter's findings, and fails if there are any. `observers` is the number of enrolled
/// observers, if known.
pub fn print_findings(
    policy: &Policy,
    groups: &Groups,
    observers: Option<usize>,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let mut findings = lint(policy, groups);
    findings.extend(lint_observers(policy, observers));
    findings.extend(imitations(policy)?);
    if findings.is_empty() {
        return stdout.text("no findings\n");
    }
    let renderer = ReasonRenderer::default().with_tokens(&policy.tokens);
    for finding in &findings {
        let kind = serde_json::to_value(finding.kind)?;
        let kind = kind.as_str().unwrap_or_default().to_owned();
        stdout.text(&format!(
            "{}: {kind}: {}\n",
            finding.rule,
            renderer.message(&finding.reason)
        ))?;
    }
    let noun = if findings.len() == 1 { "finding" } else { "findings" };
    bail!("{} {noun} to review before you propose this policy", findings.len())
}

#[derive(Args)]
pub(crate) struct Test {
    /// The policy file.
    policy: PathBuf,
    /// The examples file. Default: `NAME.examples.toml` next to the policy.
    #[arg(long, value_name = "FILE")]
    examples: Option<PathBuf>,
    /// Print each rule's verdict on each example.
    #[arg(long)]
    verdicts: bool,
}

impl Test {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        let policy = read_policy(&self.policy, 1)?;
        let default_file = || self.policy.with_extension("examples.toml");
        let examples = self.examples.clone().unwrap_or_else(default_file);
        let results = Examples::read(&read_text(&examples)?)?.run(&policy)?;
        let mut wrong = 0_usize;
        for example in &results {
            let word = if example.differs.is_empty() { "ok  " } else { "FAIL" };
            stdout.text(&format!("{word} {}\n", example.name))?;
            for differs in &example.differs {
                stdout.text(&format!("       {differs}\n"))?;
            }
            if self.verdicts || !example.differs.is_empty() {
                for verdict in &example.verdicts {
                    stdout.text(&format!("       - {verdict}\n"))?;
                }
            }
            wrong = wrong.saturating_add(usize::from(!example.differs.is_empty()));
        }
        if wrong > 0 {
            let total = results.len();
            bail!("{wrong} of {total} examples failed: the policy didn't decide as expected");
        }
        stdout.text(&format!("{} examples, all met\n", results.len()))
    }
}

#[derive(Args)]
pub(crate) struct Propose {
    /// The policy file.
    policy: PathBuf,
    #[command(flatten)]
    config: UserConfigFile,
}

impl Propose {
    fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        // Catch mistakes in the file before contacting the server.
        read_policy(&self.policy, 1)?;
        let server_client = self.config.connect()?;
        let response = wait_for(async {
            let in_force = server_client.get("/policy").await?;
            let version = in_force.get("version").and_then(Value::as_u64).unwrap_or_default();
            let next = u32::try_from(version.saturating_add(1)).unwrap_or(u32::MAX);
            let proposed = read_policy(&self.policy, next)?;
            let request = json!({ "subject": { "policy_change": proposed } });
            server_client.post("/approvals", &request).await
        });
        stdout.json(&response?)
    }
}
