//! The table of all operations and their routes. GraphQL fields call these routes too.
//!
//! Most operations are declared next to their handlers ([`OPERATIONS`]). This file adds the
//! permissions for the projections, the console, and the few routes that need more control over
//! HTTP.
//!
//! `make regenerate` updates the table in `docs/reference/permissions.md`.

use std::{collections::HashMap, iter, sync::LazyLock};

use strongroom_domain::governance::Role;

use crate::{
    application::{self, OPERATIONS},
    authorization::{LoadShedding, Permission, READERS},
    projections::ENDPOINTS,
};

/// An operation with its permission and its routes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OperationRoutes {
    /// A verb and a noun, in `snake_case`. Service accounts' scopes use it.
    pub name: &'static str,
    /// Who may use the operation.
    pub permission: Permission,
    /// The methods and paths. It is empty for a kind of proposal, because all kinds share the route
    /// of `propose`.
    pub routes: Vec<(&'static str, String)>,
}

/// All operations: those declared in this file, those of [`OPERATIONS`], and the kinds of
/// proposals.
pub static TABLE: LazyLock<Vec<OperationRoutes>> = LazyLock::new(|| {
    let others = OTHERS.iter().map(|(name, permission, routes)| {
        let routes = routes.iter().map(|(method, path)| (*method, (*path).to_owned()));
        OperationRoutes {
            name,
            permission: *permission,
            routes: routes.chain(projection_routes(name)).collect(),
        }
    });
    let rows = OPERATIONS.iter().map(|operation| {
        let pages = operation.pages.iter().map(|path| ("GET", (*path).to_owned()));
        let route = (operation.method, operation.path.to_owned());
        let routes =
            iter::once(route).chain(pages).chain(projection_routes(operation.name)).collect();
        OperationRoutes { name: operation.name, permission: operation.permission, routes }
    });
    let proposals = application::proposal_kinds().map(|kind| {
        let permission = Permission::changing(kind.initiator_roles).after_step_up();
        let may_be_recovery = matches!(kind.name, "reinstate" | "users");
        OperationRoutes {
            name: format!("propose_{}", kind.name).leak(),
            permission: if may_be_recovery { permission.while_suspended() } else { permission },
            routes: Vec::new(),
        }
    });
    others.chain(rows).chain(proposals).collect()
});

/// Returns the projection routes that belong to an operation.
fn projection_routes(operation: &str) -> impl Iterator<Item = (&'static str, String)> {
    ENDPOINTS.iter().flat_map(move |endpoint| {
        let list = (endpoint.action == operation).then(|| ("GET", endpoint.path.to_owned()));
        let item_paths = iter::once(endpoint.item_path()).chain(endpoint.details_path());
        let items = item_paths.filter(move |_| endpoint.item == Some(operation));
        list.into_iter().chain(items.map(|path| ("GET", path)))
    })
}

const PUBLIC: Permission = Permission::public();
const SESSION: Permission = Permission::sessions();
/// The permission for what a suspended user needs to sign in again, including with a new
/// invitation.
const ANY_SESSION: Permission = SESSION.while_suspended();
const READER: Permission = Permission::reading(READERS);
const ALL_ROLES: Permission = Permission::reading(&Role::ALL);

/// An operation's name, who may use it, and its routes: methods and paths.
type Other = (&'static str, Permission, &'static [(&'static str, &'static str)]);

/// The operations that aren't declared in [`OPERATIONS`].
static OTHERS: &[Other] = &[
    // These reveal no custody data: checkpoints and tiles are only hashes.
    ("read_health", PUBLIC.under_load(LoadShedding::NeverRefused), &[("GET", "/healthz")]),
    ("read_readiness", PUBLIC, &[("GET", "/readyz")]),
    (
        "read_openapi",
        PUBLIC,
        &[
            ("GET", "/api/v1/openapi.json"),
            ("GET", "/api/v1/openapi-admin.json"),
            ("GET", "/reference"),
        ],
    ),
    (
        "open_page",
        PUBLIC.under_load(LoadShedding::BeforeOthers),
        &[("GET", "/sign-in"), ("GET", "/enroll"), ("GET", "/static/{name}")],
    ),
    // The socket serves nothing until `connection_init` has supplied a token.
    ("open_graphql_socket", PUBLIC, &[("GET", "/graphql")]),
    ("read_checkpoint_note", PUBLIC, &[("GET", "/checkpoint")]),
    ("read_tile", PUBLIC, &[("GET", "/tile/{level}/{*index}")]),
    // The caller isn't authenticated yet.
    (
        "sign_in",
        PUBLIC.under_load(LoadShedding::BeforeOthers),
        &[
            ("POST", "/api/v1/sign-in/passkey"),
            ("POST", "/api/v1/sign-in/passkey/finish"),
            ("POST", "/api/v1/sign-in/invitation"),
            ("POST", "/api/v1/sign-in/recovery-code"),
            ("POST", "/api/v1/sign-in/sso"),
            ("POST", "/api/v1/sign-in/sso/finish"),
        ],
    ),
    // A user's own sessions, passkeys and recovery codes. `sign_in/step_up.rs` checks the step-up,
    // because a user who signed in with a recovery code has no passkey yet, and
    // `sign_in/enrollment.rs` the invitation.
    (
        "read_session",
        ANY_SESSION.under_load(LoadShedding::BeforeOthers),
        &[("GET", "/api/v1/session")],
    ),
    ("end_session", ANY_SESSION, &[("DELETE", "/api/v1/session")]),
    (
        "step_up",
        ANY_SESSION.under_load(LoadShedding::BeforeOthers),
        &[("POST", "/api/v1/session/step-up"), ("POST", "/api/v1/session/step-up/finish")],
    ),
    ("read_sessions", SESSION, &[("GET", "/api/v1/sessions"), ("GET", "/sessions")]),
    (
        "end_sessions",
        SESSION,
        &[("DELETE", "/api/v1/sessions"), ("DELETE", "/api/v1/sessions/{id}")],
    ),
    (
        "enroll",
        ANY_SESSION,
        &[("POST", "/api/v1/enrollment"), ("POST", "/api/v1/enrollment/finish")],
    ),
    (
        "add_passkey",
        SESSION,
        &[("GET", "/passkey"), ("POST", "/api/v1/passkeys"), ("POST", "/api/v1/passkeys/finish")],
    ),
    ("replace_recovery_codes", SESSION, &[("POST", "/api/v1/recovery-codes")]),
    // Each GraphQL field calls a route, whose operation is checked, too.
    ("ask_graphql", Permission::callers(), &[("POST", "/graphql")]),
    // The log.
    (
        "read_entry_bundle",
        Permission::reading(&[Role::Auditor, Role::Regulator]),
        &[("GET", "/tile/entries/{*index}")],
    ),
    ("read_witness_policy", ALL_ROLES, &[("GET", "/api/v1/log/policy")]),
    (
        "read_receipt",
        READER,
        &[
            ("GET", "/api/v1/receipts/{position}"),
            ("GET", "/api/v1/transactions/{id}/receipts"),
            ("GET", "/receipts"),
            ("GET", "/receipts/{position}"),
            ("GET", "/security/log"),
        ],
    ),
    // Projections, and the pages that show them.
    ("read_accounts", READER.for_one_client(), &[("GET", "/clients")]),
    ("read_account", READER.for_one_client(), &[("GET", "/clients/{id}")]),
    (
        "read_postings",
        READER.for_one_client(),
        &[
            ("GET", "/api/v1/accounts/{id}/statement"),
            ("GET", "/api/v1/postings/{id}/receipt"),
            ("GET", "/clients/{id}/statement"),
        ],
    ),
    ("read_wallets", READER, &[("GET", "/wallets"), ("GET", "/wallets/new")]),
    ("read_wallet", READER, &[("GET", "/wallets/{id}"), ("GET", "/wallets/{id}/move")]),
    ("read_deposits", READER.for_one_client(), &[("GET", "/deposits"), ("GET", "/deposits/{id}")]),
    ("read_keys", READER, &[("GET", "/security/keys"), ("GET", "/security/offline-sessions")]),
    ("read_key", READER, &[("GET", "/security/keys/{id}")]),
    (
        "read_transfers",
        READER.for_one_client(),
        &[("GET", "/withdrawals"), ("GET", "/destinations")],
    ),
    ("read_transfer", READER.for_one_client(), &[("GET", "/withdrawals/{id}")]),
    ("read_proposals", READER.under_load(LoadShedding::BeforeOthers), &[("GET", "/approvals")]),
    ("read_book_transfers", READER, &[]),
    ("read_queue", READER.under_load(LoadShedding::BeforeOthers), &[("GET", "/queue")]),
    ("read_refusals", READER, &[]),
    ("read_freezes", READER, &[]),
    ("read_security_events", READER, &[]),
    (
        "read_screenings",
        READER,
        &[("GET", "/compliance/screenings"), ("GET", "/compliance/client-statuses/new")],
    ),
    ("read_prices", READER, &[]),
    ("read_discrepancies", READER, &[("GET", "/reconciliation")]),
    ("read_reserves", READER, &[("GET", "/compliance/reserves")]),
    ("read_published_reserves", READER, &[("GET", "/proof-of-reserves")]),
    ("read_name_requests", READER, &[]),
    (
        "read_controls",
        READER,
        &[
            ("GET", "/api/v1/controls"),
            ("GET", "/compliance"),
            ("GET", "/compliance/controls/{id}"),
            ("GET", "/compliance/reports"),
        ],
    ),
    ("read_governance", ALL_ROLES, &[]),
    (
        "read_policy",
        ALL_ROLES,
        &[
            ("GET", "/policy"),
            ("GET", "/policy/edit"),
            ("GET", "/policy/assets"),
            ("GET", "/policy/history"),
        ],
    ),
    ("read_signers", ALL_ROLES, &[]),
];

/// Returns the name and permission of every operation.
pub fn permissions() -> impl Iterator<Item = (&'static str, Permission)> {
    TABLE.iter().map(|operation| (operation.name, operation.permission))
}

/// Returns the operation that a route belongs to. `path` is in axum's syntax, such as
/// `/api/v1/wallets/{id}`.
pub fn for_route(method: &str, path: &str) -> Option<&'static str> {
    static INDEX: LazyLock<HashMap<(&str, &str), &str>> = LazyLock::new(|| {
        let mut index = HashMap::new();
        for OperationRoutes { name, routes, .. } in TABLE.iter() {
            index.extend(routes.iter().map(|(method, path)| ((*method, path.as_str()), *name)));
        }
        index
    });
    // Axum handles HEAD as GET.
    let method = if method == "HEAD" { "GET" } else { method };
    INDEX.get(&(method, path)).copied()
}
