//! Templates for the files that `strongroom-server init` writes. The governance and policy files
//! are the documentation's examples, filled in with this institution's enrollment files and
//! networks.

use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result};
use strongroom_cli::{enrollment_file::ApproverEnrollment, policy::file as policy_file};
use strongroom_domain::{
    Network, NetworkClass,
    governance::Role,
    policy::{format_amount, parse_amount},
};
use strongroom_setup::quoted;

use super::{EnrolledServices, NodeArgument, ServerSetup, addresses::Addresses};
use crate::admin::{gas_stations, governance_spec::EnrollmentFile};

const GOVERNANCE: &str = include_str!("../../../../../examples/config/governance.example.toml");
const POLICY: &str = include_str!("../../../../../examples/config/policy.example.toml");

/// Where the package installs the control definitions.
const CONTROLS: &str = "/usr/share/strongroom/controls";

/// For each native asset: the approximate equivalent of one bitcoin, and a max fee that covers
/// typical withdrawals on its network. Other assets keep the example's amounts.
const COINS: [(&str, u32, &str); 10] = [
    ("ADA", 100_000, "3"),
    ("AVAX", 5_000, "0.05"),
    ("BCH", 200, "0.001"),
    ("BNB", 100, "0.005"),
    ("ETH", 25, "0.01"),
    ("LTC", 1_000, "0.001"),
    ("POL", 200_000, "1"),
    ("SOL", 500, "0.01"),
    ("STRK", 200_000, "5"),
    ("TRX", 200_000, "10"),
];

/// Splits an example before the first line that starts with `line`.
fn split_before<'a>(example: &'a str, line: &str) -> Result<(&'a str, &'a str)> {
    let index = example.find(&format!("\n{line}"));
    Ok(example.split_at(index.with_context(|| format!("the example lacks `{line}`"))?))
}

pub(super) fn governance(enrollment_files: &[(PathBuf, EnrollmentFile)]) -> Result<String> {
    let (head, rest) = split_before(GOVERNANCE, "signers = ")?;
    let (_, rest) = split_before(rest, "\n# Where passkeys may vote.")?;
    let (rules, _) = split_before(rest, "# The approvers.")?;
    let rules = with_origins(rules, &EnrolledServices::new(enrollment_files));
    let (mut signers, mut services) = (String::new(), String::new());
    let mut users = String::new();
    for (path, enrollment_file) in enrollment_files {
        let path = quoted(path.display());
        let _ = match enrollment_file {
            EnrollmentFile::Signer { .. } => writeln!(signers, "  {path},"),
            EnrollmentFile::Service { .. } => writeln!(services, "  {path},"),
            EnrollmentFile::Approver { approver } => writeln!(
                users,
                "\n[[users]]\nname = {}\nenrollment_file = {path}\n\
                 roles = [\"approver\", \"initiator\", \"security_officer\"]\ngroups = [\"approvers\"]",
                quoted(&approver.name)
            ),
        };
    }
    Ok(format!("{head}\nsigners = [\n{signers}]\nservices = [\n{services}]{rules}{users}"))
}

/// Replaces the example's origins with those of the enrolled services.
fn with_origins(rules: &str, services: &EnrolledServices<'_>) -> String {
    let [approval, compliance] = [Role::Relay, Role::Compliance]
        .map(|role| services.origins(role).iter().map(quoted).collect::<Vec<_>>().join(", "));
    let rules = rules.replace(&quoted("https://approve.example"), &approval);
    // Without approval origins, passkeys for any origin may vote.
    if approval.is_empty() || compliance.is_empty() {
        return rules;
    }
    let example = format!("# compliance_origins = [{}]", quoted("https://compliance.example"));
    rules.replace(&example, &format!("compliance_origins = [{compliance}]"))
}

pub(super) fn policy(networks: &[Network], services: &EnrolledServices<'_>) -> Result<String> {
    let example = policy_file::read(POLICY, 1)?.confirmations.into_keys().next();
    let example = example.context("the example has no network")?;
    let (head, rest) = split_before(POLICY, &format!("{example} = "))?;
    let (_, rest) = split_before(rest, "\n# The number of observers")?;
    let (observers_head, rest) = split_before(rest, &format!("{example} = "))?;
    let (_, rest) = split_before(rest, "\n[[rule]]")?;
    let (general_rules, rest) = split_before(rest, "# The rules for ")?;
    let (network_rules, allowlist) = split_before(rest, "# The allowlist.")?;
    let mut text = head.to_owned();
    for network in networks {
        let _ = write!(text, "\n{network} = {}", network.default_confirmations());
        if network.class() == NetworkClass::Custom {
            text.push_str("    # only a guess: look up when this network's blocks are final");
        }
    }
    text.push_str(observers_head);
    for &network in networks {
        // Development chains have no funds to protect, and Lightning's observer is its gate.
        let has_observer = services.observers(network) > 0 && !network.has_own_node();
        if network.has_public_chain() || has_observer {
            let _ = write!(text, "\n{network} = {}", services.required_observers(network));
        }
    }
    text.push_str(&fee_budgets(networks)?);
    text.push_str(general_rules);
    let example_asset = example.native_asset().to_string();
    for network in networks {
        let rules = with_amounts_of(*network, network_rules);
        let parts = rules.split(&example_asset);
        let parts: Vec<_> =
            parts.map(|part| part.replace(example.name(), network.name())).collect();
        text.push_str(&parts.join(&network.native_asset().to_string()));
    }
    text.push_str(&gas_stations::template(networks));
    // Comment out the example allowlist, because its address belongs to a stranger.
    for line in allowlist.lines() {
        let mark = if line.is_empty() || line.starts_with('#') { "" } else { "# " };
        let _ = writeln!(text, "{mark}{line}");
    }
    Ok(text)
}

/// Returns the example's fee budget section, with 100 max fees a day for each of `networks`.
fn fee_budgets(networks: &[Network]) -> Result<String> {
    let (_, rest) = split_before(POLICY, "\n# The most that a day's withdrawals")?;
    let table = "[withdrawal_fees_per_day]";
    let mut text = format!("{}\n{table}", split_before(rest, table)?.0);
    for network in networks {
        let coin = COINS.into_iter().find(|coin| coin.0 == network.symbol());
        let max_fee = parse_amount(coin.map_or("0.001", |coin| coin.2), network.decimals())?;
        let per_day = format_amount(max_fee.saturating_mul(100), network.decimals());
        let _ = write!(text, "\n{network} = \"{per_day}\"");
    }
    Ok(text + "\n")
}

/// Scales the example's bitcoin amounts to the network's native asset.
fn with_amounts_of(network: Network, rules: &str) -> String {
    let Some((_, scale, max_fee)) = COINS.into_iter().find(|coin| coin.0 == network.symbol())
    else {
        return rules.to_owned();
    };
    rules
        .replace("up_to = \"20\"", &format!("up_to = \"{}\"", scale.saturating_mul(20)))
        .replace("up_to = \"1\"", &format!("up_to = \"{scale}\""))
        .replace("max = \"25 ", &format!("max = \"{} ", scale.saturating_mul(25)))
        .replace("max = \"0.001 ", &format!("max = \"{max_fee} "))
}

/// Returns the contents of `strongroom.toml`.
pub(super) fn settings(
    setup: &ServerSetup,
    addresses: &Addresses,
    enrollment_files: &[(PathBuf, EnrollmentFile)],
    services: &EnrolledServices<'_>,
    nodes: &[NodeArgument],
) -> String {
    let is_installed = setup.config.config == Path::new("/etc/strongroom/strongroom.toml");
    let data = if is_installed { "/var/lib/strongroom" } else { "data" };
    let mut text = format!(
        "# The server's settings (docs/reference/config.md). Paths begin at this file's directory.\n\
         # institution = \"Example Custody Ltd\"    # your legal name, which reports show\n\
         listen = \"{}\"    # put a proxy with TLS in front\n\
         monitor = \"{}\"    # /metrics without a token, so let only Prometheus and the proxy reach it\n\
         data = \"{data}\"\npassphrase_file = \"passphrase\"\n",
        addresses.listen, addresses.monitor
    );
    if let Some(peer) = addresses.peer {
        let _ = writeln!(text, "peer = \"{peer}\"    # the other server of the failover pair");
    }
    if setup.ca.is_some() {
        text.push_str("ca_certificate = \"ca.pem\"\n");
    }
    if let Some(origin) = services.origins(Role::Compliance).first() {
        let _ = writeln!(text, "\n[console]\ncompliance_server = {}", quoted(origin));
    }
    if let Some(origin) = &setup.origin {
        let _ = writeln!(
            text,
            "\n[sign_in]\norigin = {}    # passkeys work only here, so don't change it\n\
             trusted_proxies = [{}]    # the addresses of your proxies",
            quoted(origin),
            addresses.trusted_proxies()
        );
    }
    if let Some(database) = &setup.database {
        let location = quoted(database);
        let _ = writeln!(
            text,
            "\n[log_store]    # over a network, add ?sslmode=verify-full&sslrootcert=FILE\n\
             location = {location}\npassword_file = \"database.password\""
        );
    }
    for (_, enrollment_file) in enrollment_files {
        let EnrollmentFile::Signer { signer, address, .. } = enrollment_file else { continue };
        let id = signer.signer;
        let _ = writeln!(text, "\n[[signers]]\nid = \"{id}\"\naddress = {}", quoted(address));
    }
    for node @ NodeArgument { network, url, .. } in nodes {
        let _ = writeln!(
            text,
            "\n[[nodes]]\nnetwork = \"{network}\"\nurl = {}\n\
             birth_height = 0    # the deposit scan starts here. `genesis draft` replaces 0 with a recent height",
            quoted(url)
        );
        if let Some(user) = node.user_or("strongroom") {
            let _ =
                writeln!(text, "user = {}\npassword_file = \"{network}.password\"", quoted(user));
        }
    }
    // The generated governance makes every approver a security officer, who can resolve
    // discrepancies.
    let first_approver =
        enrollment_files.iter().find_map(|(_, enrollment_file)| match enrollment_file {
            EnrollmentFile::Approver { approver } => Some(approver),
            EnrollmentFile::Signer { .. } | EnrollmentFile::Service { .. } => None,
        });
    if let Some(ApproverEnrollment { id, .. }) = first_approver {
        let _ = writeln!(
            text,
            "\n[reconciliation]    # compares the wallets with their chains every hour\n\
             owner = \"{id}\"    # who must explain discrepancies"
        );
    }
    if Path::new(CONTROLS).exists() {
        let _ =
            writeln!(text, "\n[controls]    # what /compliance shows\ndirectory = \"{CONTROLS}\"");
    }
    text
}

#[cfg(test)]
mod tests {
    use ed25519_dalek::SigningKey;
    use serde_json::json;
    use strongroom_domain::{
        AccountId, Bytes, UserId, check_mainnet_rules,
        deployment::ServiceEnrollment,
        governance::{ActiveGovernance, GovernanceConfig, ML_DSA_44_KEY_BYTES},
        policy::lint,
    };
    use strongroom_domain_testkit::{
        genesis::{self, allowlisted},
        names::address,
    };
    use uuid::Uuid;

    use super::*;
    use crate::admin::governance_spec::{GovernanceSpec, LogKeys};

    fn key(seed: u8) -> Bytes {
        Bytes(SigningKey::from_bytes(&[seed; 32]).verifying_key().to_bytes().to_vec())
    }

    fn service(seed: u8, role: Role, networks: &[Network]) -> ServiceEnrollment {
        ServiceEnrollment {
            id: UserId(Uuid::from_bytes([seed; 16])),
            name: format!("service-{seed}").try_into().unwrap(),
            key: key(seed),
            roles: [role].into(),
            networks: networks.iter().copied().collect(),
            endpoint: None,
        }
    }

    #[test]
    fn a_new_policy_requires_a_majority_of_each_networks_observers() {
        let networks = [Network::CARDANO, Network::SOLANA];
        let files =
            [(1, &networks[..]), (2, &networks[..1]), (3, &networks[..1])].map(|(seed, own)| {
                (
                    PathBuf::new(),
                    EnrollmentFile::Service { service: service(seed, Role::Observer, own) },
                )
            });
        let text = policy(&networks, &EnrolledServices::new(&files)).unwrap();
        let policy = policy_file::read(&text, 1).unwrap();
        policy.check().unwrap();
        assert_eq!(policy.observers, [(Network::CARDANO, 2), (Network::SOLANA, 1)].into());
    }

    #[test]
    fn the_examples_can_be_drafted_and_have_no_findings() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("enrollments")).unwrap();
        std::fs::write(directory.path().join("policy.toml"), POLICY).unwrap();
        let names = ["zurich-1", "zurich-2", "geneva-1", "geneva-2", "anna", "ben", "chloe"];
        for (seed, name) in (1_u8..).zip(names) {
            let id = Uuid::from_bytes([seed; 16]);
            let hash = hex::encode([seed; 32]);
            let enrollment_file = if name.contains('-') {
                json!({ "address": "localhost:3010", "signer": {
                    "signer": id, "name": name, "identity_key": key(seed),
                    "witness_key": key(seed + 50),
                }})
            } else {
                json!({ "approver": {
                    "id": id, "name": name, "key": { "public_key": key(seed) }, "invitation_sha256": hash,
                }})
            };
            std::fs::write(
                directory.path().join(format!("enrollments/{name}.enrollment")),
                enrollment_file.to_string(),
            )
            .unwrap();
        }
        let services = [
            ("observer-1", Role::Observer),
            ("backend", Role::Initiator),
            ("approvals", Role::Relay),
        ];
        for (seed, (name, role)) in (20_u8..).zip(services) {
            let file = json!({ "service": service(seed, role, &[]) }).to_string();
            let path = directory.path().join(format!("enrollments/{name}.enrollment"));
            std::fs::write(path, file).unwrap();
        }
        let log_keys = LogKeys { ed25519: key(99), ml_dsa_44: Bytes(vec![5; ML_DSA_44_KEY_BYTES]) };
        let drafted =
            GovernanceSpec::parse(GOVERNANCE).unwrap().draft(directory.path(), log_keys).unwrap();
        let governance = ActiveGovernance::from(&drafted.governance);
        assert_eq!(lint(&governance.policy, &governance.groups()), []);
    }

    #[test]
    fn a_new_policy_has_each_network_and_no_destination() {
        let mut networks = Network::ALL.to_vec();
        networks.retain(|network| !network.has_own_node());
        networks.push("evm-11297108109-abcdef7".parse().unwrap());
        let policy =
            policy_file::read(&policy(&networks, &EnrolledServices::default()).unwrap(), 1)
                .unwrap();
        assert_eq!(policy.confirmations.len(), networks.len());
        assert_eq!(policy.confirmations[&Network::ARBITRUM], 3_600);
        assert_eq!(policy.confirmations[&Network::SOLANA], 1);
        policy.check().unwrap();
        assert_eq!(policy.rules.len(), 1 + 4 * networks.len());
        assert_eq!(policy.unobserved_networks().next(), None);
        assert!(policy.destinations.is_empty());
        assert_eq!(policy.withdrawal_fees_per_day.len(), networks.len());
        for network in networks {
            let account = policy.gas_station.get(&network).map(|station| station.account);
            let default = AccountId::default_gas_station(network);
            assert_eq!(account, (!network.funds().has_utxos()).then_some(default), "{network}");
        }
    }

    #[test]
    fn new_and_example_policies_meet_the_mainnet_rules() {
        let mut networks = Network::ALL.to_vec();
        networks.retain(|network| !network.has_own_node());
        let mut new =
            policy_file::read(&policy(&networks, &EnrolledServices::default()).unwrap(), 1)
                .unwrap();
        let payee = |network| allowlisted(network, address("payee"), "payee");
        new.destinations.extend(networks.into_iter().map(payee));
        let exchange = include_str!("../../../../../examples/config/exchange.toml");
        for policy in [new, policy_file::read(exchange, 1).unwrap()] {
            let approval_origins = ["https://approve.example".to_owned()].into();
            let config = GovernanceConfig { approval_origins, policy, ..genesis::governance() };
            assert_eq!(check_mainnet_rules(&config), Ok(()));
        }
    }

    #[test]
    fn a_new_policy_has_amounts_that_fit_the_coin() {
        let text = policy(&[Network::CARDANO], &EnrolledServices::default()).unwrap();
        for amount in ["\"100000\"", "\"2000000\"", "\"2500000 cardano/ada", "\"3 cardano/ada"] {
            assert!(text.contains(amount), "{amount} is not in {text}");
        }
    }
}
