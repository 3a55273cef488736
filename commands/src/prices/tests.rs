//! Tests the parsing of price files.

use super::*;

const LINE: &str = "{\"asset\":\"litecoin-regtest/ltc\",\"currency\":\"usd\",\"minor_units\":\"9100\",\
                    \"at\":\"2026-11-22T12:00:00.000000Z\",\"signature\":\"00\"}";

#[test]
fn a_file_holds_a_price_on_each_line() {
    let read = quotes(&format!("# a comment\n{LINE}\n\n{LINE}\n")).unwrap();
    assert_eq!(read.len(), 2);
    assert_eq!(read[0].minor_units.units(), 9_100);
}

#[test]
fn an_error_names_the_incomplete_line() {
    let error = quotes(&format!("{LINE}\n{}", &LINE[..40])).unwrap_err();
    assert_eq!(error.line, 2);
    assert!(quotes("{\"asset\":1}").is_err());
}

#[tokio::test]
async fn an_error_names_the_missing_file() {
    let error = QuoteFile::new("/nowhere/prices".into()).quotes().await.unwrap_err();
    assert!(
        matches!(&error, QuoteFileError::Read { path, .. } if path.ends_with("nowhere/prices")),
        "{error}"
    );
}
