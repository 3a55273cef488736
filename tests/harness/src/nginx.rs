//! Debian's nginx (`scripts/install nginx`), as the proxy in front of the servers.

use std::fs;
use std::path::Path;
use std::process::Command;

use strongroom_sandbox::regtest::process::Process;
use strongroom_sandbox::regtest::tool;

/// Stands in for Debian's `nginx.conf`. It needs no privileges, and ignores `user` without them.
/// Only a master process accepts connections on a port that a reload adds.
const MAIN: &str = "daemon off;\nuser root;\npid HERE/nginx.pid;\nerror_log stderr;\n\
    events {}\nhttp {\n  access_log off;\n  client_body_temp_path HERE/temp;\n  \
    proxy_temp_path HERE/temp;\n  fastcgi_temp_path HERE/temp;\n  uwsgi_temp_path HERE/temp;\n  \
    scgi_temp_path HERE/temp;\n  include conf.d/*.conf;\n}\n";

/// A running nginx, which stops on drop.
pub struct Nginx {
    master: Option<Process>,
}

impl Nginx {
    /// Starts nginx without any site, as its package does. `directory` stands in for `/etc/nginx`.
    pub fn start(directory: &Path) -> Self {
        fs::create_dir_all(directory.join("conf.d")).expect("a directory");
        let main = directory.join("nginx.conf");
        fs::write(&main, MAIN.replace("HERE", &directory.to_string_lossy())).expect("a file");
        // The usual SIGKILL would leave the worker behind.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "TERM", "--"]).arg(tool("nginx"));
        command.args(["-e", "stderr", "-c"]).arg(main);
        let is_running = || fs::read(directory.join("nginx.pid")).is_ok_and(|pid| !pid.is_empty());
        Self { master: Some(Process::start(command, directory, is_running)) }
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        if let Some(master) = self.master.take() {
            master.stop("TERM");
        }
    }
}
