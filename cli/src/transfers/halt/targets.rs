//! Maintains the `[halt]` table of a user's configuration. Nothing here contacts the server.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::json;
use strongroom_domain::{
    deployment::DeploymentSettings,
    governance::{Enrollment, GovernanceConfig},
    policy::Label,
};
use strongroom_secrets::{IfExists, write_durably};
use strongroom_setup::TrustArguments;
use strongroom_terminal::{CliOutput, Lines, counted, read_json, read_text};

use super::{HaltConfig, HaltTarget};
use crate::{UserConfigFile, display::joined, keys::signer::read_enrollment};

/// The part of a connected signer's enrollment file that isn't in the log.
#[derive(Deserialize)]
struct HaltAddress {
    halt_address: String,
}

impl HaltConfig {
    /// Returns the table for a deployment's initial signers.
    pub(crate) fn for_deployment(
        governance: &GovernanceConfig,
        settings: &DeploymentSettings,
    ) -> Result<Self> {
        let mut halt = Self { log: governance.log, signers: BTreeMap::new() };
        for signer in &governance.signers {
            if let Some(address) = settings.halt_addresses.get(&signer.id) {
                halt.insert(signer, address.clone())?;
            }
        }
        Ok(halt)
    }

    /// Adds a signer, or updates it if it is already there.
    fn insert(&mut self, signer: &Enrollment, address: String) -> Result<()> {
        let name = signer.label.clone().context("a signer has no name")?;
        self.signers.retain(|_, target| target.id != signer.id);
        let target =
            HaltTarget { address, id: signer.id, identity_key: signer.identity_key.clone() };
        let earlier = self.signers.insert(name.clone(), target);
        ensure!(earlier.is_none(), "another signer already has the name {name}");
        Ok(())
    }

    /// Returns the warning for an approver whose `current` table a draft would replace with this
    /// one, or `None` if nothing would change.
    pub(crate) fn replacement_warning(&self, current: &Self) -> Option<String> {
        if self == current {
            return None;
        }
        let names: BTreeSet<_> = self.signers.keys().chain(current.signers.keys()).collect();
        let changed =
            names.into_iter().filter(|name| self.signers.get(*name) != current.signers.get(*name));
        let effect = if self.log == current.log {
            format!("That adds, removes or changes these signers: {}", joined(changed))
        } else {
            format!("`strongroom halt` will no longer stop the log {}", current.log)
        };
        Some(format!(
            "\nWARNING: signing replaces the [halt] table in your configuration. {effect}.\n\
             If you must still be able to halt that deployment, copy your configuration file, and \
             sign with --config COPY.\n"
        ))
    }

    /// Replaces the table in the configuration file.
    pub(crate) fn store(&self, config: &UserConfigFile) -> Result<()> {
        let path = config.path()?;
        let text = self.replace_in(&read_text(&path)?)?;
        Ok(write_durably(&path, text.as_bytes(), IfExists::Replace)?)
    }

    /// Edits the text rather than the parsed file, to keep the user's comments.
    fn replace_in(&self, config: &str) -> Result<String> {
        let mut is_halt = false;
        let kept = config.lines().filter(|line| {
            if line.trim_start().starts_with('[') {
                is_halt = line.trim_start().starts_with("[halt");
            }
            !is_halt
        });
        let kept = kept.collect::<Vec<_>>().join("\n");
        let table = toml::to_string(&BTreeMap::from([("halt", self)]))?;
        let text = format!("{}\n\n{table}", kept.trim_end());
        ensure!(
            text.parse::<toml::Table>().is_ok(),
            "can't update `halt` in your configuration: delete it there, and run `strongroom trust`"
        );
        Ok(text)
    }

    fn report(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        let (path, signers) = (config.path()?, counted(self.signers.len(), "signer"));
        let text = format!("{} has {signers}.\nNow run `strongroom halt drill`.", path.display());
        stdout.report(&json!({ "config": path, "halt": self }), Lines::split(text))
    }
}

/// Runs `strongroom trust`.
pub(crate) fn trust(
    arguments: &TrustArguments,
    config: &UserConfigFile,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let deployment = arguments.verify()?;
    let halt = HaltConfig::for_deployment(&deployment.governance, &deployment.settings)?;
    let halt = match config.read()?.halt {
        // The file lacks the signers that have joined since genesis.
        Some(current) if current.log == halt.log => current,
        Some(other) => {
            stdout.hint(format_args!("`strongroom halt` no longer stops the log {}.", other.log));
            halt
        }
        None => halt,
    };
    halt.store(config)?;
    halt.report(config, stdout)
}

/// Runs `strongroom halt add`.
pub(super) fn add(file: &Path, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
    let (signer, HaltAddress { halt_address }) = (read_enrollment(file)?, read_json(file)?);
    let fingerprint = signer.fingerprint(Some(&halt_address));
    let mut halt = current(config)?;
    halt.insert(&signer, halt_address)?;
    halt.store(config)?;
    stdout.hint(format_args!("Compare this fingerprint with the signer's operator: {fingerprint}"));
    halt.report(config, stdout)
}

/// Runs `strongroom halt remove`.
pub(super) fn remove(
    name: &Label,
    config: &UserConfigFile,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let mut halt = current(config)?;
    ensure!(halt.signers.remove(name).is_some(), "your configuration has no signer {name}");
    halt.store(config)?;
    halt.report(config, stdout)
}

fn current(config: &UserConfigFile) -> Result<HaltConfig> {
    config.read()?.halt.context("your configuration names no log: run `strongroom trust` first")
}

#[cfg(test)]
mod tests {
    use strongroom_domain::{Bytes, LogId, SignerId};
    use uuid::Uuid;

    use super::*;
    use crate::UserConfig;

    #[test]
    fn any_change_to_the_table_has_a_warning() {
        let table = |log: u128, address: &str, key: u8| {
            let (address, id) = (address.to_owned(), SignerId(Uuid::from_u128(1)));
            let target = HaltTarget { address, id, identity_key: Bytes(vec![key; 32]) };
            let name = Label::try_from("oslo".to_owned()).unwrap();
            HaltConfig { log: LogId(Uuid::from_u128(log)), signers: [(name, target)].into() }
        };
        let current = table(7, "oslo:3011", 1);
        assert_eq!(table(7, "oslo:3011", 1).replacement_warning(&current), None);
        let without = HaltConfig { log: current.log, signers: BTreeMap::new() };
        for draft in [table(7, "attacker:3011", 1), table(7, "oslo:3011", 2), without] {
            assert!(draft.replacement_warning(&current).unwrap().contains("signers: oslo."));
        }
        let warning = table(8, "oslo:3011", 1).replacement_warning(&current).unwrap();
        assert!(warning.contains(&current.log.to_string()), "{warning}");
    }

    #[test]
    fn replacing_the_table_keeps_the_rest_of_the_file() {
        let halt = HaltConfig { log: LogId(Uuid::from_u128(7)), signers: BTreeMap::new() };
        let before = "# mine\nserver = 's'\n[halt]\nlog = 'old'\n[halt.signers.a]\nid = 'old'\n\
                      [pkcs11]\nmodule = 'm'\ntoken_label = 't'\nkey_label = 'k'\npin_file = 'p'\n";
        let after = halt.replace_in(before).unwrap();
        assert!(after.starts_with("# mine\n") && !after.contains("old"), "{after}");
        let config: UserConfig = toml::from_str(&after).unwrap();
        assert!(config.pkcs11.is_some() && config.halt.unwrap().log == halt.log);
        assert_eq!(halt.replace_in(&after).unwrap(), after);
        assert!(halt.replace_in("halt = { log = 'old' }").is_err());
    }
}
