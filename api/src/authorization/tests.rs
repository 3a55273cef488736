//! Tests of authorization. One of them generates the table in `docs/reference/permissions.md`.
//!
//! A *guest* has signed in with an invitation or a recovery code instead of a passkey. The *strict*
//! roles are administrator and regulator, whose write permissions no other role can extend.

use std::{collections::BTreeSet, fmt::Write as _};

use strongroom_credentials::ApiTokenId;
use strongroom_domain::{ClientId, Timestamp, UserId, governance::Role};
use strongroom_testkit::golden::Golden;
use uuid::Uuid;

use super::{Authorization, AuthorizationConfig, Permission, token_roles};
use crate::{
    caller::{Caller, Credential, STEP_UP_S},
    failure::ApiError,
    rest::operations::{TABLE, for_route, permissions},
};

const BEGIN: &str = "<!-- The table: `make regenerate` writes it -->\n";
const END: &str = "<!-- End of the table -->\n";

const NOW: Timestamp = Timestamp::from_micros(1_795_367_880_000_000);

fn by_default() -> Authorization {
    with_settings(AuthorizationConfig::default())
}

fn with_settings(settings: AuthorizationConfig) -> Authorization {
    Authorization::new(settings, permissions())
}

fn user(number: u128) -> UserId {
    UserId(Uuid::from_u128(number))
}

fn caller(via: Credential, roles: impl IntoIterator<Item = Role>) -> Caller {
    let roles = roles.into_iter().collect();
    Caller { user: user(1), roles, suspended_roles: None, clients: None, via, at: NOW }
}

fn token() -> Credential {
    Credential::Token(ApiTokenId::parse("0011223344556677").unwrap())
}

fn session(stepped_up_at: Option<Timestamp>) -> Credential {
    Credential::Session { stepped_up_at }
}

fn service_account(scopes: &[&str]) -> Credential {
    Credential::ServiceAccount { scopes: scopes.iter().map(ToString::to_string).collect() }
}

/// Returns the table cell that lists the credentials with which a role may use an operation. The
/// legend is in [`table`].
fn cell(authorization: &Authorization, role: Role, operation: &str) -> String {
    let may = |via| authorization.permits(&caller(via, [role]), operation);
    let in_session = match (may(session(None)), may(session(Some(NOW)))) {
        (true, true) => "S",
        (false, true) => "S†",
        (false, false) => "",
        (true, false) => panic!("{operation}: stepping up takes something away"),
    };
    let by_token = if may(token()) { " T" } else { "" };
    let by_service_account = if may(service_account(&[])) { " A" } else { "" };
    let letters = format!("{in_session}{by_token}{by_service_account}");
    if letters.is_empty() { "–".to_owned() } else { letters }
}

fn table() -> String {
    let authorization = by_default();
    let roles = Role::ALL.map(Role::name);
    let mut text = format!(
        "Each role's column lists the credentials with which it may use the operation:\n\n\
         - **S**: a browser session\n\
         - **S†**: a browser session, after a step-up\n\
         - **T**: an API token\n\
         - **A**: a service account's signed request\n\
         - **–**: not permitted\n\n\
         Public operations require no credential.\n\n\
         | Operation | Routes | Public | {} |\n",
        roles.join(" | ")
    );
    text.push_str("|---|---|---|");
    text.push_str(&"---|".repeat(roles.len()));
    text.push('\n');
    for operation in TABLE.iter() {
        let routes = operation.routes.iter().map(|(method, path)| format!("`{method} {path}`"));
        let mut routes: Vec<_> = routes.collect();
        if routes.is_empty() {
            routes.push("`POST /api/v1/approvals` with this kind of subject".to_owned());
        }
        let public = if authorization.is_public(operation.name) { "Yes" } else { "–" };
        let cells = Role::ALL.map(|role| cell(&authorization, role, operation.name));
        let name = operation.name;
        let routes = routes.join(", ");
        let _ = writeln!(text, "| `{name}` | {routes} | {public} | {} |", cells.join(" | "));
    }
    text
}

#[test]
fn golden_document_says_who_may_do_what() {
    Golden::new("docs/reference/permissions.md").check_block(BEGIN, END, &table());
}

#[test]
fn every_operation_has_one_name_and_every_route_one_operation() {
    let names: BTreeSet<_> = TABLE.iter().map(|operation| operation.name).collect();
    assert_eq!(names.len(), TABLE.len());
    let mut routes = BTreeSet::new();
    for operation in TABLE.iter() {
        assert!(operation.name.split('_').all(|word| !word.is_empty()), "{operation:?}");
        for route in &operation.routes {
            assert!(routes.insert(route), "{route:?} has two operations");
        }
    }
}

#[test]
fn documented_routes_and_operations_match_each_other() {
    let document = crate::rest::document();
    let mut documented = BTreeSet::new();
    for (path, methods) in document["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let method = method.to_uppercase();
            assert!(for_route(&method, path).is_some(), "{method} {path}: no operation");
            documented.insert((method, path.clone()));
        }
    }
    // The console and GraphQL aren't part of the OpenAPI document.
    let is_for_programs = |path: &str| path.starts_with("/api/") || path.starts_with("/tile/");
    for (method, path) in TABLE.iter().flat_map(|operation| &operation.routes) {
        let is_documented = documented.contains(&((*method).to_owned(), path.clone()));
        assert!(is_documented || !is_for_programs(path), "{method} {path}: no such route");
    }
}

#[test]
fn without_a_passkey_users_only_read_whatever_their_roles() {
    let authorization = by_default();
    // These concern only the guest's own session and passkeys.
    let own = ["end_session", "end_sessions", "step_up", "enroll", "add_passkey"];
    // GraphQL queries change nothing themselves, and replacing recovery codes requires a step-up.
    let harmless = ["ask_graphql", "replace_recovery_codes"];
    for role in Role::ALL {
        let guest = caller(Credential::Guest, [role]);
        for operation in TABLE.iter() {
            let name = operation.name;
            let has_post = operation.routes.iter().any(|(method, _)| *method != "GET");
            let changes = has_post || operation.permission.changes;
            let is_allowed = !changes || own.contains(&name) || harmless.contains(&name);
            let may = authorization.permits(&guest, name);
            assert!(is_allowed || authorization.is_public(name) || !may, "{role:?}: {name}");
        }
        assert!(authorization.permits(&guest, "read_governance"), "{role:?}");
    }
    let officer = caller(Credential::Guest, [Role::Officer]);
    let refused = authorization.require(&officer, "freeze");
    assert_eq!(refused, Err(ApiError::StepUpNeeded));
}

#[test]
fn a_caller_without_roles_may_only_ask_who_they_are() {
    let authorization = by_default();
    let without_roles = caller(session(Some(NOW)), []);
    for operation in TABLE.iter() {
        let may = authorization.permits(&without_roles, operation.name);
        let is_public = authorization.is_public(operation.name);
        let asks_who_they_are = ["read_me", "ask_graphql"].contains(&operation.name);
        // Users with a session may also manage that session and their credentials.
        let own_endings = ["session", "sessions", "passkey", "up", "codes", "own_api_token"];
        let own = own_endings.iter().any(|word| operation.name.ends_with(&format!("_{word}")));
        let own = own && !operation.name.contains("offline") || operation.name == "enroll";
        assert_eq!(may, is_public || asks_who_they_are || own, "{}", operation.name);
    }
    let initiator = caller(token(), [Role::Initiator]);
    assert!(!authorization.permits(&initiator, "no-such-operation"));
}

#[test]
fn an_operation_that_names_no_role_is_refused() {
    let for_no_role = Permission::changing(&[]);
    let authorization =
        Authorization::new(AuthorizationConfig::default(), [("forgotten", for_no_role)]);
    for role in Role::ALL {
        let holder = caller(token(), [role]);
        assert!(!authorization.permits(&holder, "forgotten"), "{role:?}");
        assert!(!authorization.permits(&holder, "unknown"), "{role:?}");
    }
}

#[test]
fn another_role_gives_a_strict_one_nothing() {
    let authorization = by_default();
    for strict in [Role::Administrator, Role::Regulator] {
        for operation in TABLE.iter().filter(|operation| operation.permission.changes) {
            let may_alone = authorization.permits(&caller(token(), [strict]), operation.name);
            for role in Role::ALL {
                let both = caller(token(), [strict, role]);
                let may = authorization.permits(&both, operation.name);
                assert!(may_alone || !may, "{strict:?} and {role:?}: {}", operation.name);
            }
        }
    }
}

#[test]
fn an_important_request_needs_a_step_up_and_the_refusal_says_so() {
    let authorization = by_default();
    let not_stepped_up = caller(session(None), [Role::Initiator]);
    let refused = authorization.require(&not_stepped_up, "request_transfer").unwrap_err();
    assert_eq!(refused, ApiError::StepUpNeeded);
    let stepped_up = caller(session(Some(NOW)), [Role::Initiator]);
    authorization.require(&stepped_up, "request_transfer").unwrap();
    let too_late = Caller { at: NOW.plus_seconds(STEP_UP_S), ..stepped_up };
    assert!(!authorization.permits(&too_late, "request_transfer"));
    // A step-up wouldn't help here, so the error doesn't request one.
    let refused = authorization.require(&not_stepped_up, "cast_vote");
    assert!(matches!(refused, Err(ApiError::Refused(_))), "{refused:?}");
    let restricted_tokens = with_settings(AuthorizationConfig {
        tokens_skip_step_up: false,
        ..AuthorizationConfig::default()
    });
    let by_token = caller(token(), [Role::Initiator]);
    assert!(!restricted_tokens.permits(&by_token, "request_transfer"));
    assert!(restricted_tokens.permits(&by_token, "read_accounts"));
}

#[test]
fn a_service_accounts_scopes_only_restrict_its_roles() {
    let authorization = by_default();
    let scoped = caller(service_account(&["read_accounts", "cast_vote"]), [Role::Initiator]);
    let may = |name| authorization.permits(&scoped, name);
    assert!(may("read_accounts"));
    assert!(!may("read_transfers") && !may("request_transfer"));
    assert!(!may("cast_vote"), "scopes give no initiator the right to vote");
}

#[test]
fn each_kind_of_proposal_is_a_scope_of_its_own() {
    let authorization = by_default();
    let scoped = caller(service_account(&["propose_unfreeze"]), [Role::Initiator]);
    let may = |name| authorization.permits(&scoped, name);
    assert!(may("propose") && may("propose_unfreeze") && !may("propose_users"));
    for scope in ["propose", "propose_screening", "read_accounts"] {
        let scoped = caller(service_account(&[scope]), [Role::Initiator]);
        assert!(!authorization.permits(&scoped, "propose"), "{scope}");
    }
}

#[test]
fn a_credential_for_one_client_reaches_few_operations() {
    let authorization = by_default();
    let clients = Some(BTreeSet::from([ClientId(Uuid::from_u128(7))]));
    let free = caller(token(), [Role::Initiator, Role::Approver, Role::Auditor]);
    let limited = Caller { clients, ..free.clone() };
    let mut reached = BTreeSet::new();
    for operation in TABLE.iter() {
        let name = operation.name;
        if !authorization.is_public(name) && authorization.permits(&limited, name) {
            assert!(authorization.permits(&free, name), "{name}");
            reached.insert(name);
        }
    }
    let expected = [
        "add_payee",
        "ask_graphql",
        "cancel_transfer",
        "derive_address",
        "open_account",
        "preview_transfer",
        "read_account",
        "read_accounts",
        "read_assets",
        "read_deposits",
        "read_event",
        "read_events",
        "read_me",
        "read_mirror_status",
        "read_postings",
        "read_reserves_proof",
        "read_transfer",
        "read_transfers",
        "read_unconfirmed_deposits",
        "request_transfer",
        "search_custody",
        "set_client_identity",
        "sign_transfer",
    ];
    assert_eq!(reached, BTreeSet::from(expected));
}

#[test]
fn a_token_cannot_shed_its_owners_strict_role() {
    let owners = [Role::Regulator, Role::Initiator, Role::Viewer].into();
    assert_eq!(token_roles(&owners, &owners), owners);
    let granted = [Role::Initiator, Role::Viewer].into();
    assert_eq!(token_roles(&granted, &owners), [Role::Viewer].into());
    assert_eq!(token_roles(&granted, &granted), granted);
}
