use keystead_api::ErrorCode;
use keystead_api::kms::ConnectionErrorCodeType as Code;
use keystead_hsm::Failure;
use keystead_net::client::PooledRequestError;
use keystead_xks::ErrorName;

use super::Fault;

const DETAIL: &str = "slot 7 of /opt/vendor/module.so";

#[test]
fn a_failed_connection_has_the_documented_code() {
    let cases = [
        (Fault::UnknownHsm, Code::ClusterNotFound),
        (Failure::Absent(DETAIL.into()).into(), Code::InsufficientCloudhsmHsms),
        (Failure::TimedOut.into(), Code::NetworkErrors),
        (Failure::WrongPin.into(), Code::InvalidCredentials),
        (Failure::Locked(DETAIL.into()).into(), Code::UserLockedOut),
        (Fault::TooManyWrongPins, Code::UserLockedOut),
        (Fault::HsmReportsFailedLogin, Code::UserLockedOut),
        (Failure::Other(DETAIL.into()).into(), Code::InternalError),
        (Fault::UnknownProxy, Code::XksProxyNotReachable),
        (Fault::Unhealthy, Code::XksProxyNotReachable),
        (PooledRequestError::Unreachable("refused".into()).into(), Code::XksProxyNotReachable),
        (PooledRequestError::Tls("expired".into()).into(), Code::XksProxyInvalidTlsConfiguration),
        (PooledRequestError::Malformed.into(), Code::XksProxyInvalidResponse),
        (Fault::TimedOut(250), Code::XksProxyTimedOut),
        (Fault::Rejected(ErrorName::ThrottlingException), Code::XksProxyNotReachable),
        (Fault::Rejected(ErrorName::AccessDeniedException), Code::XksProxyAccessDenied),
        (Fault::Rejected(ErrorName::InvalidUriPathException), Code::XksProxyInvalidConfiguration),
    ];
    for (fault, code) in cases {
        assert_eq!(fault.connection_error(), code, "{fault:?}");
    }
}

#[test]
fn wrong_settings_get_the_exceptions_of_create_custom_key_store() {
    let rejected = Fault::Rejected;
    let cases = [
        (Fault::UnknownHsm, "CloudHsmClusterNotFoundException"),
        (Failure::NoKey.into(), "CloudHsmClusterNotRelatedException"),
        (Failure::TimedOut.into(), "CloudHsmClusterNotActiveException"),
        (Failure::WrongPin.into(), "CloudHsmClusterInvalidConfigurationException"),
        (Fault::TooManyWrongPins, "CloudHsmClusterInvalidConfigurationException"),
        (Fault::UnknownVpcService, "XksProxyVpcEndpointServiceNotFoundException"),
        (Fault::ServiceEndpointMismatch, "XksProxyVpcEndpointServiceInvalidConfigurationException"),
        (Fault::UnexpectedHttpStatus(302), "XksProxyInvalidResponseException"),
        (Fault::UnknownProxy, "XksProxyUriUnreachableException"),
        (rejected(ErrorName::InvalidUriPathException), "XksProxyInvalidConfigurationException"),
        (
            rejected(ErrorName::AuthenticationFailedException),
            "XksProxyIncorrectAuthenticationCredentialException",
        ),
    ];
    for (fault, code) in cases {
        assert_eq!(fault.into_settings_error().code().as_str(), code);
    }
}

#[test]
fn create_key_tells_a_fault_of_the_key_from_one_of_the_store() {
    let rejected = Fault::Rejected;
    let cases = [
        (rejected(ErrorName::KeyNotFoundException), "XksKeyNotFoundException"),
        (rejected(ErrorName::InvalidStateException), "XksKeyInvalidConfigurationException"),
        (Fault::UnsuitableKey, "XksKeyInvalidConfigurationException"),
        (Fault::TimedOut(250), "CustomKeyStoreInvalidStateException"),
    ];
    for (fault, code) in cases {
        assert_eq!(fault.into_store_error().code().as_str(), code);
    }
}

#[test]
fn a_busy_store_throttles_and_an_internal_fault_stays_internal() {
    for convert in [Fault::into_settings_error, Fault::into_store_error, Fault::into_key_use_error]
    {
        assert_eq!(convert(Fault::Busy).code(), ErrorCode::ThrottlingException);
        assert_eq!(convert(Fault::Internal).code(), ErrorCode::KMSInternalException);
    }
}

#[test]
fn callers_do_not_see_what_the_hsm_module_reported() {
    for failure in [Failure::Absent, Failure::Locked, Failure::Other] {
        let error = Fault::Hsm(failure(DETAIL.into())).into_key_use_error();
        assert_eq!(error.code(), ErrorCode::KMSInvalidStateException);
        assert!(!error.message().unwrap().contains(DETAIL));
    }
}
