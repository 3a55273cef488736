//! Forwards clients' identities and payees from a mirror (a read replica of the API) to the
//! compliance server. They never reach the custody server, and the mirror neither stores nor logs
//! them.

use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use strongroom_domain::ClientId;

use super::{link::UnverifiedResponse, writes::Write};
use crate::{
    application::{ApiError, Application},
    reasons,
};

impl Application {
    /// Forwards a body of type `B`, and returns the response as an `R`. Personal data isn't in the
    /// log, so the response can't be confirmed.
    pub(in crate::application) async fn forward_personal_data<B, R>(
        &self,
        write: &Write<'_>,
    ) -> Result<Value, ApiError>
    where
        B: DeserializeOwned,
        R: DeserializeOwned + Serialize,
    {
        let missing = || ApiError::Missing(reasons::compliance_server_not_configured());
        let compliance = write.link.compliance.as_ref().ok_or_else(missing)?;
        self.require_known_client(&write.caller, ClientId(write.id()?))?;
        write.request::<B>()?;
        let post = (write.idempotency_key.as_str(), &write.body);
        let response =
            UnverifiedResponse::fetch(compliance, &write.path, Some(post)).await.result?;
        let stored: R = serde_json::from_value(response).map_err(|_| {
            ApiError::Unavailable("the compliance server's response is malformed".to_owned())
        })?;
        Ok(json!(stored))
    }
}
