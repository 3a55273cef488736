//! Makes a signer's HSM hang.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use strongroom_sandbox::regtest::process::killed_with_parent;

/// Locks the files of a SoftHSM token until it is dropped, so that every call that reads an object
/// hangs.
pub struct Hang(Child);

impl Hang {
    /// Locks the files in the token's directory, and returns once the locks are held.
    pub fn begin(token: &Path) -> Self {
        let program = "import fcntl, glob, sys\n\
            files = [open(path, 'r+') for path in glob.glob(sys.argv[1] + '/*')]\n\
            [fcntl.lockf(file, fcntl.LOCK_EX) for file in files]\n\
            print('held', flush=True)\n\
            sys.stdin.read()\n";
        let mut command = Command::new("python3");
        command.args(["-c", program]).arg(token);
        let mut command = killed_with_parent(&command);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut held = command.spawn().expect("python3 must be installed");
        let mut line = String::new();
        let stdout = held.stdout.take().expect("its words");
        BufReader::new(stdout).read_line(&mut line).expect("a line");
        assert_eq!(line, "held\n");
        Self(held)
    }
}

impl Drop for Hang {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        // The process exits when its standard input closes.
        let _ = self.0.wait();
    }
}
