//! Checks pages with axe-core, by WCAG 2.2 AA and its authors' own rules.

use super::Browser;

/// Where `scripts/install` puts it.
const AXE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../.tools/node_modules/axe-core/axe.min.js");

/// Returns each fault with the first elements that have it.
const CHECK: &str = "
    const runOnly = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'];
    return axe.run({ runOnly, resultTypes: ['violations'] }).then(({ violations }) =>
        violations.map(({ help, nodes }) => `${help} (${nodes.length} times): ${nodes.slice(0, 3).map((node) => node.html).join(' ')}`));";

impl Browser {
    /// Panics with everything that axe-core finds.
    pub fn assert_accessible(&self) {
        let faults = self.accessibility_faults();
        assert!(faults.is_empty(), "at {}: {faults:#?}", self.url());
    }

    /// Returns everything that axe-core finds.
    pub fn accessibility_faults(&self) -> Vec<String> {
        let axe = std::fs::read_to_string(AXE);
        let axe = axe.unwrap_or_else(|error| panic!("{AXE}: {error}: run scripts/install"));
        let faults = self.look(&format!("{axe}\n{CHECK}"));
        serde_json::from_value(faults).expect("texts")
    }
}
