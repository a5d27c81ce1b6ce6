//! Serves a Region in this process, without a listener.
#![allow(clippy::unwrap_used)]

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use keystead_api::kms::CreateKeyRequest;
use keystead_audit::{AuditTrail, RecentEvents, Sink, TrailOptions};
use keystead_auth::context::{ClientInfo, RequestContext};
use keystead_auth::credentials::Credentials;
use keystead_crypto::seal::Seal;
use keystead_kms::operations::create_key::CreateKey;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_region::accounts::{self, NewAccount};
use keystead_region::region::RequestSettings;
use keystead_region::throttle::Connection;
use keystead_server::{RegionOptions, ServedRegion};
use keystead_telemetry::RequestTrace;
use serde_json::Value;

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));

/// A Region with two accounts. `owner` has the key, and `stranger` has no right to it.
pub struct Fixture {
    pub region: Arc<ServedRegion>,
    pub owner: NewAccount,
    pub stranger: NewAccount,
    pub key: String,
    events: Arc<RecentEvents>,
}

impl Fixture {
    pub async fn new(settings: RequestSettings, sinks: Vec<Arc<dyn Sink>>) -> Self {
        let (name, seals) = ("eu-west-1".parse().unwrap(), [Seal::in_memory().unwrap()]);
        let server =
            NodeSetup::single_node(&name, &DataLocation::Memory, &seals).open_or_initialise();
        let server = server.await.unwrap().with_settings(settings);
        let events = Arc::<RecentEvents>::default();
        let audit = TrailOptions {
            sinks: [sinks, vec![events.clone()]].concat(),
            ..TrailOptions::new(name.clone(), keystead_region::clock::now)
        };
        let audit = Arc::new(AuditTrail::open(audit).unwrap());
        let region = ServedRegion::new(server, audit, RegionOptions::default());
        let account = |id: &str| NewAccount::generate(id.parse().unwrap()).unwrap();
        let (owner, stranger) = (account("111111111111"), account("222222222222"));
        for account in [&owner, &stranger] {
            accounts::ensure_account(&region.server, account).await.unwrap();
        }
        let request = request_context(&owner);
        let created = region.kms.invoke::<CreateKey>(&request, CreateKeyRequest::default()).await;
        let key = created.result.unwrap().key_metadata.unwrap().arn.unwrap();
        events.clear();
        Self { region, owner, stranger, key, events }
    }

    pub fn events(&self) -> Vec<Value> {
        self.events.read().lines.iter().map(|line| serde_json::from_slice(line).unwrap()).collect()
    }
}

pub fn request_context(account: &NewAccount) -> RequestContext {
    let client = ClientInfo {
        address: ADDRESS,
        is_secure: true,
        tls: None,
        user_agent: None,
        referer: None,
        source_arn: None,
        source_account: None,
        expected_policy: None,
        tang_client: None,
    };
    let context = RequestContext::new(client, Connection::new(ADDRESS), RequestTrace::start(None));
    let (id, secret) = (account.access_key_id.to_string(), account.secret.clone());
    RequestContext { credentials: Credentials::AccessKey { id, secret }, ..context.unwrap() }
}
