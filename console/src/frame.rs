//! The layout and middleware shared by all pages: head, navigation, security headers and error
//! pages.
//!
//! The console runs on the custody server, and in part on the compliance server and on *mirrors*:
//! read replicas that verify the log, where approvers can vote.

use std::{borrow::Borrow, collections::BTreeSet, sync::Arc};

use askama::{Template, filters::Safe};
use axum::{
    body::to_bytes,
    extract::{self, FromRequestParts, MatchedPath, Query, Request},
    http::{HeaderName, HeaderValue, StatusCode, Uri, header, request::Parts},
    middleware::Next,
    response::{IntoResponse, Redirect, Response},
};
use serde::de::DeserializeOwned;
use strongroom_api::{
    application::{Application, ReasonPresenter},
    caller::{Caller, Credential},
    failure::ApiError,
    names::UserNames,
    op::Op,
    rest::{Problem, ServerAddress, Shared, operations::for_route},
};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_domain::{
    Actor, ErrorCode, ProposalId, State, Timestamp, Tokens, UserId, governance::Role,
    labels::LabelTarget, policy::Policy,
};
use strongroom_projections::{ClientRow, ProposalRow, WalletRow, WalletState};
use strongroom_service::clock;

use crate::{
    PAGES, PageRoute,
    escape::{Markup, markup},
    format::{entry, exact_time, short_id, user},
    list::{Named, datalist},
    navigation::{Link, MenuGroup, MenuView, Tabs},
};

/// The context of a page request: the caller, and the data that every page shows.
pub(super) struct PageContext {
    pub(super) application: Application,
    pub(super) caller: Caller,
    pub(super) now: Timestamp,
    pub(super) tokens: Tokens,
    /// The reference currency, such as `USD`. Empty if the policy has no price source, in which
    /// case pages show no values.
    pub(super) currency: String,
    /// Witnesses have cosigned the log up to this entry.
    pub(super) cosigned: u64,
    /// Why the projections lag behind the log, if they do. Pages can then show only the server's
    /// in-memory state.
    pub(super) behind: Option<String>,
    /// The IDs of all proposals awaiting this user's vote.
    pub(super) awaiting_vote: BTreeSet<ProposalId>,
    /// The proposals in `awaiting_vote`, followed by other open ones, at most 100 of each. Empty if
    /// the user may not read them, or if the projections lag.
    pub(super) proposals: Vec<ProposalRow>,
    pub(super) uri: Uri,
    /// Empty if the user may not read users and their roles.
    pub(super) names: UserNames,
    /// The name that the user signs in with, if they have no display name, as on a mirror.
    sign_in_name: Option<String>,
    /// Renders the reasons that don't come from a row.
    pub(super) presenter: ReasonPresenter,
    /// The clients and wallets that a security officer can freeze by name. Empty for other users.
    freezable_clients: Vec<Named>,
    freezable_wallets: Vec<Named>,
    freeze_banner: Option<Markup>,
    address: ServerAddress,
    institution: Option<Arc<str>>,
    /// The matched route, as listed in [`PAGES`].
    path: String,
}

impl FromRequestParts<Shared> for PageContext {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, shared: &Shared) -> Result<Self, Problem> {
        let caller = Caller::from_request_parts(parts, shared).await?;
        let application = shared.application.clone();
        let authorization = application.authorization();
        let behind = application.why_projections_lag().await?;
        let may_read = authorization.permits(&caller, Op::ReadProposals);
        let awaiting_vote = if may_read { application.awaiting_vote(&caller) } else { Vec::new() };
        let proposals = if may_read && behind.is_none() {
            application.open_proposals(&awaiting_vote).await?
        } else {
            Vec::new()
        };
        let presenter = application.presenter(&caller).await;
        let mut sign_in_name = None;
        if !presenter.user_names().contains_key(&caller.user) {
            // The page is still useful with an ID in its place.
            sign_in_name = shared.sign_in.sign_in_name(caller.user).await.ok().flatten();
        }
        let path = parts.extensions.get::<MatchedPath>();
        let mut context = Self {
            sign_in_name,
            names: presenter.user_names().clone(),
            presenter,
            freezable_clients: Vec::new(),
            freezable_wallets: Vec::new(),
            freeze_banner: None,
            now: clock::now(),
            tokens: application.bus().read(State::tokens),
            currency: String::new(),
            cosigned: application.checkpoint().map_or(0, |newest| newest.head.size),
            uri: parts.uri.clone(),
            address: shared.address.clone(),
            institution: shared.institution.clone(),
            behind,
            path: path.map_or_else(String::new, |path| path.as_str().to_owned()),
            awaiting_vote: awaiting_vote.into_iter().collect(),
            application,
            caller,
            proposals,
        };
        let currency = context.policy(|policy| Some(policy.prices.as_ref()?.currency.to_string()));
        context.currency = currency.unwrap_or_default().to_uppercase();
        context.freeze_banner = context.freeze_banner().await;
        // Freezing must also work without the projections, in which case the dialog takes IDs.
        if context.is_officer() && !context.is_mirror() && context.behind.is_none() {
            context.freezable_clients = context.named::<ClientRow>().await.unwrap_or_default();
            for state in [WalletState::Active, WalletState::Retired, WalletState::Archived] {
                let wallets =
                    context.named_where::<WalletRow>(WalletRow::state.equals(state)).await;
                context.freezable_wallets.extend(wallets.unwrap_or_default());
            }
        }
        Ok(context)
    }
}

impl PageContext {
    /// Returns the user's ID.
    pub(super) const fn me(&self) -> UserId {
        self.caller.user
    }

    /// Returns a user's display name: `you`, their name, or the end of their ID.
    pub(super) fn user(&self, id: impl Borrow<UserId>) -> String {
        if *id.borrow() == self.me() { "you".to_owned() } else { self.name(id) }
    }

    /// Returns the name of a user or service account, or the end of their ID.
    pub(super) fn name(&self, id: impl Borrow<UserId>) -> String {
        let id = id.borrow();
        self.names.get(id).map_or_else(|| user(&id.to_string(), ""), ToString::to_string)
    }

    /// Names the actor of a log entry, such as `user:…`, `signer:…` or `worker`.
    pub(super) fn actor(&self, actor: &str) -> String {
        match actor.parse::<Actor>() {
            Ok(Actor::User(user)) if user != UserId::SERVER => self.name(user),
            Ok(Actor::Signer(id)) => {
                let label = self.label(LabelTarget::Signer(id));
                label.unwrap_or_else(|| format!("Signer …{}", short_id(id)))
            }
            Ok(Actor::Genesis) => "Genesis".to_owned(),
            Ok(Actor::User(_) | Actor::Worker | Actor::Watcher) | Err(_) => "System".to_owned(),
        }
    }

    /// Returns `true` if the user may open a page. `url` is its route, with any query or fragment.
    pub(super) fn may_open(&self, url: &str) -> bool {
        let route = url.split(['?', '#']).next().unwrap_or_default();
        for_route("GET", route).is_some_and(|operation| self.may_after_step_up(operation))
    }

    /// Returns `true` if the page may offer `operation`. A write may still need a step-up
    /// (authenticating again with a passkey), for which the page prompts when it is sent. A read
    /// must be permitted now, because the page then shows its data.
    pub(super) fn may(&self, operation: Op) -> bool {
        if operation.name().starts_with("read_") {
            return self.application.authorization().permits(&self.caller, operation);
        }
        self.may_after_step_up(operation)
    }

    fn may_after_step_up(&self, operation: Op) -> bool {
        let allowed = self.application.authorization().require(&self.caller, operation);
        matches!(allowed, Ok(()) | Err(ApiError::StepUpNeeded))
    }

    /// Returns the institution's legal name, if the configuration has one.
    pub(super) fn institution(&self) -> Option<&str> {
        self.institution.as_deref()
    }

    /// Returns `false` if the request has another credential, such as an API token.
    pub(super) const fn has_session(&self) -> bool {
        matches!(self.caller.via, Credential::Session { .. } | Credential::Guest)
    }

    pub(super) fn is_officer(&self) -> bool {
        self.caller.roles.contains(&Role::SecurityOfficer)
    }

    /// Returns `true` on a mirror, which forwards only votes and new approval passkeys.
    pub(super) fn is_mirror(&self) -> bool {
        self.application.mirror().is_some()
    }

    /// On a mirror, returns the custody server's origin.
    pub(super) fn custody_origin(&self) -> &str {
        self.address.origins.get("").map_or("", String::as_str)
    }

    /// Returns the origin of the compliance server's console, if it is configured.
    pub(super) fn compliance_origin(&self) -> Option<&str> {
        self.address.compliance_server.as_deref()
    }

    /// Returns the origin at which compliance officers review a proposal's evidence. A mirror knows it
    /// only from the governance configuration.
    pub(super) fn review_origin(&self) -> Option<String> {
        let listed =
            |state: &State| state.governance.in_force().ok()?.compliance_origins.first().cloned();
        self.compliance_origin().map(str::to_owned).or_else(|| self.state(listed))
    }

    /// Returns the origin at which the user must vote, if they can't vote with a passkey at this
    /// one.
    pub(super) fn approves_elsewhere(&self) -> Option<String> {
        self.application.other_approval_origin(self.caller.user)
    }

    /// Reads the in-memory state, which never lags behind the log. This performs no authorization
    /// check.
    pub(super) fn state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.application.bus().read(read)
    }

    /// Reads from the policy in force.
    pub(super) fn policy<T>(&self, read: impl FnOnce(&Policy) -> Option<T>) -> Option<T> {
        self.state(|state| read(&state.governance.in_force().ok()?.policy))
    }

    pub(super) fn label(&self, labeled: LabelTarget) -> Option<String> {
        self.state(|state| state.labels.get(labeled).map(ToString::to_string))
    }

    /// Explains a failure that a page shows inline, rather than as an error page.
    pub(super) fn explain(&self, failure: &ApiError) -> String {
        failure
            .refusal()
            .map_or_else(|| failure.to_string(), |refusal| self.presenter.message(&refusal.reason))
    }

    /// Parses the URL's query parameters.
    pub(super) fn query<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        let query = Query::try_from_uri(&self.uri);
        let Query(parameters) = query.map_err(|error| ApiError::Malformed(error.body_text()))?;
        Ok(parameters)
    }

    /// Returns `true` if the proposal is awaiting this user's vote.
    pub(super) fn waits_for_me(&self, proposal: impl Borrow<ProposalId>) -> bool {
        self.awaiting_vote.contains(proposal.borrow())
    }

    /// Returns the 100 oldest proposals awaiting this user's vote.
    pub(super) fn proposals_awaiting_vote(&self) -> Vec<&ProposalRow> {
        self.proposals.iter().filter(|row| self.waits_for_me(row.proposal)).collect()
    }

    pub(super) fn entry(&self, position: u64) -> Markup {
        entry(position, self.cosigned)
    }

    /// Renders a template inside the frame. Fails only if the template reads a corrupt cell.
    pub(super) fn page(
        &self,
        title: impl Into<String>,
        main: &impl Template,
    ) -> Result<Page, Problem> {
        self.framed(title.into(), main.render())
    }

    /// Puts rendered content into the frame. This is the non-generic part of [`Self::page`], so it
    /// isn't compiled for each template.
    fn framed(&self, title: String, main: askama::Result<String>) -> Result<Page, Problem> {
        let main = Safe(main.map_err(|error| ApiError::Corrupt(error.to_string()))?);
        let alerts = if self.may(Op::ReadAlerts) { self.application.alert_count() } else { 0 };
        let head = self.application.log_head().position;
        // The navigation badges: proposals awaiting this user, and alerts for anyone.
        let counts = [("/approvals", self.awaiting_vote.len()), ("/security", alerts)];
        let freeze =
            FreezeDialog { clients: &self.freezable_clients, wallets: &self.freezable_wallets };
        let route = PAGES.iter().find(|page| page.path == self.path);
        let menu = MenuView {
            item: route.map_or("", |page| page.item),
            origin: "",
            compliance_origin: self
                .compliance_origin()
                .filter(|_| self.caller.roles.contains(&Role::Compliance) && !self.is_mirror()),
            is_offered: &|page| is_in_menu(&self.address, page) && self.may_open(page.path),
            counts: &counts,
        };
        let main = with_tabs(main, menu.tabs(menu.item, route.map_or("", |page| page.tab)));
        let navigation = Navigation {
            groups: menu.groups(),
            is_live: route.is_some_and(|page| page.is_live),
            has_search: true,
            user: FrameUser {
                name: self.sign_in_name.clone().unwrap_or_else(|| self.name(self.me())),
                has_session: self.has_session(),
            },
            freeze: (self.is_officer() && !self.is_mirror()).then(|| markup(&freeze)),
            freezes_elsewhere: self.is_officer() && self.is_mirror(),
            as_of: Some(AsOf {
                time: exact_time(self.now, self.now),
                entry: self.entry(head),
                head,
            }),
            behind: self.behind.clone(),
            freeze_banner: self
                .freeze_banner
                .as_ref()
                .map(|banner| askama::filters::Safe(banner.0.clone())),
        };
        let is_test = self.state(is_test_deployment);
        Ok(Page { title, navigation: Some(navigation), is_narrow: false, is_test, main })
    }
}

/// Returns `true` if the policy admits only test networks, in which case every page has a banner.
pub fn is_test_deployment(state: &State) -> bool {
    let Ok(governance) = state.governance.in_force() else { return false };
    let admitted = &governance.policy.confirmations;
    !admitted.is_empty()
        && !admitted.keys().any(|network| network.may_have_real_funds())
        // A wallet may be older than the policy.
        && !state.may_have_real_funds()
}

/// When the page was rendered, and the log's newest entry at that time.
struct AsOf {
    time: Markup,
    entry: Markup,
    /// The position of the log's newest entry. The page's script shows a notice when newer ones
    /// arrive.
    head: u64,
}

/// A complete HTML page: its main content inside the shared frame.
#[derive(Template)]
#[template(path = "frame.html")]
pub struct Page {
    title: String,
    /// `None` for users who haven't signed in.
    navigation: Option<Navigation>,
    is_narrow: bool,
    /// See [`is_test_deployment`].
    is_test: bool,
    main: Markup,
}

#[derive(Template)]
#[template(path = "freeze-dialog.html")]
struct FreezeDialog<'a> {
    clients: &'a [Named],
    wallets: &'a [Named],
}

#[derive(Default)]
struct Navigation {
    groups: Vec<MenuGroup>,
    /// Whether the page updates itself.
    is_live: bool,
    /// `false` on the compliance server, which has no `/search`. The CSP forbids submitting a form to another origin.
    has_search: bool,
    user: FrameUser,
    /// The freeze dialog, for security officers.
    freeze: Option<Markup>,
    /// Whether the user is a security officer on a mirror, who gets a link instead of the dialog.
    freezes_elsewhere: bool,
    as_of: Option<AsOf>,
    behind: Option<String>,
    freeze_banner: Option<Markup>,
}

/// The user in the top bar.
#[derive(Default)]
struct FrameUser {
    name: String,
    /// Without a session, the user can neither manage their keys nor sign out.
    has_session: bool,
}

impl FrameUser {
    /// Stands for a signed-in user whose name the page doesn't have.
    fn unnamed() -> Self {
        Self { name: "Your keys".to_owned(), has_session: true }
    }
}

/// A mirror has only the approval pages, and must not lead approvers to the custody server's.
fn is_in_menu(address: &ServerAddress, page: &PageRoute) -> bool {
    address.section != "Approvals" || page.section() == address.section
}

/// Inserts the tabs below the page's header, if the page is one of them and there are several.
fn with_tabs(main: Markup, tabs: Vec<Link>) -> Markup {
    if tabs.len() < 2 || !tabs.iter().any(|tab| tab.is_here) {
        return main;
    }
    Safe(main.0.replacen("</header>", &format!("</header>{}", markup(&Tabs { tabs }).0), 1))
}

impl Page {
    /// Creates a narrow page without navigation, for users who haven't signed in. `is_test` is the
    /// result of [`is_test_deployment`].
    pub fn outside(title: &str, main: &impl Template, is_test: bool) -> Self {
        let title = title.to_owned();
        let main = markup(main);
        Self { title, navigation: None, is_narrow: true, is_test, main }
    }

    /// Creates a page of the compliance server, whose menu links to `custody_origin` for all other
    /// pages. `here` is the current tab's name.
    pub fn for_compliance(
        title: &str,
        main: &impl Template,
        here: &str,
        custody_origin: &str,
        state: &State,
    ) -> Self {
        let menu = MenuView {
            item: "Compliance",
            origin: custody_origin,
            compliance_origin: Some(""),
            is_offered: &|_| true,
            counts: &[],
        };
        let user = FrameUser::unnamed();
        let freeze_banner = crate::security::freezes::freeze_banner(state);
        let navigation =
            Navigation { groups: menu.groups(), user, freeze_banner, ..Navigation::default() };
        let is_test = is_test_deployment(state);
        let title = title.to_owned();
        let main = with_tabs(markup(main), menu.tabs(menu.item, here));
        Self { title, navigation: Some(navigation), is_narrow: false, is_test, main }
    }

    /// Limits the content's width to 44 rem, for prose and forms.
    #[must_use]
    pub fn narrow(self) -> Self {
        Self { is_narrow: true, ..self }
    }
}

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        axum::response::Html(markup(&self).0).into_response()
    }
}

/// Restricts pages to same-origin resources, and forbids framing.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    font-src 'self'; \
    connect-src 'self'; img-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

/// Allows passkeys, and denies access to other device features.
const PERMISSIONS_POLICY: &str = "publickey-credentials-get=(self), \
    publickey-credentials-create=(self), \
    camera=(), microphone=(), geolocation=(), clipboard-read=(), display-capture=(), usb=(), \
    serial=(), hid=(), payment=()";

/// What approvers read while a mirror is stale or halted.
const MIRROR_OUTAGE: &str = "This mirror can’t confirm that its copy of the log is current, so it \
    shows no requests and accepts no votes. Tell its operator, and don’t approve on another site \
    instead.";

/// The longest problem document that becomes an error page.
const MAX_PROBLEM_BYTES: usize = 64 * 1024;

/// The content of an error page.
#[derive(Template)]
#[template(path = "failed.html")]
struct ProblemText {
    title: String,
    detail: String,
    needs_step_up: bool,
}

/// Returns `true` if the path's first segment matches a page's, so that an unknown path under
/// `/withdrawals/` also gets an error page.
fn is_page(path: &str) -> bool {
    fn first_segment(path: &str) -> &str {
        path.split('/').nth(1).unwrap_or_default()
    }
    PAGES.iter().any(|page| first_segment(page.path) == first_segment(path))
}

/// Middleware that applies [`finish_response`] to page requests, and leaves others untouched.
pub async fn finish_pages(
    extract::State(Shared { application, address, .. }): extract::State<Shared>,
    request: Request,
    next: Next,
) -> Response {
    let uri = request.uri().clone();
    let accept = request.headers().get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    let is_from_browser = accept.is_some_and(|accept| accept.starts_with("text/html"));
    let has_token = request.headers().contains_key(header::AUTHORIZATION);
    let response = next.run(request).await;
    let is_lost = response.status() == StatusCode::NOT_FOUND && !uri.path().starts_with("/api/");
    if is_page(uri.path()) || is_from_browser && is_lost {
        let is_test = application.bus().read(is_test_deployment);
        let frame = ErrorFrame { address: Some(&address), is_test, has_token };
        finish_response(response, &uri, frame).await
    } else {
        response
    }
}

/// What the frame of an error page depends on.
#[derive(Clone, Copy, Default)]
pub struct ErrorFrame<'a> {
    /// `None` on the compliance server, whose error pages have no menu.
    pub address: Option<&'a ServerAddress>,
    /// See [`is_test_deployment`].
    pub is_test: bool,
    /// Whether the request has an API token, which takes precedence over a session.
    pub has_token: bool,
}

/// Adds the security headers to a page, after turning any error response into an error page or a
/// redirect.
pub async fn finish_response(mut response: Response, uri: &Uri, frame: ErrorFrame<'_>) -> Response {
    if response.status().is_client_error() || response.status().is_server_error() {
        response = error_page(response, uri, frame).await;
    }
    let headers = response.headers_mut();
    // The standalone proof-of-reserves page has its own policy.
    let policy = HeaderValue::from_static(CONTENT_SECURITY_POLICY);
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(policy);
    for (name, value) in [
        (HeaderName::from_static("permissions-policy"), PERMISSIONS_POLICY),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
        (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
        (header::X_FRAME_OPTIONS, "DENY"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Turns an error response into a page. Users who haven't signed in are redirected to `/sign-in`,
/// whose script later returns them to `uri`.
async fn error_page(response: Response, uri: &Uri, frame: ErrorFrame<'_>) -> Response {
    let ErrorFrame { address, is_test, has_token } = frame;
    let status = response.status();
    if status == StatusCode::UNAUTHORIZED {
        let to = uri.path_and_query().map_or("/", |wanted| wanted.as_str());
        return Redirect::to(&format!("/sign-in?to={to}")).into_response();
    }
    let body = to_bytes(response.into_body(), MAX_PROBLEM_BYTES).await.unwrap_or_default();
    let mut problem =
        serde_json::from_slice::<ProblemDocument>(&body).unwrap_or_else(|_| ProblemDocument {
            title: "This page can't be shown".to_owned(),
            detail: status.to_string(),
            ..ProblemDocument::default()
        });
    let is_suspended = problem.code == ErrorCode::UserSuspended.id();
    if is_suspended && address.is_some() && uri.path() != "/suspensions" {
        return Redirect::to("/suspensions").into_response();
    }
    // Every user lands on `/`, which shows funds. Administrators can't see funds, so they are sent
    // elsewhere.
    if status == StatusCode::FORBIDDEN && uri.path() == "/" {
        return Redirect::to("/security").into_response();
    }
    let needs_step_up = problem.code == ProblemDocument::STEP_UP_NEEDED;
    if status == StatusCode::FORBIDDEN && !needs_step_up {
        "No access".clone_into(&mut problem.title);
    }
    let object = problem.params.get(ProblemDocument::OBJECT_PARAM);
    if problem.code == ProblemDocument::NOT_FOUND && object.is_some_and(|it| it == "route") {
        "Page not found".clone_into(&mut problem.title);
        "No page has this address. Use the menu or the search.".clone_into(&mut problem.detail);
    }
    // The cause can quote the custody server, which must not be able to instruct approvers.
    if matches!(
        problem.code.as_str(),
        ProblemDocument::MIRROR_STALE | ProblemDocument::MIRROR_HALTED
    ) {
        MIRROR_OUTAGE.clone_into(&mut problem.detail);
    }
    let navigation = address.map(|address| Navigation {
        groups: MenuView {
            item: "",
            origin: "",
            compliance_origin: None,
            is_offered: &|page| is_in_menu(address, page),
            counts: &[],
        }
        .groups(),
        has_search: true,
        user: if has_token { FrameUser::default() } else { FrameUser::unnamed() },
        ..Navigation::default()
    });
    let ProblemDocument { title, detail, .. } = problem;
    let main = markup(&ProblemText { title: title.clone(), detail, needs_step_up });
    (status, Page { title, navigation, is_narrow: true, is_test, main }).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_unknown_route_is_a_missing_page() {
        for (what, is_missing_page) in [("route", true), ("wallet", false)] {
            let response =
                Problem(ApiError::NotFound { what, id: "/x".to_owned() }).into_response();
            let page = error_page(response, &Uri::from_static("/x"), ErrorFrame::default()).await;
            let page = to_bytes(page.into_body(), usize::MAX).await.unwrap();
            assert_eq!(String::from_utf8_lossy(&page).contains("Page not found"), is_missing_page);
        }
    }

    #[test]
    fn a_problem_is_shown_as_text() {
        let problem = ProblemText {
            title: "<b>".to_owned(),
            detail: "<script>\u{202e}".to_owned(),
            needs_step_up: false,
        };
        let page = Page::outside(&problem.title, &problem, false);
        let page = markup(&page).0;
        assert!(page.contains("&lt;script&gt;\u{fffd}"), "{page}");
        assert!(!page.contains("<b>") && !page.contains('\u{202e}'), "{page}");
    }
}
