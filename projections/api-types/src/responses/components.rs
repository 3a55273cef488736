//! The processes and services of a deployment, as the active server sees them.

use crate::{SignerCondition, SignerRow};
use serde::{Deserialize, Serialize};
use strongroom_domain::{Network, Timestamp, named_enum};
use utoipa::ToSchema;

named_enum! {
    /// What a [`Component`] is. Lists of components have this order.
    pub enum ComponentKind {
        /// The active custody server.
        Server = "server",
        /// Any other server of the same log.
        Standby = "standby",
        /// A reverse proxy in front of the servers.
        Proxy = "proxy",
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
        /// A chain node of the server or an observer, or one of its fallbacks.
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
        /// It is enrolled or configured, but has yet to make its first contact. It has no alert yet.
        NotSeen = "not_seen",
        /// It is an air-gapped signer, whose last contact is its last offline session.
        AirGapped = "air_gapped",
    }
}

impl ComponentState {
    /// Returns the state in lowercase words.
    pub fn words(self) -> String {
        let separator = if self == Self::AirGapped { "-" } else { " " };
        self.name().replace('_', separator)
    }
}

/// A process or service of the deployment. Nothing here is verified: a component reports its own
/// version and position, and a compromised server can report anything.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize, ToSchema)]
pub struct Component {
    /// The component's ID, which is stable across restarts and failovers.
    #[schema(example = "server-custody-2:3008")]
    pub id: String,
    /// `server`, `standby`, `proxy`, `database`, `signer`, `witness`, `observer`, `mirror`,
    /// `compliance_server`, `auto_approver`, `price_feed`, `lightning_gate` or `node`.
    #[schema(value_type = String, example = "standby")]
    pub kind: ComponentKind,
    /// A server's or proxy's address, a signer's label, a node's network, or a service account's
    /// name. A service without one has the end of the ID of its account or API token.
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
    /// When it was last in contact.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub last_contact_at: Option<Timestamp>,
    /// When the first of its service account, tokens and certificates expires. Null if the server
    /// knows of none.
    #[schema(value_type = Option<String>, format = DateTime)]
    pub expires_at: Option<Timestamp>,
    /// Whether it verifies the log, and raises alerts of its own if the server fails or lies.
    pub watches_server: bool,
    /// Whether an operator can remove it. Otherwise a configuration requires it.
    pub removable: bool,
}

impl Component {
    /// If this is one of `signers`, and can't sign although it is up, returns why. The console and the
    /// CLI show that instead of the state.
    pub fn signer_trouble<'a>(
        &self,
        signers: impl IntoIterator<Item = &'a SignerRow>,
    ) -> Option<SignerCondition> {
        if (self.kind, self.state) != (ComponentKind::Signer, ComponentState::Up) {
            return None;
        }
        let signer = signers.into_iter().find(|row| self.id.ends_with(&row.signer.to_string()))?;
        Some(signer.condition(None)).filter(|condition| !condition.can_sign())
    }
}

/// The product in the `User-Agent` header of services that follow the log, before `/VERSION`.
pub const FOLLOWER_AGENT: &str = "strongroom-follower";
/// The product in the `User-Agent` header of auto-approvers.
pub const AUTO_APPROVER_AGENT: &str = "strongroom-auto-approver";

/// What only a mirror, observer or compliance server knows about its own host. It sends this as JSON
/// in a header of its polls, so that the server's status and alerts cover it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ServiceStatus {
    /// When the first of its own tokens and certificates expires.
    pub expires_at: Option<Timestamp>,
    /// The same among those that are due for renewal.
    pub due_expires_at: Option<Timestamp>,
    /// The chain nodes with which it observes.
    pub nodes: Vec<NodeStatus>,
}

impl ServiceStatus {
    /// The name of the request header.
    pub const HEADER: &'static str = "strongroom-service-status";
    /// The most nodes that are reported, so that the header fits into nginx's default of 8 KiB.
    pub const MAX_NODES: usize = 40;
}

/// One of an observer's chain nodes, as that observer sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeStatus {
    /// Its network.
    pub network: Network,
    /// Its position among the network's nodes. Fallbacks start at 1.
    pub index: usize,
    /// Its description of its software, cut to 40 characters.
    pub version: Option<String>,
    /// The blocks by which it trailed the observer's best node, at its last response.
    pub lag: Option<u64>,
    /// When it last responded.
    pub at: Option<Timestamp>,
    /// Whether it has been silent for too long.
    pub is_down: bool,
}

/// The comment in the first line of a price feed's file, by which the server knows that the feed
/// runs. It isn't signed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FeedHeartbeat {
    /// The feed's version.
    pub version: String,
    /// When the file was written. The server only notices that this changes.
    pub at: Timestamp,
}

impl FeedHeartbeat {
    const PREFIX: &'static str = "# strongroom-price-feed/";

    /// Returns the line that this version writes at the time `at`, with its line feed.
    pub fn line(at: Timestamp) -> String {
        format!("{}{} {at}\n", Self::PREFIX, env!("CARGO_PKG_VERSION"))
    }

    /// Reads the heartbeat of a feed's file. `None` if it has none, as with a feed of your own.
    pub fn read(file: &str) -> Option<Self> {
        let (version, at) = file.lines().next()?.strip_prefix(Self::PREFIX)?.split_once(' ')?;
        Some(Self { version: version.to_owned(), at: at.parse().ok()? })
    }
}

/// Returns the `User-Agent` header from which the server learns a component's version.
pub fn user_agent(product: &str) -> String {
    format!("{product}/{}", env!("CARGO_PKG_VERSION"))
}
