//! A prefix in a bucket as a place.

use std::io;

use async_trait::async_trait;
use tokio::sync::OnceCell;

use crate::location::S3Location;
use crate::place::Place;
use crate::s3::Bucket;

pub struct BucketPlace {
    location: S3Location,
    client: OnceCell<Bucket>,
}

impl BucketPlace {
    pub fn new(location: S3Location) -> Self {
        Self { location, client: OnceCell::new() }
    }

    async fn client(&self) -> io::Result<&Bucket> {
        self.client.get_or_try_init(|| Box::pin(Bucket::open(&self.location))).await
    }
}

#[async_trait]
impl Place for BucketPlace {
    async fn list(&self, folder: &str, after: &str, limit: usize) -> io::Result<Vec<String>> {
        self.client().await?.list_after(folder, after, limit).await
    }

    async fn folders(&self, folder: &str) -> io::Result<Vec<String>> {
        self.client().await?.list_folders(folder).await
    }

    async fn read(&self, path: &str, limit: Option<u64>) -> io::Result<Vec<u8>> {
        match limit {
            Some(limit) => self.client().await?.read_head(path, limit).await,
            None => self.client().await?.read(path).await,
        }
    }

    async fn write(&self, path: &str, bytes: Vec<u8>) -> io::Result<()> {
        self.client().await?.put_once(path, bytes).await
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        self.client().await?.remove(path).await
    }
}
