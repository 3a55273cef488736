//! Screens pairs of names for `scripts/bench-names`.
//!
//! Each line of stdin has a listed name and a name to screen, separated by a tab.
//! For each, it prints `1` if compliance officers would have to review the name, or else `0`.

use std::io::{self, BufRead as _, Write as _};
use strongroom_sanctions::Name;

/// The `names_at` of the documented policy.
const NAMES_AT: u8 = 88;

fn main() -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    for line in io::stdin().lock().lines() {
        let line = line?;
        let (listed, screened) = line.split_once('\t').ok_or(io::ErrorKind::InvalidData)?;
        let [listed, screened] = [listed, screened].map(Name::new);
        let needs_review = !screened.is_comparable() || listed.is_like(&screened, NAMES_AT);
        writeln!(stdout, "{}", u8::from(needs_review))?;
    }
    Ok(())
}
