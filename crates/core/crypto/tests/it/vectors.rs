//! Vectors that all future versions must decrypt: `tests/vectors/*.json` in the workspace root.
//!
//! `cargo test -p keystead-crypto -- --ignored write_missing_vectors` creates missing files. It
//! never changes an existing file.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use keystead_crypto::Key32;
use keystead_crypto::blob::{self, ParsedBlob};
use keystead_crypto::context::CanonicalContext;
use keystead_crypto::envelope::{self, Label};
use keystead_crypto::keyring::{DomainKey, Keyring, Purpose, RootKey};
use keystead_crypto::material::{KeyMaterial, MaterialBinding};
use keystead_crypto::seal::{self, Seal, WrappedRootKey};
use keystead_types::{ClusterId, KeyId, KeySpec, MaterialId};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{material_vectors, string_map};

const CONTEXTS: [&[(&str, &str)]; 6] = [
    &[],
    &[("", "")],
    &[("a", "b")],
    &[("b", "2"), ("a", "1"), ("B", "3"), ("ab", "")],
    &[("aws:s3:arn", "arn:aws:s3:::bucket/object")],
    &[("Straße", "日本語"), ("e\u{301}", "é"), ("\u{1f511}", "\0")],
];
pub(crate) const KEY_IDS: [&str; 2] =
    ["1234abcd-12ab-34cd-56ef-1234567890ab", "mrk-1234abcd12ab34cd56ef1234567890ab"];
const LABELS: [(&str, Label); 4] = [
    ("root", Label::RootKey),
    ("domain-key", Label::DomainKey),
    ("material", Label::Material),
    ("value", Label::Value),
];

#[test]
fn contexts_keep_their_canonical_form() {
    for vector in read_vectors("context") {
        assert_eq!(hex::encode(parse_context(&vector["pairs"]).bytes()), as_str(&vector["bytes"]));
    }
}

#[test]
fn key_material_ids_match_the_stored_vectors() {
    for vector in read_vectors("material_id") {
        let spec: KeySpec = as_str(&vector["spec"]).parse().unwrap();
        let id = parse_material(&vector["material"]).id(&parse_key_id(&vector), spec).unwrap();
        assert_eq!(id.to_string(), as_str(&vector["id"]));
    }
}

#[test]
fn stored_ciphertexts_still_decrypt() {
    for vector in read_vectors("blob_v1") {
        let bytes = unhex(&vector["blob"]);
        let parsed = ParsedBlob::parse(&bytes).unwrap();
        assert_eq!(parsed.key_id(), parse_key_id(&vector));
        assert_eq!(hex::encode(parsed.material_id_prefix()), as_str(&vector["material_id"])[..32]);
        let material = parse_material(&vector["material"]);
        let opened = blob::decrypt(&material, &parsed, &parse_context(&vector["context"])).unwrap();
        assert_eq!(*opened, unhex(&vector["plaintext"]));
    }
}

#[test]
fn stored_envelopes_still_decrypt() {
    for vector in read_vectors("envelope") {
        let label = LABELS.iter().find(|(name, _)| *name == as_str(&vector["label"])).unwrap().1;
        let sealed = unhex(&vector["envelope"]);
        let key = Key32::from_bytes(&unhex_32(&vector["key"])).unwrap();
        let opened = envelope::decrypt(label, &key, &unhex(&vector["binding"]), &sealed).unwrap();
        assert_eq!(*opened, unhex(&vector["plaintext"]));
        assert_eq!(envelope::epoch(&sealed).unwrap(), as_u32(&vector["epoch"]));
    }
}

#[test]
fn stored_key_hierarchy_still_decrypts_with_its_seal() {
    for vector in read_vectors("hierarchy") {
        let keyring = rebuild_keyring(&vector);
        for wrap in as_list(&vector["materials"]) {
            let wrapped = unhex(&wrap["wrapped"]);
            let material = keyring.unwrap_material(&parse_binding(wrap), &wrapped).unwrap();
            let expected: [u8; 32] = unhex_32(&wrap["material"]);
            assert_eq!(material.symmetric_key().unwrap().expose(), &expected);
        }
        for value in as_list(&vector["values"]) {
            let purpose = as_str(&value["purpose"]);
            let purpose = Purpose::ALL.into_iter().find(|p| p.name() == purpose).unwrap();
            let (binding, sealed) = (unhex(&value["binding"]), unhex(&value["sealed"]));
            let opened = keyring.decrypt_value(purpose, &binding, &sealed).unwrap();
            assert_eq!(*opened, unhex(&value["plaintext"]));
        }
    }
}

/// Rebuilds the keyring of a test vector by unwrapping its root key and domain keys.
pub(crate) fn rebuild_keyring(vector: &Value) -> Keyring {
    let seal = file_seal(&unhex_32(&vector["seal_key"]));
    let sealed = WrappedRootKey {
        seal_id: as_str(&vector["root"]["seal_id"]).into(),
        parameters: Vec::new(),
        check_value: unhex(&vector["root"]["check_value"]),
        ciphertext: unhex(&vector["root"]["blob"]),
    };
    assert_eq!(seal.id(), sealed.seal_id);
    let cluster = as_str(&vector["cluster_id"]).parse().unwrap();
    let keyring = Keyring::new(&seal.unwrap(&sealed, cluster).unwrap()).unwrap();
    for domain in as_list(&vector["domain_keys"]) {
        let epoch = as_u32(&domain["epoch"]);
        keyring.add_domain_key(epoch, &unhex(&domain["wrapped"])).unwrap();
    }
    keyring
}

#[test]
#[ignore = "writes files"]
fn write_missing_vectors() {
    write_if_missing("context", context_vectors);
    write_if_missing("material_id", material_id_vectors);
    write_if_missing("blob_v1", blob_vectors);
    write_if_missing("envelope", envelope_vectors);
    write_if_missing("hierarchy", || vec![hierarchy_vector()]);
    write_if_missing("material", material_vectors::material_vectors);
    write_if_missing("wrapped_material", || vec![material_vectors::wrapped_material_vector()]);
}

fn context_vectors() -> Vec<Value> {
    let vector = |context: &[(&str, &str)]| {
        let pairs = string_map(context);
        let bytes = CanonicalContext::from_map(&pairs).unwrap();
        json!({ "pairs": pairs, "bytes": hex::encode(bytes.bytes()) })
    };
    CONTEXTS.into_iter().map(vector).collect()
}

fn material_id_vectors() -> Vec<Value> {
    let mut vectors = Vec::new();
    for key_id in KEY_IDS {
        for material in [[0; 32], [0xff; 32], sequential_bytes()] {
            let id = symmetric_material(&material)
                .id(&key_id.parse().unwrap(), KeySpec::SymmetricDefault);
            vectors.push(json!({
                "material": hex::encode(material),
                "key_id": key_id,
                "spec": "SYMMETRIC_DEFAULT",
                "id": id.unwrap().to_string(),
            }));
        }
    }
    vectors
}

fn blob_vectors() -> Vec<Value> {
    let mut vectors = Vec::new();
    for key_id in KEY_IDS {
        for context in CONTEXTS {
            for len in [1, 32, 100] {
                let material = symmetric_material(&sequential_bytes());
                let id: KeyId = key_id.parse().unwrap();
                let material_id = material.id(&id, KeySpec::SymmetricDefault).unwrap();
                let plaintext = vec![0x61; len];
                let canonical = CanonicalContext::from_map(&string_map(context)).unwrap();
                let blob = blob::encrypt(&material, &id, &material_id, &canonical, &plaintext);
                vectors.push(json!({
                    "material": hex::encode(sequential_bytes()),
                    "key_id": key_id,
                    "material_id": material_id.to_string(),
                    "context": string_map(context),
                    "plaintext": hex::encode(plaintext),
                    "blob": hex::encode(blob.unwrap()),
                }));
            }
        }
    }
    vectors
}

fn envelope_vectors() -> Vec<Value> {
    let mut vectors = Vec::new();
    for (name, label) in LABELS {
        for (epoch, binding, plaintext) in
            [(0, "", ""), (1, "place", "value"), (u32::MAX, "p", "v")]
        {
            let key = Key32::from_bytes(&sequential_bytes()).unwrap();
            let sealed =
                envelope::encrypt(label, &key, epoch, binding.as_bytes(), plaintext.as_bytes());
            vectors.push(json!({
                "label": name,
                "key": hex::encode(sequential_bytes()),
                "epoch": epoch,
                "binding": hex::encode(binding),
                "plaintext": hex::encode(plaintext),
                "envelope": hex::encode(sealed.unwrap()),
            }));
        }
    }
    vectors
}

fn hierarchy_vector() -> Value {
    let seal = file_seal(&sequential_bytes());
    let cluster = ClusterId::new(*b"a vector cluster");
    let root = RootKey::generate().unwrap();
    let sealed = seal.wrap(&root, cluster).unwrap();
    let keyring = Keyring::new(&root).unwrap();
    let (mut domain_keys, mut materials) = (Vec::new(), Vec::new());
    for epoch in [1, 2] {
        let wrapped = keyring.wrap_domain_key(&DomainKey::generate(epoch).unwrap()).unwrap();
        keyring.add_domain_key(epoch, &wrapped).unwrap();
        domain_keys.push(json!({ "epoch": epoch, "wrapped": hex::encode(wrapped) }));
        for (key_id, origin) in KEY_IDS.into_iter().zip(["AWS_KMS", "EXTERNAL"]) {
            let mut vector = json!({
                "account": "111122223333",
                "key_id": key_id,
                "material_id": MaterialId::new([0x5c; 32]).to_string(),
                "spec": "SYMMETRIC_DEFAULT",
                "usage": "ENCRYPT_DECRYPT",
                "origin": origin,
                "material": hex::encode(sequential_bytes()),
            });
            let wrapped = keyring
                .wrap_material(&parse_binding(&vector), &symmetric_material(&sequential_bytes()));
            vector["wrapped"] = hex::encode(wrapped.unwrap()).into();
            materials.push(vector);
        }
    }
    let values = Purpose::ALL.map(|purpose| {
        let sealed = keyring.encrypt_value(purpose, b"row", purpose.name().as_bytes()).unwrap();
        json!({
            "purpose": purpose.name(),
            "binding": hex::encode("row"),
            "plaintext": hex::encode(purpose.name()),
            "sealed": hex::encode(sealed),
        })
    });
    json!({
        "seal_key": hex::encode(sequential_bytes()),
        "cluster_id": cluster.to_string(),
        "root": {
            "seal_id": sealed.seal_id,
            "check_value": hex::encode(sealed.check_value),
            "blob": hex::encode(sealed.ciphertext),
        },
        "domain_keys": domain_keys,
        "materials": materials,
        "values": values,
    })
}

fn vectors_path(name: &str) -> PathBuf {
    PathBuf::from(format!("../../../tests/vectors/{name}.json"))
}

pub(crate) fn read_vectors(name: &str) -> Vec<Value> {
    let vectors =
        serde_json::from_slice::<Vec<Value>>(&fs::read(vectors_path(name)).unwrap()).unwrap();
    assert!(!vectors.is_empty());
    vectors
}

pub(crate) fn write_if_missing(name: &str, make: impl FnOnce() -> Vec<Value>) {
    if !vectors_path(name).exists() {
        let mut text = serde_json::to_string_pretty(&make()).unwrap();
        text.push('\n');
        fs::write(vectors_path(name), text).unwrap();
    }
}

pub(crate) fn sequential_bytes() -> [u8; 32] {
    std::array::from_fn(|i| u8::try_from(i).unwrap())
}

fn symmetric_material(bytes: &[u8; 32]) -> KeyMaterial {
    KeyMaterial::Symmetric(Key32::from_bytes(bytes).unwrap())
}

pub(crate) fn file_seal(key: &[u8; 32]) -> Seal {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("seal.key");
    fs::write(&path, key).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o400)).unwrap();
    seal::file::open(&path).unwrap()
}

pub(crate) fn as_str(value: &Value) -> &str {
    value.as_str().unwrap()
}

pub(crate) fn as_u32(value: &Value) -> u32 {
    value.as_u64().unwrap().try_into().unwrap()
}

pub(crate) fn as_list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

pub(crate) fn unhex(value: &Value) -> Vec<u8> {
    hex::decode(as_str(value)).unwrap()
}

pub(crate) fn unhex_32(value: &Value) -> [u8; 32] {
    unhex(value).try_into().unwrap()
}

pub(crate) fn parse_key_id(vector: &Value) -> KeyId {
    as_str(&vector["key_id"]).parse().unwrap()
}

fn parse_material(value: &Value) -> KeyMaterial {
    symmetric_material(&unhex_32(value))
}

fn parse_context(value: &Value) -> CanonicalContext {
    let pairs = serde_json::from_value(value.clone()).unwrap();
    CanonicalContext::from_map(&pairs).unwrap()
}

pub(crate) fn parse_binding(vector: &Value) -> MaterialBinding {
    MaterialBinding {
        account: as_str(&vector["account"]).parse().unwrap(),
        key_id: parse_key_id(vector),
        material_id: as_str(&vector["material_id"]).parse().unwrap(),
        spec: as_str(&vector["spec"]).parse().unwrap(),
        usage: as_str(&vector["usage"]).parse().unwrap(),
        origin: as_str(&vector["origin"]).parse().unwrap(),
    }
}
