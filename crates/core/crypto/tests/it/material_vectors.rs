//! Test vectors that all future versions must read: key material of every spec, and its outputs.

use keystead_crypto::keyring::{DomainKey, Keyring, RootKey};
use keystead_crypto::material::KeyMaterial;
use keystead_crypto::public_key::PublicKey;
use keystead_crypto::spec::{self, UsageAlgorithms};
use keystead_types::{ClusterId, KeyAgreementAlgorithm, KeySpec, MessageType};
use serde_json::{Value, json};

use crate::vectors::{
    KEY_IDS, as_list, as_str, file_seal, parse_binding, parse_key_id, read_vectors,
    rebuild_keyring, sequential_bytes, unhex,
};

const ECDH: KeyAgreementAlgorithm = KeyAgreementAlgorithm::Ecdh;

#[test]
fn stored_key_material_decodes_with_unchanged_ids() {
    for vector in read_vectors("material") {
        let spec: KeySpec = as_str(&vector["spec"]).parse().unwrap();
        let encoded = unhex(&vector["encoded"]);
        let material = KeyMaterial::decode(spec, &encoded).unwrap();
        assert_eq!(*material.encode(), encoded);
        let id = material.id(&parse_key_id(&vector), spec).unwrap();
        assert_eq!(id.to_string(), as_str(&vector["id"]));
        let public = material.public_key().map(PublicKey::der).map(hex::encode);
        assert_eq!(public.as_deref(), vector["public_key"].as_str());
        for made in as_list(&vector["made"]) {
            check_output(&material, made);
        }
    }
}

#[test]
fn stored_wrapped_material_still_unwraps() {
    for vector in read_vectors("wrapped_material") {
        let keyring = rebuild_keyring(&vector);
        for wrap in as_list(&vector["materials"]) {
            let material = keyring.unwrap_material(&parse_binding(wrap), &unhex(&wrap["wrapped"]));
            assert_eq!(*material.unwrap().encode(), unhex(&wrap["encoded"]));
        }
    }
}

/// Checks a recorded output of the key material.
fn check_output(material: &KeyMaterial, made: &Value) {
    let algorithm = as_str(&made["algorithm"]);
    let bytes = |name: &str| unhex(&made[name]);
    match as_str(&made["what"]) {
        "ciphertext" => {
            let plaintext = material.decrypt(algorithm.parse().unwrap(), &bytes("ciphertext"));
            assert_eq!(*plaintext.unwrap(), bytes("plaintext"));
        }
        "signature" => {
            let message_type: MessageType = as_str(&made["message_type"]).parse().unwrap();
            let (message, signature) = (bytes("message"), bytes("signature"));
            let algorithm = algorithm.parse().unwrap();
            material.verify(algorithm, message_type, &message, &signature).unwrap();
        }
        "mac" => {
            let mac = material.mac(algorithm.parse().unwrap(), &bytes("message")).unwrap();
            assert_eq!(mac, bytes("mac"));
        }
        "agreement" => {
            let secret =
                material.derive_shared_secret(algorithm.parse().unwrap(), &bytes("peer")).unwrap();
            assert_eq!(*secret, bytes("secret"));
        }
        "encapsulation" => {
            let secret = material.decapsulate(algorithm.parse().unwrap(), &bytes("ciphertext"));
            assert_eq!(*secret.unwrap(), bytes("secret"));
        }
        other => panic!("nothing called {other} is made"),
    }
}

/// Generates key material of every spec except the symmetric one, which has its own vectors. Adds
/// an HMAC key that is longer than the hash, as an imported key may be.
fn generate_materials() -> Vec<KeyMaterial> {
    let supported = KeySpec::ALL.iter().filter(|&&spec| spec::lookup(spec).is_supported());
    let others = supported.filter(|&&spec| spec != KeySpec::SymmetricDefault);
    let mut materials: Vec<_> = others.map(|&spec| KeyMaterial::generate(spec).unwrap()).collect();
    materials.push(KeyMaterial::import(KeySpec::Hmac256, &[0x5c; 128]).unwrap());
    materials
}

pub(crate) fn material_vectors() -> Vec<Value> {
    let vector = |(i, material): (usize, KeyMaterial)| {
        let key_id = KEY_IDS[i % KEY_IDS.len()];
        let spec = material.spec();
        json!({
            "spec": spec.as_str(),
            "key_id": key_id,
            "encoded": hex::encode(&*material.encode()),
            "id": material.id(&key_id.parse().unwrap(), spec).unwrap().to_string(),
            "public_key": material.public_key().map(|key| hex::encode(key.der())),
            "made": spec::lookup(spec).usages.iter().flat_map(|one| make_outputs(&material, one)).collect::<Vec<_>>(),
        })
    };
    generate_materials().into_iter().enumerate().map(vector).collect()
}

/// Produces one output of each kind that the key usage allows.
fn make_outputs(material: &KeyMaterial, one: &UsageAlgorithms) -> Vec<Value> {
    match one {
        UsageAlgorithms::EncryptDecrypt(all) => {
            let make = |entry: &spec::EncryptionEntry| {
                let ciphertext = material.encrypt(entry.algorithm, b"plaintext").unwrap();
                json!({
                    "what": "ciphertext",
                    "algorithm": entry.algorithm.as_str(),
                    "plaintext": hex::encode(b"plaintext"),
                    "ciphertext": hex::encode(ciphertext),
                })
            };
            all.iter().map(make).collect()
        }
        UsageAlgorithms::SignVerify(all) => {
            all.iter().flat_map(|entry| make_signatures(material, entry)).collect()
        }
        UsageAlgorithms::GenerateVerifyMac(all) => {
            let make = |entry: &spec::MacEntry| {
                let mac = material.mac(entry.algorithm, b"message").unwrap();
                json!({
                    "what": "mac",
                    "algorithm": entry.algorithm.as_str(),
                    "message": hex::encode(b"message"),
                    "mac": hex::encode(mac),
                })
            };
            all.iter().map(make).collect()
        }
        UsageAlgorithms::KeyAgreement(_) => {
            let peer = KeyMaterial::generate(material.spec()).unwrap();
            let peer = peer.public_key().unwrap().der();
            vec![json!({
                "what": "agreement",
                "algorithm": ECDH.as_str(),
                "peer": hex::encode(peer),
                "secret": hex::encode(&*material.derive_shared_secret(ECDH, peer).unwrap()),
            })]
        }
        UsageAlgorithms::EncapsulateDecapsulate(all) => {
            let make = |entry: &spec::EncapsulationEntry| {
                let made = material.encapsulate(entry.algorithm).unwrap();
                json!({
                    "what": "encapsulation",
                    "algorithm": entry.algorithm.as_str(),
                    "ciphertext": hex::encode(made.ciphertext),
                    "secret": hex::encode(&*made.shared_secret),
                })
            };
            all.iter().map(make).collect()
        }
    }
}

fn make_signatures(material: &KeyMaterial, entry: &spec::SigningEntry) -> Vec<Value> {
    let make = |message: &spec::MessageRule| {
        let input = vec![0x6d; message.length.unwrap_or(10)];
        let signed = material.sign(entry.algorithm, message.message_type, &input).unwrap();
        json!({
            "what": "signature",
            "algorithm": entry.algorithm.as_str(),
            "message_type": message.message_type.as_str(),
            "message": hex::encode(input),
            "signature": hex::encode(signed),
        })
    };
    entry.message_rules.iter().map(make).collect()
}

pub(crate) fn wrapped_material_vector() -> Value {
    let seal = file_seal(&sequential_bytes());
    let cluster = ClusterId::new(*b"a vector cluster");
    let root = RootKey::generate().unwrap();
    let sealed = seal.wrap(&root, cluster).unwrap();
    let keyring = Keyring::new(&root).unwrap();
    let domain_key = keyring.wrap_domain_key(&DomainKey::generate(1).unwrap()).unwrap();
    keyring.add_domain_key(1, &domain_key).unwrap();
    let wrap = |material: KeyMaterial| {
        let spec = material.spec();
        let mut vector = json!({
            "account": "111122223333",
            "key_id": KEY_IDS[0],
            "material_id": material.id(&KEY_IDS[0].parse().unwrap(), spec).unwrap().to_string(),
            "spec": spec.as_str(),
            "usage": spec::lookup(spec).usages[0].key_usage().as_str(),
            "origin": "AWS_KMS",
            "encoded": hex::encode(&*material.encode()),
        });
        let wrapped = keyring.wrap_material(&parse_binding(&vector), &material);
        vector["wrapped"] = hex::encode(wrapped.unwrap()).into();
        vector
    };
    json!({
        "seal_key": hex::encode(sequential_bytes()),
        "cluster_id": cluster.to_string(),
        "root": {
            "seal_id": sealed.seal_id,
            "check_value": hex::encode(sealed.check_value),
            "blob": hex::encode(sealed.ciphertext),
        },
        "domain_keys": [{ "epoch": 1, "wrapped": hex::encode(&domain_key) }],
        "materials": generate_materials().into_iter().map(wrap).collect::<Vec<_>>(),
    })
}
