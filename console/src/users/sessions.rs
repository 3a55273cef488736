//! `/sessions`: the user's own sessions.

use askama::Template;
use axum::extract::State;
use strongroom_api::{
    access::{Method, Session},
    rest::{Problem, Shared},
};

use crate::{
    format,
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "sessions.html")]
struct SessionsPage<'a> {
    context: &'a PageContext,
    sessions: Vec<Session>,
}

pub(crate) async fn page(
    State(shared): State<Shared>,
    context: PageContext,
) -> Result<Page, Problem> {
    let sessions = shared.sign_in.sessions(context.caller.user).await?;
    Ok(context.page("Your sessions", &SessionsPage { context: &context, sessions })?.narrow())
}
