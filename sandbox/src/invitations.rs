//! Invites users, who enroll through a link. The quick start ends by printing such links, and then
//! plays everyone else: it approves the newcomers' proposals and mines blocks.

#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "a failed step is a failed test"
)]

use serde_json::{Value, json};
use strongroom_domain::Asset;
use uuid::Uuid;

use crate::{
    browser::{Browser, Key},
    deployment::{Deployment, Desk},
    journey::{Payment, text},
    regtest::process::responds,
};

/// The enrollment links of two invited users, and a withdrawal that awaits the approval of one.
#[derive(Clone, Debug)]
pub struct Newcomers {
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

impl Desk {
    /// Proposes and approves a change to the users.
    pub fn change_users(&self, change: &Value) {
        let proposal = json!({ "subject": { "users": change } });
        self.post_and_approve("/approvals", &proposal);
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

    /// Approves each approval key that a user or the compliance server has proposed, as two
    /// approvers other than its owner. Stops at the first error.
    pub fn approve_keys(&self) -> anyhow::Result<()> {
        let proposals = self.initiator().try_get("/approvals?state=pending&kind=users")?;
        for proposal in proposals.body["data"].as_array().into_iter().flatten() {
            let Some(owner) = proposal["subject"]["users"]["add_key"]["user"].as_str() else {
                continue;
            };
            let others = self.institution.approvers.iter().filter(|approver| owner != approver.id);
            // After an earlier error, the first of them may have voted already.
            let votes = proposal["votes"].as_array().map_or(0, Vec::len);
            for other in others.take(2).skip(votes) {
                self.approve_as(other, &text(proposal, "id")).map_err(anyhow::Error::msg)?;
            }
        }
        Ok(())
    }

    /// Adds the first approver's vote to each screening or hold decision that one compliance
    /// officer has approved. Stops at the first error.
    fn second_decisions(&self) -> anyhow::Result<()> {
        let colleague = &self.institution.approvers[0];
        for kind in ["screening", "hold_deposit"] {
            let proposals =
                self.initiator().try_get(&format!("/approvals?state=pending&kind={kind}"))?;
            for proposal in proposals.body["data"].as_array().into_iter().flatten() {
                let Some([first]) = proposal["votes"].as_array().map(Vec::as_slice) else {
                    continue;
                };
                if first["vote"] == "approve" && first["approver_id"] != colleague.id.as_str() {
                    self.approve_as(colleague, &text(proposal, "id"))
                        .map_err(anyhow::Error::msg)?;
                }
            }
        }
        Ok(())
    }

    /// Approves every proposal of the third approver, who is the quick start's newcomer, as the
    /// first two. Tries every proposal, and then returns the first error.
    fn approve_newcomers_proposals(&self) -> anyhow::Result<()> {
        let approvers = &self.institution.approvers;
        let proposals = self.initiator().try_get("/approvals?state=pending")?;
        let mut outcome = Ok(());
        for proposal in proposals.body["data"].as_array().into_iter().flatten() {
            if proposal["initiator_id"] != approvers[2].id.as_str() {
                continue;
            }
            for colleague in &approvers[..2] {
                let id = colleague.id.as_str();
                let mut group = proposal["approver_ids"].as_array().into_iter().flatten();
                let mut votes = proposal["votes"].as_array().into_iter().flatten();
                if group.any(|member| member == id) && votes.all(|vote| vote["approver_id"] != id) {
                    let approval = self.approve_as(colleague, &text(proposal, "id"));
                    outcome = outcome.and(approval.map(drop).map_err(anyhow::Error::msg));
                }
            }
        }
        outcome
    }
}

impl Deployment {
    /// Invites a viewer, and an approver whose approval this withdrawal still needs. The approver
    /// can also initiate requests and freeze. Checks that the server accepts both invitations,
    /// without consuming them.
    pub fn invite_newcomers(&self, payment: &Payment) -> Newcomers {
        let desk = &self.desk;
        let viewer = desk.invitation();
        let id = Uuid::new_v4().to_string();
        let user = json!({
            "id": id, "roles": ["viewer"], "groups": [], "approval_keys": [],
            "invitation": viewer.hash,
        });
        desk.change_users(&json!({ "enroll": user }));
        self.name_users(&id);
        let asset = payment.custody.network.native_asset();
        // A velocity limit that the withdrawal doesn't reach, so that the console has one to show.
        let max = json!({"amount": {"asset": asset, "units": (payment.amount * 10).to_string()}});
        let limit = json!({"velocity": {"window_s": 86_400, "per": "client", "max": max}});
        desk.add_rule("client-a-day", &limit);
        let approvers = &desk.institution.approvers;
        let rights = json!({
            "user": approvers[2].id, "roles": ["initiator", "approver", "officer"],
            "groups": ["approvers"],
        });
        desk.change_users(&json!({ "change_rights": rights }));
        let (transfer, proposal) = desk.request_withdrawal(payment);
        desk.approve_as(&approvers[0], &proposal).unwrap_or_else(|error| panic!("{error}"));
        let approver = desk.invite(&approvers[2].id);

        assert!(responds(self.server.port, "/enroll"), "the page for invitations must open");
        let link = |secret: &str| {
            desk.initiator().post("/sign-in/invitation", &json!({"invitation": secret})).ok();
            self.server.page(&format!("/enroll#{secret}"))
        };
        Newcomers { viewer: link(&viewer.custody), approver: link(&approver), transfer, proposal }
    }

    /// Stores the users' display names for the console.
    fn name_users(&self, viewer: &str) {
        let institution = &self.desk.institution;
        let [first, second, third] = &institution.approvers[..] else {
            panic!("there are three approvers")
        };
        let names = json!({
            &first.id: "Anna Keller", &second.id: "Jonas Brandt", &third.id: "Priya Nair",
            &institution.initiator.id: "Tomás Rey", &institution.officer.id: "Marit Lindqvist",
            &institution.auditor.id: "David Okafor", &institution.administrator.id: "Ines Moreau",
            viewer: "Henrik Dahl",
        });
        let file = self.root.join("names.json");
        std::fs::write(&file, names.to_string()).expect("a file");
        let mut store = self.desk.binaries.server();
        store.arg("names").arg(&file).arg("--config").arg(self.server.config());
        let output = store.output().expect("a command");
        assert!(output.status.success(), "{output:?}");
        std::fs::remove_file(&file).expect("a removed file");
    }

    /// Plays everyone else while a newcomer explores the console. It approves new approval keys,
    /// compliance decisions and the invited approver's proposals, and mines broadcast withdrawals.
    /// Returns the first error.
    pub fn attend(&self) -> anyhow::Result<()> {
        self.desk.approve_keys()?;
        self.desk.second_decisions()?;
        let sent = self.desk.initiator().try_get("/transactions?state=broadcast")?;
        for transfer in sent.body["data"].as_array().into_iter().flatten() {
            let asset: Asset = text(transfer, "asset").parse().expect("an asset");
            self.networks.mine(asset.network(), 1);
        }
        // Last, so that a proposal that can't be approved doesn't prevent mining.
        self.desk.approve_newcomers_proposals()
    }
}

impl Browser {
    /// Opens an invitation link and creates a sign-in passkey, using only the keyboard.
    pub fn enroll(&self, link: &str, name: &str) {
        self.goto(link);
        self.tab_to("#name");
        self.type_text(name);
        self.tab_to("button[value='passkey']");
        self.press(Key::Enter);
        self.await_text("#result.good", "enrolled");
    }

    /// Creates and proposes an approval passkey. Returns its public key.
    pub fn create_approval_key(&self) -> String {
        self.tab_to("#new-key button");
        self.press(Key::Enter);
        self.await_text("#result.good", "The key is made");
        self.look("return document.querySelector('#key').textContent")
            .as_str()
            .expect("a key")
            .to_owned()
    }
}
