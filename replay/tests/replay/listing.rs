//! Compares what the compliance server says with its files: sanctions lists, and records that it disclosed.

use crate::{
    book::{agree, house, run},
    world::{CLIENT, LOG, World},
};
use ed25519_dalek::{Signer as _, SigningKey};
use std::{collections::BTreeSet, fs, path::Path};
use strongroom_chains::equivalent_addresses;
use strongroom_domain::{
    Address, Bytes, Command, Digest, PersonId,
    charter::{Machine, PeopleChange, Role, Signed},
    clients::{Author, ClientStatus, ClientStatusSet},
    lists::ListRead,
    policy::{ClientRules, ComplianceRules, KeepYears, Label, ListRules},
    proposal::Subject,
    statement,
};
use strongroom_eventlog::record_commitment;
use strongroom_replay::Fault;
use uuid::Uuid;

const SERVER: PersonId = PersonId(Uuid::from_u128(0xc0));
/// An address on the institution's own list.
const LISTED: &str = "rltc1qw508d6qejxtdg4y5r3zarvary0c5xw7k693xs3";

fn server() -> SigningKey {
    SigningKey::from_bytes(&[0xc0; 32])
}

async fn enrol(world: &mut World) {
    let machine = Machine {
        id: SERVER,
        key: Bytes(server().verifying_key().to_bytes().to_vec()),
        roles: [Role::Compliance].into(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: world.now().plus_seconds(1_000_000),
    };
    agree(world, Subject::People(PeopleChange::EnrolMachine(machine))).await;
}

/// The compliance server reads a file of the institution's own list.
async fn import(world: &mut World, folder: &Path, file: &str, added: BTreeSet<Address>) {
    let sha256 = Digest::of(file.as_bytes());
    fs::write(folder.join(sha256.to_string()), file).unwrap();
    world.wait(1);
    let machine = SERVER;
    let at = world.now();
    // The first line names the columns.
    let entries = u64::try_from(file.lines().count() - 1).unwrap();
    let list: Label = "own".to_owned().try_into().unwrap();
    let read = ListRead {
        after: world.state.lists.known().get(&list).map(|last_read| last_read.at),
        list,
        published: at,
        sha256,
        entries,
        added,
        removed: BTreeSet::new(),
        rest: 0,
        signed: Signed { machine, at, signature: Bytes::default() },
    };
    let signature = server().sign(statement::list_read(LOG, &read).as_bytes());
    let signature = Bytes(signature.to_bytes().to_vec());
    let signed = Signed { machine, at, signature };
    world.act(Command::ReadList(ListRead { signed, ..read })).await.unwrap();
}

#[tokio::test]
async fn an_auditor_derives_listed_addresses_again_from_the_files() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let folder = directory.path().join("lists");
    fs::create_dir(&folder).unwrap();
    let mut world = house(&log);
    world.found().await;
    enrol(&mut world).await;
    let file = format!("address,reason\n{LISTED},a fraud\n");
    import(&mut world, &folder, "address,reason\n", BTreeSet::new()).await;
    import(&mut world, &folder, &file, equivalent_addresses(LISTED)).await;
    let derive = || run(&["lists", folder.to_str().unwrap(), log.to_str().unwrap()]);
    let (exit_code, output) = derive();
    assert!(exit_code == 0 && output.contains("entries 1"), "{output}");
    // A compromised compliance server leaves out an address.
    let file = format!("{file}0x098b716b8aaf21512996dc57eb0615e2383e2f96,another fraud\n");
    import(&mut world, &folder, &file, BTreeSet::new()).await;
    let (exit_code, output) = derive();
    assert_eq!(exit_code, i32::from(Fault::BadList.exit_code()), "{output}");
    assert!(output.contains("only the file names"), "{output}");
}

/// The compliance server admits a client because of this record.
async fn admit(world: &mut World, record: Digest) {
    let mut policy = world.policy(2);
    let lists = ListRules { need: [].into(), max_age_s: 86_400, names_at: 92 };
    let classes = vec!["basic".to_owned().try_into().unwrap()];
    let clients = Some(ClientRules { classes: classes.clone(), server_admits_for_s: Some(86_400) });
    policy.compliance = Some(ComplianceRules {
        lists,
        keep_years: KeepYears::EU,
        services: [].into(),
        clients,
        travel_rule: None,
        sample: None,
    });
    let proposal = agree(world, Subject::PolicyChange(policy)).await;
    world.act(Command::EnactPolicy { proposal }).await.unwrap();
    let machine = SERVER;
    let at = world.now();
    let status = ClientStatus::Active { class: classes[0].clone(), review_by: at };
    let author = |signature| Author::Server(Signed { machine, at, signature });
    let set = ClientStatusSet {
        client: CLIENT,
        status,
        record: Some(record),
        author: author(Bytes::default()),
    };
    let signature = server().sign(statement::client_status(LOG, &set).as_bytes());
    let author = author(Bytes(signature.to_bytes().to_vec()));
    world.act(Command::SetClientStatus(ClientStatusSet { author, ..set })).await.unwrap();
}

#[tokio::test]
async fn an_auditor_compares_disclosed_records_with_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("log.db");
    let folder = directory.path().join("records");
    fs::create_dir(&folder).unwrap();
    let mut world = house(&log);
    world.found().await;
    enrol(&mut world).await;
    let record = b"64 random bytes, and somebody's data";
    let commitment = record_commitment(record);
    admit(&mut world, commitment).await;
    let compare = || run(&["records", folder.to_str().unwrap(), log.to_str().unwrap()]);
    let is_wrong = i32::from(Fault::BadRecord.exit_code());
    let file = folder.join(commitment.to_string());
    fs::write(&file, record).unwrap();
    let (exit_code, output) = compare();
    assert!(exit_code == 0 && output.contains(&format!("{commitment}  entries")), "{output}");
    fs::write(&file, "64 random bytes, and somebody else's data").unwrap();
    assert_eq!(compare().0, is_wrong, "the record was changed");
    fs::write(&file, record).unwrap();
    fs::write(folder.join(record_commitment(b"another").to_string()), "another").unwrap();
    assert_eq!(compare().0, is_wrong, "the log knows nothing of it");
}
