//! Translates between the names that users know and the IDs that the API takes.
//!
//! The server performs these lookups, and isn't trusted: it could act on the wrong object anyway, and
//! approvers sign only what the approval message shows. Other users aren't trusted either. Some labels
//! change without a quorum, so former labels count as names too, and a moved label is ambiguous.

use anyhow::{Result, anyhow, bail, ensure};
use serde_json::{Value, json};
use strongroom_domain::{IdOrLabel, LookupError, UserId, policy::Label};
use strongroom_terminal::{CliOutput, Failure, FailureKind};
use uuid::Uuid;

use crate::{
    fields::{Fields as _, unless_empty},
    session::Session,
};

/// A kind of object that the API lists, and that a user can refer to by an [`IdOrLabel`].
pub(crate) struct Resource {
    /// The name of its command.
    noun: &'static str,
    path: &'static str,
    /// The field with an object's ID.
    id: &'static str,
    /// The fields by which users know an object.
    names: &'static [&'static str],
}

const LABEL: &str = "label";
const FORMER_LABELS: &str = "former_labels";
const EXTERNAL_ID: &str = "external_id";
/// No network has shorter txids.
const MIN_TXID_LENGTH: usize = 64;

pub(crate) const ACCOUNT: Resource =
    Resource::new("account", "/accounts", "id", &[LABEL, FORMER_LABELS]);
pub(crate) const APPROVAL: Resource = Resource::new("approval", "/approvals", "id", &[EXTERNAL_ID]);
/// For votes. The server could map an external ID to any request, and no signature would notice.
pub(crate) const APPROVAL_BY_ID: Resource = Resource::new("approval", "/approvals", "id", &[]);
pub(crate) const CLIENT: Resource =
    Resource::new("client", "/clients", "id", &[LABEL, EXTERNAL_ID, FORMER_LABELS]);
pub(crate) const DEPOSIT: Resource = Resource::new("deposit", "/deposits", "id", &[]);
pub(crate) const FREEZE: Resource = Resource::new("freeze", "/freezes", "freeze", &[]);
const KEY: Resource = Resource::new("key", "/keys", "key", &[]);
pub(crate) const SIGNER: Resource = Resource::new("signer", "/signers", "signer", &[LABEL]);
pub(crate) const TRANSACTION: Resource =
    Resource::new("transaction", "/transactions", "id", &[EXTERNAL_ID]);
pub(crate) const WALLET: Resource = Resource::new("wallet", "/wallets", "id", &[LABEL]);

impl Resource {
    const fn new(
        noun: &'static str,
        path: &'static str,
        id: &'static str,
        names: &'static [&'static str],
    ) -> Self {
        Self { noun, path, id, names }
    }

    /// Returns each object's ID, alone and with each of its names.
    fn candidates(&self, objects: &[Value]) -> Result<Vec<(Uuid, Option<String>)>> {
        let mut candidates = Vec::new();
        for object in objects {
            let id = object.parse(self.id)?;
            candidates.push((id, None));
            for name in self.names.iter().filter(|_| self.owns_label(object)) {
                let values = object.items(name).iter().chain([object.at(name)]);
                candidates.extend(
                    values
                        .filter(|value| value.is_string())
                        .map(|value| (id, Some(value.text("")))),
                );
            }
        }
        Ok(candidates)
    }

    /// Returns whether an object still owns its label. Those of failed wallets and retired signers
    /// can be given again.
    fn owns_label(&self, object: &Value) -> bool {
        !(self.noun == WALLET.noun && object.at("state") == "failed" || object.is("retired"))
    }
}

impl Session {
    /// Returns the ID of the one object that `reference` names.
    pub(crate) fn find(&self, resource: &Resource, reference: &IdOrLabel) -> Result<Uuid> {
        if let Some(id) = self.find_by_external_uuid(resource, reference) {
            return Ok(id);
        }
        let mut objects = self.search(resource, reference)?;
        let mut candidates = resource.candidates(&objects)?;
        if resource.noun == TRANSACTION.noun && reference.as_str().len() >= MIN_TXID_LENGTH {
            for transaction in self.transactions_with_txid(reference.as_str())? {
                candidates.push((transaction.parse("id")?, Some(reference.to_string())));
                objects.push(transaction);
            }
        }
        reference.resolve(resource.noun, candidates).map_err(|error| {
            let LookupError::Ambiguous { ids, .. } = &error else {
                return with_advice(&error, resource.noun);
            };
            let listed = ids
                .iter()
                .filter_map(|id| objects.iter().find(|object| object.at(resource.id) == id));
            let lines = listed
                .map(|object| format!("\n  {}  {}", object.text(resource.id), summary(object)));
            anyhow!(
                "\"{reference}\" matches more than one {}. Use an ID:{}",
                resource.noun,
                lines.collect::<Vec<_>>().concat()
            )
        })
    }

    /// Returns the transactions that have an attempt with this txid. A batch shares its txids with
    /// its members.
    fn transactions_with_txid(&self, txid: &str) -> Result<Vec<Value>> {
        let bare = txid.trim_start_matches("0x");
        let has_txid = |object: &Value| object.text("txid").eq_ignore_ascii_case(bare);
        let mut found = Vec::new();
        // The search also matches parts of labels and external IDs, which other users choose.
        for transaction in self.all_rows(TRANSACTION.path, &[("q", Some(txid.to_owned()))])? {
            let details =
                format!("{}/{}/details", TRANSACTION.path, transaction.parse::<Uuid>("id")?);
            if has_txid(&transaction) || self.get(&details)?.items("attempts").iter().any(has_txid)
            {
                found.push(transaction);
            }
        }
        Ok(found)
    }

    /// Many external IDs are UUIDs themselves. Such a reference counts as one only if no object has
    /// it as its own ID.
    fn find_by_external_uuid(&self, resource: &Resource, reference: &IdOrLabel) -> Option<Uuid> {
        let id: Uuid = reference.as_id()?;
        if !resource.names.contains(&EXTERNAL_ID) {
            return None;
        }
        let error = self.get(&format!("{}/{id}", resource.path)).err()?;
        if Failure::kind_of(&error) != FailureKind::Other {
            return None;
        }
        let rows =
            self.all_rows(resource.path, &[(EXTERNAL_ID, Some(reference.to_string()))]).ok()?;
        let [row] = rows.as_slice() else { return None };
        row.parse(resource.id).ok()
    }

    /// Like [`Self::find`], for an optional argument.
    pub(crate) fn find_optional(
        &self,
        resource: &Resource,
        reference: Option<&IdOrLabel>,
    ) -> Result<Option<String>> {
        reference.map(|reference| Ok(self.find(resource, reference)?.to_string())).transpose()
    }

    /// Like [`Self::find`], for a repeated argument.
    pub(crate) fn find_all(
        &self,
        resource: &Resource,
        references: &[IdOrLabel],
    ) -> Result<Vec<Uuid>> {
        references.iter().map(|reference| self.find(resource, reference)).collect()
    }

    /// Returns the ID and the current state of the one object that `reference` names.
    pub(crate) fn fetch(
        &self,
        resource: &Resource,
        reference: &IdOrLabel,
    ) -> Result<(Uuid, Value)> {
        let id = self.find(resource, reference)?;
        Ok((id, self.get(&format!("{}/{id}", resource.path))?))
    }

    /// Returns the objects that `reference` may name.
    fn search(&self, resource: &Resource, reference: &IdOrLabel) -> Result<Vec<Value>> {
        let mut objects = Vec::new();
        if reference.as_id::<Uuid>().is_some() {
            return Ok(objects);
        }
        let text = || Some(reference.to_string());
        if resource.names.contains(&EXTERNAL_ID) {
            objects.extend(self.all_rows(resource.path, &[(EXTERNAL_ID, text())])?);
        }
        if resource.names.contains(&FORMER_LABELS) && !is_searchable(reference.as_str()) {
            let noun = resource.noun;
            ensure!(
                !objects.is_empty(),
                "\"{reference}\" is too short or has special characters: use the {noun}'s ID"
            );
            return Ok(objects);
        }
        if resource.names.contains(&LABEL) || reference.as_suffix().is_some() {
            objects.extend(self.all_rows(resource.path, &[("q", text())])?);
        }
        if resource.noun == ACCOUNT.noun {
            objects.extend(self.accounts_of_clients(reference)?);
        }
        Ok(objects)
    }

    /// Most accounts have no label, so a client's names also stand for its accounts. Returns those of
    /// the clients with this name, with the name as a further label.
    fn accounts_of_clients(&self, reference: &IdOrLabel) -> Result<Vec<Value>> {
        let clients = self.search(&CLIENT, reference)?;
        let client = match reference.resolve(CLIENT.noun, CLIENT.candidates(&clients)?) {
            Ok(client) => client,
            Err(LookupError::NotFound { .. }) => return Ok(Vec::new()),
            Err(ambiguous) => bail!("{ambiguous}"),
        };
        let mut accounts =
            self.all_rows(ACCOUNT.path, &[("client_id", Some(client.to_string()))])?;
        for account in accounts.iter_mut().filter_map(Value::as_object_mut) {
            account.insert(FORMER_LABELS.to_owned(), json!([reference]));
        }
        Ok(accounts)
    }

    /// Fails if `label` is or was the name of a client other than the one whose field `own.0` is
    /// `own.1`. The label could then no longer be used to refer to either.
    pub(crate) fn check_client_label(&self, label: &Label, own: (&str, &str)) -> Result<()> {
        let Some(reference) = label
            .to_string()
            .parse::<IdOrLabel>()
            .ok()
            .filter(|label| is_searchable(label.as_str()))
        else {
            return Ok(());
        };
        let mut others = self.search(&CLIENT, &reference)?;
        others.retain(|client| client.at(own.0) != own.1);
        let found = reference.resolve(CLIENT.noun, CLIENT.candidates(&others)?);
        ensure!(
            matches!(found, Err(LookupError::NotFound { .. })),
            "another client is or was called \"{label}\": choose another label"
        );
        Ok(())
    }

    /// Returns the ID of a custody key, which users can also name by one of its wallets.
    pub(crate) fn find_key(&self, reference: &IdOrLabel) -> Result<Uuid> {
        let mut candidates = KEY.candidates(&self.search(&KEY, reference)?)?;
        if reference.as_id::<Uuid>().is_none() {
            let wallets = self.all_rows(WALLET.path, &[("q", Some(reference.to_string()))])?;
            for wallet in wallets.iter().filter(|wallet| WALLET.owns_label(wallet)) {
                candidates.push((wallet.parse("key_id")?, Some(wallet.text(LABEL))));
            }
        }
        reference.resolve(KEY.noun, candidates).map_err(|error| with_advice(&error, KEY.noun))
    }

    /// Returns the ID of a user or service account.
    pub(crate) fn find_user(&self, reference: &IdOrLabel) -> Result<UserId> {
        if let Some(id) = reference.as_id() {
            return Ok(id);
        }
        let listed = self.get("/users")?;
        let mut candidates = Vec::new();
        for user in listed.items("users") {
            candidates.push((user.parse("user")?, Some(user.text("name"))));
        }
        for account in listed.items("service_accounts") {
            candidates.push((account.parse("service_account")?, None));
        }
        reference.resolve("user", candidates).map_err(|error| with_advice(&error, "user"))
    }

    /// Returns the label or abbreviated ID of the object whose ID is `id`. It is empty if `id` is
    /// null.
    pub(crate) fn name_of(&self, resource: &Resource, id: &Value) -> String {
        let Ok(uuid) = id.parse::<Uuid>("") else { return String::new() };
        let object = if resource.noun == SIGNER.noun {
            // Signers have no route of their own.
            let signers = self.get_for_display("/signers?limit=500");
            signers.items("data").iter().find(|signer| signer.at("signer") == id).cloned()
        } else {
            Some(self.get_for_display(&format!("{}/{uuid}", resource.path)))
        };
        let names = resource.names.iter().filter_map(|name| Some(object.as_ref()?.text(name)));
        names.into_iter().find(|name| !name.is_empty()).unwrap_or_else(|| id.short_id(""))
    }

    /// Like [`Self::name_of`], for a list of IDs.
    pub(crate) fn names_of(&self, resource: &Resource, ids: &[Value]) -> String {
        ids.iter().map(|id| self.name_of(resource, id)).collect::<Vec<_>>().join(", ")
    }

    /// Like [`Self::name_of`], for a user.
    pub(crate) fn user_name(&self, id: &Value) -> String {
        if id.parse("").is_ok_and(|user: UserId| user == UserId::SERVER) {
            return "the server".to_owned();
        }
        let listed = self.get_for_display("/users");
        let user = listed.items("users").iter().find(|user| user.at("user") == id);
        let name = user.map(|user| user.text("name")).filter(|name| !name.is_empty());
        name.unwrap_or_else(|| id.short_id(""))
    }

    /// Returns a client's label with its external ID, which can't be changed, for confirmations.
    pub(crate) fn describe_client(&self, id: &Value) -> String {
        let Ok(uuid) = id.parse::<Uuid>("") else { return String::new() };
        let client = self.get_for_display(&format!("{}/{uuid}", CLIENT.path));
        let details = [client.text(EXTERNAL_ID), id.short_id("")];
        let name = self.name_of(&CLIENT, id);
        let details: Vec<_> =
            details.into_iter().filter(|detail| !detail.is_empty() && *detail != name).collect();
        if details.is_empty() { name } else { format!("{name} ({})", details.join(", ")) }
    }

    /// Like [`Self::describe_client`], for a user, whose name an administrator can change.
    pub(crate) fn describe_user(&self, id: UserId) -> String {
        let (listed, id) = (self.get_for_display("/users"), json!(id));
        let mut all = listed.items("users").iter().chain(listed.items("service_accounts"));
        let user = all.find(|user| [user.at("user"), user.at("service_account")].contains(&&id));
        let user = user.cloned().unwrap_or_default();
        let roles = unless_empty(&user.text("roles"), |roles| format!(" ({roles})"));
        format!("{} {}{roles}", user.text("name"), id.short_id("")).trim_start().to_owned()
    }

    /// Sets an object's label, or proposes the change if it needs a quorum.
    pub(crate) fn rename(
        &self,
        resource: &Resource,
        reference: &IdOrLabel,
        label: &Label,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let noun = resource.noun;
        let id = json!(self.find(resource, reference)?);
        if noun == CLIENT.noun {
            self.check_client_label(label, ("id", &id.text("")))?;
        }
        let old_name = self.name_of(resource, &id);
        let change = json!({ "labeled": format!("{noun}-{}", id.text("")), "label": label });
        // Approvers rely on the labels of wallets and signers.
        if [WALLET.noun, SIGNER.noun].contains(&noun) && old_name != id.short_id("") {
            let action = format!("rename {noun} {old_name} to {label}");
            return self.propose(&json!({ "rename": change }), &action, stdout);
        }
        stdout.report(
            &self.post("/labels", change)?,
            format_args!("Renamed {noun} {old_name} to {label}."),
        )
    }
}

/// Returns whether the server's search finds `text` among former labels, which it indexes as JSON
/// in trigrams.
fn is_searchable(text: &str) -> bool {
    text.chars().count() >= 3 && !text.contains(['"', '\\'])
}

/// Returns what tells an object apart from others with the same name.
fn summary(object: &Value) -> String {
    let parts = [
        object.text(LABEL),
        unless_empty(&object.text(EXTERNAL_ID), |id| format!("external ID {id}")),
        object.text("asset"),
        unless_empty(&object.time("created_at"), |time| format!("created {time}")),
    ];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", ")
}

/// Adds the command that shows the valid references.
pub(crate) fn with_advice(error: &LookupError, noun: &str) -> anyhow::Error {
    match error {
        LookupError::NotFound { .. } => anyhow!("{error}: see `strongroom {noun} list`"),
        LookupError::Ambiguous { .. } => anyhow!("{error}"),
    }
}
