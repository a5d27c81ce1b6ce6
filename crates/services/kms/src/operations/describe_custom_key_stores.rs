//! DescribeCustomKeyStores: describes one or all stores of the caller's account.

use keystead_api::kms;
use keystead_policy::action;
use keystead_region::{convert, paging};
use keystead_state_machine::proto::ProxyBackend;
use keystead_state_machine::{Backend, KeyStore};

use super::{Call, Failure, Operation, Parameters, Plan, Rules, Target, key_store};

pub struct DescribeCustomKeyStores;

impl Operation for DescribeCustomKeyStores {
    type Input = kms::DescribeCustomKeyStoresRequest;
    type Output = kms::DescribeCustomKeyStoresResponse;

    const NAME: &'static str = "DescribeCustomKeyStores";
    const READ_ONLY: bool = true;
    const RULES: Rules = Rules::ANY_STATE;

    fn prepare(_: &Self::Input) -> (Self, Plan<'_>) {
        (Self, Plan::new([Target::account(action!("kms:DescribeCustomKeyStores"))]))
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let (id, name) =
            (input.custom_key_store_id.as_deref(), input.custom_key_store_name.as_deref());
        if id.is_some() && name.is_some() {
            let text = "Specify either CustomKeyStoreId or CustomKeyStoreName, not both.";
            return Err(key_store::validation_error(text).into());
        }
        let own = call.view.key_stores().all().filter(|store| store.account == call.account());
        let mut stores = own
            .filter(|store| id.is_none_or(|id| id == store.id))
            .filter(|store| name.is_none_or(|name| name == store.name))
            .peekable();
        if let Some(named) = id.or(name).filter(|_| stores.peek().is_none()) {
            return Err(key_store::not_found(named).into());
        }
        let list = call.paginator(Self::NAME, &[id, name]);
        let after: String = list.decode_marker(input.marker.as_deref())?.unwrap_or_default();
        let page = list.page(
            paging::page_limit(input.limit, 100, 1000),
            stores.filter(|store| store.id > after),
            |store| store.id.clone(),
            |store| list_entry(store),
        )?;
        Ok(Self::Output {
            custom_key_stores: page.items,
            truncated: Some(page.next_marker.is_some()),
            next_marker: page.next_marker,
        })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        Parameters::new()
            .text("customKeyStoreId", &input.custom_key_store_id)
            .text("customKeyStoreName", &input.custom_key_store_name)
            .number("limit", input.limit)
            .text("marker", &input.marker)
    }
}

fn list_entry(store: &KeyStore) -> kms::CustomKeyStoresListEntry {
    let (kind, hsm, proxy) = match &store.backend {
        Backend::Hsm(hsm) => (kms::CustomKeyStoreType::AwsCloudhsm, Some(hsm), None),
        Backend::Proxy(proxy) => (kms::CustomKeyStoreType::ExternalKeyStore, None, Some(proxy)),
    };
    let state = kms::ConnectionStateType::from_text(key_store::state_name(store.connection));
    let error = non_empty(&store.error_code)
        .and_then(|code| kms::ConnectionErrorCodeType::from_text(&code));
    kms::CustomKeyStoresListEntry {
        custom_key_store_id: Some(store.id.clone()),
        custom_key_store_name: Some(store.name.clone()),
        custom_key_store_type: Some(kind.into()),
        creation_date: Some(convert::to_timestamp(store.created)),
        connection_state: convert::enum_number(state),
        connection_error_code: convert::enum_number(error),
        cloud_hsm_cluster_id: hsm.map(|hsm| hsm.cluster_id.clone()),
        trust_anchor_certificate: hsm.map(|hsm| hsm.trust_anchor.clone()),
        xks_proxy_configuration: proxy.map(proxy_configuration),
    }
}

fn proxy_configuration(proxy: &ProxyBackend) -> kms::XksProxyConfigurationType {
    let connectivity = match proxy.vpc_service.is_empty() {
        true => kms::XksProxyConnectivityType::PublicEndpoint,
        false => kms::XksProxyConnectivityType::VpcEndpointService,
    };
    kms::XksProxyConfigurationType {
        connectivity: Some(connectivity.into()),
        access_key_id: non_empty(&proxy.access_key_id),
        uri_endpoint: non_empty(&proxy.endpoint),
        uri_path: non_empty(&proxy.path),
        vpc_endpoint_service_name: non_empty(&proxy.vpc_service),
        vpc_endpoint_service_owner: non_empty(&proxy.vpc_service_owner),
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
