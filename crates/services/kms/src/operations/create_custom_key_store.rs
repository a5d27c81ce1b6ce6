//! CreateCustomKeyStore: creates a store in the disconnected state.

use keystead_api::{Error, kms, messages};
use keystead_policy::action;
use keystead_state_machine::proto::{self, Connection};
use keystead_state_machine::{Backend, KeyStore};

use super::{
    Call, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, Target,
    key_store_settings as settings,
};
use crate::propose;

pub struct CreateCustomKeyStore {
    /// The requested settings, as an update that `execute` applies to an empty store.
    changes: kms::UpdateCustomKeyStoreRequest,
}

impl Operation for CreateCustomKeyStore {
    type Input = kms::CreateCustomKeyStoreRequest;
    type Output = kms::CreateCustomKeyStoreResponse;

    const NAME: &'static str = "CreateCustomKeyStore";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let target = Target::account(action!("kms:CreateCustomKeyStore"));
        (Self { changes: as_update_request(input) }, Plan::new([target]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let empty = KeyStore {
            id: format!("cks-{:.17}", hex::encode(call.region.random_id()?)),
            account: call.account(),
            created: call.now(),
            name: String::new(),
            sealed_secret: Vec::new(),
            backend: empty_backend(input, &self.changes)?,
            connection: Connection::Disconnected,
            error_code: String::new(),
            revision: 0,
        };
        let store = settings::apply_changes(call, empty, &self.changes)?;
        settings::test_backend(call, &store).await?;
        let (account, settings) = (store.account.number(), Some(store.settings()));
        let result =
            propose::submit(call, proto::CreateKeyStore { id: store.id, account, settings })
                .await?;
        Ok(Self::replay_response(call, input, &result).ok_or_else(messages::internal)?)
    }

    fn replay_response(_: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        let Outcome::KeyStoreCreated(created) = first else { return None };
        Some(Self::Output { custom_key_store_id: Some(created.id.clone()) })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        let kind = input.custom_key_store_type.map(|_| input.custom_key_store_type().as_text());
        let named = Parameters::new()
            .text("customKeyStoreName", &input.custom_key_store_name)
            .enum_name("customKeyStoreType", kind.unwrap_or("AWS_CLOUDHSM"));
        settings::audit_parameters(named, &self.changes)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        event.set_response(Parameters::new().text("customKeyStoreId", &output.custom_key_store_id));
    }
}

/// Checks that the request has the parameters its store type needs, and returns an empty backend.
fn empty_backend(
    input: &kms::CreateCustomKeyStoreRequest,
    changes: &kms::UpdateCustomKeyStoreRequest,
) -> Result<Backend, Error> {
    let anchor = [("TrustAnchorCertificate", input.trust_anchor_certificate.is_some())];
    if input.custom_key_store_type() == kms::CustomKeyStoreType::ExternalKeyStore {
        settings::require_params("an external key store", &settings::proxy_parameters(changes))?;
        settings::forbid_params("an external key store", &anchor)?;
        return Ok(Backend::Proxy(proto::ProxyBackend::default()));
    }
    settings::require_params("an AWS_CLOUDHSM key store", &settings::hsm_parameters(changes))?;
    settings::require_params("an AWS_CLOUDHSM key store", &anchor)?;
    let trust_anchor = input.trust_anchor_certificate().to_owned();
    Ok(Backend::Hsm(proto::HsmBackend { cluster_id: String::new(), trust_anchor }))
}

fn as_update_request(input: &kms::CreateCustomKeyStoreRequest) -> kms::UpdateCustomKeyStoreRequest {
    let input = input.clone();
    kms::UpdateCustomKeyStoreRequest {
        custom_key_store_id: None,
        new_custom_key_store_name: input.custom_key_store_name,
        key_store_password: input.key_store_password,
        cloud_hsm_cluster_id: input.cloud_hsm_cluster_id,
        xks_proxy_uri_endpoint: input.xks_proxy_uri_endpoint,
        xks_proxy_uri_path: input.xks_proxy_uri_path,
        xks_proxy_vpc_endpoint_service_name: input.xks_proxy_vpc_endpoint_service_name,
        xks_proxy_vpc_endpoint_service_owner: input.xks_proxy_vpc_endpoint_service_owner,
        xks_proxy_authentication_credential: input.xks_proxy_authentication_credential,
        xks_proxy_connectivity: input.xks_proxy_connectivity,
    }
}
