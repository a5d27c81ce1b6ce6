//! The rules that are the same for all requests of an operation.

use keystead_auth::resource::Resource;
use keystead_policy::Action;
use keystead_types::KeyUsage;

use super::StateRule;
use crate::publishing::JwksEffect;

/// Who may call an operation, which keys it accepts, and which extra checks it needs.
pub struct Rules {
    /// The key states that the operation accepts.
    pub(crate) state_rule: StateRule,
    pub(crate) required_usage: Option<KeyUsage>,
    /// Whether a service may call the operation on behalf of a user. True only if it uses or
    /// describes a key. Other operations could change permissions or do more than the user asked.
    pub(crate) allowed_via_service: bool,
    /// Whether the operation changes properties that related multi-Region keys share.
    pub(crate) changes_shared_properties: bool,
    /// Whether the operation adds a key to the JWK Set or removes one, if it acts on a JWKS alias.
    pub(crate) jwks_effect: JwksEffect,
    /// An action that the caller needs on each resource, besides the action of its target.
    pub(crate) second_action: Option<Action>,
    /// Adds condition keys that depend on several resources, such as `kms:ReEncryptOnSameKey`.
    pub(crate) add_cross_resource_conditions: fn(&mut [Resource<'_>]),
}

impl Rules {
    pub(super) const ANY_STATE: Self = Self {
        state_rule: StateRule::Any,
        required_usage: None,
        allowed_via_service: false,
        changes_shared_properties: false,
        jwks_effect: JwksEffect::NoEffect,
        second_action: None,
        add_cross_resource_conditions: |_| {},
    };

    pub(super) const fn new(state_rule: StateRule) -> Self {
        Self { state_rule, ..Self::ANY_STATE }
    }

    /// Returns the rules of a cryptographic operation, which needs enabled keys of this usage.
    pub(super) const fn cryptographic(usage: KeyUsage) -> Self {
        Self { required_usage: Some(usage), ..Self::new(StateRule::Usable) }.allowed_via_service()
    }

    pub(super) const fn allowed_via_service(self) -> Self {
        Self { allowed_via_service: true, ..self }
    }

    pub(super) const fn changes_shared_properties(self) -> Self {
        Self { changes_shared_properties: true, ..self }
    }

    pub(super) const fn second_action(self, action: Action) -> Self {
        Self { second_action: Some(action), ..self }
    }

    pub(super) const fn jwks_effect(self, publishing: JwksEffect) -> Self {
        Self { jwks_effect: publishing, ..self }
    }

    pub(super) const fn cross_resource_conditions(self, add: fn(&mut [Resource<'_>])) -> Self {
        Self { add_cross_resource_conditions: add, ..self }
    }
}
