//! The log files and digest files of CloudTrail, and their names.

use std::io::{self, Write};

use flate2::Compression;
use flate2::write::GzEncoder;
use keystead_crypto::digest::sha256;
use keystead_crypto::material::KeyMaterial;
use keystead_types::{MessageType, SigningAlgorithm, UnixMillis, lower_hex};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use time::macros::format_description;

use crate::keys;
use crate::uploads::Object;

pub(super) const SIGNATURE_ALGORITHM: &str = "SHA256withRSA";

/// Returns the name of a member as that of a trail.
pub(crate) fn trail_name(member: &str) -> String {
    member.replace(
        |character: char| !character.is_ascii_alphanumeric() && !"._-".contains(character),
        "-",
    )
}

/// What the objects of one delivery have in common.
#[derive(Clone)]
pub(super) struct Layout {
    pub bucket: String,
    /// Empty, or ends with a slash.
    pub prefix: String,
    pub region: String,
    pub trail: String,
    pub time: UnixMillis,
}

/// The records of one account, until they become a log file.
#[derive(Default)]
pub(super) struct Records {
    json: Vec<u8>,
    oldest: String,
    newest: String,
}

impl Records {
    pub fn add(&mut self, line: &[u8], time: &str) {
        self.json.extend_from_slice(if self.json.is_empty() { b"{\"Records\":[" } else { b"," });
        self.json.extend_from_slice(line);
        if self.oldest.is_empty() || time < &self.oldest[..] {
            time.clone_into(&mut self.oldest);
        }
        if time > &self.newest[..] {
            time.clone_into(&mut self.newest);
        }
    }
}

/// The last digest of an account's chain.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Link {
    bucket: String,
    pub object: String,
    pub hash: String,
    pub signature: String,
    pub end_ms: u64,
}

impl Layout {
    fn name(&self, account: &str, kind: &str, rest: &str) -> String {
        let day = self.time.to_utc().format(format_description!("[year]/[month]/[day]"));
        let (region, day) = (&self.region, day.unwrap_or_default());
        format!("AWSLogs/{account}/{kind}/{region}/{day}/{account}_{kind}_{region}_{rest}.json.gz")
    }

    fn compact_time(&self) -> String {
        self.time.to_string().replace(['-', ':'], "")
    }

    /// Returns a log file, and its entry for the digest. The same records get the same name.
    pub fn log_file(&self, account: &str, mut records: Records) -> io::Result<(Object, Value)> {
        records.json.extend_from_slice(b"]}");
        let (hash, time) = (lower_hex(&sha256(&records.json)), self.compact_time());
        let minute = &time[..time.len() - "00Z".len()];
        let name = self.name(account, "CloudTrail", &format!("{minute}Z_{}", &hash[..16]));
        let entry = json!({
            "s3Bucket": self.bucket,
            "s3Object": format!("{}{name}", self.prefix),
            "hashValue": hash,
            "hashAlgorithm": "SHA-256",
            "newestEventTime": records.newest,
            "oldestEventTime": records.oldest,
        });
        Ok((Object { name, gzipped: gzip(&records.json)? }, entry))
    }

    /// Returns the digest that follows `previous`, with its signature in the link.
    pub fn digest(
        &self,
        account: &str,
        (files, previous): (&[Value], Option<&Link>),
        key: &KeyMaterial,
    ) -> io::Result<(Object, Link)> {
        let rest = format!("{}_{}_{}", self.trail, self.region, self.compact_time());
        let name = self.name(account, "CloudTrail-Digest", &rest);
        let (object, end) = (format!("{}{name}", self.prefix), self.time.to_string());
        let times =
            |name| files.iter().filter_map(move |file: &Value| file.get::<&str>(name)?.as_str());
        let oldest = times("oldestEventTime").min();
        let start = previous.map(|link| UnixMillis(link.end_ms).to_string());
        let public = key.public_key().map(|public| public.der()).unwrap_or_default();
        let text = json!({
            "awsAccountId": account,
            "digestStartTime": start.as_deref().or(oldest).unwrap_or(&end),
            "digestEndTime": end,
            "digestS3Bucket": self.bucket,
            "digestS3Object": object,
            "digestPublicKeyFingerprint": keys::pkcs1_and_fingerprint(public).1,
            "digestSignatureAlgorithm": SIGNATURE_ALGORITHM,
            "newestEventTime": times("newestEventTime").max(),
            "oldestEventTime": oldest,
            "previousDigestS3Bucket": previous.map(|link| &link.bucket),
            "previousDigestS3Object": previous.map(|link| &link.object),
            "previousDigestHashValue": previous.map(|link| &link.hash),
            "previousDigestHashAlgorithm": previous.map(|_| "SHA-256"),
            "previousDigestSignature": previous.map(|link| &link.signature),
            "logFiles": files,
        })
        .to_string();
        let (hash, bucket) = (lower_hex(&sha256(text.as_bytes())), self.bucket.clone());
        let chained = previous.map_or("null", |link| &link.signature);
        let signed = format!("{end}\n{bucket}/{object}\n{hash}\n{chained}");
        let signature =
            key.sign(SigningAlgorithm::RsassaPkcs1V15Sha256, MessageType::Raw, signed.as_bytes());
        let signature = lower_hex(&signature.map_err(io::Error::other)?);
        let link = Link { bucket, object, hash, signature, end_ms: self.time.0 };
        Ok((Object { name, gzipped: gzip(text.as_bytes())? }, link))
    }
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(3));
    encoder.write_all(bytes)?;
    encoder.finish()
}
