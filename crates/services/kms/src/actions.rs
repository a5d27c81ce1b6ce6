//! Describes the requests for each action on a key, as the operations of KMS make them.

use std::sync::LazyLock;

use keystead_api::Message;
use keystead_auth::condition_values::ConditionValues;
use keystead_auth::resource::Resource;
use keystead_policy::{Action, action};

use crate::operations::key_version::CHOOSE_ENCRYPTION_VERSION;
use crate::operations::vault_import::ImportVaultVersions;
use crate::operations::{Operation, Plan, Rules};
use crate::registry::{OperationVisitor, visit_all_operations};

/// An action on which a key policy decides.
#[derive(Debug)]
pub struct KeyAction {
    pub action: Action,
    /// The condition keys of a request that omits all optional parameters.
    pub default_conditions: ConditionValues<'static>,
    /// Whether a request may name the key by an alias.
    pub accepts_alias: bool,
    /// Whether a service may make the request on behalf of a principal.
    pub is_allowed_via_service: bool,
    /// Set if a request needs this action on a second resource besides the key: `*` or `the alias`.
    pub other_resource: Option<&'static str>,
    /// Set if a request needs this other action on the key too.
    pub second_action: Option<Action>,
    /// Adds condition keys that depend on several resources, such as `kms:ReEncryptOnSameKey`.
    pub add_cross_resource_conditions: fn(&mut [Resource<'_>]),
}

/// Returns `None` if no key policy decides on the action.
pub fn key_action(action: Action) -> Option<&'static KeyAction> {
    static BY_INDEX: LazyLock<Vec<Option<KeyAction>>> = LazyLock::new(|| {
        let mut actions =
            ActionCollector { by_index: Action::all().map(without_operation).collect() };
        visit_all_operations(&mut actions);
        // Only the transit API has this operation.
        actions.visit::<ImportVaultVersions>();
        actions.add_choice_of_version();
        actions.by_index
    });
    BY_INDEX[action.index()].as_ref()
}

/// Returns the actions on which key policies decide, in the order of their names.
pub fn all_actions() -> impl Iterator<Item = Action> {
    static SORTED: LazyLock<Vec<Action>> = LazyLock::new(|| {
        let mut actions = Vec::from_iter(
            Action::all().filter(|action| action.declaration().key_access.is_some()),
        );
        actions.sort_unstable();
        actions
    });
    SORTED.iter().copied()
}

/// Describes an action that no operation of KMS needs, such as those for stored keys.
fn without_operation(action: Action) -> Option<KeyAction> {
    action.declaration().key_access.map(|_| KeyAction {
        action,
        default_conditions: ConditionValues::default(),
        accepts_alias: false,
        is_allowed_via_service: false,
        other_resource: None,
        second_action: None,
        add_cross_resource_conditions: |_| {},
    })
}

struct ActionCollector {
    by_index: Vec<Option<KeyAction>>,
}

impl OperationVisitor for ActionCollector {
    fn visit<O: Operation>(&mut self) {
        let input = minimal_request::<O::Input>();
        self.add(O::prepare(&input).1, &O::RULES);
    }
}

impl ActionCollector {
    /// This action is decided with the condition keys of the encryption that needs it.
    fn add_choice_of_version(&mut self) {
        let Some(encrypt) = &self.by_index[action!("kms:Encrypt").index()] else { return };
        let choice = KeyAction {
            action: CHOOSE_ENCRYPTION_VERSION,
            default_conditions: encrypt.default_conditions.clone(),
            is_allowed_via_service: false,
            ..*encrypt
        };
        self.by_index[CHOOSE_ENCRYPTION_VERSION.index()] = Some(choice);
    }

    fn add(&mut self, plan: Plan<'_>, rules: &Rules) {
        // Skip operations, such as RetireGrant, for which the minimal request is invalid.
        let targets = plan.targets.unwrap_or_default();
        for target in targets.iter().filter(|target| target.is_key()) {
            let related = || targets.iter().filter(|other| other.action == target.action);
            let action = KeyAction {
                action: target.action,
                default_conditions: target.condition_values.clone_simple_values(),
                accepts_alias: related().any(|other| other.accepts_alias()),
                is_allowed_via_service: rules.allowed_via_service,
                other_resource: related().find_map(|other| other.non_key_description()),
                second_action: rules.second_action,
                add_cross_resource_conditions: rules.add_cross_resource_conditions,
            };
            self.by_index[target.action.index()] = Some(action);
        }
    }
}

/// Builds a request with placeholder key ids and ciphertext, and no other parameters.
fn minimal_request<M: Message>() -> M {
    let names = |name: &str| name.ends_with("KeyId") || name == "CiphertextBlob";
    let mut bytes = Vec::new();
    for member in M::shape().members.iter().filter(|member| names(member.name)) {
        prost::encoding::string::encode(member.field_number, &"-".to_owned(), &mut bytes);
    }
    M::decode(bytes.as_slice()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find_action(name: &str) -> Option<&'static KeyAction> {
        Action::find(name).and_then(key_action)
    }

    #[test]
    fn each_action_that_an_operation_needs_on_a_key_is_declared_so() {
        for KeyAction { action, .. } in Action::all().filter_map(key_action) {
            assert!(action.declaration().key_access.is_some(), "{action}");
        }
    }

    #[derive(Default)]
    struct OperationNames(Vec<&'static str>);

    impl OperationVisitor for OperationNames {
        fn visit<O: Operation>(&mut self) {
            self.0.push(O::NAME);
        }
    }

    #[test]
    fn operations_have_a_key_action_except_the_listed_ones() {
        let mut names = OperationNames::default();
        visit_all_operations(&mut names);
        let others =
            names.0.into_iter().filter(|name| find_action(&format!("kms:{name}")).is_none());
        let others: Vec<_> = others.collect();
        let expected = [
            "ConnectCustomKeyStore",
            "CreateCustomKeyStore",
            "CreateKey",
            "DeleteCustomKeyStore",
            "DescribeCustomKeyStores",
            "DisconnectCustomKeyStore",
            "GenerateRandom",
            "ListAliases",
            "ListKeys",
            "ListRetirableGrants",
            "ReEncrypt",
            "RetireGrant",
            "UpdateCustomKeyStore",
        ];
        assert_eq!(others, expected);
        for action in ["kms:ReEncryptFrom", "kms:ReEncryptTo"] {
            assert!(find_action(action).is_some());
        }
        assert!(find_action("Encrypt").is_none());
    }

    #[test]
    fn omitted_parameters_set_default_condition_keys() {
        for (name, key, value) in [
            ("kms:Decrypt", "kms:EncryptionAlgorithm", "SYMMETRIC_DEFAULT"),
            ("kms:reencryptfrom", "kms:EncryptionAlgorithm", "SYMMETRIC_DEFAULT"),
            ("kms:Sign", "kms:MessageType", "RAW"),
            ("kms:ImportKeyMaterial", "kms:ExpirationModel", "KEY_MATERIAL_EXPIRES"),
            ("kms:PutKeyPolicy", "kms:PolicyName", "default"),
            ("kms:EnableKeyRotation", "kms:RotationPeriodInDays", "365"),
            ("kms:ScheduleKeyDeletion", "kms:ScheduleKeyDeletionPendingWindowInDays", "30"),
        ] {
            let mut context = keystead_policy::Context::new();
            find_action(name).unwrap().default_conditions.add_to(&mut context);
            assert_eq!(context.values(key), [value], "{name}");
        }
    }
}
