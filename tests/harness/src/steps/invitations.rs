//! Invites new users to the console, with work that awaits them.

use serde_json::json;
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::Withdrawal;
use strongroom_sandbox::regtest::process::responds;
use uuid::Uuid;

use super::governance::GovernanceSteps as _;
use super::transfers::TransferSteps as _;

/// The enrollment links of two invited users, and a withdrawal that awaits the approval of one.
#[derive(Clone, Debug)]
pub struct InvitedUsers {
    /// The link of a read-only user.
    pub viewer: String,
    /// The link of the user whose approval is missing.
    pub approver: String,
    /// The ID of the pending withdrawal.
    pub transfer: String,
    /// The ID of that withdrawal's proposal.
    pub proposal: String,
}

/// Invites users to the console.
pub trait InvitationSteps {
    /// Invites a viewer, and an approver whose approval this withdrawal still needs. The approver
    /// can also initiate requests and freeze. Checks that the server accepts both invitations,
    /// without consuming them.
    fn invite_new_users(&self, payment: &Withdrawal) -> InvitedUsers;
}

impl InvitationSteps for Deployment {
    fn invite_new_users(&self, payment: &Withdrawal) -> InvitedUsers {
        let staff = &self.staff;
        let viewer = staff.invitation();
        let id = Uuid::new_v4().to_string();
        let user = json!({
            "id": id, "roles": ["viewer"], "groups": [], "approval_keys": [],
            "invitation": viewer.hash,
        });
        staff.change_users(&json!({ "enroll": user }));
        self.name_users(json!({ &staff.institution.initiator.id: "Tomás Rey" }));
        let asset = payment.custody.network.native_asset();
        // A velocity limit that the withdrawal doesn't reach, so that the console has one to show.
        let max = json!({"amount": {"asset": asset, "units": (payment.amount * 10).to_string()}});
        let limit = json!({"velocity": {"window_s": 86_400, "per": "client", "max": max}});
        staff.add_rule("client-a-day", &limit);
        let approvers = &staff.institution.approvers;
        let rights = json!({
            "user": approvers[2].id, "roles": ["initiator", "approver", "security_officer"],
            "groups": ["approvers"],
        });
        staff.change_users(&json!({ "change_rights": rights }));
        let (transfer, proposal) = staff.request_withdrawal(payment);
        staff.approve_as(&approvers[0], &proposal).unwrap_or_else(|error| panic!("{error}"));
        let approver = staff.invite(&approvers[2].id);

        assert!(responds(self.server.port, "/enroll"), "the page for invitations must open");
        let link = |secret: &str| {
            staff.initiator().post("/sign-in/invitation", &json!({"invitation": secret})).ok();
            self.server.page(&format!("/enroll#{secret}"))
        };
        InvitedUsers {
            viewer: link(&viewer.custody),
            approver: link(&approver),
            transfer,
            proposal,
        }
    }
}
