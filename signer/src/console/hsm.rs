//! `strongroom-signer hsm check`: reports what an HSM supports, before any ceremony depends on it.
//!
//! It needs no identity or log, and calls the HSM without a timeout, so that a slow device is
//! measured rather than reported as unavailable.
//!
//! The *features* are the signing protocols, and *sealing* (encryption of the signer's files at
//! rest). A feature needs a *waiver* if the HSM's keys fail one of our attribute checks, such as
//! proof that they were generated in the device.

use std::{
    fs,
    io::{Write, stdout},
    path::{Path, PathBuf},
    process::ExitCode,
    time::Duration,
};

use clap::{Args, builder::PossibleValuesParser};
use serde::{Deserialize, Serialize};
use serde_json::json;
use strongroom_domain::key::{Protocol, Waiver};
use strongroom_keystore::{
    HsmConfig,
    pkcs11::{HsmError, HsmToken, HsmTrial, KeyKind},
};
use strongroom_secrets::{RefusedPin, act_as_owner_of};

use super::{ResultPrinter, files::SignerConfigFile};
use crate::BoxError;

#[derive(Args)]
pub(crate) struct CheckArguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// What to try. Default: everything
    #[arg(value_parser = PossibleValuesParser::new(features().map(|(name, _)| name)))]
    features: Vec<String>,
}

/// The part of `signer.toml` that the check reads.
#[derive(Deserialize)]
struct CheckConfig {
    data: Option<PathBuf>,
    hsm: HsmConfig,
}

/// The outcome for one feature, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Supported,
    NeedsWaiver,
    Unsupported,
    Failed,
}

/// Lists each HSM protocol with its kind of key, and then sealing.
fn features() -> impl Iterator<Item = (&'static str, Option<KeyKind>)> {
    let all = Protocol::ALL.into_iter();
    let protocols = all.map(|protocol| (protocol.name(), KeyKind::for_protocol(protocol)));
    protocols.filter(|(_, kind)| kind.is_some()).chain([("sealing", None)])
}

/// Prints a line for each feature, and returns the exit code of the worst one.
pub(crate) fn check(
    arguments: &CheckArguments,
    printer: ResultPrinter,
) -> Result<ExitCode, BoxError> {
    let (config, refused_pin) = read_config(&arguments.file.config)?;
    let timeout = Duration::from_secs(config.timeout_s.get());
    let hsm = HsmToken::without_login(config, refused_pin)?;
    hsm.probe()?;
    let description = hsm.description().unwrap_or_default();
    // Text is printed at once, because a slow device takes minutes.
    let print_line =
        |line: String| if printer.is_json { Ok(()) } else { writeln!(stdout(), "{line}") };
    print_line(format!("{}: {description}", hsm.label()))?;
    let mut results = Vec::new();
    let wanted = &arguments.features;
    let mut worst = Verdict::Supported;
    for (name, kind) in features() {
        if wanted.is_empty() || wanted.iter().any(|wanted| wanted == name) {
            let trial = kind.map_or_else(|| hsm.try_sealing(), |kind| hsm.try_signing(kind));
            let (verdict, text) = describe(trial, timeout);
            print_line(format!("{name:<20}{text}"))?;
            results.push(json!({ "feature": name, "verdict": verdict, "detail": text }));
            worst = worst.max(verdict);
        }
    }
    if printer.is_json {
        printer.print(&json!({ "hsm": description, "features": results }), "")?;
    }
    Ok(ExitCode::from(match worst {
        Verdict::Supported => 0,
        Verdict::NeedsWaiver => 10,
        Verdict::Unsupported => 11,
        Verdict::Failed => 1,
    }))
}

/// Returns the `[hsm]` table, and the file that records a refused PIN. That is the signer's own if
/// there is a data directory, so that the two together try a wrong PIN only once.
fn read_config(path: &Path) -> Result<(HsmConfig, PathBuf), BoxError> {
    let name = path.display();
    let text = fs::read_to_string(path).map_err(|error| format!("can't read {name}: {error}"))?;
    let CheckConfig { data, mut hsm } =
        toml::from_str(&text).map_err(|error| format!("{name}: {error}"))?;
    let directory = path.parent().unwrap_or(Path::new(""));
    hsm.resolve_paths(directory);
    let refused_pin = match data.map(|data| directory.join(data)) {
        Some(data) => act_as_owner_of(&data).map(|()| data.join("refused-pin"))?,
        None => RefusedPin::default_file(&hsm.pin_file),
    };
    Ok((hsm, refused_pin))
}

fn describe(trial: Result<HsmTrial, HsmError>, timeout: Duration) -> (Verdict, String) {
    let HsmTrial { waivers, generation, operation } = match trial {
        Ok(trial) => trial,
        Err(HsmError::Unsupported { mechanism, code }) => {
            return (Verdict::Unsupported, format!("unsupported: {mechanism} ({code})"));
        }
        Err(HsmError::KeyUnfit { what, .. }) => {
            return (Verdict::Unsupported, format!("unsupported: {what}"));
        }
        Err(error) => return (Verdict::Failed, format!("failed: {error}")),
    };
    let slow = if generation.max(operation) > timeout { "; raise timeout_s" } else { "" };
    let timing = format!("(generation {generation:.1?}, use {operation:.1?}{slow})");
    if waivers.is_empty() {
        (Verdict::Supported, format!("supported {timing}"))
    } else {
        (Verdict::NeedsWaiver, format!("needs waiver {} {timing}", Waiver::list(&waivers)))
    }
}
