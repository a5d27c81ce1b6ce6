//! The signing algorithm and message type of Sign and Verify.

use keystead_api::{Error, kms, messages};
use keystead_crypto::spec;
use keystead_policy::{Action, condition};
use keystead_state_machine::Key;
use keystead_types::{MessageType, SigningAlgorithm};

use super::key_material::parse_enum;
use super::{DeferredResult, Parameters, Target, require_valid};

pub(super) struct SigningScheme {
    pub(super) algorithm: DeferredResult<SigningAlgorithm>,
    pub(super) message_type: MessageType,
}

impl SigningScheme {
    /// Parses the scheme of a request. The default message type is `RAW`.
    pub(super) fn parse(algorithm: kms::SigningAlgorithmSpec, message: kms::MessageType) -> Self {
        let message_type = match message {
            kms::MessageType::Unspecified | kms::MessageType::Raw => MessageType::Raw,
            kms::MessageType::Digest => MessageType::Digest,
            kms::MessageType::ExternalMu => MessageType::ExternalMu,
            kms::MessageType::PreHash => MessageType::PreHash,
        };
        Self { algorithm: parse_enum(algorithm.as_text()), message_type }
    }

    /// Returns the key to authorise, with the algorithm and message type as condition keys.
    pub(super) fn target<'a>(&self, key_id: &'a str, action: Action) -> Target<'a> {
        Target::key_or_alias(key_id, action)
            .with_condition(condition!("kms:SigningAlgorithm"), self.algorithm_name())
            .with_condition(condition!("kms:MessageType"), self.message_type.as_str())
    }

    /// Rejects an algorithm, message type or message length that the key does not support.
    pub(super) fn check_key_supports(&self, key: &Key, message: &[u8]) -> Result<(), Error> {
        let (algorithm, message_type) = (*require_valid(&self.algorithm)?, self.message_type);
        let signing = spec::lookup(key.spec)
            .signing(algorithm)
            .ok_or_else(|| messages::algorithm_incompatible(algorithm, key.spec))?;
        let taken = signing
            .message_rule(message_type)
            .ok_or_else(|| messages::message_type_not_supported(algorithm, message_type))?;
        match taken.length {
            Some(length) if length != message.len() => {
                Err(messages::invalid_digest_length(algorithm))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn audit_parameters(&self, key_id: &Option<String>) -> Parameters {
        Parameters::new()
            .text("keyId", key_id)
            .enum_name("messageType", self.message_type.as_str())
            .enum_name("signingAlgorithm", self.algorithm_name())
    }

    fn algorithm_name(&self) -> &'static str {
        self.algorithm.as_ref().map_or("", |algorithm| algorithm.as_str())
    }
}
