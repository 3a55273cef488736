//! Waivers: the guarantees that a key may lack, because its device or scheme can't give them.
//!
//! They are part of the key's plan, so the quorum approves them and each signer reads them from the
//! log. They can't be changed later.

use std::collections::BTreeSet;
use strongroom_primitives::named_enum;

named_enum! {
    /// A check that signers skip for one key. Most concern an HSM key's PKCS#11 attributes.
    pub enum Waiver {
        /// The HSM needn't report that it generated the key and has never exposed it (`CKA_LOCAL`,
        /// `CKA_ALWAYS_SENSITIVE` and `CKA_NEVER_EXTRACTABLE`).
        UnprovenOrigin = "unproven_origin",
        /// The key is generated with `CKA_EXTRACTABLE`, so that it can be backed up under a
        /// wrapping key. This includes [`Self::UnprovenOrigin`], which a restored copy needs.
        ExportableUnderWrap = "exportable_under_wrap",
        /// A signing key may also derive secrets or decrypt (`CKA_DERIVE` and `CKA_DECRYPT`).
        MultiPurpose = "multi_purpose",
        /// A key with a threshold of 1 may hold real funds, although one signer can spend them.
        SingleSigner = "single_signer",
    }
}

/// The waivers of one key. Empty means that every check applies.
pub type Waivers = BTreeSet<Waiver>;

impl Waiver {
    /// Returns the names of `waivers`, separated by commas.
    pub fn list(waivers: &Waivers) -> String {
        waivers.iter().map(|waiver| waiver.name()).collect::<Vec<_>>().join(", ")
    }

    /// Returns the warning in approval messages. Approvers sign it, so it must not be reworded.
    pub(crate) const fn warning(self) -> &'static str {
        match self {
            Self::UnprovenOrigin => {
                "the HSM needn't prove that it made the key, so a copy may exist elsewhere"
            }
            Self::ExportableUnderWrap => {
                "the key can be exported and imported, so the HSM's users may obtain a copy"
            }
            Self::MultiPurpose => "the HSM may also use the key to derive secrets or to decrypt",
            Self::SingleSigner => "the key may hold real funds, which one signer alone can take",
        }
    }
}
