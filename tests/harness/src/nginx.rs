//! Debian's nginx (`scripts/install nginx`), as the proxy in front of the servers.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use strongroom_sandbox::regtest::process::Process;
use strongroom_sandbox::regtest::tool;

/// Stands in for Debian's `nginx.conf`. It needs no privileges, and runs a single process, so that
/// killing it leaves no worker behind.
const MAIN: &str = "daemon off;\nmaster_process off;\npid nginx.pid;\nerror_log stderr;\nevents {}\n\
    http {\n  access_log off;\n  client_body_temp_path temp;\n  proxy_temp_path temp;\n  \
    fastcgi_temp_path temp;\n  uwsgi_temp_path temp;\n  scgi_temp_path temp;\n  \
    include strongroom.conf;\n}\n";

/// A running nginx, which is killed on drop.
pub struct Nginx {
    _process: Process,
}

impl Nginx {
    /// Starts nginx with the `generated` configuration, and waits until it listens on `port`.
    /// `directory` stands in for `/etc/nginx`, so certificates belong in its subdirectory `tls`.
    pub fn start(directory: &Path, generated: &str, port: u16) -> Self {
        fs::create_dir_all(directory).expect("a directory");
        fs::write(directory.join("strongroom.conf"), generated).expect("a file");
        let main = directory.join("nginx.conf");
        fs::write(&main, MAIN).expect("a file");
        let mut command = Command::new(tool("nginx"));
        command.args(["-e", "stderr", "-p"]).arg(directory).arg("-c").arg(main);
        let listens = || TcpStream::connect(("127.0.0.1", port)).is_ok();
        Self { _process: Process::start(command, directory, listens) }
    }
}
