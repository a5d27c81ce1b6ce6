//! The standard's tables of functions, with a stub for each function that the module does not have.

use cryptoki_sys::*;

use crate::failure::{Failure, failure};
use crate::log::run_logged;

/// Gives the name of a function to its stub.
pub trait Name {
    const NAME: &str;
}

/// The type of a function in a table has the stub that fits its parameters.
pub trait Stub<N: Name> {
    const STUB: Self;
}

/// The stubs read none of their arguments.
macro_rules! implement_stubs {
    () => {};
    ($first:ident $($other:ident)*) => {
        impl<N: Name, $first, $($other),*> Stub<N>
            for Option<unsafe extern "C" fn($first, $($other),*) -> CK_RV>
        {
            const STUB: Self = {
                extern "C" fn stub<N: Name, $first, $($other),*>(_: $first, $(_: $other),*) -> CK_RV {
                    run_logged(N::NAME, || Err(failure_of_stub(N::NAME)))
                }
                Some(stub::<N, $first, $($other),*>)
            };
        }
        implement_stubs!($($other)*);
    };
}

implement_stubs!(A B C D E F G H I J K);

fn failure_of_stub(function: &str) -> Failure {
    match function {
        "C_GetFunctionStatus" | "C_CancelFunction" => Failure::routine(CKR_FUNCTION_NOT_PARALLEL),
        // OpenSSL's pkcs11-provider tries this for every signature.
        "C_GetOperationState" => Failure::routine(CKR_FUNCTION_NOT_SUPPORTED),
        _ => failure!(CKR_FUNCTION_NOT_SUPPORTED, "the module only signs"),
    }
}

/// Builds the table of a version of the standard. The entry points must be in scope.
macro_rules! function_list {
    (2.40) => {
        function_list!(CK_FUNCTION_LIST, 2, 40, {}, [])
    };
    (3.0) => {
        function_list!(since 3.0, CK_FUNCTION_LIST_3_0, 0, [])
    };
    (3.2) => {
        function_list!(since 3.0, CK_FUNCTION_LIST_3_2, 2, [
            C_EncapsulateKey C_DecapsulateKey C_VerifySignatureInit C_VerifySignature
            C_VerifySignatureUpdate C_VerifySignatureFinal C_GetSessionValidationFlags
            C_AsyncComplete C_AsyncGetID C_AsyncJoin C_WrapKeyAuthenticated C_UnwrapKeyAuthenticated
        ])
    };
    (since 3.0, $table:ident, $minor:literal, [$($later_stub:ident)*]) => {
        function_list!($table, 3, $minor, {
            C_GetInterfaceList C_GetInterface C_LoginUser C_SessionCancel
        }, [
            C_MessageEncryptInit C_EncryptMessage C_EncryptMessageBegin C_EncryptMessageNext
            C_MessageEncryptFinal C_MessageDecryptInit C_DecryptMessage C_DecryptMessageBegin
            C_DecryptMessageNext C_MessageDecryptFinal C_MessageSignInit C_SignMessage
            C_SignMessageBegin C_SignMessageNext C_MessageSignFinal C_MessageVerifyInit
            C_VerifyMessage C_VerifyMessageBegin C_VerifyMessageNext C_MessageVerifyFinal
            $($later_stub)*
        ])
    };
    ($table:ident, $major:literal, $minor:literal, {$($later:ident)*}, [$($later_stub:ident)*]) => {
        function_list!(build $table, $major, $minor, {
            C_Initialize C_Finalize C_GetFunctionList C_GetSlotList C_GetSlotInfo C_GetTokenInfo
            C_GetMechanismList C_GetMechanismInfo C_OpenSession C_CloseSession C_CloseAllSessions
            C_GetSessionInfo C_Login C_Logout C_GetAttributeValue C_FindObjectsInit C_FindObjects
            C_FindObjectsFinal C_SignInit C_Sign C_SignUpdate C_SignFinal C_SeedRandom
            C_GenerateRandom $($later)*
        }, [
            C_InitToken C_InitPIN C_SetPIN C_GetOperationState C_SetOperationState C_CreateObject
            C_CopyObject C_DestroyObject C_GetObjectSize C_SetAttributeValue C_EncryptInit C_Encrypt
            C_EncryptUpdate C_EncryptFinal C_DecryptInit C_Decrypt C_DecryptUpdate C_DecryptFinal
            C_DigestInit C_Digest C_DigestUpdate C_DigestKey C_DigestFinal C_SignRecoverInit
            C_SignRecover C_VerifyInit C_Verify C_VerifyUpdate C_VerifyFinal C_VerifyRecoverInit
            C_VerifyRecover C_DigestEncryptUpdate C_DecryptDigestUpdate C_SignEncryptUpdate
            C_DecryptVerifyUpdate C_GenerateKey C_GenerateKeyPair C_WrapKey C_UnwrapKey C_DeriveKey
            C_GetFunctionStatus C_CancelFunction C_WaitForSlotEvent $($later_stub)*
        ])
    };
    (build $table:ident, $major:literal, $minor:literal, {$($function:ident)*}, [$($stub:ident)*]) => {
        $table {
            version: CK_VERSION { major: $major, minor: $minor },
            C_GetInfo: Some(C_GetInfo::<$major, $minor>),
            $($function: Some($function),)*
            $($stub: {
                struct ThisFunction;
                impl $crate::function_list::Name for ThisFunction {
                    const NAME: &str = stringify!($stub);
                }
                $crate::function_list::Stub::<ThisFunction>::STUB
            },)*
        }
    };
}

pub(crate) use function_list;
