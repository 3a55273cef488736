//! The lifetimes of API tokens, for the alerts that precede their expiry.

use std::io;

use strongroom_commands::Bus;
use strongroom_domain::governance::ActiveGovernance;
use strongroom_expiry::{Expiring, Lifetime, Source};

use super::{ApiTokens, ListedToken};

impl ApiTokens {
    /// Returns a source of the [lifetimes](token_lifetimes) of these tokens.
    pub fn expiry_source(self, bus: Bus, binary: &'static str) -> Source {
        Source::local("API tokens", move || {
            let (tokens, bus) = (self.clone(), bus.clone());
            async move {
                let tokens = tokens.list().await.map_err(io::Error::other)?;
                bus.read(|state| {
                    let governance = state.governance.in_force().map_err(io::Error::other)?;
                    Ok(token_lifetimes(&tokens, governance, binary))
                })
            }
        })
    }
}

/// Returns the lifetimes of the tokens whose expiry would stop something: those that are neither
/// revoked nor rotated, and whose owner is still enrolled. `binary` is the one that manages them.
pub fn token_lifetimes(
    tokens: &[ListedToken],
    governance: &ActiveGovernance,
    binary: &'static str,
) -> Vec<Lifetime> {
    let lifetime = |ListedToken { token, record }: &ListedToken| {
        let owner = record.grant.user;
        let is_enrolled = governance.users.contains_key(&owner)
            || governance.service_accounts.contains_key(&owner);
        let is_revoked = record.revoked_at.is_some()
            || governance.suspensions.revoked_until(owner).is_some_and(|at| record.issued_at <= at);
        if !is_enrolled || is_revoked || record.replaced_by.is_some() {
            return None;
        }
        let (id, name) = (token.clone(), record.name.clone());
        Some(Lifetime {
            subject: Expiring::ApiToken { id, name, owner, binary },
            starts_at: Some(record.issued_at),
            ends_at: record.grant.bounds.expires_at?,
        })
    };
    tokens.iter().filter_map(lifetime).collect()
}
