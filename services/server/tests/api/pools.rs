//! What a deployment with *pools* reports and publishes. A pool is a set of wallets and the clients
//! whose funds they hold.

use std::{collections::BTreeMap, fs, path::Path};

use serde_json::json;
use strongroom_api::application::client_proof_file;
use strongroom_chains::{WalletContext, messages};
use strongroom_chains_testkit::signing::{generator_key, secret_key, sign_taproot};
use strongroom_commands::Bus;
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::{
    AccountId, Amount, Bytes, ClientId, Command, Date, DepositId, PoolKind, State, WalletId,
    account::AccountKind,
    approval_message,
    key::Protocol,
    policy::PriceSource,
    proposal::{BookTransfer, ProveReserves, Subject},
    reserves::{Claims, Committed, Counted, OnChain, Proven, Tree},
    wallet::Tier,
};
use strongroom_domain_testkit::{
    commands::{block, open_house_account, txid},
    institution::{price_key, quoted},
    names::{HOUSE_CLIENT, HOUSE_LTC, INITIATOR, LTC, label},
};
use strongroom_eventlog::reserves::TreeError;
use strongroom_replay::{read_client_file, read_hidden, read_receipt};
use strongroom_server::data_directory::DataDirectory;
use strongroom_service::clock;
use strongroom_store::tree_head;
use uuid::Uuid;

use crate::{
    home::{ServerHome, admin},
    proofs::{policy, witnessed},
};

/// One LTC, in base units.
const COIN: u128 = 100_000_000;

/// The client that has a dedicated pool.
fn fund() -> ClientId {
    ClientId::derive(&label("Aurora, Inc."))
}

/// Returns the seed of the key of a wallet from [`add_pool`].
fn seed(pool: PoolKind) -> u8 {
    if pool == PoolKind::House { 2 } else { 3 }
}

/// Credits a deposit in transaction `number`.
async fn deposit(bus: &Bus, wallet: &TestWallet, number: u8, amount: u128) -> DepositId {
    bus.credit(wallet.deposit(format!("{}:0", txid(number)), amount)).await
}

/// Creates a client in a pool, and a wallet for that pool.
async fn add_pool(bus: &Bus, name: &str, pool: PoolKind) -> TestWallet {
    let (external_id, user, network) = (label(name), INITIATOR, LTC.network());
    let client = ClientId::derive(&external_id);
    let kind = if pool == PoolKind::House { AccountKind::House } else { AccountKind::Client };
    let label = Some(external_id.clone());
    bus.run(Command::CreateClient { external_id, kind, pool, label, user }).await;
    let account = AccountId::derive(client, LTC);
    bus.run(Command::OpenAccount { account, client, asset: LTC, kind, user }).await;
    let key = bus.create_key(Protocol::FrostSecp256k1Tr, &secret_key(seed(pool))).await;
    let (id, pool) = (WalletId(Uuid::now_v7()), pool.for_client(client));
    bus.run(Command::CreateWallet { wallet: id, network, key, tier: Tier::Hot, pool, user }).await;
    TestWallet { id, network, account, address: bus.next_address(id, Some(account)).await }
}

/// Adds 2 LTC in the pool of [`fund`] and 4 LTC in the house pool to the omnibus pool's 1 LTC.
/// Returns the fund's wallet.
async fn segregate(bus: &Bus) -> TestWallet {
    let dedicated = add_pool(bus, "Aurora, Inc.", PoolKind::Dedicated).await;
    deposit(bus, &dedicated, 1, 2 * COIN).await;
    let house = add_pool(bus, "Treasury", PoolKind::House).await;
    deposit(bus, &house, 2, 4 * COIN).await;
    dedicated
}

/// A new client of the omnibus pool deposits 0.5 LTC, and pays 0.3 to the other client and 0.2 to
/// the house. Then a reorg removes the deposit. Returns the new client's account and address.
async fn overdraw(bus: &Bus, home: &ServerHome) -> TestWallet {
    let (id, network) = (home.wallet, LTC.network());
    let account = bus.open_account(network).await;
    let payer =
        TestWallet { id, network, account, address: bus.next_address(id, Some(account)).await };
    let deposit = deposit(bus, &payer, 3, COIN / 2).await;
    bus.change_policy(|policy| policy.book_transfers = vec!["2 of board".parse().unwrap()]).await;
    bus.run(open_house_account(HOUSE_LTC, HOUSE_CLIENT, LTC)).await;
    let tenths = |count: u128| Amount::new(count * COIN / 10);
    let trade = BookTransfer {
        external_id: label("trade"),
        order_date: Date::from_timestamp(clock::now()),
        from: [(account, tenths(5))].into(),
        to: [(home.account, tenths(3)), (HOUSE_LTC, tenths(2))].into(),
    };
    bus.propose_and_approve(Subject::BookTransfer(trade)).await;
    bus.run(Command::RevertDeposit { deposit }).await;
    payer
}

/// Asserts that the file has these pools and no others. Each has its cells in the last two columns,
/// and its client assets, own funds, wallet balances and shortfall in tenths of an LTC, which is
/// worth 100 USD.
fn assert_pools(file: &str, expected: &[(&str, [u128; 4])]) {
    let lines = ["pool_client_assets", "pool_own_funds", "pool_in_wallets", "pool_shortfall"];
    let expected = expected.iter().flat_map(|(pool, amounts)| {
        lines.iter().zip(amounts).map(move |(line, tenths)| {
            let (ltc, units) =
                (format!("{}.{}0000000", tenths / 10, tenths % 10), tenths * COIN / 10);
            format!("{line},{ltc},{units},USD,{}.00,{pool}", tenths * 10)
        })
    });
    // Only the pools' records and the wallets' balance have no account kind.
    let found = file.lines().filter_map(|record| record.split_once(",,litecoin-regtest/ltc,"));
    let found = found.filter(|(_, rest)| !rest.starts_with("wallet_balance,"));
    assert_eq!(found.map(|(_, rest)| rest).collect::<Vec<_>>(), expected.collect::<Vec<_>>());
}

#[tokio::test]
async fn the_custody_report_has_each_pools_coverage_at_close() {
    let home = ServerHome::new();
    let (dedicated, payer) =
        home.with_bus(async |bus| (segregate(bus).await, overdraw(bus, &home).await));
    home.with_bus(async |bus| {
        let key = Bytes(price_key().verifying_key().to_bytes().to_vec());
        let source = PriceSource { key, currency: label("usd"), max_age_s: 86_400 };
        bus.change_policy(|policy| policy.prices = Some(source)).await;
        bus.run(Command::QuotePrice(quoted(bus.now(), 10_000))).await;
    });
    let day = Date::from_timestamp(clock::now());
    let in_two_days = || clock::now().plus_seconds(2 * 86_400);
    home.with_bus_at(in_two_days, async |bus| {
        deposit(bus, &dedicated, 4, COIN).await;
        deposit(bus, &payer, 5, COIN / 2).await;
    });
    let server = home.serve().await;
    let read = async |query: String| {
        server.raw(&format!("/reports?{query}"), Some(&home.token("eve"))).await.text()
    };
    let (omnibus, house) = ("omnibus,Omnibus", "house,House");
    let fund = format!("dedicated:{},\"Dedicated to Aurora, Inc.\"", fund());

    let file = read(format!("from={day}&to={day}&format=csv")).await;
    assert!(file.lines().next().unwrap().ends_with(",value,pool,pool_name"), "{file}");
    assert!(file.contains(
        ",client,litecoin-regtest/ltc,closing_balance,3.30000000,330000000,USD,330.00,,\r\n"
    ));
    assert_pools(
        &file,
        &[(omnibus, [13, 2, 10, 3]), (house, [0, 40, 40, 0]), (&fund, [20, 0, 20, 0])],
    );
    assert_pools(&read("period=last_quarter&format=csv".to_owned()).await, &[]);

    // The pool is covered again now, but the page still shows that it wasn't at the close.
    let page = read(format!("from={day}&to={day}")).await;
    let section = |id: &str| {
        let (_, rest) = page.split_once(&format!("aria-labelledby=\"{id}\"")).unwrap();
        rest.split_once("</section>").unwrap().0
    };
    // In total, wallets held 7 LTC, and clients were owed 3.3.
    assert!(page.contains("212.1") && page.contains("But a pool was short of"), "{page}");
    let at_close = section("closing-pools");
    assert!(at_close.contains("Dedicated to Aurora, Inc."), "{at_close}");
    assert_eq!(at_close.matches("LTC short").count(), 1, "{at_close}");
    assert!(!section("pools").contains("short"), "{page}");
    server.stop().await;
}

/// Returns the signature of a wallet's key for the open proof.
fn sign_for_proof(state: &State, wallet: WalletId) -> String {
    let (log, open) = (state.governance.in_force().unwrap().log, state.reserves.open().unwrap());
    let text = approval_message::reserve_proof(log, open, wallet).unwrap();
    let sender = WalletContext::from_state(state, wallet).unwrap().sender();
    let pool = open.wallets[&wallet].pool.kind();
    let key = if pool.is_omnibus() { generator_key() } else { secret_key(seed(pool)) };
    let format = messages(sender.network).unwrap();
    let signature = sign_taproot(&key, &format.message(sender, &text).unwrap().sign);
    format.assemble_message(sender, &text, &signature).unwrap()
}

/// Opens proof 1, and records what the server's job would with nodes and signers.
async fn prepare_proof(bus: &Bus, home: &ServerHome) {
    bus.propose_and_approve(ProveReserves {}.into()).await;
    let open = bus.read(|state| state.reserves.open().unwrap().clone());
    let (epoch, size) = (open.number, open.position.get());
    let root = tree_head(&*bus.log(), size).await.unwrap().root;
    let directory = DataDirectory::open(&home.path("data")).unwrap();
    let (_, keys) = directory.keys_with_sealer(&home.sealer).unwrap();
    let mut trees = BTreeMap::new();
    bus.read(|state| {
        let governance = state.governance.in_force().unwrap();
        let secret = keys.epoch_secret(governance.log, &governance.log_key, epoch).unwrap();
        let facts = state.reserves.facts(size, root, state.reserves.opened_at().unwrap()).unwrap();
        let mut claims = Claims::default();
        claims.copy(state, None, usize::MAX);
        let built = claims.build(&facts, &secret, |asset, tree| {
            trees.insert(asset, Tree { depth: tree.root().depth, root: tree.root().root });
            Ok::<(), TreeError>(())
        });
        built.unwrap();
    });
    bus.run(Command::CommitReserves(Committed { epoch, trees })).await;
    for (wallet, reserve) in open.wallets {
        let on_chain = reserve.assets.iter();
        let on_chain = on_chain
            .map(|held| (held.asset, OnChain { chain: held.ledger, missing: Amount::ZERO }));
        let (network, wallets) = (reserve.network, [(wallet, on_chain.collect())].into());
        bus.run(Command::CountReserves(Counted { epoch, network, block: block(200), wallets }))
            .await;
        let signature = bus.read(|state| sign_for_proof(state, wallet));
        bus.run(Command::ProveReserves(Proven { epoch, wallet, signature })).await;
    }
}

/// With pools, the sealing entry has three events: the pools' totals, the commitments, and the
/// overall totals. Only the second may be disclosed.
#[tokio::test]
async fn a_proof_with_hidden_totals_verifies_and_discloses_no_pool() {
    let home = ServerHome::new();
    home.with_bus(async |bus| {
        segregate(bus).await;
        prepare_proof(bus, &home).await;
    });
    let (server, _witnesses) = witnessed(&home, "").await;
    let config = home.server_config();
    let hidden = admin(&["reserves", "hide", "--config", &config]).unwrap();
    let seal = json!({ "epoch": 1, "unproven": 0, "hidden": hidden["hidden"] });
    let sealed = server.post(&home.token("ian"), "/reserves/seal", "seal", &seal).await;
    assert!(sealed.body["position"].is_u64(), "{sealed:?}");
    let user_config = home.user_config("eve", &server.url).display().to_string();
    let export = ["reserves", "export", "--config", &config, "--user-config", &user_config];
    // The command blocks until the witnesses have cosigned, and they run on this thread.
    let export = export.map(str::to_owned);
    let export = move || admin(&export.each_ref().map(String::as_str));
    tokio::task::spawn_blocking(export).await.unwrap().unwrap();

    // The clients' page embeds a receipt of its own.
    let page = server.raw("/proof-of-reserves", Some(&home.token("eve"))).await.text();
    let (_, embedded) = page.split_once(r#"id="published">"#).unwrap();
    let embedded: serde_json::Value =
        serde_json::from_str(embedded.split_once("</script>").unwrap().0).unwrap();
    fs::write(home.path("page.receipt"), embedded["receipts"].as_str().unwrap()).unwrap();

    let witness_policy = policy(&server, &home).await;
    let public = home.path("data/reserves/1/public");
    let own_file = client_proof_file(&home.path("data/reserves/1/clients"), fund().0);
    for receipt in [public.join("epoch.receipt"), home.path("page.receipt")] {
        let receipt = read_receipt(&receipt, &witness_policy).unwrap();
        let disclosed: Vec<_> = receipt.events.iter().map(|event| &event.kind).collect();
        assert_eq!(disclosed, ["reserves.hidden"]);
        let commitments = read_hidden(&public, Some(&receipt)).unwrap();
        let proof = read_client_file(&own_file, Some(&receipt), Some(&commitments)).unwrap();
        assert_eq!(proof.owed, [(LTC.to_string(), "2.00000000".to_owned())].into());
    }
    assert_eq!(file_names(&public), ["commitments.json", "epoch.receipt", "ranges.txt"]);
    let commitments = fs::read_to_string(public.join("commitments.json")).unwrap();
    for secret in ["pool", "omnibus", "dedicated", "house", &fund().to_string()] {
        assert!(!commitments.contains(secret), "{secret}: {commitments}");
    }
    server.stop().await;
}

fn file_names(directory: &Path) -> Vec<String> {
    let name =
        |file: std::io::Result<fs::DirEntry>| file.unwrap().file_name().into_string().unwrap();
    let mut names: Vec<_> = directory.read_dir().unwrap().map(name).collect();
    names.sort();
    names
}
