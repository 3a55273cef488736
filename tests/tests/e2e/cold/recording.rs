//! Checks `tests/tests/e2e/cold/offline-session.txt`, the transcript of an offline signing session
//! for first-time custodians.

use strongroom_testkit::golden::Golden;

const FILE: &str = "tests/tests/e2e/cold/offline-session.txt";

const HEADER: &str = "A signing session with an offline signer, as tests/tests/e2e/cold recorded it. That test fails if the programs\n\
                      say something else. `make regenerate` records it again.\n\n";

/// Compares an offline session with the recorded one.
pub(super) fn check(offline_session: &str) {
    let text = format!("{HEADER}{offline_session}");
    Golden::new(FILE).check_normalized(&text, wording);
}

/// Strips IDs, amounts, times, check words and QR codes, because they differ on every run.
fn wording(text: &str) -> String {
    let lines = text.lines().filter(|line| !line.contains('█'));
    let has_digit = |word: &&str| word.contains(|letter: char| letter.is_ascii_digit());
    let of_line = |line: &str| {
        let before = line.split("Check words:").next().unwrap_or_default();
        let words = before.split_whitespace().filter(|word| !has_digit(word));
        words.collect::<Vec<_>>().join(" ")
    };
    lines.map(of_line).collect::<Vec<_>>().join("\n")
}
