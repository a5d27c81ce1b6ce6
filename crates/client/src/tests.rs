use std::io::ErrorKind;
use std::path::Path;
use std::time::{Duration, SystemTime};

use tonic::Request;
use tonic::metadata::MetadataMap;
use tonic::service::Interceptor;

use crate::nodes::Nodes;
use crate::{AccessKey, Connection, Credentials, CredentialsError, bearer_token};

fn without_nodes() -> Connection {
    Connection(Nodes::new(Vec::new()))
}

async fn metadata_of_a_call(token: &str) -> MetadataMap {
    let mut bearer = Credentials::Token(token.into()).start(without_nodes().sts()).await.unwrap();
    bearer.call(Request::new(())).unwrap().metadata().clone()
}

#[test]
fn a_bearer_token_has_the_proof_that_the_manual_computes_in_python() {
    assert_eq!(
        bearer_token("session", "secret"),
        "session~0882ddfefaab2fa4e1214002c136f07c24c725ad3f703bde898f759a8c774365"
    );
}

#[test]
fn a_timed_token_has_the_proof_that_python_computes() {
    let access_key = AccessKey::new("AKIAEXAMPLE", "secret", "eu-central-1");
    assert_eq!(
        access_key.timed_token(SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000)),
        "kt.AKIAEXAMPLE.1800000000.6c439a2cacf2fe108cd6fce3b02d3608b39d9502d16259d4f9e95434ddaeea8e"
    );
}

#[tokio::test]
async fn the_token_and_its_proof_travel_in_separate_sensitive_headers() {
    let metadata = metadata_of_a_call("session~proof\n").await;
    for (name, expected) in [("authorization", "Bearer session"), ("keystead-token-proof", "proof")]
    {
        let value = metadata.get(name).unwrap();
        assert_eq!(value.to_str().unwrap(), expected);
        assert!(value.is_sensitive(), "{name}");
    }
    assert!(!metadata_of_a_call("session").await.contains_key("keystead-token-proof"));
}

#[tokio::test]
async fn a_token_that_does_not_fit_into_a_header_is_malformed() {
    for token in ["two\nlines", "session~two\nlines"] {
        let result = without_nodes().kms(Credentials::Token(token.into())).await;
        assert!(matches!(result, Err(CredentialsError::Malformed)), "{token:?}");
    }
}

#[tokio::test]
async fn the_error_for_a_missing_token_file_has_its_path() {
    let missing = Path::new(env!("CARGO_MANIFEST_DIR")).join("no-such-token");
    let credentials = Credentials::WebIdentity {
        role_arn: "arn:aws:iam::111122223333:role/app".into(),
        token_file: missing.clone(),
    };
    let error = without_nodes().batches(credentials).await.unwrap_err();
    let CredentialsError::File(path, cause) = error else { panic!("{error}") };
    assert_eq!((path, cause.kind()), (missing, ErrorKind::NotFound));
}

#[tokio::test]
async fn debug_shows_no_token() {
    let credentials = Credentials::Token("sesame~sesame".into());
    let bearer = credentials.clone().start(without_nodes().sts()).await.unwrap();
    let access_key = AccessKey::new("sesame", "sesame", "eu-central-1");
    let shown = format!("{credentials:?} {bearer:?} {access_key:?}");
    assert!(!shown.contains("sesame"), "{shown}");
}

#[test]
fn a_malformed_url_is_refused() {
    assert!(Connection::new(["not a URL"], None).is_err());
}
