//! Renders reasons for one caller, with only the labels and names that the caller may read. A
//! *reason* is a code with typed parameters that says why something was refused, has failed or is
//! waiting.
//!
//! Every reason leaves the server through a [`ReasonPresenter`], on one of three paths:
//!
//! - Rows: `Application::add_fields` renders the stored and the computed reasons.
//! - Refusals: the middleware that authorizes a request also renders its problem document.
//! - Other responses contain a [`views::Reason`]. The domain's [`Reason`] has no OpenAPI schema, so
//!   a response that contains one doesn't compile.

use strongroom_domain::{
    ClientId, Reason, State, Tokens,
    freeze::FreezeScope,
    labels::{LabelTarget, Labels},
    reason::{ReasonParam, ReasonRenderer},
};
use strongroom_projections::{Column, Kind, Projection, Row};

use super::{Application, Caller, views};
use crate::{names::UserNames, op::Op};

/// Renders reasons for one caller. An entity whose label the caller may not read appears as its ID.
///
/// It locks the state to look up labels, so it must not be used inside `Bus::read`.
pub struct ReasonPresenter {
    application: Application,
    caller: Caller,
    tokens: Tokens,
    user_names: UserNames,
}

impl Application {
    /// Creates the presenter for a caller.
    pub async fn presenter(&self, caller: &Caller) -> ReasonPresenter {
        self.presenter_with(caller, true).await
    }

    /// Like [`Self::presenter`], but loads users' names only if `needs_names` is set. They cost a
    /// database query, so hot paths request them only if there is something to render.
    pub(super) async fn presenter_with(
        &self,
        caller: &Caller,
        needs_names: bool,
    ) -> ReasonPresenter {
        let has_names = needs_names && self.authorization().permits(caller, Op::ReadUsers);
        let user_names = if has_names { self.names().await } else { UserNames::new() };
        let tokens = self.bus().read(State::tokens);
        ReasonPresenter { application: self.clone(), caller: caller.clone(), tokens, user_names }
    }
}

impl ReasonPresenter {
    /// Returns the reason as the API shows it.
    pub fn view(&self, reason: &Reason) -> views::Reason {
        self.render(reason, |renderer| views::Reason::new(renderer, reason))
    }

    /// Returns the reason's summary and next step.
    pub fn message(&self, reason: &Reason) -> String {
        self.render(reason, |renderer| renderer.message(reason))
    }

    /// Returns the users' names, or none if the caller may not read them.
    pub const fn user_names(&self) -> &UserNames {
        &self.user_names
    }

    /// Calls `render` with a renderer for this reason. The state isn't locked meanwhile.
    pub(super) fn render<T>(
        &self,
        reason: &Reason,
        render: impl FnOnce(&ReasonRenderer<'_>) -> T,
    ) -> T {
        let mut visible = entities(reason);
        visible.retain(|entity| self.may_read_label(*entity));
        let labels = if visible.is_empty() {
            Labels::default()
        } else {
            self.application.bus().read(|state| state.labels.subset(visible))
        };
        let renderer = ReasonRenderer::default().with_tokens(&self.tokens).with_labels(&labels);
        render(&renderer.with_user_names(&self.user_names))
    }

    /// Whether the caller may read the label of every entity that the reason refers to.
    pub(super) fn may_read_labels(&self, reason: &Reason) -> bool {
        entities(reason).into_iter().all(|entity| self.may_read_label(entity))
    }

    /// Returns the label of what `scope` covers, if it has one that the caller may read.
    pub(super) fn scope_label(&self, scope: &FreezeScope) -> Option<String> {
        let bus = self.application.bus();
        let label_of = |entity| {
            let label = bus.read(|state| state.labels.get(entity).map(ToString::to_string));
            label.filter(|_| self.may_read_label(entity))
        };
        match scope {
            FreezeScope::Wallet(id) => label_of(LabelTarget::Wallet(*id)),
            FreezeScope::Client(id) => label_of(LabelTarget::Client(*id)),
            FreezeScope::Destination { network, address } => {
                let label = bus.read(|state| {
                    Some(
                        state
                            .governance
                            .in_force()
                            .ok()?
                            .policy
                            .label(*network, address)?
                            .to_string(),
                    )
                });
                label.filter(|_| {
                    self.application.authorization().permits(&self.caller, Op::ReadPolicy)
                })
            }
            FreezeScope::Everything => None,
        }
    }

    fn may_read_label(&self, entity: LabelTarget) -> bool {
        let may = |operation| self.application.authorization().permits(&self.caller, operation);
        let may_read_client = |client: Option<ClientId>| {
            let allowed = self.caller.clients.as_ref();
            may(Op::ReadAccounts)
                && allowed.is_none_or(|allowed| client.is_some_and(|id| allowed.contains(&id)))
        };
        match entity {
            LabelTarget::Wallet(_) => may(Op::ReadWallets),
            LabelTarget::Signer(_) => may(Op::ReadSigners),
            LabelTarget::Client(client) => may_read_client(Some(client)),
            LabelTarget::Account(account) => may_read_client(self.application.client_of(account)),
        }
    }

    /// Replaces each stored reason in a row by its view.
    pub(super) fn render_row(&self, projection: &Projection, row: &mut Row) {
        row.render_reasons(projection.columns, &|reason| views::json(&self.view(reason)));
    }
}

/// Returns the columns in which the projection stores a reason.
pub(super) fn reason_columns(projection: &Projection) -> impl Iterator<Item = &Column> {
    projection.columns.iter().filter(|column| matches!(column.kind, Kind::Reason))
}

/// Returns the entities that a reason and its causes refer to.
fn entities(reason: &Reason) -> Vec<LabelTarget> {
    let mut found = Vec::new();
    let mut pending: Vec<_> = reason.params().map(|(_, value)| value).collect();
    while let Some(param) = pending.pop() {
        if let ReasonParam::Entity(entity) = param {
            found.push(*entity);
        } else if let ReasonParam::Reason(cause) = param {
            pending.extend(cause.params().map(|(_, value)| value));
        } else if let ReasonParam::List(items) = param {
            pending.extend(items);
        }
    }
    found
}
