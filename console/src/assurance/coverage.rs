//! The sentence that states whether client assets are covered. It claims coverage only if the log
//! shows enough funds for all clients, and a recent on-chain reconciliation has confirmed the log.

use askama::Template;

use crate::{
    escape::{Markup, markup},
    format::{amount_text, duration, network_name, seconds_between},
    frame::PageContext,
    overview::{AssetTotals, uncovered},
};

#[derive(Template)]
#[template(path = "coverage.html")]
struct CoverageSentence {
    /// The amounts missing on chain. Empty if there are none.
    shortfalls: String,
    /// The assets of which even the log shows less than clients are owed.
    uncovered: String,
    is_balanced: bool,
    is_empty: bool,
    /// The networks without a recent, conclusive comparison.
    unverified: String,
    /// The age of the oldest comparison. `None` if a network has none.
    age: Option<String>,
}

/// Renders the sentence for the log's current totals.
pub(crate) fn coverage_sentence(context: &PageContext, totals: &[AssetTotals]) -> Markup {
    let coverage = context.application.coverage();
    let shortfalls = coverage.shortfalls.iter();
    let shortfalls: Vec<_> =
        shortfalls.map(|(asset, missing)| amount_text(&context.tokens, *missing, *asset)).collect();
    let unverified: Vec<_> = coverage.unverified.into_iter().map(network_name).collect();
    markup(&CoverageSentence {
        shortfalls: shortfalls.join(", "),
        uncovered: uncovered(totals),
        is_balanced: totals.iter().all(|total| total.is_balanced),
        is_empty: totals.is_empty(),
        unverified: unverified.join(", "),
        age: coverage.compared_at.map(|at| duration(seconds_between(at, context.now))),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coverage_is_claimed_only_with_the_age_of_a_comparison() {
        let render = |age: Option<&str>, unverified: &str| {
            let sentence = CoverageSentence {
                shortfalls: String::new(),
                uncovered: String::new(),
                is_balanced: true,
                is_empty: false,
                unverified: unverified.to_owned(),
                age: age.map(str::to_owned),
            };
            markup(&sentence).0
        };
        let recent = render(Some("12 min"), "");
        assert!(recent.contains("are covered") && recent.contains("12 min ago"), "{recent}");
        for page in [render(None, ""), render(Some("3 h"), "Bitcoin")] {
            assert!(page.contains("not verified") && !page.contains("are covered"), "{page}");
        }
    }
}
