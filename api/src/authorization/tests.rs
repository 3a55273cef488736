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
    application::{OPERATIONS, OnMirror, WriteKind},
    caller::{Caller, Credential, STEP_UP_S},
    failure::ApiError,
    op::Op,
    rest::operations::{Route, TABLE, for_route, permissions},
};

const BEGIN: &str = "<!-- The table: `make regenerate` writes it -->\n";
const END: &str = "<!-- End of the table -->\n";

const MIRROR_LEGEND: &str = "\
The last column is how a [mirror](../operate/mirror.md) serves the operation:

- **verified**: from its own copy of the log
- **local**: from its own state, such as its sessions and webhook endpoints
- **even if stale**: from either of those, also while it is stale or halted
- **server's claim**: it passes on the custody server's response, which it can't verify
- **forwarded**: it sends the request to the custody server, and confirms the outcome from its own copy of the log
- **relayed**: likewise, but for an approver, and only if it has the relay role
- **compliance server**: it sends the request there, and passes on the response, which it can't verify
- **–**: it responds with 404

A stale mirror also serves the public operations over REST, except `read_readiness`. Of the console, a mirror serves only what approvers need.
";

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

fn service_account(scopes: &[Op]) -> Credential {
    Credential::ServiceAccount { scopes: scopes.iter().map(ToString::to_string).collect() }
}

/// Returns the table cell that lists the credentials with which a role may use an operation. The
/// legend is in [`table`].
fn cell(authorization: &Authorization, role: Role, operation: Op) -> String {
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

const fn mirror_cell(on_mirror: OnMirror) -> &'static str {
    match on_mirror {
        OnMirror::Verified => "verified",
        OnMirror::EvenIfStale => "even if stale",
        OnMirror::Local => "local",
        OnMirror::ServerClaim => "server's claim",
        OnMirror::Forward(WriteKind::Change | WriteKind::Creation, _) => "forwarded",
        OnMirror::Forward(WriteKind::Relay, _) => "relayed",
        OnMirror::Forward(WriteKind::PersonalData, _) => "compliance server",
        OnMirror::NotServed => "–",
    }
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
         {MIRROR_LEGEND}\n\
         | Operation | Routes | Public | {} | Mirror |\n",
        roles.join(" | ")
    );
    text.push_str("|---|---|---|---|");
    text.push_str(&"---|".repeat(roles.len()));
    text.push('\n');
    for operation in TABLE.iter() {
        let routes =
            operation.routes.iter().map(|Route { method, path, .. }| format!("`{method} {path}`"));
        let mut routes: Vec<_> = routes.collect();
        if routes.is_empty() {
            routes.push("`POST /api/v1/approvals` with this kind of subject".to_owned());
        }
        let public = if authorization.is_public(operation.op) { "Yes" } else { "–" };
        let cells = Role::ALL.map(|role| cell(&authorization, role, operation.op));
        let op = operation.op;
        let routes = routes.join(", ");
        let (cells, mirror) = (cells.join(" | "), mirror_cell(operation.on_mirror));
        let _ = writeln!(text, "| `{op}` | {routes} | {public} | {cells} | {mirror} |");
    }
    text
}

#[test]
fn golden_document_says_who_may_do_what() {
    Golden::new("docs/reference/permissions.md").check_block(BEGIN, END, &table());
}

#[test]
fn every_operation_has_one_declaration_and_every_route_one_operation() {
    let mut declared: Vec<_> = TABLE.iter().map(|operation| operation.op).collect();
    declared.sort();
    assert_eq!(declared, Op::ALL);
    let names: BTreeSet<_> = Op::ALL.iter().map(|op| op.name()).collect();
    assert_eq!(names.len(), TABLE.len());
    let mut routes = BTreeSet::new();
    for operation in TABLE.iter() {
        assert!(operation.op.name().split('_').all(|word| !word.is_empty()), "{operation:?}");
        for route in &operation.routes {
            assert!(routes.insert((route.method, &route.path)), "{route:?} has two operations");
        }
    }
}

/// A mirror can't execute commands, and a forwarder sends only POST requests.
#[test]
fn behaviors_on_a_mirror_fit_their_operations() {
    for operation in OPERATIONS.iter() {
        let fits = match operation.on_mirror {
            OnMirror::Verified | OnMirror::EvenIfStale => operation.method == "GET",
            OnMirror::Forward(..) => operation.method == "POST",
            OnMirror::ServerClaim => !operation.permission.changes,
            OnMirror::Local | OnMirror::NotServed => true,
        };
        assert!(fits, "{}", operation.op);
    }
    // Only `Application::run` contacts the custody server, and the other routes don't call it.
    for operation in TABLE.iter() {
        let is_upstream =
            matches!(operation.on_mirror, OnMirror::Forward(..) | OnMirror::ServerClaim);
        let is_declared = OPERATIONS.iter().any(|declared| declared.op == operation.op);
        assert!(!is_upstream || is_declared, "{}", operation.op);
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
    for Route { method, path, .. } in TABLE.iter().flat_map(|operation| &operation.routes) {
        let is_documented = documented.contains(&((*method).to_owned(), path.clone()));
        assert!(is_documented || !is_for_programs(path), "{method} {path}: no such route");
    }
}

#[test]
fn without_a_passkey_users_only_read_whatever_their_roles() {
    let authorization = by_default();
    // These concern only the guest's own session and passkeys.
    let own = [Op::EndSession, Op::EndSessions, Op::StepUp, Op::Enroll, Op::AddPasskey];
    // GraphQL queries change nothing themselves, and replacing recovery codes requires a step-up.
    let harmless = [Op::AskGraphql, Op::ReplaceRecoveryCodes];
    for role in Role::ALL {
        let guest = caller(Credential::Guest, [role]);
        for operation in TABLE.iter() {
            let op = operation.op;
            let has_post = operation.routes.iter().any(|route| route.method != "GET");
            let changes = has_post || operation.permission.changes;
            let is_allowed = !changes || own.contains(&op) || harmless.contains(&op);
            let may = authorization.permits(&guest, op);
            assert!(is_allowed || authorization.is_public(op) || !may, "{role:?}: {op}");
        }
        assert!(authorization.permits(&guest, Op::ReadGovernance), "{role:?}");
    }
    let officer = caller(Credential::Guest, [Role::SecurityOfficer]);
    let refused = authorization.require(&officer, Op::Freeze);
    assert_eq!(refused, Err(ApiError::StepUpNeeded));
}

#[test]
fn a_caller_without_roles_may_only_ask_who_they_are() {
    let authorization = by_default();
    let without_roles = caller(session(Some(NOW)), []);
    for operation in TABLE.iter() {
        let may = authorization.permits(&without_roles, operation.op);
        let is_public = authorization.is_public(operation.op);
        let asks_who_they_are = [Op::ReadMe, Op::AskGraphql].contains(&operation.op);
        // Users with a session may also manage that session and their credentials.
        let own_endings = ["session", "sessions", "passkey", "up", "codes", "own_api_token"];
        let own = own_endings.iter().any(|word| operation.op.name().ends_with(&format!("_{word}")));
        let own = own && !operation.op.name().contains("offline") || operation.op == Op::Enroll;
        assert_eq!(may, is_public || asks_who_they_are || own, "{}", operation.op);
    }
}

#[test]
fn an_operation_that_names_no_role_is_refused() {
    let for_no_role = Permission::changing(&[]);
    let authorization =
        Authorization::new(AuthorizationConfig::default(), [(Op::Freeze, for_no_role)]);
    for role in Role::ALL {
        let holder = caller(token(), [role]);
        assert!(!authorization.permits(&holder, Op::Freeze), "{role:?}");
        assert!(!authorization.permits(&holder, Op::Halt), "{role:?}");
    }
}

#[test]
fn another_role_gives_a_strict_one_nothing() {
    let authorization = by_default();
    for strict in [Role::Administrator, Role::Regulator] {
        for operation in TABLE.iter().filter(|operation| operation.permission.changes) {
            let may_alone = authorization.permits(&caller(token(), [strict]), operation.op);
            for role in Role::ALL {
                let both = caller(token(), [strict, role]);
                let may = authorization.permits(&both, operation.op);
                assert!(may_alone || !may, "{strict:?} and {role:?}: {}", operation.op);
            }
        }
    }
}

#[test]
fn an_important_request_needs_a_step_up_and_the_refusal_says_so() {
    let authorization = by_default();
    let not_stepped_up = caller(session(None), [Role::Initiator]);
    let refused = authorization.require(&not_stepped_up, Op::RequestTransfer).unwrap_err();
    assert_eq!(refused, ApiError::StepUpNeeded);
    let stepped_up = caller(session(Some(NOW)), [Role::Initiator]);
    authorization.require(&stepped_up, Op::RequestTransfer).unwrap();
    let too_late = Caller { at: NOW.plus_seconds(STEP_UP_S), ..stepped_up };
    assert!(!authorization.permits(&too_late, Op::RequestTransfer));
    // A step-up wouldn't help here, so the error doesn't request one.
    let refused = authorization.require(&not_stepped_up, Op::CastVote);
    assert!(matches!(refused, Err(ApiError::Refused(_))), "{refused:?}");
    let restricted_tokens = with_settings(AuthorizationConfig {
        tokens_skip_step_up: false,
        ..AuthorizationConfig::default()
    });
    let by_token = caller(token(), [Role::Initiator]);
    assert!(!restricted_tokens.permits(&by_token, Op::RequestTransfer));
    assert!(restricted_tokens.permits(&by_token, Op::ReadAccounts));
}

#[test]
fn a_service_accounts_scopes_only_restrict_its_roles() {
    let authorization = by_default();
    let scoped = caller(service_account(&[Op::ReadAccounts, Op::CastVote]), [Role::Initiator]);
    let may = |op| authorization.permits(&scoped, op);
    assert!(may(Op::ReadAccounts));
    assert!(!may(Op::ReadTransfers) && !may(Op::RequestTransfer));
    assert!(!may(Op::CastVote), "scopes give no initiator the right to vote");
}

#[test]
fn each_kind_of_proposal_is_a_scope_of_its_own() {
    let authorization = by_default();
    let scoped = caller(service_account(&[Op::ProposeUnfreeze]), [Role::Initiator]);
    let may = |op| authorization.permits(&scoped, op);
    assert!(may(Op::Propose) && may(Op::ProposeUnfreeze) && !may(Op::ProposeUsers));
    for scope in [Op::Propose, Op::ProposeScreening, Op::ReadAccounts] {
        let scoped = caller(service_account(&[scope]), [Role::Initiator]);
        assert!(!authorization.permits(&scoped, Op::Propose), "{scope}");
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
        let op = operation.op;
        if !authorization.is_public(op) && authorization.permits(&limited, op) {
            assert!(authorization.permits(&free, op), "{op}");
            reached.insert(op);
        }
    }
    let expected = [
        Op::AddPayee,
        Op::AskGraphql,
        Op::CancelTransfer,
        Op::DeriveAddress,
        Op::OpenAccount,
        Op::PreviewTransfer,
        Op::ReadAccount,
        Op::ReadAccounts,
        Op::ReadAssets,
        Op::ReadDeposits,
        Op::ReadEvent,
        Op::ReadEvents,
        Op::ReadMe,
        Op::ReadMirrorStatus,
        Op::ReadPostings,
        Op::ReadReservesProof,
        Op::ReadTransfer,
        Op::ReadTransfers,
        Op::ReadUnconfirmedDeposits,
        Op::RequestTransfer,
        Op::SearchCustody,
        Op::SetClientIdentity,
        Op::SignTransfer,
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
