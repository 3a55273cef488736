//! The processes and services of a deployment, as the active server sees them.

use serde::{Deserialize, Serialize};
use strongroom_domain::{Timestamp, named_enum};
use utoipa::ToSchema;

named_enum! {
    /// What a [`Component`] is. Lists of components have this order.
    pub enum ComponentKind {
        /// The active custody server.
        Server = "server",
        /// Any other server of the same log.
        Standby = "standby",
        /// The database that stores the log.
        Database = "database",
        /// An online or air-gapped signer.
        Signer = "signer",
        /// An outside witness.
        Witness = "witness",
        /// An observer that runs on its own.
        Observer = "observer",
        /// A mirror.
        Mirror = "mirror",
        /// A compliance server, which may also be an observer.
        ComplianceServer = "compliance_server",
        /// An auto-approver.
        AutoApprover = "auto_approver",
        /// The source of signed prices.
        PriceFeed = "price_feed",
        /// The gate in front of a Lightning node.
        LightningGate = "lightning_gate",
        /// A chain node, or one of its fallbacks.
        Node = "node",
    }
}

impl ComponentKind {
    /// Returns the name as words, such as `compliance server`.
    pub fn words(self) -> String {
        self.name().replace('_', " ")
    }

    /// Returns what [`Component::lag`] counts.
    pub const fn lag_unit(self) -> &'static str {
        if matches!(self, Self::Node) { "blocks" } else { "entries" }
    }
}

named_enum! {
    /// Whether the server is in contact with a [`Component`].
    pub enum ComponentState {
        /// It has been in contact recently.
        Up = "up",
        /// It is expected but silent, and has an alert.
        Down = "down",
        /// It is expected, and has some time left to reach a server that has just started.
        Awaited = "awaited",
        /// It is enrolled, but has never been in contact or was removed since. It has no alert.
        NotSeen = "not_seen",
        /// It is an air-gapped signer, whose last contact is its last offline session.
        AirGapped = "air_gapped",
    }
}

/// A process or service of the deployment. Nothing here is verified: a component reports its own
/// version and position, and a compromised server can report anything.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Component {
    /// The component's ID, which is stable across restarts and failovers.
    #[schema(example = "server-custody-2:3008")]
    pub id: String,
    /// `server`, `standby`, `database`, `signer`, `witness`, `observer`, `mirror`,
    /// `compliance_server`, `auto_approver`, `price_feed`, `lightning_gate` or `node`.
    #[schema(value_type = String, example = "standby")]
    pub kind: ComponentKind,
    /// A server's host name and port, a signer's label, a node's network, or the end of the ID of a
    /// service's account or API token.
    #[schema(example = "custody-2:3008")]
    pub name: String,
    /// `up`, `down`, `awaited` (shortly after the server has started), `not_seen` or `air_gapped`.
    #[schema(value_type = String, example = "up")]
    pub state: ComponentState,
    /// The version that it last reported. Null if it reports none.
    #[schema(example = "1.0.0")]
    pub version: Option<String>,
    /// The log entries that it lacked at the last contact, or for a node, the blocks by which it
    /// trailed the network's best one. Null unless it is up and has a position.
    pub lag: Option<u64>,
    /// When it was last in contact. For the price feed, this is the time of the newest price.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub last_contact_at: Option<Timestamp>,
    /// When its service account expires. Null if it has none.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub expires_at: Option<Timestamp>,
    /// Whether it verifies the log, and raises alerts of its own if the server fails or lies.
    pub watches_server: bool,
    /// Whether it is expected only because it has been seen, so that an operator can remove it.
    pub removable: bool,
}

/// The product in the `User-Agent` header of services that follow the log, before `/VERSION`.
pub const FOLLOWER_AGENT: &str = "strongroom-follower";
/// The product in the `User-Agent` header of auto-approvers.
pub const AUTO_APPROVER_AGENT: &str = "strongroom-auto-approver";

/// Returns the `User-Agent` header from which the server learns a component's version.
pub fn user_agent(product: &str) -> String {
    format!("{product}/{}", env!("CARGO_PKG_VERSION"))
}
