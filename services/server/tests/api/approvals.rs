//! Votes on proposals: the right user signs the right message, once. Two of Ada, Bob and Cyd must
//! approve each withdrawal. Ian only initiates withdrawals. Cyd does both, but can't approve her
//! own.

use serde_json::json;
use strongroom_cli::{Ballot, UserConfigFile};
use strongroom_domain::{approval_message::Vote, governance::Role};
use strongroom_terminal::CliOutput;

use crate::home::{Running, ServerHome, payment, user};

async fn request_payment(home: &ServerHome, server: &Running, initiator: &str) -> String {
    let body = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let response = server.post(&home.token(initiator), "/transactions", "asked", &body).await;
    response.text("approval_id")
}

/// Approves as Ada through the CLI, and returns what it printed.
async fn approve_as_ada(
    home: &ServerHome,
    server: &Running,
    proposal: &str,
) -> anyhow::Result<String> {
    let proposals = vec![proposal.parse().unwrap()];
    let ballot = Ballot { proposals, vote: Vote::Approve, is_confirmed: true };
    let config = UserConfigFile { config: Some(home.user_config("ada", &server.url)) };
    let mut out = Vec::new();
    ballot.cast(&config, &mut CliOutput::to(&mut out)).await?;
    Ok(String::from_utf8(out).unwrap())
}

#[tokio::test]
async fn the_command_line_says_why_a_closed_proposal_has_no_approval_message() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = payment(home.account, home.wallet, 5000, &home.allowed);
    let response = server.post(&ian, "/transactions", "asked", &body).await;
    let cancel = format!("/transactions/{}/cancel", response.text("id"));
    assert_eq!(server.post(&ian, &cancel, "canceled", &json!({})).await.status, 200);
    let late = approve_as_ada(&home, &server, &response.text("approval_id")).await;
    let error = late.unwrap_err().to_string();
    assert!(error.starts_with("not signed: the proposal is canceled"), "{error}");
    server.stop().await;
}

#[tokio::test]
async fn the_command_line_signs_exactly_the_approval_message_that_it_shows() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let proposal = request_payment(&home, &server, "ian").await;
    let out = approve_as_ada(&home, &server, &proposal).await.unwrap();
    assert!(out.starts_with("Strongroom approval message, version 1\n"), "{out}");
    assert!(out.contains("PAY           0.01 LTC"), "{out}");
    assert!(out.contains("Known as:     exchange"), "{out}");
    let shown = server.get(&home.token("ada"), &format!("/approvals/{proposal}")).await;
    let votes = shown.body["votes"].as_array().unwrap();
    assert_eq!(votes.len(), 1);
    assert_eq!(votes[0]["approver_id"], user("ada").to_string());
    // If the response was lost, a retry reports that the vote is already recorded.
    let again = approve_as_ada(&home, &server, &proposal).await.unwrap_err().to_string();
    assert!(again.contains("code already_voted"), "{again}");
    server.stop().await;
}

#[tokio::test]
async fn the_initiator_an_outsider_and_a_wrong_signature_do_not_count() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let proposal = request_payment(&home, &server, "cyd").await;
    let path = format!("/approvals/{proposal}");
    let own = server.signed(&home, "cyd", &proposal).await;
    let initiator = server.post(&home.token("cyd"), &path, "a", &own).await;
    initiator.is_problem(403, "refused/maker_checker");
    // Another user's signature under one's own token.
    let bobs = server.signed(&home, "bob", &proposal).await;
    let borrowed = server.post(&home.token("ada"), &path, "a", &bobs).await;
    borrowed.is_problem(422, "refused/approval_key_unknown");
    let mut rejected = bobs.clone();
    rejected["vote"] = "reject".into();
    let turned = server.post(&home.token("bob"), &path, "a", &rejected).await;
    turned.is_problem(422, "refused/approval_signature");
    assert_eq!(server.post(&home.token("bob"), &path, "b", &bobs).await.status, 200);
    let twice = server.post(&home.token("bob"), &path, "c", &bobs).await;
    twice.is_problem(422, "refused/already_voted");
    server.stop().await;
}

#[tokio::test]
async fn approval_messages_are_given_for_open_proposals_and_for_each_vote() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let proposal = request_payment(&home, &server, "ian").await;
    let bob = home.token("bob");
    let path = format!("/approvals/{proposal}");
    let rejecting = server.get(&bob, &format!("{path}/message?vote=reject")).await;
    assert!(rejecting.text("message").contains("\nI REJECT the following."));
    let ada = user("ada");
    let for_ada = server.get(&bob, &format!("{path}/message?approver_id={ada}")).await;
    assert!(for_ada.text("message").contains(&format!("\nApprover:     {ada}\n")));
    let waiting = server.get(&bob, "/approvals?state=pending").await;
    assert_eq!(waiting.body["data"].as_array().unwrap().len(), 1);
    let shown = server.get(&bob, &path).await;
    let id = shown.body["subject"]["transfer"]["intent"]["transfer"].clone();
    let cancel = format!("/transactions/{}/cancel", id.as_str().unwrap());
    let ian = home.token("ian");
    assert_eq!(server.post(&ian, &cancel, "c", &json!({})).await.status, 200);
    let closed = server.get(&bob, &format!("{path}/message")).await;
    assert_eq!(closed.body.get("message"), Some(&json!(null)), "{closed:?}");
    assert_eq!(server.get(&bob, &path).await.body["state"], "canceled");
    let waiting = server.get(&bob, "/approvals?state=pending").await;
    assert_eq!(waiting.body["data"], json!([]));
    server.stop().await;
}

#[tokio::test]
async fn one_route_opens_proposals_of_different_kinds() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let label = json!({ "labeled": format!("wallet-{}", home.wallet), "label": "Reserve" });
    let rights = json!({ "user": user("ian"), "roles": ["security_officer"], "groups": [] });
    for (kind, question) in [
        ("prove_reserves", json!({})),
        ("rename", label),
        ("users", json!({ "change_rights": rights })),
    ] {
        let body = json!({ "subject": { kind: question }, "expires_in_s": 60 });
        let opened = server.post(&ian, "/approvals", kind, &body).await;
        assert_eq!(opened.status, 202, "{opened:?}");
        let path = format!("/approvals/{}", opened.text("id"));
        let shown = server.get(&ian, &path).await.body;
        assert_eq!((&shown["kind"], &shown["subject"][kind]), (&json!(kind), &question));
    }
    // Transfers have a route of their own.
    let body = json!({ "subject": { "cancel_on_chain": { "transfer": home.wallet } } });
    server.post(&ian, "/approvals", "cancel_on_chain", &body).await.is_problem(400, "malformed");
    server.stop().await;
}

#[tokio::test]
async fn the_address_of_a_held_deposit_can_have_its_usual_form() {
    let home = ServerHome::new();
    let officer = home.token_as(Role::Compliance);
    let server = home.serve().await;
    let deposits = server.get(&officer, "/deposits").await;
    let propose = async |to: &str| {
        let question = json!({
            "deposit": deposits.body["data"][0]["id"], "ending": "returned", "to": to,
            "record": "07".repeat(32),
        });
        let body = json!({ "subject": { "hold_deposit": question } });
        server.post(&officer, "/approvals", to, &body).await
    };
    propose("rltc1wrong").await.is_problem(422, "refused/address_invalid");
    // The address is accepted, but the client has already been credited.
    let refused = propose(&home.stranger.as_str().to_uppercase()).await;
    refused.is_problem(422, "refused/deposit_state");
    server.stop().await;
}
