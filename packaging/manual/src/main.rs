//! Writes a binary's man pages and shell completions into a Debian package's tree.

use std::{fs, path::PathBuf};

use anyhow::Result;
use clap::Parser;
use clap_complete::Shell;
use strongroom_manual::CommandHelp;

/// Write a binary's man pages and shell completions.
#[derive(Parser)]
struct Arguments {
    /// The built binary.
    binary: PathBuf,
    /// The package's `usr/share`.
    #[arg(long)]
    out: PathBuf,
}

fn main() -> Result<()> {
    let Arguments { binary, out } = Arguments::parse();
    let help = CommandHelp::read(&binary)?;
    let name = &help.name;
    let command = help.to_clap();
    let pages = out.join("man/man1");
    fs::create_dir_all(&pages)?;
    for subcommand in help.flatten() {
        // With hyphens, the page of `strongroom signer` would collide with `strongroom-signer`'s.
        let title = subcommand.name.replace(' ', "_");
        let page =
            subcommand.to_clap().bin_name(subcommand.name.clone()).display_name(title.clone());
        let mut roff = Vec::new();
        clap_mangen::Man::new(page).source("Strongroom").render(&mut roff)?;
        let roff = String::from_utf8(roff)?
            .replace(".SH EXTRA\nExamples:", ".SH EXAMPLES\n.nf")
            .replace(".SH EXTRA\nExample:", ".SH EXAMPLES\n.nf");
        let escaped = title.replace('-', "\\-");
        let roff = roff.replace(&format!("\n{escaped}\\-"), &format!("\n{escaped}_"));
        fs::write(pages.join(format!("{title}.1")), roff)?;
    }
    for (shell, directory, file) in [
        (Shell::Bash, "bash-completion/completions", name.clone()),
        (Shell::Zsh, "zsh/vendor-completions", format!("_{name}")),
        (Shell::Fish, "fish/vendor_completions.d", format!("{name}.fish")),
    ] {
        let mut script = Vec::new();
        // The Bash generator mangles a hyphen in the binary's name in two different ways, after
        // which no subcommand completes.
        let placeholder = name.replace('-', "HYPHEN");
        let mut command = command.clone().name(&placeholder);
        clap_complete::generate(shell, &mut command, &placeholder, &mut script);
        let script = String::from_utf8(script)?.replace(&placeholder, name);
        fs::create_dir_all(out.join(directory))?;
        fs::write(out.join(directory).join(file), script)?;
    }
    Ok(())
}
