//! Tests what the admin API refuses, and what it records of each call.
#![allow(clippy::unwrap_used)]

use std::path::PathBuf;

use keystead_admin_api::client::AdminClient;
use keystead_admin_api::proto;
use keystead_admin_api::proto::add_seal_request::Kind;
use keystead_admin_api::proto::break_glass_request::What;
use serde_json::{Value, json};
use tempfile::TempDir;
use tonic::{Code, Response, Status};

use crate::socket::{open_trail, region_with_trail, serve, temp_socket_path};

const ACCOUNT: &str = "111122223333";
const KEY_ID: &str = "1234abcd-12ab-34cd-56ef-1234567890ab";
const S3: &str = "s3.amazonaws.com";

type Reply<T> = Result<Response<T>, Status>;

fn code<T>(reply: Reply<T>) -> Code {
    reply.map_or_else(|status| status.code(), |_| Code::Ok)
}

/// A node of the Region eu-west-1.
struct Node {
    client: AdminClient,
    trail: PathBuf,
    records_seen: usize,
    _folder: TempDir,
}

impl Node {
    async fn start() -> Self {
        let (folder, path) = temp_socket_path();
        let trail = path.with_file_name("audit.json");
        let region = region_with_trail("eu-west-1", Some(&trail)).await;
        serve(&path, vec![region], open_trail(None)).await;
        let client = AdminClient::connect_local(&path).await.unwrap();
        Self { client, trail, records_seen: 0, _folder: folder }
    }

    fn trail_text(&self) -> String {
        std::fs::read_to_string(&self.trail).unwrap()
    }

    /// Returns the last audit record, which must be newer than the one that it returned before.
    fn new_record(&mut self) -> Value {
        let trail = self.trail_text();
        let records = trail.lines().count();
        assert!(records > self.records_seen, "the call has left no audit record");
        self.records_seen = records;
        serde_json::from_str(trail.lines().last().unwrap()).unwrap()
    }

    async fn create_account(&mut self) -> proto::CreateAccountResponse {
        let request =
            proto::CreateAccountRequest { region: String::new(), account: ACCOUNT.into() };
        self.client.api().create_account(request).await.unwrap().into_inner()
    }

    async fn add_service(&mut self, name: &str) -> Reply<proto::ServiceKey> {
        let request = proto::AddServiceRequest { region: String::new(), service: name.into() };
        self.client.api().add_service(request).await
    }

    async fn create_service_key(&mut self, name: &str) -> Reply<proto::ServiceKey> {
        let request =
            proto::CreateServiceKeyRequest { region: String::new(), service: name.into() };
        self.client.api().create_service_key(request).await
    }

    async fn delete_service_key(&mut self, name: &str, id: &str) -> Code {
        let request = proto::DeleteServiceKeyRequest {
            region: String::new(),
            service: name.into(),
            access_key_id: id.into(),
        };
        code(self.client.api().delete_service_key(request).await)
    }

    async fn services(&mut self) -> Vec<proto::Service> {
        let reply = self.client.api().list_services(proto::ListServicesRequest::default()).await;
        reply.unwrap().into_inner().services
    }

    /// Returns three shares, of which two open the seal.
    async fn add_shares(&mut self) -> Vec<String> {
        let kind = Some(Kind::Shares(proto::Division { needed: 2, count: 3 }));
        let request = proto::AddSealRequest { kind, ..Default::default() };
        self.client.root_of_trust().add_seal(request).await.unwrap().into_inner().shares
    }

    async fn break_glass(
        &mut self,
        secrets: &[String],
        what: Option<What>,
        may_delete: &str,
    ) -> Reply<proto::BreakGlassResponse> {
        let request = proto::BreakGlassRequest {
            region: String::new(),
            secrets: secrets.to_vec(),
            what,
            may_delete: Some(may_delete.into()),
        };
        self.client.root_of_trust().break_glass(request).await
    }

    async fn credentials(&mut self, account: &str, operation: &str, input: &Value) -> Code {
        let request = proto::ReviewRequest {
            region: String::new(),
            account: account.into(),
            operation: operation.into(),
            json: input.to_string().into(),
        };
        code(self.client.api().credentials(request).await)
    }
}

fn account_root(account: &str) -> Option<What> {
    Some(What::AccountRoot(account.into()))
}

#[tokio::test]
async fn a_service_needs_a_valid_name_and_a_signing_name_of_its_own() {
    let mut node = Node::start().await;
    node.add_service(S3).await.unwrap();
    let cases = [
        ("", Code::InvalidArgument),
        ("not a name", Code::InvalidArgument),
        ("rolesanywhere.amazonaws.com", Code::InvalidArgument),
        (S3, Code::AlreadyExists),
        ("s3.example.com", Code::AlreadyExists),
    ];
    for (name, expected) in cases {
        assert_eq!(code(node.add_service(name).await), expected, "{name}");
        assert_eq!(node.new_record()["errorCode"], format!("{expected:?}"));
    }
    assert_eq!(node.services().await.len(), 1);
}

#[tokio::test]
async fn a_service_has_at_most_two_keys_and_deletes_only_its_own() {
    let mut node = Node::start().await;
    let foreign = node.create_account().await.access_key_id;
    assert_eq!(code(node.create_service_key(S3).await), Code::NotFound);
    assert_eq!(node.delete_service_key(S3, &foreign).await, Code::NotFound);
    let first = node.add_service(S3).await.unwrap().into_inner();
    let second = node.create_service_key(S3).await.unwrap().into_inner();

    assert_eq!(code(node.create_service_key(S3).await), Code::FailedPrecondition);
    assert_eq!(node.delete_service_key(S3, &foreign).await, Code::FailedPrecondition);
    assert_eq!(node.delete_service_key(S3, &first.access_key_id).await, Code::Ok);

    assert_eq!(node.services().await[0].access_key_ids, [second.access_key_id]);
    assert!(!node.trail_text().contains(&second.secret_access_key));
}

#[tokio::test(flavor = "multi_thread")]
async fn break_glass_needs_enough_shares_and_a_target_that_exists() {
    let mut node = Node::start().await;
    node.create_account().await;
    let shares = node.add_shares().await;
    let repeated = [shares[0].clone(), shares[0].clone()];
    let passphrase = ["a guessed passphrase".to_owned()];
    let too_many = vec![shares[0].clone(); 256];
    let cases = [
        (&shares[..0], account_root(ACCOUNT), Code::PermissionDenied),
        (&shares[..1], account_root(ACCOUNT), Code::PermissionDenied),
        (&repeated, account_root(ACCOUNT), Code::PermissionDenied),
        (&passphrase, account_root(ACCOUNT), Code::PermissionDenied),
        (&too_many, account_root(ACCOUNT), Code::ResourceExhausted),
        (&shares[..2], None, Code::InvalidArgument),
        (&shares[..2], account_root("1234"), Code::InvalidArgument),
        (&shares[..2], account_root("444455556666"), Code::NotFound),
        (&shares[..2], Some(What::KeyPolicy("alias/app".into())), Code::InvalidArgument),
        (&shares[..2], Some(What::KeyPolicy(KEY_ID.into())), Code::NotFound),
        (&shares[1..], account_root(ACCOUNT), Code::Ok),
    ];
    for (row, (secrets, what, expected)) in cases.into_iter().enumerate() {
        assert_eq!(code(node.break_glass(secrets, what, "").await), expected, "row {row}");
        assert_eq!(node.new_record()["eventName"], "BreakGlass");
    }
    let trail = node.trail_text();
    assert!(shares.iter().chain(&passphrase).all(|secret| !trail.contains(secret)));
}

#[tokio::test(flavor = "multi_thread")]
async fn after_ten_failures_break_glass_refuses_the_right_shares_too() {
    let mut node = Node::start().await;
    node.create_account().await;
    let shares = node.add_shares().await;
    for _ in 0..10 {
        let reply = node.break_glass(&shares[..1], account_root(ACCOUNT), "").await;
        assert_eq!(code(reply), Code::PermissionDenied);
    }
    let reply = node.break_glass(&shares[..2], account_root(ACCOUNT), "").await;
    assert_eq!(code(reply), Code::ResourceExhausted);
}

#[tokio::test(flavor = "multi_thread")]
async fn break_glass_deletes_a_root_access_key_only_if_the_call_names_it() {
    let mut node = Node::start().await;
    let first = node.create_account().await.access_key_id;
    let shares = node.add_shares().await;
    let mut issue = async |may_delete: &str| {
        let reply = node.break_glass(&shares[..2], account_root(ACCOUNT), may_delete).await;
        reply.unwrap().into_inner()
    };
    let second = issue("").await.access_key_id;

    let held_back = issue("").await;
    assert_eq!(held_back.secret_access_key, "");
    assert!([first, second].contains(&held_back.must_delete));

    assert_ne!(issue(&held_back.must_delete).await.secret_access_key, "");
    assert_ne!(issue("").await.must_delete, held_back.must_delete);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_call_about_credentials_is_refused_and_recorded_without_a_secret() {
    let mut node = Node::start().await;
    let root = node.create_account().await;
    let list = "ListCredentials";
    let revoke = "RevokeCredentials";
    let malformed = [
        ("DeleteCredentials", json!({})),
        (list, json!({ "Typo": 1 })),
        (list, json!({ "Kind": "unknown" })),
        (list, json!({ "User": "ann", "Person": "ann@example.com" })),
        (revoke, json!({})),
        (revoke, json!({ "Id": root.access_key_id, "User": "ann" })),
        (revoke, json!({ "Id": root.access_key_id, "WithSessions": true })),
        (revoke, json!({ "Id": root.secret_access_key })),
        (revoke, json!({ "Certificate": "AAAA" })),
    ];
    for (operation, input) in malformed {
        assert_eq!(node.credentials("", operation, &input).await, Code::InvalidArgument, "{input}");
        assert_eq!(node.new_record()["eventName"], "Credentials");
    }
    assert!(!node.trail_text().contains(&root.secret_access_key));

    let accounts = [
        (ACCOUNT, Code::Ok),
        ("1234", Code::InvalidArgument),
        ("444455556666", Code::FailedPrecondition),
    ];
    for (account, expected) in accounts {
        assert_eq!(node.credentials(account, list, &json!({})).await, expected);
        assert_eq!(node.new_record()["eventName"], list);
    }
    let unknown_user = json!({ "User": "ann" });
    assert_eq!(node.credentials(ACCOUNT, revoke, &unknown_user).await, Code::FailedPrecondition);
}

#[tokio::test]
async fn a_failover_and_its_plan_need_another_region_and_keys_that_exist() {
    let mut node = Node::start().await;
    let cases = [
        ("not a Region", KEY_ID, Code::InvalidArgument),
        ("eu-west-1", KEY_ID, Code::InvalidArgument),
        ("us-east-1", "alias/app", Code::InvalidArgument),
        ("us-east-1", KEY_ID, Code::NotFound),
    ];
    for (carry_out, name) in [(false, "PlanFailOver"), (true, "FailOver")] {
        for (lost, key_id, expected) in cases {
            let request = proto::FailOverRequest {
                region: String::new(),
                lost: lost.into(),
                key_ids: vec![key_id.into()],
                carry_out,
            };
            assert_eq!(code(node.client.api().fail_over(request).await), expected, "{lost}");
            let record = node.new_record();
            assert_eq!(record["eventName"], name);
            assert_eq!(record["readOnly"], !carry_out);
            assert_eq!(record["requestParameters"]["lostRegion"], lost);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_record_of_a_call_has_the_name_of_its_method() {
    let mut node = Node::start().await;
    // Some of these empty requests are refused, which is recorded under the same name.
    macro_rules! assert_recorded {
        ($($service:ident.$method:ident($request:ident) as $name:literal;)*) => {$(
            drop(node.client.$service().$method(proto::$request::default()).await);
            assert_eq!(node.new_record()["eventName"], $name);
        )*};
    }
    assert_recorded! {
        api.create_account(CreateAccountRequest) as "CreateAccount";
        api.list_accounts(ListAccountsRequest) as "ListAccounts";
        api.revoke_sessions(RevokeSessionsRequest) as "RevokeSessions";
        api.add_service(AddServiceRequest) as "AddService";
        api.list_services(ListServicesRequest) as "ListServices";
        api.create_service_key(CreateServiceKeyRequest) as "CreateServiceKey";
        api.delete_service_key(DeleteServiceKeyRequest) as "DeleteServiceKey";
        api.list_region_peers(ListRegionPeersRequest) as "ListRegionPeers";
        api.report_regions(ReportRegionsRequest) as "ReportRegions";
        api.withdraw_key(WithdrawKeyRequest) as "WithdrawKey";
        root_of_trust.domain_key_status(DomainKeyStatusRequest) as "DomainKeyStatus";
        root_of_trust.confirm_seal(ConfirmSealRequest) as "ConfirmSeal";
        operators.list_excluded_operators(ListExcludedOperatorsRequest) as "ListExcludedOperators";
        operators.dual_control_status(DualControlStatusRequest) as "DualControlStatus";
    }
}
