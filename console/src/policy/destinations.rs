//! `/destinations`: the allowlist, with who may pay each destination, from when, and the totals
//! paid so far.

use std::collections::BTreeSet;

use askama::Template;
use strongroom_api::{op::Op, rest::Problem};
use strongroom_api_types::queries;
use strongroom_domain::{
    governance::ActiveGovernance,
    policy::{Destination, EffectKind, Label, Policy, Scope},
};
use strongroom_projections::DestinationRow;

use crate::{
    escape::Markup,
    format::{
        self, Tone, duration, list_amount, network_name, plain, seconds_between, short_id,
        state_as, time,
    },
    frame::{Page, PageContext},
    list::{ListFilter, Listing},
    policy::{
        governance, is_based_on, policy_editor::may_edit, policy_text::name_of, undecided_changes,
    },
};

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Name or address"),
    ListFilter::Choice(
        DestinationRow::listed.name,
        &[("true", "On the list"), ("false", "Not on the list")],
    ),
    ListFilter::Choice(
        queries::SORT,
        &[("newest", "Newest first"), (DestinationRow::label.name, "By name")],
    ),
];

#[derive(Template)]
#[template(path = "destinations.html")]
struct DestinationsPage<'a> {
    context: &'a PageContext,
    listing: &'a Listing<DestinationRow>,
    /// The number of addresses on the allowlist. `None` if the user may not read the policy.
    listed: Option<usize>,
    /// The networks on which any address can be paid.
    open_networks: String,
    is_change_waiting: bool,
    lines: Vec<DestinationLine<'a>>,
    may_edit: bool,
}

struct DestinationLine<'a> {
    row: &'a DestinationRow,

    clients: String,
    state: Markup,
    /// `None` unless the destination is still in its cooling-off period.
    usable_from: Option<Markup>,
    /// Why the rules block every withdrawal to the destination, if they do.
    obstacle: Option<&'static str>,
    paid: Vec<Markup>,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(FILTERS).await?;
    let governance = context.may(Op::ReadPolicy).then(|| governance(&context)).transpose()?;
    let policy = governance.as_ref().map(|governance| &governance.policy);
    let (open, named): (Vec<&Destination>, Vec<&Destination>) = policy
        .into_iter()
        .flat_map(|policy| &policy.destinations)
        .partition(|destination| destination.address.is_any());
    let open_networks: Vec<_> = open.iter().map(|any| network_name(any.network)).collect();
    let changes = undecided_changes(&context).await?;
    let lines = listing.rows.iter().map(|row| line(&context, governance.as_ref(), row));
    let page = DestinationsPage {
        context: &context,
        listing: &listing,
        listed: policy.is_some().then_some(named.len()),
        open_networks: open_networks.join(", "),
        is_change_waiting: policy
            .is_some_and(|policy| changes.iter().any(|row| is_based_on(row, policy))),
        lines: lines.collect(),
        may_edit: policy.is_some() && may_edit(&context),
    };
    context.page("Address book", &page)
}

fn line<'a>(
    context: &PageContext,
    governance: Option<&ActiveGovernance>,
    row: &'a DestinationRow,
) -> DestinationLine<'a> {
    let paid = row.paid.iter().map(|(asset, sum)| list_amount(&context.tokens, *sum, *asset));
    let mut line = DestinationLine {
        row,

        clients: String::new(),
        state: state_as(Tone::Ended, "Not listed"),
        usable_from: None,
        obstacle: None,
        paid: paid.collect(),
    };
    if row.listed {
        line.state = plain("Listed");
        if let Some(governance) = governance {
            add_rules(context, governance, &mut line);
        }
    }
    line
}

impl DestinationLine<'_> {
    fn name(&self) -> &str {
        self.row.label.as_ref().map_or("No name", Label::as_str)
    }
}

/// Fills in the clients and state of a listed destination from the policy's rules.
fn add_rules(context: &PageContext, governance: &ActiveGovernance, line: &mut DestinationLine<'_>) {
    let policy = &governance.policy;
    let Some(destination) = policy.listed(line.row.network, &line.row.address) else { return };
    let dates = governance.destinations_since.get(&line.row.network);
    let Some(since) = dates.and_then(|dates| dates.get(&destination.address)) else { return };
    let usable_at = since.plus_seconds(policy.cooling_off_s());
    line.obstacle = obstacle(policy, destination);
    if line.obstacle.is_some() {
        "No clients".clone_into(&mut line.clients);
        line.state = state_as(Tone::Stopped, "Blocked");
        return;
    }
    let permitted = scopes(policy, EffectKind::Permit, destination);
    let forbidden = scopes(policy, EffectKind::Forbid, destination);
    let exceptions = if forbidden.is_empty() { "" } else { ", with exceptions" };
    line.clients = format!("{}{exceptions}", clients(context, &permitted));
    if usable_at > context.now {
        let left = duration(seconds_between(context.now, usable_at));
        line.state = state_as(Tone::Waiting, &format!("Usable in {left}"));
        line.usable_from = Some(time(usable_at, context.now));
    } else {
        line.state = plain("Usable");
    }
}

/// Returns why the rules block every withdrawal to an allowlisted destination, if they certainly do.
/// An allowlist entry alone doesn't make an address payable.
pub(crate) fn obstacle(policy: &Policy, destination: &Destination) -> Option<&'static str> {
    let lacks = |kind| scopes(policy, kind, destination).is_empty();
    // These scopes are known to select the destination, by its label or as `allowlisted`.
    let forbids_all = |scope: &&Scope| {
        let (networks, destinations) = ([destination.network].into(), scope.destinations.clone());
        scope.covers(&Scope { networks, destinations, ..Scope::default() })
    };
    if scopes(policy, EffectKind::Forbid, destination).iter().any(forbids_all) {
        Some("A rule blocks all withdrawals to it")
    } else if lacks(EffectKind::Permit) {
        Some("No rule allows withdrawals to it")
    } else if lacks(EffectKind::Approvals) && lacks(EffectKind::Tiers) {
        Some("No rule names approvers for it")
    } else if lacks(EffectKind::MaxFee) {
        Some("No rule sets a max network fee for it")
    } else {
        None
    }
}

/// Returns the scopes of the rules of this kind that can apply to a withdrawal to
/// `destination`.
fn scopes<'a>(policy: &'a Policy, kind: EffectKind, destination: &Destination) -> Vec<&'a Scope> {
    let network = &destination.network;
    let rules = policy.rules.iter().filter(|rule| rule.effect.kind() == kind);
    let can_apply = |scope: &&Scope| {
        scope.fits_destination(Some(destination))
            && (scope.networks.is_empty() || scope.networks.contains(network))
            && (scope.assets.is_empty() || scope.assets.iter().any(|asset| network.holds(*asset)))
    };
    rules.map(|rule| &rule.scope).filter(can_apply).collect()
}

/// Describes the clients whose withdrawals these scopes cover.
fn clients(context: &PageContext, scopes: &[&Scope]) -> String {
    let mut names = BTreeSet::new();
    for scope in scopes {
        if scope.clients.is_empty() {
            if scope.classes.is_empty() {
                return "All clients".to_owned();
            }
            names.extend(scope.classes.iter().map(|class| format!("Class {class}")));
        }
        for id in scope.clients.iter().map(ToString::to_string) {
            names.insert(name_of(context, &id).unwrap_or_else(|| format!("…{}", short_id(&id))));
        }
    }
    names.into_iter().collect::<Vec<_>>().join(", ")
}
