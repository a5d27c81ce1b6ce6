//! The attributes of the keys and the certificates, as the standard encodes them.

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail};
use cryptoki_sys::*;
use keystead_crypto::digest::sha256;
use keystead_pkcs11_file::{Key, parse_certificate};
use x509_parser::der_parser::asn1_rs::{Any, Tag, ToDer};
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::PublicKey;

use crate::mechanism::{KeyKind, KeyType};

/// Tokens usually have a hash of SHA-1 as their `CKA_ID`, so all programs can handle this length.
const ID_LEN: usize = 20;

/// The value of an attribute is `None` if it is sensitive.
#[derive(Clone, Default)]
pub struct Object(BTreeMap<CK_ATTRIBUTE_TYPE, Option<Vec<u8>>>);

impl Object {
    /// The error is the standard's return value.
    pub fn attribute(&self, attribute: CK_ATTRIBUTE_TYPE) -> Result<&[u8], CK_RV> {
        let value = self.0.get(&attribute).ok_or(CKR_ATTRIBUTE_TYPE_INVALID)?;
        value.as_deref().ok_or(CKR_ATTRIBUTE_SENSITIVE)
    }

    /// Returns the private key and the public key.
    pub fn key_pair(key: &Key, key_type: KeyType) -> Result<(Self, Self)> {
        let (_, key_info) = SubjectPublicKeyInfo::from_der(key.public_key().der())?;
        let mut private = Self::private_key(key, key_type)?;
        let mut public = Self::key(CKO_PUBLIC_KEY, key, key_type)?;
        // The module itself does nothing with a public key.
        public.set_flags(false, &[CKA_ENCRYPT, CKA_ENCAPSULATE, CKA_WRAP, CKA_TRUSTED]);
        public.set_flags(false, &[CKA_VERIFY, CKA_VERIFY_RECOVER]);
        public.set_bytes(CKA_ALLOWED_MECHANISMS, &[]);
        public.set_bytes(CKA_WRAP_TEMPLATE, &[]);
        for object in [&mut private, &mut public] {
            object.set_domain_of_key(key_type, &key_info)?;
        }
        let key_bytes = &key_info.subject_public_key.data;
        match key_type.kind {
            KeyKind::Rsa => {
                public.set_number(CKA_MODULUS_BITS, key_type.size);
                private.set_sensitive(&[CKA_PRIVATE_EXPONENT, CKA_PRIME_1, CKA_PRIME_2]);
                private.set_sensitive(&[CKA_EXPONENT_1, CKA_EXPONENT_2, CKA_COEFFICIENT]);
            }
            // Version 3.1 of the standard has the bare point for Ed25519, but programs expect DER.
            KeyKind::Ecdsa(_) | KeyKind::Ed25519 => {
                public.set_bytes(CKA_EC_POINT, &to_der(Tag::OctetString, key_bytes)?);
                private.set_sensitive(&[CKA_VALUE]);
            }
            KeyKind::MlDsa(_) => {
                public.set_bytes(CKA_VALUE, key_bytes);
                private.set_sensitive(&[CKA_VALUE, CKA_SEED]);
            }
        }
        Ok((private, public))
    }

    /// Programs find the certificate of a key by their common id.
    pub fn certificate_of_key(key: &Key, der: &[u8]) -> Result<Self> {
        let mut object = Self::certificate(key.label(), key.arn().as_bytes(), der)?;
        object.set_number(CKA_CERTIFICATE_CATEGORY, CK_CERTIFICATE_CATEGORY_TOKEN_USER);
        Ok(object)
    }

    /// Programs find an issuer by its subject. The label has a prefix, so that no key's URI matches it.
    pub fn certificate_of_issuer(der: &[u8]) -> Result<Self> {
        let label = format!("Issuer {}", parse_certificate(der)?.subject());
        let mut object = Self::certificate(&label, der, der)?;
        object.set_number(CKA_CERTIFICATE_CATEGORY, CK_CERTIFICATE_CATEGORY_AUTHORITY);
        Ok(object)
    }

    /// Returns an object with the attributes of all classes. Its id is a hash of `identity`.
    fn new(class: CK_OBJECT_CLASS, label: &str, identity: &[u8]) -> Self {
        let id = &sha256(identity)[..ID_LEN];
        let id_in_hex = String::from_iter(id.iter().map(|byte| format!("{byte:02x}")));
        let mut object = Self::default();
        object.set_number(CKA_CLASS, class);
        object.set_bytes(CKA_LABEL, label.as_bytes());
        object.set_bytes(CKA_ID, id);
        object.set_bytes(CKA_UNIQUE_ID, format!("{class}-{id_in_hex}").as_bytes());
        object.set_bytes(CKA_START_DATE, &[]);
        object.set_bytes(CKA_END_DATE, &[]);
        object.set_flags(true, &[CKA_TOKEN]);
        // No object is private, because the cluster decides who may sign, and no PIN does.
        object.set_flags(false, &[CKA_PRIVATE, CKA_MODIFIABLE, CKA_COPYABLE, CKA_DESTROYABLE]);
        object
    }

    fn key(class: CK_OBJECT_CLASS, key: &Key, key_type: KeyType) -> Result<Self> {
        let mut object = Self::new(class, key.label(), key.arn().as_bytes());
        let type_code = match key_type.kind {
            KeyKind::Rsa => CKK_RSA,
            KeyKind::Ecdsa(_) => CKK_EC,
            KeyKind::Ed25519 => CKK_EC_EDWARDS,
            KeyKind::MlDsa(_) => CKK_ML_DSA,
        };
        object.set_number(CKA_KEY_TYPE, type_code);
        object.set_number(CKA_KEY_GEN_MECHANISM, CK_UNAVAILABLE_INFORMATION);
        object.set_bytes(CKA_PUBLIC_KEY_INFO, key.public_key().der());
        object.set_flags(false, &[CKA_DERIVE, CKA_LOCAL]);
        let certificate = key.chain().first().map(|der| parse_certificate(der)).transpose()?;
        let subject = certificate.as_ref().map(|certificate| certificate.subject().as_raw());
        object.set_bytes(CKA_SUBJECT, subject.unwrap_or_default());
        Ok(object)
    }

    fn private_key(key: &Key, key_type: KeyType) -> Result<Self> {
        let mut object = Self::key(CKO_PRIVATE_KEY, key, key_type)?;
        object.set_flags(true, &[CKA_SIGN, CKA_SENSITIVE]);
        object.set_flags(false, &[CKA_SIGN_RECOVER, CKA_DECRYPT, CKA_DECAPSULATE, CKA_UNWRAP]);
        object.set_flags(false, &[CKA_EXTRACTABLE, CKA_WRAP_WITH_TRUSTED, CKA_ALWAYS_AUTHENTICATE]);
        // GetPublicKey does not tell whether a key was imported, so the module makes neither claim.
        object.set_flags(false, &[CKA_ALWAYS_SENSITIVE, CKA_NEVER_EXTRACTABLE]);
        object.set_bytes(CKA_UNWRAP_TEMPLATE, &[]);
        let mechanisms = key_type.mechanisms().iter().flat_map(|(id, _)| id.to_ne_bytes());
        object.set_bytes(CKA_ALLOWED_MECHANISMS, &Vec::from_iter(mechanisms));
        Ok(object)
    }

    /// Sets what the private key and the public key have in common: the modulus, curve or parameter set.
    fn set_domain_of_key(
        &mut self,
        key_type: KeyType,
        key_info: &SubjectPublicKeyInfo<'_>,
    ) -> Result<()> {
        match key_type.kind {
            KeyKind::Rsa => {
                let PublicKey::RSA(rsa) = key_info.parsed()? else { bail!("it has no modulus") };
                self.set_bytes(CKA_MODULUS, rsa.modulus.strip_prefix(&[0]).unwrap_or(rsa.modulus));
                let exponent = rsa.exponent.strip_prefix(&[0]).unwrap_or(rsa.exponent);
                self.set_bytes(CKA_PUBLIC_EXPONENT, exponent);
            }
            KeyKind::Ecdsa(_) => {
                let curve = key_info.algorithm.parameters.as_ref().context("it has no curve")?;
                self.set_bytes(CKA_EC_PARAMS, &to_der(Tag::Oid, curve.data)?);
            }
            KeyKind::Ed25519 => {
                let curve = key_info.algorithm.algorithm.as_bytes();
                self.set_bytes(CKA_EC_PARAMS, &to_der(Tag::Oid, curve)?);
            }
            KeyKind::MlDsa(parameter_set) => self.set_number(CKA_PARAMETER_SET, parameter_set),
        }
        Ok(())
    }

    fn certificate(label: &str, identity: &[u8], der: &[u8]) -> Result<Self> {
        let certificate = parse_certificate(der)?;
        let mut object = Self::new(CKO_CERTIFICATE, label, identity);
        object.set_number(CKA_CERTIFICATE_TYPE, CKC_X_509);
        object.set_number(CKA_JAVA_MIDP_SECURITY_DOMAIN, CK_SECURITY_DOMAIN_UNSPECIFIED);
        object.set_bytes(CKA_VALUE, der);
        object.set_bytes(CKA_SUBJECT, certificate.subject().as_raw());
        object.set_bytes(CKA_ISSUER, certificate.issuer().as_raw());
        object.set_bytes(CKA_SERIAL_NUMBER, &to_der(Tag::Integer, certificate.raw_serial())?);
        object.set_bytes(CKA_PUBLIC_KEY_INFO, certificate.public_key().raw);
        for empty in [CKA_URL, CKA_HASH_OF_SUBJECT_PUBLIC_KEY, CKA_HASH_OF_ISSUER_PUBLIC_KEY] {
            object.set_bytes(empty, &[]);
        }
        // The module's file must not add trust anchors to the programs that load it.
        object.set_flags(false, &[CKA_TRUSTED]);
        Ok(object)
    }

    fn set_bytes(&mut self, attribute: CK_ATTRIBUTE_TYPE, value: &[u8]) {
        self.0.insert(attribute, Some(value.to_vec()));
    }

    fn set_number(&mut self, attribute: CK_ATTRIBUTE_TYPE, value: CK_ULONG) {
        self.set_bytes(attribute, &value.to_ne_bytes());
    }

    fn set_flags(&mut self, value: bool, attributes: &[CK_ATTRIBUTE_TYPE]) {
        attributes.iter().for_each(|attribute| self.set_bytes(*attribute, &[value.into()]));
    }

    fn set_sensitive(&mut self, attributes: &[CK_ATTRIBUTE_TYPE]) {
        self.0.extend(attributes.iter().map(|attribute| (*attribute, None)));
    }
}

fn to_der(tag: Tag, contents: &[u8]) -> Result<Vec<u8>> {
    Ok(Any::from_tag_and_data(tag, contents).to_der_vec()?)
}
