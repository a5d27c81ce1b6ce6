//! Plans the steps that make an account's OIDC providers match the declared ones, by issuer URL.

use std::collections::BTreeSet;

use keystead_admin_api::proto::DeclaredProvider;
use keystead_api::iam;
use keystead_state_machine::OidcProvider;
use keystead_types::{Issuer, OidcProviderArn};

use super::planner::{AccountPlanner, format_tags};
use super::requests;
use super::step::{Entity, EntityKind};

impl AccountPlanner<'_, '_, '_> {
    pub(super) fn plan_provider(&mut self, desired: &DeclaredProvider) {
        let entity = Entity::new(EntityKind::OidcProvider, &desired.url);
        let Ok(issuer) = Issuer::from_url(&desired.url) else {
            return self.report_problem(
                &entity,
                "its url is no issuer's, which is like https://idp.org/a",
            );
        };
        let ids: BTreeSet<_> = desired.client_ids.iter().collect();
        if ids.len() < desired.client_ids.len() {
            self.report_problem(&entity, "a client id is named twice");
        }
        let Some(found) = self.view.oidc_provider_by_issuer(self.account, &issuer).cloned() else {
            let request = iam::CreateOpenIdConnectProviderRequest {
                url: Some(desired.url.clone()),
                client_id_list: desired.client_ids.clone(),
                thumbprint_list: desired.thumbprints.clone(),
                tags: requests::to_iam_tags(&desired.tags),
            };
            let step =
                self.create_step(&entity, request).with_detail(format_tags(desired.tags.iter()));
            return self.push(step.with_new_value(desired.client_ids.join(", ")));
        };
        self.plan_client_ids(&entity, &found, desired);
        if found.thumbprints != desired.thumbprints {
            let request = iam::UpdateOpenIdConnectProviderThumbprintRequest {
                open_id_connect_provider_arn: Some(found.arn().to_string()),
                thumbprint_list: desired.thumbprints.clone(),
            };
            let step = self.change_step(&entity, Box::new(request)).with_detail("thumbprints");
            let (before, after) = (found.thumbprints.join(", "), desired.thumbprints.join(", "));
            self.push(step.with_old_value(before).with_new_value(after));
        }
        self.plan_tags(&entity, Some(&found.arn().to_string()), &found.tags, &desired.tags);
    }

    fn plan_client_ids(
        &mut self,
        entity: &Entity,
        found: &OidcProvider,
        desired: &DeclaredProvider,
    ) {
        let open_id_connect_provider_arn = Some(found.arn().to_string());
        for id in desired.client_ids.iter().filter(|id| !found.client_ids.contains(id)) {
            let request = iam::AddClientIdToOpenIdConnectProviderRequest {
                open_id_connect_provider_arn: open_id_connect_provider_arn.clone(),
                client_id: Some(id.clone()),
            };
            let step = self.change_step(entity, Box::new(request)).with_detail("client id");
            self.push(step.with_new_value(id));
        }
        for id in found.client_ids.iter().filter(|id| !desired.client_ids.contains(id)) {
            let request = iam::RemoveClientIdFromOpenIdConnectProviderRequest {
                open_id_connect_provider_arn: open_id_connect_provider_arn.clone(),
                client_id: Some(id.clone()),
            };
            let step = self.change_step(entity, Box::new(request)).with_detail("client id");
            self.push(step.with_old_value(id));
        }
    }

    pub(super) fn prune_providers(&mut self) {
        let (view, account) = (self.view, self.account);
        let declared: BTreeSet<_> =
            self.desired.providers.iter().map(|provider| provider.url.as_str()).collect();
        for provider in view.oidc_providers_of(account) {
            let url = provider.issuer.url();
            if declared.contains(url.as_str()) {
                continue;
            }
            let issuer = provider.issuer.clone();
            let arn = OidcProviderArn { account, issuer }.to_string();
            let request =
                iam::DeleteOpenIdConnectProviderRequest { open_id_connect_provider_arn: Some(arn) };
            let entity = Entity::new(EntityKind::OidcProvider, url);
            self.push(self.delete_step(&entity, Box::new(request)));
        }
    }
}
