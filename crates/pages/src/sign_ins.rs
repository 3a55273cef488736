//! `/security/sign-ins`: the person's own sessions, and what callers tried without success.

use askama::Template;
use axum::extract::State;
use strongroom_api::{
    application::views::{FailedCommands, RefusedRequests},
    rest::{Problem, Shared},
};

use crate::{
    escape::Markup,
    format::{time, words},
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "sign-ins.html")]
struct SignIns {
    sessions: Vec<Session>,
    commands: Vec<FailedCommands>,
    requests: Vec<RefusedRequests>,
}

/// One of the person's own sessions.
struct Session {
    id: String,
    method: String,
    address: String,
    began: Markup,
    seen: Markup,
}

pub(super) async fn page(
    State(shared): State<Shared>,
    context: PageContext,
) -> Result<Page, Problem> {
    let failures = context.application.failures();
    let sessions = shared.sign_in.sessions(context.caller.person).await?;
    let sessions = sessions.iter().map(|session| Session {
        id: session.id.to_string(),
        method: words(session.method.name()),
        address: session.address.to_string(),
        began: time(session.began_at, context.now),
        seen: time(session.seen_at, context.now),
    });
    let page = SignIns {
        sessions: sessions.collect(),
        commands: failures.commands,
        requests: failures.requests,
    };
    Ok(context.page("Sign-ins", &page))
}
