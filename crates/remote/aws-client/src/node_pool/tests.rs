//! When the pool reads its settings again. The servers here only tell who has called them.

use std::fs;

use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::guest::{self, Guest};

/// A profile in a file of its own.
struct Profile(TempDir);

impl Profile {
    fn enter() -> Self {
        let folder = TempDir::new().unwrap();
        guest::enter(Guest {
            variables: [("AWS_CONFIG_FILE".into(), folder.path().join("config").into())].into(),
            profile: Some("signer".into()),
            region: None,
            run_process: |_| unreachable!("the profile has no credential_process"),
        });
        Self(folder)
    }

    fn write(&self, url: &str, access_key_id: &str) {
        let text = format!(
            "[profile signer]\nendpoint_url = {url}\naws_access_key_id = {access_key_id}\n\
             aws_secret_access_key = secret\n"
        );
        fs::write(self.0.path().join("config"), text).unwrap();
    }
}

fn url_of(listener: &TcpListener) -> String {
    format!("http://{}", listener.local_addr().unwrap())
}

/// Starts a server that answers with its name and the caller's access key. If either is named like an
/// exception, the answer is that error.
async fn start_server(name: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = url_of(&listener);
    keystead_background::spawn_for_request(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = Vec::new();
            while !request.ends_with(b"{}") && stream.read_buf(&mut request).await.unwrap() > 0 {}
            let request = String::from_utf8(request).unwrap();
            let Some((_, credential)) = request.split_once("Credential=") else { continue };
            let caller = credential.split('/').next().unwrap();
            let exception = [name, caller].into_iter().find(|word| word.ends_with("Exception"));
            let (status, body) = match exception {
                Some(code) => (400, json!({ "__type": code })),
                None => (200, json!(format!("{caller} at {name}"))),
            };
            let response = format!("HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n{body}");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    url
}

async fn call_within(pool: &NodePool, time_limit: Duration) -> Result<Value> {
    pool.call(None, "Sign", &json!({}), Instant::now() + time_limit).await
}

async fn call(pool: &NodePool) -> Result<Value> {
    call_within(pool, Duration::from_secs(30)).await
}

async fn let_a_minute_pass() {
    tokio::time::pause();
    tokio::time::advance(MAX_AGE).await;
    tokio::time::resume();
}

#[tokio::test]
async fn a_replaced_endpoint_is_left_after_a_minute_and_working_credentials_stay() {
    let profile = Profile::enter();
    let pool = NodePool::new(Vec::new());
    profile.write(&start_server("first").await, "alice");
    assert_eq!(call(&pool).await.unwrap(), "alice at first");
    profile.write(&start_server("second").await, "bob");
    assert_eq!(call(&pool).await.unwrap(), "alice at first");
    let_a_minute_pass().await;
    assert_eq!(call(&pool).await.unwrap(), "alice at second");
}

#[tokio::test]
async fn an_outage_does_not_discard_the_credentials() {
    let profile = Profile::enter();
    let pool = NodePool::new(Vec::new());
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    profile.write(&url_of(&silent), "alice");
    assert!(is_unavailable(&call_within(&pool, Duration::from_millis(100)).await.unwrap_err()));
    profile.write(&start_server("second").await, "bob");
    assert_eq!(call(&pool).await.unwrap(), "alice at second");
}

#[tokio::test]
async fn rejected_credentials_are_replaced_at_once_and_denied_ones_after_a_minute() {
    let profile = Profile::enter();
    let pool = NodePool::new(Vec::new());
    let url = start_server("node").await;
    profile.write(&url, "ExpiredTokenException");
    assert_eq!(error_code(&call(&pool).await.unwrap_err()), Some("ExpiredTokenException"));
    profile.write(&url, "AccessDeniedException");
    assert_eq!(error_code(&call(&pool).await.unwrap_err()), Some("AccessDeniedException"));
    profile.write(&url, "bob");
    assert_eq!(error_code(&call(&pool).await.unwrap_err()), Some("AccessDeniedException"));
    let_a_minute_pass().await;
    assert_eq!(call(&pool).await.unwrap(), "bob at node");
}

#[tokio::test]
async fn one_node_with_a_wrong_clock_does_not_discard_the_credentials() {
    let profile = Profile::enter();
    let urls = vec![start_server("InvalidSignatureException").await, start_server("second").await];
    profile.write(&urls[1], "alice");
    let pool = NodePool::new(urls.clone());
    assert_eq!(call(&pool).await.unwrap(), "alice at second");
    profile.write(&urls[1], "bob");
    let_a_minute_pass().await;
    assert_eq!(call(&pool).await.unwrap(), "alice at second");
}

#[tokio::test]
async fn a_silent_node_does_not_hide_that_the_others_reject_the_credentials() {
    let profile = Profile::enter();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let urls = vec![url_of(&silent), start_server("second").await, start_server("third").await];
    profile.write(&urls[1], "ExpiredTokenException");
    let error = call(&NodePool::new(urls)).await.unwrap_err();
    assert_eq!(error_code(&error), Some("ExpiredTokenException"));
}

#[tokio::test]
async fn a_session_is_renewed_although_only_one_of_three_nodes_is_reached() {
    let profile = Profile::enter();
    let second = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let third = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = start_server("first").await;
    profile.write(&url, "ExpiredTokenException");
    let pool = NodePool::new(vec![url.clone(), url_of(&second), url_of(&third)]);
    call_within(&pool, Duration::from_millis(100)).await.unwrap_err();
    profile.write(&url, "bob");
    assert_eq!(call(&pool).await.unwrap(), "bob at first");
}
