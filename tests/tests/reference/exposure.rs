//! The README's table of the example exchange's exposure. The README describes the deployment that
//! this module builds, so change both together.

use strongroom_api_types::responses::round_bound;
use strongroom_cli::policy::file as policy_file;
use strongroom_domain::{
    AccountId, AddressPath, Amount, Asset, Branch, Command, DepositId, KeyId, Network, Pool,
    ProposalId, Rounding, UserId, WalletId,
    attestation::AttestedFact,
    deposit::DepositSeen,
    exposure::{Approvers, Exposure, Party},
    governance::{Enrollment, GovernanceConfig, Role, SignerConnectivity, User},
    key::{CeremonyPlan, Protocol},
    policy::{Policy, format_amount},
    wallet::{AddressDerived, Tier},
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::{open_house_account, seen},
    genesis::{governance, link, quorum, quorums, simulated_signer, user},
    names::{
        ANN, BEN, CAT, DAN, ETH_WALLET, HOUSE_CLIENT, INITIATOR, LTC_WALLET, address, signer,
        witness_key_of,
    },
    observers::service_account,
    passkeys::{MIRROR_ORIGIN, passkey_for},
    signed_orders::BACKEND,
};
use strongroom_testkit::golden::Golden;
use uuid::Uuid;

use crate::page::read;

const ASSETS: [&str; 3] = ["bitcoin/btc", "ethereum/eth", "ethereum/usdc"];

/// Each wallet, with the first of its three signers and its balance of each of [`ASSETS`].
const WALLETS: [(Network, Tier, u8, [&str; 3]); 5] = [
    (Network::BITCOIN, Tier::Hot, 1, ["10", "0", "0"]),
    (Network::BITCOIN, Tier::Warm, 4, ["90", "0", "0"]),
    (Network::BITCOIN, Tier::Cold, 7, ["1900", "0", "0"]),
    (Network::ETHEREUM, Tier::Hot, 1, ["0", "200", "1000000"]),
    (Network::ETHEREUM, Tier::Warm, 4, ["0", "19800", "99000000"]),
];

const COMPLIANCE_SERVER: UserId = id(0xc0);

const fn id(number: u128) -> UserId {
    UserId(Uuid::from_u128(0x1000 + number))
}

/// A board with key files governs. A desk with passkeys, and auto-approvers, approve withdrawals.
fn configuration(policy: Policy) -> GovernanceConfig {
    let now = TestLedger::empty().now;
    let mut config = GovernanceConfig { policy, quorums: quorums(3, "board"), ..governance() };
    config.quorums.keys = quorum(2, "board");
    config.quorums.compliance = quorum(2, "desk");
    config.users.retain(|user| ![ANN, BEN, CAT, DAN].contains(&user.id));
    let board = [ANN, BEN, CAT, DAN, id(0)];
    config
        .users
        .extend(board.map(|id| user(id, &[Role::Approver, Role::SecurityOfficer], &["board"])));
    for n in 1..=3_u8 {
        let mut human = user(id(n.into()), &[Role::Approver, Role::Compliance], &["desk"]);
        human.approval_keys.push(passkey_for(n, MIRROR_ORIGIN));
        let program = user(id(0x10 + u128::from(n)), &[Role::Approver], &["auto-approvers"]);
        config.users.extend([human, User { auto_approver: true, ..program }]);
    }
    config.approval_origins.insert(MIRROR_ORIGIN.to_owned());
    let services = [
        (BACKEND, Role::Initiator),
        (COMPLIANCE_SERVER, Role::Compliance),
        (id(0x20), Role::Observer),
        (id(0x21), Role::Observer),
        (id(0x22), Role::Relay),
    ];
    config.service_accounts = services.map(|(id, role)| service_account(id, &[role], now)).into();
    let enroll = |n| {
        let link = if n < 7 { link(&witness_key_of(n)) } else { SignerConnectivity::Offline };
        Enrollment { link, ..simulated_signer(n) }
    };
    config.signers = (1..=9).map(enroll).collect();
    config.witnessing.outside.clear();
    config
}

fn example_exchange() -> TestLedger {
    let policy = policy_file::read(&read("examples/config/exchange.toml"), 1).unwrap();
    let mut ledger = TestLedger::new(configuration(policy.clone()));
    let assets = ASSETS.map(|asset| asset.parse::<Asset>().unwrap());
    for asset in assets {
        let account = AccountId::derive(HOUSE_CLIENT, asset);
        ledger.run(open_house_account(account, HOUSE_CLIENT, asset));
    }
    for (n, (network, tier, first, balances)) in (1..).zip(WALLETS) {
        let uuid = Uuid::from_u128(0x2000 + u128::from(n));
        let (key, wallet, is_utxo) = (KeyId(uuid), WalletId(uuid), network == Network::BITCOIN);
        let protocol = match (tier, is_utxo) {
            (Tier::Cold, _) => Protocol::MultisigP2wsh,
            (_, true) => Protocol::FrostSecp256k1Tr,
            (_, false) => Protocol::Dkls23Secp256k1,
        };
        let participants = (first..first + 3).map(signer).collect();
        let plan = CeremonyPlan { key, protocol, threshold: 2, participants, waivers: [].into() };
        if tier == Tier::Cold {
            ledger.generate_multisig(plan, 0, ProposalId(uuid));
            ledger.prove_multisig(key);
        } else {
            ledger.generate_key(plan, uuid.as_u128());
        }
        ledger.run(Command::CreateWallet {
            wallet,
            network,
            key,
            tier,
            user: INITIATOR,
            pool: Pool::Omnibus,
        });
        let address = address(&format!("address{n}"));
        let account = Some(AccountId::derive(HOUSE_CLIENT, network.native_asset()));
        let path = AddressPath { branch: Branch::Deposit, index: 0 };
        let derived = AddressDerived { address: address.clone(), path, account };
        ledger.run(Command::DeriveAddress { wallet, derived });
        for (m, (asset, balance)) in (4 * n..).zip(assets.into_iter().zip(balances)) {
            let decimals = policy.tokens.decimals(asset).unwrap();
            let amount = Amount::from_json_number(balance, decimals, Rounding::Refuse).unwrap();
            if !amount.is_zero() {
                let (_, usual) = seen(if is_utxo { LTC_WALLET } else { ETH_WALLET }, m, 0);
                let (address, account) = (address.clone(), AccountId::derive(HOUSE_CLIENT, asset));
                let seen = DepositSeen { wallet, address, account, asset, amount, ..usual };
                let deposit = DepositId::derive(network, &seen.locator);
                ledger.run(Command::SeeDeposit { deposit, seen });
                ledger.attest_by(AttestedFact::Deposit(deposit), &[id(0x20)]);
                ledger.run(Command::CreditDeposit { deposit, confirmations: 32 });
            }
        }
    }
    ledger
}

/// Formats an upper bound, such as `2,050,000 USDC`.
fn shown(policy: &Policy, amount: Amount, asset: Asset) -> String {
    let number = round_bound(&format_amount(amount, policy.tokens.decimals(asset).unwrap()));
    let (whole, fraction) = number.split_at(number.find('.').unwrap_or(number.len()));
    let groups: Vec<_> = whole.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    format!("{}{fraction} {}", groups.join(","), asset.symbol())
}

/// Otherwise the table would leave out a budget that a working deployment needs.
#[test]
fn each_of_the_example_exchanges_wallets_has_a_gas_station_for_refills() {
    let ledger = example_exchange();
    for (wallet, _) in ledger.state.active_wallets() {
        strongroom_domain::gas_station_account(&ledger.state, wallet).unwrap();
    }
}

#[test]
fn golden_readme_has_the_example_exchanges_exposure() {
    let ledger = example_exchange();
    let exposure = Exposure::new(&ledger.state, ledger.now).unwrap();
    let policy = &ledger.state.governance.in_force().unwrap().policy;
    let row = |title: &str, amount: &dyn Fn(Asset) -> Amount| {
        let assets = ASSETS.map(|asset| asset.parse().unwrap());
        let cells = assets.map(|asset| shown(policy, amount(asset), asset));
        format!("| {title} | {} |\n", cells.join(" | "))
    };
    let initiators = [Party::ServiceAccount(BACKEND), Party::User(INITIATOR)];
    let (server, compliance) = ([Party::Server], [Party::ServiceAccount(COMPLIANCE_SERVER)]);
    let listed = exposure.alone.iter().flat_map(|row| &row.parties).chain([&Party::Other]);
    let mut others: Vec<_> = listed.cloned().collect();
    others.retain(|party| ![&initiators[..], &server, &compliance].concat().contains(party));

    let mut table =
        "\n| One compromised party | Bitcoin | Ether | USDC |\n|---|--:|--:|--:|\n".to_owned();
    for (title, parties, approvers) in [
        ("The server, with its database and nodes", &server[..], Approvers::RubberStamp),
        ("A signer, approver, observer or approval mirror", &others, Approvers::RubberStamp),
        ("The backend, or another initiator", &initiators, Approvers::Check),
        ("The same, if humans approve without checking", &initiators, Approvers::RubberStamp),
        (
            "The compliance server, if humans approve without checking",
            &compliance,
            Approvers::RubberStamp,
        ),
    ] {
        let loss = |party, asset| exposure.loss(party, approvers, asset).per_day;
        table +=
            &row(title, &|asset| parties.iter().map(|party| loss(party, asset)).max().unwrap());
    }
    table += &row("*Total in custody*", &|asset| exposure.balances[&asset]);
    let begin = "<!-- Generated from the code, don't edit: exposure -->\n";
    Golden::new("README.md").check_block(begin, "\n<!-- End of generated text -->\n", &table);
}
