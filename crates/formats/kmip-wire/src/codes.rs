//! The values of the enumerations that Keystead reads or writes. See section 9.1.3.2 of the specification.

/// Declares an enumeration whose values have a name for people.
macro_rules! enumeration {
    ($(#[$doc:meta])* $type:ident { $($variant:ident = $code:literal,)* }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $type {
            $($variant = $code,)*
        }

        impl $type {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            pub fn from_code(code: u32) -> Option<Self> {
                Self::ALL.iter().copied().find(|one| one.code() == code)
            }

            pub fn code(self) -> u32 {
                self as u32
            }

            pub fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => stringify!($variant),)*
                }
            }
        }
    };
}

enumeration! {
    /// The operations that Keystead serves.
    Operation {
        Create = 0x01,
        CreateKeyPair = 0x02,
        Register = 0x03,
        ReKey = 0x04,
        Locate = 0x08,
        Get = 0x0A,
        GetAttributes = 0x0B,
        GetAttributeList = 0x0C,
        AddAttribute = 0x0D,
        ModifyAttribute = 0x0E,
        DeleteAttribute = 0x0F,
        Activate = 0x12,
        Revoke = 0x13,
        Destroy = 0x14,
        Query = 0x18,
        DiscoverVersions = 0x1E,
        Encrypt = 0x1F,
        Decrypt = 0x20,
    }
}

enumeration! {
    /// The types of objects that Keystead stores.
    ObjectType {
        Certificate = 1,
        SymmetricKey = 2,
        PublicKey = 3,
        PrivateKey = 4,
        SecretData = 7,
        OpaqueObject = 8,
    }
}

enumeration! {
    State {
        PreActive = 1,
        Active = 2,
        Deactivated = 3,
        Compromised = 4,
        Destroyed = 5,
        DestroyedCompromised = 6,
    }
}

enumeration! {
    /// The values of Result Reason.
    Reason {
        ItemNotFound = 0x01,
        ResponseTooLarge = 0x02,
        AuthenticationNotSuccessful = 0x03,
        InvalidMessage = 0x04,
        OperationNotSupported = 0x05,
        MissingData = 0x06,
        InvalidField = 0x07,
        FeatureNotSupported = 0x08,
        CryptographicFailure = 0x0A,
        IllegalOperation = 0x0B,
        PermissionDenied = 0x0C,
        KeyFormatTypeNotSupported = 0x10,
        KeyCompressionTypeNotSupported = 0x11,
        EncodingOptionError = 0x12,
        Sensitive = 0x16,
        NotExtractable = 0x17,
        GeneralFailure = 0x100,
    }
}

pub mod result_status {
    pub const SUCCESS: u32 = 0;
    pub const OPERATION_FAILED: u32 = 1;
}

pub mod algorithm {
    pub const AES: u32 = 3;
    pub const RSA: u32 = 4;
    pub const HMAC_SHA1: u32 = 7;
    pub const HMAC_SHA512: u32 = 11;
}

pub mod key_format {
    pub const RAW: u32 = 1;
    pub const OPAQUE: u32 = 2;
    pub const PKCS1: u32 = 3;
    pub const PKCS8: u32 = 4;
    pub const X509: u32 = 5;
    pub const TRANSPARENT_SYMMETRIC_KEY: u32 = 7;
}

pub mod link_type {
    pub const PUBLIC_KEY: u32 = 0x102;
    pub const PRIVATE_KEY: u32 = 0x103;
    pub const REPLACEMENT: u32 = 0x106;
    pub const REPLACED: u32 = 0x107;
}
