//! What the console's pages show to different users. Tests with a real browser are in the
//! workspace's `tests`.

use std::{
    collections::BTreeSet,
    path::Path,
    time::{Duration, Instant, SystemTime},
};

use serde_json::{Value, json};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::{
    Amount, Command, Date, DiscrepancyId, Network,
    deposit::BlockRef,
    governance::Role,
    reconciliation::{DiscrepancyFound, DiscrepancyKind},
};
use strongroom_domain_testkit::mainnet;
use strongroom_projections::{TRANSACTION, TRANSFERS};

use crate::home::{Browser, Running, ServerHome, admin, payment, unreachable_nodes, user};

#[tokio::test]
async fn a_hundred_other_proposals_do_not_hide_what_awaits_approval() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let cyd = home.token("cyd");
    let ian = home.token("ian");
    let body = || payment(home.account, home.wallet, 5000, &home.allowed);
    // Cyd can't vote on her own requests.
    for number in 0..100 {
        let own = server.post(&cyd, "/transactions", &format!("own-{number}"), &body()).await;
        assert!(!own.text("approval_id").is_empty());
    }
    let proposal = server.post(&ian, "/transactions", "asked", &body()).await.text("approval_id");
    let page = server.raw("/approvals", Some(&cyd)).await.text();
    let (mine, _) = page.split_once("Waiting for others").unwrap();
    assert!(mine.contains(&format!("/approvals/{proposal}")), "{page}");
    assert!(mine.contains("<span class=\"count\">1<"), "{page}");
    assert!(page.len() < 100_000, "a page must be small: {}", page.len());
    server.stop().await;
}

#[tokio::test]
async fn users_are_named_beside_the_approval_message_until_erasure() {
    let home = ServerHome::new();
    let path = |name: &str| home.path(name).display().to_string();
    let file = path("names.json");
    let store = |names: Value| {
        std::fs::write(&file, names.to_string()).unwrap();
        admin(&["names", &file, "--config", &home.server_config()])
    };
    let server = home.serve().await;
    let body = payment(home.account, home.wallet, 5000, &home.allowed);
    let response = server.post(&home.token("cyd"), "/transactions", "asked", &body).await;
    let proposal = response.text("approval_id");
    let read = async || {
        let page = server.raw(&format!("/approvals/{proposal}"), Some(&home.token("ada"))).await;
        page.text()
    };
    let cyd = &user("cyd").to_string();
    store(json!({ cyd: "Cyd <b>Charisse</b>" })).unwrap();
    let page = read().await;
    let named = format!("<dt>Cyd &lt;b&gt;Charisse&lt;/b&gt;</dt><dd><code>{cyd}</code></dd>");
    assert!(page.contains(&named), "{page}");
    for file in ["data/state.db", "data/state.db-wal"] {
        let stored = std::fs::read(home.path(file)).unwrap();
        assert!(!String::from_utf8_lossy(&stored).contains("Charisse"), "it must be encrypted");
    }

    assert!(store(json!({ cyd: "Cyd\u{202e}" })).is_err(), "that character is invisible");
    assert!(read().await.contains("Charisse"), "a refused file changes nothing");
    store(json!({})).unwrap();
    let page = read().await;
    assert!(page.contains(cyd) && !page.contains("Charisse"), "{page}");
    server.stop().await;
}

/// Copies a projection's newest row, with these SQL expressions in some columns. `n` is the copy's
/// number.
fn multiply(db: &rusqlite::Connection, projection: &str, copies: u32, changes: &[(&str, &str)]) {
    let mut columns = db.prepare("SELECT name FROM pragma_table_info(?)").unwrap();
    let columns = columns.query_map([projection], |row| row.get::<_, String>(0)).unwrap();
    let values = columns.map(Result::unwrap).map(|column| {
        let new = changes.iter().find(|(name, _)| *name == column);
        new.map_or_else(|| format!("[{column}]"), |(_, sql)| (*sql).to_owned())
    });
    let values = values.collect::<Vec<_>>().join(", ");
    db.execute_batch(&format!(
        "CREATE TEMP TABLE one AS SELECT * FROM [{projection}] ORDER BY row DESC LIMIT 1;
         WITH RECURSIVE numbers (n) AS
             (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {copies})
         INSERT INTO [{projection}] SELECT {values} FROM one, numbers;
         DROP TABLE one;"
    ))
    .unwrap();
}

/// The client of one in a hundred copies.
const OTHER: &str = "00000000-0000-4000-9000-000000000001";

/// Adds withdrawals, each with its proposal, an entry and a posting, to the projections of a stopped server.
fn add_withdrawals(projections: &Path, copies: u32) {
    let db = rusqlite::Connection::open(projections).unwrap();
    // The indexes of a million rows don't fit into the usual cache.
    db.execute_batch("PRAGMA cache_size = -500000; PRAGMA synchronous = OFF").unwrap();
    // Timestamps are monotonic, so the original must be older than its copies.
    db.execute_batch("UPDATE transfers SET requested_at = '2023-01-01T00:00:00.000000Z'").unwrap();
    // Charts start at the first entry.
    db.execute_batch("UPDATE entries SET time = '2023-01-01T00:00:00.000000Z' WHERE position = 1")
        .unwrap();
    let row = ("row", "1000000 + n");
    let position = ("position", "1000000 + n");
    let id = "printf('00000000-0000-4000-8000-%012d', n)";
    let time = "strftime('%Y-%m-%dT%H:%M:%f000Z', 1700000000 + n, 'unixepoch')";
    let client = format!("iif(n % 100, client, '{OTHER}')");
    // More are in progress than a list shows.
    let state = "CASE WHEN n <= 100 THEN 'pending_approval' WHEN n <= 200 THEN 'signing'
                 WHEN n <= 300 THEN 'signed' WHEN n <= 400 THEN 'broadcast'
                 WHEN n % 10 = 0 THEN 'blocked' ELSE 'confirmed' END";
    let changes = [
        row,
        position,
        ("transaction", id),
        ("proposal", id),
        ("client", client.as_str()),
        ("amount", "CAST(n * 7919 % 1000003 + 1 AS TEXT)"),
        ("value", "iif(n % 50, CAST(n * 7919 % 1000003 AS TEXT), NULL)"),
        ("currency", "'usd'"),
        ("external_id", "'withdrawal-' || n"),
        ("state", state),
        ("requested_at", time),
        ("changed_at", time),
    ];
    multiply(&db, "transfers", copies, &changes);
    let index = "INSERT INTO transfers_external_id_parts (rowid, text)
                 SELECT row, external_id FROM transfers WHERE row > 1000000";
    db.execute_batch(index).unwrap();
    let state = ("state", "iif(n <= 100, 'pending', 'completed')");
    multiply(&db, "proposals", copies, &[row, position, ("proposal", id), state]);
    let stream = format!("'transfer-' || {id}");
    multiply(&db, "entries", copies, &[row, position, ("stream", stream.as_str())]);
    let posting =
        [row, position, ("posting", id), ("transaction", id), ("purpose", "'withdrawal'")];
    multiply(&db, "postings", copies, &posting);
    // Reports read daily totals, so their cost grows with the number of days instead.
    let day = ("day", "date(day, -n || ' days')");
    multiply(&db, "daily_flows", 730, &[row, day, ("withdrawals", "deposits")]);
}

/// Returns the paths of withdrawal lists with every filter and sort order, and of the other custody
/// pages.
fn paths(transfer: &Value) -> Vec<String> {
    // Pages name columns, and `transfer` is an API object.
    let text = |column: &str| {
        let field = TRANSACTION.field_name(column).unwrap();
        let value = &transfer[field];
        let flag = value.as_bool().map(|flag| (!flag).to_string());
        flag.unwrap_or_else(|| value.as_str().unwrap_or("withdrawal-1").to_owned())
    };
    let filters = TRANSFERS.columns.iter().filter(|column| column.filterable);
    let filters = filters.map(|column| format!("{}={}", column.name, text(column.name)));
    let more = [
        String::new(),
        "state=confirmed".to_owned(),
        format!("state=confirmed&client={OTHER}"),
        "q=withdrawal".to_owned(),
        "q=WAL-471".to_owned(),
        "q=00000471".to_owned(),
        "q=unknown".to_owned(),
        format!("q={}", text("wallet")),
    ];
    let mut paths: Vec<_> =
        ["/", "/deposits", "/clients", "/wallets", "/approvals"].map(str::to_owned).into();
    paths.extend(
        ["/search?text=withdrawal", "/search?text=00000471", "/approvals?sort=value"]
            .map(str::to_owned),
    );
    paths.push(format!("/wallets/{}", text("wallet")));
    paths.push(format!("/wallets/{}/move", text("wallet")));
    paths.extend(["/wallets/new", "/security/keys"].map(str::to_owned));
    paths.push(format!("/withdrawals/new?client={}", text("client")));
    paths.extend(["/security", "/security/log", "/security/log?stream=freezes"].map(str::to_owned));
    paths.extend(["/policy", "/destinations", "/destinations?q=unknown"].map(str::to_owned));
    paths.extend(["/policy/edit", "/policy/assets", "/policy/history"].map(str::to_owned));
    paths.push(format!("/withdrawals/{}", text("transaction")));
    paths.push(format!("/clients/{}", text("client")));
    paths.push(format!("/clients/{}/statement", text("client")));
    paths.push("/users".to_owned());
    let two_years_ago = Date::from_timestamp(strongroom_service::clock::now()).minus(730);
    paths.extend(["/?days=90".to_owned(), format!("/reports?from={two_years_ago}")]);
    // No page of this server links to these.
    paths.push(format!("/compliance/client-statuses/new?client={OTHER}"));
    // These are the sort orders that the page offers. Sorting by `changed_at` is refused as too
    // slow if the date range is far from the start of that order.
    for days in ["since=2023-11-14&until=2023-11-14", "since=2023-11-16"] {
        let sorts = ["newest", "oldest", "value"];
        paths.extend(sorts.map(|sort| format!("/withdrawals?{days}&sort={sort}")));
    }
    for filter in filters.chain(more) {
        paths.push(format!("/withdrawals?{filter}"));
        let sorts = TRANSFERS.columns.iter().filter(|column| column.sortable);
        paths.extend(sorts.map(|column| format!("/withdrawals?{filter}&sort={}", column.name)));
    }
    paths
}

/// The time within which every page should load, in a release build.
const PAGE_BUDGET: Duration = Duration::from_millis(100);

/// Returns `true` if `url` is served by `route`, which is in axum's syntax.
fn is_served_by(url: &str, route: &str) -> bool {
    let path = url.split(['?', '#']).next().unwrap();
    let is_match = |(part, pattern): (&str, &str)| part == pattern || pattern.starts_with('{');
    // A fixed route, such as `/wallets/new`, takes precedence over one with a parameter.
    let is_shadowed = path != route && strongroom_console::paths().any(|other| other == path);
    path.split('/').count() == route.split('/').count()
        && path.split('/').zip(route.split('/')).all(is_match)
        && !is_shadowed
}

/// Loads pages as the first user who may open them, and records their times.
struct PageTimer<'a> {
    server: &'a Running,
    /// API tokens of users with different roles.
    tokens: Vec<String>,
    /// For the pages that need a session.
    session: Browser,
    rounds: usize,
    /// The links on the pages so far.
    links: BTreeSet<String>,
    /// Each page's median time, first time, size and URL.
    results: Vec<(Duration, Duration, usize, String)>,
}

impl PageTimer<'_> {
    async fn load(&self, url: &str, token: Option<&String>) -> (u16, String, Duration) {
        let started = Instant::now();
        let (status, page) = if let Some(token) = token {
            let page = self.server.raw(url, Some(token)).await;
            (page.status, page.text())
        } else {
            let page = self.session.send("GET", url, &[], &Value::Null).await;
            (page.status, page.body.as_str().unwrap_or_default().to_owned())
        };
        (status, page, started.elapsed())
    }

    async fn measure(&mut self, url: &str) {
        let mut statuses = Vec::new();
        for token in self.tokens.iter().map(Some).chain([None]) {
            let (status, page, first) = self.load(url, token).await;
            if status != 200 {
                statuses.push(status);
                continue;
            }
            let mut times = vec![first];
            for _ in 1..self.rounds {
                times.push(self.load(url, token).await.2);
            }
            times.sort_unstable();
            // The API reference documents every operation, and a statement has 500 postings.
            let is_long = url == "/reference" || url.ends_with("/statement");
            assert!(page.len() < 100_000 || is_long, "{url} has {} bytes", page.len());
            let links = page.split("href=\"").filter_map(|rest| Some(rest.split_once('"')?.0));
            self.links.extend(links.map(|link| link.replace("&amp;", "&")));
            self.results.push((times[times.len() / 2], first, page.len(), url.to_owned()));
            return;
        }
        panic!("no user can open {url}: {statuses:?}");
    }

    /// Measures the console's remaining routes. For one with a parameter, it follows a link.
    async fn measure_other_routes(&mut self) {
        let mut routes: Vec<_> = strongroom_console::paths().collect();
        routes.sort_by_key(|route| route.contains('{'));
        for route in routes {
            if self.results.iter().any(|(.., url)| is_served_by(url, route)) {
                continue;
            }
            let link = self.links.iter().find(|link| is_served_by(link, route)).cloned();
            let url = if route.contains('{') { link } else { Some(route.to_owned()) };
            let url = url.unwrap_or_else(|| panic!("no page links to {route}: add it to `paths`"));
            self.measure(&url).await;
        }
    }

    /// Formats the results, with the slowest page last.
    fn into_table(mut self) -> String {
        self.results.sort();
        let mut lines = vec![format!("{:>9} {:>9} {:>7}  page", "median", "first", "bytes")];
        for (median, first, bytes, url) in &self.results {
            lines.push(format!("{median:>9.1?} {first:>9.1?} {bytes:>7}  {url}"));
        }
        let slow = self.results.iter().filter(|(median, ..)| *median >= PAGE_BUDGET).count();
        lines.push(format!("{slow} of {} pages took {PAGE_BUDGET:?} or more", self.results.len()));
        lines.join("\n")
    }
}

/// Opens every page of the console. `BENCH_WITHDRAWALS=1000000 cargo test --release -p
/// strongroom-server --test api pages::pages_stay_small -- --ignored --nocapture` prints how long each takes
/// with a million withdrawals.
#[tokio::test]
#[ignore = "exhaustive"]
async fn pages_stay_small_however_many_withdrawals_there_are() {
    let benchmark = std::env::var("BENCH_WITHDRAWALS").ok().map(|count| count.parse().unwrap());
    let copies = benchmark.unwrap_or(1_000);
    let home = ServerHome::new();
    let server = home.serve().await;
    let body = payment(home.account, home.wallet, 5000, &home.allowed);
    let response = server.post(&home.token("ian"), "/transactions", "asked", &body).await;
    let path = format!("/transactions/{}", response.text("id"));
    let transfer = server.get(&home.token("eve"), &path).await.body;
    server.stop().await;
    let mut tokens = Vec::from(["eve", "cyd", "kim"].map(|name| home.token(name)));
    tokens.push(home.token_as(Role::SecurityOfficer));
    let invitation = home.invite("ada");
    // The projections must have every entry before rows with later positions are added.
    let server = home.serve().await;
    server.get(&home.token("eve"), "/balances").await;
    server.stop().await;
    let started = Instant::now();
    add_withdrawals(&home.path("data/read.db"), copies);
    println!("Added {copies} withdrawals in {:.1?}", started.elapsed());

    let controls = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/controls");
    let config = format!(
        "[sign_in]\norigin = \"http://localhost:3008\"\n[controls]\ndirectory = {controls:?}\n\
         [webhooks]\nallowed_origins = [\"https://erp.example\"]\n"
    );
    let server = home.serve_with(&config).await;
    let endpoint = json!({ "url": "https://erp.example/hooks", "events": ["approval.updated"] });
    let endpoint = server.post(&tokens[1], "/webhook-endpoints", "hooks", &endpoint).await;
    let mut session = Browser::new(&server);
    let reply = session.by_invitation(&invitation).await;
    session.adopt_session(reply);
    // The background evaluation of the controls would distort the times. Last month's comes last.
    let evaluated = async {
        let report = async || server.raw("/reports?period=last_month", Some(&tokens[0])).await;
        while !report().await.text().contains("controls had exceptions") {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(10), evaluated).await.unwrap();
    let rounds = if benchmark.is_some() { 5 } else { 1 };
    let (links, results) = Default::default();
    let mut timer = PageTimer { server: &server, tokens, session, rounds, links, results };
    for path in paths(&transfer) {
        timer.measure(&path).await;
    }
    timer.measure(&format!("/developers/webhooks/{}", endpoint.text("id"))).await;
    timer.measure_other_routes().await;
    println!("{}", timer.into_table());
    server.stop().await;
}

#[tokio::test]
async fn a_frozen_client_is_marked_in_the_list_and_on_its_page() {
    let home = ServerHome::new();
    let officer = home.token_as(Role::SecurityOfficer);
    let server = home.serve().await;
    let eve = home.token("eve");
    let account = server.get(&eve, &format!("/accounts/{}", home.account)).await;
    let client = account.body["client_id"].as_str().unwrap();
    let read = async |path: &str| server.raw(path, Some(&eve)).await.text();
    assert!(!read("/clients").await.contains(">Frozen<"));
    // The console has the API's name for the client's status, whether or not it restricts them.
    assert_eq!(server.get(&eve, &format!("/clients/{client}")).await.body["state"], "pending");
    for path in ["/clients", &format!("/clients/{client}")] {
        assert!(read(path).await.contains(">Pending<"), "{path}");
    }
    let freeze = json!({ "scope": { "client": client }, "reason": "A <b>theft</b>" });
    let frozen = server.post(&officer, "/freezes", "freeze", &freeze).await;
    assert_eq!(frozen.status, 201, "{frozen:?}");
    assert!(read("/clients").await.contains(">Frozen<"));
    let page = read(&format!("/clients/{client}")).await;
    assert!(page.contains("of this client are frozen"), "{page}");
    assert!(page.contains("A &lt;b&gt;theft&lt;/b&gt;"), "{page}");
    server.stop().await;
}

/// While the projections lag behind the log, the security page still shows what stops withdrawals.
#[tokio::test]
async fn a_page_says_that_the_newest_entries_are_missing() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let read = async || server.raw("/security", Some(&home.token("eve"))).await.text();
    let notice = "The newest log entries aren’t shown yet";
    assert!(!read().await.contains(notice));
    // No other connection can write to the projections meanwhile, so they fall behind the log.
    let projections = rusqlite::Connection::open(home.path("data/read.db")).unwrap();
    projections.execute_batch("BEGIN IMMEDIATE").unwrap();
    let label =
        json!({ "labeled": format!("account-{}", home.account), "label": "Aurora Capital" });
    server.post(&home.token("ian"), "/labels", "label", &label).await;
    let page = read().await;
    let custody = server.raw("/withdrawals", Some(&home.token("eve"))).await;
    projections.execute_batch("ROLLBACK").unwrap();
    assert_eq!(custody.status, 503);
    let custody = custody.text();
    let progress = "log entries (";
    assert!(custody.contains(progress) && page.contains(progress), "{custody}");
    assert!(page.contains(notice) && page.contains("All withdrawals are stopped."), "{page}");
    server.stop().await;
}

/// Also checks that the query is HTML-escaped.
#[tokio::test]
async fn a_search_finds_whatever_has_an_id() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let search = async |text: &str| {
        let page = server.raw(&format!("/search?text={text}"), Some(&home.token("ian"))).await;
        page.text()
    };
    let page = search(&home.wallet.to_string()).await;
    assert!(page.contains(&format!("href=\"/wallets/{}\"", home.wallet)), "{page}");
    let page = search("%22%3E%3Cscript%3E").await;
    assert!(
        page.contains("Nothing has this") && page.contains("&quot;&gt;&lt;script&gt;"),
        "{page}"
    );
    server.stop().await;
}

#[tokio::test]
async fn an_administrator_begins_at_the_page_about_security() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let page = server.raw("/", Some(&home.token("kim"))).await;
    assert_eq!(page.status, 200);
    let page = page.text();
    assert!(page.contains("All withdrawals are stopped."), "{page}");
    server.stop().await;
}

/// Returns the proposal of this kind that a form without fields submits.
pub(crate) fn proposal(page: &str, kind: &str) -> Value {
    let (_, form) = page.split_once(&format!("data-kind=\"{kind}\" data-question=\"")).unwrap();
    let (question, _) = form.split_once('"').unwrap();
    let question: Value = serde_json::from_str(&question.replace("&quot;", "\"")).unwrap();
    json!({ "subject": { kind: question } })
}

#[tokio::test]
async fn an_officer_proposes_what_the_compliance_server_links_to() {
    let home = ServerHome::new();
    let board = json!([{ "approvals": 2, "group": "board" }]);
    let quorums = json!({ "change_quorums": {
        "policy": board, "users": board, "keys": board, "release": board, "compliance": board,
        "policy_delay_s": 0,
    }});
    home.approve_user_changes(vec![serde_json::from_value(quorums).unwrap()]);
    let officer = home.token_as(Role::Compliance);
    let server = home.serve().await;
    let read = async |path: &str| server.raw(path, Some(&officer)).await.text();
    let record = "07".repeat(32);
    let about = format!("client={OTHER}&record={record}&class=basic&date=2027-12-31");
    let page = read(&format!("/compliance/client-statuses/new?{about}")).await;
    let request = proposal(&page, "set_client_status");
    let refused = server.post(&officer, "/approvals", "status", &request).await;
    // The policy has no classes of clients.
    refused.is_problem(422, "refused/client_status");
    server.stop().await;
}

#[tokio::test]
async fn a_new_wallet_on_a_preview_network_comes_with_a_warning() {
    let home = ServerHome::new();
    home.with_bus(async |bus| {
        bus.change_policy(|policy| {
            policy.confirmations.insert(Network::TRON_NILE, 32);
        })
        .await;
    });
    let server = home.serve_with(&unreachable_nodes(&["litecoin-regtest", "tron-nile"])).await;
    let ian = home.token("ian");
    let read = async |path: &str| server.raw(path, Some(&ian)).await.text();
    let choices = read("/wallets/new").await;
    assert_eq!(choices.matches("(preview)").count(), 1, "{choices}");
    let warning = Network::TRON_NILE.preview_warning().unwrap();
    assert!(read("/wallets/new?network=tron-nile").await.contains(&warning));
    assert!(!read("/wallets/new?network=litecoin-regtest").await.contains("is a preview"));
    server.stop().await;
}

#[tokio::test]
async fn pages_claim_no_coverage_that_the_chain_has_not_confirmed() {
    let home = ServerHome::new();
    let assert_all_pages_show = async |expected: &str| {
        let server = home.serve().await;
        for path in ["/", "/compliance"] {
            let page = server.raw(path, Some(&home.token("eve"))).await.text();
            assert!(page.contains(expected) && !page.contains("are covered"), "{page}");
        }
        server.stop().await;
    };
    assert_all_pages_show("not verified on chain").await;

    let kind = DiscrepancyKind::Balance {
        wallet: home.wallet,
        asset: Network::LITECOIN_REGTEST.native_asset(),
        ledger: Amount::new(100_000_000),
        chain: Amount::new(25_000_000),
        largest: Vec::new(),
        block: BlockRef { height: 110, hash: "ef".repeat(32).into() },
    };
    let discrepancy = DiscrepancyId(uuid::Uuid::now_v7());
    let command =
        Command::FindDiscrepancy(DiscrepancyFound { discrepancy, kind, owner: user("eve") });
    home.with_bus(async move |bus| {
        bus.run(command).await;
    });
    assert_all_pages_show("Shortfall: wallets hold 0.75").await;
}

#[tokio::test]
async fn pages_mark_a_test_deployment_until_the_policy_admits_a_mainnet() {
    let home = ServerHome::new();
    let assert_banners = async |expected: usize| {
        let server = home.serve().await;
        for path in ["/reports", "/sign-in", "/enroll", "/proof-of-reserves", "/wallets/a/b"] {
            let page = server.raw(path, Some(&home.token("eve"))).await.text();
            assert_eq!(page.matches("<aside class=\"test-banner\"").count(), expected, "{path}");
        }
        server.stop().await;
    };
    assert_banners(1).await;
    home.approve_user_changes(mainnet::prerequisites(SystemTime::now().into()).into());
    home.with_bus(async |bus| {
        bus.change_policy(|policy| {
            policy.confirmations.insert(Network::BITCOIN, 6);
            mainnet::comply_policy(policy);
        })
        .await;
    });
    assert_banners(0).await;
}

#[tokio::test]
async fn a_viewer_with_an_api_token_can_follow_every_link_on_the_dashboards() {
    let home = ServerHome::new();
    let viewer = home.token_as(Role::Viewer);
    let server = home.serve().await;
    let mut links = BTreeSet::new();
    for path in ["/", "/security", "/reports", "/compliance", "/wallets/a/b"] {
        let page = server.raw(path, Some(&viewer)).await.text();
        assert!(page.contains(">Sign in</a>") && !page.contains("Sign out"), "{page}");
        let targets = page.split("href=\"/").skip(1).map(|rest| rest.split_once('"').unwrap().0);
        links.extend(targets.map(|target| format!("/{}", target.replace("&amp;", "&"))));
    }
    for link in links {
        assert_eq!(server.raw(&link, Some(&viewer)).await.status, 200, "{link}");
    }
    server.stop().await;
}
