//! `/wallets/new`: a user chooses a network and a key scheme. One proposal creates an MPC key with
//! its wallet. An HSM or multisig key is proposed first, and gets its wallet once it is ready.

use askama::Template;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, op::Op, rest::Problem};
use strongroom_domain::{
    KeyId, Network, Pool, PoolKind, SignatureKind, SignerId, State, WalletId,
    key::{ActiveKey, KeyScheme, PossessionStatus, Protocol, Waiver},
    wallet::Tier,
};
use strongroom_projections::{ClientRow, SignerCondition, SignerRow};

use crate::{
    assurance::pools::pool_name,
    format::{network_name, short_id},
    frame::{Page, PageContext},
    keys::{describe_protocol, rotation::active_wallet, wallet_name},
    list::Choice,
    security::{name_of_signer, signer_name, signers},
};

/// The number of external cosigners for which the form has fields.
const MAX_COSIGNERS: usize = 4;
/// The most keys without a wallet that are offered.
const MAX_SPARE_KEYS: usize = 100;
/// The most dedicated pools that are offered. The newest clients are the likeliest to need a wallet.
const MAX_DEDICATED_POOLS: u32 = 200;

#[derive(Default, Deserialize)]
#[serde(default)]
struct NewWalletQuery {
    network: Option<Network>,
    scheme: Option<KeySource>,
    /// A key without a wallet, which the new wallet is to use.
    key: Option<KeyId>,
    /// The wallet that is to be rotated to the new one.
    replaces: Option<WalletId>,
}

/// Where the wallet's key comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum KeySource {
    Mpc,
    Hsm,
    Multisig,
    Existing,
}

impl KeySource {
    const fn for_protocol(protocol: Protocol) -> Self {
        match protocol.scheme() {
            KeyScheme::Threshold => Self::Mpc,
            KeyScheme::SingleKey => Self::Hsm,
            KeyScheme::Multisig => Self::Multisig,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Mpc => "mpc",
            Self::Hsm => "hsm",
            Self::Multisig => "multisig",
            Self::Existing => "existing",
        }
    }

    const fn title(self) -> &'static str {
        match self {
            Self::Mpc => "MPC key",
            Self::Hsm => "HSM key",
            Self::Multisig => "Multisig",
            Self::Existing => "Existing key",
        }
    }

    const fn operation(self) -> Op {
        match self {
            Self::Mpc | Self::Existing => Op::CreateWallet,
            Self::Hsm | Self::Multisig => Op::RequestKey,
        }
    }
}

/// Returns the protocols whose signatures the network accepts.
fn protocols(network: Network) -> &'static [Protocol] {
    use Protocol as P;
    match network.signs() {
        SignatureKind::Taproot => &[P::FrostSecp256k1Tr, P::MultisigP2wsh, P::MultisigP2tr],
        SignatureKind::Ecdsa if network.has_calls() => {
            &[P::Dkls23Secp256k1, P::Pkcs11Secp256k1, P::AwsKmsSecp256k1, P::MultisigSafe]
        }
        SignatureKind::Ecdsa => &[P::Dkls23Secp256k1, P::Pkcs11Secp256k1, P::AwsKmsSecp256k1],
        SignatureKind::Ed25519 => &[P::FrostEd25519, P::Pkcs11Ed25519, P::VaultEd25519],
    }
}

#[derive(Template)]
#[template(path = "new-wallet.html")]
struct NewWallet<'a> {
    context: &'a PageContext,
    /// The networks for which the policy sets confirmations. The server refuses wallets on others.
    networks: Vec<NetworkChoice>,
    chosen: Option<NetworkChoice>,
    key: Option<KeyId>,
    schemes: Vec<KeySource>,
    scheme: KeySource,
    protocols: Vec<Choice>,
    signers: Vec<SignerChoice>,
    spare_keys: Vec<SpareKey>,
    /// The preselected tier.
    tier: Tier,
    /// The pools on offer. The first is preselected.
    pools: Vec<Choice>,
    predecessor: Option<Predecessor>,
}

struct NetworkChoice {
    id: Network,
    name: String,
}

impl NetworkChoice {
    fn new(id: Network) -> Self {
        Self { id, name: network_name(id) }
    }
}

struct SignerChoice {
    id: SignerId,
    name: String,
    note: String,
    is_chosen: bool,
}

/// An active key that has no wallet and isn't waiting for its proof of possession.
struct SpareKey {
    id: KeyId,
    protocol: Protocol,
    words: String,
    is_air_gapped: bool,
}

/// The wallet that the new one replaces, whose settings are the defaults.
struct Predecessor {
    wallet: WalletId,
    name: String,
    network: Network,
    tier: Tier,
    pool: Pool,
    key: ActiveKey,
}

impl Predecessor {
    fn read(context: &PageContext, wallet: WalletId) -> Option<Self> {
        let name = wallet_name(context, wallet);
        let predecessor = context.state(|state| {
            let active = active_wallet(state, wallet)?;
            let key = state.keys.get(&active.key)?.existing().ok()?.clone();
            let (network, tier, pool) = (active.network, active.tier, active.pool);
            Some(Self { wallet, name, network, tier, pool, key })
        });
        predecessor.filter(|_| context.may(Op::ReadKey))
    }
}

impl NewWallet<'_> {
    /// Returns the page that follows the wallet's creation. A successor leads back to the rotation.
    fn next_page(&self) -> String {
        let id = placeholder!(Wallet.id);
        self.predecessor.as_ref().map_or_else(
            || format!("/wallets/{id}"),
            |old| {
                format!("/security/keys/{}?wallet={}&successor={id}", old.key.plan.key, old.wallet)
            },
        )
    }

    fn suggested_name(&self) -> String {
        self.predecessor.as_ref().map_or_default(|old| successor_name(&old.name))
    }

    fn has_preselection(&self) -> bool {
        self.signers.iter().any(|signer| signer.is_chosen)
    }

    /// Returns the predecessor's threshold if its signers are preselected, and otherwise nothing.
    fn threshold(&self) -> String {
        let old = self.predecessor.as_ref().filter(|_| self.has_preselection());
        old.map_or_default(|old| old.key.plan.threshold.to_string())
    }

    /// Returns whether the key's signers will own a Safe, which has no external cosigners.
    fn is_safe(&self) -> bool {
        self.scheme == KeySource::Multisig
            && self.chosen.as_ref().is_some_and(|network| network.id.has_calls())
    }

    /// Returns whether the key has a threshold of 1 and is meant for real funds.
    fn needs_single_signer_waiver(&self) -> bool {
        self.scheme == KeySource::Hsm
            && self.chosen.as_ref().is_some_and(|network| network.id.may_have_real_funds())
    }

    /// Returns the defaults of a key's request. The multisig form overrides both.
    fn key_request(&self) -> Value {
        let threshold: u16 = if self.scheme == KeySource::Hsm { 1 } else { 2 };
        json!({
            (api_field!(RequestKey.threshold)): threshold,
            (api_field!(RequestKey.cosigners)): [],
        })
    }
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let NewWalletQuery { network, scheme, key, replaces } = context.query()?;
    let signers = signers(&context).await?;
    let mut spare_keys = context.state(|state| spare_keys(state, key, &signers));
    spare_keys.retain(|_| context.may(Op::ReadKeys));
    let mut networks = context.networks();
    networks.retain(|network| {
        let fits = |spare: &SpareKey| protocols(*network).contains(&spare.protocol);
        context.application.has_node(*network)
            && !network.has_own_node()
            && (key.is_none() || spare_keys.iter().any(fits))
    });
    let predecessor = replaces.and_then(|wallet| Predecessor::read(&context, wallet));
    let network = predecessor.as_ref().map(|old| old.network).or(network);
    let chosen = network.filter(|network| networks.contains(network));
    let accepted = chosen.map_or_default(|network| protocols(network).to_vec());
    spare_keys.retain(|spare| accepted.contains(&spare.protocol));
    let mut schemes: Vec<_> = accepted.iter().copied().map(KeySource::for_protocol).collect();
    schemes.dedup();
    schemes.extend((!spare_keys.is_empty()).then_some(KeySource::Existing));

    let old_key = predecessor.as_ref().map(|old| &old.key);
    let old_scheme = old_key.map(|key| KeySource::for_protocol(key.plan.protocol));
    let scheme = scheme.or(key.map(|_| KeySource::Existing)).or(old_scheme);
    let scheme = scheme.filter(|scheme| schemes.contains(scheme)).unwrap_or(KeySource::Mpc);
    let old_tier = predecessor.as_ref().map_or(Tier::Hot, |old| old.tier);
    let tier = match spare_keys.first().filter(|_| scheme == KeySource::Existing) {
        Some(spare) if spare.is_air_gapped => Tier::Cold,
        Some(spare) if spare.protocol == Protocol::MultisigSafe => Tier::Warm,
        Some(_) | None => old_tier.min(Tier::Warm),
    };
    let of_scheme = accepted.iter().filter(|it| KeySource::for_protocol(**it) == scheme);
    let page = NewWallet {
        context: &context,
        networks: networks.into_iter().map(NetworkChoice::new).collect(),
        chosen: chosen.map(NetworkChoice::new),
        key,
        schemes,
        scheme,
        protocols: of_scheme.map(|it| Choice::new(it.name(), describe_protocol(*it).1)).collect(),
        signers: signer_choices(&signers, scheme, old_key.filter(|_| old_scheme == Some(scheme))),
        spare_keys,
        tier,
        pools: pool_choices(&context, predecessor.as_ref()).await?,
        predecessor,
    };
    Ok(context.page("New wallet", &page)?.narrow())
}

/// Returns the pools that the wallet can join. A successor must be in its predecessor's.
async fn pool_choices(
    context: &PageContext,
    predecessor: Option<&Predecessor>,
) -> Result<Vec<Choice>, ApiError> {
    let choice = |pool: Pool| Choice::new(&pool.to_string(), &pool_name(context, pool));
    if let Some(old) = predecessor {
        return Ok(vec![choice(old.pool)]);
    }
    let filter = ClientRow::pool.equals(PoolKind::Dedicated);
    let clients: Vec<ClientRow> = context.readable(filter, MAX_DEDICATED_POOLS).await?;
    let dedicated = clients.iter().map(|row| Pool::Dedicated(row.client));
    Ok([Pool::Omnibus, Pool::House].into_iter().chain(dedicated).map(choice).collect())
}

/// Returns the newest keys that can get a wallet, or only `wanted` if it is given.
fn spare_keys(state: &State, wanted: Option<KeyId>, signers: &[SignerRow]) -> Vec<SpareKey> {
    let Ok(governance) = state.governance.in_force() else { return Vec::new() };
    let keys = state.keys.values().rev().filter_map(|key| key.active().ok());
    let spare = keys.filter(|key| {
        key.wallets.is_empty()
            && key.proof != PossessionStatus::Awaited
            && wanted.is_none_or(|wanted| wanted == key.plan.key)
    });
    let describe = |key: &ActiveKey| {
        let ids = key.participants.values();
        let connected = ids.clone().filter(|id| !governance.is_offline(**id)).count();
        let names: Vec<_> = ids.map(|id| name_of_signer(*id, signers)).collect();
        let (scheme, _) = describe_protocol(key.plan.protocol);
        let id = key.plan.key;
        SpareKey {
            id,
            protocol: key.plan.protocol,
            words: format!("{scheme} key …{} at {}", short_id(id), names.join(", ")),
            is_air_gapped: connected.saturating_add(key.cosigners.len())
                < usize::from(key.plan.threshold),
        }
    };
    spare.take(MAX_SPARE_KEYS).map(describe).collect()
}

/// Returns the signers that can hold a key of this scheme. The participants of `old_key` are
/// preselected, but only if all of them still qualify.
fn signer_choices(
    signers: &[SignerRow],
    scheme: KeySource,
    old_key: Option<&ActiveKey>,
) -> Vec<SignerChoice> {
    let choice = |row: &SignerRow| {
        let condition = row.condition(None);
        let is_excluded = condition == SignerCondition::Quarantined
            || (matches!(condition, SignerCondition::AirGapped | SignerCondition::SimulatedAirGap)
                && scheme == KeySource::Mpc);
        let note = match &row.hsm {
            None => crate::format::capitalized(condition.words()),
            Some(hsm) => format!("{}. HSM: {hsm}", crate::format::capitalized(condition.words())),
        };
        (!is_excluded && !row.retired).then(|| SignerChoice {
            id: row.signer,
            name: signer_name(row),
            note,
            is_chosen: false,
        })
    };
    let mut choices: Vec<_> = signers.iter().filter_map(choice).collect();
    let old: Vec<_> = old_key.into_iter().flat_map(ActiveKey::signers).collect();
    if old.iter().all(|id| choices.iter().any(|choice| choice.id == *id)) {
        for choice in &mut choices {
            choice.is_chosen = old.contains(&choice.id);
        }
    }
    choices
}

/// Suggests a successor's name: `Hot BTC` becomes `Hot BTC 2`, and that becomes `Hot BTC 3`.
fn successor_name(name: &str) -> String {
    let numbered = name.rsplit_once(' ');
    let next = numbered.and_then(|(stem, n)| Some((stem, n.parse::<u8>().ok()?.checked_add(1)?)));
    let (stem, number) = next.unwrap_or((name, 2));
    format!("{stem} {number}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_successors_name_counts_up() {
        assert_eq!(successor_name("Hot BTC"), "Hot BTC 2");
        assert_eq!(successor_name("Hot BTC 2"), "Hot BTC 3");
        assert_eq!(successor_name("Treasury 2026"), "Treasury 2026 2");
    }
}
