//! `/compliance/reports`: everything that can be printed or downloaded.

use askama::Template;
use strongroom_api::reports::ENDPOINTS;

use crate::{
    format::words,
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "exports.html")]
struct Exports {
    lists: Vec<List>,
}

/// A report that the API offers as CSV.
struct List {
    name: &'static str,
    title: String,
    description: &'static str,
    path: &'static str,
}

pub(super) async fn page(context: PageContext) -> Page {
    // Routes with `newest` return a single row, which is no list.
    let lists =
        ENDPOINTS.iter().filter(|endpoint| !endpoint.newest && context.may(endpoint.action));
    let lists = lists.map(|endpoint| List {
        name: endpoint.report.name,
        title: words(endpoint.report.name),
        description: endpoint.report.description,
        path: endpoint.path,
    });
    context.page("Reports", &Exports { lists: lists.collect() })
}
