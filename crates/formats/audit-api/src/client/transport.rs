//! The way by which requests reach a trail.

use crate::Request;
use anyhow::Result;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub trait Transport: Send {
    fn send(&mut self, request: &Request) -> impl Future<Output = Result<Value>> + Send;
}

pub async fn ask<T: DeserializeOwned>(trail: &mut impl Transport, request: &Request) -> Result<T> {
    Ok(serde_json::from_value(trail.send(request).await?)?)
}
