//! What `init` derives from the enrollment files of observers, mirrors and the compliance server.

use std::{net::Ipv4Addr, path::PathBuf};

use anyhow::{Result, ensure};
use strongroom_api::sign_in::Site;
use strongroom_credentials::ServiceKind;
use strongroom_domain::{
    Network, deployment::ServiceEnrollment, governance::Role, policy::MAX_OBSERVERS,
};
use strongroom_terminal::CliOutput;

use crate::admin::governance_spec::EnrollmentFile;

/// The services that the genesis entry will enroll.
#[derive(Default)]
pub(super) struct EnrolledServices<'a>(Vec<&'a ServiceEnrollment>);

impl<'a> EnrolledServices<'a> {
    pub(super) fn new(enrollment_files: &'a [(PathBuf, EnrollmentFile)]) -> Self {
        let services = enrollment_files.iter().filter_map(|(_, file)| match file {
            EnrollmentFile::Service { service } => Some(service),
            EnrollmentFile::Signer { .. } | EnrollmentFile::Approver { .. } => None,
        });
        Self(services.collect())
    }

    /// Returns the origins of the services with this role.
    pub(super) fn origins(&self, role: Role) -> Vec<&'a str> {
        let endpoints = self.0.iter().filter_map(|service| service.endpoint_as(role));
        endpoints.map(|endpoint| endpoint.origin.as_str()).collect()
    }

    /// Returns how many observers have a node for `network`.
    pub(super) fn observers(&self, network: Network) -> usize {
        let observers = self.0.iter().filter(|service| service.roles.contains(&Role::Observer));
        observers.filter(|observer| observer.networks.contains(&network)).count()
    }

    /// Returns how many observers must attest on `network`: a majority, and at least one.
    pub(super) fn required_observers(&self, network: Network) -> usize {
        (self.observers(network) / 2 + 1).min(MAX_OBSERVERS.into())
    }

    /// Fails if a service shares the server's host name, or if real funds would depend on the server
    /// alone. For testnets, a missing observer is only a warning.
    pub(super) fn check(
        &self,
        server: &str,
        networks: &[Network],
        messages: &mut CliOutput<'_>,
    ) -> Result<()> {
        for (role, kind) in
            [(Role::Relay, ServiceKind::Mirror), (Role::Compliance, ServiceKind::Compliance)]
        {
            for origin in self.origins(role) {
                let site = Site::new(kind, Some(origin), (Ipv4Addr::LOCALHOST, 0).into())?;
                site.require_other_host(server)?;
                ensure!(origin != server, "a service can't have this server's origin, {server}");
            }
        }
        for &network in networks {
            let is_observed = self.observers(network) > 0;
            if network.may_have_real_funds() {
                ensure!(
                    !self.origins(Role::Relay).is_empty(),
                    "{network} may have real funds, so approvers must not depend on this server's \
                     pages: add the enrollment file from `strongroom-mirror init NAME \
                     --approval-origin URL` (docs/operate/mirror.md)"
                );
                ensure!(
                    is_observed,
                    "{network} may have real funds, and without an observer, this server could \
                     invent deposits: add the enrollment file from `strongroom-observer init NAME \
                     --node {network}=URL` (docs/operate/observers.md)"
                );
            } else if network.has_public_chain() && !is_observed {
                messages.text(format_args!(
                    "Warning: no observer has a node for {network}, so its deposits will wait until \
                     you enroll one (docs/operate/observers.md)."
                ))?;
            }
        }
        Ok(())
    }
}
