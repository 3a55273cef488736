//! The users of an institution, and its governance configuration. Strongroom's own commands create
//! the keys, passphrases and API tokens.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    path::{Path, PathBuf},
    process::Command,
    sync::{Arc, Mutex, PoisonError},
};

use serde::{Deserialize, Serialize};
use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_domain::governance::{self, Role, UserChange};
use strongroom_domain::{Network, approval_key, policy::Label, proposal::Subject};
use strongroom_secrets::{IfExists, read_secret, write_durably};
use strongroom_server::data_directory::DataDirectory;
use uuid::Uuid;

use super::{
    Binaries, Deployment, ServerProcess, SignerProcess, binaries::run, concurrently, random_key,
    write_private,
};

/// The number of approvers. Any two of them form a quorum.
pub const APPROVERS: usize = 3;

/// A user, and the files with their credentials.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct User {
    /// The user's ID, a UUID.
    pub id: String,
    /// The user's name in `governance.toml`.
    pub name: String,
    /// The file with the user's API token.
    pub token_file: PathBuf,
    /// The paths of the approval key and its passphrase. Only approvers and the security officer
    /// have one.
    pub key: Option<(PathBuf, PathBuf)>,
}

/// The institution's users, and the genesis hash of its log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Institution {
    /// The user who requests withdrawals.
    pub initiator: User,
    /// The approvers, who can also initiate requests.
    pub approvers: Vec<User>,
    /// The auditor, who can read everything.
    pub auditor: User,
    /// The security officer, who can stop withdrawals.
    pub officer: User,
    /// The administrator, who operates the system.
    pub administrator: User,
    /// The key custodians, who jointly unlock air-gapped signers. They have no API token.
    pub custodians: [User; 2],
    /// The leaf hash of entry 1.
    pub genesis: String,
}

impl User {
    pub(super) fn new(directory: &Path, name: &str) -> Self {
        Self {
            id: Uuid::new_v4().to_string(),
            name: name.to_owned(),
            token_file: directory.join(format!("{name}.token")),
            key: None,
        }
    }

    fn with_key(mut self, binaries: &Binaries, directory: &Path) -> Self {
        let passphrase = directory.join(format!("{}.passphrase", self.name));
        let key = directory.join(format!("{}.key", self.name));
        write_private(&passphrase, random_key());
        run(binaries
            .cli()
            .args(["approval-key", "create", "--out"])
            .arg(&key)
            .arg("--passphrase-file")
            .arg(&passphrase));
        self.key = Some((key, passphrase));
        self
    }

    pub(super) fn token(
        &self,
        binaries: &Binaries,
        config: &Path,
        roles: &[&str],
        options: &[&str],
    ) {
        drop(std::fs::remove_file(&self.token_file));
        let mut issue = binaries.server();
        issue
            .args(["api-token", "create", "--user", &self.id, "--config"])
            .arg(config)
            .args(options);
        for role in roles {
            issue.args(["--role", role]);
        }
        run(issue.arg("--out").arg(&self.token_file));
    }

    /// Enrolls an auto-approver, in the group `auto-approvers`.
    pub(crate) fn auto_approver(deployment: &Deployment, name: &str) -> Self {
        let binaries = &deployment.staff.binaries;
        let users = deployment.root.join("users");
        let auto_approver = Self::new(&users, name).with_key(binaries, &users);
        let (key, _) = auto_approver.key.as_ref().expect("an approver");
        let key = ApprovalKey::public(key).expect("a public key").public_key;
        deployment.staff.enact_proposal(Subject::Users(UserChange::Enroll(governance::User {
            id: auto_approver.id.parse().expect("an ID"),
            roles: [Role::Approver].into(),
            groups: [Label::try_from("auto-approvers".to_owned()).expect("a label")].into(),
            approval_keys: vec![approval_key::ApprovalKey::Ed25519 { key }],
            invitation: None,
            auto_approver: true,
        })));
        auto_approver.token(binaries, &deployment.server.config(), &["approver"], &[]);
        auto_approver
    }

    /// Returns the user's decrypted approval key, and panics if they have none. Keys are cached per
    /// process, because decryption is slow.
    pub fn approval_key(&self) -> Arc<ApprovalKey> {
        static KEYS: Mutex<BTreeMap<String, Arc<ApprovalKey>>> = Mutex::new(BTreeMap::new());
        let mut keys = KEYS.lock().unwrap_or_else(PoisonError::into_inner);
        let open = || {
            let (key, passphrase) = self.key.as_ref().expect("an approver");
            let passphrase = read_secret(passphrase).expect("a passphrase");
            Arc::new(ApprovalKey::open(key, &passphrase).expect("a key"))
        };
        keys.entry(self.id.clone()).or_insert_with(open).clone()
    }

    /// Returns the command that auto-approves the orders of the accounting system at this URL.
    pub(crate) fn follow(&self, binaries: &Binaries, server: &str, accounting: &str) -> Command {
        let mut command = binaries.cli();
        command.args(["approval", "--config"]).arg(self.config(server));
        command.args(["auto", "--orders-url", accounting]);
        command
    }

    /// Writes the user's configuration for the server at this URL, and returns its path.
    pub fn config(&self, server: &str) -> PathBuf {
        // Commands can run concurrently, so there is one file per server, which is replaced
        // atomically.
        let port = server.rsplit(':').next().unwrap_or_default().replace('/', "-");
        self.write_config(server, &format!("{port}.toml"))
    }

    /// Writes the configuration beside the user's API token, with this extension.
    fn write_config(&self, server: &str, extension: &str) -> PathBuf {
        let Self { id, token_file, .. } = self;
        let mut text = format!("server = {server:?}\ntoken_file = {token_file:?}\nuser = {id:?}\n");
        if let Some((key, passphrase)) = &self.key {
            let _ = write!(text, "key_file = {key:?}\npassphrase_file = {passphrase:?}\n");
        }
        let path = token_file.with_extension(extension);
        write_durably(&path, text.as_bytes(), IfExists::Replace).expect("a file");
        path
    }
}

impl Institution {
    /// Writes the CLI configuration `users/NAME.toml` of each user with an API token, for the server
    /// at this URL.
    pub fn write_cli_configs(&self, server: &str) {
        let others = [&self.initiator, &self.officer, &self.auditor, &self.administrator];
        for user in self.approvers.iter().chain(others) {
            user.write_config(server, "toml");
        }
    }

    /// Creates the users, keys and API tokens, and writes the genesis entry. `governance` renders
    /// `governance.toml` for these users.
    pub(super) fn initialize(
        binaries: &Binaries,
        root: &Path,
        log: Option<&str>,
        approvers: [&str; APPROVERS],
        governance: impl FnOnce(&Self) -> String,
    ) -> Self {
        let users = root.join("users");
        let server = root.join("server");
        for directory in [&users, &server] {
            std::fs::create_dir_all(directory).expect("a directory");
        }
        let data = server.join("data");
        let passphrase = server.join("passphrase");
        write_private(&passphrase, random_key());
        let secret = read_secret(&passphrase).expect("a passphrase");
        DataDirectory::create(&data, &secret).expect("a data directory");
        let config = ServerProcess::write_minimal_config(&server, log);
        let names = approvers.into_iter().chain(["officer"]);
        let mut approvers =
            concurrently(names, |name| User::new(&users, name).with_key(binaries, &users));
        let officer = approvers.pop().expect("the officer");
        let initiator = User::new(&users, "initiator");
        let auditor = User::new(&users, "auditor");
        let administrator = User::new(&users, "administrator");
        let custodians = ["custodian-1", "custodian-2"].map(|name| User::new(&users, name));
        let genesis = String::new();
        let mut institution =
            Self { initiator, approvers, auditor, officer, administrator, custodians, genesis };
        std::fs::write(server.join("governance.toml"), governance(&institution)).expect("a file");
        let draft = users.join("draft.json");
        institution.genesis = apply_genesis(binaries, &config, &draft, &institution.approvers);
        institution.issue_tokens(binaries, &config, &[]);
        institution
    }

    /// Gives each user a new API token. `options` are passed to `api-token create`.
    pub fn issue_tokens(&self, binaries: &Binaries, config: &Path, options: &[&str]) {
        // The first token creates the database.
        self.initiator.token(binaries, config, &["initiator"], options);
        let mut holders = vec![
            (&self.auditor, vec!["auditor"]),
            (&self.officer, vec!["security_officer"]),
            (&self.administrator, vec!["administrator"]),
        ];
        holders.extend(self.approvers.iter().map(|user| (user, vec!["approver", "initiator"])));
        concurrently(holders, |(user, roles)| user.token(binaries, config, &roles, options));
    }
}

/// The output of `strongroom-server genesis apply`.
#[derive(Deserialize)]
struct AppliedGenesis {
    genesis: String,
}

/// Drafts the governance configuration, has each approver sign it, and initializes the log with it.
/// Returns the genesis hash.
fn apply_genesis(binaries: &Binaries, config: &Path, draft: &Path, approvers: &[User]) -> String {
    run(binaries
        .server()
        .args(["genesis", "draft", "--config"])
        .arg(config)
        .arg("--out")
        .arg(draft));
    let mut command = binaries.server();
    command.args(["genesis", "apply", "--json", "--config"]).arg(config).arg("--draft").arg(draft);
    command.args(concurrently(approvers, |approver| {
        let signature = draft.with_file_name(format!("{}.signature", approver.name));
        let mut sign = binaries.cli();
        sign.args(["genesis", "sign", "--yes"]).arg(draft).arg("--out").arg(&signature);
        // Signing needs no server.
        run(sign.arg("--config").arg(approver.config("http://127.0.0.1:0")));
        signature
    }));
    serde_json::from_str::<AppliedGenesis>(&run(&command)).expect("JSON").genesis
}

/// Renders the tests' `governance.toml`, whose policy admits no network outside `networks`. The
/// allowlist is empty: tests add destinations by quorum, as an institution would.
pub(super) fn test_governance(
    institution: &Institution,
    signers: &[SignerProcess],
    networks: &[Network],
) -> String {
    let Institution { approvers, custodians, .. } = institution;
    let others = [
        (&institution.initiator, "initiator"),
        (&institution.auditor, "auditor"),
        (&institution.officer, "security_officer"),
        (&institution.administrator, "administrator"),
        (&custodians[0], "key_custodian"),
        (&custodians[1], "key_custodian"),
    ];
    let enrollments: Vec<_> =
        signers.iter().map(|signer| format!("{:?}", signer.enrollment())).collect();
    let mut text = format!("name = \"quick-start\"\nsigners = [{}]\n", enrollments.join(", "));
    text.push_str("\n[quorums]\npolicy_delay_s = 0\n");
    for list in ["policy", "users", "keys", "release", "compliance"] {
        let _ = writeln!(text, "{list} = [{{ approvals = 2, group = \"approvers\" }}]");
    }
    for (user, role) in others {
        let _ = write!(
            text,
            "\n[[users]]\nname = {:?}\nid = \"{}\"\nroles = [\"{role}\"]\n",
            user.name, user.id
        );
        if let Some((key, _)) = &user.key {
            let _ = writeln!(text, "approval_key_files = [{key:?}]");
        }
    }
    for user in approvers {
        let (key, _) = user.key.as_ref().expect("an approver");
        let _ = write!(
            text,
            "\n[[users]]\nname = {:?}\nid = \"{}\"\nroles = [\"approver\", \"initiator\"]\n\
             groups = [\"approvers\"]\napproval_key_files = [{key:?}]\n",
            user.name, user.id
        );
    }
    text.push_str(
        "\n[policy]\nschema = 1\nproposals_stay_open = \"1d\"\n\n[policy.confirmations]\n",
    );
    let others = [
        (Network::BITCOIN_REGTEST, 3),
        (Network::LITECOIN_REGTEST, 3),
        (Network::BITCOIN_CASH_REGTEST, 3),
        (Network::SOLANA_DEVNET, 1),
        (Network::TRON_NILE, 1),
        (Network::CARDANO_PREPROD, 3),
        (Network::STARKNET_DEV, 3),
        (Network::LIGHTNING_REGTEST, 1),
    ];
    let known = others.into_iter().chain(evm_networks().map(|network| (network, 3)));
    for (network, confirmations) in known.filter(|(network, _)| networks.contains(network)) {
        let _ = writeln!(text, "{network} = {confirmations}");
    }
    rules(&mut text, networks);
    text
}

/// Returns the EVM networks in the genesis policy, any of which anvil can simulate. A test that
/// needs real funds admits its network itself, and must meet the mainnet rules.
fn evm_networks() -> impl Iterator<Item = Network> {
    Network::ALL
        .into_iter()
        .filter(|network| network.chain_id().is_some() && !network.may_have_real_funds())
}

fn rules(text: &mut String, networks: &[Network]) {
    let mut rule = |id: &str, rest: &str| {
        let _ = write!(text, "\n[[policy.rule]]\nid = \"{id}\"\n{rest}\n");
    };
    rule("what-we-pay", "permit = true");
    rule("known-places", "allowlist = { cooling_off = \"0s\" }");
    rule("large-waits", "over = \"3 litecoin-regtest/ltc\"\ndelay = \"20s\"");
    let others = [
        (Network::BITCOIN_REGTEST, "1", "0.001"),
        (Network::LITECOIN_REGTEST, "10", "0.01"),
        (Network::BITCOIN_CASH_REGTEST, "1", "0.001"),
        (Network::SOLANA_DEVNET, "10", "0.01"),
        (Network::TRON_NILE, "5000", "100"),
        (Network::CARDANO_PREPROD, "100", "3"),
        (Network::STARKNET_DEV, "100", "1"),
    ];
    let evm = evm_networks().map(|network| (network, "10", "0.01"));
    for (network, up_to, fee) in
        others.into_iter().chain(evm).filter(|(network, ..)| networks.contains(network))
    {
        let asset = network.native_asset();
        let steps = format!(
            "[policy.rule.tiers]\nasset = \"{asset}\"\n\
             tiers = [{{ up_to = \"{up_to}\", require = [\"2 of approvers\"] }}]"
        );
        rule(&format!("amounts-{network}"), &steps);
        let max_fee = format!("assets = [\"{asset}\"]\nmax_fee = {{ max = \"{fee} {asset}\" }}");
        rule(&format!("fees-{network}"), &max_fee);
    }
}
