//! `/approvals/bulk`: a user selects transfers and book transfers, reads their combined approval
//! message, and signs it once.

use askama::Template;
use strongroom_api::{application::views::BulkApprovalMessage, failure::ApiError, rest::Problem};
use strongroom_domain::{
    ProposalId, TextError, approval_message::Vote, can_bulk_approve, escape, policy::Label,
};
use strongroom_projections::ProposalRow;

use crate::{
    approvals::{
        Form, approval_message::summary, freezes, largest_first, passkeys_json, title, unusual,
    },
    format,
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "bulk-approval.html")]
struct BulkApprovalPage<'a> {
    context: &'a PageContext,
    /// The proposals that the user can choose.
    offered: Vec<&'a ProposalRow>,
    /// The approval message for the selected proposals.
    chosen: &'a BulkApprovalMessage,
    /// `None` until the user has chosen something.
    form: Option<Form<'a>>,
    has_passkey: bool,
    /// The passkeys with which the user can sign, as JSON.
    passkeys: String,
}

impl BulkApprovalPage<'_> {
    fn is_chosen(&self, proposal: &ProposalRow) -> bool {
        self.chosen.proposals.contains(&proposal.proposal.to_string())
    }

    /// Returns the query string that selects all offered proposals, or repeats the current
    /// selection.
    fn query(&self, chooses_all: bool) -> String {
        let rows = self.offered.iter().filter(|row| chooses_all || self.is_chosen(row));
        rows.map(|row| format!("proposal={}", row.proposal)).collect::<Vec<_>>().join("&")
    }

    fn chosen_frozen_count(&self) -> usize {
        let chosen = self.offered.iter().filter(|row| self.is_chosen(row));
        chosen.filter(|row| !freezes(self.context, row).is_empty()).count()
    }
}

/// Returns the proposals awaiting this user's vote that can be approved in bulk, largest first.
pub(crate) fn offered(context: &PageContext) -> Vec<&ProposalRow> {
    let mut rows = largest_first(context);
    rows.retain(|row| can_be_chosen(context, row.proposal));
    rows
}

fn can_be_chosen(context: &PageContext, id: ProposalId) -> bool {
    context.state(|state| can_bulk_approve(state, id, context.caller.user, context.now).is_ok())
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let parameters: Vec<(String, String)> = context.query()?;
    let ids = parameters.iter().filter(|(name, _)| name == "proposal").map(|(_, id)| id.parse());
    let ids: Result<Vec<ProposalId>, TextError> = ids.collect();
    let mut ids = ids.map_err(|error| ApiError::Malformed(error.to_string()))?;
    let offered = offered(&context);
    // The browser signs only for checked boxes, so the message must not list a proposal that has no
    // box. Proposals that can't be approved are kept, so that the page can explain why.
    ids.retain(|id| {
        let has_box = offered.iter().any(|row| row.proposal == *id);
        has_box || !can_be_chosen(&context, *id)
    });
    let application = &context.application;
    let chosen = application.bulk_approval_message(&context.caller, Some(&ids)).await?;
    let passkeys = application.passkeys_to_use(&context.caller);
    let page = BulkApprovalPage {
        context: &context,
        offered,
        chosen: &chosen,
        form: chosen.approval_message.as_deref().map(|text| Form::new(Vote::Approve, text)),
        has_passkey: !passkeys.is_empty(),
        passkeys: passkeys_json(&passkeys)?,
    };
    context.page("Approve several", &page)
}

/// Escapes a name as the signed text does, so that a look-alike of another one stands out.
fn escaped(label: &Label) -> String {
    escape::quoted(label.as_str()).trim_matches('"').to_owned()
}
