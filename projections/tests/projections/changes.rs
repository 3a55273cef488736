//! The change feed through which another database follows the projections.

use crate::questions::request;
use std::collections::BTreeMap;
use strongroom_projections::{Changes, PROJECTIONS, Row, RowChange};

#[tokio::test]
async fn the_last_change_of_each_row_is_what_the_projection_says() {
    // A log with four transfers, and the read model that was built from it.
    let (ledger, projections, _directory) = request().await;
    let changes = Changes::new().unwrap();
    let mut copy: BTreeMap<&str, BTreeMap<u64, Row>> = BTreeMap::new();
    for recorded in ledger.history {
        for change in changes.apply(recorded, ledger.actor.to_owned()).unwrap() {
            let RowChange { projection, row, content } = change;
            let rows = copy.entry(projection).or_default();
            match content {
                Some(content) => drop(rows.insert(row, content)),
                None => assert!(rows.remove(&row).is_some(), "{projection} {row}"),
            }
        }
    }
    for projection in PROJECTIONS {
        let stored = || projection.columns.iter().filter(|column| column.is_stored());
        let mut rows = copy.remove(projection.name).unwrap_or_default().into_values();
        let same = projections.view(|view| {
            view.each(projection, |row| {
                let copied = rows.next().unwrap_or_default();
                assert_eq!(copied.position(), row.position(), "{}", projection.name);
                for column in stored() {
                    assert_eq!(
                        copied.get(column.name),
                        row.get(column.name),
                        "{}",
                        projection.name
                    );
                }
                Ok(())
            })
        });
        same.unwrap();
        assert_eq!(rows.next(), None, "{} has no such row", projection.name);
    }
}
