//! API operations on keys: generation, refreshes and reshares, share backups, and the proofs of
//! possession of multisig cosigners. One security officer can quarantine a signer. New keys and key
//! changes require a quorum: they are only proposed here, and the `approvals` module collects the
//! votes.

pub(super) mod offline_sessions;
mod safe;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde::Deserialize;
use serde_json::Value;
use strongroom_api_types::requests::{
    NewCosigner, ProveCosigner, RequestChange, RequestKey, StatedReason,
};
use strongroom_chains::{
    backup::check_commitment,
    bitcoin::{
        Chain,
        multisig::{
            CosignerSet, CosignerSetError, KeyExpression, ScriptType, UnsignedTx, script_type,
            to_binary,
        },
    },
};
use strongroom_domain::{
    Bytes, Command, KeyId, Network, ProposalId, SignerId, Timestamp, WalletId, approval_message,
    governance::Role,
    key::{
        ActiveKey, BackedUp, CeremonyPlan, Cosigner, CosignerProven, KeyScheme, PossessionStatus,
        RecoveryDrilled,
    },
    planned_change, restoring_change,
    signer::Quarantined,
};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{
    ApiError, Application, Call, OnMirror, Operation,
    operation::{get, get_with_query, post},
    views,
};
use crate::{
    authorization::LoadShedding,
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(super) fn operations() -> Vec<Operation> {
    [about_creation_and_backups(), about_proofs(), about_changes()].concat()
}

fn about_creation_and_backups() -> Vec<Operation> {
    vec![
        post(
            Op::RequestKey,
            "/api/v1/keys",
            Audience::Admin,
            OnMirror::NotServed,
            Application::request_key,
        )
        .describe(
            "Proposes a new key.",
            "Signers generate the key when enough users have approved it.",
        )
        .roles(&[Role::Initiator, Role::KeyCustodian])
        .step_up()
        .status(202),
        post(
            Op::RecordBackup,
            "/api/v1/keys/{id}/backups",
            Audience::Admin,
            OnMirror::NotServed,
            Application::record_backup,
        )
        .describe(
            "Records the backup of a signer's share.",
            "The signer splits its share into shards for several officers, and signs that it \
             did so.",
        )
        .roles(&[Role::Initiator, Role::KeyCustodian])
        .status(201),
        post(
            Op::RecordDrill,
            "/api/v1/keys/{id}/drills",
            Audience::Admin,
            OnMirror::NotServed,
            Application::record_drill,
        )
        .describe(
            "Records a successful recovery drill.",
            "The signer restored its share from the officers' shards, and signs that it did \
             so.",
        )
        .roles(&[Role::Initiator, Role::KeyCustodian])
        .status(201),
    ]
}

fn about_proofs() -> Vec<Operation> {
    vec![
        get_with_query(
            Op::ReadKeyProof,
            "/api/v1/keys/{id}/proof",
            Audience::Admin,
            OnMirror::Verified,
            |application, call: Call<ProofQuery>| async move {
                application.key_proof(call.id()?, call.request.network)
            },
        )
        .describe(
            "Returns the PSBT that a multisig key's cosigners sign to prove possession.",
            "Each cosigner signs its own copy. The transaction can never be valid.",
        ),
        post(
            Op::ProveCosigner,
            "/api/v1/keys/{id}/proof",
            Audience::Admin,
            OnMirror::NotServed,
            Application::prove_cosigner,
        )
        .describe("Records a multisig cosigner's proof of possession.", "")
        .roles(&[Role::Initiator, Role::KeyCustodian])
        .status(201),
        get(
            Op::ReadDescriptor,
            "/api/v1/wallets/{id}/descriptor",
            Audience::Admin,
            OnMirror::Verified,
            |application, call| async move { application.descriptor(call.id()?) },
        )
        .describe(
            "Returns the output descriptors for watching or recovering a multisig wallet.",
            "",
        ),
        get(
            Op::ReadSafe,
            "/api/v1/wallets/{id}/safe",
            Audience::Admin,
            OnMirror::Verified,
            |application, call| async move { application.safe(call.id()?) },
        )
        .describe(
            "Returns a Safe wallet's owners, and the calls that any account can make for it.",
            "A hot wallet normally makes them. If none can, send them from any account.",
        ),
    ]
}

fn about_changes() -> Vec<Operation> {
    vec![
        post(
            Op::ChangeKey,
            "/api/v1/keys/{id}/changes",
            Audience::Admin,
            OnMirror::NotServed,
            Application::request_change,
        )
        .describe(
            "Proposes a refresh or reshare of a key.",
            "The public key and the addresses stay as they are.",
        )
        .roles(&[Role::Initiator, Role::SecurityOfficer, Role::KeyCustodian])
        .step_up()
        .status(202),
        post(
            Op::QuarantineSigner,
            "/api/v1/signers/{id}/quarantine",
            Audience::Admin,
            OnMirror::NotServed,
            Application::quarantine_signer,
        )
        .describe(
            "Quarantines a signer: no other signer works with it any more.",
            "One security officer can do this at once. Only a quorum can release the signer.",
        )
        .roles(&[Role::SecurityOfficer])
        .step_up()
        .under_load(LoadShedding::NeverRefused),
    ]
}

impl Application {
    /// Returns the policy's networks of the Bitcoin family.
    fn bitcoin_family_networks(&self) -> Vec<&'static Chain> {
        self.bus().read(|state| {
            let policy = state.governance.in_force().ok().map(|governance| &governance.policy);
            let networks = policy.into_iter().flat_map(|policy| policy.confirmations.keys());
            networks.filter_map(|network| Chain::for_network(*network).ok()).collect()
        })
    }

    async fn request_key(self, call: Call<RequestKey>) -> Result<views::KeyRequested, ApiError> {
        let Call { caller, request, idempotency, .. } = call;
        let RequestKey { protocol, threshold, participants, cosigners, waivers, expires_in_s } =
            request;
        let key = KeyId(Uuid::now_v7());
        let proposal = ProposalId(self.bus().new_id());
        let expires_at = self.expiry(expires_in_s);
        let plan = CeremonyPlan { key, protocol, threshold, participants, waivers };
        let initiator = caller.user;
        // The key's wallets can only be on a network of the policy, so a cosigner's key must fit
        // one of these.
        let networks = self.bitcoin_family_networks();
        // Only multisig keys have a script type. The command refuses cosigners for other keys, so
        // any default will do.
        let script_type = script_type(protocol).unwrap_or(ScriptType::P2wsh);
        let cosigners = cosigners.into_iter().map(|NewCosigner { name, key }| {
            match KeyExpression::import(&key, script_type, &networks) {
                Ok(key) => Ok(Cosigner { name, key: key.to_string() }),
                Err(error) => {
                    Err(ApiError::Malformed(format!("the key of cosigner {name}: {error}")))
                }
            }
        });
        let cosigners = cosigners.collect::<Result<Vec<_>, _>>()?;
        let command = Command::RequestKey { proposal, plan, cosigners, initiator, expires_at };
        let response = views::KeyRequested {
            key,
            proposal,
            expires_at: expires_at.to_string(),
            position: None,
        };
        self.respond(&caller, idempotency, command, response).await
    }
}

/// The unmodified file that `strongroom-signer share backup` wrote. Its format is internal to the signer.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[schema(value_type = Object)]
#[serde(transparent)]
struct RecordBackup(BackedUp);

/// The unmodified file that `strongroom-signer share drill` wrote. Its format is internal to the signer.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[schema(value_type = Object)]
#[serde(transparent)]
struct RecordDrill(RecoveryDrilled);

impl Application {
    /// Records a signer's signed message that it split its share among officers.
    async fn record_backup(
        self,
        call: Call<RecordBackup>,
    ) -> Result<views::BackupRecorded, ApiError> {
        let key: KeyId = call.id()?;
        let Call { caller, request: RecordBackup(backed_up), idempotency, .. } = call;
        let signer = backed_up.signer;
        self.bus().read(|state| {
            let stored_key = state.keys.get(&key);
            let missing = || ApiError::NotFound { what: "key", id: key.to_string() };
            let active = stored_key.ok_or_else(missing)?.existing()?;
            // The command has clearer refusals for a signer without a share, and for another epoch.
            let participant = active.index_of(signer).filter(|_| backed_up.epoch == active.epoch);
            let Some(participant) = participant else { return Ok(()) };
            let protocol = active.plan.protocol;
            let commitment = &backed_up.commitment;
            check_commitment(protocol, &active.public_package, participant, commitment)
                .map_err(|error| ApiError::Malformed(error.to_string()))
        })?;
        let response = views::BackupRecorded {
            key: key.to_string(),
            signer: signer.to_string(),
            position: None,
        };
        self.respond(&caller, idempotency, Command::BackUpKey { key, backed_up }, response).await
    }

    /// Records a signer's signed message that the officers' shards restored its share.
    async fn record_drill(
        self,
        call: Call<RecordDrill>,
    ) -> Result<views::BackupRecorded, ApiError> {
        let key: KeyId = call.id()?;
        let Call { caller, request: RecordDrill(drilled), idempotency, .. } = call;
        let response = views::BackupRecorded {
            key: key.to_string(),
            signer: drilled.signer.to_string(),
            position: None,
        };
        self.respond(&caller, idempotency, Command::DrillKey { key, drilled }, response).await
    }

    /// Returns the number of overdue recovery drills, and the number of current shares without a
    /// backup.
    pub fn backup_counts(&self) -> (usize, usize) {
        let now = self.bus().now();
        self.bus().read(|state| {
            let keys = state.keys.values().filter_map(|key| key.existing().ok());
            let in_shares = keys.filter(|key| key.plan.protocol.scheme() == KeyScheme::Threshold);
            let due_times: Vec<_> = in_shares
                .flat_map(|key| {
                    key.participants.values().map(move |participant| {
                        let backup = key
                            .backups
                            .get(participant)
                            .filter(|backup| backup.epoch == key.epoch)?;
                        Some(drill_due_at(
                            key.drilled.get(participant).copied().unwrap_or(backup.taken_at),
                        ))
                    })
                })
                .collect();
            let overdue = due_times.iter().flatten().filter(|due_at| **due_at < now).count();
            (overdue, due_times.iter().filter(|due_at| due_at.is_none()).count())
        })
    }
}

/// The query of a multisig key's proof of possession.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ProofQuery {
    /// The network of the cosigners' wallet software, which determines whether extended keys are
    /// `xpub` or `tpub`. Default: one of the policy's networks, a mainnet if there is one.
    #[param(value_type = Option<String>)]
    network: Option<Network>,
}

/// A multisig key, and the transaction that its cosigners sign.
struct KeyToProve {
    active: ActiveKey,
    cosigner_set: CosignerSet,
    unsigned: UnsignedTx,
}

fn malformed(error: impl std::fmt::Display) -> ApiError {
    ApiError::Malformed(error.to_string())
}

impl Application {
    fn key_to_prove(&self, id: KeyId, network: Option<Network>) -> Result<KeyToProve, ApiError> {
        let missing = || ApiError::NotFound { what: "key", id: id.to_string() };
        let (active, log) = self.bus().read(|state| {
            let active = state.keys.get(&id).ok_or_else(missing)?.existing()?.clone();
            Ok::<_, ApiError>((active, state.governance.in_force()?.log))
        })?;
        let cosigner_set = self.stop_if_corrupt(cosigner_set_of(&active))?;
        let network = network.or_else(|| {
            let chains = self.bitcoin_family_networks().into_iter();
            Some(chains.min_by_key(|chain| !chain.key_kind.is_mainnet())?.network)
        });
        let chain = Chain::for_network(network.unwrap_or(Network::BITCOIN)).map_err(malformed)?;
        let message =
            approval_message::proof_of_possession(log, id, active.epoch, active.proof_identity());
        let unsigned = UnsignedTx::for_possession(chain, &cosigner_set.descriptor, &message)
            .map_err(malformed)?;
        Ok(KeyToProve { active, cosigner_set, unsigned })
    }

    fn key_proof(
        &self,
        id: KeyId,
        network: Option<Network>,
    ) -> Result<views::CosignerProof, ApiError> {
        let KeyToProve { active, cosigner_set, unsigned } = self.key_to_prove(id, network)?;
        let each = cosigner_set.descriptor.keys().iter().enumerate().map(|(index, key)| {
            let place = place_of(index);
            views::KeyCosigner {
                place,
                name: cosigner_set.name(index).map(ToString::to_string),
                signer: cosigner_set.signer(index),
                key: key.to_string(),
                proven: active.parts.contains_key(&place),
            }
        });
        Ok(views::CosignerProof {
            key: id.to_string(),
            epoch: active.epoch,
            proven: matches!(active.proof, PossessionStatus::Given { epoch } if epoch == active.epoch),
            network: unsigned.chain().network.to_string(),
            descriptor: cosigner_set.descriptor.export(unsigned.chain().key_kind),
            cosigners: each.collect(),
            psbt: STANDARD.encode(unsigned.to_bytes().as_slice()),
        })
    }

    /// Records every cosigner's signature in a signed proof. Recording one again changes nothing,
    /// so if the server stops partway, a retry records the rest.
    async fn prove_cosigner(
        self,
        call: Call<ProveCosigner>,
    ) -> Result<views::CosignerProof, ApiError> {
        let key: KeyId = call.id()?;
        let Call { caller, request: ProveCosigner { psbt }, idempotency, .. } = call;
        let KeyToProve { active, unsigned, .. } = self.key_to_prove(key, None)?;
        let returned = to_binary(psbt.as_bytes()).map_err(malformed)?;
        for partial in unsigned.partials(&returned).map_err(malformed)? {
            let cosigner = place_of(partial.key_index);
            // The transaction has one input, so this is one signature.
            let signature = Bytes(partial.signatures.concat());
            let proven = CosignerProven { epoch: active.epoch, cosigner, signature };
            let idempotency = idempotency.clone().part(&cosigner.to_string());
            let command = Command::ProveCosigner { key, proven };
            self.execute(&caller, idempotency, command, Value::Null).await?;
        }
        self.key_proof(key, None)
    }

    fn descriptor(&self, id: WalletId) -> Result<views::WalletDescriptor, ApiError> {
        let missing = || ApiError::NotFound { what: "wallet", id: id.to_string() };
        let (network, active) = self.bus().read(|state| {
            let active_wallet = state.wallets.get(&id).ok_or_else(missing)?.active()?;
            let active =
                state.keys.get(&active_wallet.key).ok_or_else(missing)?.existing()?.clone();
            Ok::<_, ApiError>((active_wallet.network, active))
        })?;
        let cosigner_set = self.stop_if_corrupt(cosigner_set_of(&active))?;
        let chain =
            Chain::for_network(network).map_err(|error| ApiError::Malformed(error.to_string()))?;
        let [deposit, change] = cosigner_set.descriptor.export_branches(chain.key_kind);
        Ok(views::WalletDescriptor {
            wallet: id.to_string(),
            network: network.to_string(),
            descriptor: cosigner_set.descriptor.export(chain.key_kind),
            deposit,
            change,
        })
    }
}

/// Converts an index among a descriptor's keys into its 1-based position.
fn place_of(key_index: usize) -> u16 {
    u16::try_from(key_index.saturating_add(1)).unwrap_or(u16::MAX)
}

/// Returns the cosigners of a multisig key. Any other key is the caller's mistake, whereas a
/// descriptor that doesn't match its cosigners means that the log is corrupt.
fn cosigner_set_of(active: &ActiveKey) -> Result<CosignerSet, ApiError> {
    CosignerSet::from_key(active).map_err(|error| match error {
        CosignerSetError::Protocol { .. } => ApiError::Malformed(error.to_string()),
        CosignerSetError::Signer { .. }
        | CosignerSetError::Unpublished { .. }
        | CosignerSetError::Owner { .. }
        | CosignerSetError::Cosigner { .. }
        | CosignerSetError::NotCanonical { .. }
        | CosignerSetError::Descriptor(_)
        | CosignerSetError::WrongDescriptor => {
            ApiError::Corrupt(format!("the key {} in the log is corrupt: {error}", active.plan.key))
        }
    })
}

impl Application {
    /// Proposes a refresh or reshare of a key.
    async fn request_change(
        self,
        call: Call<RequestChange>,
    ) -> Result<views::KeyChangeRequested, ApiError> {
        let key: KeyId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let RequestChange { dropped, joining, restore, expires_in_s } = request;
        let change = if let Some(lost) = restore {
            let Some(successor) = joining else {
                let reason = "`restore` needs the signer that receives the share, in `joining`";
                return Err(ApiError::Malformed(reason.to_owned()));
            };
            self.bus().read(|state| restoring_change(state, key, dropped, lost, successor))?
        } else {
            self.bus().read(|state| planned_change(state, key, dropped, joining))?
        };
        let proposal = ProposalId(self.bus().new_id());
        let expires_at = self.expiry(expires_in_s);
        let response = views::KeyChangeRequested {
            key,
            proposal,
            expires_at: expires_at.to_string(),
            change: views::json(&change),
            position: None,
        };
        let initiator = caller.user;
        let command = Command::RequestKeyChange { proposal, change, initiator, expires_at };
        self.respond(&caller, idempotency, command, response).await
    }

    async fn quarantine_signer(
        self,
        call: Call<StatedReason>,
    ) -> Result<views::SignerQuarantined, ApiError> {
        let signer: SignerId = call.id()?;
        let Call { caller, request, idempotency, .. } = call;
        let quarantined = Quarantined { user: caller.user, reason: request.reason };
        let command = Command::QuarantineSigner { signer, quarantined };
        let response = views::SignerQuarantined { signer: signer.to_string(), position: None };
        self.respond(&caller, idempotency, command, response).await
    }
}

/// Returns when the next recovery drill is due: 90 days after the backup or its last drill.
pub(super) fn drill_due_at(last: Timestamp) -> Timestamp {
    last.plus_seconds(90 * 86_400)
}
