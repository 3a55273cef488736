//! `strongroom label`: gives a label to a wallet, a signer, a client or an account.

use anyhow::Result;
use clap::Args;
use serde_json::{Value, json};
use strongroom_domain::{
    labels::Labelled,
    policy::{Label, LabelError},
};

use crate::{Say, UserConfigFile, wait_for};

#[derive(Args)]
pub struct LabelCommand {
    /// What gets the label: `wallet-<id>`, `signer-<id>`, `client-<id>` or `account-<id>`.
    pub labelled: Labelled,
    /// The label, such as "Main treasury". Never a person's name: nobody can delete it from the log.
    #[arg(value_parser = parse_label)]
    pub label: Label,
    /// Ask a quorum to approve the label. Wallets and signers that have a label already need this.
    #[arg(long)]
    pub propose: bool,
    #[command(flatten)]
    config: UserConfigFile,
}

pub fn parse_label(text: &str) -> Result<Label, LabelError> {
    Label::try_from(text.to_owned())
}

impl LabelCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        say.json(&wait_for(self.send())?)
    }

    async fn send(&self) -> Result<Value> {
        let server_client = self.config.connect()?;
        let label = json!({ "labelled": self.labelled, "label": self.label });
        if self.propose {
            server_client.post("/proposals", &json!({ "subject": { "rename": label } })).await
        } else {
            server_client.post("/labels", &label).await
        }
    }
}
