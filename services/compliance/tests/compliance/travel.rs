//! Travel Rule messages between VASPs, and clients' proofs of address ownership. Before a
//! withdrawal, the originating VASP sends an inquiry with both names to the beneficiary VASP, which
//! approves or rejects it. A client proves ownership of an address with a signature by its key, or
//! with a test payment from it.
//!
//! [`VaspServers`] runs an institution with one client. Its `ledger` is the custody server's log
//! and state, its `store` is what the operators' commands use, and `work` runs the compliance
//! server's job until it is idle. A [`Peer`] is a counterparty VASP, written in Python, which sends
//! whatever a test tells it to.

use crate::{peer::Peer, vasp::VaspServers};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fs};
use strongroom_chains::{Sender, WalletContext, hd::coin_type, messages};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, SECURITY_OFFICER, transfer},
    scenario::{self, HALF},
    signing::{
        ETH_SEED, EXTERNAL_SEED, compressed_key, eth_keys, ltc_keys, secret_key, sign_low_s,
    },
};
use strongroom_compliance::{
    private::{Hold, Kind, Record},
    travel::{Holder, Task},
};
use strongroom_domain::{
    Address, Bytes, ClientId,
    counterparties::{Counterparty, TrpAmountUnit, TrpVersion},
    data_subjects::Purpose,
    key::ActiveKey,
    screening::{Party, ScreeningCheck, ScreeningSubject, ScreeningVerdict},
};
use strongroom_domain_testkit::names::{CLIENT, INITIATOR, clock, label};
use uuid::Uuid;

const LEI: &str = "529900T8BM49AURSDO55";
pub(crate) const TRANSACTION: &str =
    "5555555555555555555555555555555555555555555555555555555555555555";
/// One ether, in wei.
const ETHER: u128 = 2 * HALF;

pub(crate) async fn vasp() -> VaspServers {
    VaspServers::open(LEI, "Smith, Alice", scenario::unfunded()).await
}

/// The travel address for payments to the VASP's client.
pub(crate) async fn travel_address(vasp: &VaspServers) -> String {
    let address = vasp.ledger.lock().await.deposit_address(ETH);
    let own_address = (CLIENT, ETH.network, &address);
    vasp.store().travel_address(own_address, &vasp.known_as.host.to_string()).unwrap().to_string()
}

/// An address that belongs to no party in these tests.
pub(crate) fn stranger() -> Address {
    "0x0000000000000000000000000000000000000011".parse().unwrap()
}

/// One VASP pays a client of the other, which recognizes the payment. With `loses_calls`, calls are
/// lost along the way.
async fn agree_and_pay(loses_calls: bool) -> [VaspServers; 2] {
    let sender = vasp().await;
    // The beneficiary VASP has the two keys swapped, so that its wallet has the address that the
    // sender pays.
    let other = scenario::unfunded_with(&[ltc_keys(), eth_keys::<EXTERNAL_SEED, ETH_SEED>()]);
    let payee = VaspServers::open("5493001KJTIIGC8Y1R12", "Jones, Bob", other).await;
    sender.admit(&payee.known_as).await;
    payee.admit(&sender.known_as).await;
    let to = travel_address(&payee).await;
    let transfer = sender.pay("Jones, Bob", Holder::Institution(to)).await;
    if loses_calls {
        sender.losses.begin();
        payee.losses.begin();
    }
    for vasp in [&sender, &payee, &sender] {
        vasp.work().await;
    }
    for check in [ScreeningCheck::TravelRule, ScreeningCheck::Ownership] {
        assert_eq!(sender.verdict(&transfer, &check), Some(ScreeningVerdict::Clear), "{check}");
    }
    let transaction = sender.execute().await;
    sender.work().await;
    let from = sender.ledger.lock().await.deposit_address(ETH);
    let deposit = payee.receive(&transaction, HALF, &from).await;
    payee.work().await;
    assert_eq!(payee.verdict(&deposit, &ScreeningCheck::TravelRule), Some(ScreeningVerdict::Clear));
    [sender, payee]
}

#[tokio::test(flavor = "multi_thread")]
async fn institutions_agree_before_a_payment_and_know_it_afterwards() {
    Box::pin(agree_and_pay(false)).await;
}

/// Counts the disclosures of the client's name to `to` that the client sees in an export of their
/// data.
fn disclosures(vasp: &VaspServers, to: &Counterparty) -> usize {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().join("export");
    vasp.store().private.export(CLIENT.into(), &BTreeMap::new(), &out).unwrap();
    let exported = fs::read_to_string(out.join("subject.json")).unwrap();
    exported.matches(&to.name.to_string()).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_learn_which_institution_got_their_name() {
    let [sender, payee] = Box::pin(agree_and_pay(false)).await;
    assert_eq!(disclosures(&sender, &payee.known_as), 1);
}

/// The peer is down, so sending fails. The server can't know that the inquiry didn't arrive, so it
/// records the disclosure anyway, but only once.
#[tokio::test(flavor = "multi_thread")]
async fn clients_learn_once_which_institution_may_have_got_their_name() {
    let vasp = vasp().await;
    let peer = Peer::start(&vasp);
    let other = peer.known_as();
    let to = peer.own["address"].as_str().unwrap().to_owned();
    drop(peer);
    vasp.admit(&other).await;
    let about = vasp.pay("Jones, Bob", Holder::Institution(to)).await;
    for _ in 0..2 {
        vasp.fails(Task::About(about.clone())).await;
        assert_eq!(disclosures(&vasp, &other), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_response_is_recorded_once_although_calls_get_lost() {
    for vasp in Box::pin(agree_and_pay(true)).await {
        assert_eq!(vasp.repeated_results().await, 0);
    }
}

/// An approval from another VASP is ignored. One from the payee's VASP that names a different
/// address than the one being paid makes the check refuse the transfer.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_institution_of_the_payee_can_agree() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    let mut another = Peer::start(&vasp);
    vasp.admit(&peer.known_as()).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    let transfer = vasp.pay("Jones, Bob", Holder::Institution(to)).await;
    vasp.work().await;
    let inquiry = peer.next_request();
    let names = [&inquiry["originator"], &inquiry["beneficiary"]];
    assert_eq!(names, [&json!(["Smith, Alice"]), &json!(["Jones, Bob"])]);
    let callback = inquiry["body"]["callback"].as_str().unwrap();
    let approve = |address: &Address| json!({ "approved": { "address": address, "callback": "https://peer.example/x" } });
    let right = vasp.ledger.lock().await.destination(ETH);
    another.send(callback, &approve(&right));
    vasp.work().await;
    let verdict = || vasp.verdict(&transfer, &ScreeningCheck::TravelRule);
    assert_eq!(verdict(), Some(ScreeningVerdict::Waiting(Party::Counterparty)));
    peer.send(callback, &approve(&stranger()));
    vasp.work().await;
    assert_eq!(verdict(), Some(ScreeningVerdict::Refuse));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_institution_of_the_payee_learns_the_transaction() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    let mut another = Peer::start(&vasp);
    vasp.admit(&peer.known_as()).await;
    let lei = label("5493001KJTIIGC8Y1R12");
    vasp.admit(&Counterparty { lei, name: label("Other Bank Ltd"), ..another.known_as() }).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    vasp.pay("Jones, Bob", Holder::Institution(to)).await;
    vasp.work().await;
    let inquiry = peer.next_request();
    let callback = inquiry["body"]["callback"].as_str().unwrap();
    let address = vasp.ledger.lock().await.destination(ETH);
    let approve = |sender: &mut Peer| {
        let own_url = format!("https://{}/paid", sender.own["host"].as_str().unwrap());
        sender.send(callback, &json!({ "approved": { "address": address, "callback": own_url } }));
    };
    approve(&mut another);
    approve(&mut peer);
    vasp.work().await;
    let transaction = vasp.execute().await;
    vasp.work().await;
    // While it waits for this response, it records all requests that it has received.
    approve(&mut another);
    assert_eq!(another.unread, [] as [Value; 0]);
    assert_eq!(peer.next_request()["body"]["txid"], transaction);
}

/// Returns an inquiry about a payment to the VASP's client. The names are in the IVMS 101 (2020)
/// format.
pub(crate) fn inquiry(peer: &Peer, payee: &str, amount: f64) -> Value {
    let person = |name: &str| {
        let name = json!({ "primaryIdentifier": name, "nameIdentifierType": "LEGL" });
        json!([{ "naturalPerson": { "name": { "nameIdentifier": [name] } } }])
    };
    json!({
        "asset": { "slip0044": coin_type(ETH.network) },
        "amount": amount,
        "callback": format!("https://{}/responses", peer.own["host"].as_str().unwrap()),
        "IVMS101": {
            "originator": { "originatorPersons": person("Jones") },
            "beneficiary": { "beneficiaryPersons": person(payee) },
        },
    })
}

/// Otherwise a compliance officer would see an inquiry without names, and could approve an
/// unscreened originator.
#[tokio::test(flavor = "multi_thread")]
async fn an_inquiry_with_unreadable_names_is_rejected() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    vasp.admit(&peer.known_as()).await;
    let to = travel_address(&vasp).await;
    let standard = inquiry(&peer, "Smith Alice", 1.0).to_string();
    let parse = |text: String| serde_json::from_str::<Value>(&text).unwrap();

    let unreadable = parse(standard.replace("primaryIdentifier", "fullName"));
    let response = peer.send(&to, &unreadable);
    assert_eq!(response["status"], 400);
    let path = "originator.originatorPersons[0].naturalPerson.name.nameIdentifier[0].fullName";
    assert!(response["response"].as_str().unwrap().contains(path), "{response}");
    let nowhere = format!("https://{}/*?t=i", vasp.known_as.host);
    assert_eq!(peer.send(&nowhere, &unreadable), response, "it reveals which mailboxes exist");
    vasp.work().await;
    assert_eq!(vasp.asked_by().await, []);

    let snake_case = standard
        .replace("IVMS101", "ivms101")
        .replace("Persons", "_persons")
        .replace("naturalPerson", "natural_person")
        .replace("nameIdentifier\"", "name_identifiers\"")
        .replace("primaryIdentifier", "primary_identifier");
    assert_eq!(peer.send(&to, &parse(snake_case))["status"], 200);
    vasp.work().await;
    assert!(peer.next_request()["body"]["approved"].is_object());
}

/// The message also counts if it arrives after the deposit.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_counts_once_and_only_for_its_amount() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    vasp.admit(&peer.known_as()).await;
    let to = travel_address(&vasp).await;
    let first = vasp.receive(TRANSACTION, ETHER, &stranger()).await;
    vasp.work().await;
    let verdict = |deposit: &ScreeningSubject| vasp.verdict(deposit, &ScreeningCheck::TravelRule);
    assert_eq!(verdict(&first), Some(ScreeningVerdict::Waiting(Party::Client)));

    let ask = |peer: &mut Peer, number: &str, amount| {
        let body = inquiry(peer, "Smith Alice", amount);
        peer.send_as(&json!({ "to": to, "say": body, "number": number }))["status"].clone()
    };
    for number in ["1", "1", "2"] {
        assert_eq!(ask(&mut peer, number, 1.0), 200);
    }
    vasp.work().await;
    let callbacks = [(); 2].map(|()| {
        let approved = &peer.next_request()["body"]["approved"];
        assert!(approved["address"].is_string(), "{approved}");
        approved["callback"].as_str().unwrap().to_owned()
    });
    assert_eq!(verdict(&first), Some(ScreeningVerdict::Clear));

    // The other message is about a payment of another amount.
    let transaction = TRANSACTION.replace('5', "6");
    peer.send(&callbacks[1], &json!({ "txid": transaction }));
    let second = vasp.receive(&transaction, HALF, &stranger()).await;
    vasp.work().await;
    assert_eq!(verdict(&second), Some(ScreeningVerdict::Waiting(Party::Human)));
    // A payment to a different beneficiary isn't approved automatically: compliance officers
    // decide.
    let body = inquiry(&peer, "Miller", 1.0);
    peer.send(&to, &body);
    vasp.work().await;
    assert_eq!(vasp.asked_by().await, [Some(peer.known_as().name)]);
    assert_eq!(peer.unread, [] as [Value; 0], "the repeated inquiry had an effect");
}

/// Otherwise a message about 1 wei would clear 1 ETH.
#[tokio::test(flavor = "multi_thread")]
async fn an_amount_is_read_only_in_its_senders_unit() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    vasp.admit(&Counterparty { amounts: TrpAmountUnit::Base, ..peer.known_as() }).await;
    let to = travel_address(&vasp).await;
    peer.send_as(&json!({ "to": to, "say": inquiry(&peer, "Smith Alice", 1.0), "number": "7" }));
    vasp.work().await;
    assert_eq!(peer.next_request()["number"], "7", "the resolution has the inquiry's request ID");
    // It keeps its reading, although the peer is now admitted with whole units.
    vasp.admit(&peer.known_as()).await;
    let ether = vasp.receive(TRANSACTION, ETHER, &stranger()).await;
    vasp.work().await;
    let verdict = || vasp.verdict(&ether, &ScreeningCheck::TravelRule);
    assert_eq!(verdict(), Some(ScreeningVerdict::Waiting(Party::Client)));
    peer.send(&to, &inquiry(&peer, "Smith Alice", 1.0));
    vasp.work().await;
    vasp.work().await;
    assert_eq!(verdict(), Some(ScreeningVerdict::Clear));
}

#[tokio::test(flavor = "multi_thread")]
async fn officers_see_why_an_inquiry_was_not_accepted_and_can_correct_it() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    vasp.admit(&Counterparty { protocol: TrpVersion::V3_1, ..peer.known_as() }).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    let transfer = vasp.pay("Jones, Bob", Holder::Institution(to)).await;
    vasp.work().await;
    let verdict = || vasp.verdict(&transfer, &ScreeningCheck::TravelRule);
    assert_eq!(verdict(), Some(ScreeningVerdict::Waiting(Party::Human)));
    let evidence = vasp.evidence(&transfer, &ScreeningCheck::TravelRule);
    assert!(evidence.contains("HTTP 400") && evidence.contains("send version 3.2.1"), "{evidence}");

    vasp.admit(&peer.known_as()).await;
    vasp.work().await;
    assert_eq!(verdict(), Some(ScreeningVerdict::Waiting(Party::Counterparty)));
    let body = &peer.next_request()["body"];
    assert_eq!((&body["asset"], &body["amount"]), (&json!({ "dti": "X9J9K872S" }), &json!(0.5)));
    let beneficiary_vasp = body["IVMS101"]["beneficiaryVASP"].to_string();
    assert!(beneficiary_vasp.contains("Peer Bank Ltd"), "{beneficiary_vasp}");
}

/// Otherwise each step takes longer for a client who gets many payments.
#[tokio::test(flavor = "multi_thread")]
async fn messages_about_earlier_payments_are_not_read_or_taken_again() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    vasp.admit(&peer.known_as()).await;
    let to = travel_address(&vasp).await;
    let before = vasp.unfiled_messages().await;
    for number in ["1", "2"] {
        let body = inquiry(&peer, "Smith Alice", 1.0);
        let message = json!({ "to": to, "say": body, "number": number });
        peer.send_as(&message);
        vasp.work().await;
        let transaction = TRANSACTION.replace('5', number);
        let deposit = vasp.receive(&transaction, ETHER, &stranger()).await;
        vasp.work().await;
        assert_eq!(
            vasp.verdict(&deposit, &ScreeningCheck::TravelRule),
            Some(ScreeningVerdict::Clear)
        );
        // The sender doesn't know that it arrived.
        assert_eq!(peer.send_as(&message)["status"], 200);
        vasp.work().await;
        assert_eq!(vasp.unfiled_messages().await, before, "after payment {number}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_message_clears_one_of_two_deposits_that_arrive_together() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    vasp.admit(&peer.known_as()).await;
    let to = travel_address(&vasp).await;
    let body = inquiry(&peer, "Smith Alice", 1.0);
    peer.send(&to, &body);
    vasp.work().await;
    let first = vasp.receive(TRANSACTION, ETHER, &stranger()).await;
    let second = vasp.receive(&TRANSACTION.replace('5', "6"), ETHER, &stranger()).await;
    vasp.work_at_once().await;
    let is_clear = |deposit| {
        vasp.verdict(deposit, &ScreeningCheck::TravelRule) == Some(ScreeningVerdict::Clear)
    };
    assert_ne!(is_clear(&first), is_clear(&second));
}

/// Otherwise an admitted counterparty could make the compliance server send requests to internal
/// hosts (SSRF).
#[tokio::test(flavor = "multi_thread")]
async fn an_institution_gets_messages_at_its_own_host_only() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    vasp.admit(&peer.known_as()).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    vasp.pay("Jones, Bob", Holder::Institution(to)).await;
    vasp.work().await;
    let inquiry = peer.next_request();
    let address = vasp.ledger.lock().await.destination(ETH);
    let body =
        json!({ "approved": { "address": address, "callback": "http://127.0.0.1:9/internal" } });
    peer.send(inquiry["body"]["callback"].as_str().unwrap(), &body);
    vasp.work().await;
    vasp.execute().await;
    let reason = vasp.fails(Task::Tell(transfer(1))).await;
    assert_eq!(reason.code(), "callback_host_mismatch");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_learns_nothing_about_clients() {
    let vasp = vasp().await;
    let mut stranger = Peer::start(&vasp);
    let to = travel_address(&vasp).await;
    let body = inquiry(&stranger, "Smith Alice", 1.0);
    // A travel address that belongs to no client: the peer replaces `*` with a random ID, and
    // `?t=i` marks an inquiry.
    let nowhere = format!("https://{}/*?t=i", vasp.known_as.host);
    assert_eq!(stranger.send(&to, &body), stranger.send(&nowhere, &body));
    vasp.work().await;
    assert_eq!(vasp.asked_by().await, [None], "the VASP's officers decide");
    let long = json!({ "txid": "5".repeat(10_000_000) });
    let status = stranger.send(&to, &long)["status"].clone();
    assert!(status == 413 || status == 0, "{status}");
    let many = stranger.send_as(&json!({ "to": nowhere, "say": body, "times": 200 }));
    assert_eq!(many["all"], json!([200, 429]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_access_log_says_who_read_names_by_a_command() {
    let vasp = vasp().await;
    vasp.custody.catch_up().unwrap();
    let client = CLIENT.to_string();
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().join("export").display().to_string();
    let initiator = INITIATOR.to_string();
    let officer = SECURITY_OFFICER.to_string();
    for command in
        [["data", "names", &client].as_slice(), &["data", "export", &client, "--out", &out]]
    {
        // Only the initiator has the compliance role.
        let (code, output) = vasp.run(&[command, &["--user", &officer]].concat()).await;
        assert!(code != 0 && output.contains("role_missing"), "{output}");
        let (code, output) = vasp.run(&[command, &["--user", &initiator]].concat()).await;
        assert_eq!(code, 0, "{output}");
    }
    assert_eq!(vasp.readers(), [INITIATOR; 2]);
}

/// Signs `text` as a client's self-hosted wallet does, with the key of `seed`. [`VaspServers::pay`]
/// pays to the address of [`EXTERNAL_SEED`].
pub(crate) async fn signed(vasp: &VaspServers, seed: u8, text: &str) -> String {
    let ledger = vasp.ledger.lock().await;
    let sender = WalletContext::from_state(&ledger.state, ETH.wallet()).unwrap().sender();
    let public_key = Bytes(compressed_key(&secret_key(seed)).to_vec());
    let key = ActiveKey { public_key, ..sender.key.clone() };
    let sender = Sender { key: &key, ..sender };
    let form = messages(ETH.network).unwrap();
    let hash = form.message(sender, text).unwrap().sign.hash().unwrap();
    form.assemble_message(sender, text, &sign_low_s(&secret_key(seed), &hash).to_bytes().into())
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signature_proves_one_address_of_one_client() {
    let vasp = vasp().await;
    let transfer = vasp.pay("Smith, Alice", Holder::Client).await;
    let address = vasp.ledger.lock().await.destination(ETH);
    let network = ETH.network;
    let client = CLIENT;
    let own = ScreeningSubject::Address { network, address: address.clone(), client };
    vasp.work().await;
    assert_eq!(
        vasp.verdict(&own, &ScreeningCheck::Ownership),
        Some(ScreeningVerdict::Waiting(Party::Client))
    );

    let own_address = (CLIENT, ETH.network, &address);
    let text = vasp.store().challenge(own_address).unwrap();
    let right = signed(&vasp, EXTERNAL_SEED, &text).await;
    let refused = |own_address, signature: &str| {
        vasp.store().prove(own_address, signature).unwrap_err().to_string()
    };
    let other = signed(&vasp, 9, &text).await;
    assert!(refused(own_address, &other).contains("make a test payment"));
    let earlier = signed(&vasp, EXTERNAL_SEED, &text.replace("Date: 20", "Date: 19")).await;
    assert!(refused(own_address, &earlier).contains(&text));
    for others in
        [(ClientId(Uuid::from_u128(9)), network, &address), (CLIENT, network, &stranger())]
    {
        assert!(refused(others, &right).contains("ask for one"));
    }
    vasp.store().prove(own_address, &right).unwrap();
    vasp.work().await;
    assert_eq!(vasp.verdict(&own, &ScreeningCheck::Ownership), Some(ScreeningVerdict::Clear));
    assert_eq!(vasp.verdict(&transfer, &ScreeningCheck::TravelRule), Some(ScreeningVerdict::Clear));
    vasp.execute().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_payment_proves_the_address_that_it_comes_from() {
    let vasp = vasp().await;
    let address = vasp.ledger.lock().await.destination(ETH);
    let network = ETH.network;
    let client = CLIENT;
    let asset = network.native_asset();
    let amount = vasp.store().test_payment((client, network, &address), asset, 18).unwrap().units();
    let own = ScreeningSubject::Address { network, address: address.clone(), client };
    let is_proven =
        || vasp.verdict(&own, &ScreeningCheck::Ownership) == Some(ScreeningVerdict::Clear);
    let payments = [(&stranger(), amount), (&address, amount + 1), (&address, amount)];
    for (number, (from, amount)) in payments.into_iter().enumerate() {
        assert!(!is_proven(), "payment {number}");
        vasp.receive(&TRANSACTION.replace('5', &number.to_string()), amount, from).await;
        vasp.work().await;
    }
    assert!(is_proven());
}

/// While a payee is under a legal hold, the client's data is kept too. Erasing it would mark the
/// client as done, and the job would never come back to erase the payee.
#[tokio::test(flavor = "multi_thread")]
async fn what_officers_ordered_to_keep_is_erased_once_the_order_ends() {
    let vasp = vasp().await;
    vasp.pay("Jones, Bob", Holder::Payee).await;
    vasp.close_client().await;
    let store = vasp.store();
    let address = vasp.ledger.lock().await.destination(ETH);
    let payee = store.ids.payee(CLIENT, ETH.network, &address);
    let hold = Hold { law: "a court order".to_owned(), until: clock().plus_seconds(86_400) };
    let hold = Record::json(payee, Purpose::Identity, Kind::Hold, clock(), &hold).unwrap();
    store.private.add(CLIENT, &hold, clock()).unwrap();
    let has = |subject, purpose| store.private.has(subject, purpose).unwrap();
    for _ in 0..2 {
        vasp.erase_what_is_due().await;
        assert!(has(payee, Purpose::TravelRule) && has(CLIENT.into(), Purpose::Identity));
    }
    // The hold is stored only with the payee's identity, so erasing that ends the hold.
    store.private.erase(payee, Purpose::Identity, clock()).unwrap();
    vasp.erase_what_is_due().await;
    assert!(!has(payee, Purpose::TravelRule) && !has(CLIENT.into(), Purpose::Identity));
}

/// If they were stored, nothing would ever erase them.
#[tokio::test(flavor = "multi_thread")]
async fn messages_about_an_erased_client_are_not_stored() {
    let vasp = vasp().await;
    let mut peer = Peer::start(&vasp);
    let to = travel_address(&vasp).await;
    vasp.close_client().await;
    vasp.erase_what_is_due().await;
    let body = inquiry(&peer, "Smith Alice", 1.0);
    assert_eq!(peer.send(&to, &body)["status"], 200, "the sender doesn't learn it");
    assert_eq!(vasp.unfiled_messages().await, 0);
}
