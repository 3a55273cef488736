//! Reconfigures and starts a deployment's observers.

use strongroom_sandbox::deployment::{
    FAST_OBSERVER_POLL, ObserverProcess, Staff, random_text, write_private,
};
use strongroom_sandbox::regtest::process::free_port;

/// Configures and operates an observer.
pub trait ObserverSteps {
    /// Restores the default polling interval from the next start on.
    fn slow_down_polling(&self);

    /// Adds a webhook for alerts to the configuration.
    fn send_alerts_to(&self, url: &str);

    /// Runs the observer inside a compliance server from the next start on, with the same
    /// configuration.
    fn move_into_compliance_server(&mut self);

    /// Starts the observer without waiting until it is ready.
    fn launch(&mut self);

    /// Enrolls a second observer with the same configuration, but its own key and copy of the log.
    /// The policy still requires only one. The caller must start it.
    #[must_use]
    fn enroll_peer(&self, staff: &Staff) -> Self;
}

impl ObserverSteps for ObserverProcess {
    fn slow_down_polling(&self) {
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        std::fs::write(self.config(), text.replace(FAST_OBSERVER_POLL, ""))
            .expect("a configuration");
    }

    fn send_alerts_to(&self, url: &str) {
        let secret = self.directory.join("webhook.secret");
        // The 32 hexadecimal digits are also 24 bytes in base64.
        write_private(&secret, format!("whsec_{}\n", random_text()));
        let secret = secret.to_str().expect("a path in UTF-8");
        let webhook = format!("id = \"alerts\"\nurl = {url:?}\nsecret_file = {secret:?}");
        add(self, &format!("\n[[webhooks]]\n{webhook}\nallow_private = true\n"));
    }

    fn move_into_compliance_server(&mut self) {
        self.command = |binaries| {
            let mut command = binaries.compliance();
            command.arg("run");
            command
        };
        add(self, &format!("\n[console]\nlisten = \"127.0.0.1:{}\"\n", free_port()));
    }

    fn launch(&mut self) {
        self.process = Some(self.spawn(|| true));
    }

    fn enroll_peer(&self, staff: &Staff) -> Self {
        let peer = Self::open(&staff.binaries, self.directory.with_file_name("second-observer"));
        let id = staff.enroll_service(&peer.directory, &["observer"]);
        let account = format!("service_account = \"{id}\"");
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        let own = text.lines().find(|line| line.starts_with("service_account = "));
        let text = text.replace(own.expect("an account"), &account);
        std::fs::write(peer.config(), text).expect("a configuration");
        peer
    }
}

/// Adds tables to the observer's configuration.
fn add(observer: &ObserverProcess, tables: &str) {
    let text = std::fs::read_to_string(observer.config()).expect("a configuration");
    std::fs::write(observer.config(), text + tables).expect("a configuration");
}
