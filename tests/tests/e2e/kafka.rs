//! Runs the Kafka bridge of `docs/integrate/brokers.md`, unchanged, against a real broker.

use std::{fs, net::TcpStream, path::Path, process::Command};

use serde_json::Value;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    installed::repository_file,
    journey::text,
    regtest::{ports::free_port, process::Process},
    timeouts::wait_until,
};

/// Prints each message's key and event ID, once the topic has been quiet for five seconds.
const CONSUMER: &str = "
import os
from kafka import KafkaConsumer
from strongroom import Event
options = dict(bootstrap_servers=os.environ['KAFKA_SERVERS'], auto_offset_reset='earliest', consumer_timeout_ms=5000)
for message in KafkaConsumer('strongroom.events', **options):
    assert message.key.decode() == Event.model_validate_json(message.value).id
    print(message.key.decode())
";

/// Starts a single KRaft node, which creates a topic with one partition on first use.
fn start_broker(directory: &Path, port: u16) -> Process {
    let controller = free_port();
    let settings = format!(
        "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
         controller.quorum.voters=1@127.0.0.1:{controller}\nlog.dirs={}/data\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
         offsets.topic.replication.factor=1\n",
        directory.display()
    );
    let config = directory.join("server.properties");
    fs::write(&config, settings).unwrap();
    let java = |arguments: &[&str]| {
        let mut java = Command::new("java");
        java.arg("-cp").arg(repository_file(".tools/kafka").join("*")).args(arguments).arg(&config);
        java
    };
    let format = ["kafka.tools.StorageTool", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c"];
    assert!(java(&format).status().unwrap().success());
    Process::start(java(&["kafka.Kafka"]), directory, || {
        TcpStream::connect(("127.0.0.1", port)).is_ok()
    })
}

#[test]
#[ignore = "needs kafka"]
fn every_event_reaches_kafka_in_order_although_the_bridge_is_killed() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let (directory, port) = (tempfile::tempdir().unwrap(), free_port());
    let mut mirror = strongroom.start_mirror(|_| ());
    let _broker = start_broker(directory.path(), port);
    let python = |code: &str| {
        let mut python = Command::new(repository_file(".tools/sdk/bin/python"));
        python.args(["-c", code]).current_dir(directory.path());
        python.env("KAFKA_SERVERS", format!("127.0.0.1:{port}")).env("MIRROR_URL", mirror.url());
        python.env("TOKEN_FILE", &mirror.token_file);
        python
    };
    let guide =
        include_str!("../../../docs/integrate/brokers.md").split("## Kafka").nth(1).unwrap();
    let bridge = guide.split("```python").nth(1).unwrap().split("```").next().unwrap();
    let cursor = || fs::read_to_string(directory.path().join("cursor")).ok();
    let payment = strongroom.prepare_withdrawal(Network::ETHEREUM_DEV, 1).divided_by(10);
    for _ in 0..3 {
        let before = cursor();
        let running = Process::start(python(bridge), directory.path(), || cursor() != before);
        running.stop("KILL");
        strongroom.withdraw(&payment);
    }
    let _bridge = Process::start(python(bridge), directory.path(), || true);
    mirror.await_head();
    let events = || mirror.client().list::<Value>("/events");
    wait_until("the last event", || events().last().map(|last| text(last, "cursor")) == cursor());
    let expected: Vec<_> = events().iter().map(|event| text(event, "id")).collect();

    let consumed = python(CONSUMER).output().unwrap();
    assert!(consumed.status.success(), "{consumed:?}");
    let consumed = String::from_utf8(consumed.stdout).unwrap();
    let mut ids: Vec<_> = consumed.lines().collect();
    // A kill between the broker's acknowledgment and the cursor's update repeats that event.
    ids.dedup();
    assert!(expected.len() > 20 && ids == expected, "{ids:?} {expected:?}");
    mirror.stop();
    strongroom.stop();
}
