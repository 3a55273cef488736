//! `/security/components`: every process and service of the deployment, and whether the server is
//! in contact with it.

use askama::Template;
use strongroom_api::{
    application::views::{Component, ComponentState},
    op::Op,
    rest::Problem,
};
use strongroom_projections::SignerRow;

use crate::{
    escape::Markup,
    format::{Tone, capitalized, state_as},
    frame::{Page, PageContext},
    states::signer_state,
};

#[derive(Template)]
#[template(path = "components.html")]
struct ComponentsPage<'a> {
    context: &'a PageContext,
    components: Vec<Component>,
    signers: Vec<SignerRow>,
    down: usize,
    /// How many signers are in contact, but can't sign.
    stopped: usize,
    /// How many of those that watch the server are up.
    watchers: usize,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let components = context.application.components()?;
    let in_state = |state| components.iter().filter(move |component| component.state == state);
    let down = in_state(ComponentState::Down).count();
    let watchers = in_state(ComponentState::Up).filter(|it| it.watches_server).count();
    let signers = super::signers(&context).await?;
    let stopped = components.iter().filter_map(|it| it.signer_trouble(&signers)).count();
    let page = ComponentsPage { context: &context, components, signers, down, stopped, watchers };
    context.page("Components", &page)
}

fn kind(component: &Component) -> String {
    capitalized(&component.kind.words())
}

fn state(component: &Component, signers: &[SignerRow]) -> Markup {
    if let Some(condition) = component.signer_trouble(signers) {
        return signer_state(condition);
    }
    match component.state {
        ComponentState::Up => state_as(Tone::Success, "Up"),
        ComponentState::Down => state_as(Tone::Stopped, "Down"),
        ComponentState::Awaited => state_as(Tone::Waiting, "Awaited"),
        ComponentState::NotSeen => state_as(Tone::Warning, "Not seen"),
        ComponentState::AirGapped => state_as(Tone::Ended, "Air-gapped"),
    }
}

fn can_remove(context: &PageContext, component: &Component) -> bool {
    component.removable
        && component.state == ComponentState::Down
        && context.may(Op::RemoveComponent)
}

/// Returns the day on which the first of the component's credentials expires, or nothing.
fn expiry(component: &Component) -> String {
    component.expires_at.map_or_else(String::new, |at| format!("{:.10}", at.to_string()))
}
