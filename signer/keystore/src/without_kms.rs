//! Stands in for `strongroom-kms` in a build without the feature `aws-kms`.
//!
//! The types have no values, so a `[kms]` table fails to parse and no method can be called. Callers
//! thus need no conditional compilation.

#![expect(missing_docs, reason = "`strongroom-kms` documents these items")]

use std::{path::Path, sync::Arc};

use serde::{Deserialize, Deserializer, de::Error};
use strongroom_domain::Timestamp;
use strongroom_secrets::KeyEncryption;

#[derive(Debug, Clone)]
pub enum KmsConfig {}

impl<'de> Deserialize<'de> for KmsConfig {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(D::Error::custom(
            "this binary was built without AWS KMS: remove [kms], or install a build with the \
             Cargo feature `aws-kms`",
        ))
    }
}

impl KmsConfig {
    pub fn resolve_paths(&mut self, _: &Path) {
        match *self {}
    }
}

#[derive(Debug, thiserror::Error)]
pub enum KmsError {}

impl KmsError {
    pub fn is_permanent(&self) -> bool {
        match *self {}
    }
}

pub enum Kms {}

impl Kms {
    pub fn new(settings: &KmsConfig) -> Result<Self, KmsError> {
        match *settings {}
    }

    pub fn credentials_lifetime(&self) -> Result<Option<(Timestamp, Timestamp)>, KmsError> {
        match *self {}
    }

    pub fn sealing_key(self: Arc<Self>, _: &str) -> Arc<dyn KeyEncryption> {
        match *self {}
    }

    pub fn create_secp256k1(&self, _: &str) -> Result<[u8; 33], KmsError> {
        match *self {}
    }

    pub fn secp256k1(&self, _: &str) -> Result<[u8; 33], KmsError> {
        match *self {}
    }

    pub fn sign_secp256k1(
        &self,
        _: &str,
        _: &[u8; 33],
        _: &[u8; 32],
    ) -> Result<[u8; 64], KmsError> {
        match *self {}
    }
}
