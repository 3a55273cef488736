//! Combines REST, GraphQL and the console with their middleware, for the custody server and for
//! mirrors.

use axum::{Router, extract::DefaultBodyLimit, middleware, routing::get};
use strongroom_api::{
    config::Limits,
    graphql::{self, Graph},
    rest::{self, Shared},
};

/// Creates the state of the GraphQL routes, whose fields call the REST routes.
pub fn graph(shared: &Shared, limits: &Limits) -> Graph {
    let state = shared.clone();
    // GraphQL resolvers call these routes. The outer request has already been authenticated, and
    // its body size checked.
    graphql::graph(shared, limits, move || {
        let check =
            middleware::from_fn_with_state(state.clone(), rest::authentication::check_caller);
        rest::api().route_layer(check).layer(DefaultBodyLimit::disable()).with_state(state)
    })
}

/// Builds the router, with the middleware that every request passes through.
pub fn router(shared: Shared, graph: Graph, limits: &Limits) -> Router {
    let queries = get(graphql::subscribe).post(graphql::query).with_state(graph);
    rest::api()
        // Console pages are excluded, because they contain the CSRF token.
        .route_layer(middleware::from_fn(rest::tag_and_compress))
        .merge(crate::routes())
        .route("/graphql", queries)
        // Layers run in reverse order: the last one sees the request first.
        .route_layer(middleware::from_fn_with_state(shared.clone(), rest::authentication::check))
        .route_layer(middleware::from_fn_with_state(
            shared.address.clone(),
            crate::serve_own_sections,
        ))
        .route_layer(middleware::from_fn_with_state(
            shared.clone(),
            crate::address::serve_approvers_as_relay,
        ))
        .fallback(rest::system::nowhere)
        .method_not_allowed_fallback(rest::system::not_this_method)
        .layer(DefaultBodyLimit::max(limits.max_body_bytes))
        .layer(middleware::from_fn_with_state(limits.request_timeout_s, rest::limits::time))
        .layer(middleware::from_fn_with_state(shared.clone(), crate::finish_pages))
        .layer(middleware::from_fn_with_state(shared.clone(), rest::system::headers))
        .with_state(shared)
}
