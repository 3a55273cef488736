//! Architecture tests: which crate may depend on which, and the conventions for source files. They
//! read the files and `cargo metadata`.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use strongroom_domain::Network;

/// The top-level directories, from the highest layer to the lowest. A crate may depend only on
/// crates in its own directory or a later one.
const LAYERS: &[&str] = &[
    "tests",
    "sdk",
    "sandbox",
    "packaging",
    "services",
    "console",
    "api",
    "cli",
    "commands",
    "signer",
    "replay",
    "common",
    "projections",
    "chains",
    "domain",
    "eventlog",
    "testkit",
];

/// The only crates of ours that a signer links.
const SIGNER_CRATES: &[&str] = &[
    "chains",
    "domain",
    "eventlog",
    "keystore",
    "kms",
    "primitives",
    "secrets",
    "shards",
    "signer",
    "transport",
    "vault",
];

/// For each crate, the crates that it must never link, even transitively.
const NEVER_LINKS: &[(&str, &[&str])] = &[
    ("domain", &["tokio", "rand", "reqwest", "rusqlite"]),
    ("eventlog", &["tokio", "rand", "reqwest", "rusqlite"]),
    ("chains", &["tokio", "reqwest", "rusqlite"]),
    (
        "signer",
        &[
            "rusqlite",
            "sqlx",
            "axum",
            "tonic",
            "bulletproofs",
            "tokio",
            "reqwest",
            "url",
            "regex-automata",
            "strongroom-recover",
        ],
    ),
    ("recover", &["strongroom-signer", "tokio", "reqwest", "hyper", "ureq", "rustls"]),
    ("secrets", CONNECTS),
    ("transport", CONNECTS),
    ("commands", &["axum", "cryptoki", "kurrentdb"]),
    (
        "cli",
        &["strongroom-api", "strongroom-commands", "strongroom-signer", "strongroom-store", "axum"],
    ),
    ("observer", &["strongroom-api", "strongroom-commands", "strongroom-signer", "axum"]),
    ("server", &["strongroom-signer"]),
    ("compliance", &["strongroom-signer"]),
    (
        "lightning-gate",
        &["strongroom-api", "strongroom-commands", "strongroom-signer", "strongroom-store"],
    ),
    (
        "replay",
        &[
            "strongroom-commands",
            "strongroom-rpc",
            "strongroom-signer",
            "axum",
            "async-graphql",
            "kurrentdb",
        ],
    ),
    (
        "mirror",
        &["strongroom-keystore", "strongroom-server", "strongroom-signer", "cryptoki", "kurrentdb"],
    ),
];

/// The number of packages that a signer may link besides [`SIGNER_CRATES`], because its reviewers
/// must read them all. Raising this limit takes a decision record.
const MAX_SIGNER_PACKAGES: usize = 250;

/// Libraries that open network connections.
const CONNECTS: &[&str] = &["tokio", "reqwest", "hyper", "ureq"];

/// The only crates in a signer that may open connections: to the Vault server and the AWS KMS in
/// `signer.toml` (decision 0033).
const CLIENTS: [&str; 2] = ["strongroom-kms", "strongroom-vault"];

/// The layers of `domain/src`. Each may use only the layers after it, and `domain/primitives`.
const DOMAIN_LAYERS: &[&str] = &["verification", "rules", "state", "aggregates"];

/// The modules of `api/src`. Each may use only the modules after it.
const API_MODULES: &[&str] = &[
    "connections",
    "graphql",
    "rest",
    "projections",
    LOWEST_WITH_HTTP,
    "application",
    "components",
    "config",
    "authorization",
    "op",
    "concurrency",
    "caller",
    "failure",
    "mail",
    "controls",
    "webhooks",
    "names",
    "access",
    "scan_cursors",
    "reasons",
];

/// The last of `API_MODULES` that may use `axum`.
const LOWEST_WITH_HTTP: &str = "sign_in";

/// Product code that may name a chain family or a network (decision 0040), with the reason.
const NAMES_CHAINS: &[(&str, &[&str])] = &[
    (
        "the families, their lists, and the table of networks",
        &[
            "chains/src/bitcoin/",
            "chains/src/ethereum/",
            "chains/src/solana/",
            "chains/src/tron/",
            "chains/src/cardano/",
            "chains/src/starknet/",
            "chains/src/lightning/",
            "chains/src/family.rs",
            "chains/src/lib.rs",
            "chains/src/payee.rs",
            "chains/rpc/src/bitcoin_core/",
            "chains/rpc/src/ethereum/",
            "chains/rpc/src/solana/",
            "chains/rpc/src/tron/",
            "chains/rpc/src/cardano/",
            "chains/rpc/src/starknet/",
            "chains/rpc/src/lightning/",
            "chains/rpc/src/lib.rs",
            "domain/primitives/src/network.rs",
        ],
    ),
    ("an example in an error message", &["replay/src/expected_balance.rs"]),
    (
        "the institution's own Lightning node",
        &[
            "services/lightning-gate/src/",
            "api/src/components/mod.rs",
            "api/src/components/watchdog.rs",
            "projections/api-types/src/responses/components.rs",
            "cli/src/arguments.rs",
            "cli/src/transfers/lightning.rs",
            "cli/src/transfers/mod.rs",
        ],
    ),
    (
        "Safe wallets, which only EVM networks have (decision 0091)",
        &[
            "api/src/application/keys/safe.rs",
            "chains/rpc/src/port.rs",
            "chains/src/multisig.rs",
            "commands/src/safes.rs",
            "commands/src/transfer/safe.rs",
            "signer/src/handlers/offline_session.rs",
        ],
    ),
    (
        "multisig wallets of Bitcoin's family",
        &[
            "api/src/application/keys/mod.rs",
            "chains/src/key_address.rs",
            "chains/src/proof_of_possession/",
            "cli/src/keys/cosigners.rs",
            "commands/src/proof/cosigners.rs",
            "commands/src/transfer/cosigners.rs",
            "signer/src/console/",
            "signer/src/cosigner.rs",
            "signer/src/offline/",
            "signer/src/handlers/multisig.rs",
        ],
    ),
    ("what each family's wallets import, and its sweeps", &["signer/recover/src/"]),
    ("what other software has below a seed (BIP 32 to 86)", &["chains/src/hd/"]),
    (
        "the wording of messages, which has no logic",
        &["commands/src/reasons/", "domain/primitives/src/reasons/"],
    ),
    ("what each cryptographic library is for", &["projections/src/evidence/modules.rs"]),
];

const FORBIDDEN_NAMES: &[&str] = &["utils", "util", "helpers", "helper", "misc", "types", "common"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().canonicalize().unwrap()
}

/// The output of `cargo metadata` for this platform only, so that other platforms' packages needn't be
/// downloaded. Packages of features that the tests are built without may still have to be.
static METADATA: LazyLock<serde_json::Value> = LazyLock::new(|| {
    let version = Command::new(env!("CARGO")).arg("-vV").output().unwrap();
    let version = String::from_utf8(version.stdout).unwrap();
    let platform = version.lines().find_map(|line| line.strip_prefix("host: ")).unwrap();
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--locked", "--all-features"])
        .args(["--filter-platform", platform])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
});

/// Package names with the names of their normal (not dev) dependencies.
fn normal_edges() -> BTreeMap<String, BTreeSet<String>> {
    let names: BTreeMap<&str, &str> = METADATA["packages"]
        .as_array()
        .unwrap()
        .iter()
        .map(|package| (package["id"].as_str().unwrap(), package["name"].as_str().unwrap()))
        .collect();
    let mut edges: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for node in METADATA["resolve"]["nodes"].as_array().unwrap() {
        let from = names[node["id"].as_str().unwrap()];
        for dependency in node["deps"].as_array().unwrap() {
            let kinds = dependency["dep_kinds"].as_array().unwrap();
            if kinds.iter().any(|kind| kind["kind"].is_null()) {
                let to = names[dependency["pkg"].as_str().unwrap()];
                edges.entry(from.to_owned()).or_default().insert(to.to_owned());
            }
        }
    }
    edges
}

fn links(edges: &BTreeMap<String, BTreeSet<String>>, from: &str) -> BTreeSet<String> {
    let mut seen = BTreeSet::new();
    let mut next = vec![from.to_owned()];
    while let Some(name) = next.pop() {
        for to in edges.get(&name).into_iter().flatten() {
            if seen.insert(to.clone()) {
                next.push(to.clone());
            }
        }
    }
    seen
}

/// Returns the name and version of each package in a signer that is built alone, as for a release.
/// `cargo metadata` would add the features that other binaries enable in the same libraries.
fn signer_packages(options: &[&str]) -> BTreeSet<(String, String)> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "-p", "strongroom-signer", "-e", "normal", "--prefix", "none"])
        .args(options)
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let package = |line: &str| {
        let words: Vec<_> = line.split(' ').collect();
        (words[0].to_owned(), words[1].to_owned())
    };
    String::from_utf8(output.stdout).unwrap().lines().map(package).collect()
}

#[test]
fn a_signer_links_few_packages() {
    let packages = signer_packages(&[]);
    let count = packages.len() - SIGNER_CRATES.len();
    assert!(count <= MAX_SIGNER_PACKAGES, "{count} packages are more than MAX_SIGNER_PACKAGES");
    let ours: Vec<_> =
        packages.iter().filter_map(|(name, _)| name.strip_prefix("strongroom-")).collect();
    assert_eq!(ours, SIGNER_CRATES);
}

#[test]
fn a_signer_without_a_feature_lacks_its_library() {
    let with_features = signer_packages(&[]);
    let without_features = signer_packages(&["--no-default-features"]);
    for library in ["dkls23-core", "starknet-types-core", "strongroom-kms"] {
        assert!(with_features.iter().any(|(package, _)| package == library), "{library}");
        assert!(without_features.iter().all(|(package, _)| package != library), "{library}");
    }
}

/// The index in [`LAYERS`] of the top-level directory that contains this path.
fn layer(path: impl AsRef<Path>) -> usize {
    let path = shown(path.as_ref());
    let directory = path.split('/').next().unwrap();
    let index = LAYERS.iter().position(|layer| *layer == directory);
    index.unwrap_or_else(|| panic!("{path} is in no layer: move it, or add {directory} to LAYERS"))
}

/// Also checks dev-dependencies and optional ones.
#[test]
fn dependencies_between_directories_point_downward() {
    let mut upward = Vec::new();
    let packages = METADATA["packages"].as_array().unwrap();
    for package in packages.iter().filter(|package| package["source"].is_null()) {
        let own_layer = layer(package["manifest_path"].as_str().unwrap());
        for dependency in package["dependencies"].as_array().unwrap() {
            if dependency["path"].as_str().is_some_and(|path| layer(path) < own_layer) {
                upward.push(format!("{} -> {}", package["name"], dependency["name"]));
            }
        }
    }
    assert!(upward.is_empty(), "these dependencies point upward in LAYERS: {upward:#?}");
}

/// Including a file with `#[path]` is a dependency that Cargo doesn't see.
#[test]
fn included_files_point_downward() {
    let mut upward = Vec::new();
    for file in rust_files() {
        let text = std::fs::read_to_string(&file).unwrap();
        let includes = text
            .lines()
            .filter_map(|line| line.trim().strip_prefix("#[path = \"")?.strip_suffix("\"]"));
        for include in includes {
            let target = file.with_file_name(include).canonicalize().unwrap();
            if layer(&target) < layer(&file) {
                upward.push(format!("{} -> {}", shown(&file), shown(&target)));
            }
        }
    }
    assert!(upward.is_empty(), "these includes point upward in LAYERS: {upward:#?}");
}

/// Testkits have keys that anyone can derive. The sandbox is exempt, because it runs only local
/// testnets.
#[test]
fn no_product_crate_links_a_testkit() {
    let edges = normal_edges();
    let packages = METADATA["packages"].as_array().unwrap();
    for package in packages.iter().filter(|package| package["source"].is_null()) {
        let name = package["name"].as_str().unwrap();
        let directory = LAYERS[layer(package["manifest_path"].as_str().unwrap())];
        if !name.ends_with("-testkit") && !["tests", "sandbox"].contains(&directory) {
            let testkit = links(&edges, name).into_iter().find(|other| other.ends_with("-testkit"));
            assert_eq!(testkit, None, "{name} links a testkit: make it a dev-dependency");
        }
    }
}

#[test]
fn no_crate_links_a_forbidden_one() {
    let edges = normal_edges();
    let mut wrong = Vec::new();
    for (name, never) in NEVER_LINKS {
        let linked = if *name == "signer" {
            signer_packages(&[]).into_iter().map(|(package, _)| package).collect()
        } else {
            links(&edges, &format!("strongroom-{name}"))
        };
        assert!(!linked.is_empty(), "there is no crate strongroom-{name}");
        let forbidden = never.iter().filter(|library| linked.contains(**library));
        wrong.extend(forbidden.map(|library| (name, library)));
    }
    assert!(wrong.is_empty(), "linked although the design forbids it: {wrong:?}");
}

/// `signer/clippy.toml` bans the calls that open a connection without such a library.
#[test]
fn a_signer_connects_to_its_key_stores_and_to_nothing_else() {
    let mut edges = normal_edges();
    edges.retain(|name, _| !CLIENTS.contains(&name.as_str()));
    let linked = links(&edges, "strongroom-signer");
    let connecting: Vec<_> = CONNECTS.iter().filter(|library| linked.contains(**library)).collect();
    assert!(
        connecting.is_empty(),
        "a signer links {connecting:?} otherwise than through {CLIENTS:?}"
    );
}

fn rust_files() -> Vec<PathBuf> {
    let output =
        Command::new("git").args(["ls-files", "*.rs"]).current_dir(root()).output().unwrap();
    let listed = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success() && !listed.is_empty(), "these tests need a git checkout");
    listed.lines().map(|line| root().join(line)).filter(|path| path.exists()).collect()
}

fn shown(path: &Path) -> String {
    path.strip_prefix(root()).unwrap().display().to_string()
}

fn first_name(path: &str) -> &str {
    path.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or_default()
}

/// Returns the names after each `crate::`, including those in a braced list.
fn modules_used(text: &str) -> Vec<&str> {
    let mut used = Vec::new();
    for (at, start) in text.match_indices("crate::") {
        let path = &text[at + start.len()..];
        let Some(list) = path.strip_prefix('{') else {
            used.push(first_name(path));
            continue;
        };
        let mut depth = 0;
        let mut begins = true;
        for (at, letter) in list.char_indices() {
            match letter {
                '}' if depth == 0 => break,
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 0 => begins = true,
                _ if begins && !letter.is_whitespace() => {
                    used.push(first_name(&list[at..]));
                    begins = false;
                }
                _ => {}
            }
        }
    }
    used
}

#[test]
fn modules_are_read_from_paths_and_lists() {
    let text =
        "use crate::{\n    caller::{Caller, Via},\n    clock,\n};\nfn f(_: crate::rest::Id) {}";
    assert_eq!(modules_used(text), ["caller", "clock", "rest"]);
}

#[test]
fn api_modules_use_only_lower_ones() {
    let place = |module: &str| API_MODULES.iter().position(|listed| *listed == module);
    let lowest_with_http = place(LOWEST_WITH_HTTP).unwrap();
    let mut wrong = Vec::new();
    for path in rust_files() {
        let name = shown(&path);
        let Some(inner) = name.strip_prefix("api/src/") else { continue };
        let module = first_name(inner);
        // Tests may use every module.
        if module == "lib" || inner.ends_with("tests.rs") {
            continue;
        }
        let own = place(module).unwrap_or_else(|| panic!("add {module} to API_MODULES"));
        let text = std::fs::read_to_string(&path).unwrap();
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for used in modules_used(text) {
            if place(used).is_none_or(|at| at < own) {
                wrong.push(format!("{name} uses {used}"));
            }
        }
        if own > lowest_with_http && text.contains("axum") {
            wrong.push(format!("{name} uses axum"));
        }
    }
    assert!(wrong.is_empty(), "against the order of API_MODULES: {wrong:#?}");
}

/// Returns what `code` uses against the order of [`DOMAIN_LAYERS`]. `file` is relative to
/// `domain/src`. A re-export of the crate root hides its layer, so it always counts.
///
/// This reads text rather than a syntax tree, in order to see the paths in macros and in serde's
/// attributes too.
fn domain_layer_violations<'a>(file: &str, code: &'a str) -> Vec<&'a str> {
    let own = DOMAIN_LAYERS.iter().position(|layer| *layer == first_name(file));
    let allowed = &DOMAIN_LAYERS[own.unwrap_or_else(|| panic!("move {file} into a layer"))..];
    let mut violations = modules_used(code);
    violations.retain(|module| !allowed.contains(module));

    let code = code.replace("pub(super)", "pub");
    let words = code.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let words: Vec<_> = words.filter(|word| !word.is_empty()).collect();
    let depth = file.trim_end_matches("/mod.rs").split('/').count();
    let climbs_to_root = words.windows(depth).any(|run| run.iter().all(|word| *word == "super"));
    let renames_root =
        words.windows(2).any(|pair| matches!(pair, ["crate", "as"] | ["extern", "crate"]));
    if climbs_to_root || renames_root {
        violations.push("the crate root");
    }
    violations
}

#[test]
fn upward_paths_are_found_in_every_form() {
    let violations = |code| domain_layer_violations("state/order.rs", code);
    assert!(violations("use super::State; use crate::{aggregates::policy, state};").is_empty());
    assert_eq!(violations("use crate::{aggregates::policy, rules::decide};"), ["rules"]);
    assert_eq!(violations("vec![crate::decide(state)]"), ["decide"]);
    assert_eq!(violations(r#"#[serde(with = "crate::rules::codec")]"#), ["rules"]);
    for code in ["use super::super::rules;", "use crate as root;", "use crate::*;"] {
        assert_eq!(violations(code).len(), 1, "{code}");
    }
}

#[test]
fn domain_layers_use_only_lower_ones() {
    let mut wrong = Vec::new();
    for path in rust_files() {
        let name = shown(&path);
        if let Some(file) = name.strip_prefix("domain/src/")
            && file != "lib.rs"
            && let Some(code) = product_code(&path)
        {
            let violations = domain_layer_violations(file, &code);
            wrong.extend(violations.iter().map(|used| format!("{name} uses {used}")));
        }
    }
    assert!(wrong.is_empty(), "import from the same or a later one of DOMAIN_LAYERS: {wrong:#?}");
}

/// Returns the code without tests, comments and the examples in a command's help. Other mentions of `bitcoin` are the crate of that
/// name, whose curve all networks use, and `litecoin-regtest` is the example in the API's
/// documentation.
fn product_code(path: &Path) -> Option<String> {
    let name = shown(path);
    let is_product = name.contains("/src/")
        && !name.starts_with("tests/")
        && !name.starts_with("sandbox/")
        && !name.contains("testkit/")
        && !name.contains("/tests/")
        && !name.ends_with("tests.rs");
    if !is_product {
        return None;
    }
    let text = std::fs::read_to_string(path).unwrap();
    let text = text.split("\n#[cfg(test)]\nmod tests {").next().unwrap();
    let mut parts = text.split("after_help = \"");
    let before_examples = parts.next().unwrap().to_owned();
    let text = parts.fold(before_examples, |code, rest| code + rest.split_once(")]").unwrap().1);
    let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code = code.filter(|line| !line.starts_with("use bitcoin::")).collect::<Vec<_>>();
    Some(code.join("\n").replace("bitcoin::secp256k1", "").replace("litecoin-regtest", ""))
}

#[test]
fn only_few_files_name_a_chain_family_or_a_network() {
    let names: BTreeSet<&str> = Network::ALL
        .iter()
        .flat_map(|network| [network.name().split('-').next().unwrap(), network.namespace()])
        // Also an ordinary word, as in "base fee".
        .filter(|name| *name != "base")
        .collect();
    let is_name = |word: &str| {
        let word = word.to_lowercase();
        names.iter().any(|name| word.starts_with(name))
    };
    let mut wrong = Vec::new();
    let mut unused = BTreeSet::new();
    unused.extend(NAMES_CHAINS.iter().flat_map(|(_, paths)| paths.iter().copied()));
    for path in rust_files() {
        let (file, Some(code)) = (shown(&path), product_code(&path)) else { continue };
        if code.contains("FundsModel") && !file.starts_with("domain/") {
            wrong.push(format!("{file}: FundsModel"));
        }
        let mut words = code.split(|letter: char| !letter.is_ascii_alphanumeric());
        let Some(word) = words.find(|word| is_name(word)) else { continue };
        let mut exceptions = NAMES_CHAINS.iter().flat_map(|(_, paths)| paths.iter().copied());
        if let Some(exception) = exceptions.find(|exception| file.starts_with(exception)) {
            unused.remove(exception);
        } else {
            wrong.push(format!("{file}: {word}"));
        }
    }
    assert!(wrong.is_empty(), "they belong in a family's directory: {wrong:#?}");
    assert!(unused.is_empty(), "exceptions that nothing needs: {unused:?}");
}

#[test]
fn every_file_begins_with_a_description() {
    let silent: Vec<_> = rust_files()
        .iter()
        .filter(|path| {
            let text = std::fs::read_to_string(path).unwrap();
            let opens = text.lines().find(|line| !line.starts_with("#!["));
            !opens.is_some_and(|line| line.starts_with("//!"))
        })
        .map(|path| shown(path))
        .collect();
    assert!(silent.is_empty(), "without `//!` at the top: {silent:?}");
}

/// The review is evidence only while its tests exist and the library is the version that was
/// reviewed.
#[test]
fn the_review_of_threshold_ecdsa_is_up_to_date() {
    let read = |path: PathBuf| std::fs::read_to_string(path).unwrap();
    let review = read(root().join("docs/internals/threshold-ecdsa.md"));
    let code: String = rust_files().into_iter().map(read).collect();
    // CI runs exhaustive tests too.
    let code = code.replace("#[ignore = \"exhaustive\"]\n", "");
    // Among the names in backticks, only those of tests have four words or more.
    let names = review.split('`').skip(1).step_by(2);
    let tests: Vec<_> = names.filter(|name| name.matches('_').count() >= 3).collect();
    assert!(!tests.is_empty(), "the review names no tests");
    for test in tests {
        assert!(
            code.contains(&format!("#[test]\nfn {test}("))
                || code.contains(&format!("#[test]\n    fn {test}(")),
            "there is no test {test}"
        );
    }
    let lock = read(root().join("Cargo.lock"));
    let (_, package) = lock.split_once("name = \"dkls23-core\"\nversion = \"").unwrap();
    let (version, _) = package.split_once('"').unwrap();
    let library = format!("`dkls23-core` {version} ");
    assert!(review.contains(&library), "review {library}as its finding 11 says");
}

/// `scripts/rehearse` takes more than an hour and is not part of `make test`, so its patch would go
/// stale unnoticed.
#[test]
fn the_patch_for_the_upgrade_rehearsal_applies() {
    let output = Command::new("git")
        .args(["apply", "--check", "tests/releases/next-protocol-version.patch"])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// API callers see the codes of all crates in one namespace.
#[test]
fn reason_codes_are_unique_across_crates() {
    let mut files_by_code = BTreeMap::new();
    for path in rust_files() {
        let Some(source) = product_code(&path) else { continue };
        let Some((_, rest)) = source.split_once("define_reasons! {\n") else { continue };
        for line in rest.lines().take_while(|line| line.trim() != "}").map(str::trim) {
            let code = first_name(line);
            if !code.is_empty() && line[code.len()..].starts_with('(') {
                let other = files_by_code.insert(code.to_owned(), shown(&path));
                assert_eq!(other, None, "{} defines {code} again", shown(&path));
            }
        }
    }
    assert!(files_by_code.contains_key("velocity_limit_exceeded"));
}

#[test]
fn a_file_is_named_after_its_subject() {
    let has_no_subject =
        |path: &PathBuf| FORBIDDEN_NAMES.contains(&path.file_stem().unwrap().to_str().unwrap());
    let wrong: Vec<_> = rust_files().into_iter().filter(has_no_subject).collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}
