//! Tries every call that Strongroom makes against a node, to find those that its provider withholds.
//!
//! Most calls are sent without arguments. A node that has the method complains about those, which
//! differs from how it rejects an unknown or forbidden one. So nothing is ever broadcast.

use crate::{ChainNode, NodeError, transport::Transport};
use serde::de::IgnoredAny;
use serde_json::Value;
use strongroom_domain::{Priority, Tokens, deposit::BlockRef};

/// A call that a node doesn't serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingCall {
    /// The method, or a task such as `reading a block`.
    pub call: &'static str,
    /// What doesn't work without it, such as `withdrawals`.
    pub needed_for: &'static str,
    /// Whether every deployment needs it. Otherwise only one feature does, or there is a fallback.
    pub is_required: bool,
    /// The node's response.
    pub error: NodeError,
}

/// What depends on a group of methods.
#[derive(Clone, Copy)]
pub(crate) enum Need {
    Required(&'static str),
    Optional(&'static str),
}

use Need::{Optional, Required};

impl Need {
    pub(crate) const fn unmet(self, call: &'static str, error: NodeError) -> MissingCall {
        let (Required(needed_for) | Optional(needed_for)) = self;
        MissingCall { call, needed_for, is_required: matches!(self, Required(_)), error }
    }
}

/// "Invalid params" (JSON-RPC 2.0).
const INVALID_PARAMS: i64 = -32_602;

pub(crate) const DEPOSITS: Need = Required("deposits");
pub(crate) const WITHDRAWALS: Need = Required("withdrawals");
pub(crate) const RECONCILIATION: Need = Required("reconciliation");

/// A family's methods, separated by spaces and grouped by what needs them. It omits those that
/// [`missing_calls`] exercises by reading the tip, a block and the fees.
pub(crate) type Methods = &'static [(Need, &'static str)];

/// Tries every call of a node's chain family, and returns those that fail. It changes nothing on
/// the chain. Blocks and balances are read `depth` blocks below the tip, as reconciliation does.
///
/// # Errors
///
/// Fails if the node can't even report its tip, or is on another chain.
pub async fn missing_calls(
    node: &dyn ChainNode,
    depth: u64,
) -> Result<Vec<MissingCall>, NodeError> {
    let tip = node.tip().await?;
    // The genesis block has neither receipts nor traces.
    let height = tip.height.saturating_sub(depth).max(tip.height.min(1));
    let mut missing = Vec::new();
    let scanned = node.block(height, &Tokens::default(), &mut |_| false).await;
    missing.extend(scanned.err().map(|error| DEPOSITS.unmet("reading a block", error)));
    missing.extend(
        node.tx_params(Priority::Medium)
            .await
            .err()
            .map(|error| WITHDRAWALS.unmet("reading the fees", error)),
    );
    let at = match node.block_hash(height).await {
        Ok(hash) => hash.map_or(tip, |hash| BlockRef { height, hash }),
        Err(error) => {
            missing.push(DEPOSITS.unmet("reading a block's hash", error));
            tip
        }
    };
    missing.extend(node.probe(&at).await);
    Ok(missing)
}

/// Calls each method without arguments.
pub(crate) async fn methods(
    rpc: &Transport,
    methods: Methods,
    no_arguments: Value,
) -> Vec<MissingCall> {
    let mut missing = Vec::new();
    for (need, names) in methods {
        for name in names.split(' ') {
            let error = rpc.request::<IgnoredAny>(name, no_arguments.clone()).await.err();
            missing.extend(error.filter(is_withheld).map(|error| need.unmet(name, error)));
        }
    }
    missing
}

/// Returns whether an error is anything but a complaint about the missing arguments. Providers deny
/// a method in too many ways to list.
fn is_withheld(error: &NodeError) -> bool {
    let NodeError::Rejected { code, message, .. } = error else { return true };
    let mentions =
        |words: &[&str]| words.iter().any(|words| message.to_lowercase().contains(words));
    // Bitcoin Core responds with the method's help, which may contain anything.
    if *code == -1 {
        return mentions(&["unimplemented"]);
    }
    let is_about_arguments = *code == INVALID_PARAMS || mentions(&["param", "argument"]);
    !is_about_arguments
        || mentions(&["allow", "whitelist", "disabled", "available", "support", "plan"])
}
