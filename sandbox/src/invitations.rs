//! Invites users, who enroll through a link.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "a failed step is a failed test"
)]

use serde_json::{Value, json};
use strongroom_api_types::responses::{UserView, Users};
use uuid::Uuid;

use crate::{
    deployment::{Deployment, Staff},
    journey::{Withdrawal, text},
    regtest::process::responds,
};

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

/// The secrets of a new invitation.
pub struct Invitation {
    /// The invitation's hash, which the governance configuration records.
    hash: String,
    /// The secret for the custody server.
    pub custody: String,
    /// The secret for the compliance server.
    pub compliance: String,
    /// The secret for a mirror.
    pub mirror: String,
}

impl Staff {
    /// Proposes and approves a change to the users.
    pub fn change_users(&self, change: &Value) {
        self.propose_and_approve(&json!({ "users": change }));
    }

    fn invitation(&self) -> Invitation {
        let name = format!("invitation-{}", Uuid::new_v4());
        let custody = self.institution.initiator.token_file.with_file_name(name);
        let compliance = custody.with_extension("compliance");
        let mut invite = self.binaries.cli();
        invite
            .args(["user", "invite", "--json", "--out"])
            .arg(&custody)
            .arg("--compliance-out")
            .arg(&compliance);
        let mirror = custody.with_extension("mirror");
        invite.arg("--mirror-out").arg(&mirror);
        let output = invite.output().expect("a command");
        assert!(output.status.success(), "{output:?}");
        let response: Value = serde_json::from_slice(&output.stdout).expect("JSON");
        let read = |file| std::fs::read_to_string(file).expect("an invitation").trim().to_owned();
        Invitation {
            hash: text(&response, "invitation_sha256"),
            custody: read(custody),
            compliance: read(compliance),
            mirror: read(mirror),
        }
    }

    /// Invites an enrolled user to the custody server, the compliance server and mirrors.
    pub fn invite_everywhere(&self, user: &str) -> Invitation {
        let invitation = self.invitation();
        self.change_users(&json!({"invite": {"user": user, "invitation": invitation.hash}}));
        invitation
    }

    /// Invites an enrolled user to the custody server, and returns the invitation's secret.
    pub fn invite(&self, user: &str) -> String {
        self.invite_everywhere(user).custody
    }
}

impl Deployment {
    /// Invites a viewer, and an approver whose approval this withdrawal still needs. The approver
    /// can also initiate requests and freeze. Checks that the server accepts both invitations,
    /// without consuming them.
    pub fn invite_new_users(&self, payment: &Withdrawal) -> InvitedUsers {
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
            "user": approvers[2].id, "roles": ["initiator", "approver", "officer"],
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

    /// Stores display names for the console, given as an object with user IDs as keys.
    pub(crate) fn name_users(&self, mut names: Value) {
        // The command replaces all names.
        for UserView { user, name, .. } in self.staff.initiator().read::<Users>("/users").users {
            let id = user.to_string();
            if name.is_some() && names[&id].is_null() {
                names[&id] = json!(name);
            }
        }
        let file = self.root.join("names.json");
        std::fs::write(&file, names.to_string()).expect("a file");
        let mut store = self.staff.binaries.server();
        store.arg("names").arg(&file).arg("--config").arg(self.server.config());
        let output = store.output().expect("a command");
        assert!(output.status.success(), "{output:?}");
        std::fs::remove_file(&file).expect("a removed file");
    }
}
