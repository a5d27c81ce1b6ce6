//! OIDC providers: the issuers and client ids whose tokens an account accepts.

use keystead_api::iam;
use keystead_api::query::{Fault, messages};
use keystead_audit::Parameters;
use keystead_crypto::random;
use keystead_policy::action;
use keystead_state_machine::proto::{self, outcome};
use keystead_types::{Issuer, OidcProviderArn, OidcProviderId};

use super::call::{Call, ResourceExt};
use super::{Change, Query, operation, tags, to_response};

const MAX_THUMBPRINTS: usize = 5;

operation!(
    CreateOpenIDConnectProvider:
    CreateOpenIdConnectProviderRequest => CreateOpenIdConnectProviderResponse,
    |this, call| {
        let issuer = parse_issuer(this.url())?;
        call.resource_at_path("oidc-provider", "/", issuer.as_str()).with_request_tags(&this.tags)
    }, also |this, call| {
        let issuer = parse_issuer(this.url()).ok()?;
        let provider = call.resource_at_path("oidc-provider", "/", issuer.as_str());
        (!this.tags.is_empty())
            .then(|| provider.with_request_tags(&this.tags).with_action(action!("iam:TagOpenIDConnectProvider")))
    }
);

operation!(
    GetOpenIDConnectProvider: GetOpenIdConnectProviderRequest => GetOpenIdConnectProviderResponse,
    DeleteOpenIDConnectProvider:
    DeleteOpenIdConnectProviderRequest => DeleteOpenIdConnectProviderResponse,
    AddClientIDToOpenIDConnectProvider:
    AddClientIdToOpenIdConnectProviderRequest => AddClientIdToOpenIdConnectProviderResponse,
    RemoveClientIDFromOpenIDConnectProvider:
    RemoveClientIdFromOpenIdConnectProviderRequest
        => RemoveClientIdFromOpenIdConnectProviderResponse,
    UpdateOpenIDConnectProviderThumbprint:
    UpdateOpenIdConnectProviderThumbprintRequest => UpdateOpenIdConnectProviderThumbprintResponse,
    |this, call| call.oidc_provider_resource(this.open_id_connect_provider_arn())?
);

operation!(
    ListOpenIDConnectProviders:
    ListOpenIdConnectProvidersRequest => ListOpenIdConnectProvidersResponse,
    |_this, call| call.wildcard_resource()
);

impl Change for iam::CreateOpenIdConnectProviderRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let id = OidcProviderId::from_random(random::bytes().map_err(|_| messages::internal())?);
        Ok(proto::CreateOidcProvider {
            provider_id: id.to_string(),
            account: call.account().number(),
            issuer: parse_issuer(self.url())?.to_string(),
            client_ids: self.client_id_list.clone(),
            thumbprints: parse_thumbprints(&self.thumbprint_list)?,
            tags: tags::validated_tag_map(&self.tags, tags::CaseSensitivity::Sensitive)?,
        }
        .into())
    }

    fn respond(&self, call: Call<'_>, _: &outcome::Result) -> Result<Self::Output, Fault> {
        let arn = OidcProviderArn { account: call.account(), issuer: parse_issuer(self.url())? };
        let provider = call.oidc_provider(&arn.to_string())?;
        Ok(Self::Output {
            open_id_connect_provider_arn: Some(arn.to_string()),
            tags: tags::to_list(&provider.tags),
        })
    }

    fn audit_response(output: &Self::Output) -> Parameters {
        Parameters::from_message(output)
    }
}

impl Query for iam::GetOpenIdConnectProviderRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let provider = call.oidc_provider(self.open_id_connect_provider_arn())?;
        Ok(Self::Output {
            url: Some(provider.issuer.to_string()),
            client_id_list: provider.client_ids.clone(),
            thumbprint_list: provider.thumbprints.clone(),
            create_date: to_response::to_timestamp(provider.created),
            tags: tags::to_list(&provider.tags),
        })
    }
}

impl Query for iam::ListOpenIdConnectProvidersRequest {
    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let entry = |arn: OidcProviderArn| iam::OpenIdConnectProviderListEntry {
            arn: Some(arn.to_string()),
        };
        let providers = call.view.oidc_providers_of(call.account());
        let open_id_connect_provider_list =
            providers.map(|provider| entry(provider.arn())).collect();
        Ok(Self::Output { open_id_connect_provider_list })
    }
}

impl Change for iam::DeleteOpenIdConnectProviderRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let entity = Some(call.oidc_provider_ref(self.open_id_connect_provider_arn())?);
        Ok(proto::DeleteEntity { entity }.into())
    }
}

impl Change for iam::AddClientIdToOpenIdConnectProviderRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let provider = call.oidc_provider_ref(self.open_id_connect_provider_arn())?;
        let (account, issuer) = (provider.account, provider.name);
        Ok(proto::AddClientId { account, issuer, client_id: self.client_id().to_owned() }.into())
    }
}

impl Change for iam::RemoveClientIdFromOpenIdConnectProviderRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let provider = call.oidc_provider_ref(self.open_id_connect_provider_arn())?;
        let (account, issuer) = (provider.account, provider.name);
        let client_id = self.client_id().to_owned();
        Ok(proto::RemoveClientId { account, issuer, client_id }.into())
    }
}

impl Change for iam::UpdateOpenIdConnectProviderThumbprintRequest {
    fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
        let provider = call.oidc_provider_ref(self.open_id_connect_provider_arn())?;
        let (account, issuer) = (provider.account, provider.name);
        let thumbprints = parse_thumbprints(&self.thumbprint_list)?;
        Ok(proto::PutThumbprints { account, issuer, thumbprints }.into())
    }
}

fn parse_issuer(url: &str) -> Result<Issuer, Fault> {
    Issuer::from_url(url).map_err(|_| messages::invalid_issuer())
}

fn parse_thumbprints(given: &[String]) -> Result<Vec<String>, Fault> {
    let digest = |text: &String| text.bytes().all(|b| b.is_ascii_hexdigit());
    if given.len() > MAX_THUMBPRINTS || !given.iter().all(digest) {
        return Err(messages::invalid_thumbprints());
    }
    Ok(given.to_vec())
}
