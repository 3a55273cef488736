//! Tests the audit tool's `reserves` command, with which an auditor rederives a proof of reserves
//! from the log, and a client verifies their own proof file without the log.
//!
//! Each proof is an *epoch*. The server opens it, commits to trees of client liabilities, counts
//! the wallets' on-chain balances, and has their keys sign. Then a user seals it, which records the
//! totals.
//!
//! A *claim* is what the institution owes one client in one asset. A *house account* holds the
//! institution's own funds, which aren't liabilities. A *receipt* proves that an entry is in the
//! log. An *observer* is an independent service that checks balances with its own nodes.

use crate::{
    entries::find, log_dir::LogDir, proofs::files, python::script, run, witnessing::receipt,
};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};
use strongroom_chains::{SignedTx, WalletContext, messages, wallet_lines};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, LTC, SECURITY_OFFICER, TestWallet, transfer, transfer_proposal},
    scenario::{self, HALF},
    signing::{ETH_SEED, HIGHEST_COST, sign_as_wallet, signed_tx, unsigned_tx},
    witnesses::cosigned,
};
use strongroom_domain::{
    AccountId, Amount, Asset, Command, DepositId, Digest, Event, State, Token, UserId,
    approval_message,
    attestation::AttestedFact,
    deposit::DepositSeen,
    governance::Role,
    proposal::ProveReserves,
    reserves::{
        Claims, Committed, Counted, Epoch, EpochClaims, HeldAsset, OnChain, Proven, ReservesEvent,
        Tree,
    },
};
use strongroom_domain_testkit::{
    TestLedger,
    checkpoints::tree_head,
    commands::block,
    ledger::decode_entry,
    names::{ANN, CAT, CLIENT, HOUSE_CLIENT, LOG},
};
use strongroom_eventlog::reserves::{AssetRoot, Claim, ClientHeader, EpochFacts, TreeError};
use strongroom_replay::Fault;
use strongroom_store_testkit::export_bytes;
use strongroom_zk_reserves::Amounts;
use uuid::Uuid;

/// The epoch's secret, from which the trees are built.
const SECRET: [u8; 32] = [7; 32];
/// A deposit of a network's native asset, in base units.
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

fn open(ledger: &TestLedger) -> &Epoch {
    ledger.state.reserves.open().unwrap()
}

/// Returns the facts and claims of the last epoch, derived from the log alone.
fn owed(ledger: &TestLedger) -> (EpochFacts, Claims) {
    let mut state = State::default();
    let mut owed = EpochClaims::default();
    for recorded in &ledger.history {
        state.evolve(recorded).unwrap();
        owed.track(&state, recorded);
    }
    owed.found().unwrap().clone()
}

/// Has a quorum admit a token, and deposits some of it for the client.
fn deposit_tokens(ledger: &mut TestLedger) {
    let mut policy = ledger.next_policy();
    let id = CONTRACT.parse().unwrap();
    let min_sweep = Amount::new(1);
    policy.tokens.0.insert(usdc(), Token { id, decimals: 6, min_sweep, closed: false });
    ledger.pass_policy(policy);
    let locator = format!("{}#7", Digest([3; 32]));
    let deposit = DepositId::derive(ETH.network, &locator);
    let account = AccountId::derive(CLIENT, usdc());
    let seen =
        DepositSeen { account, asset: usdc(), locator, ..ledger.deposit_seen(ETH, 3, TOKENS) };
    ledger.run(Command::SeeDeposit { deposit, seen });
    ledger.run(Command::CreditDeposit { deposit, confirmations: 2 });
}

/// Opens an epoch and records everything up to the signatures of its keys.
fn prepare_epoch(ledger: &mut TestLedger) {
    open_epoch(ledger);
    count_wallets(ledger, 0);
}

/// Opens an epoch and commits to its liabilities.
fn open_epoch(ledger: &mut TestLedger) {
    ledger.pass_proposal(ProveReserves {}.into());
    let (facts, claims) = owed(ledger);
    let mut trees = BTreeMap::new();
    let built = claims.build(&facts, &SECRET, |asset, tree| {
        trees.insert(asset, Tree { depth: tree.root().depth, root: tree.root().root });
        Ok::<(), TreeError>(())
    });
    built.unwrap();
    let epoch = open(ledger).number;
    ledger.run(Command::CommitReserves(Committed { epoch, trees }));
}

/// Counts each wallet. Its on-chain balance equals the log's at the time when the epoch was opened,
/// except that the ether balance is `paid` wei lower.
fn count_wallets(ledger: &mut TestLedger, paid: u128) {
    let epoch = open(ledger).number;
    for (wallet, reserve) in open(ledger).wallets.clone() {
        let amount_on_chain = |held: &HeldAsset| {
            let paid = if held.asset == ETH.network.native_asset() { paid } else { 0 };
            let chain = held.ledger.checked_sub(Amount::new(paid)).unwrap();
            (held.asset, OnChain { chain, missing: Amount::ZERO })
        };
        let on_chain: BTreeMap<_, _> = reserve.assets.iter().map(amount_on_chain).collect();
        let wallets = [(wallet, on_chain)].into();
        let counted = Counted { epoch, network: reserve.network, block: block(9), wallets };
        ledger.run(Command::CountReserves(counted));
    }
}

/// The signature of a wallet's key for the open epoch.
fn signed(ledger: &TestLedger, ids: TestWallet) -> Proven {
    let epoch = open(ledger).number;
    let wallet = ids.wallet();
    let text = approval_message::reserve_proof(LOG, open(ledger), wallet).unwrap();
    let sender = WalletContext::from_state(&ledger.state, wallet).unwrap().sender();
    let form = messages(ids.network).unwrap();
    let signature = sign_as_wallet(ids, &form.message(sender, &text).unwrap().sign);
    let signature = form.assemble_message(sender, &text, &signature).unwrap();
    Proven { epoch, wallet, signature }
}

fn seal(ledger: &mut TestLedger, hidden: Option<Digest>) {
    let epoch = open(ledger).number;
    let unproven = open(ledger).unproven();
    ledger.run(Command::SealReserves { epoch, unproven, hidden, user: SECURITY_OFFICER });
}

/// A log whose client has deposits of LTC, ether and tokens.
fn funded() -> TestLedger {
    let mut ledger = scenario::unfunded();
    for (ids, n) in [(LTC, 1), (ETH, 2)] {
        ledger.receive(ids, n, MONEY);
    }
    deposit_tokens(&mut ledger);
    ledger
}

/// A log with one epoch that can be sealed. The keys of these wallets have signed.
fn proven(wallets: &[TestWallet]) -> TestLedger {
    prove(funded(), wallets)
}

fn prove(mut ledger: TestLedger, wallets: &[TestWallet]) -> TestLedger {
    prepare_epoch(&mut ledger);
    for ids in wallets {
        let proven = signed(&ledger, *ids);
        ledger.run(Command::ProveReserves(proven));
    }
    ledger
}

/// Writes a log with one sealed epoch to disk. Only the keys of `wallets` sign, so the other
/// wallets' funds don't count as held.
async fn written(wallets: &[TestWallet]) -> (LogDir, EpochFacts, Claims) {
    let mut ledger = proven(wallets);
    let (facts, claims) = owed(&ledger);
    seal(&mut ledger, None);
    (LogDir::new(&ledger).await, facts, claims)
}

/// Like [`written`], but with hidden totals. The institution overstates its holdings of every asset
/// by `more`.
async fn hidden(more: u128) -> (LogDir, Amounts, Claims) {
    let mut ledger = proven(&[LTC, ETH]);
    let (facts, claims) = owed(&ledger);
    let mut totals = open(&ledger).totals().unwrap();
    for total in totals.values_mut() {
        total.held = total.held.checked_add(Amount::new(more)).unwrap();
    }
    let roots = open(&ledger).assets();
    let amounts = Amounts::new((&facts, &claims), &roots, &totals, &SECRET).unwrap();
    seal(&mut ledger, Some(amounts.commitments.digest()));
    (LogDir::new(&ledger).await, amounts, claims)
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

/// Returns the paths that a client needs: their proof file (written later), the epoch's receipt,
/// and the witness policy.
fn with_receipt(dir: &LogDir) -> [PathBuf; 3] {
    let pairs = dir.pairs();
    let file = dir.file("client.jsonl");
    let proof = dir.file("epoch.receipt");
    let index = find(&pairs, "reserves.sealed");
    fs::write(&proof, receipt(&pairs, index, pairs.len(), &[1, 2, 3]).to_string()).unwrap();
    let (_, policy) = files(dir.path(), &cosigned(tree_head(&pairs), [1, 2, 3]));
    [file, proof, policy]
}

/// The file of one client of a sealed epoch.
fn own_file(dir: &LogDir, facts: EpochFacts, claims: &Claims) -> String {
    let pairs = dir.pairs();
    let recorded = decode_entry(&pairs[find(&pairs, "reserves.sealed")]);
    let mut sealed = recorded.events.iter().filter_map(|(_, event)| {
        let Event::Reserves(ReservesEvent::Sealed(sealed)) = event else { return None };
        Some(sealed.reserves)
    });
    let (client, claims, roots) = claims_of_one(&facts, claims);
    let header = ClientHeader::new(client, facts, sealed.next().unwrap(), roots);
    client_file(&header, &claims)
}

/// Checks a client's file with both the binary and the script, and returns their results.
fn both(paths: &[PathBuf; 3], text: &str) -> ((i32, String), (bool, String)) {
    both_with(paths, text, &[])
}

/// Like [`both`], with further options.
fn both_with(
    paths: &[PathBuf; 3],
    text: &str,
    options: &[&str],
) -> ((i32, String), (bool, String)) {
    let [file, proof, policy] = paths.each_ref().map(|path| path.to_str().unwrap());
    fs::write(file, text).unwrap();
    let program = ["reserves", file, "--receipt", proof, "--witnesses", policy];
    let arguments = [file, proof].into_iter().chain(options.iter().copied());
    let arguments: Vec<&Path> = arguments.map(Path::new).collect();
    (run(&[program.as_slice(), options].concat()), script("check_reserves.py", &arguments))
}

fn write_private(path: &Path, text: &str) {
    fs::write(path, text).unwrap();
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o600);
    fs::set_permissions(path, private).unwrap();
}

#[tokio::test]
async fn an_auditor_derives_a_sealed_epoch_from_the_log() {
    let (dir, ..) = written(&[LTC, ETH]).await;
    let log = dir.log.to_str().unwrap();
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
    let secret = dir.file("secret");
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
    let (dir, ..) = written(&[LTC, ETH]).await;
    let log = dir.log.to_str().unwrap();
    let balances = dir.file("balances");
    let ledger = scenario::unfunded();
    let ltc = &ledger.deposit_address(LTC);
    let eth = &ledger.deposit_address(ETH);
    let derive = |text: String| {
        fs::write(&balances, text).unwrap();
        run(&["reserves", "--epoch", "1", log, "--balances", balances.to_str().unwrap()])
    };
    let ltc = format!("{ltc} litecoin-regtest/ltc");
    let coins = format!("{ltc} {MONEY}\n{eth} ethereum-dev/eth {MONEY}\n");
    let tokens = |units: u128| format!("{coins}{eth} ethereum-dev/usdc {units}\n");
    let right = tokens(TOKENS);
    assert_eq!(derive(right.clone()).0, 0);
    let stranger = format!("{} litecoin-regtest/ltc", ledger.destination(LTC));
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

/// Funds arrive after the epoch opens but before the wallet is counted, and the count doesn't show
/// them. The auditor must be told, or one wallet could lend funds to cover another's shortfall and
/// both would count them.
#[tokio::test]
async fn an_auditor_learns_that_a_wallet_lacks_earlier_arrivals() {
    let mut ledger = funded();
    open_epoch(&mut ledger);
    ledger.receive(ETH, 8, MONEY);
    count_wallets(&mut ledger, 0);
    let output = seal_and_derive(ledger).await;
    let expected = format!("NOTE wallet {} had 0.000000000001400000 ETH", ETH.wallet());
    assert!(output.contains(&expected) && output.matches("NOTE wallet").count() == 1, "{output}");
    assert!(output.contains("0.000000000000700000 ETH (700000 wei)  UNEXPLAINED"), "{output}");
    assert!(output.contains("ethereum-dev  after blocks 9 to 9"), "{output}");
}

#[tokio::test]
async fn a_wallet_that_observers_saw_is_not_unexplained() {
    let mut ledger = funded();
    open_epoch(&mut ledger);
    ledger.receive(ETH, 8, MONEY);
    count_wallets(&mut ledger, 0);
    let service_account = UserId(Uuid::from_u128(0xc0));
    require_observer(&mut ledger, service_account);

    let facts = [LTC, ETH].map(|ids| AttestedFact::Reserve { epoch: 1, wallet: ids.wallet() });
    ledger.run(Command::Observe(ledger.attestation(service_account, &facts)));
    let output = seal_and_derive(ledger).await;
    assert!(output.contains("the policy required 1 for 2 of the wallets"), "{output}");
    assert!(output.contains("(700000 wei)  observers saw"), "{output}");
    assert!(!output.contains("UNEXPLAINED"), "{output}");
}

/// Enrolls an observer, and makes the policy require it for everything.
fn require_observer(ledger: &mut TestLedger, id: UserId) {
    ledger.enroll_service_account(id, Role::Observer, None);
    let mut policy = ledger.next_policy();
    policy.observers = [(LTC.network, 1), (ETH.network, 1)].into();
    ledger.pass_policy(policy);
}

/// Has all keys sign, seals the epoch, and returns the output that an auditor sees.
async fn seal_and_derive(mut ledger: TestLedger) -> String {
    for ids in [LTC, ETH] {
        let proven = signed(&ledger, ids);
        ledger.run(Command::ProveReserves(proven));
    }
    seal(&mut ledger, None);
    let dir = LogDir::new(&ledger).await;
    let (exit_code, output) = run(&["reserves", "--epoch", "1", dir.log.to_str().unwrap()]);
    assert_eq!(exit_code, 0, "{output}");
    output
}

#[tokio::test]
async fn what_was_on_its_way_explains_what_a_wallet_lacks() {
    let mut ledger = funded();
    ledger.receive(ETH, 4, 2 * HALF);
    let max_fee = 100_000_000_000_000;
    let intent = ledger.intent(ETH, 1, HALF, max_fee);
    ledger.request_withdrawal(intent.clone(), 1).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, CAT]);
    let unsigned = unsigned_tx(&intent, 0);
    ledger.authorize_attempt(1, 1, unsigned.to_bytes(), HIGHEST_COST).unwrap();
    let SignedTx { raw, id } = signed_tx(&unsigned, ETH_SEED);
    ledger.record_signed(1, raw, id.to_string()).unwrap();
    open_epoch(&mut ledger);
    // The withdrawal was mined before the log recorded it, and this deposit after the block that
    // was counted.
    ledger.receive(ETH, 10, MONEY);
    count_wallets(&mut ledger, HALF + HIGHEST_COST);
    let output = seal_and_derive(ledger).await;
    assert_eq!(output.matches("NOTE wallet").count(), 1, "{output}");
    for item in [format!("transfer-{}", transfer(1)), format!("deposit-{}", ETH.deposit(10))] {
        assert!(output.contains(&item), "{item}: {output}");
    }
    assert!(!output.contains("UNEXPLAINED"), "{output}");
}

#[tokio::test]
async fn a_log_that_ends_before_the_seal_proves_no_epoch() {
    let (dir, ..) = written(&[LTC, ETH]).await;
    let pairs = dir.pairs();
    let file = dir.file("cut.jsonl");
    fs::write(&file, export_bytes(&pairs[..find(&pairs, "reserves.sealed")])).unwrap();
    let (exit_code, output) = run(&["reserves", "--epoch", "1", file.to_str().unwrap()]);
    assert_eq!(exit_code, code(Fault::Truncated), "{output}");
}

/// A hostile server records a signature that a key made for another epoch.
#[tokio::test]
async fn an_old_signature_for_reserves_is_found_in_the_log() {
    let mut ledger = funded();
    prepare_epoch(&mut ledger);
    let old = signed(&ledger, ETH);
    for epoch in [1, 2] {
        if epoch == 2 {
            prepare_epoch(&mut ledger);
        }
        ledger.run(Command::ProveReserves(Proven { epoch, ..old.clone() }));
        let seal =
            Command::SealReserves { epoch, unproven: 1, hidden: None, user: SECURITY_OFFICER };
        ledger.run(seal);
    }
    let dir = LogDir::new(&ledger).await;
    let (exit_code, output) = run(&["verify", dir.log.to_str().unwrap()]);
    assert_eq!(exit_code, code(Fault::Violation), "{output}");
    assert!(output.contains("for the proof of reserves is invalid"), "{output}");
}

/// The wallet list has what third-party software needs, so auditors needn't trust ours: each
/// wallet's address, the message and the signature.
#[test]
fn auditors_get_what_they_need_to_verify_each_wallet() {
    let ledger = proven(&[LTC, ETH]);
    let lines = String::from_utf8(wallet_lines(&ledger.state)).unwrap();
    let line = |ids: TestWallet| -> Value {
        let mut lines = lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        lines.find(|line| line["wallet"] == ids.wallet().to_string()).unwrap()
    };
    for ids in [LTC, ETH] {
        let line = line(ids);
        assert_eq!(line["clients"], 1);
        let signed = &line["signed"];
        let address = ledger.deposit_address(ids);
        assert_eq!(signed["address"], address.as_str());
        let text = approval_message::reserve_proof(LOG, open(&ledger), ids.wallet()).unwrap();
        let signature = signed["signature"].as_str().unwrap();
        let form = messages(ids.network).unwrap();
        form.check_message(ids.network, &address, &text, signature).unwrap();
        if ids == LTC {
            assert_eq!(signed["message"], text);
        } else {
            let typed: Value = serde_json::from_str(signed["message"].as_str().unwrap()).unwrap();
            assert_eq!(typed["message"]["Epoch"], "1");
        }
    }
}

#[tokio::test]
async fn a_client_checks_their_file_with_the_program_or_the_script() {
    let (dir, facts, claims) = written(&[LTC, ETH]).await;
    let text = own_file(&dir, facts, &claims);
    let paths = with_receipt(&dir);
    let check = |text: &str| both(&paths, text);
    let ((exit_code, output), (is_accepted, script_output)) = check(&text);
    assert!(
        ![&output, &script_output].iter().any(|output| output.contains("NOTE")),
        "{output}{script_output}"
    );
    assert!(exit_code == 0 && output.contains("0.00700000 litecoin-regtest/ltc"), "{output}");
    assert!(is_accepted && script_output.contains("you are owed 0.00700000"), "{script_output}");
    // Clients don't have the policy that identifies the token's contract.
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
    // A valid receipt for a different entry.
    let pairs = dir.pairs();
    let [_, proof, _] = &paths;
    let index = find(&pairs, "reserves.sealed");
    let other = receipt(&pairs, index - 1, pairs.len(), &[1, 2, 3]).to_string();
    fs::write(proof, other).unwrap();
    let ((exit_code, output), (is_accepted, script_output)) = check(&text);
    assert!(
        exit_code == code(Fault::BadReserves) && output.contains("different epochs"),
        "{output}"
    );
    assert!(!is_accepted && script_output.contains("another epoch"), "{script_output}");
}

/// Otherwise an institution could leave clients out, and give them files that verify.
#[tokio::test]
async fn a_file_without_balances_proves_nothing() {
    let (dir, facts, claims) = written(&[LTC, ETH]).await;
    let text = own_file(&dir, facts, &claims);
    let head = format!("{}\n", text.lines().next().unwrap());
    let ((exit_code, output), (is_accepted, script_output)) = both(&with_receipt(&dir), &head);
    assert!(exit_code == code(Fault::BadReserves) && output.contains("no claims"), "{output}");
    assert!(!is_accepted && script_output.contains("no balance of yours"), "{script_output}");
}

/// A sealed epoch in which `units` of the client's LTC are in a house account, and the client's
/// file.
async fn with_funds_in_house(units: u128) -> (LogDir, String) {
    let mut ledger = funded();
    scenario::move_to_house(&mut ledger, units);
    let mut ledger = prove(ledger, &[LTC, ETH]);
    let (facts, claims) = owed(&ledger);
    assert_eq!(claims.house_clients().iter().collect::<Vec<_>>(), [&HOUSE_CLIENT]);
    seal(&mut ledger, None);
    let dir = LogDir::new(&ledger).await;
    let text = own_file(&dir, facts, &claims);
    (dir, text)
}

#[tokio::test]
async fn the_owner_of_a_house_account_gets_a_failing_check() {
    let (dir, text) = with_funds_in_house(MONEY).await;
    let paths = with_receipt(&dir);
    let mut open: ClientHeader = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    open.client = HOUSE_CLIENT.0;
    open.house = true;
    let mut with_hidden_totals = open.clone();
    with_hidden_totals.assets.clear();
    for header in [open, with_hidden_totals] {
        let ((exit_code, output), (is_accepted, script_output)) =
            both(&paths, &client_file(&header, &[]));
        assert_eq!((exit_code, is_accepted), (code(Fault::BadReserves), false), "{output}");
        for output in [output, script_output] {
            assert!(output.contains("house account"), "{output}");
        }
    }
}

/// The institution keeps some or all of the client's LTC under its own client ID, so the client's
/// file is valid.
#[tokio::test]
async fn a_client_who_expects_funds_that_are_in_a_house_account_gets_a_failing_check() {
    for (in_house, rest) in [(MONEY, "0"), (200_000, "0.005")] {
        let (dir, text) = with_funds_in_house(in_house).await;
        let paths = with_receipt(&dir);
        for (ltc, is_right) in [(rest, true), ("0.007", false)] {
            let ltc = format!("litecoin-regtest/ltc={ltc}");
            let options = ["--expect", "ethereum-dev/usdc=2.50", "--expect", ltc.as_str()];
            let ((exit_code, output), (is_accepted, script_output)) =
                both_with(&paths, &text, &options);
            let expected = if is_right { 0 } else { code(Fault::BadReserves) };
            assert_eq!((exit_code, is_accepted), (expected, is_right), "{output}{script_output}");
        }
    }
}

#[tokio::test]
async fn an_auditor_derives_an_asset_that_only_house_accounts_have() {
    let (dir, _) = with_funds_in_house(MONEY).await;
    let secret = dir.file("secret");
    write_private(&secret, &format!("{}\n", Digest(SECRET)));
    let [log, secret] = [&dir.log, &secret].map(|path| path.to_str().unwrap());
    let (exit_code, output) = run(&["reserves", "--epoch", "1", log, "--secret", secret]);
    assert_eq!(exit_code, 0, "{output}");
    for part in ["owed 0.00000000 LTC", "not owed to clients 0.00700000 LTC"] {
        assert!(output.contains(part), "{part}: {output}");
    }
}

#[test]
fn hidden_totals_leave_out_an_asset_that_only_house_accounts_have() {
    let mut ledger = funded();
    scenario::move_to_house(&mut ledger, MONEY);
    let ledger = prove(ledger, &[LTC, ETH]);
    let (facts, claims) = owed(&ledger);
    let epoch = open(&ledger);
    let totals = epoch.totals().unwrap();
    let amounts = Amounts::new((&facts, &claims), &epoch.assets(), &totals, &SECRET).unwrap();
    let published = String::from_utf8(amounts.commitments.encode()).unwrap();
    assert!(!published.contains("litecoin") && !published.contains("house"), "{published}");
}

#[tokio::test]
async fn a_client_learns_that_wallets_hold_less_than_is_owed() {
    let (dir, facts, claims) = written(&[LTC]).await;
    let text = own_file(&dir, facts, &claims);
    let ((exit_code, output), (is_accepted, script_output)) = both(&with_receipt(&dir), &text);
    assert!(exit_code == code(Fault::Shortfall) && !is_accepted, "{output}{script_output}");
    assert!(output.contains("wallets held less ethereum-dev/eth than"), "{output}");
    assert!(
        script_output.contains("wallets held less than clients were owed: ethereum-dev/eth"),
        "{script_output}"
    );
}

#[tokio::test]
async fn an_audit_fails_if_wallets_hold_less_than_is_owed() {
    let (dir, ..) = written(&[LTC]).await;
    let log = dir.log.to_str().unwrap();
    let (exit_code, output) = run(&["reserves", "--epoch", "1", log]);
    assert!(exit_code == code(Fault::Shortfall) && !output.contains("OK "), "{output}");
    let (_, output) = run(&["--json", "reserves", "--epoch", "1", log]);
    let result: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!(result["verdict"], "shortfall");
    assert_eq!(result["uncovered"], serde_json::json!([ETH.network.native_asset(), usdc()]));
}

#[tokio::test]
async fn an_audit_of_sufficient_reserves_fails_if_the_log_has_a_finding() {
    let mut ledger = scenario::unfunded_with_false_backup();
    for (ids, n) in [(LTC, 1), (ETH, 2)] {
        ledger.receive(ids, n, MONEY);
    }
    let mut ledger = prove(ledger, &[LTC, ETH]);
    seal(&mut ledger, None);
    let dir = LogDir::new(&ledger).await;
    let (exit_code, output) = run(&["reserves", "--epoch", "1", dir.log.to_str().unwrap()]);
    assert_eq!(exit_code, code(Fault::BadKeyBackup), "{output}");
    assert!(!output.contains("OK ") && !output.contains("shortfall"), "{output}");
}

#[tokio::test]
async fn hidden_totals_are_publicly_verifiable_and_include_clients() {
    let (dir, amounts, claims) = hidden(0).await;
    let pairs = dir.pairs();
    let directory = dir.file("published");
    let proof = dir.file("epoch.receipt");
    let ranges = directory.join("ranges.txt");
    let file = dir.file("client.jsonl");
    let index = find(&pairs, "reserves.hidden");
    fs::write(&proof, receipt(&pairs, index, pairs.len(), &[1, 2, 3]).to_string()).unwrap();
    let (_, policy) = files(dir.path(), &cosigned(tree_head(&pairs), [1, 2, 3]));
    let commitments = &amounts.commitments;
    let lines: Vec<String> = amounts.ranges(0).map(Result::unwrap).collect();
    fs::create_dir(&directory).unwrap();
    fs::write(directory.join("commitments.json"), commitments.encode()).unwrap();
    fs::write(&ranges, lines.join("\n")).unwrap();
    let [directory, proof, policy, own] =
        [&directory, &proof, &policy, &file].map(|path| path.to_str().unwrap());
    let published = ["reserves", "--hidden", directory, "--receipt", proof, "--witnesses", policy];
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
    for (ltc, expected) in [("0.007", 0), ("0.008", code(Fault::BadReserves))] {
        let ltc = format!("--expect=litecoin-regtest/ltc={ltc}");
        let (exit_code, output) = run(&[with_own.as_slice(), &[ltc.as_str()]].concat());
        assert_eq!(exit_code, expected, "{output}");
    }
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
        let (dir, ..) = hidden(more).await;
        let secret = dir.file("secret");
        write_private(&secret, &format!("{}\n", Digest(SECRET)));
        let log = dir.log.to_str().unwrap();
        let secret = secret.to_str().unwrap();
        let (exit_code, output) = run(&["reserves", "--epoch", "1", log, "--secret", secret]);
        assert_eq!(exit_code, expected, "{output}");
        assert_eq!(output.contains("published instead of totals"), exit_code == 0, "{output}");
    }
}
