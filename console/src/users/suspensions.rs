//! `/suspensions`: the suspensions in force, and the proposals to end them. It is the only page
//! that suspended users can open, apart from those proposals.

use askama::Template;
use serde_json::{Value, json};
use strongroom_api::{application::views::Suspension, op::Op, rest::Problem};
use strongroom_domain::{governance::UserChange, proposal::Reinstate};

use crate::frame::{Page, PageContext};

#[derive(Template)]
#[template(path = "suspensions.html")]
struct SuspensionsPage<'a> {
    context: &'a PageContext,
    suspensions: Vec<Suspension>,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let suspensions = context.application.suspensions();
    Ok(context.page("Suspensions", &SuspensionsPage { context: &context, suspensions })?.narrow())
}

fn reinstatement(suspension: &Suspension) -> Value {
    json!(Reinstate::new([suspension.suspension].into()))
}

fn demotion(change: &UserChange) -> Value {
    json!(change)
}
