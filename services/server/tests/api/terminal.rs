//! How `strongroom-server run` behaves when its terminal closes or the disk for its log output is
//! full.

use std::{
    fs::File,
    process::{Command, Stdio},
    time::Duration,
};

use crate::home::ServerHome;

#[tokio::test]
async fn a_server_outlives_its_terminal_and_a_full_disk() {
    let home = ServerHome::new();
    // Every write to this file fails, as on a full disk.
    let full = || Stdio::from(File::options().write(true).open("/dev/full").unwrap());
    let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom-server"));
    command.args(["run", "--config"]).arg(home.write_config(""));
    let mut server = command.stdout(full()).stderr(full()).spawn().unwrap();
    while !home.path("data/webhooks.db").exists() {
        assert_eq!(server.try_wait().unwrap(), None, "it ended at its start");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    // Closing a terminal sends SIGHUP, which must not end the server. SIGTERM shuts it down
    // gracefully.
    let script = format!("kill -s HUP {0} && kill -s TERM {0}", server.id());
    assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
    assert!(server.wait().unwrap().success());
}
