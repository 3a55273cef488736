//! Resolves a requested contract call against the full function signature in the allowlist.

use std::collections::BTreeMap;
use strongroom_api_types::RequestedCall;
use strongroom_domain::{
    Address, Asset, ErrorCode, Refusal, State,
    call::{Call, Function, ValueType},
    reasons,
};

/// Returns the contract call that a request makes. A request without a function calls `receive()`
/// if it pays the native asset to a contract that has one, and is otherwise a plain transfer.
pub(in crate::application) fn complete(
    state: &State,
    requested: Option<&RequestedCall>,
    asset: Asset,
    contract: &Address,
) -> Result<Option<Call>, Refusal> {
    let governance = state.governance.in_force()?;
    let functions = governance.policy.functions(asset.network(), contract);
    let Some(requested) = requested else {
        let receive = functions.iter().find(|function| function.as_str() == Function::RECEIVE);
        let receive = receive.filter(|_| asset.is_native()).cloned();
        return Ok(receive.map(|function| Call { function, values: BTreeMap::new() }));
    };
    let function = Function::find(functions, &requested.function, asset)?.clone();
    let mut values = requested.values.clone();
    for parameter in function.parameters(asset.network()) {
        if parameter.value_type == ValueType::Address
            && let Some(value) = values.get_mut(parameter.name)
        {
            let address =
                strongroom_chains::parse_address(asset.network(), value).map_err(|error| {
                    Refusal::new(
                        ErrorCode::CallInvalid,
                        reasons::call_value_not_an_address(parameter.name).with_diagnostic(error),
                    )
                })?;
            *value = address.to_string();
        }
    }
    Ok(Some(Call { function, values }))
}
