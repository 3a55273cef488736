//! Tests the audit tool's `lists` and `records` commands. They check what the compliance server
//! wrote to the log against its original files: the addresses on sanctions lists, and the hashes of
//! the records behind its decisions.

use crate::{log_dir::LogDir, run};
use std::{collections::BTreeSet, fs, path::Path};
use strongroom_chains::equivalent_addresses;
use strongroom_chains_testkit::{Steps as _, scenario};
use strongroom_domain::{
    Address, Bytes, Command, Digest, UserId, approval_message,
    clients::{ClientStatus, ClientStatusAuthor, ClientStatusSet},
    governance::{Role, ServiceAccountSignature},
    policy::{ClientRules, ComplianceRules, KeepYears, Label, ListRules},
    sanctions_lists::ListRead,
};
use strongroom_domain_testkit::{
    TestLedger,
    names::{CLIENT, LOG, key_of, sign},
};
use strongroom_eventlog::record_commitment;
use strongroom_replay::Fault;
use uuid::Uuid;

const SERVER: UserId = UserId(Uuid::from_u128(0xc0));
/// An address on the institution's own list.
const LISTED: &str = "rltc1qw508d6qejxtdg4y5r3zarvary0c5xw7k693xs3";

/// A log in which the compliance server is enrolled.
fn with_compliance_server() -> TestLedger {
    let mut ledger = scenario::genesis_only();
    ledger.enroll_service_account(SERVER, Role::Compliance, None);
    ledger
}

/// Has the compliance server import a file of the institution's own list.
fn import(ledger: &mut TestLedger, documents: &Path, file: &str, added: BTreeSet<Address>) {
    let sha256 = Digest::sha256(file.as_bytes());
    fs::write(documents.join(sha256.to_string()), file).unwrap();
    ledger.wait(1);
    let service_account = SERVER;
    let at = ledger.now;
    // The first line names the columns.
    let entries = u64::try_from(file.lines().count() - 1).unwrap();
    let list: Label = "internal".to_owned().try_into().unwrap();
    let read = ListRead {
        after: ledger.state.lists.known().get(&list).map(|last_read| last_read.at),
        list,
        published: at,
        sha256,
        entries,
        added,
        removed: BTreeSet::new(),
        rest: 0,
        signed: ServiceAccountSignature { service_account, at, signature: Bytes::default() },
    };
    let signature = sign(&key_of(SERVER.0), &approval_message::list_read(LOG, &read));
    let signed = ServiceAccountSignature { service_account, at, signature };
    ledger.run(Command::ReadList(ListRead { signed, ..read }));
}

#[tokio::test]
async fn an_auditor_derives_listed_addresses_again_from_the_files() {
    let mut ledger = with_compliance_server();
    let dir = LogDir::new(&ledger).await;
    let documents = dir.file("lists");
    fs::create_dir(&documents).unwrap();
    let file = format!("address,reason\n{LISTED},a fraud\n");
    import(&mut ledger, &documents, "address,reason\n", BTreeSet::new());
    import(&mut ledger, &documents, &file, equivalent_addresses(LISTED));
    dir.update(&ledger).await;
    let derive = || run(&["lists", documents.to_str().unwrap(), dir.log.to_str().unwrap()]);
    let (exit_code, output) = derive();
    assert!(exit_code == 0 && output.contains("entries 1"), "{output}");
    // A compromised compliance server leaves out an address.
    let file = format!("{file}0x098b716b8aaf21512996dc57eb0615e2383e2f96,another fraud\n");
    import(&mut ledger, &documents, &file, BTreeSet::new());
    dir.update(&ledger).await;
    let (exit_code, output) = derive();
    assert_eq!(exit_code, i32::from(Fault::BadList.exit_code()), "{output}");
    assert!(output.contains("missing from the log"), "{output}");
}

/// Has the compliance server admit a client on the basis of `record`.
fn admit(ledger: &mut TestLedger, record: Digest) {
    let mut policy = ledger.next_policy();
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
    ledger.pass_policy(policy);
    let service_account = SERVER;
    let at = ledger.now;
    let status = ClientStatus::Active { class: classes[0].clone(), review_by: at };
    let author = |signature| {
        ClientStatusAuthor::Server(ServiceAccountSignature { service_account, at, signature })
    };
    let set = ClientStatusSet {
        client: CLIENT,
        status,
        record: Some(record),
        author: author(Bytes::default()),
    };
    let signature = sign(&key_of(SERVER.0), &approval_message::client_status(LOG, &set));
    let author = author(signature);
    ledger.run(Command::SetClientStatus(ClientStatusSet { author, ..set }));
}

#[tokio::test]
async fn an_auditor_compares_disclosed_records_with_the_log() {
    let mut ledger = with_compliance_server();
    let dir = LogDir::new(&ledger).await;
    let documents = dir.file("records");
    fs::create_dir(&documents).unwrap();
    let record = b"64 random bytes, and a client's data";
    let commitment = record_commitment(record);
    admit(&mut ledger, commitment);
    dir.update(&ledger).await;
    let compare = || run(&["records", documents.to_str().unwrap(), dir.log.to_str().unwrap()]);
    let is_wrong = i32::from(Fault::BadRecord.exit_code());
    let file = documents.join(commitment.to_string());
    fs::write(&file, record).unwrap();
    let (exit_code, output) = compare();
    assert!(exit_code == 0 && output.contains(&format!("{commitment}  entries")), "{output}");
    fs::write(&file, "64 random bytes, and another client's data").unwrap();
    assert_eq!(compare().0, is_wrong, "the record was changed");
    fs::write(&file, record).unwrap();
    fs::write(documents.join(record_commitment(b"another").to_string()), "another").unwrap();
    assert_eq!(compare().0, is_wrong, "the log knows nothing of it");
}
