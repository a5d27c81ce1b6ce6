//! The client, by the AWS SDK.

use std::error::Error;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use crate::aws_defaults::aws_defaults;
use crate::location::S3Location;
use aws_config::Region;
use aws_config::retry::RetryConfig;
use aws_config::timeout::TimeoutConfig;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::{RequestChecksumCalculation, ResponseChecksumValidation};
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use aws_sdk_s3::primitives::ByteStream;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_net::cause::root_cause;
use md5::{Digest, Md5};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long one attempt waits for the store's answer. The SDK makes three, and itself ends a transfer
/// that stalls.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// An upload also gets the time that it takes at this rate.
const MIN_BYTES_PER_SECOND: u64 = 32 << 10;
/// Other stores than AWS's need some Region for the signature, but most do not care which.
const DEFAULT_REGION: &str = "us-east-1";
const OPERATION_TIMEOUT: Duration = Duration::from_secs(3600);
/// The largest object that S3 accepts in a single upload.
const MAX_OBJECT_BYTES: u64 = 5 << 30;
const MAX_KEYS_PER_PAGE: i32 = 1000;
const RANGE_NOT_SATISFIABLE: u16 = 416;

/// A client for the objects under one prefix of an S3 bucket.
pub struct Bucket {
    client: Client,
    bucket: String,
    prefix: String,
}

impl Bucket {
    /// Creates a client that uses the default credential chain of the AWS SDKs.
    ///
    /// # Errors
    /// Never fails. It returns a `Result` because its stub in builds without the feature `s3` does.
    pub async fn open(place: &S3Location) -> io::Result<Self> {
        let mut found = aws_defaults().timeout_config(timeouts(0));
        if let Some(region) = &place.region {
            found = found.region(Region::new(region.clone()));
        }
        let found = found.load().await;
        let mut config = aws_sdk_s3::config::Builder::from(&found)
            // Not every S3-compatible store supports the newer checksums.
            .request_checksum_calculation(RequestChecksumCalculation::WhenRequired)
            .response_checksum_validation(ResponseChecksumValidation::WhenRequired);
        if let Some(endpoint) = &place.endpoint {
            // Use path-style URLs, as not every S3-compatible store has a host name per bucket.
            config = config.endpoint_url(endpoint).force_path_style(true);
            config = config.region(found.region().cloned().unwrap_or(Region::new(DEFAULT_REGION)));
        }
        let (bucket, prefix) = (place.bucket.clone(), place.prefix.clone());
        Ok(Self { client: Client::from_conf(config.build()), bucket, prefix })
    }

    /// Lists the objects directly under the prefix.
    pub async fn list_names(&self) -> io::Result<Vec<String>> {
        self.list(Some("/")).await
    }

    /// Lists all objects under the prefix, by their paths from there.
    pub async fn list_paths(&self) -> io::Result<Vec<String>> {
        self.list(None).await
    }

    async fn list(&self, delimiter: Option<&str>) -> io::Result<Vec<String>> {
        let listing = self.client.list_objects_v2().bucket(&self.bucket).prefix(&self.prefix);
        let listing = listing.set_delimiter(delimiter.map(str::to_owned));
        let (mut pages, mut names) = (listing.into_paginator().send(), Vec::new());
        while let Some(page) = pages.next().await {
            let page = page.map_err(to_io_error)?;
            let keys = page.contents().iter().filter_map(|object| object.key());
            names.extend(keys.filter_map(|key| key.strip_prefix(&self.prefix)).map(str::to_owned));
        }
        Ok(names)
    }

    /// Lists the first `limit` objects in `folder` whose paths come after `after`. A short listing makes
    /// one attempt: its caller tries again sooner than the SDK would.
    pub async fn list_after(
        &self,
        folder: &str,
        after: &str,
        limit: usize,
    ) -> io::Result<Vec<String>> {
        let page_size = i32::try_from(limit).ok().filter(|size| *size <= MAX_KEYS_PER_PAGE);
        let listing =
            self.client.list_objects_v2().bucket(&self.bucket).prefix(self.object_key(folder));
        let listing = listing.set_start_after((after > folder).then(|| self.object_key(after)));
        let (mut token, mut paths) = (None, Vec::new());
        loop {
            let request = listing.clone().set_max_keys(page_size).set_continuation_token(token);
            let mut config = aws_sdk_s3::config::Builder::default();
            config.set_retry_config(page_size.map(|_| RetryConfig::disabled()));
            let page =
                request.customize().config_override(config).send().await.map_err(to_io_error)?;
            let found =
                page.contents().iter().filter_map(|one| one.key()?.strip_prefix(&self.prefix));
            paths.extend(found.filter(|path| *path > after).map(str::to_owned));
            token = page.next_continuation_token.filter(|token| !token.is_empty());
            if token.is_none() || paths.len() >= limit {
                paths.sort_unstable();
                paths.truncate(limit);
                return Ok(paths);
            }
        }
    }

    pub async fn list_folders(&self, folder: &str) -> io::Result<Vec<String>> {
        let prefix = self.object_key(folder);
        let listing =
            self.client.list_objects_v2().bucket(&self.bucket).prefix(&prefix).delimiter("/");
        let (mut pages, mut names) = (listing.into_paginator().send(), Vec::new());
        while let Some(page) = pages.next().await {
            let page = page.map_err(to_io_error)?;
            let found =
                page.common_prefixes().iter().filter_map(|one| one.prefix()?.strip_prefix(&prefix));
            names.extend(found.map(|name| name.trim_end_matches('/').to_owned()));
        }
        Ok(names)
    }

    /// Reads the first `length` bytes of an object.
    pub async fn read_head(&self, name: &str, length: u64) -> io::Result<Vec<u8>> {
        let request = self.client.get_object().bucket(&self.bucket).key(self.object_key(name));
        let object = request.range(format!("bytes=0-{}", length - 1)).send().await;
        let refusal = object.as_ref().err().and_then(SdkError::raw_response);
        if refusal.is_some_and(|refusal| refusal.status().as_u16() == RANGE_NOT_SATISFIABLE) {
            // The object is empty.
            return Ok(Vec::new());
        }
        let (mut body, mut head) = (object.map_err(to_io_error)?.body, Vec::new());
        // Stop at `length`, because a store may ignore the range and send the whole object.
        while (head.len() as u64) < length
            && let Some(bytes) = body.try_next().await.map_err(io::Error::other)?
        {
            head.extend_from_slice(&bytes);
        }
        Ok(head)
    }

    pub async fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let request = self.client.get_object().bucket(&self.bucket).key(self.object_key(name));
        let body = request.send().await.map_err(to_io_error)?.body;
        Ok(body.collect().await.map_err(io::Error::other)?.to_vec())
    }

    pub async fn put(&self, name: &str, from: &Path) -> io::Result<()> {
        let (bytes, path) = (tokio::fs::metadata(from).await?.len(), from.to_owned());
        if bytes > MAX_OBJECT_BYTES {
            return Err(io::Error::other("S3 takes no objects above 5 GiB in one piece"));
        }
        let checksum = tokio::task::spawn_blocking(move || content_md5(std::fs::File::open(path)?));
        let checksum = checksum.await.map_err(io::Error::other)??;
        let body = ByteStream::from_path(from).await.map_err(io::Error::other)?;
        self.upload(name, (body, bytes, checksum), &[], None).await
    }

    pub async fn put_bytes(
        &self,
        name: &str,
        bytes: Vec<u8>,
        metadata: &[(&str, &str)],
    ) -> io::Result<()> {
        let (length, checksum) = (bytes.len() as u64, content_md5(&bytes[..])?);
        self.upload(name, (bytes.into(), length, checksum), metadata, None).await
    }

    /// Makes one attempt. After a lost answer, a second one would overwrite the object.
    pub async fn put_once(&self, name: &str, bytes: Vec<u8>) -> io::Result<()> {
        let hashing = tokio::task::spawn_blocking(move || (content_md5(&bytes[..]), bytes));
        let (checksum, bytes) = hashing.await?;
        let length = bytes.len() as u64;
        self.upload(name, (bytes.into(), length, checksum?), &[], Some(RetryConfig::disabled()))
            .await
    }

    async fn upload(
        &self,
        name: &str,
        (body, bytes, checksum): (ByteStream, u64, String),
        metadata: &[(&str, &str)],
        retries: Option<RetryConfig>,
    ) -> io::Result<()> {
        let request = self.client.put_object().bucket(&self.bucket).key(self.object_key(name));
        let request =
            metadata.iter().fold(request, |request, (name, value)| request.metadata(*name, *value));
        let mut config = aws_sdk_s3::config::Builder::default().timeout_config(timeouts(bytes));
        config.set_retry_config(retries);
        let request = request.body(body).content_md5(checksum).customize().config_override(config);
        request.send().await.map(drop).map_err(to_io_error)
    }

    pub async fn remove(&self, name: &str) -> io::Result<()> {
        let (client, key) = (&self.client, self.object_key(name));
        client.delete_object().bucket(&self.bucket).key(key).send().await.map_err(to_io_error)?;
        Ok(())
    }

    fn object_key(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }
}

/// Returns the timeouts of a request with a body of this size.
fn timeouts(bytes: u64) -> TimeoutConfig {
    TimeoutConfig::builder()
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(ANSWER_TIMEOUT + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND))
        .operation_timeout(OPERATION_TIMEOUT)
        .build()
}

/// Returns the header `Content-MD5`. Buckets with Object Lock need a checksum, and all stores know
/// this one.
fn content_md5(mut contents: impl Read) -> io::Result<String> {
    let (mut hash, mut buffer) = (Md5::new(), vec![0; 1 << 16]);
    loop {
        match contents.read(&mut buffer)? {
            0 => return Ok(STANDARD.encode(hash.finalize())),
            read => hash.update(&buffer[..read]),
        }
    }
}

/// Converts an SDK error, using the store's error message or else the root cause.
fn to_io_error<E: Error + ProvideErrorMetadata + 'static>(error: SdkError<E>) -> io::Error {
    if let (Some(code), Some(message)) = (error.code(), error.message()) {
        return io::Error::other(format!("{code}: {message}"));
    }
    let cause = root_cause(&error).map(|cause| format!(": {cause}"));
    io::Error::other(format!("{error}{}", cause.unwrap_or_default()))
}
