//! The Helm chart on a real one-node Kubernetes, with the real images. Signers, a chain node and
//! PostgreSQL run outside the cluster, as in production.

use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use strongroom_sandbox::deployment::Binaries;
use strongroom_sandbox::installed::repository_file;
use strongroom_secrets::read_secret;
use strongroom_store::Password;

/// Set in a test's second process, which has its own mount namespace.
const ISOLATED: &str = "STRONGROOM_TEST_ISOLATED";

#[test]
#[ignore = "needs helm"]
fn the_chart_pays_each_withdrawal_once_while_active_pods_are_deleted() {
    let server = PathBuf::from(Binaries::built().server().get_program());
    run(Command::new(repository_file("packaging/helm/check")).arg(server.parent().unwrap()));
}

/// Checks both readers of secret files against each way in which a file can differ from a Secret's.
#[test]
#[ignore = "needs helm"]
fn only_a_mounted_secret_may_be_read_by_a_group() {
    if std::env::var_os(ISOLATED).is_none() {
        let test = std::thread::current();
        return run(Command::new("unshare")
            .arg("--mount")
            .arg(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", test.name().unwrap()])
            .env(ISOLATED, "1"));
    }
    let root = tempfile::tempdir().unwrap();
    let [writable, mounted] = ["writable", "mounted"].map(|name| root.path().join(name));
    fs::create_dir(&writable).unwrap();
    fs::create_dir(&mounted).unwrap();
    run(Command::new("mount").args(["-t", "tmpfs", "tmpfs"]).arg(&writable));
    run(Command::new("mount").args(["-o", "bind,ro"]).args([&writable, &mounted]));
    let file = writable.join("secret");
    fs::write(&file, "secret").unwrap();
    let accepted = |directory: &Path| {
        let path = directory.join("secret");
        [read_secret(&path).is_ok(), Password::read(&path).is_ok()]
    };
    for (user, group, mode, is_accepted) in [
        (1, 0, 0o640, false),
        (0, 1, 0o640, false),
        (0, 0, 0o644, false),
        (0, 0, 0o660, false),
        (0, 0, 0o440, true),
        (0, 0, 0o640, true),
    ] {
        chown(&file, Some(user), Some(group)).unwrap();
        fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
        assert_eq!(accepted(&mounted), [is_accepted; 2], "{user}:{group} {mode:o}");
    }
    assert_eq!(accepted(&writable), [false; 2]);
    run(Command::new("setfacl").args(["-m", "u:1:r"]).arg(&file));
    assert_eq!(accepted(&mounted), [false; 2]);
    run(Command::new("umount").args([&mounted, &writable]));
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?} failed: see its output above");
}
