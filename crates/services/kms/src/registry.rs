//! Maps the name of each KMS operation to its handler.

use bytes::Bytes;
use foldhash::HashMap;
use futures::future::BoxFuture;
use keystead_api::{Error, Wire, messages};
use keystead_auth::context::RequestContext;
use keystead_auth::pipeline::Reply;

use crate::operations::*;
use crate::{Input, Kms};

/// Invokes one operation with an encoded input, and encodes its output.
pub type Handler =
    for<'a> fn(&'a Kms, &'a RequestContext, Wire, Bytes) -> BoxFuture<'a, Reply<Bytes>>;

pub struct Registry(HashMap<&'static str, Handler>);

impl Default for Registry {
    fn default() -> Self {
        let mut registry = Self(HashMap::default());
        visit_all_operations(&mut registry);
        registry
    }
}

impl Registry {
    /// # Errors
    /// `UnknownOperationException` for a name that AWS KMS does not have.
    pub fn find(&self, name: &str) -> Result<Handler, Error> {
        self.0.get(name).copied().ok_or_else(messages::unknown_operation)
    }
}

impl OperationVisitor for Registry {
    fn visit<O: Operation>(&mut self) {
        self.0.insert(O::NAME, |kms, request, wire, body| {
            Box::pin(async move {
                let input = Input::<O::Input>::Encoded(wire, body);
                let Reply { result, log_index: index, leader } =
                    kms.invoke::<O>(request, input).await;
                let encode = |output| match wire {
                    Wire::AwsJson | Wire::Cbor if O::EMPTY_REPLY => Bytes::new(),
                    _ => keystead_api::encode(wire, &output),
                };
                Reply { result: result.map(encode), log_index: index, leader }
            })
        });
    }
}

pub(super) trait OperationVisitor {
    fn visit<O: Operation>(&mut self);
}

pub(super) fn visit_all_operations(visitor: &mut impl OperationVisitor) {
    visitor.visit::<cancel_key_deletion::CancelKeyDeletion>();
    visitor.visit::<connect_custom_key_store::ConnectCustomKeyStore>();
    visitor.visit::<create_alias::CreateAlias>();
    visitor.visit::<create_custom_key_store::CreateCustomKeyStore>();
    visitor.visit::<create_grant::CreateGrant>();
    visitor.visit::<create_key::CreateKey>();
    visitor.visit::<decapsulate::Decapsulate>();
    visitor.visit::<decrypt::Decrypt>();
    visitor.visit::<delete_alias::DeleteAlias>();
    visitor.visit::<delete_custom_key_store::DeleteCustomKeyStore>();
    visitor.visit::<delete_imported_key_material::DeleteImportedKeyMaterial>();
    visitor.visit::<derive_shared_secret::DeriveSharedSecret>();
    visitor.visit::<describe_custom_key_stores::DescribeCustomKeyStores>();
    visitor.visit::<describe_key::DescribeKey>();
    visitor.visit::<disable_key::DisableKey>();
    visitor.visit::<disable_key_rotation::DisableKeyRotation>();
    visitor.visit::<disconnect_custom_key_store::DisconnectCustomKeyStore>();
    visitor.visit::<enable_key::EnableKey>();
    visitor.visit::<enable_key_rotation::EnableKeyRotation>();
    visitor.visit::<encapsulate::Encapsulate>();
    visitor.visit::<encrypt::Encrypt>();
    visitor.visit::<generate_data_key::GenerateDataKey>();
    visitor.visit::<generate_data_key_pair::GenerateDataKeyPair>();
    visitor
        .visit::<generate_data_key_pair_without_plaintext::GenerateDataKeyPairWithoutPlaintext>();
    visitor.visit::<generate_data_key_without_plaintext::GenerateDataKeyWithoutPlaintext>();
    visitor.visit::<generate_mac::GenerateMac>();
    visitor.visit::<generate_random::GenerateRandom>();
    visitor.visit::<get_key_last_usage::GetKeyLastUsage>();
    visitor.visit::<get_key_policy::GetKeyPolicy>();
    visitor.visit::<get_key_rotation_status::GetKeyRotationStatus>();
    visitor.visit::<get_parameters_for_import::GetParametersForImport>();
    visitor.visit::<get_public_key::GetPublicKey>();
    visitor.visit::<import_key_material::ImportKeyMaterial>();
    visitor.visit::<list_aliases::ListAliases>();
    visitor.visit::<list_grants::ListGrants>();
    visitor.visit::<list_key_policies::ListKeyPolicies>();
    visitor.visit::<list_key_rotations::ListKeyRotations>();
    visitor.visit::<list_keys::ListKeys>();
    visitor.visit::<list_resource_tags::ListResourceTags>();
    visitor.visit::<list_retirable_grants::ListRetirableGrants>();
    visitor.visit::<put_key_policy::PutKeyPolicy>();
    visitor.visit::<re_encrypt::ReEncrypt>();
    visitor.visit::<replicate_key::ReplicateKey>();
    visitor.visit::<retire_grant::RetireGrant>();
    visitor.visit::<revoke_grant::RevokeGrant>();
    visitor.visit::<rotate_key_on_demand::RotateKeyOnDemand>();
    visitor.visit::<schedule_key_deletion::ScheduleKeyDeletion>();
    visitor.visit::<sign::Sign>();
    visitor.visit::<tag_resource::TagResource>();
    visitor.visit::<untag_resource::UntagResource>();
    visitor.visit::<update_alias::UpdateAlias>();
    visitor.visit::<update_custom_key_store::UpdateCustomKeyStore>();
    visitor.visit::<update_key_description::UpdateKeyDescription>();
    visitor.visit::<update_primary_region::UpdatePrimaryRegion>();
    visitor.visit::<verify::Verify>();
    visitor.visit::<verify_mac::VerifyMac>();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_operation_of_the_protos_has_a_handler() {
        let registry = Registry::default();
        for operation in keystead_api::kms_operations() {
            let name = operation.name;
            assert!(registry.find(name).is_ok(), "add {name} to `visit_all_operations`");
        }
    }
}
