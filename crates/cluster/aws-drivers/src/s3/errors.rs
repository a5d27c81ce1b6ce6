//! Gives the errors of the AWS SDK their kinds.

use std::error::Error;
use std::{io, iter};

use aws_credential_types::provider::error::CredentialsError;
use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use keystead_net::cause::root_cause;
use keystead_object_store::{ErrorKind, StorageError};

pub(super) fn convert<E: Error + ProvideErrorMetadata + 'static>(
    error: SdkError<E>,
) -> StorageError {
    if let SdkError::ServiceError(answer) = &error {
        let status = answer.raw().status().as_u16();
        let message = match (error.code(), error.message()) {
            (Some(code), Some(message)) => format!("{code}: {message}"),
            (Some(code), None) => code.to_owned(),
            (None, _) => format!("an unexpected answer with HTTP status {status}"),
        };
        return StorageError::new(kind_of(status, error.code().unwrap_or_default()), message);
    }
    let message = with_cause(&error);
    if causes(&error).any(|cause| cause.is::<CredentialsError>()) {
        return StorageError::new(ErrorKind::Refused, message);
    }
    let mut tls_errors = causes(&error).filter_map(|cause| cause.downcast_ref::<rustls::Error>());
    if tls_errors.any(|cause| matches!(cause, rustls::Error::InvalidCertificate(_))) {
        // After a refusal, the file of CAs is read again along with the credentials.
        let advice = "AWS_CA_BUNDLE or SSL_CERT_FILE names the file of a private CA";
        return StorageError::new(ErrorKind::Refused, format!("{message} ({advice})"));
    }
    match error {
        SdkError::ConstructionFailure(_) => StorageError::other(message),
        _ => StorageError::new(ErrorKind::NoAnswer, message),
    }
}

pub(super) fn with_cause(error: &dyn Error) -> String {
    match root_cause(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

fn kind_of(status: u16, code: &str) -> ErrorKind {
    match (status, code) {
        (_, "NoSuchKey" | "NoSuchVersion") => ErrorKind::Missing,
        (_, "InvalidObjectState") => ErrorKind::Unreadable,
        // The first code is that of R2's bucket locks. The others are those of Google Cloud Storage.
        (_, "ObjectLockedByBucketPolicy" | "RetentionPolicyNotMet" | "ObjectUnderActiveHold") => {
            ErrorKind::Exists
        }
        (412, _) => ErrorKind::Exists,
        (429 | 500 | 503, _) | (_, "SlowDown" | "OperationAborted") => ErrorKind::Throttled,
        // MinIO answers so when its disks are full.
        (507, _) => ErrorKind::Refused,
        (408 | 502 | 504.., _) | (_, "RequestTimeout") => ErrorKind::NoAnswer,
        (..300, _) => ErrorKind::Other,
        _ => ErrorKind::Refused,
    }
}

fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        // The source of an I/O error skips the error that it wraps.
        Some(wrapper) => wrapper.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_store_refuses_and_a_gateway_loses_answers() {
        assert_eq!(kind_of(507, "XMinioStorageFull"), ErrorKind::Refused);
        assert_eq!(kind_of(504, ""), ErrorKind::NoAnswer);
        assert_eq!(kind_of(524, ""), ErrorKind::NoAnswer);
    }
}
