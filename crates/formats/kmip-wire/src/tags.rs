//! The tags that Keystead reads or writes, with their names in section 9.1.3.1 of the specification.

macro_rules! tags {
    ($($constant:ident = $tag:literal, $name:literal;)*) => {
        $(pub const $constant: u32 = $tag;)*

        pub fn name(tag: u32) -> Option<&'static str> {
            match tag {
                $($tag => Some($name),)*
                _ => None,
            }
        }
    };
}

/// Returns the name of a tag for a message, or else its number.
pub fn describe(tag: u32) -> String {
    name(tag).map_or_else(|| format!("the item with the tag {tag:06X}"), str::to_owned)
}

tags! {
    ACTIVATION_DATE = 0x42_0001, "Activation Date";
    APPLICATION_SPECIFIC_INFORMATION = 0x42_0004, "Application Specific Information";
    ASYNCHRONOUS_INDICATOR = 0x42_0007, "Asynchronous Indicator";
    ATTRIBUTE = 0x42_0008, "Attribute";
    ATTRIBUTE_INDEX = 0x42_0009, "Attribute Index";
    ATTRIBUTE_NAME = 0x42_000A, "Attribute Name";
    ATTRIBUTE_VALUE = 0x42_000B, "Attribute Value";
    AUTHENTICATION = 0x42_000C, "Authentication";
    BATCH_COUNT = 0x42_000D, "Batch Count";
    BATCH_ERROR_CONTINUATION_OPTION = 0x42_000E, "Batch Error Continuation Option";
    BATCH_ITEM = 0x42_000F, "Batch Item";
    BATCH_ORDER_OPTION = 0x42_0010, "Batch Order Option";
    BLOCK_CIPHER_MODE = 0x42_0011, "Block Cipher Mode";
    CERTIFICATE = 0x42_0013, "Certificate";
    CERTIFICATE_TYPE = 0x42_001D, "Certificate Type";
    CERTIFICATE_VALUE = 0x42_001E, "Certificate Value";
    COMMON_TEMPLATE_ATTRIBUTE = 0x42_001F, "Common Template-Attribute";
    COMPROMISE_DATE = 0x42_0020, "Compromise Date";
    COMPROMISE_OCCURRENCE_DATE = 0x42_0021, "Compromise Occurrence Date";
    CONTACT_INFORMATION = 0x42_0022, "Contact Information";
    CREDENTIAL = 0x42_0023, "Credential";
    CREDENTIAL_TYPE = 0x42_0024, "Credential Type";
    CREDENTIAL_VALUE = 0x42_0025, "Credential Value";
    CRITICALITY_INDICATOR = 0x42_0026, "Criticality Indicator";
    CRYPTOGRAPHIC_ALGORITHM = 0x42_0028, "Cryptographic Algorithm";
    CRYPTOGRAPHIC_DOMAIN_PARAMETERS = 0x42_0029, "Cryptographic Domain Parameters";
    CRYPTOGRAPHIC_LENGTH = 0x42_002A, "Cryptographic Length";
    CRYPTOGRAPHIC_PARAMETERS = 0x42_002B, "Cryptographic Parameters";
    CRYPTOGRAPHIC_USAGE_MASK = 0x42_002C, "Cryptographic Usage Mask";
    DEACTIVATION_DATE = 0x42_002F, "Deactivation Date";
    DESTROY_DATE = 0x42_0033, "Destroy Date";
    DIGEST = 0x42_0034, "Digest";
    DIGEST_VALUE = 0x42_0035, "Digest Value";
    ENCRYPTION_KEY_INFORMATION = 0x42_0036, "Encryption Key Information";
    HASHING_ALGORITHM = 0x42_0038, "Hashing Algorithm";
    INITIAL_DATE = 0x42_0039, "Initial Date";
    IV_COUNTER_NONCE = 0x42_003D, "IV/Counter/Nonce";
    KEY = 0x42_003F, "Key";
    KEY_BLOCK = 0x42_0040, "Key Block";
    KEY_COMPRESSION_TYPE = 0x42_0041, "Key Compression Type";
    KEY_FORMAT_TYPE = 0x42_0042, "Key Format Type";
    KEY_MATERIAL = 0x42_0043, "Key Material";
    KEY_VALUE = 0x42_0045, "Key Value";
    KEY_WRAPPING_DATA = 0x42_0046, "Key Wrapping Data";
    KEY_WRAPPING_SPECIFICATION = 0x42_0047, "Key Wrapping Specification";
    LAST_CHANGE_DATE = 0x42_0048, "Last Change Date";
    LINK = 0x42_004A, "Link";
    LINK_TYPE = 0x42_004B, "Link Type";
    LINKED_OBJECT_IDENTIFIER = 0x42_004C, "Linked Object Identifier";
    MAC_SIGNATURE_KEY_INFORMATION = 0x42_004E, "MAC/Signature Key Information";
    MAXIMUM_ITEMS = 0x42_004F, "Maximum Items";
    MAXIMUM_RESPONSE_SIZE = 0x42_0050, "Maximum Response Size";
    MESSAGE_EXTENSION = 0x42_0051, "Message Extension";
    NAME = 0x42_0053, "Name";
    NAME_TYPE = 0x42_0054, "Name Type";
    NAME_VALUE = 0x42_0055, "Name Value";
    OBJECT_GROUP = 0x42_0056, "Object Group";
    OBJECT_TYPE = 0x42_0057, "Object Type";
    OFFSET = 0x42_0058, "Offset";
    OPAQUE_DATA_TYPE = 0x42_0059, "Opaque Data Type";
    OPAQUE_DATA_VALUE = 0x42_005A, "Opaque Data Value";
    OPAQUE_OBJECT = 0x42_005B, "Opaque Object";
    OPERATION = 0x42_005C, "Operation";
    OPERATION_POLICY_NAME = 0x42_005D, "Operation Policy Name";
    PADDING_METHOD = 0x42_005F, "Padding Method";
    PRIVATE_KEY = 0x42_0064, "Private Key";
    PRIVATE_KEY_TEMPLATE_ATTRIBUTE = 0x42_0065, "Private Key Template-Attribute";
    PRIVATE_KEY_UNIQUE_IDENTIFIER = 0x42_0066, "Private Key Unique Identifier";
    PROCESS_START_DATE = 0x42_0067, "Process Start Date";
    PROTECT_STOP_DATE = 0x42_0068, "Protect Stop Date";
    PROTOCOL_VERSION = 0x42_0069, "Protocol Version";
    PROTOCOL_VERSION_MAJOR = 0x42_006A, "Protocol Version Major";
    PROTOCOL_VERSION_MINOR = 0x42_006B, "Protocol Version Minor";
    PUBLIC_KEY = 0x42_006D, "Public Key";
    PUBLIC_KEY_TEMPLATE_ATTRIBUTE = 0x42_006E, "Public Key Template-Attribute";
    PUBLIC_KEY_UNIQUE_IDENTIFIER = 0x42_006F, "Public Key Unique Identifier";
    QUERY_FUNCTION = 0x42_0074, "Query Function";
    REQUEST_HEADER = 0x42_0077, "Request Header";
    REQUEST_MESSAGE = 0x42_0078, "Request Message";
    REQUEST_PAYLOAD = 0x42_0079, "Request Payload";
    RESPONSE_HEADER = 0x42_007A, "Response Header";
    RESPONSE_MESSAGE = 0x42_007B, "Response Message";
    RESPONSE_PAYLOAD = 0x42_007C, "Response Payload";
    RESULT_MESSAGE = 0x42_007D, "Result Message";
    RESULT_REASON = 0x42_007E, "Result Reason";
    RESULT_STATUS = 0x42_007F, "Result Status";
    REVOCATION_MESSAGE = 0x42_0080, "Revocation Message";
    REVOCATION_REASON = 0x42_0081, "Revocation Reason";
    REVOCATION_REASON_CODE = 0x42_0082, "Revocation Reason Code";
    KEY_ROLE_TYPE = 0x42_0083, "Key Role Type";
    SECRET_DATA = 0x42_0085, "Secret Data";
    SECRET_DATA_TYPE = 0x42_0086, "Secret Data Type";
    SERVER_INFORMATION = 0x42_0088, "Server Information";
    STATE = 0x42_008D, "State";
    STORAGE_STATUS_MASK = 0x42_008E, "Storage Status Mask";
    SYMMETRIC_KEY = 0x42_008F, "Symmetric Key";
    TEMPLATE_ATTRIBUTE = 0x42_0091, "Template-Attribute";
    TIME_STAMP = 0x42_0092, "Time Stamp";
    UNIQUE_BATCH_ITEM_ID = 0x42_0093, "Unique Batch Item ID";
    UNIQUE_IDENTIFIER = 0x42_0094, "Unique Identifier";
    VENDOR_IDENTIFICATION = 0x42_009D, "Vendor Identification";
    WRAPPING_METHOD = 0x42_009E, "Wrapping Method";
    ENCODING_OPTION = 0x42_00A3, "Encoding Option";
    OBJECT_GROUP_MEMBER = 0x42_00AC, "Object Group Member";
    DIGITAL_SIGNATURE_ALGORITHM = 0x42_00AE, "Digital Signature Algorithm";
    ORIGINAL_CREATION_DATE = 0x42_00BC, "Original Creation Date";
    ALTERNATIVE_NAME = 0x42_00BF, "Alternative Name";
    DATA = 0x42_00C2, "Data";
    RANDOM_IV = 0x42_00C5, "Random IV";
    ATTESTATION_TYPE = 0x42_00C7, "Attestation Type";
    IV_LENGTH = 0x42_00CD, "IV Length";
    TAG_LENGTH = 0x42_00CE, "Tag Length";
    FIXED_FIELD_LENGTH = 0x42_00CF, "Fixed Field Length";
    COUNTER_LENGTH = 0x42_00D0, "Counter Length";
    INITIAL_COUNTER_VALUE = 0x42_00D1, "Initial Counter Value";
    INVOCATION_FIELD_LENGTH = 0x42_00D2, "Invocation Field Length";
    ATTESTATION_CAPABLE_INDICATOR = 0x42_00D3, "Attestation Capable Indicator";
    OFFSET_ITEMS = 0x42_00D4, "Offset Items";
    LOCATED_ITEMS = 0x42_00D5, "Located Items";
    CORRELATION_VALUE = 0x42_00D6, "Correlation Value";
    INIT_INDICATOR = 0x42_00D7, "Init Indicator";
    FINAL_INDICATOR = 0x42_00D8, "Final Indicator";
    RNG_PARAMETERS = 0x42_00D9, "RNG Parameters";
    RNG_ALGORITHM = 0x42_00DA, "RNG Algorithm";
    RANDOM_NUMBER_GENERATOR = 0x42_00DE, "Random Number Generator";
    STREAMING_CAPABILITY = 0x42_00EF, "Streaming Capability";
    ASYNCHRONOUS_CAPABILITY = 0x42_00F0, "Asynchronous Capability";
    ATTESTATION_CAPABILITY = 0x42_00F1, "Attestation Capability";
    CAPABILITY_INFORMATION = 0x42_00F7, "Capability Information";
    KEY_WRAP_TYPE = 0x42_00F8, "Key Wrap Type";
    BATCH_UNDO_CAPABILITY = 0x42_00F9, "Batch Undo Capability";
    BATCH_CONTINUE_CAPABILITY = 0x42_00FA, "Batch Continue Capability";
    DESCRIPTION = 0x42_00FC, "Description";
    COMMENT = 0x42_00FD, "Comment";
    AUTHENTICATED_ENCRYPTION_ADDITIONAL_DATA = 0x42_00FE, "Authenticated Encryption Additional Data";
    AUTHENTICATED_ENCRYPTION_TAG = 0x42_00FF, "Authenticated Encryption Tag";
    SALT_LENGTH = 0x42_0100, "Salt Length";
    MASK_GENERATOR = 0x42_0101, "Mask Generator";
    MASK_GENERATOR_HASHING_ALGORITHM = 0x42_0102, "Mask Generator Hashing Algorithm";
    P_SOURCE = 0x42_0103, "P Source";
    TRAILER_FIELD = 0x42_0104, "Trailer Field";
    CLIENT_CORRELATION_VALUE = 0x42_0105, "Client Correlation Value";
    SERVER_CORRELATION_VALUE = 0x42_0106, "Server Correlation Value";
    SENSITIVE = 0x42_0120, "Sensitive";
    ALWAYS_SENSITIVE = 0x42_0121, "Always Sensitive";
    EXTRACTABLE = 0x42_0122, "Extractable";
    NEVER_EXTRACTABLE = 0x42_0123, "Never Extractable";
}
