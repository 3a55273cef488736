//! What institutions tell each other about payments, and how clients prove that an address is their own. Before a
//! payment, the payer's institution sends an inquiry with both names to the payee's, which agrees or refuses. A client
//! proves an address by a signature with its key, or by a test payment from it.
//!
//! A [`Bank`] is an institution with our compliance server and one client. Its `house` is the custody server's log and
//! state, its `desk` is what the operators' commands use, and `work` runs the compliance server's job until it waits.
//! A [`Peer`] is another institution, written in Python, which sends whatever a test tells it.

use crate::{
    bank::{Bank, label, now},
    book::{ETH_SEED, HALF, STRANGER_SEED, eth, house, house_with, public, secret, sign_low_s},
    peer::Peer,
    world::{CLIENT, ETH, MAKER, OFFICER, transfer},
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, fs, path::Path};
use strongroom_chains::{Context, Sender, hd::coin_type, messages};
use strongroom_compliance::{
    private::{Hold, Kind, Record},
    travel::{Holder, Task},
};
use strongroom_domain::{
    Address, Bytes, ClientId,
    clearance::{About, Check, Party, Verdict},
    counterparties::Counterparty,
    key::ActiveKey,
    subjects::Purpose,
};
use uuid::Uuid;

const LEI: &str = "529900T8BM49AURSDO55";
const TRANSACTION: &str = "5555555555555555555555555555555555555555555555555555555555555555";
/// A whole ether has so many units.
const ETHER: u128 = 2 * HALF;

async fn bank() -> Bank {
    Bank::open(LEI, "Smith, Alice", house).await
}

/// The travel address for payments to the bank's client.
async fn travel_address(bank: &Bank) -> String {
    let address = bank.house.lock().await.eth.deposit.clone();
    let own_address = (CLIENT, ETH.network, &address);
    bank.desk().travel_address(own_address, &bank.known_as.host.to_string()).unwrap().to_string()
}

/// An address of nobody here.
fn stranger() -> Address {
    "0x0000000000000000000000000000000000000011".parse().unwrap()
}

/// One institution pays a client of the other one, which recognises the payment. Calls can get lost meanwhile.
async fn agree_and_pay(loses_calls: bool) -> [Bank; 2] {
    let sender = bank().await;
    // The payee's bank has the two keys the other way round, so that its wallet has the address that the sender pays.
    let other = |log: &Path| house_with(log, eth::<STRANGER_SEED, ETH_SEED>());
    let payee = Bank::open("5493001KJTIIGC8Y1R12", "Jones, Bob", other).await;
    sender.admit(&payee.known_as).await;
    payee.admit(&sender.known_as).await;
    let to = travel_address(&payee).await;
    let transfer = sender.pay("Jones, Bob", Holder::Institution(to)).await;
    if loses_calls {
        sender.losses.begin();
        payee.losses.begin();
    }
    for bank in [&sender, &payee, &sender] {
        bank.work().await;
    }
    for check in [Check::TravelRule, Check::Ownership] {
        assert_eq!(sender.answer(&transfer, &check), Some(Verdict::Clear), "{check}");
    }
    let transaction = sender.carry_out().await;
    sender.work().await;
    let from = sender.house.lock().await.eth.deposit.clone();
    let deposit = payee.receive(&transaction, HALF, &from).await;
    payee.work().await;
    assert_eq!(payee.answer(&deposit, &Check::TravelRule), Some(Verdict::Clear));
    [sender, payee]
}

#[tokio::test(flavor = "multi_thread")]
async fn institutions_agree_before_a_payment_and_know_it_afterwards() {
    agree_and_pay(false).await;
}

/// How often a client who asks for their data reads that this institution got their name.
fn disclosures(bank: &Bank, to: &Counterparty) -> usize {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("export");
    bank.desk().store.export(CLIENT.into(), &BTreeMap::new(), &out).unwrap();
    let told = fs::read_to_string(out.join("subject.json")).unwrap();
    told.matches(&to.name.to_string()).count()
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_learn_which_institution_got_their_name() {
    let [sender, payee] = agree_and_pay(false).await;
    assert_eq!(disclosures(&sender, &payee.known_as), 1);
}

/// The inquiry may have arrived, although this server doesn't know it.
#[tokio::test(flavor = "multi_thread")]
async fn clients_learn_once_which_institution_may_have_got_their_name() {
    let bank = bank().await;
    let peer = Peer::of(&bank);
    let other = peer.known_as();
    let to = peer.own["address"].as_str().unwrap().to_owned();
    drop(peer);
    bank.admit(&other).await;
    let about = bank.pay("Jones, Bob", Holder::Institution(to)).await;
    for _ in 0..2 {
        bank.fails(Task::About(about.clone())).await;
        assert_eq!(disclosures(&bank, &other), 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_answer_is_recorded_once_although_calls_get_lost() {
    for bank in agree_and_pay(true).await {
        assert_eq!(bank.repeated_answers().await, 0);
    }
}

/// It can agree only to the address that is paid.
#[tokio::test(flavor = "multi_thread")]
async fn only_the_institution_of_the_payee_can_agree() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    let mut another = Peer::of(&bank);
    bank.admit(&peer.known_as()).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    let transfer = bank.pay("Jones, Bob", Holder::Institution(to)).await;
    bank.work().await;
    let inquiry = peer.next_request();
    let names = [&inquiry["originator"], &inquiry["beneficiary"]];
    assert_eq!(names, [&json!(["Smith, Alice"]), &json!(["Jones, Bob"])]);
    let callback = inquiry["body"]["callback"].as_str().unwrap();
    let approve = |address: &Address| json!({ "approved": { "address": address, "callback": "https://peer.example/x" } });
    let right = bank.house.lock().await.eth.destination.clone();
    another.send(callback, &approve(&right));
    bank.work().await;
    let answer = || bank.answer(&transfer, &Check::TravelRule);
    assert_eq!(answer(), Some(Verdict::Waiting(Party::Counterparty)));
    peer.send(callback, &approve(&stranger()));
    bank.work().await;
    assert_eq!(answer(), Some(Verdict::Refuse));
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_institution_of_the_payee_learns_the_transaction() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    let mut another = Peer::of(&bank);
    bank.admit(&peer.known_as()).await;
    let lei = label("5493001KJTIIGC8Y1R12");
    bank.admit(&Counterparty { lei, name: label("Other Bank Ltd"), ..another.known_as() }).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    bank.pay("Jones, Bob", Holder::Institution(to)).await;
    bank.work().await;
    let inquiry = peer.next_request();
    let callback = inquiry["body"]["callback"].as_str().unwrap();
    let address = bank.house.lock().await.eth.destination.clone();
    let approve = |sender: &mut Peer| {
        let own_url = format!("https://{}/paid", sender.own["host"].as_str().unwrap());
        sender.send(callback, &json!({ "approved": { "address": address, "callback": own_url } }));
    };
    approve(&mut another);
    approve(&mut peer);
    bank.work().await;
    let transaction = bank.carry_out().await;
    bank.work().await;
    // While it waits for this answer, it notes all requests that it has got.
    approve(&mut another);
    assert_eq!(another.unread, [] as [Value; 0]);
    assert_eq!(peer.next_request()["body"]["txid"], transaction);
}

/// An inquiry about a payment to the bank's client. The names are in the 2020 edition of the data standard IVMS 101.
fn inquiry(peer: &Peer, payee: &str, amount: f64) -> Value {
    let person = |name: &str| {
        let name = json!({ "primaryIdentifier": name, "nameIdentifierType": "LEGL" });
        json!([{ "naturalPerson": { "name": { "nameIdentifier": [name] } } }])
    };
    json!({
        "asset": { "slip0044": coin_type(ETH.network) },
        "amount": amount,
        "callback": format!("https://{}/answers", peer.own["host"].as_str().unwrap()),
        "IVMS101": {
            "originator": { "originatorPersons": person("Jones") },
            "beneficiary": { "beneficiaryPersons": person(payee) },
        },
    })
}

/// Otherwise a compliance officer would see an inquiry without names, and could approve an unscreened originator.
#[tokio::test(flavor = "multi_thread")]
async fn an_inquiry_with_unreadable_names_is_rejected() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    bank.admit(&peer.known_as()).await;
    let to = travel_address(&bank).await;
    let standard = inquiry(&peer, "Smith Alice", 1.0).to_string();
    let parse = |text: String| serde_json::from_str::<Value>(&text).unwrap();

    let unreadable = parse(standard.replace("primaryIdentifier", "fullName"));
    let response = peer.send(&to, &unreadable);
    assert_eq!(response["status"], 400);
    let path = "originator.originatorPersons[0].naturalPerson.name.nameIdentifier[0].fullName";
    assert!(response["answer"].as_str().unwrap().contains(path), "{response}");
    let nowhere = format!("https://{}/*?t=i", bank.known_as.host);
    assert_eq!(peer.send(&nowhere, &unreadable), response, "it reveals which mailboxes exist");
    bank.work().await;
    assert_eq!(bank.asked_by().await, []);

    let snake_case = standard
        .replace("IVMS101", "ivms101")
        .replace("Persons", "_persons")
        .replace("naturalPerson", "natural_person")
        .replace("nameIdentifier\"", "name_identifiers\"")
        .replace("primaryIdentifier", "primary_identifier");
    assert_eq!(peer.send(&to, &parse(snake_case))["status"], 200);
    bank.work().await;
    assert!(peer.next_request()["body"]["approved"].is_object());
}

/// It also counts if it comes after the deposit.
#[tokio::test(flavor = "multi_thread")]
async fn a_message_counts_once_and_only_for_its_amount() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    bank.admit(&peer.known_as()).await;
    let to = travel_address(&bank).await;
    let first = bank.receive(TRANSACTION, ETHER, &stranger()).await;
    bank.work().await;
    let answer = |deposit: &About| bank.answer(deposit, &Check::TravelRule);
    assert_eq!(answer(&first), Some(Verdict::Waiting(Party::Client)));

    let ask = |peer: &mut Peer, number: &str, amount| {
        let say = inquiry(peer, "Smith Alice", amount);
        peer.send_as(&json!({ "to": to, "say": say, "number": number }))["status"].clone()
    };
    for number in ["1", "1", "2"] {
        assert_eq!(ask(&mut peer, number, 1.0), 200);
    }
    bank.work().await;
    let callbacks = [(); 2].map(|()| {
        let approved = &peer.next_request()["body"]["approved"];
        assert!(approved["address"].is_string(), "{approved}");
        approved["callback"].as_str().unwrap().to_owned()
    });
    assert_eq!(answer(&first), Some(Verdict::Clear));

    // The other message is about a payment of another amount.
    let transaction = TRANSACTION.replace('5', "6");
    peer.send(&callbacks[1], &json!({ "txid": transaction }));
    let second = bank.receive(&transaction, HALF, &stranger()).await;
    bank.work().await;
    assert_eq!(answer(&second), Some(Verdict::Waiting(Party::People)));
    // Nobody agrees to a payment to somebody else, but the bank's officers decide.
    let say = inquiry(&peer, "Miller", 1.0);
    peer.send(&to, &say);
    bank.work().await;
    assert_eq!(bank.asked_by().await, [Some(peer.known_as().name)]);
    assert_eq!(peer.unread, [] as [Value; 0], "the repeated inquiry had an effect");
}

/// Otherwise each step takes longer for a client who gets many payments.
#[tokio::test(flavor = "multi_thread")]
async fn messages_about_earlier_payments_are_not_read_or_taken_again() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    bank.admit(&peer.known_as()).await;
    let to = travel_address(&bank).await;
    let before = bank.unfiled_messages().await;
    for number in ["1", "2"] {
        let say = inquiry(&peer, "Smith Alice", 1.0);
        let message = json!({ "to": to, "say": say, "number": number });
        peer.send_as(&message);
        bank.work().await;
        let transaction = TRANSACTION.replace('5', number);
        let deposit = bank.receive(&transaction, ETHER, &stranger()).await;
        bank.work().await;
        assert_eq!(bank.answer(&deposit, &Check::TravelRule), Some(Verdict::Clear));
        // The sender doesn't know that it arrived.
        assert_eq!(peer.send_as(&message)["status"], 200);
        bank.work().await;
        assert_eq!(bank.unfiled_messages().await, before, "after payment {number}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_message_clears_one_of_two_deposits_that_arrive_together() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    bank.admit(&peer.known_as()).await;
    let to = travel_address(&bank).await;
    let say = inquiry(&peer, "Smith Alice", 1.0);
    peer.send(&to, &say);
    bank.work().await;
    let first = bank.receive(TRANSACTION, ETHER, &stranger()).await;
    let second = bank.receive(&TRANSACTION.replace('5', "6"), ETHER, &stranger()).await;
    bank.work_at_once().await;
    let is_clear = |deposit| bank.answer(deposit, &Check::TravelRule) == Some(Verdict::Clear);
    assert_ne!(is_clear(&first), is_clear(&second));
}

/// Otherwise an admitted institution could have the compliance server send requests to machines that only it reaches.
#[tokio::test(flavor = "multi_thread")]
async fn an_institution_gets_messages_at_its_own_host_only() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    bank.admit(&peer.known_as()).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    bank.pay("Jones, Bob", Holder::Institution(to)).await;
    bank.work().await;
    let inquiry = peer.next_request();
    let address = bank.house.lock().await.eth.destination.clone();
    let say =
        json!({ "approved": { "address": address, "callback": "http://127.0.0.1:9/internal" } });
    peer.send(inquiry["body"]["callback"].as_str().unwrap(), &say);
    bank.work().await;
    bank.carry_out().await;
    let reason = bank.fails(Task::Tell(transfer(1))).await;
    assert!(reason.contains("another host"), "{reason}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stranger_learns_nothing_about_clients() {
    let bank = bank().await;
    let mut stranger = Peer::of(&bank);
    let to = travel_address(&bank).await;
    let say = inquiry(&stranger, "Smith Alice", 1.0);
    // A travel address of no client: the peer replaces `*` by a random id, and `?t=i` marks an inquiry.
    let nowhere = format!("https://{}/*?t=i", bank.known_as.host);
    assert_eq!(stranger.send(&to, &say), stranger.send(&nowhere, &say));
    bank.work().await;
    assert_eq!(bank.asked_by().await, [None], "the bank's officers decide");
    let long = json!({ "txid": "5".repeat(10_000_000) });
    let status = stranger.send(&to, &long)["status"].clone();
    assert!(status == 413 || status == 0, "{status}");
    let many = stranger.send_as(&json!({ "to": nowhere, "say": say, "times": 200 }));
    assert_eq!(many["all"], json!([200, 429]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_says_who_read_names_by_a_command() {
    let bank = bank().await;
    bank.custody.catch_up().unwrap();
    let client = CLIENT.to_string();
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().join("export").display().to_string();
    let maker = MAKER.to_string();
    let officer = OFFICER.to_string();
    for command in
        [["data", "names", &client].as_slice(), &["data", "export", &client, "--out", &out]]
    {
        // Only the maker has the role compliance.
        let (code, output) = bank.run(&[command, &["--person", &officer]].concat()).await;
        assert!(code != 0 && output.contains("role-missing"), "{output}");
        let (code, output) = bank.run(&[command, &["--person", &maker]].concat()).await;
        assert_eq!(code, 0, "{output}");
    }
    assert_eq!(bank.readers(), [MAKER; 2]);
}

/// Signs a text as a client's own wallet does, with the key of this seed.
/// [`Bank::pay`] pays to the address of [`STRANGER_SEED`].
pub(crate) async fn signed(bank: &Bank, seed: u8, text: &str) -> String {
    let house = bank.house.lock().await;
    let sender = Context::of(&house.state, ETH.wallet()).unwrap().sender();
    let public_key = Bytes(public(&secret(seed)).to_vec());
    let key = ActiveKey { public_key, ..sender.key.clone() };
    let sender = Sender { key: &key, ..sender };
    let form = messages(ETH.network).unwrap();
    let hash = form.message(sender, text).unwrap().sign.hash().unwrap();
    form.assemble_message(sender, text, &sign_low_s(&secret(seed), &hash).to_bytes().into())
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signature_proves_one_address_of_one_client() {
    let bank = bank().await;
    let transfer = bank.pay("Smith, Alice", Holder::Client).await;
    let address = bank.house.lock().await.eth.destination.clone();
    let network = ETH.network;
    let client = CLIENT;
    let own = About::Address { network, address: address.clone(), client };
    bank.work().await;
    assert_eq!(bank.answer(&own, &Check::Ownership), Some(Verdict::Waiting(Party::Client)));

    let own_address = (CLIENT, ETH.network, &address);
    let text = bank.desk().challenge(own_address).unwrap();
    let right = signed(&bank, STRANGER_SEED, &text).await;
    let refused = |own_address, signature: &str| {
        bank.desk().prove(own_address, signature).unwrap_err().to_string()
    };
    let other = signed(&bank, 9, &text).await;
    assert!(refused(own_address, &other).contains("make a test payment"));
    let earlier = signed(&bank, STRANGER_SEED, &text.replace("Date: 20", "Date: 19")).await;
    assert!(refused(own_address, &earlier).contains(&text));
    for others in
        [(ClientId(Uuid::from_u128(9)), network, &address), (CLIENT, network, &stranger())]
    {
        assert!(refused(others, &right).contains("ask for one"));
    }
    bank.desk().prove(own_address, &right).unwrap();
    bank.work().await;
    assert_eq!(bank.answer(&own, &Check::Ownership), Some(Verdict::Clear));
    assert_eq!(bank.answer(&transfer, &Check::TravelRule), Some(Verdict::Clear));
    bank.carry_out().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_test_payment_proves_the_address_that_it_comes_from() {
    let bank = bank().await;
    let address = bank.house.lock().await.eth.destination.clone();
    let network = ETH.network;
    let client = CLIENT;
    let asset = network.native_asset();
    let amount = bank.desk().test_payment((client, network, &address), asset, 18).unwrap().units();
    let own = About::Address { network, address: address.clone(), client };
    let is_proven = || bank.answer(&own, &Check::Ownership) == Some(Verdict::Clear);
    let payments = [(&stranger(), amount), (&address, amount + 1), (&address, amount)];
    for (number, (from, amount)) in payments.into_iter().enumerate() {
        assert!(!is_proven(), "payment {number}");
        bank.receive(&TRANSACTION.replace('5', &number.to_string()), amount, from).await;
        bank.work().await;
    }
    assert!(is_proven());
}

/// Otherwise the client's data is erased, and nobody looks at the payee again.
#[tokio::test(flavor = "multi_thread")]
async fn what_officers_ordered_to_keep_is_erased_once_the_order_ends() {
    let bank = bank().await;
    bank.pay("Jones, Bob", Holder::Payee).await;
    bank.close_client().await;
    let desk = bank.desk();
    let address = bank.house.lock().await.eth.destination.clone();
    let payee = desk.ids.payee(CLIENT, ETH.network, &address);
    let hold = Hold { law: "a court order".to_owned(), until: now().plus_seconds(86_400) };
    let hold = Record::json(payee, Purpose::Identity, Kind::Hold, now(), &hold).unwrap();
    desk.store.add(CLIENT, &hold, now()).unwrap();
    let has = |subject, purpose| desk.store.has(subject, purpose).unwrap();
    for _ in 0..2 {
        bank.erase_what_is_due().await;
        assert!(has(payee, Purpose::TravelRule) && has(CLIENT.into(), Purpose::Identity));
    }
    // The order is stored only with the payee's identity, so erasing that ends the order.
    desk.store.erase(payee, Purpose::Identity, now()).unwrap();
    bank.erase_what_is_due().await;
    assert!(!has(payee, Purpose::TravelRule) && !has(CLIENT.into(), Purpose::Identity));
}

/// Nobody would erase them.
#[tokio::test(flavor = "multi_thread")]
async fn messages_about_an_erased_client_are_not_stored() {
    let bank = bank().await;
    let mut peer = Peer::of(&bank);
    let to = travel_address(&bank).await;
    bank.close_client().await;
    bank.erase_what_is_due().await;
    let say = inquiry(&peer, "Smith Alice", 1.0);
    assert_eq!(peer.send(&to, &say)["status"], 200, "the sender doesn't learn it");
    assert_eq!(bank.unfiled_messages().await, 0);
}
