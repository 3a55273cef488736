//! Reads a built binary's commands from its `--help`, from which the packages' man pages and shell
//! completions and the command-line reference are generated.
//!
//! Going through the help means that no binary links a generator, least of all the signer, and that
//! a package documents exactly the build that it contains.
//!
//! # Example
//!
//! ```
//! let help = "Greet.\n\nUsage: greet [OPTIONS]\n\nOptions:\n      --name <NAME>  Whom to greet\n";
//! let command = strongroom_manual::CommandHelp::parse("greet", help)?.to_clap();
//! assert!(command.try_get_matches_from(["greet", "--name", "Ada"]).is_ok());
//! # Ok::<(), anyhow::Error>(())
//! ```
//!
//! # Where to start
//!
//! - [`CommandHelp`]: one command, with all its subcommands.

use std::{path::Path, process};

use anyhow::{Context as _, Result, ensure};
use clap::{Arg, ArgAction, Command, ValueHint, builder::PossibleValuesParser};

/// The parts of clap's long help for one command.
#[derive(Default)]
pub struct CommandHelp {
    /// The binary and the subcommands that lead here, such as `strongroom freeze create`.
    pub name: String,
    /// The summary, and then any further paragraphs.
    pub about: String,
    /// The synopsis, without `Usage:`.
    pub usage: String,
    /// The syntax and description of each argument and option, except `--help` and `--version`.
    pub arguments: Vec<[String; 2]>,
    /// What follows the options, such as examples.
    pub trailer: String,
    /// The subcommands, in the order of the help.
    pub subcommands: Vec<CommandHelp>,
}

impl CommandHelp {
    /// Runs `binary` with `--help` for itself and each of its subcommands.
    pub fn read(binary: &Path) -> Result<Self> {
        let name = binary.file_name().context("expected the path of a binary")?;
        Self::read_command(binary, &name.to_string_lossy())
    }

    fn read_command(binary: &Path, name: &str) -> Result<Self> {
        let mut command = process::Command::new(binary);
        command.args(name.split(' ').skip(1)).arg("--help").env("NO_COLOR", "1");
        let output = command.output().with_context(|| format!("can't run {}", binary.display()))?;
        ensure!(output.status.success(), "`{name} --help` failed");
        let mut help = Self::parse(name, &String::from_utf8(output.stdout)?)?;
        for subcommand in &mut help.subcommands {
            *subcommand = Self::read_command(binary, &subcommand.name)?;
        }
        Ok(help)
    }

    /// Parses one command's help. Its subcommands get only their names.
    pub fn parse(name: &str, text: &str) -> Result<Self> {
        let (about, rest) = text.split_once("Usage: ").context("the help has no usage")?;
        let (usage, rest) = rest.split_once("\n\n").context("the help has no options")?;
        let mut help =
            Self { name: name.into(), about: about.into(), usage: usage.into(), ..Self::default() };
        let mut section = "";
        let mut has_seen_options = false;
        for line in rest.lines() {
            let content = line.trim_start();
            let indent = line.len() - content.len();
            if indent == 0 && !line.is_empty() {
                section = line;
            }
            has_seen_options |= section == "Options:";
            let is_argument = section == "Arguments:" || section == "Options:";
            if !is_argument && has_seen_options {
                help.trailer.extend([line, "\n"]);
            } else if indent == 0 || content.is_empty() {
                // A heading, or the space between two items.
            } else if indent >= 10 {
                // In the long format, a description is on the lines below its option.
                let [_, description] = help.arguments.last_mut().context("a stray description")?;
                let is_open = description.ends_with(char::is_alphanumeric);
                description
                    .extend([if is_open { ". " } else { " " }, content.trim_start_matches("- ")]);
            } else {
                let (first, description) = content.split_once("  ").unwrap_or((content, ""));
                // Every section before the arguments lists commands.
                if is_argument {
                    help.arguments.push([first.into(), description.into()]);
                } else if first != "help" {
                    help.subcommands
                        .push(Self { name: format!("{name} {first}"), ..Self::default() });
                }
            }
        }
        help.arguments.retain(|[syntax, _]| syntax != "-h, --help" && syntax != "-V, --version");
        Ok(help)
    }

    /// Returns the first line of [`Self::about`], without a final period.
    pub fn summary(&self) -> &str {
        self.about.lines().next().unwrap_or_default().trim_end_matches('.')
    }

    /// Returns the last word of [`Self::name`].
    pub fn word(&self) -> &str {
        self.name.rsplit(' ').next().unwrap_or_default()
    }

    /// Returns this command and all below it, each before its subcommands.
    pub fn flatten(&self) -> Vec<&Self> {
        std::iter::once(self).chain(self.subcommands.iter().flat_map(Self::flatten)).collect()
    }

    /// Rebuilds the command's definition for clap's generators. It has the syntax of the original,
    /// but doesn't validate values or know which options exclude each other.
    pub fn to_clap(&self) -> Command {
        Command::new(self.word().to_owned())
            .about(self.summary().to_owned())
            .long_about(self.about.trim().to_owned())
            .after_long_help(self.trailer.trim().to_owned())
            .disable_help_subcommand(true)
            .subcommand_negates_reqs(true)
            .args(self.arguments.iter().map(|[syntax, text]| self.argument(syntax, text.trim())))
            .subcommands(self.subcommands.iter().map(Self::to_clap))
    }

    /// Rebuilds an argument from a syntax such as `--out <FILE>`, `--json` or `[USER]...`.
    fn argument(&self, syntax: &str, description: &str) -> Arg {
        let long = syntax.split(' ').find_map(|word| word.strip_prefix("--"));
        let value = syntax.split(' ').find(|word| word.starts_with(['<', '[']));
        let mut argument = Arg::new(syntax.to_owned()).help(description.to_owned());
        if let Some(long) = long {
            argument = argument.long(long.to_owned());
        }
        let Some(value) = value else { return argument.action(ArgAction::SetTrue) };
        let name = value.trim_matches(['<', '>', '[', ']', '.']);
        // The usage puts alternatives in a group, such as `<--client <CLIENT>|--everything>`.
        let is_required = long
            .map_or(value.starts_with('<'), |long| self.usage.contains(&format!(" --{long} <")));
        argument = argument
            .value_name(name.to_owned())
            .required(is_required)
            .value_hint(ValueHint::AnyPath);
        if value.ends_with("...") {
            argument = argument.num_args(1..);
        }
        let choices =
            description.split_once("[possible values: ").and_then(|(_, rest)| rest.split_once(']'));
        if let Some((choices, _)) = choices {
            let choices = choices.split(", ").map(str::to_owned);
            argument = argument
                .value_parser(PossibleValuesParser::new(choices))
                .hide_possible_values(true);
        }
        argument.action(if long.is_some() { ArgAction::Append } else { ArgAction::Set })
    }
}
