//! Visits to air-gapped signers.

use crate::{Column, Projection};
use serde_json::{Value, json};
use strongroom_domain::{
    Event, TransferId,
    protocol::{SignerRequest, SignerResponse},
    signer::{SignerEvent, Visited},
};

pub static VISITS: Projection = Projection {
    name: "visits",
    row: "visit",
    description: "Visits to air-gapped signers. Custodians unlocked the signer, and brought \
                  its answers back.",
    key: &["signer", "number"],
    owner: None,
    columns: &[
        Column::id("signer", "The signer.").filterable(),
        Column::integer(
            "number",
            "The visit's number, starting at 1. If a visit's answers got lost, its number is \
             missing.",
        ),
        Column::time("visited_at", "When it was, by the signer's clock."),
        Column::time("recorded_at", "When its answers were recorded."),
        Column::ids("custodians", "The users who unlocked the signer."),
        Column::integer("log_position", "The last log entry that the signer had read."),
        Column::text(
            "seal",
            "004417",
            "The number on the sealed bag with the signer's seed words, as the custodians read it.",
        ),
        Column::text(
            "seal_before",
            "004416",
            "The number that the visit before found, if it was another. Then somebody opened the \
             bag.",
        )
        .optional(),
        Column::ids("signed", "The transactions that it signed."),
        Column::json(
            "refused",
            r#"[{"transaction":"019c2f6e-4a10-7d3b-9a52-6d1c3f0a7b42","reason":"nobody knows it"}]"#,
            "The transactions that the signer or its custodians refused to sign, and why.",
        ),
    ],
    fold: |rows, happened| {
        let Event::Signer(SignerEvent::Visited(visited)) = happened.event else { return Ok(()) };
        let previous_visit = rows.newest("signer", &visited.signer)?;
        let previous_seal = previous_visit.map(|visit| visit.get("seal").clone());
        rows.insert(json!({
            "signer": visited.signer, "number": visited.number, "visited_at": visited.at,
            "recorded_at": happened.time, "custodians": visited.custodians,
            "log_position": visited.head.position, "seal": visited.seal,
            "seal_before": previous_seal.filter(|seal| *seal != json!(visited.seal)),
            "signed": signed(visited), "refused": refused(visited),
        }))
    },
};

const fn transfer(order: &SignerRequest) -> Option<TransferId> {
    if let SignerRequest::SignAlone { transfer, .. } = order { Some(*transfer) } else { None }
}

fn signed(visited: &Visited) -> Vec<TransferId> {
    let signed = visited
        .answers
        .iter()
        .filter(|(_, reply)| matches!(reply, SignerResponse::Signatures { .. }));
    signed.filter_map(|(order, _)| transfer(order)).collect()
}

fn refused(visited: &Visited) -> Vec<Value> {
    let refused = visited.answers.iter().filter_map(|(order, reply)| {
        let SignerResponse::Refused(refusal) = reply else { return None };
        Some(json!({ "transaction": transfer(order)?, "reason": refusal.reason }))
    });
    refused.collect()
}
