//! Validates the configuration before the server waits for the log. Otherwise a standby would
//! discover mistakes only at failover, perhaps months later.

use std::{collections::BTreeSet, fs::File};

use strongroom_api::{
    config::Config,
    sign_in::{SignIn, SignInError},
};
use strongroom_credentials::ServiceKind;
use strongroom_projections::evidence::read_controls;
use strongroom_rpc::{NodeConfigError, NodeConfigErrorKind};
use strongroom_secrets::read_secret;
use strongroom_store::{LogLocation, PostgresLog};
use strongroom_transport::TlsKey;

use crate::{ServeError, data_directory::DataDirectory, jobs, prices, witness::HttpWitness};

/// Runs every check that the server makes before it waits for the log.
///
/// It neither listens nor connects, so it is safe to call while a server is running.
pub fn check_configuration(config: &Config) -> Result<(), ServeError> {
    let directory = DataDirectory::open(&config.data)?;
    directory.check_room()?;
    let sealer = directory.sealer(&read_secret(&config.passphrase_file)?)?;
    let (tls, _) = directory.keys_with_sealer(&sealer)?;
    config.webhooks.open_endpoints()?;
    check_parts(config, &tls)
}

/// Validates the settings of the components that start only after the log is open.
pub(super) fn check_parts(config: &Config, tls: &TlsKey) -> Result<(), ServeError> {
    if let Some(LogLocation::Postgres(url)) = &config.log_store.location {
        PostgresLog::check_location(url, &config.log_options())?;
    }
    check_addresses(config)?;
    jobs::nodes(&config.nodes, tls)?;
    for node in &config.nodes {
        // Cookie files aren't checked, because they exist only while the node is running.
        for file in node.all_nodes().into_iter().filter_map(|access| access.password_file) {
            if let Err(error) = File::open(&file) {
                let kind = NodeConfigErrorKind::PasswordFile { file, error };
                return Err(NodeConfigError { network: node.network, kind }.into());
            }
        }
    }
    for witness in &config.witnesses {
        HttpWitness::new(witness)?;
    }
    if let Some(prices) = &config.prices {
        prices::source(prices)?;
    }
    if let Some(mail) = &config.mail {
        mail.check()?;
    }
    if let Some(controls) = &config.controls {
        let (_, errors) = read_controls(Some(&controls.directory));
        if let Some(error) = errors.first() {
            return Err(ServeError::Setting(format!("[controls]: {error}")));
        }
    }
    Ok(())
}

fn check_addresses(config: &Config) -> Result<(), ServeError> {
    let site = SignIn::main_site(ServiceKind::Custody, &config.sign_in, config.listen)?;
    let mut addresses = vec![config.listen];
    addresses.extend(config.monitor);
    for section in config.console.security.iter().chain(&config.console.compliance) {
        site.at_other_address(section.origin.as_deref(), section.listen)
            .map_err(SignInError::from)?;
        addresses.push(section.listen);
    }
    let mut taken = BTreeSet::new();
    // Port 0 never conflicts, because the OS picks a free port.
    let twice =
        addresses.into_iter().find(|address| address.port() != 0 && !taken.insert(*address));
    let Some(address) = twice else { return Ok(()) };
    let advice = "give listen, monitor and each of [console] its own port";
    Err(ServeError::Setting(format!("{address} is configured twice: {advice}")))
}
