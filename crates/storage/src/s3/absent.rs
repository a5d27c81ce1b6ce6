//! The client of builds without the AWS SDK.

use std::io;
use std::path::Path;

use crate::location::S3Location;

/// An S3 destination. The enum is empty, so no `Bucket` can exist in this build.
pub enum Bucket {}

impl Bucket {
    pub async fn open(_place: &S3Location) -> io::Result<Self> {
        Err(io::Error::other("this program was built without the feature `s3`, and cannot call it"))
    }

    pub async fn list_names(&self) -> io::Result<Vec<String>> {
        match *self {}
    }

    pub async fn list_paths(&self) -> io::Result<Vec<String>> {
        match *self {}
    }

    pub async fn list_after(
        &self,
        _folder: &str,
        _after: &str,
        _limit: usize,
    ) -> io::Result<Vec<String>> {
        match *self {}
    }

    pub async fn list_folders(&self, _folder: &str) -> io::Result<Vec<String>> {
        match *self {}
    }

    pub async fn put_once(&self, _name: &str, _bytes: Vec<u8>) -> io::Result<()> {
        match *self {}
    }

    pub async fn read(&self, _name: &str) -> io::Result<Vec<u8>> {
        match *self {}
    }

    pub async fn read_head(&self, _name: &str, _length: u64) -> io::Result<Vec<u8>> {
        match *self {}
    }

    pub async fn put(&self, _name: &str, _from: &Path) -> io::Result<()> {
        match *self {}
    }

    pub async fn put_bytes(
        &self,
        _name: &str,
        _bytes: Vec<u8>,
        _metadata: &[(&str, &str)],
    ) -> io::Result<()> {
        match *self {}
    }

    pub async fn remove(&self, _name: &str) -> io::Result<()> {
        match *self {}
    }
}
