//! A real node whose trail has records that its trackers lack, as after a kill.

use std::sync::Arc;

use keystead_audit::{AuditTrail, TrailOptions, random_event_id};
use keystead_audit_store::{LogName, Retention};
use keystead_crypto::seal::Seal;
use keystead_lifecycle::boot::{DataLocation, NodeSetup};
use keystead_region::clock;
use keystead_region::region::RegionServer;
use keystead_region::use_source::UsesOf;
use keystead_state_machine::limits::KEY_USES_PER_COMMAND;
use keystead_state_machine::proto::{self, command::Operation};
use keystead_state_machine::{Key, KeyUse};
use keystead_types::{CryptographicOperation, KeyId, KeySpec, KeyUsage, Origin, UnixMillis};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::CloudTrail;

const ACCOUNT: u64 = 111_122_223_333;
const ACCESS_KEY: &str = "AKIAAAAAAAAAAAAAAAAA";

struct World {
    region: Arc<RegionServer>,
    trail: Arc<AuditTrail>,
    key: Arc<Key>,
    _dir: TempDir,
}

impl World {
    async fn new() -> Self {
        let name = "eu-central-1".parse().unwrap();
        let seals = [Seal::in_memory().unwrap()];
        let setup = NodeSetup::single_node(&name, &DataLocation::Memory, &seals);
        let region = Arc::new(setup.open_or_initialise().await.unwrap());
        let access_key_id = ACCESS_KEY.into();
        let account =
            proto::CreateAccount { account: ACCOUNT, access_key_id, ..Default::default() };
        region.propose_system_checked(Operation::CreateAccount(account)).await.unwrap();
        let id = KeyId::new([1; 16], false);
        let key = proto::CreateKey {
            key: Some(id.into()),
            account: ACCOUNT,
            spec: KeySpec::SymmetricDefault.code().into(),
            usage: KeyUsage::EncryptDecrypt.code().into(),
            origin: Origin::External.code().into(),
            ..Default::default()
        };
        region.propose_system_checked(Operation::CreateKey(key)).await.unwrap();
        let dir = TempDir::new().unwrap();
        let retention = Retention {
            keep_requests_for: 86_400,
            keep_changes_for: 86_400,
            max_bytes: 64 << 20,
            drops_at_limit: false,
        };
        let mut options = TrailOptions::new(region.name().clone(), clock::now);
        options.store = Some((dir.path().join("trail"), retention));
        let trail = Arc::new(AuditTrail::open(options).unwrap());
        let key = region.view().key(&id).unwrap().clone();
        let world = Self { region, trail, key, _dir: dir };
        let service = world.start();
        service.start_signing().await.unwrap();
        service.report().await.unwrap();
        world
    }

    /// Stands for a new process: the records so far are those of an earlier one.
    fn start(&self) -> Arc<CloudTrail> {
        CloudTrail::new(self.region.clone(), self.trail.clone(), None)
    }

    fn new_use(&self, at: UnixMillis) -> KeyUse {
        KeyUse {
            key: self.key.id,
            at,
            operation: CryptographicOperation::Decrypt,
            request_id: random_event_id(at),
            event_id: random_event_id(at),
        }
    }

    fn write(&self, record: &Value) {
        let log = self.trail.store().unwrap().log(LogName::Requests);
        log.append(format!("{record}\n").as_bytes(), None).unwrap();
    }
}

fn record_of(used: &KeyUse) -> Value {
    json!({
        "userIdentity": { "type": "Root", "accessKeyId": ACCESS_KEY },
        "eventTime": used.at.to_string(),
        "eventSource": "kms.amazonaws.com",
        "eventName": used.operation.as_str(),
        "requestParameters": { "keyId": used.key.to_string() },
        "requestID": used.request_id.to_string(),
        "eventID": used.event_id.to_string(),
        "recipientAccountId": ACCOUNT.to_string(),
    })
}

#[tokio::test]
async fn first_answer_after_a_kill_has_the_uses_in_the_records() {
    let world = World::new().await;
    let used = world.new_use(clock::now());
    world.write(&record_of(&used));
    // A denied call uses the access key, but not the key.
    let mut denied = record_of(&world.new_use(used.at.plus(1)));
    denied["errorCode"] = "AccessDenied".into();
    world.write(&denied);
    // A wrong signature uses neither.
    let mut unsigned = record_of(&world.new_use(used.at.plus(2)));
    unsigned["errorCode"] = "InvalidSignatureException".into();
    unsigned["userIdentity"]["type"] = "Unknown".into();
    world.write(&unsigned);

    let service = world.start();
    service.provide_last_uses();
    assert_eq!(world.region.last_use(&world.key), None);
    let gaps = world.region.gather_uses(UsesOf::Keys(vec![used.key.to_string()])).await;
    assert_eq!(gaps.audit_warning(), None);
    assert_eq!(world.region.last_use(&world.key), Some(used.into()));
    let of_access_key = world.region.last_identity_use(ACCESS_KEY).unwrap();
    assert_eq!(of_access_key.used_at, used.at.plus(1));
    assert_eq!(&*of_access_key.service, "kms");
}

#[tokio::test]
async fn state_has_the_last_use_once_it_has_the_count() {
    let world = World::new().await;
    let used = world.new_use(clock::now());
    world.write(&record_of(&used));
    world.start().report().await.unwrap();
    let view = world.region.view();
    assert!(view.audit().usage().has_key(&format!("{ACCOUNT}/{}", used.key)));
    assert_eq!(view.last_use(&used.key), Some(&used));
    assert_eq!(view.last_identity_use(ACCESS_KEY).unwrap().used_at, used.at);
}

#[tokio::test]
async fn use_that_an_earlier_release_only_counted_is_the_last_use() {
    let world = World::new().await;
    let service = world.start();
    let earlier = world.new_use(clock::now());
    world.region.key_uses.record(earlier);
    let counted = world.new_use(earlier.at.plus(2000));
    world.write(&record_of(&counted));
    let mut failed = record_of(&world.new_use(earlier.at.plus(4000)));
    failed["errorCode"] = "DisabledException".into();
    world.write(&failed);
    service.report().await.unwrap();

    let last = world.region.last_use(&world.key).unwrap();
    assert_eq!(last.at.seconds(), counted.at.seconds());
    assert_eq!(last.operation, Some(counted.operation));
    assert_eq!(last.request_id, None);
}

#[tokio::test]
async fn report_that_is_too_large_for_one_command_arrives_whole() {
    let world = World::new().await;
    let mut uses = vec![world.new_use(clock::now()); KEY_USES_PER_COMMAND];
    uses.push(world.new_use(uses[0].at.plus(1)));
    world.region.report_uses(&uses, &[]).await.unwrap();
    assert_eq!(world.region.view().last_use(&world.key.id), uses.last());
}
