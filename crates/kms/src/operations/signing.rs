//! Helpers that Sign and Verify share.

use keystead_api::{Error, kms, messages};
use keystead_crypto::spec;
use keystead_region::audit::Parameters;
use keystead_state::Key;
use keystead_types::{MessageType, SigningAlgorithm};

use super::key_material::parse_name;

/// A signing algorithm and a message type.
#[derive(Clone, Copy)]
pub(super) struct Scheme {
    pub(super) algorithm: SigningAlgorithm,
    pub(super) message_type: MessageType,
}

impl Scheme {
    /// Parses the scheme of a request. The default message type is `RAW`.
    pub(super) fn of(
        algorithm: kms::SigningAlgorithmSpec,
        message_type: kms::MessageType,
    ) -> Result<Self, Error> {
        let message_type = match message_type {
            kms::MessageType::Unspecified => MessageType::Raw,
            stated => parse_name(stated.as_text())?,
        };
        Ok(Self { algorithm: parse_name(algorithm.as_text())?, message_type })
    }

    /// Rejects an algorithm, message type or message length that the key does not support.
    pub(super) fn check_key_supports(self, key: &Key, message: &[u8]) -> Result<(), Error> {
        let Self { algorithm, message_type } = self;
        let signing = spec::of(key.spec)
            .signing(algorithm)
            .ok_or_else(|| messages::algorithm_incompatible(algorithm, key.spec))?;
        let taken = signing
            .message(message_type)
            .ok_or_else(|| messages::message_type_not_supported(algorithm, message_type))?;
        match taken.length {
            Some(length) if length != message.len() => {
                Err(messages::invalid_digest_length(algorithm))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the name of the message type. The default is `RAW`.
pub(super) fn message_type(message_type: kms::MessageType) -> &'static str {
    match message_type {
        kms::MessageType::Unspecified => MessageType::Raw.as_str(),
        stated => stated.as_text(),
    }
}

pub(super) fn audit_parameters(
    key_id: &Option<String>,
    algorithm: kms::SigningAlgorithmSpec,
    message_type: kms::MessageType,
    dry_run: Option<bool>,
) -> Parameters {
    Parameters::new()
        .text("keyId", key_id)
        .name("messageType", self::message_type(message_type))
        .name("signingAlgorithm", algorithm.as_text())
        .flag("dryRun", dry_run)
}
