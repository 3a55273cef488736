//! Raises an alert for a network that has deposit addresses but no node. Nothing scans it, so its
//! deposits would otherwise go unnoticed.

use crate::{
    Bus, ChainNodes, reasons,
    worker::{Job, Next, StateReason, StepError},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use strongroom_domain::{Network, governance::Role};

/// The time that an operator who has removed a network's node has to add another.
const ALERT_DELAY: Duration = Duration::from_mins(10);

/// The job that alerts on missing nodes. Its items are the networks that lack one.
pub struct MissingNodes {
    /// The source of the wallets.
    pub bus: Bus,
    /// The configured nodes, which don't change while the server runs.
    pub nodes: Arc<ChainNodes>,
}

impl Job for MissingNodes {
    const NAME: &'static str = "missing_nodes";
    type Item = Network;
    type Scratch = ();

    fn items(&self) -> Vec<Network> {
        let networks: BTreeSet<_> = self.bus.read(|state| {
            let wallets = state.wallets.values().filter_map(|wallet| wallet.active().ok());
            wallets
                .filter(|wallet| !wallet.addresses.is_empty())
                .map(|wallet| wallet.network)
                .collect()
        });
        networks.into_iter().filter(|network| self.nodes.node(*network).is_none()).collect()
    }

    async fn step(&self, network: &Network, (): &mut ()) -> Result<Next, StepError> {
        let wait = StateReason::new(reasons::node_not_configured(*network));
        Ok(Next::Wait(wait.alert(Role::Administrator).delayed(ALERT_DELAY)))
    }
}
