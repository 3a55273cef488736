//! The command-line reference, and the rules for every binary's help. Both work from the `--help` of
//! the built binaries.

use std::{
    path::{Path, PathBuf},
    process::Command,
    sync::LazyLock,
};

use strongroom_manual::CommandHelp;
use strongroom_sandbox::deployment::Binaries;

use crate::page::{Markdown, anchor, check_block, in_repository};

const MAX_SUMMARY_LENGTH: usize = 60;

/// Every binary that users get has a package, and so a directory in `packaging/`.
static BINARIES: LazyLock<Vec<CommandHelp>> = LazyLock::new(|| {
    let packages = in_repository("packaging").read_dir().unwrap();
    let packages = packages.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = packages.filter(|name| name.starts_with("strongroom")).collect();
    names.sort();
    names.iter().map(|name| CommandHelp::read(&built(name)).unwrap()).collect()
});

fn built(binary: &str) -> PathBuf {
    Path::new(Binaries::built().cli().get_program()).with_file_name(binary)
}

fn all_commands() -> Vec<&'static CommandHelp> {
    BINARIES.iter().flat_map(CommandHelp::flatten).collect()
}

/// Returns a row that links to a command. `strongroom signer` and `strongroom-signer` have the same
/// anchor, so the later one's gets a number.
fn link(command: &CommandHelp) -> [String; 2] {
    let target = anchor(&command.name);
    let earlier = all_commands().into_iter().take_while(|other| other.name != command.name);
    let suffix = match earlier.filter(|other| anchor(&other.name) == target).count() {
        0 => String::new(),
        count => format!("-{count}"),
    };
    [format!("[`{}`](#{target}{suffix})", command.word()), command.summary().into()]
}

#[test]
fn golden_page_has_every_command_of_every_binary() {
    let mut page = Markdown::default();
    page.table(["Binary", "Description"], BINARIES.iter().map(link));
    for help in all_commands() {
        let name = &help.name;
        page.heading(name.split(' ').count() + 1, &format!("`{name}`"));
        page.text(&help.about);
        page.code("text", &help.usage);
        // The options that all of a binary's commands have are listed once.
        let root = BINARIES.iter().find(|root| name.starts_with(&format!("{} ", root.name)));
        let is_own = |[syntax, _]: &&[String; 2]| {
            root.is_none_or(|root| root.arguments.iter().all(|[other, _]| other != syntax))
        };
        let arguments = help.arguments.iter().filter(is_own);
        page.table(
            ["Argument", "Description"],
            arguments.map(|[syntax, text]| [format!("`{syntax}`"), text.clone()]),
        );
        page.table(["Command", "Description"], help.subcommands.iter().map(link));
        let is_group = root.is_some() && !help.subcommands.is_empty();
        if !is_group {
            page.code("text", help.trailer.trim());
        }
    }
    check_block("cli.md", "commands", &page);
}

/// Splits a command line at spaces outside quotes.
fn words(line: &str) -> Vec<String> {
    let mut quote = None;
    let is_separator = |character: char| {
        if matches!(character, '"' | '\'') && quote.is_none_or(|open| open == character) {
            quote = quote.xor(Some(character));
        }
        character == ' ' && quote.is_none()
    };
    let words = line.split(is_separator).filter(|word| !word.is_empty());
    words.map(|word| word.trim_matches(['"', '\'']).to_owned()).collect()
}

/// Returns what is wrong with the syntax of a command line, if anything.
fn syntax_error(line: &str) -> Option<String> {
    let mut words = words(line);
    let binary = BINARIES.iter().find(|binary| binary.name == words[0])?;
    // The rebuilt definition knows global options only on the last subcommand.
    words.retain(|word| word != "--json");
    let error = binary.to_clap().try_get_matches_from(words).err()?;
    error.use_stderr().then(|| format!("{line}\n    {}", error.to_string().lines().next().unwrap()))
}

#[test]
fn every_command_has_a_short_summary_and_a_valid_example() {
    let mut wrong = Vec::new();
    for help in all_commands() {
        let name = &help.name;
        if help.summary().is_empty() || help.summary().chars().count() > MAX_SUMMARY_LENGTH {
            wrong.push(format!(
                "{name}: the summary must have 1 to {MAX_SUMMARY_LENGTH} characters"
            ));
        }
        let examples = help.trailer.lines().map(str::trim).filter(|line| line.starts_with(name));
        let examples: Vec<_> = examples.collect();
        if examples.is_empty() {
            wrong.push(format!("{name}: there is no example"));
        }
        wrong.extend(examples.into_iter().filter_map(syntax_error));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns the path and content of the repository's files that match these patterns.
fn files(patterns: &[&str]) -> Vec<(String, String)> {
    let mut git = Command::new("git");
    git.args(["ls-files", "--"])
        .args(patterns)
        .args([":!CHANGELOG.md", ":!docs/internals/decisions"]);
    let listed =
        String::from_utf8(git.current_dir(in_repository("")).output().unwrap().stdout).unwrap();
    let read =
        |path: &str| Some((path.to_owned(), std::fs::read_to_string(in_repository(path)).ok()?));
    listed.lines().filter_map(read).collect()
}

#[test]
fn the_command_lines_in_the_documentation_are_valid() {
    let mut wrong = Vec::new();
    for (path, text) in files(&["*.md", ":!docs/reference/cli.md"]) {
        let blocks = text.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
        for line in blocks.flat_map(|block| {
            block.replace("\\\n", " ").lines().map(str::to_owned).collect::<Vec<_>>()
        }) {
            let line = line.trim().trim_start_matches("sudo ");
            let end =
                [" #", " |", " >", " < ", " &", ";"].iter().filter_map(|end| line.find(end)).min();
            let line = &line[..end.unwrap_or(line.len())];
            if line.starts_with("strongroom") {
                wrong.extend(syntax_error(line).map(|error| format!("{path}: {error}")));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Errors, alerts, pages and the documentation tell users what to run.
#[test]
fn every_command_that_a_text_names_exists() {
    let mut wrong = Vec::new();
    for (path, text) in files(&["*.md", "*.rs", "*.toml", "*.html"]) {
        let text = text.replace("<code>", "`").replace("</code>", "`");
        for mention in
            text.split("`strongroom").skip(1).filter_map(|rest| rest.split(['`', '\n']).next())
        {
            let mention = format!("strongroom{mention}");
            let mut words = mention.split(' ');
            let first = words.next().unwrap();
            let mut command = BINARIES.iter().find(|binary| binary.name == first);
            let is_word = |word: &&str| {
                word.starts_with(char::is_lowercase)
                    && word.chars().all(|c| c.is_lowercase() || c == '-')
            };
            for word in words.take_while(is_word) {
                let Some(group) = command.filter(|group| !group.subcommands.is_empty()) else {
                    break;
                };
                command = group.subcommands.iter().find(|child| child.word() == word);
                if command.is_none() {
                    wrong.push(format!("{path}: {mention}"));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
