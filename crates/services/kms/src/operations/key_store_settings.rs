//! Validates, applies and tests the settings of a custom key store. CreateCustomKeyStore shares
//! this code with UpdateCustomKeyStore: it applies its settings as changes to an empty store.

use keystead_api::kms::{UpdateCustomKeyStoreRequest as Changes, XksProxyConnectivityType};
use keystead_api::{Error, ErrorCode};
use keystead_key_stores::{Fault, LoginReason, encrypt_secret};
use keystead_state_machine::proto::ProxyBackend;
use keystead_state_machine::{Backend, KeyStore};

use super::key_store::{self, validation_error};
use super::{Call, Parameters};

/// The maximum combined length of the endpoint and the path, in characters.
const MAX_URI_LEN: usize = 128;

pub(super) fn apply_changes(
    call: &Call<'_>,
    mut store: KeyStore,
    changes: &Changes,
) -> Result<KeyStore, Error> {
    set_if_given(&mut store.name, changes.new_custom_key_store_name.as_ref());
    let credential = changes.xks_proxy_authentication_credential.as_ref();
    let secret = match &mut store.backend {
        Backend::Hsm(hsm) => {
            forbid_params("an AWS_CLOUDHSM key store", &proxy_parameters(changes))?;
            forbid_params("an AWS_CLOUDHSM key store", &vpc_service_parameters(changes))?;
            set_if_given(&mut hsm.cluster_id, changes.cloud_hsm_cluster_id.as_ref());
            changes.key_store_password.as_deref()
        }
        Backend::Proxy(proxy) => {
            forbid_params("an external key store", &hsm_parameters(changes))?;
            set_if_given(
                &mut proxy.access_key_id,
                credential.and_then(|new| new.access_key_id.as_ref()),
            );
            change_address(proxy, changes)?;
            credential.map(|new| new.raw_secret_access_key())
        }
    };
    if let Some(secret) = secret {
        store.sealed_secret = encrypt_secret(call.region.keyring(), &store.id, secret)?;
    }
    Ok(store)
}

fn change_address(proxy: &mut ProxyBackend, changes: &Changes) -> Result<(), Error> {
    set_if_given(&mut proxy.endpoint, changes.xks_proxy_uri_endpoint.as_ref());
    set_if_given(&mut proxy.path, changes.xks_proxy_uri_path.as_ref());
    if proxy.endpoint.len() + proxy.path.len() > MAX_URI_LEN {
        return Err(validation_error(
            "The endpoint and the path have more than 128 characters together.",
        ));
    }
    let is_public = match changes.xks_proxy_connectivity() {
        XksProxyConnectivityType::Unspecified => proxy.vpc_service.is_empty(),
        stated => stated == XksProxyConnectivityType::PublicEndpoint,
    };
    if is_public {
        (proxy.vpc_service, proxy.vpc_service_owner) = Default::default();
        return forbid_params("a PUBLIC_ENDPOINT", &vpc_service_parameters(changes));
    }
    set_if_given(&mut proxy.vpc_service, changes.xks_proxy_vpc_endpoint_service_name.as_ref());
    set_if_given(
        &mut proxy.vpc_service_owner,
        changes.xks_proxy_vpc_endpoint_service_owner.as_ref(),
    );
    let name = ("XksProxyVpcEndpointServiceName", !proxy.vpc_service.is_empty());
    require_params("a VPC_ENDPOINT_SERVICE", &[name])
}

fn set_if_given(setting: &mut String, given: Option<&String>) {
    if let Some(given) = given {
        setting.clone_from(given);
    }
}

/// A parameter's name, and whether the request sets it.
type ParameterPresence = (&'static str, bool);

pub(super) fn hsm_parameters(changes: &Changes) -> [ParameterPresence; 2] {
    [
        ("CloudHsmClusterId", changes.cloud_hsm_cluster_id.is_some()),
        ("KeyStorePassword", changes.key_store_password.is_some()),
    ]
}

pub(super) fn proxy_parameters(changes: &Changes) -> [ParameterPresence; 4] {
    [
        ("XksProxyConnectivity", changes.xks_proxy_connectivity.is_some()),
        ("XksProxyUriEndpoint", changes.xks_proxy_uri_endpoint.is_some()),
        ("XksProxyUriPath", changes.xks_proxy_uri_path.is_some()),
        ("XksProxyAuthenticationCredential", changes.xks_proxy_authentication_credential.is_some()),
    ]
}

fn vpc_service_parameters(changes: &Changes) -> [ParameterPresence; 2] {
    [
        ("XksProxyVpcEndpointServiceName", changes.xks_proxy_vpc_endpoint_service_name.is_some()),
        ("XksProxyVpcEndpointServiceOwner", changes.xks_proxy_vpc_endpoint_service_owner.is_some()),
    ]
}

pub(super) fn forbid_params(kind: &str, members: &[ParameterPresence]) -> Result<(), Error> {
    let given = members.iter().find(|(_, given)| *given);
    given.map_or(Ok(()), |(name, _)| {
        Err(validation_error(format!("{name} is not valid for {kind}.")))
    })
}

pub(super) fn require_params(kind: &str, members: &[ParameterPresence]) -> Result<(), Error> {
    let missing = members.iter().find(|(_, given)| !given);
    missing.map_or(Ok(()), |(name, _)| {
        Err(validation_error(format!("{name} is required for {kind}.")))
    })
}

/// Tests new settings against the proxy or HSM. As in AWS, only connecting tests an HSM password.
pub(super) async fn test_backend(call: &Call<'_>, store: &KeyStore) -> Result<(), Error> {
    let links = &call.kms.key_stores;
    let _trial =
        links.acquire_settings_test_permit(store.account).map_err(Fault::into_settings_error)?;
    let test_client = || {
        links.client_for_settings_test(
            &call.view,
            store,
            call.region.keyring(),
            LoginReason::NewSettings,
        )
    };
    let Backend::Hsm(backend) = &store.backend else {
        let link = test_client().await.map_err(Fault::into_settings_error)?;
        return link
            .check_health(key_store::request_metadata(call))
            .await
            .map_err(Fault::into_settings_error);
    };
    let hsm = links.backends.hsm(store.account, backend).map_err(Fault::into_settings_error)?;
    let stores = call.view.key_stores();
    let before = stores.get(&store.id);
    if before.is_none() && !hsm.accepts_trust_anchor(&backend.trust_anchor) {
        let text = "TrustAnchorCertificate is not the trust anchor of this HSM.";
        return Err(Error::new(ErrorCode::IncorrectTrustAnchorException, text));
    }
    let moves = before.is_some_and(|before| before.backend != store.backend);
    match stores.any_key_name(&store.id).filter(|_| moves) {
        // The new PKCS#11 token must hold the store's existing keys. Checking that needs a login.
        Some(key) => {
            let link = test_client().await.map_err(Fault::into_settings_error)?;
            link.check_hsm_has_key(key).await.map_err(Fault::into_settings_error)
        }
        None => hsm.check_present(&store.id).await.map_err(Fault::into_settings_error),
    }
}

/// Adds the settings to an audit record, without password and credential.
pub(super) fn audit_parameters(parameters: Parameters, changes: &Changes) -> Parameters {
    parameters
        .text("clusterId", &changes.cloud_hsm_cluster_id)
        .enum_name("xksProxyConnectivity", changes.xks_proxy_connectivity().as_text())
        .text("xksProxyUriEndpoint", &changes.xks_proxy_uri_endpoint)
        .text("xksProxyUriPath", &changes.xks_proxy_uri_path)
        .text("xksProxyVpcEndpointServiceName", &changes.xks_proxy_vpc_endpoint_service_name)
        .text("xksProxyVpcEndpointServiceOwner", &changes.xks_proxy_vpc_endpoint_service_owner)
}
