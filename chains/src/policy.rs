//! Validates and canonicalizes the chain-specific parts of a policy: allowlist addresses, contract
//! functions and token IDs.
//!
//! The API, the CLI and the console call [`canonicalize`] on a proposed policy, because the
//! `domain` crate can't parse these values.

use strongroom_domain::{ErrorCode, Refusal, policy::Policy, reasons};

use crate::{parse_listed_address, parse_token, planner};

/// Why [`canonicalize`] rejected a policy. Both messages name the allowlist entry or asset.
#[derive(Debug, thiserror::Error)]
pub enum PolicyAddressError {
    /// An address or token ID is not valid on its network.
    #[error("{0}")]
    Invalid(String),
    /// The network can't call a function that an allowlist entry permits.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Rewrites the policy's addresses and token IDs in the canonical form that the event log uses, and
/// validates its contract functions. After an error, the policy may be partly converted.
pub fn canonicalize(policy: &mut Policy) -> Result<(), PolicyAddressError> {
    for destination in &mut policy.destinations {
        let address = parse_listed_address(destination.network, destination.address.as_str());
        destination.address = address.map_err(|error| {
            PolicyAddressError::Invalid(format!("{}: {error}", destination.label))
        })?;
        for function in &destination.calls {
            planner(destination.network)
                .and_then(|planner| planner.check_function(destination.network, function))
                .map_err(|error| {
                    Refusal::new(
                        ErrorCode::PolicyInvalid,
                        reasons::allowlist_function_unsupported(&destination.label)
                            .with_diagnostic(error),
                    )
                })?;
        }
    }
    for (asset, token) in &mut policy.tokens.0 {
        let id = parse_token(asset.network(), &token.id);
        token.id = id.map_err(|error| PolicyAddressError::Invalid(format!("{asset}: {error}")))?;
    }
    Ok(())
}
