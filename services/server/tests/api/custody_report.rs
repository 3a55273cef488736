//! The custody report's periods, its CSV export and its consistency check.

use std::time::Duration;

use strongroom_domain::Date;
use strongroom_service::clock;

use crate::home::ServerHome;

/// Returns the path of a report that includes the account's deposit, even just after midnight.
fn recent_report() -> String {
    format!("/reports?from={}", Date::from_timestamp(clock::now()).minus(1))
}

#[tokio::test]
async fn the_export_is_exact_and_has_no_formulas_or_guessed_values() {
    let home = ServerHome::new();
    let server = home.serve_with("institution = '=HYPERLINK(\"x\") <b>'\n").await;
    let eve = home.token("eve");
    let page = server.raw(&recent_report(), Some(&eve)).await.text();
    assert!(page.contains("&lt;b&gt;") && page.contains("no price source"), "{page}");

    let file = server.raw(&format!("{}&format=csv", recent_report()), Some(&eve)).await;
    assert_eq!(file.kind, "text/csv; charset=utf-8");
    let file = file.text();
    assert!(file.lines().skip(1).all(|record| record.starts_with("\"'=HYPERLINK")), "{file}");
    assert!(!file.contains("pool") && !page.to_lowercase().contains("pool"), "{file}{page}");
    for line in [
        "opening_balance,0.00000000,0",
        "deposits,1.00000000,100000000",
        "closing_balance,1.00000000,100000000",
    ] {
        assert!(file.contains(&format!(",client,litecoin-regtest/ltc,{line},,\r\n")), "{file}");
    }
    assert!(file.contains(",,litecoin-regtest/ltc,wallet_balance,1.00000000,"), "{file}");
    for invalid in ["from=2026-02-01&to=2026-01-01", "from=2001-01-01", "from=9999-01-01"] {
        assert_eq!(server.raw(&format!("/reports?{invalid}"), Some(&eve)).await.status, 400);
    }
    server.stop().await;
}

#[tokio::test]
async fn a_report_that_does_not_add_up_has_a_warning() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let read = async || server.raw(&recent_report(), Some(&home.token("eve"))).await.text();
    assert!(read().await.contains("Opening plus flows equals closing"));
    let projections = rusqlite::Connection::open(home.path("data/read.db")).unwrap();
    projections.execute_batch("UPDATE daily_flows SET deposits = NULL").unwrap();
    let page = read().await;
    assert!(page.contains("Doesn’t reconcile") && page.contains("Unexplained"), "{page}");
    server.stop().await;
}

#[tokio::test]
async fn last_quarter_has_no_exceptions_from_later_entries() {
    let home = ServerHome::new();
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/controls");
    let server = home.serve_with(&format!("[controls]\ndirectory = {directory:?}\n")).await;
    let evaluated = async |path: &str| loop {
        let page = server.raw(path, Some(&home.token("eve"))).await.text();
        if page.contains("controls had exceptions") {
            return page;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    let both =
        async { (evaluated("/reports?period=last_quarter").await, evaluated("/reports").await) };
    let (past, current) = tokio::time::timeout(Duration::from_mins(1), both).await.unwrap();
    // The keys have no backups, but they were created in this quarter.
    assert!(past.contains("No exceptions.") && !current.contains("No exceptions."), "{past}");
    server.stop().await;
}
