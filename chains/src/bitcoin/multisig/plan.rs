//! Plans the first attempt (candidate transaction) of a transfer from a multisig wallet.
//!
//! P2WSH cosigners need the full previous transaction of each input, because nothing else proves
//! the input amounts. Planning therefore takes two steps: the server calls [`Selected::new`],
//! fetches those transactions from a node, and passes them to [`Selected::build`].

use super::{
    super::{
        BitcoinTxParams, BuildError, CHANGE, Chain, CoinSelection,
        plan::{build_reason, select_utxos, spends},
    },
    CosignerSet, Descriptor, UnsignedTx, build,
};
use crate::{Payer, PlanError, PlannedTx};
use std::collections::BTreeMap;
use strongroom_domain::{
    Bytes, Spends,
    transfer::TransferRequest,
    wallet::{OutPoint, Utxo},
};

/// A multisig payment after coin selection, before its transaction is built.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Selected {
    descriptor: Descriptor,
    plan: CoinSelection,
}

impl Selected {
    /// Runs coin selection for `request` at the current fee rates.
    pub fn new(
        payer: &Payer,
        request: &TransferRequest,
        tx_params: &crate::TxParams,
    ) -> Result<Self, PlanError> {
        let fees: BitcoinTxParams = tx_params.read()?;
        let descriptor =
            CosignerSet::from_key(&payer.key).map_err(PlanError::build_failed)?.descriptor;
        let plan = select_utxos(payer, request, descriptor.input_weight(), fees)?;
        Ok(Self { descriptor, plan })
    }

    /// Returns the UTXOs whose previous transactions [`Self::build`] needs. Empty for Taproot,
    /// whose signatures commit to all input amounts.
    pub fn unproven(&self) -> &[Utxo] {
        let needed = UnsignedTx::needs_previous(self.descriptor.script_type());
        if needed { &self.plan.inputs } else { &[] }
    }

    /// Builds the unsigned transaction, and returns it with the UTXOs to reserve.
    ///
    /// `previous` maps each UTXO in [`Self::unproven`] to the raw transaction that created it.
    ///
    /// # Errors
    ///
    /// [`PlanError::NotYet`] if a previous transaction is missing or wrong, and
    /// [`PlanError::Impossible`] for any other failure.
    pub fn build(
        self,
        request: &TransferRequest,
        previous: &BTreeMap<OutPoint, Bytes>,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let chain = Chain::for_network(request.intent.network())?;
        let previous = |outpoint: &OutPoint| previous.get(outpoint).cloned();
        let built = build(chain, &self.descriptor, &request.intent, &self.plan, CHANGE, previous);
        let unsigned = built.map_err(|error| {
            // The node returned the wrong transaction, so a retry may succeed.
            if let BuildError::NoPrevious { .. } = error {
                return PlanError::NotYet(build_reason(error));
            }
            PlanError::Impossible(build_reason(error))
        })?;
        let planned = PlannedTx { unsigned: unsigned.to_bytes(), fee: self.plan.fee };
        Ok((planned, spends(self.plan)))
    }
}
