//! The assets that the policy admits, with the decimals that callers need to convert amounts.

use std::collections::BTreeSet;

use strongroom_api_types::responses::AdmittedAsset;

use crate::{
    application::{ApiError, Application, Call, OnMirror, Operation, operation::get},
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadAssets,
            "/api/v1/assets",
            Audience::Public,
            OnMirror::Verified,
            |application, _: Call| async move { admitted_assets(&application) },
        )
        .describe(
            "Lists the assets that the policy admits.",
            "These are the native assets of its networks, and its tokens and NFT collections.",
        )
        .for_one_client(),
    ]
}

crate::application::paging::list_of! {
    /// The native assets, followed by the tokens.
    AssetList: AdmittedAsset
}

fn admitted_assets(application: &Application) -> Result<AssetList, ApiError> {
    application.bus().read(|state| {
        let policy = &state.governance.in_force()?.policy;
        // A payment channel network shares its native asset with the underlying chain.
        let natives: BTreeSet<_> =
            policy.confirmations.keys().map(|network| network.native_asset()).collect();
        let natives = natives.into_iter().map(|asset| (asset, asset.network().decimals(), None));
        let tokens = policy.tokens.0.iter();
        let tokens =
            tokens.map(|(asset, token)| (*asset, token.decimals, Some(token.id.to_string())));
        let data = natives.chain(tokens).map(|(asset, decimals, token_id)| AdmittedAsset {
            id: asset.to_string(),
            object: "asset".to_owned(),
            network: asset.network(),
            symbol: asset.symbol(),
            decimals,
            token_id,
        });
        Ok(data.collect())
    })
}
