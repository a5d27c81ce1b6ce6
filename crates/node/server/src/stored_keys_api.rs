//! The operations with which `keystead kmip`, `kv`, `stored-key` and `migrate` change things. They
//! travel as AWS JSON, signed for the service `kms`. The review API has the lists.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use keystead_api::{Error, ErrorCode, Wire, messages};
use keystead_audit::{Event, Parameters};
use keystead_auth::authorise::Authoriser;
use keystead_auth::caller::Caller;
use keystead_auth::conditions::{ConditionInputs, RequestSource};
use keystead_auth::context::RequestContext;
use keystead_auth::json_service::{self, Fault};
use keystead_auth::pipeline;
use keystead_auth::planned_request::Plan;
use keystead_auth::resource::{IamEntity, RequestedName, ResolvedTarget, Resource};
use keystead_kmip::import::{self, Imported};
use keystead_kmip_wire::ttlv::Item;
use keystead_net::pinned_certificates;
use keystead_policy::{Action, action};
use keystead_review_api::stored_keys as api;
use keystead_state_machine::proto::{self, ChangeStoredKeys, StoredKeyUpdate};
use keystead_state_machine::{Role, View};
use keystead_stored_keys::{Scope, Step, action, update_of};
use keystead_transit::Mounts;
use keystead_types::{AccountId, JsonOperation, KeyArn, KeyId, KeySpec, lower_hex};
use serde_json::{Value, json};

use crate::served_region::ServedRegion;

const MAX_BODY_KIB: usize = 128;
const ENROL_ACTION: Action = action!("keystead:EnrolKmipCertificate");
const REMOVE_ACTION: Action = action!("keystead:RemoveKmipCertificate");

pub(crate) struct StoredKeysApi<'a> {
    pub served: &'a ServedRegion,
    pub context: &'a RequestContext,
    /// The account that this node's KMIP listener serves, if it has one.
    pub kmip_account: Option<AccountId>,
    pub mounts: Option<&'a Mounts>,
}

impl StoredKeysApi<'_> {
    pub async fn invoke(&self, operation: &str, body: &[u8]) -> Result<Bytes, Fault> {
        let output = match operation {
            api::EnrolKmipCertificate::NAME => self.enrol(self.decode(body).await?).await?,
            api::RemoveKmipCertificate::NAME => self.remove(self.decode(body).await?).await?,
            api::CreateKvMount::NAME => self.create_mount(self.decode(body).await?).await?,
            api::CheckKvMount::NAME => self.check_mount(self.decode(body).await?).await?,
            api::DestroyStoredKey::NAME => {
                let api::DestroyStoredKey { key_arn, id } = self.decode(body).await?;
                self.set_destroyed(&key_arn, &id, true).await?
            }
            api::RestoreStoredKey::NAME => {
                let api::RestoreStoredKey { key_arn, id } = self.decode(body).await?;
                self.set_destroyed(&key_arn, &id, false).await?
            }
            api::ImportStoredKey::NAME => self.import(self.decode(body).await?).await?,
            _ => return Err(self.reject(Fault::unknown_operation()).await),
        };
        Ok(output.to_string().into())
    }

    async fn decode<C: JsonOperation>(&self, body: &[u8]) -> Result<C, Fault> {
        let signing_name = C::DECLARATION.service.signing_name;
        if self.context.wire == Wire::Cbor
            && !pipeline::is_authentic(&self.served.server, self.context, signing_name).await
        {
            // The pipeline names the cause and records it. If that has passed, the client retries.
            let refused = self.change::<C>(&|_, _, _| Err(messages::internal())).await;
            return Err(refused.err().unwrap_or_else(messages::internal).into());
        }
        match json_service::decode_request(self.context, body, MAX_BODY_KIB) {
            Ok(input) => Ok(input),
            Err(fault) => Err(self.reject(fault).await),
        }
    }

    async fn reject(&self, fault: Fault) -> Fault {
        self.served.json_request(self.context).reject(&api::CHANGE_SERVICE, fault).await
    }

    /// Runs an operation that concerns the caller's whole account.
    async fn change<O: JsonOperation>(&self, plan: Plan<'_, Value, Error>) -> Result<Value, Error> {
        self.served.json_request(self.context).planned(O::DECLARATION).run(plan).await
    }

    async fn enrol(&self, input: api::EnrolKmipCertificate) -> Result<Value, Error> {
        let plan: Plan<'_, Value, Error> = &|caller, view, event| {
            let account = caller.principal.account();
            self.authorise((caller, view), ENROL_ACTION, event)?;
            let name =
                input.role_name.parse().map_err(|_| invalid("The role's name is invalid."))?;
            let role = view.role_named(account, &name).ok_or_else(|| {
                let text =
                    "There is no such role. `keystead kmip enrol NAME --key KEY` creates it.";
                Error::new(ErrorCode::NotFoundException, text)
            })?;
            let key = self.own_key(view, account, &input.key_arn)?;
            let client = proto::KmipClientRecord {
                account: account.number(),
                role_id: role.id.to_string(),
                key: Some(key.into()),
                ..described_certificate(&input)?
            };
            let fingerprint = lower_hex(&client.fingerprint);
            let parameters = Parameters::new()
                .text_if_any("fingerprint", &fingerprint)
                .text_if_any("subject", &client.subject);
            event.set_parameters(parameters.text_if_any("keyId", &input.key_arn));
            self.record_key(view, key, event);
            event.add_role(account, &role.arn());
            self.authorise_passing((caller, view), role, event)?;
            let is_served = self.kmip_account == Some(account);
            let output = json!({ "Fingerprint": fingerprint, "IsServed": is_served });
            Ok((Some(proto::AddKmipClient { client: Some(client) }.into()), output))
        };
        self.change::<api::EnrolKmipCertificate>(plan).await
    }

    async fn remove(&self, input: api::RemoveKmipCertificate) -> Result<Value, Error> {
        let plan: Plan<'_, Value, Error> = &|caller, view, event| {
            self.authorise((caller, view), REMOVE_ACTION, event)?;
            let (account, fingerprint) =
                (caller.principal.account(), parse_fingerprint(&input.fingerprint)?);
            event.set_parameters(
                Parameters::new().text_if_any("fingerprint", &lower_hex(&fingerprint)),
            );
            let client =
                fingerprint[..].try_into().ok().and_then(|it| view.kmip_client(account, it));
            if let Some(key) = client.and_then(|client| client.key.as_ref()?.key_id()) {
                self.record_key(view, key, event);
            }
            let removal = proto::RemoveKmipClient { account: account.number(), fingerprint };
            Ok((Some(removal.into()), json!({})))
        };
        self.change::<api::RemoveKmipCertificate>(plan).await
    }

    /// Changes nothing if the mount exists with this key, so that it can get a new user.
    async fn create_mount(&self, input: api::CreateKvMount) -> Result<Value, Error> {
        let plan: Plan<'_, Value, Error> = &|caller, view, event| {
            let account = caller.principal.account();
            let mounts = self.manageable_mounts((caller, view), event)?;
            let key = self.own_key(view, account, &input.key_arn)?;
            let (is_new, kv_key) =
                (is_new_mount(mounts, view, &input.name, Some(key))?, Some(key.into()));
            let parameters = Parameters::new().text_if_any("mount", &input.name);
            event.set_parameters(parameters.text_if_any("keyId", &input.key_arn));
            self.record_key(view, key, event);
            let (account, name) = (account.number(), input.name.clone());
            let mount = Some(proto::MountRecord { account, name, kv_key, ..Default::default() });
            let put = is_new.then(|| proto::PutMount { mount, previous: None }.into());
            Ok((put, json!({ "IsNew": is_new })))
        };
        self.change::<api::CreateKvMount>(plan).await
    }

    async fn check_mount(&self, input: api::CheckKvMount) -> Result<Value, Error> {
        let plan: Plan<'_, Value, Error> = &|caller, view, event| {
            let mounts = self.manageable_mounts((caller, view), event)?;
            let key = match input.key_arn.as_str() {
                "" => None,
                arn => Some(self.own_key(view, mounts.account(), arn)?),
            };
            let is_new = is_new_mount(mounts, view, &input.name, key)?;
            event.set_parameters(Parameters::new().text_if_any("mount", &input.name));
            Ok((None, json!({ "IsNew": is_new })))
        };
        self.change::<api::CheckKvMount>(plan).await
    }

    fn manageable_mounts(
        &self,
        (caller, view): (&Caller, &View),
        event: &mut Event,
    ) -> Result<&Mounts, Error> {
        self.authorise((caller, view), keystead_transit::MANAGE_MOUNTS_ACTION, event)?;
        let account = caller.principal.account();
        self.mounts.filter(|mounts| mounts.account() == account).ok_or_else(|| {
            invalid(format!(
                "This node does not serve Vault's API for account {account}. Set transit.account."
            ))
        })
    }

    /// Makes a search of the audit trail for this key find the event.
    fn record_key(&self, view: &View, key: KeyId, event: &mut Event) {
        view.key(&key).iter().for_each(|key| event.add_key(self.served.server.key_arn(key)));
    }

    async fn set_destroyed(
        &self,
        key_arn: &str,
        id: &str,
        is_destroyed: bool,
    ) -> Result<Value, Fault> {
        let scope = self.scope(key_arn).await?.in_any_state();
        let step = match is_destroyed {
            true => Step { event_name: api::DestroyStoredKey::NAME, action: action::DESTROY, id },
            false => Step { event_name: api::RestoreStoredKey::NAME, action: action::RESTORE, id },
        };
        scope
            .change(step, &|view| {
                let missing = |text| Fault::new("NotFoundException", text);
                let record = view
                    .stored_keys()
                    .get(scope.key, id)
                    .ok_or_else(|| missing("The key has no stored key with this id."))?;
                if record.is_erased() {
                    return Err(missing(
                        "The stored key is erased. Only an earlier backup may have it.",
                    ));
                }
                let mut update = StoredKeyUpdate { is_destroyed, ..update_of(record) };
                if !is_destroyed {
                    update.details = record.details_when_restored();
                }
                let updated =
                    Vec::from_iter((record.is_destroyed() != is_destroyed).then_some(update));
                let mut holders = record.names.iter().flat_map(|name| {
                    view.stored_keys().named(scope.key, name).take_while(|one| !one.is_destroyed())
                });
                // The versions of a KV path share its name.
                let shares_name =
                    keystead_kmip::is_object(record) && holders.any(|one| one.id != id);
                let path = record.kv_version().map(|(path, _)| path);
                let latest =
                    path.and_then(|path| view.stored_keys().latest_kv_version(scope.key, path));
                let latest_is_destroyed =
                    latest.is_some_and(|(_, latest)| latest.id != id && latest.is_destroyed());
                let is_replaced = record.is_of_deleted_kv_path()
                    && latest.is_some_and(|(_, latest)| {
                        latest.id != id && latest.created_ms >= record.destroyed_ms
                    });
                let output = json!({
                    "LatestIsDestroyed": latest_is_destroyed,
                    "IsReplaced": is_replaced,
                    "HasChanged": !updated.is_empty(),
                    "SharesName": shares_name,
                    "IsHidden": record.kv_details().hidden_ms != 0,
                });
                Ok((ChangeStoredKeys { updated, ..Default::default() }, output))
            })
            .await
    }

    async fn import(&self, input: api::ImportStoredKey) -> Result<Value, Fault> {
        let scope = self.scope(&input.key_arn).await?;
        let object =
            STANDARD.decode(&input.object).ok().and_then(|bytes| Item::decode(&bytes).ok());
        let imported = match object {
            Some(object) => import::import(&scope, object).await,
            None => Err(invalid("Object is not TTLV in base64.").into()),
        };
        match imported {
            Ok(imported) => Ok(json!({
                "IsNew": matches!(imported, Imported::New | Imported::NewWithSharedName),
                "SharesName": imported == Imported::NewWithSharedName,
                "HasOtherAttributes": imported == Imported::ExistingWithOtherAttributes,
            })),
            Err(fault) => match scope.record_failure(api::ImportStoredKey::NAME, fault).await {
                keystead_kmip::Fault { cause: Some(cause), .. } => Err((*cause).into()),
                fault => Err(invalid(fault.message).into()),
            },
        }
    }

    async fn scope(&self, key_arn: &str) -> Result<Scope<'_>, Fault> {
        match self.parse_key_arn(key_arn) {
            Ok(arn) => Ok(Scope::new(
                self.served.stored_key_services(),
                self.context,
                (arn.account, arn.id),
            )),
            Err(error) => Err(self.reject(error.into()).await),
        }
    }

    fn parse_key_arn(&self, text: &str) -> Result<KeyArn, Error> {
        let arn = text.parse().ok().filter(|arn: &KeyArn| arn.region == *self.served.server.name());
        arn.ok_or_else(|| invalid("KeyArn must be the ARN of a key in this Region."))
    }

    /// Returns the id of a key of the account that can have stored keys.
    fn own_key(&self, view: &View, account: AccountId, arn: &str) -> Result<KeyId, Error> {
        let key = view.key(&self.parse_key_arn(arn)?.id).filter(|key| key.account == account);
        let key = key.ok_or_else(|| {
            Error::new(ErrorCode::NotFoundException, "The account has no such key.")
        })?;
        if key.spec != KeySpec::SymmetricDefault || key.id.is_multi_region() {
            return Err(invalid(
                "Stored keys need a symmetric encryption key that is no multi-Region key.",
            ));
        }
        Ok(key.id)
    }

    fn authorise(
        &self,
        (caller, view): (&Caller, &View),
        action: Action,
        event: &mut Event,
    ) -> Result<(), Error> {
        json_service::authorise((&self.served.server, view), (self.context, caller), action, event)
    }

    /// The holder of the certificate's key gains the role.
    fn authorise_passing(
        &self,
        (caller, view): (&Caller, &View),
        role: &Role,
        event: &mut Event,
    ) -> Result<(), Error> {
        let arn = role.arn().to_string();
        let tags = role.tags.iter().flat_map(|(key, value)| {
            ["aws", "iam"].map(|service| (format!("{service}:ResourceTag/{key}"), value.clone()))
        });
        let resource = Resource {
            requested_name: RequestedName::IamEntity(arn.clone()),
            resolved_target: ResolvedTarget::IamEntity(IamEntity {
                arn,
                condition_values: tags.collect(),
            }),
            ..Resource::whole_account(action!("iam:PassRole"), role.account)
        };
        let inputs = ConditionInputs {
            view,
            region: self.served.server.name(),
            principal: Some(&caller.principal),
            session: caller.session.as_deref(),
            source: RequestSource::Request(self.context),
        };
        Authoriser::new(&caller.principal, inputs).check(&mut [resource], event)
    }
}

/// Returns a record with only the fields that come from the certificate.
fn described_certificate(
    input: &api::EnrolKmipCertificate,
) -> Result<proto::KmipClientRecord, Error> {
    if input.certificate.is_empty() == input.fingerprint.is_empty() {
        return Err(invalid("Give either Certificate or Fingerprint."));
    }
    if input.certificate.is_empty() {
        let fingerprint = parse_fingerprint(&input.fingerprint)?;
        return Ok(proto::KmipClientRecord { fingerprint, ..Default::default() });
    }
    let der = STANDARD.decode(&input.certificate).unwrap_or_default();
    let described = pinned_certificates::describe(&der)
        .ok_or_else(|| invalid("Certificate is no X.509 certificate."))?;
    Ok(proto::KmipClientRecord {
        fingerprint: keystead_kmip::certificate::fingerprint(&der).to_vec(),
        subject: described.subject,
        expires_ms: described.expires.0,
        ..Default::default()
    })
}

fn parse_fingerprint(text: &str) -> Result<Vec<u8>, Error> {
    keystead_kmip::certificate::parse_fingerprint(text).map(Vec::from).map_err(invalid)
}

/// Fails unless the name is free, or is that of a KV mount with this key.
fn is_new_mount(
    mounts: &Mounts,
    view: &View,
    name: &str,
    key: Option<KeyId>,
) -> Result<bool, Error> {
    let own_key =
        view.mount(mounts.account(), name).and_then(|mount| mount.kv_key.as_ref()?.key_id());
    if key.is_some() && own_key == key {
        return Ok(false);
    }
    mounts.check_is_free(view, name).map(|()| true).map_err(invalid)
}

fn invalid(text: impl Into<String>) -> Error {
    Error::new(ErrorCode::ValidationException, text.into())
}
