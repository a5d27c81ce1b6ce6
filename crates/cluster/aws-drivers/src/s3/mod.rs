//! The driver for S3 and compatible stores. It uses the AWS SDK, without the SDK's retries.

mod errors;

use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use aws_config::Region;
use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::{RequestChecksumCalculation, ResponseChecksumValidation};
use aws_sdk_s3::error::SdkError;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::ObjectVersion;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::{StreamExt, stream};
use keystead_background::spawn_blocking;
use keystead_object_store::driver::{
    Contents, Cursor, Download, Driver, ListRequest, Page, ReadRequest, Version,
};
use keystead_object_store::{ErrorKind, Result, S3Location, StorageError};
use md5::{Digest, Md5};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::aws_defaults::aws_defaults;
use errors::{convert, with_cause};

/// A large upload has a long timeout, which it should not spend on connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Other stores than AWS's need some Region for the signature, but most do not care which.
const DEFAULT_REGION: &str = "us-east-1";
/// The largest object that S3 accepts in a single upload.
const MAX_OBJECT_BYTES: u64 = 5 << 30;
const MAX_KEYS_PER_PAGE: i32 = 1000;
const RANGE_NOT_SATISFIABLE: u16 = 416;

pub(crate) struct S3Driver {
    location: S3Location,
    /// The SDK reads the shared credentials file only once, so renewal replaces the whole client.
    client: Mutex<Arc<OnceCell<Client>>>,
}

impl S3Driver {
    pub fn new(location: S3Location) -> Self {
        Self { location, client: Mutex::default() }
    }

    async fn client(&self) -> Client {
        let cell = Arc::clone(&self.client.lock());
        cell.get_or_init(|| Box::pin(new_client(&self.location))).await.clone()
    }

    fn key(&self, path: &str) -> String {
        format!("{}{path}", self.location.prefix)
    }

    fn path(&self, key: Option<&str>) -> Option<String> {
        key?.strip_prefix(&self.location.prefix).map(str::to_owned)
    }

    fn version(&self, listed: &ObjectVersion) -> Option<Version> {
        Some(Version {
            path: self.path(listed.key())?,
            // This is S3's id for an object that was written without versioning.
            id: listed.version_id().unwrap_or("null").to_owned(),
            is_current: listed.is_latest().unwrap_or(true),
        })
    }
}

#[async_trait]
impl Driver for S3Driver {
    async fn list(&self, request: &ListRequest<'_>) -> Result<Page> {
        let client = self.client().await;
        let listing = client
            .list_objects_v2()
            .bucket(&self.location.bucket)
            .prefix(self.key(request.folder))
            .set_delimiter(delimiter(request))
            .set_start_after((request.after > request.folder).then(|| self.key(request.after)))
            .set_max_keys(request.limit.try_into().ok().filter(|keys| *keys <= MAX_KEYS_PER_PAGE))
            .set_continuation_token(request.cursor.clone().map(|cursor| cursor.token));
        let page = listing.send().await.map_err(convert)?;
        Ok(Page {
            files: page.contents().iter().filter_map(|file| self.path(file.key())).collect(),
            folders: page
                .common_prefixes()
                .iter()
                .filter_map(|one| self.path(one.prefix()))
                .collect(),
            versions: Vec::new(),
            next: next_cursor(page.is_truncated, page.next_continuation_token, None)?,
        })
    }

    async fn list_versions(&self, request: &ListRequest<'_>) -> Result<Page> {
        let client = self.client().await;
        let listing = client
            .list_object_versions()
            .bucket(&self.location.bucket)
            .prefix(self.key(request.folder))
            .set_delimiter(delimiter(request))
            .set_key_marker(request.cursor.clone().map(|cursor| cursor.token))
            .set_version_id_marker(request.cursor.clone().and_then(|cursor| cursor.version));
        let page = listing.send().await.map_err(convert)?;
        Ok(Page {
            files: Vec::new(),
            folders: page
                .common_prefixes()
                .iter()
                .filter_map(|one| self.path(one.prefix()))
                .collect(),
            versions: page.versions().iter().filter_map(|one| self.version(one)).collect(),
            next: next_cursor(
                page.is_truncated,
                page.next_key_marker,
                page.next_version_id_marker,
            )?,
        })
    }

    async fn read(&self, request: &ReadRequest<'_>) -> Result<Download> {
        let range = match (request.start, request.end) {
            (0, None) => None,
            (start, None) => Some(format!("bytes={start}-")),
            (start, Some(end)) => Some(format!("bytes={start}-{}", end.saturating_sub(1))),
        };
        let client = self.client().await;
        let get = client.get_object().bucket(&self.location.bucket).key(self.key(request.path));
        let get = get.set_version_id(request.version.map(str::to_owned)).set_range(range);
        let answer = get.send().await;
        let refusal = answer.as_ref().err().and_then(SdkError::raw_response);
        if refusal.is_some_and(|refusal| refusal.status().as_u16() == RANGE_NOT_SATISFIABLE) {
            // The object ends before the range, as an empty one does.
            return Ok(Download::whole(Vec::new()));
        }
        let object = answer.map_err(convert)?;
        let (start, file_length) = match object.content_range() {
            Some(range) => parse_content_range(range).ok_or_else(|| {
                StorageError::other(format!("an invalid Content-Range: {range:?}"))
            })?,
            None => (0, object.content_length.and_then(|length| length.try_into().ok())),
        };
        let body = stream::unfold(object.body, |mut body| async move {
            let chunk = body.next().await?;
            let broken = |error| StorageError::new(ErrorKind::NoAnswer, with_cause(&error));
            Some((chunk.map_err(broken), body))
        });
        Ok(Download { start, file_length, tag: object.e_tag, body: body.boxed() })
    }

    async fn write(
        &self,
        path: &str,
        contents: &Contents,
        metadata: &[(&str, &str)],
    ) -> Result<()> {
        if contents.length() > MAX_OBJECT_BYTES {
            return Err(StorageError::other("S3 takes no objects above 5 GiB in one piece"));
        }
        let checksum = content_md5(contents.clone()).await.map_err(StorageError::other)?;
        let body = match contents {
            Contents::Bytes(bytes) => ByteStream::from(bytes.clone()),
            Contents::File { path, .. } => {
                ByteStream::from_path(path).await.map_err(StorageError::other)?
            }
        };
        let client = self.client().await;
        let mut put = client.put_object().bucket(&self.location.bucket).key(self.key(path));
        for (name, value) in metadata {
            put = put.metadata(*name, *value);
        }
        put.body(body).content_md5(checksum).send().await.map(drop).map_err(convert)
    }

    async fn remove(&self, path: &str) -> Result<()> {
        let client = self.client().await;
        let delete = client.delete_object().bucket(&self.location.bucket).key(self.key(path));
        match delete.send().await.map_err(convert) {
            Err(error) if error.kind() == ErrorKind::Missing => Ok(()),
            result => result.map(drop),
        }
    }

    fn forget_credentials(&self) {
        *self.client.lock() = Arc::default();
    }
}

/// Creates a client that uses the default credential chain of the AWS SDKs.
async fn new_client(location: &S3Location) -> Client {
    let timeouts = TimeoutConfig::builder().connect_timeout(CONNECT_TIMEOUT).build();
    let mut loader = aws_defaults().timeout_config(timeouts);
    if let Some(region) = &location.region {
        loader = loader.region(Region::new(region.clone()));
    }
    let found = loader.load().await;
    let mut config = aws_sdk_s3::config::Builder::from(&found)
        .retry_config(RetryConfig::disabled())
        // Not every S3-compatible store supports the newer checksums.
        .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
        .response_checksum_validation(ResponseChecksumValidation::WhenRequired);
    if let Some(endpoint) = &location.endpoint {
        // Use path-style URLs, as not every S3-compatible store has a host name per bucket.
        config = config.endpoint_url(endpoint).force_path_style(true);
        config = config.region(found.region().cloned().unwrap_or(Region::new(DEFAULT_REGION)));
    }
    Client::from_conf(config.build())
}

fn delimiter(request: &ListRequest<'_>) -> Option<String> {
    (!request.is_recursive).then(|| "/".to_owned())
}

fn next_cursor(
    is_truncated: Option<bool>,
    token: Option<String>,
    version: Option<String>,
) -> Result<Option<Cursor>> {
    let version = version.filter(|version| !version.is_empty());
    match (is_truncated, token.filter(|token| !token.is_empty())) {
        (Some(false), _) | (None, None) => Ok(None),
        (_, Some(token)) => Ok(Some(Cursor { token, version })),
        (Some(true), None) => Err(StorageError::other("the store's listing has no continuation")),
    }
}

/// Returns the first offset and the length of the object, from `bytes 10-19/300`.
fn parse_content_range(header: &str) -> Option<(u64, Option<u64>)> {
    let (range, length) = header.strip_prefix("bytes ")?.split_once('/')?;
    Some((range.split_once('-')?.0.parse().ok()?, length.parse().ok()))
}

/// Returns the header `Content-MD5`. Buckets with Object Lock need a checksum, and all stores know
/// this one.
async fn content_md5(contents: Contents) -> io::Result<String> {
    let hashing = spawn_blocking(move || match contents {
        Contents::Bytes(bytes) => md5_of(&bytes[..]),
        // A file is a scheduled backup. The archive sends bytes, and must not give way.
        Contents::File { path, .. } => keystead_background::in_slices(|| md5_of(File::open(path)?)),
    });
    hashing.await?
}

fn md5_of(mut contents: impl Read) -> io::Result<String> {
    let mut hash = Md5::new();
    let mut buffer = vec![0; 1 << 16];
    loop {
        keystead_background::give_way();
        match contents.read(&mut buffer)? {
            0 => return Ok(STANDARD.encode(hash.finalize())),
            read => hash.update(&buffer[..read]),
        }
    }
}
