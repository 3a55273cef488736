//! Derives proofs of reserves from a log, and verifies clients' files without one.
//!
//! Each proof is an *epoch*. The server opens it, commits to trees of what clients are owed, counts the
//! wallets on their chains, and lets their keys sign. Then a person seals it, which records the totals.

use crate::book::{
    Book, ETH_SEED, HALF, HIGHEST_COST, agree, bytes, find, house, recorded, run, sign,
    signed as sign_payment, unsigned,
};
use crate::python::script;
use crate::witnesses::{cosigned, files, tree};
use crate::witnessing::receipt;
use crate::world::{CLIENT, ETH, LOG, LTC, OFFICER, Side, World, block, question, read, transfer};
use ed25519_dalek::{Signer as _, SigningKey};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};
use strongroom_chains::{Context, SignedTx, messages, wallet_lines};
use strongroom_domain::{
    AccountId, Amount, Asset, Bytes, Command, DepositId, Digest, Event, PersonId, Position, State,
    Token,
    charter::{Machine, PeopleChange, Role, Signed},
    clearance::Check,
    deposit::{DepositSeen, Origin},
    fact_content,
    observation::{ChainFact, Observation},
    policy::{Cleared, Demand, PolicyRule, Scope},
    proposal::{ProveReserves, Subject},
    reserves::{
        Claims, Committed, Counted, Epoch, EpochClaims, HeldAsset, OnChain, Proven, ReservesEvent,
        Tree,
    },
    statement::{self, Answer},
    transfer::AttemptSigned,
};
use strongroom_eventlog::reserves::{AssetRoot, Claim, ClientHeader, EpochFacts, TreeError};
use strongroom_replay::Fault;
use strongroom_zk_reserves::Amounts;
use uuid::Uuid;

/// The epoch's secret, from which the trees are built.
const SECRET: [u8; 32] = [7; 32];
/// A deposit of a network's own currency, in its smallest unit.
const MONEY: u128 = 700_000;
/// The deposit of tokens: 2.5 USDC.
const TOKENS: u128 = 2_500_000;
const CONTRACT: &str = "erc20:0x3c499c542cEF5E3811e1192ce70d8cC03d5c3359";

fn usdc() -> Asset {
    "ethereum-dev/usdc".parse().unwrap()
}

fn code(fault: Fault) -> i32 {
    fault.exit_code().into()
}

fn open(world: &World) -> &Epoch {
    world.state.reserves.open().unwrap()
}

/// The facts and claims of the last epoch, derived from the log alone.
async fn owed(world: &World) -> (EpochFacts, Claims) {
    let mut state = State::default();
    let mut owed = EpochClaims::default();
    for record in world.log.read_from(Position::FIRST, 1000).await.unwrap() {
        let recorded = read(&record);
        state.evolve(&recorded).unwrap();
        owed.note(&state, &recorded);
    }
    owed.found().unwrap().clone()
}

/// A quorum admits a token, and the client gets some of it.
async fn deposit_tokens(world: &mut World) {
    let mut policy = world.policy(2);
    let id = CONTRACT.parse().unwrap();
    let min_sweep = Amount::new(1);
    policy.tokens.0.insert(usdc(), Token { id, decimals: 6, min_sweep, closed: false });
    let proposal = agree(world, Subject::PolicyChange(policy)).await;
    world.act(Command::EnactPolicy { proposal }).await.unwrap();
    let place = format!("{}#7", Digest([3; 32]));
    let deposit = DepositId::of(ETH.network, &place);
    let seen = DepositSeen {
        wallet: ETH.wallet(),
        address: world.eth.deposit.clone(),
        account: AccountId::of(CLIENT, usdc()),
        asset: usdc(),
        amount: Amount::new(TOKENS),
        origin: Origin::Payment,
        place,
        block: block(3),
        senders: None,
    };
    world.act(Command::SeeDeposit { deposit, seen }).await.unwrap();
    world.act(Command::CreditDeposit { deposit, confirmations: 2 }).await.unwrap();
}

/// Opens an epoch and records everything up to the signatures of its keys.
async fn prepare_epoch(world: &mut World) {
    open_epoch(world).await;
    count_wallets(world, 0).await;
}

/// Opens an epoch and commits to its liabilities.
async fn open_epoch(world: &mut World) {
    agree(world, ProveReserves {}.into()).await;
    let (facts, claims) = owed(world).await;
    let mut trees = BTreeMap::new();
    let built = claims.build(&facts, &SECRET, |asset, tree| {
        trees.insert(asset, Tree { depth: tree.root().depth, root: tree.root().root });
        Ok::<(), TreeError>(())
    });
    built.unwrap();
    let epoch = open(world).number;
    world.act(Command::CommitReserves(Committed { epoch, trees })).await.unwrap();
}

/// Counts each wallet. On its chain it has what the log said when the epoch was opened. Only of ether it has
/// `paid` wei less.
async fn count_wallets(world: &mut World, paid: u128) {
    let epoch = open(world).number;
    for (wallet, reserve) in open(world).wallets.clone() {
        let amount_on_chain = |held: &HeldAsset| {
            let paid = if held.asset == ETH.network.native_asset() { paid } else { 0 };
            let chain = held.ledger.checked_sub(Amount::new(paid)).unwrap();
            (held.asset, OnChain { chain, missing: Amount::ZERO })
        };
        let on_chain: BTreeMap<_, _> = reserve.assets.iter().map(amount_on_chain).collect();
        let wallets = [(wallet, on_chain)].into();
        let counted = Counted { epoch, network: reserve.network, block: block(9), wallets };
        world.act(Command::CountReserves(counted)).await.unwrap();
    }
}

/// The signature of a wallet's key for the open epoch.
fn signed(world: &World, side: Side) -> Proven {
    let epoch = open(world).number;
    let wallet = side.wallet();
    let text = statement::reserve_proof(LOG, open(world), wallet).unwrap();
    let sender = Context::of(&world.state, wallet).unwrap().sender();
    let form = messages(side.network).unwrap();
    let signature = sign(side, &form.message(sender, &text).unwrap().sign);
    let signature = form.assemble_message(sender, &text, &signature).unwrap();
    Proven { epoch, wallet, signature }
}

async fn seal(world: &mut World, hidden: Option<Digest>) {
    let epoch = open(world).number;
    let unproven = open(world).unproven();
    world.act(Command::SealReserves { epoch, unproven, hidden, person: OFFICER }).await.unwrap();
}

/// A custody house whose client has deposits of LTC, ether and tokens.
async fn funded(log: &Path) -> World {
    let mut world = house(log);
    world.found().await;
    world.furnish().await;
    for (side, n) in [(LTC, 1), (ETH, 2)] {
        world.see(side, n, MONEY).await.unwrap();
        world.credit(side, n).await.unwrap();
    }
    deposit_tokens(&mut world).await;
    world
}

/// A log with one epoch that can be sealed. The keys of these wallets have signed.
async fn proven(sides: &[Side]) -> (Book, World) {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let mut world = funded(&log).await;
    prepare_epoch(&mut world).await;
    for side in sides {
        let proven = signed(&world, *side);
        world.act(Command::ProveReserves(proven)).await.unwrap();
    }
    (Book { directory, log }, world)
}

/// A log with one sealed epoch, closed.
async fn written(sides: &[Side]) -> (Book, EpochFacts, Claims) {
    let (book, mut world) = proven(sides).await;
    let (facts, claims) = owed(&world).await;
    seal(&mut world, None).await;
    (book, facts, claims)
}

/// The same with hidden totals. The institution claims to hold this much more of everything than the log says.
async fn hidden(more: u128) -> (Book, Amounts, Claims) {
    let (book, mut world) = proven(&[LTC, ETH]).await;
    let (facts, claims) = owed(&world).await;
    let mut totals = open(&world).totals().unwrap();
    for total in totals.values_mut() {
        total.held = total.held.checked_add(Amount::new(more)).unwrap();
    }
    let roots = open(&world).assets();
    let amounts = Amounts::new((&facts, &claims), &roots, &totals, &SECRET).unwrap();
    seal(&mut world, Some(amounts.commitments.digest())).await;
    (book, amounts, claims)
}

/// A client's claims, and the roots of all trees.
fn claims_of_one(facts: &EpochFacts, claims: &Claims) -> (Uuid, Vec<Claim>, Vec<AssetRoot>) {
    let mut client = Uuid::nil();
    let mut own = Vec::new();
    let mut roots = Vec::new();
    let built = claims.build(facts, &SECRET, |_, tree| {
        roots.push(tree.root());
        let (owner, claim) = tree.proofs().next().unwrap();
        client = owner;
        own.push(claim);
        Ok::<(), TreeError>(())
    });
    built.unwrap();
    roots.sort_by(|left, right| left.asset.cmp(&right.asset));
    (client, own, roots)
}

fn client_file(header: &ClientHeader, claims: &[Claim]) -> String {
    let lines = claims.iter().map(|claim| serde_json::to_string(claim).unwrap());
    let lines: Vec<_> = [serde_json::to_string(header).unwrap()].into_iter().chain(lines).collect();
    format!("{}\n", lines.join("\n"))
}

/// What a client needs: their file, which is written later, the epoch's receipt, and the witnesses' policy.
fn with_receipt(book: &Book) -> [PathBuf; 3] {
    let pairs = book.pairs();
    let file = book.file("client.jsonl");
    let proof = book.file("epoch.receipt");
    let index = find(&pairs, "reserves.sealed");
    fs::write(&proof, receipt(&pairs, index, pairs.len(), &[1, 2, 3]).to_string()).unwrap();
    let (_, policy) = files(book.directory.path(), &cosigned(tree(&pairs), [1, 2, 3]));
    [file, proof, policy]
}

/// The file of one client of a sealed epoch.
fn own_file(book: &Book, facts: EpochFacts, claims: &Claims) -> String {
    let pairs = book.pairs();
    let recorded = recorded(&pairs[find(&pairs, "reserves.sealed")]);
    let mut sealed = recorded.events.iter().filter_map(|(_, event)| {
        let Event::Reserves(ReservesEvent::Sealed(sealed)) = event else { return None };
        Some(sealed.reserves)
    });
    let (client, claims, roots) = claims_of_one(&facts, claims);
    let header = ClientHeader::new(client, facts, sealed.next().unwrap(), roots);
    client_file(&header, &claims)
}

/// What the program and the script say about a client's file.
fn both([file, proof, policy]: &[PathBuf; 3], text: &str) -> ((i32, String), (bool, String)) {
    fs::write(file, text).unwrap();
    let shown = [file, proof, policy].map(|path| path.to_str().unwrap());
    let by_program = run(&["reserves", shown[0], "--receipt", shown[1], "--witnesses", shown[2]]);
    (by_program, script("check_reserves.py", &[file, proof]))
}

fn write_private(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    fs::set_permissions(path, private).unwrap();
}

#[tokio::test]
async fn an_auditor_derives_a_sealed_epoch_from_the_log() {
    let (book, ..) = written(&[LTC, ETH]).await;
    let log = book.log.to_str().unwrap();
    let first = ["reserves", "--epoch", "1", log];
    let derive = |more: &[&str]| run(&[first.as_slice(), more].concat());
    let (exit_code, output) = derive(&[]);
    assert_eq!(exit_code, 0, "{output}");
    for part in [
        "owed 0.00700000 LTC",
        "held 0.00700000 LTC",
        "owed 2.500000 USDC (2500000 base units), held 2.500000 USDC",
        "NOTE no --secret",
        "OK the log",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
    let secret = book.file("secret");
    write_private(&secret, &format!("{}\n", Digest(SECRET)));
    let (exit_code, output) = derive(&["--secret", secret.to_str().unwrap()]);
    assert!(exit_code == 0 && !output.contains("NOTE no --secret"), "{output}");
    write_private(&secret, &format!("{}\n", Digest([8; 32])));
    let (exit_code, output) = derive(&["--secret", secret.to_str().unwrap()]);
    assert_eq!(exit_code, code(Fault::BadReserves), "{output}");
    let (exit_code, output) = run(&["reserves", "--epoch", "2", log]);
    assert_eq!(exit_code, code(Fault::NotThere), "{output}");
}

#[tokio::test]
async fn a_wallet_with_more_than_an_auditors_node_has_is_found() {
    let (book, ..) = written(&[LTC, ETH]).await;
    let log = book.log.to_str().unwrap();
    let balances = book.file("balances");
    let world = house(&book.file("other.db"));
    let ltc = &world.ltc.deposit;
    let eth = &world.eth.deposit;
    let derive = |text: String| {
        fs::write(&balances, text).unwrap();
        run(&["reserves", "--epoch", "1", log, "--balances", balances.to_str().unwrap()])
    };
    let ltc = format!("{ltc} litecoin-regtest/ltc");
    let coins = format!("{ltc} {MONEY}\n{eth} ethereum-dev/eth {MONEY}\n");
    let tokens = |units: u128| format!("{coins}{eth} ethereum-dev/usdc {units}\n");
    let right = tokens(TOKENS);
    assert_eq!(derive(right.clone()).0, 0);
    let stranger = format!("{} litecoin-regtest/ltc", world.ltc.destination);
    for (text, reason) in [
        (tokens(TOKENS - 1), "by your balances"),
        (coins, "by your balances"),
        (format!("{right}{ltc} 1\n"), "listed twice"),
        (format!("{right}{stranger} 1\n"), "no wallet"),
        (format!("{ltc} -1\n"), "line 1"),
    ] {
        let (exit_code, output) = derive(text);
        assert_eq!(exit_code, code(Fault::BadReserves), "{output}");
        assert!(output.contains(reason), "{output}");
    }
}

/// Otherwise one wallet could lend another what that lacks, and both would count with it.
/// Earlier arrivals are the funds that arrived before the wallet was counted.
#[tokio::test]
async fn an_auditor_learns_that_a_wallet_lacks_earlier_arrivals() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let mut world = funded(&log).await;
    open_epoch(&mut world).await;
    world.see(ETH, 8, MONEY).await.unwrap();
    world.credit(ETH, 8).await.unwrap();
    count_wallets(&mut world, 0).await;
    let output = seal_and_derive(world, &log).await;
    let expected = format!("NOTE wallet {} had 0.000000000001400000 ETH", ETH.wallet());
    assert!(output.contains(&expected) && output.matches("NOTE wallet").count() == 1, "{output}");
    assert!(output.contains("0.000000000000700000 ETH (700000 wei)  UNEXPLAINED"), "{output}");
    assert!(output.contains("ethereum-dev  after blocks 9 to 9"), "{output}");
}

#[tokio::test]
async fn a_wallet_that_observers_saw_is_not_unexplained() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let mut world = funded(&log).await;
    open_epoch(&mut world).await;
    world.see(ETH, 8, MONEY).await.unwrap();
    world.credit(ETH, 8).await.unwrap();
    count_wallets(&mut world, 0).await;
    let machine = PersonId(Uuid::from_u128(0xc0));
    let key = SigningKey::from_bytes(&[0xc0; 32]);
    demand_observer(&mut world, machine, &key).await;

    let facts = [LTC, ETH].map(|side| ChainFact::Reserve { epoch: 1, wallet: side.wallet() });
    let contents = facts.map(|fact| (fact, fact_content(&world.state, fact).unwrap()));
    let mut signed = Signed { machine, at: world.now(), signature: Bytes::default() };
    let text = statement::observation(LOG, &signed, &contents.into());
    signed.signature = Bytes(key.sign(text.as_bytes()).to_bytes().to_vec());
    world.act(Command::Observe(Observation { facts: facts.into(), signed })).await.unwrap();
    let output = seal_and_derive(world, &log).await;
    assert!(output.contains("the policy demanded 1 for 2 of the wallets"), "{output}");
    assert!(output.contains("(700000 wei)  observers saw"), "{output}");
    assert!(!output.contains("UNEXPLAINED"), "{output}");
}

/// Enrols an observer, and lets the policy demand it for everything.
async fn demand_observer(world: &mut World, id: PersonId, key: &SigningKey) {
    let machine = Machine {
        id,
        key: Bytes(key.verifying_key().to_bytes().to_vec()),
        roles: [Role::Observer].into(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: world.now().plus_seconds(1_000_000),
    };
    agree(world, Subject::People(PeopleChange::EnrolMachine(machine))).await;
    let mut policy = world.state.charter.in_force().unwrap().policy.clone();
    policy.version += 1;
    policy.rules.push(PolicyRule {
        id: "observed".to_owned().try_into().unwrap(),
        scope: Scope::default(),
        demand: Demand::Cleared(Cleared { check: Check::Observers(1), max_age_s: 86_400 }),
    });
    let proposal = agree(world, Subject::PolicyChange(policy)).await;
    world.act(Command::EnactPolicy { proposal }).await.unwrap();
}

/// Lets all keys sign, seals the epoch, and returns what an auditor reads.
async fn seal_and_derive(mut world: World, log: &Path) -> String {
    for side in [LTC, ETH] {
        let proven = signed(&world, side);
        world.act(Command::ProveReserves(proven)).await.unwrap();
    }
    seal(&mut world, None).await;
    drop(world);
    let (exit_code, output) = run(&["reserves", "--epoch", "1", log.to_str().unwrap()]);
    assert_eq!(exit_code, 0, "{output}");
    output
}

#[tokio::test]
async fn what_was_on_its_way_explains_what_a_wallet_lacks() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let mut world = funded(&log).await;
    world.see(ETH, 4, 2 * HALF).await.unwrap();
    world.credit(ETH, 4).await.unwrap();
    let cap = 100_000_000_000_000;
    let intent = world.intent(ETH, 1, HALF, cap);
    world.request(intent.clone(), 1).await.unwrap();
    for approver in [0, 2] {
        world.answer(question(1), approver, Answer::Approve).await.unwrap();
    }
    let unsigned = unsigned(&intent, 0);
    world.authorise(1, 1, unsigned.to_bytes(), HIGHEST_COST).await.unwrap();
    let SignedTx { raw, id } = sign_payment(&unsigned, ETH_SEED);
    let signed = AttemptSigned { attempt: 1, raw, transaction: id };
    world.act(Command::RecordSigned { transfer: transfer(1), signed }).await.unwrap();
    open_epoch(&mut world).await;
    // The chain took the payment before the log knew, and this deposit after the block that was counted.
    world.see(ETH, 10, MONEY).await.unwrap();
    world.credit(ETH, 10).await.unwrap();
    count_wallets(&mut world, HALF + HIGHEST_COST).await;
    let output = seal_and_derive(world, &log).await;
    assert_eq!(output.matches("NOTE wallet").count(), 1, "{output}");
    for item in
        [format!("transfer-{}", transfer(1)), format!("deposit-{}", World::deposit_id(ETH, 10))]
    {
        assert!(output.contains(&item), "{item}: {output}");
    }
    assert!(!output.contains("UNEXPLAINED"), "{output}");
}

#[tokio::test]
async fn a_log_that_ends_before_the_seal_proves_no_epoch() {
    let (book, ..) = written(&[LTC, ETH]).await;
    let pairs = book.pairs();
    let file = book.file("cut.jsonl");
    fs::write(&file, bytes(&pairs[..find(&pairs, "reserves.sealed")])).unwrap();
    let (exit_code, output) = run(&["reserves", "--epoch", "1", file.to_str().unwrap()]);
    assert_eq!(exit_code, code(Fault::Truncated), "{output}");
}

/// A hostile server records a signature that a key made for another epoch.
#[tokio::test]
async fn an_old_signature_for_reserves_is_found_in_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let mut world = funded(&log).await;
    prepare_epoch(&mut world).await;
    let old = signed(&world, ETH);
    for epoch in [1, 2] {
        if epoch == 2 {
            prepare_epoch(&mut world).await;
        }
        world.act(Command::ProveReserves(Proven { epoch, ..old.clone() })).await.unwrap();
        let seal = Command::SealReserves { epoch, unproven: 1, hidden: None, person: OFFICER };
        world.act(seal).await.unwrap();
    }
    drop(world);
    let (exit_code, output) = run(&["verify", log.to_str().unwrap()]);
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
    assert!(output.contains("the wallet's signature for reserves"), "{output}");
}

/// What other software needs is in the list of wallets, so auditors needn't trust ours.
/// They get each wallet's address, the message and the signature.
#[tokio::test]
async fn auditors_get_what_they_need_to_verify_each_wallet() {
    let (_book, world) = proven(&[LTC, ETH]).await;
    let lines = String::from_utf8(wallet_lines(&world.state)).unwrap();
    let line = |side: Side| -> Value {
        let mut lines = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        lines.find(|line| line["wallet"] == side.wallet().to_string()).unwrap()
    };
    for side in [LTC, ETH] {
        let line = line(side);
        assert_eq!(line["clients"], 1);
        let signed = &line["signed"];
        let facts = if side == LTC { &world.ltc } else { &world.eth };
        assert_eq!(signed["address"], facts.deposit.as_str());
        let text = statement::reserve_proof(LOG, open(&world), side.wallet()).unwrap();
        let signature = signed["signature"].as_str().unwrap();
        let form = messages(side.network).unwrap();
        form.check_message(side.network, &facts.deposit, &text, signature).unwrap();
        if side == LTC {
            assert_eq!(signed["message"], text);
        } else {
            let typed: Value = serde_json::from_str(signed["message"].as_str().unwrap()).unwrap();
            assert_eq!(typed["message"]["Epoch"], "1");
        }
    }
}

#[tokio::test]
async fn a_client_checks_their_file_with_the_program_or_the_script() {
    let (book, facts, claims) = written(&[LTC, ETH]).await;
    let text = own_file(&book, facts, &claims);
    let paths = with_receipt(&book);
    let check = |text: &str| both(&paths, text);
    let ((exit_code, output), (is_accepted, script_output)) = check(&text);
    assert!(
        ![&output, &script_output].iter().any(|output| output.contains("NOTE")),
        "{output}{script_output}"
    );
    assert!(exit_code == 0 && output.contains("0.00700000 litecoin-regtest/ltc"), "{output}");
    assert!(is_accepted && script_output.contains("you are owed 0.00700000"), "{script_output}");
    // Clients have no policy that says which contract is meant.
    let token = format!("ethereum-dev/usdc {CONTRACT}");
    assert!(output.contains(&format!("2.500000 {token}")), "{output}");
    assert!(script_output.contains(&format!("{token}: you are owed 2.500000")), "{script_output}");
    let changes = [
        ("\"amount\":\"700000\"", "\"amount\":\"700001\""),
        ("\"number\":1", "\"number\":2"),
        ("\"asset\":\"litecoin-regtest/ltc\",\"amount\"", "\"asset\":\"bitcoin/btc\",\"amount\""),
        ("\"path\":\"", "\"path\":\"AAAA"),
    ];
    let mut truncated = text.clone();
    let path = truncated.find("\"path\":\"").unwrap() + "\"path\":\"".len();
    truncated.replace_range(path..path + 64, "");
    let edited = changes.map(|(from, to)| text.replacen(from, to, 1));
    for other in edited.into_iter().chain([truncated]) {
        assert_ne!(other, text);
        let ((exit_code, output), (is_accepted, script_output)) = check(&other);
        assert_eq!(exit_code, code(Fault::BadReserves), "{other}: {output}");
        assert!(!is_accepted, "{other}: {script_output}");
    }
    // A receipt that the log has for another entry.
    let pairs = book.pairs();
    let [_, proof, _] = &paths;
    let index = find(&pairs, "reserves.sealed");
    let other = receipt(&pairs, index - 1, pairs.len(), &[1, 2, 3]).to_string();
    fs::write(proof, other).unwrap();
    let ((exit_code, output), (is_accepted, script_output)) = check(&text);
    assert!(exit_code == code(Fault::BadReserves) && output.contains("another epoch"), "{output}");
    assert!(!is_accepted && script_output.contains("another epoch"), "{script_output}");
}

/// Otherwise an institution could leave clients out, and give them files that verify.
#[tokio::test]
async fn a_file_without_balances_proves_nothing() {
    let (book, facts, claims) = written(&[LTC, ETH]).await;
    let text = own_file(&book, facts, &claims);
    let head = format!("{}\n", text.lines().next().unwrap());
    let ((exit_code, output), (is_accepted, script_output)) = both(&with_receipt(&book), &head);
    assert!(exit_code == code(Fault::BadReserves) && output.contains("no claims"), "{output}");
    assert!(!is_accepted && script_output.contains("no balance of yours"), "{script_output}");
}

#[tokio::test]
async fn a_client_learns_that_wallets_hold_less_than_is_owed() {
    let (book, facts, claims) = written(&[LTC]).await;
    let text = own_file(&book, facts, &claims);
    let ((exit_code, output), (is_accepted, script_output)) = both(&with_receipt(&book), &text);
    assert!(exit_code == 0 && is_accepted, "{output}{script_output}");
    assert!(output.contains("NOTE wallets held less ethereum-dev/eth than"), "{output}");
    assert!(
        script_output.contains("NOTE wallets held less than clients were owed: ethereum-dev/eth"),
        "{script_output}"
    );
}

#[tokio::test]
async fn everybody_checks_hidden_totals_and_clients_are_in_them() {
    let (book, amounts, claims) = hidden(0).await;
    let pairs = book.pairs();
    let folder = book.file("published");
    let proof = book.file("epoch.receipt");
    let ranges = folder.join("ranges.txt");
    let file = book.file("client.jsonl");
    let index = find(&pairs, "reserves.hidden");
    fs::write(&proof, receipt(&pairs, index, pairs.len(), &[1, 2, 3]).to_string()).unwrap();
    let (_, policy) = files(book.directory.path(), &cosigned(tree(&pairs), [1, 2, 3]));
    let commitments = &amounts.commitments;
    let lines: Vec<String> = amounts.ranges(0).map(Result::unwrap).collect();
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("commitments.json"), commitments.encode()).unwrap();
    fs::write(&ranges, lines.join("\n")).unwrap();
    let [folder, proof, policy, own] =
        [&folder, &proof, &policy, &file].map(|path| path.to_str().unwrap());
    let published = ["reserves", "--hidden", folder, "--receipt", proof, "--witnesses", policy];
    let (exit_code, output) = run(&published);
    assert!(exit_code == 0 && output.contains("covered       litecoin-regtest/ltc"), "{output}");

    let (client, mut claims, _) = claims_of_one(&commitments.epoch, &claims);
    for claim in &mut claims {
        claim.chunks.clear();
    }
    let epoch = commitments.epoch.clone();
    let header = ClientHeader::new(client, epoch, commitments.digest(), Vec::new());
    let text = client_file(&header, &claims);
    let with_own = [published.as_slice(), &[own]].concat();
    let check = |text: &str| {
        fs::write(&file, text).unwrap();
        run(&with_own)
    };
    let (exit_code, output) = check(&text);
    assert!(exit_code == 0 && output.contains("0.00700000 litecoin-regtest/ltc"), "{output}");
    let (exit_code, output) = run(&["reserves", own]);
    assert!(exit_code == code(Fault::BadReserves) && output.contains("add --hidden"), "{output}");
    let (is_accepted, script_output) = script("check_reserves.py", &[&file]);
    assert!(!is_accepted && script_output.contains("strongroom-replay"), "{script_output}");
    let (exit_code, output) = check(&text.replacen("\"700000\"", "\"700001\"", 1));
    assert!(exit_code == code(Fault::BadReserves) && output.contains("not among"), "{output}");
    fs::write(&ranges, &lines[0]).unwrap();
    let (exit_code, output) = run(&published);
    assert!(exit_code == code(Fault::BadReserves) && output.contains("range proof 2"), "{output}");
}

#[tokio::test]
async fn an_auditor_finds_commitments_to_other_totals_than_the_logs() {
    for (more, expected) in [(0, 0), (1, code(Fault::BadReserves))] {
        let (book, ..) = hidden(more).await;
        let secret = book.file("secret");
        write_private(&secret, &format!("{}\n", Digest(SECRET)));
        let log = book.log.to_str().unwrap();
        let secret = secret.to_str().unwrap();
        let (exit_code, output) = run(&["reserves", "--epoch", "1", log, "--secret", secret]);
        assert_eq!(exit_code, expected, "{output}");
        assert_eq!(output.contains("published instead of totals"), exit_code == 0, "{output}");
    }
}
