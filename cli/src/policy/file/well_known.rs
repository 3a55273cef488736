//! Well-known tokens and contracts, for copying into a policy and for linting one. Being listed
//! here admits nothing: only a quorum can do that.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::Deserialize;
use strongroom_domain::{
    Asset,
    policy::{LintFinding, Policy},
    reasons,
};

use super::{TokenText, token};

/// The list in policy file syntax. Each entry cites the page where its issuer publishes the
/// contract.
pub(crate) const WELL_KNOWN: &str = include_str!("well_known.toml");

#[derive(Deserialize)]
struct File {
    tokens: BTreeMap<Asset, TokenText>,
}

/// Finds tokens in a policy that have a well-known name but a different contract, or a well-known
/// contract but different decimals. With wrong decimals, users would approve a different amount
/// from the one they read.
pub(crate) fn imitations(policy: &Policy) -> Result<Vec<LintFinding>> {
    let file: File = toml::from_str(WELL_KNOWN)?;
    let mut findings = Vec::new();
    for (name, text) in file.tokens {
        let well_known = token(name, text)?;
        for (asset, own) in policy.tokens.on(name.network()) {
            let reason = if own.id == well_known.id && own.decimals != well_known.decimals {
                reasons::well_known_decimals_differ(asset, own.decimals, well_known.decimals)
            } else if own.id != well_known.id && asset == name {
                reasons::well_known_contract_differs(asset, &own.id, &well_known.id)
            } else {
                continue;
            };
            findings.extend(LintFinding::for_token(asset, reason));
        }
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::file::read;

    /// Covers both a different contract and different decimals.
    #[test]
    fn a_well_known_token_with_other_details_is_found() {
        let head = "schema = 1\nproposals_stay_open = \"24h\"\n";
        let policy = read(&format!("{head}{WELL_KNOWN}"), 1).unwrap();
        assert!(policy.tokens.0.len() > 3);
        assert_eq!(imitations(&policy).unwrap(), []);
        let mut other = policy.clone();
        let asset = "polygon/usdc".parse().unwrap();
        let stranger = "erc20:0x5FbDB2315678afecb367f032d93F642f64180aa3".parse().unwrap();
        other.tokens.0.get_mut(&asset).unwrap().id = stranger;
        let findings = imitations(&other).unwrap();
        assert_eq!(findings.len(), 1);
        assert_eq!(findings[0].rule.to_string(), "token-usdc");
        let mut other = policy;
        other.tokens.0.get_mut(&asset).unwrap().decimals = 18;
        let findings = imitations(&other).unwrap();
        assert_eq!(findings[0].reason, reasons::well_known_decimals_differ(asset, 18, 6));
    }
}
