//! `strongroom policy`: reads, checks, tries out and proposes a policy.

use std::{
    path::{Path, PathBuf},
    str::FromStr,
};

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use strongroom_client::{Say, UserConfigFile, cant_read, wait_for};
use strongroom_domain::{
    PersonId,
    charter::CharterInForce,
    policy::{Groups, Label, Policy, lint, lint_observers},
};
use uuid::Uuid;

use crate::{
    ServerConfigFile, log,
    policy_file::{self, Examples, WELL_KNOWN, imitations},
    rehearsal::{Difference, Rehearsed, rehearse},
};

#[derive(Subcommand)]
pub enum PolicyCommand {
    /// Write the policy in force as a file that you can change and propose.
    Show(Show),
    /// Find rules that never apply, contradictions and gaps in a policy.
    Lint(Lint),
    /// Check that a policy decides as its examples expect.
    Test(Test),
    /// Write well-known tokens as a policy file has them, each with the page where its issuer names the contract.
    Tokens,
    /// Compare how a policy and the one in force at the time decide about all past transfer requests.
    DryRun(DryRun),
    /// Ask the quorum to put a policy in force.
    Propose(Propose),
}

impl PolicyCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::Show(show) => show.run(say),
            Self::Lint(lint) => lint.run(say),
            Self::Test(test) => test.run(say),
            Self::Tokens => say.text(WELL_KNOWN),
            Self::DryRun(dry_run) => dry_run.run(say),
            Self::Propose(propose) => propose.run(say),
        }
    }
}

/// The file contains no version, because the proposal sets it. For a mere check, any version will do.
fn read_policy(path: &Path, version: u32) -> Result<Policy> {
    Ok(policy_file::read(&read_text(path)?, version)?)
}

fn read_text(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).map_err(|error| cant_read(path, error))
}

#[derive(Args)]
pub struct Show {
    #[command(flatten)]
    config: ServerConfigFile,
}

impl Show {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let state = log::state(&self.config.read()?)?;
        let policy = &state.charter.in_force()?.policy;
        say.text(&format!("# Version {} of the policy.\n", policy.version))?;
        say.text(&policy_file::write(policy)?)
    }
}

#[derive(Args)]
pub struct Lint {
    /// The policy file.
    policy: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
    /// A group and its number of people, such as `treasury=3`. Can be repeated. Default: the groups in the server's
    /// log.
    #[arg(long = "group", value_name = "NAME=PEOPLE", conflicts_with = "config")]
    groups: Vec<GroupSize>,
}

#[derive(Clone)]
struct GroupSize(Label, u8);

impl FromStr for GroupSize {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}`: expected a group and its size, such as treasury=3");
        let (name, size) = text.split_once('=').ok_or_else(wrong)?;
        let name = Label::try_from(name.to_owned()).map_err(|error| error.to_string())?;
        Ok(Self(name, size.parse().map_err(|_| wrong())?))
    }
}

impl Lint {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let policy = read_policy(&self.policy, 1)?;
        let config = self.groups.is_empty().then(|| self.config.read()).transpose()?;
        let state = config.as_ref().map(log::state).transpose()?;
        let charter = state.as_ref().map(|state| state.charter.in_force()).transpose()?;
        let groups = charter.map_or_else(|| invent_groups(&self.groups), CharterInForce::groups);
        let mut findings = lint(&policy, &groups);
        findings
            .extend(lint_observers(&policy, charter.map(|charter| charter.observers().count())));
        findings.extend(imitations(&policy)?);
        if findings.is_empty() {
            return say.text("no findings\n");
        }
        for finding in &findings {
            let kind = serde_json::to_value(finding.kind)?;
            let kind = kind.as_str().unwrap_or_default().to_owned();
            say.text(&format!("{}: {kind}: {}\n", finding.rule, finding.reason))?;
        }
        bail!("{} findings: read them before you propose this policy", findings.len())
    }
}

/// Invents people, so that each group has the given size.
fn invent_groups(sizes: &[GroupSize]) -> Groups {
    let mut next = 0_u128;
    let mut group = |size: u8| {
        let person = |_| {
            next = next.saturating_add(1);
            PersonId(Uuid::from_u128(next))
        };
        (0..size).map(person).collect()
    };
    sizes.iter().map(|GroupSize(name, size)| (name.clone(), group(*size))).collect()
}

#[derive(Args)]
pub struct Test {
    /// The policy file.
    policy: PathBuf,
    /// The file with examples. Default: `NAME.examples.toml` beside the policy.
    #[arg(long, value_name = "FILE")]
    examples: Option<PathBuf>,
    /// Print what each rule says about each example.
    #[arg(long)]
    verdicts: bool,
}

impl Test {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let policy = read_policy(&self.policy, 1)?;
        let default_file = || self.policy.with_extension("examples.toml");
        let examples = self.examples.clone().unwrap_or_else(default_file);
        let results = Examples::read(&read_text(&examples)?)?.run(&policy)?;
        let mut wrong = 0_usize;
        for example in &results {
            let word = if example.differs.is_empty() { "ok  " } else { "FAIL" };
            say.text(&format!("{word} {}\n", example.name))?;
            for differs in &example.differs {
                say.text(&format!("       {differs}\n"))?;
            }
            if self.verdicts || !example.differs.is_empty() {
                for verdict in &example.verdicts {
                    say.text(&format!("       - {verdict}\n"))?;
                }
            }
            wrong = wrong.saturating_add(usize::from(!example.differs.is_empty()));
        }
        if wrong > 0 {
            let total = results.len();
            bail!("the policy decides {wrong} of {total} examples otherwise than expected");
        }
        say.text(&format!("{} examples, all met\n", results.len()))
    }
}

#[derive(Args)]
pub struct DryRun {
    /// The policy file.
    policy: PathBuf,
    #[command(flatten)]
    config: ServerConfigFile,
    /// Print JSON instead of text.
    #[arg(long)]
    json: bool,
}

impl DryRun {
    pub(super) fn run(&self, say: &mut Say<'_>) -> Result<()> {
        let policy = read_policy(&self.policy, 1)?;
        let mut requests = 0_u64;
        let mut differ = Vec::new();
        let audited = log::walk(&self.config.read()?, |before, recorded, _| {
            if let Some(rehearsed) = rehearse(&policy, before, recorded) {
                requests = requests.saturating_add(1);
                if !rehearsed.differences.is_empty() {
                    differ.push(rehearsed);
                }
            }
        })?;
        let head = audited.head();
        if self.json {
            return say.json(&json!({
                "head": { "position": head.position, "leaf": head.leaf },
                "requests": requests,
                "differ": differ,
            }));
        }
        for rehearsed in &differ {
            say.text(&format!(
                "entry {}: {} (transfer {})\n",
                rehearsed.position, rehearsed.what, rehearsed.transfer
            ))?;
            for difference in &rehearsed.differences {
                say.text(&format!("    {}\n", describe(difference)))?;
            }
        }
        say.text(&format!(
            "{} of {requests} requests up to entry {} would have gone another way: {} refused, {} let \
             through, {} delayed longer, {} asked more people\n",
            differ.len(),
            head.position,
            count(&differ, |difference| matches!(difference, Difference::Refused { .. })),
            count(&differ, |difference| matches!(difference, Difference::Allowed)),
            count(&differ, |difference| {
                matches!(difference, Difference::Delay { then, proposed } if proposed > then)
            }),
            count(&differ, |difference| {
                matches!(difference, Difference::Approvals { then, proposed } if proposed > then)
            }),
        ))
    }
}

#[derive(Args)]
pub struct Propose {
    /// The policy file.
    policy: PathBuf,
    #[command(flatten)]
    config: UserConfigFile,
}

impl Propose {
    fn run(&self, say: &mut Say<'_>) -> Result<()> {
        // Finds a mistake in the file before anything is sent.
        read_policy(&self.policy, 1)?;
        let server_client = self.config.connect()?;
        let answer = wait_for(async {
            let in_force = server_client.get("/policy").await?;
            let version = in_force.get("version").and_then(Value::as_u64).unwrap_or_default();
            let next = u32::try_from(version.saturating_add(1)).unwrap_or(u32::MAX);
            let proposed = read_policy(&self.policy, next)?;
            let request = json!({ "subject": { "policy-change": proposed } });
            server_client.post("/proposals", &request).await
        });
        say.json(&answer?)
    }
}

fn count(differ: &[Rehearsed], wanted: impl Fn(&Difference) -> bool) -> usize {
    differ.iter().filter(|rehearsed| rehearsed.differences.iter().any(&wanted)).count()
}

fn describe(difference: &Difference) -> String {
    match difference {
        Difference::Refused { reason } => {
            format!("would have been refused: {}", reason.join("; "))
        }
        Difference::Allowed => "was refused, would have been let through".to_owned(),
        Difference::Delay { then, proposed } => {
            format!("would have waited {proposed} s instead of {then} s")
        }
        Difference::Approvals { then, proposed } => {
            format!("would have asked for {proposed} approvals instead of {then}")
        }
        Difference::OtherPeople => "would have asked other people".to_owned(),
    }
}
