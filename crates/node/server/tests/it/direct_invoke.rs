//! Calls KMS through its typed entry, without a listener.
#![allow(clippy::unwrap_used)]

use std::io;
use std::sync::Arc;

use keystead_api::ErrorCode;
use keystead_api::kms::{DecryptRequest, EncryptRequest};
use keystead_audit::Sink;
use keystead_auth::context::RequestContext;
use keystead_kms::operations::decrypt::Decrypt;
use keystead_kms::operations::encrypt::Encrypt;
use keystead_region::quotas::Quotas;
use keystead_region::region::RequestSettings;
use keystead_region::throttle::{Class, Rates, RequestQuotas};
use serde_json::Value;

use crate::fixture::{Fixture, request_context};

impl Fixture {
    fn encrypt_request(&self, plaintext: &'static [u8]) -> EncryptRequest {
        let (key_id, plaintext) = (Some(self.key.clone()), Some(plaintext.into()));
        EncryptRequest { key_id, plaintext, ..EncryptRequest::default() }
    }

    async fn encrypt_error(&self, request: &RequestContext, plaintext: &'static [u8]) -> ErrorCode {
        let reply = self.region.kms.invoke::<Encrypt>(request, self.encrypt_request(plaintext));
        reply.await.result.unwrap_err().code()
    }
}

#[tokio::test]
async fn encrypt_is_denied_without_permission_and_audited_both_times() {
    let fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
    let (allowed, denied) = (request_context(&fixture.owner), request_context(&fixture.stranger));

    let kms = &fixture.region.kms;
    let encrypted = kms.invoke::<Encrypt>(&allowed, fixture.encrypt_request(b"secret")).await;
    assert_eq!(fixture.encrypt_error(&denied, b"secret").await, ErrorCode::AccessDeniedException);

    let events = fixture.events();
    assert_eq!(events.len(), 2);
    for (event, request, account, error) in [
        (&events[0], &allowed, "111111111111", Value::Null),
        (&events[1], &denied, "222222222222", "AccessDenied".into()),
    ] {
        assert_eq!(event["eventName"], "Encrypt");
        assert_eq!(event["requestID"], request.request_id.to_string());
        assert_eq!(event["userIdentity"]["accountId"], account);
        assert_eq!(event["sourceIPAddress"], "192.0.2.1");
        assert_eq!(event["requestParameters"]["keyId"], fixture.key);
        assert_eq!(event["errorCode"], error);
    }
    let ciphertext_blob = encrypted.result.unwrap().ciphertext_blob;
    let decrypt = DecryptRequest { ciphertext_blob, ..DecryptRequest::default() };
    let decrypted = kms.invoke::<Decrypt>(&request_context(&fixture.owner), decrypt).await;
    assert_eq!(decrypted.result.unwrap().plaintext(), b"secret");
}

#[tokio::test]
async fn credentials_and_input_are_checked() {
    let mut fixture = Fixture::new(RequestSettings::default(), Vec::new()).await;
    let empty = fixture.encrypt_error(&request_context(&fixture.owner), b"").await;
    assert_eq!(empty, ErrorCode::ValidationException);
    fixture.owner.secret.push('x');
    let wrong_secret = fixture.encrypt_error(&request_context(&fixture.owner), b"secret").await;
    assert_eq!(wrong_secret, ErrorCode::UnrecognizedClientException);

    let codes: Vec<_> = fixture.events().iter().map(|event| event["errorCode"].clone()).collect();
    assert_eq!(codes, [empty.as_str(), wrong_secret.as_str()]);
}

#[tokio::test]
async fn request_quotas_apply() {
    let mut rates = Rates::default();
    let create_key = Class::for_operation("CreateKey");
    Class::ALL
        .iter()
        .filter(|class| Some(**class) != create_key)
        .for_each(|class| rates.set(*class, 0));
    let requests = RequestQuotas::new(rates, Default::default());
    let quotas = Quotas { requests, ..Quotas::default() };
    let fixture = Fixture::new(RequestSettings { quotas, ..Default::default() }, Vec::new()).await;

    let error = fixture.encrypt_error(&request_context(&fixture.owner), b"secret").await;

    assert_eq!(error, ErrorCode::ThrottlingException);
}

#[tokio::test]
async fn output_is_withheld_if_a_sink_fails() {
    struct FailsForEncrypt;

    impl Sink for FailsForEncrypt {
        fn append(&self, line: &[u8]) -> io::Result<()> {
            let event: Value = serde_json::from_slice(line)?;
            if event["eventName"] == "Encrypt" {
                Err(io::ErrorKind::StorageFull.into())
            } else {
                Ok(())
            }
        }
    }
    let fixture = Fixture::new(RequestSettings::default(), vec![Arc::new(FailsForEncrypt)]).await;

    let error = fixture.encrypt_error(&request_context(&fixture.owner), b"secret").await;

    assert_eq!(error, ErrorCode::KMSInternalException);
}
