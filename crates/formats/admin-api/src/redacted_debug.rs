//! Implements `Debug` for messages that contain secrets, printing only the type name. The build
//! script does not derive `Debug` for them.

use std::fmt;

use crate::proto;
use crate::proto::add_seal_request::Kind;

macro_rules! redact_debug {
    ($($message:ty),* $(,)?) => {$(
        impl fmt::Debug for $message {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(concat!(stringify!($message), "(..)"))
            }
        }
    )*};
}

redact_debug![
    proto::CreateAccountResponse,
    proto::IssueNodeCertificateResponse,
    proto::CreateJoinTokenResponse,
    proto::ServiceKey,
    proto::RootAccessKey,
    proto::UnsealRequest,
    proto::AddSealRequest,
    Kind,
    proto::AddSealResponse,
    proto::ConfirmSealRequest,
    proto::RemoveSealsRequest,
    proto::PrepareRootRequest,
    proto::PrepareRootResponse,
    proto::BreakGlassRequest,
    proto::BreakGlassResponse,
    proto::ApproveRequest,
    proto::CollectShareRequest,
    proto::CollectShareResponse,
];
