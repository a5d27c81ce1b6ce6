//! The key states that each operation accepts, and the errors for the other states. This is the
//! table "Key states of AWS KMS keys" in the AWS KMS developer guide.

use keystead_api::{Error, messages};
use keystead_types::{KeyArn, KeyState, Origin};

/// The key states that an operation accepts. Each variant stands for equal rows of AWS's table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateRule {
    Any,
    /// For using a key, which must be enabled.
    Usable,
    /// Like `Usable`, but also accepts a key whose custom key store is disconnected.
    UsableOrUnavailable,
    /// Accepts every state except pending deletion and pending replica deletion.
    NotPendingDeletion,
    /// For scheduling the deletion of a key.
    Deletable,
    /// Accepts only pending deletion and pending replica deletion.
    PendingDeletion,
    EnableOrDisable,
    /// For rotating a key on demand, or replicating it.
    RotateOrReplicate,
    /// For changing automatic rotation. A later check rejects keys that cannot be rotated.
    ConfigureRotation,
    /// For GetParametersForImport. The origin must be `EXTERNAL`.
    PrepareImport,
    /// For ImportKeyMaterial. The origin must be `EXTERNAL`.
    Import,
    /// For DeleteImportedKeyMaterial, which also accepts a key that is pending deletion.
    DeleteImportedMaterial,
}

/// Checks the origin and state of a key against a rule.
pub fn check(rule: StateRule, origin: Origin, state: KeyState, arn: &KeyArn) -> Result<(), Error> {
    use KeyState as State;
    use StateRule::{DeleteImportedMaterial, Import, PrepareImport};
    if matches!(rule, PrepareImport | Import | DeleteImportedMaterial) && origin != Origin::External
    {
        return Err(messages::origin_not_valid(arn, origin));
    }
    let pending = matches!(state, State::PendingDeletion | State::PendingReplicaDeletion);
    match rule {
        StateRule::Any => Ok(()),
        StateRule::UsableOrUnavailable if state == State::Unavailable => Ok(()),
        StateRule::UsableOrUnavailable => check(StateRule::Usable, origin, state, arn),
        StateRule::PendingDeletion if pending => Ok(()),
        StateRule::PendingDeletion => Err(messages::not_pending_deletion(arn)),
        DeleteImportedMaterial if pending => Ok(()),
        _ if state == State::PendingReplicaDeletion => Err(messages::pending_replica_deletion(arn)),
        _ if pending => Err(messages::pending_deletion(arn)),
        StateRule::Deletable if state == State::Updating => Err(messages::key_updating(arn)),
        StateRule::Deletable | StateRule::NotPendingDeletion => Ok(()),
        StateRule::ConfigureRotation => match state {
            State::Creating => Err(messages::key_creating(arn)),
            State::Disabled => Err(messages::key_disabled(arn)),
            _ => Ok(()),
        },
        PrepareImport | Import | DeleteImportedMaterial => match state {
            State::Creating => Err(messages::key_creating(arn)),
            State::Updating if rule != Import => Err(messages::key_updating(arn)),
            _ => Ok(()),
        },
        StateRule::Usable | StateRule::EnableOrDisable | StateRule::RotateOrReplicate => {
            match state {
                State::PendingImport => Err(messages::pending_import(arn)),
                State::Creating => Err(messages::key_creating(arn)),
                State::Disabled if rule != StateRule::EnableOrDisable => {
                    Err(messages::key_disabled(arn))
                }
                State::Unavailable if rule == StateRule::Usable => {
                    Err(messages::key_unavailable(arn))
                }
                State::Updating if rule != StateRule::Usable => Err(messages::key_updating(arn)),
                _ => Ok(()),
            }
        }
    }
}
