//! Manages service principals, such as `s3.amazonaws.com`, and their access keys.
//!
//! Each service has its own account, with no other principals. The service's access keys are the
//! root access keys of that account.

use keystead_admin_api::proto;
use keystead_auth::certificate_session::SERVICE_PRINCIPAL as CERTIFICATES;
use keystead_region::access_key;
use keystead_region::accounts::{self, NewAccount};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::command;
use keystead_state_machine::{Account, View, proto as state};
use keystead_types::{AccessKeyId, ServiceName};
use tonic::Status;
use zeroize::Zeroizing;

use crate::approval::Guard;
use crate::errors::{change_failed, internal, key_creation_failed};
use crate::guarded::Guarded;

pub(crate) async fn add(
    region: &RegionServer,
    guard: &Guard<'_>,
    name: &str,
) -> Result<proto::ServiceKey, Status> {
    let name = parse_service_name(name)?;
    // Trust policies use this reserved name to allow callers that have client certificates.
    if name.as_str() == CERTIFICATES {
        let why = format!("{name} stands for the certificates of gRPC callers");
        return Err(Status::invalid_argument(why));
    }
    if region.view().service_account(&name).is_some() {
        return Err(Status::already_exists(format!("service {name} exists already")));
    }
    let view = region.view();
    let mut others = view.accounts().filter_map(|account| account.service.as_ref());
    if let Some(other) = others.find(|other| other.signing_name() == name.signing_name()) {
        // With the same SigV4 signing name, one service could replay requests signed for the other.
        let scope = name.signing_name();
        let why =
            format!("requests to {name} and to {other} are both signed for the service {scope}");
        return Err(Status::already_exists(why));
    }
    guard.require(Guarded::ServiceKey(name.as_str())).await?;
    let advice = format!(
        "If `keystead service list` shows {name}, nobody has seen its access key: \
        `keystead service create-key {name}` creates another"
    );
    let new = NewAccount::for_service(name).map_err(change_failed)?;
    let created = accounts::ensure_account(region, &new).await;
    created.map_err(|error| key_creation_failed(error, &advice))?;
    Ok(access_key_to_proto(&new.access_key_id, &new.secret))
}

/// Lists all services, ordered by account id.
pub(crate) fn list(view: &View) -> proto::ListServicesResponse {
    let services = view.accounts().filter_map(|account| {
        let keys = view.access_keys_of(account.id, None);
        Some(proto::Service {
            name: account.service.as_ref()?.to_string(),
            account: account.id.to_string(),
            created_ms: account.created.0,
            suspended: account.suspended,
            access_key_ids: keys.map(|key| key.id.to_string()).collect(),
        })
    });
    proto::ListServicesResponse { services: services.collect() }
}

pub(crate) async fn set_suspended(
    region: &RegionServer,
    name: &str,
    suspended: bool,
) -> Result<(), Status> {
    let account = service_account(&region.view(), name)?.id;
    accounts::set_suspended(region, account, suspended).await.map_err(change_failed)
}

pub(crate) async fn create_access_key(
    region: &RegionServer,
    guard: &Guard<'_>,
    name: &str,
) -> Result<proto::ServiceKey, Status> {
    let account = service_account(&region.view(), name)?.id;
    guard.require(Guarded::ServiceKey(name)).await?;
    let (id, secret) = access_key::generate().map_err(internal)?;
    let sealed_secret = region.encrypt_access_key_secret(id.as_str(), &secret).map_err(internal)?;
    let command = state::CreateAccessKey {
        account: account.number(),
        user: String::new(),
        access_key_id: id.to_string(),
        sealed_secret,
    };
    let command = command::Operation::CreateAccessKey(command);
    let advice = format!(
        "If `keystead service list` shows {id}, nobody has seen its secret: \
        `keystead service delete-key {name} {id}` makes room for another"
    );
    let created = region.propose_system_checked(command).await;
    created.map_err(|error| key_creation_failed(error, &advice))?;
    Ok(access_key_to_proto(&id, &secret))
}

pub(crate) async fn delete_access_key(
    region: &RegionServer,
    name: &str,
    id: &str,
) -> Result<(), Status> {
    let account = service_account(&region.view(), name)?.id;
    let command = state::DeleteAccessKey {
        account: account.number(),
        user: String::new(),
        access_key_id: id.to_owned(),
    };
    let command = command::Operation::DeleteAccessKey(command);
    region.propose_system_checked(command).await.map_err(change_failed)
}

fn parse_service_name(name: &str) -> Result<ServiceName, Status> {
    name.parse()
        .map_err(|_| Status::invalid_argument(format!("{name:?} is not a valid service name")))
}

fn service_account(view: &View, name: &str) -> Result<Account, Status> {
    let account = view.service_account(&parse_service_name(name)?).cloned();
    account.ok_or_else(|| Status::not_found(format!("there is no service {name}")))
}

fn access_key_to_proto(id: &AccessKeyId, secret: &Zeroizing<String>) -> proto::ServiceKey {
    proto::ServiceKey { access_key_id: id.to_string(), secret_access_key: secret.to_string() }
}
