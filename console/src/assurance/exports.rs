//! `/compliance/reports`: the lists and the evidence that can be downloaded.

use askama::Template;
use strongroom_api::{
    projections::{ENDPOINTS, Endpoint},
    rest::Problem,
};

use crate::{
    format,
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "exports.html")]
struct Exports {
    /// The projections that the API offers as CSV.
    lists: Vec<&'static Endpoint>,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    // Routes with `newest` return a single row rather than a list.
    let lists =
        ENDPOINTS.iter().filter(|endpoint| !endpoint.newest && context.may(endpoint.action));
    context.page("Exports", &Exports { lists: lists.collect() })
}
