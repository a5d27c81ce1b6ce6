//! Turns the declared values of a condition key into those among which the solver searches.

use keystead_crypto::spec;
use keystead_policy::condition_keys::{Choice, PossibleValues, STORED_KEY_CONTEXT, StoredKeyUse};
use keystead_policy::symbolic::{Domain, Values};
use keystead_policy::{Action, ConditionKey};
use keystead_state_machine::Key;
use keystead_types::{GrantOperation, KeySpec, MacAlgorithm, MessageType};

use crate::key_actions::{can_have_stored_keys, is_made_for};

pub(crate) const CONTEXT_NAMES: &str = "kms:encryptioncontextkeys";
pub(crate) const CONTEXT_PREFIX: &str = "kms:encryptioncontext:";

/// Returns `None` if a request has no choice. `key` is the resource, if that is a key.
pub(crate) fn domain_of(
    declared: &ConditionKey,
    choice: Choice,
    key: Option<&Key>,
    now: u64,
) -> Option<Domain> {
    let values = match choice.values {
        PossibleValues::Always(_) => return None,
        PossibleValues::OneOf(values) => Values::one_of(values),
        PossibleValues::Between(least, most) => Values::one_of(least..=most),
        PossibleValues::Text => Values::Text,
        PossibleValues::Flag => Values::one_of([false, true]),
        PossibleValues::Number => Values::NumbersFrom(0),
        PossibleValues::Address => Values::Address,
        PossibleValues::TimeFromNow => Values::TimesFrom(now),
        PossibleValues::SecondsFromNow => Values::NumbersFrom(now),
        PossibleValues::AlgorithmsOfKey => {
            let key = key.filter(|key| key.spec != KeySpec::SymmetricDefault)?;
            Values::one_of(spec::lookup(key.spec).usage(key.usage)?.algorithm_names())
        }
        PossibleValues::MacAlgorithms => Values::one_of(MacAlgorithm::ALL),
        PossibleValues::MessageTypes => Values::one_of(MessageType::ALL),
        PossibleValues::KeyPairSpecs => {
            let is_pair = |name: &&str| !name.starts_with("HMAC") && !name.starts_with("SYMMETRIC");
            Values::one_of(KeySpec::ALL.iter().map(|spec| spec.as_str()).filter(is_pair))
        }
        PossibleValues::GrantOperations => {
            let key = key?;
            Values::one_of(GrantOperation::ALL.iter().filter(|operation| {
                Action::find(&format!("kms:{operation}"))
                    .is_none_or(|action| is_made_for(key, action))
            }))
        }
        // Names that differ only in case give one condition key several values.
        PossibleValues::EncryptionContext => {
            return (key?.spec == KeySpec::SymmetricDefault).then(|| Values::Text.any_number());
        }
        PossibleValues::StoredKeyUses if !can_have_stored_keys(key?) => return None,
        PossibleValues::StoredKeyUses => Values::one_of(StoredKeyUse::NAMES),
    };
    Some(Domain { values, is_optional: choice.is_optional, is_multi_valued: declared.multi_valued })
}

/// Whether a condition key in lower case has the id of a stored key.
pub(crate) fn is_stored_key_id(name: &str) -> bool {
    name.strip_prefix(CONTEXT_PREFIX) == Some(STORED_KEY_CONTEXT)
}

/// Returns what an action for stored keys can have in its encryption context.
pub(crate) fn stored_key_domain(name: &str) -> Option<Domain> {
    match name {
        CONTEXT_NAMES => Some(Values::one_of([STORED_KEY_CONTEXT]).optional()),
        _ => is_stored_key_id(name).then(|| Values::Text.optional()),
    }
}
