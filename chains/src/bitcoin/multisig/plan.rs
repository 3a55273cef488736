//! Plans the first payment of a multisig wallet. Cosigners of a P2WSH wallet need the whole
//! transactions that created the UTXOs, because nothing else proves the amounts. So between
//! [`Selected::new`] and [`Selected::build`] the caller asks a node for them.

use super::{
    super::{
        BitcoinTxParams, BuildError, CHANGE, Chain, CoinSelection,
        plan::{select_utxos, spends},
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

/// A payment whose UTXOs and fee are chosen, but whose transaction isn't built yet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Selected {
    descriptor: Descriptor,
    plan: CoinSelection,
}

impl Selected {
    /// Selects the UTXOs for the current fees.
    pub fn new(
        payer: &Payer,
        request: &TransferRequest,
        tx_params: &crate::TxParams,
    ) -> Result<Self, PlanError> {
        let fees: BitcoinTxParams = tx_params.read()?;
        let descriptor =
            CosignerSet::from_key(&payer.key).map_err(PlanError::impossible)?.descriptor;
        let plan = select_utxos(payer, request, descriptor.input_weight(), fees)?;
        Ok(Self { descriptor, plan })
    }

    /// The UTXOs for which [`Self::build`] needs the whole transactions that created them. Empty
    /// for Taproot, whose signatures commit to all amounts.
    pub fn unproven(&self) -> &[Utxo] {
        let needed = UnsignedTx::needs_previous(self.descriptor.script_type());
        if needed { &self.plan.inputs } else { &[] }
    }

    pub fn build(
        self,
        request: &TransferRequest,
        previous: &BTreeMap<OutPoint, Bytes>,
    ) -> Result<(PlannedTx, Spends), PlanError> {
        let chain = Chain::for_network(request.intent.network())?;
        let previous = |outpoint: &OutPoint| previous.get(outpoint).cloned();
        let built = build(chain, &self.descriptor, &request.intent, &self.plan, CHANGE, previous);
        let unsigned = built.map_err(|error| {
            // The node returned a wrong transaction.
            if let BuildError::NoPrevious { .. } = error {
                return PlanError::not_yet(error);
            }
            PlanError::impossible(error)
        })?;
        let planned = PlannedTx { unsigned: unsigned.to_bytes(), fee: self.plan.fee };
        Ok((planned, spends(self.plan)))
    }
}
