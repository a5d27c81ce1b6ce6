//! Sends KMIP messages, without a connection. Numbers are those of the specification, version 1.4.
#![allow(clippy::unwrap_used)]

use keystead_kmip::Bookmarks;
use keystead_kmip_wire::codes::{Operation, Reason};
use keystead_kmip_wire::tags;
use keystead_kmip_wire::ttlv::{Item, Value};
use keystead_region::region::RequestSettings;
use keystead_stored_keys::{Scope, Services};
use keystead_types::KeyArn;

use crate::fixture::{Fixture, request_context};

const ENCRYPT: i32 = 4;
const DECRYPT: i32 = 8;
const WRAP_KEY: i32 = 16;
const CBC: u32 = 1;
const ECB: u32 = 2;
const GCM: u32 = 9;
const AES: u32 = 3;
const RSA: u32 = 4;
const SYMMETRIC_KEY: u32 = 2;

/// The payload of a response item, or its Result Reason.
type Outcome = Result<Vec<Item>, Reason>;

struct Server(Fixture);

impl Server {
    async fn start() -> Self {
        Self(Fixture::new(RequestSettings::default(), Vec::new()).await)
    }

    async fn send(&self, message: &[u8]) -> Vec<Outcome> {
        let Fixture { region: served, owner, key, .. } = &self.0;
        let key: KeyArn = key.parse().unwrap();
        let mut context = request_context(owner);
        context.protocol = Some(keystead_kmip::PROTOCOL);
        let scope = || {
            let services =
                Services { kms: &served.kms, region: &served.server, audit: &served.audit };
            Scope::new(services, &context, (key.account, key.id))
        };
        let answer = Box::pin(keystead_kmip::answer(message, &Bookmarks::default(), &scope)).await;
        let response = Item::decode(&answer.response).unwrap();
        let items = response.value.children().iter().filter(|item| item.tag == tags::BATCH_ITEM);
        items.map(|item| outcome_of(&item.value)).collect()
    }

    async fn call(&self, operation: Operation, payload: Vec<Item>) -> Outcome {
        self.send(&message(1, 1, None, vec![item(operation, payload)])).await.remove(0)
    }

    /// Registers an AES key that is Pre-Active, and returns its Unique Identifier.
    async fn register(&self, key: &[u8], usage_mask: i32) -> Item {
        let block = [
            Item::enumeration(tags::KEY_FORMAT_TYPE, 1),
            Item::structure(tags::KEY_VALUE, [Item::bytes(tags::KEY_MATERIAL, key)]),
            Item::enumeration(tags::CRYPTOGRAPHIC_ALGORITHM, AES),
            Item::integer(tags::CRYPTOGRAPHIC_LENGTH, key.len() as i32 * 8),
        ];
        let mask = attribute("Cryptographic Usage Mask", Value::Integer(usage_mask));
        let payload = vec![
            Item::enumeration(tags::OBJECT_TYPE, SYMMETRIC_KEY),
            Item::structure(tags::TEMPLATE_ATTRIBUTE, [mask]),
            Item::structure(tags::SYMMETRIC_KEY, [Item::structure(tags::KEY_BLOCK, block)]),
        ];
        self.call(Operation::Register, payload).await.unwrap().remove(0)
    }

    async fn active_key(&self, key: &[u8], usage_mask: i32) -> Item {
        let id = self.register(key, usage_mask).await;
        self.call(Operation::Activate, vec![id.clone()]).await.unwrap();
        id
    }

    fn log_index(&self) -> u64 {
        self.0.region.server.view().applied_index()
    }
}

fn outcome_of(item: &Value) -> Outcome {
    match item.child(tags::RESULT_REASON) {
        Some(reason) => Err(Reason::from_code(reason.as_enumeration().unwrap()).unwrap()),
        None => Ok(item.child(tags::RESPONSE_PAYLOAD).unwrap().children().to_vec()),
    }
}

/// Encodes a request of version `major`.4, with one optional field in its header.
fn message(major: i32, count: i32, option: Option<Item>, items: Vec<Item>) -> Vec<u8> {
    let version = [
        Item::integer(tags::PROTOCOL_VERSION_MAJOR, major),
        Item::integer(tags::PROTOCOL_VERSION_MINOR, 4),
    ];
    let mut header = vec![Item::structure(tags::PROTOCOL_VERSION, version)];
    header.extend(option);
    header.push(Item::integer(tags::BATCH_COUNT, count));
    let header = Item::structure(tags::REQUEST_HEADER, header);
    Item::structure(tags::REQUEST_MESSAGE, [vec![header], items].concat()).encode()
}

fn item(operation: Operation, payload: Vec<Item>) -> Item {
    let operation = Item::enumeration(tags::OPERATION, operation.code());
    Item::structure(tags::BATCH_ITEM, [operation, Item::structure(tags::REQUEST_PAYLOAD, payload)])
}

fn attribute(name: &str, value: Value) -> Item {
    let fields = [Item::text(tags::ATTRIBUTE_NAME, name), Item::new(tags::ATTRIBUTE_VALUE, value)];
    Item::structure(tags::ATTRIBUTE, fields)
}

fn template(tag: u32, algorithm: u32, bits: i32) -> Item {
    let algorithm = attribute("Cryptographic Algorithm", Value::Enumeration(algorithm));
    Item::structure(tag, [algorithm, attribute("Cryptographic Length", Value::Integer(bits))])
}

fn create_item(bits: i32) -> Item {
    let object_type = Item::enumeration(tags::OBJECT_TYPE, SYMMETRIC_KEY);
    item(Operation::Create, vec![object_type, template(tags::TEMPLATE_ATTRIBUTE, AES, bits)])
}

fn cipher_payload(id: &Item, mode: u32, data: &[u8], iv: &[u8]) -> Vec<Item> {
    let mode = Item::enumeration(tags::BLOCK_CIPHER_MODE, mode);
    vec![
        id.clone(),
        Item::structure(tags::CRYPTOGRAPHIC_PARAMETERS, [mode]),
        Item::bytes(tags::DATA, data),
        Item::bytes(tags::IV_COUNTER_NONCE, iv),
    ]
}

/// Returns the first byte string with this tag, at any depth.
fn find_bytes(items: &[Item], tag: u32) -> Option<Vec<u8>> {
    items.iter().find_map(|item| match &item.value {
        Value::Bytes(bytes) if item.tag == tag => Some(bytes.clone()),
        value => find_bytes(value.children(), tag),
    })
}

fn reasons(outcomes: Vec<Outcome>) -> Vec<Option<Reason>> {
    outcomes.into_iter().map(Result::err).collect()
}

#[test]
fn only_a_request_message_of_at_most_64_kib_has_a_length() {
    for (header, expected) in [
        (b"\x42\x00\x78\x01\x00\x00\x00\x10", Ok(24)),
        (b"\x42\x00\x78\x01\x00\x00\xff\xf8", Ok(65_536)),
        (b"\x42\x00\x78\x01\x00\x01\x00\x00", Err(Reason::InvalidMessage)),
        (b"\x42\x00\x78\x01\xff\xff\xff\xff", Err(Reason::InvalidMessage)),
        (b"\x42\x00\x7b\x01\x00\x00\x00\x10", Err(Reason::InvalidMessage)),
        (b"\x42\x00\x78\x08\x00\x00\x00\x10", Err(Reason::InvalidMessage)),
        (b"POST /km", Err(Reason::InvalidMessage)),
    ] {
        let length = keystead_kmip::request_length(*header).map_err(|fault| fault.reason);
        assert_eq!(length, expected, "{header:?}");
    }
}

#[tokio::test]
async fn a_refused_message_creates_nothing() {
    let server = Server::start().await;
    let creates = |count: usize| vec![create_item(256); count];
    let valid = message(1, 1, None, creates(1));
    let undo = Item::enumeration(tags::BATCH_ERROR_CONTINUATION_OPTION, 3);
    let small = Item::integer(tags::MAXIMUM_RESPONSE_SIZE, 100);
    let credential = Item::structure(tags::AUTHENTICATION, [Item::structure(tags::CREDENTIAL, [])]);
    let archive = Item::structure(tags::BATCH_ITEM, [Item::enumeration(tags::OPERATION, 0x15)]);
    let before = server.log_index();
    for (case, request, reason) in [
        ("cut off", valid[..valid.len() - 8].to_vec(), Reason::InvalidMessage),
        (
            "no header",
            Item::structure(tags::REQUEST_MESSAGE, creates(1)).encode(),
            Reason::InvalidMessage,
        ),
        ("version 2", message(2, 1, None, creates(1)), Reason::InvalidMessage),
        ("wrong count", message(1, 2, None, creates(1)), Reason::InvalidMessage),
        ("no items", message(1, 0, None, creates(0)), Reason::InvalidMessage),
        ("too many items", message(1, 101, None, creates(101)), Reason::InvalidMessage),
        ("undo", message(1, 2, Some(undo), creates(2)), Reason::FeatureNotSupported),
        ("no room", message(1, 1, Some(small), creates(1)), Reason::ResponseTooLarge),
        (
            "credential",
            message(1, 1, Some(credential), creates(1)),
            Reason::AuthenticationNotSuccessful,
        ),
        ("archive", message(1, 1, None, vec![archive]), Reason::OperationNotSupported),
    ] {
        assert_eq!(reasons(server.send(&request).await), [Some(reason)], "{case}");
        assert_eq!(server.log_index(), before, "{case}");
    }
    assert_eq!(reasons(server.send(&valid).await), [None]);
}

#[tokio::test]
async fn a_batch_stops_at_an_error_and_never_acts_on_an_earlier_object_instead() {
    let server = Server::start().await;
    let batch = vec![create_item(256), create_item(7), item(Operation::Destroy, Vec::new())];
    let stopped = reasons(server.send(&message(1, 3, None, batch.clone())).await);
    assert_eq!(stopped, [None, Some(Reason::InvalidField)]);

    let go_on = Item::enumeration(tags::BATCH_ERROR_CONTINUATION_OPTION, 1);
    let continued = server.send(&message(1, 3, Some(go_on), batch)).await;
    let successes: Vec<bool> = continued.iter().map(Result::is_ok).collect();
    assert_eq!(successes, [true, false, false]);
    let id = continued[0].as_ref().unwrap()[1].clone();
    server.call(Operation::Get, vec![id]).await.unwrap();
}

#[tokio::test]
async fn the_state_and_the_usage_mask_decide_whether_a_key_encrypts_and_decrypts() {
    let server = Server::start().await;
    let key = [7; 32];
    let deactivated = server.active_key(&key, ENCRYPT | DECRYPT).await;
    let superseded = Item::enumeration(tags::REVOCATION_REASON_CODE, 5);
    let reason = Item::structure(tags::REVOCATION_REASON, [superseded]);
    server.call(Operation::Revoke, vec![deactivated.clone(), reason]).await.unwrap();
    let denied = Some(Reason::PermissionDenied);
    let missing = Some(Reason::ItemNotFound);
    for (case, id, expected) in [
        ("active", server.active_key(&key, ENCRYPT | DECRYPT).await, [None, None]),
        ("pre-active", server.register(&key, ENCRYPT | DECRYPT).await, [denied, denied]),
        ("deactivated", deactivated, [denied, None]),
        ("only encrypts", server.active_key(&key, ENCRYPT).await, [None, denied]),
        ("only decrypts", server.active_key(&key, DECRYPT).await, [denied, None]),
        ("missing", Item::text(tags::UNIQUE_IDENTIFIER, "missing"), [missing, missing]),
    ] {
        let payload = cipher_payload(&id, CBC, &[0; 16], &[0; 16]);
        let encrypted = server.call(Operation::Encrypt, payload.clone()).await;
        let decrypted = server.call(Operation::Decrypt, payload).await;
        assert_eq!([encrypted.err(), decrypted.err()], expected, "{case}");
    }
}

#[tokio::test]
async fn gcm_gives_the_published_result_and_refuses_another_tag() {
    // Test case 2 of the specification of GCM, by McGrew and Viega.
    let ciphertext = 0x0388dace60b6a392f328c2b971b2fe78_u128.to_be_bytes();
    let tag = 0xab6e47d42cec13bdf53a67b21257bddf_u128.to_be_bytes();
    let server = Server::start().await;
    let id = server.active_key(&[0; 16], ENCRYPT | DECRYPT).await;
    let payload = cipher_payload(&id, GCM, &[0; 16], &[0; 12]);
    let output = server.call(Operation::Encrypt, payload).await.unwrap();
    assert_eq!(find_bytes(&output, tags::DATA).unwrap(), ciphertext);
    assert_eq!(find_bytes(&output, tags::AUTHENTICATED_ENCRYPTION_TAG).unwrap(), tag);
    for (tag, expected) in [
        (&tag[..], Ok(vec![0; 16])),
        (&[0; 16], Err(Reason::CryptographicFailure)),
        (&tag[..12], Err(Reason::InvalidField)),
    ] {
        let mut payload = cipher_payload(&id, GCM, &ciphertext, &[0; 12]);
        payload.push(Item::bytes(tags::AUTHENTICATED_ENCRYPTION_TAG, tag));
        let outcome = server.call(Operation::Decrypt, payload).await;
        assert_eq!(outcome.map(|output| find_bytes(&output, tags::DATA).unwrap()), expected);
    }
}

#[tokio::test]
async fn encrypt_refuses_parameters_that_do_not_fit_the_mode() {
    let server = Server::start().await;
    let id = server.active_key(&[7; 32], ENCRYPT | DECRYPT).await;
    let cbc_with =
        |field: Item| [cipher_payload(&id, CBC, &[0; 16], &[0; 16]), vec![field]].concat();
    let additional_data = Item::bytes(tags::AUTHENTICATED_ENCRYPTION_ADDITIONAL_DATA, [1]);
    let first_part = Item::new(tags::INIT_INDICATOR, Value::Boolean(true));
    for (case, payload, reason) in [
        ("ECB", cipher_payload(&id, ECB, &[0; 16], &[0; 16]), Reason::FeatureNotSupported),
        ("half a block", cipher_payload(&id, CBC, &[0; 8], &[0; 16]), Reason::InvalidField),
        ("short IV, CBC", cipher_payload(&id, CBC, &[0; 16], &[0; 12]), Reason::InvalidField),
        ("short IV, GCM", cipher_payload(&id, GCM, &[0; 16], &[0; 7]), Reason::InvalidField),
        ("additional data", cbc_with(additional_data), Reason::InvalidField),
        ("several parts", cbc_with(first_part), Reason::FeatureNotSupported),
        ("no mode", vec![id.clone(), Item::bytes(tags::DATA, [0; 16])], Reason::MissingData),
    ] {
        assert_eq!(server.call(Operation::Encrypt, payload).await.err(), Some(reason), "{case}");
    }
}

#[tokio::test]
async fn get_wraps_a_key_as_rfc_3394_does_and_only_under_a_wrapping_key() {
    // The example of section 4.1.
    let wrapping_key = 0x000102030405060708090a0b0c0d0e0f_u128.to_be_bytes();
    let key = 0x00112233445566778899aabbccddeeff_u128.to_be_bytes();
    let wrapped = [0x1fa68b0a8112b447_u64, 0xaef34bd8fb5a7b82, 0x9d3e862371d2cfe5];
    let wrapped = wrapped.map(u64::to_be_bytes).concat();
    let server = Server::start().await;
    let id = server.active_key(&key, ENCRYPT).await;
    let wrapper = server.active_key(&wrapping_key, WRAP_KEY).await;
    let pre_active = server.register(&wrapping_key, WRAP_KEY).await;
    let missing = Item::text(tags::UNIQUE_IDENTIFIER, "missing");
    for (case, method, wrapper, expected) in [
        ("valid", 1, &wrapper, Ok(wrapped)),
        ("signing", 2, &wrapper, Err(Reason::FeatureNotSupported)),
        ("usage mask", 1, &id, Err(Reason::PermissionDenied)),
        ("pre-active", 1, &pre_active, Err(Reason::PermissionDenied)),
        ("missing", 1, &missing, Err(Reason::IllegalOperation)),
    ] {
        let specification = [
            Item::enumeration(tags::WRAPPING_METHOD, method),
            Item::structure(tags::ENCRYPTION_KEY_INFORMATION, [wrapper.clone()]),
            Item::enumeration(tags::ENCODING_OPTION, 1),
        ];
        let specification = Item::structure(tags::KEY_WRAPPING_SPECIFICATION, specification);
        let outcome = server.call(Operation::Get, vec![id.clone(), specification]).await;
        let material = outcome.map(|output| find_bytes(&output, tags::KEY_MATERIAL).unwrap());
        assert_eq!(material, expected, "{case}");
    }
}

#[tokio::test]
async fn create_key_pair_makes_two_rsa_keys_of_one_length() {
    let server = Server::start().await;
    let common = |algorithm, bits| template(tags::COMMON_TEMPLATE_ATTRIBUTE, algorithm, bits);
    let longer = template(tags::PUBLIC_KEY_TEMPLATE_ATTRIBUTE, RSA, 4096);
    let before = server.log_index();
    for (payload, reason) in [
        (vec![common(RSA, 1024)], Reason::FeatureNotSupported),
        (vec![common(AES, 2048)], Reason::FeatureNotSupported),
        (vec![common(RSA, 2048), longer], Reason::InvalidField),
    ] {
        assert_eq!(server.call(Operation::CreateKeyPair, payload).await.err(), Some(reason));
    }
    assert_eq!(server.log_index(), before);

    let pair = server.call(Operation::CreateKeyPair, vec![common(RSA, 2048)]).await.unwrap();
    for (index, object) in [tags::PRIVATE_KEY, tags::PUBLIC_KEY].into_iter().enumerate() {
        let id = Item::new(tags::UNIQUE_IDENTIFIER, pair[index].value.clone());
        let output = server.call(Operation::Get, vec![id]).await.unwrap();
        assert_eq!(output[2].tag, object);
    }
}

#[tokio::test]
async fn query_answers_only_what_is_asked() {
    let server = Server::start().await;
    let query = async |function: u32| {
        server.call(Operation::Query, vec![Item::enumeration(tags::QUERY_FUNCTION, function)]).await
    };
    let operations = query(1).await.unwrap();
    assert!(operations.iter().all(|field| field.tag == tags::OPERATION));
    assert!(operations.contains(&Item::enumeration(tags::OPERATION, Operation::Encrypt.code())));
    assert_eq!(query(3).await.unwrap()[0], Item::text(tags::VENDOR_IDENTIFICATION, "Keystead"));
    assert_eq!(query(99).await.err(), Some(Reason::InvalidField));
}
