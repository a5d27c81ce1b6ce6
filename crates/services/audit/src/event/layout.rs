//! The names and the order of the fields in a record.

use std::net::IpAddr;

use keystead_api::json_text::push_plain;
use keystead_types::Person;

use super::{AdditionalData, Event, EventType, Resource, ResourceArn, SourceAddress, TlsDetails};
use crate::AsText;
use crate::identity::{
    SessionAttributes, SessionContext, SessionIssuer, UserIdentity, WebIdFederationData,
};
use crate::json::{Json, enclose, json_object, push_display};

json_object!(Event {
    "eventVersion": event_version,
    "userIdentity": user_identity,
    "eventTime": event_time,
    "eventSource": event_source,
    "eventName": event_name,
    "awsRegion": aws_region if aws_region.is_some(),
    "sourceIPAddress": source_ip_address,
    "userAgent": user_agent if user_agent.is_some(),
    "errorCode": error_code if error_code.is_some(),
    "errorMessage": error_message if error_message.is_some(),
    "requestParameters": request_parameters if request_parameters.is_some(),
    "responseElements": response_elements if response_elements.is_some(),
    "additionalEventData": additional_event_data if additional_event_data.is_some(),
    "requestID": request_id if request_id.is_some(),
    "eventID": event_id,
    "readOnly": read_only if read_only.is_some(),
    "resources": resources if resources.is_some(),
    "eventType": event_type,
    "serviceEventDetails": service_event_details if service_event_details.is_some(),
    "managementEvent": management_event,
    "recipientAccountId": recipient_account_id if recipient_account_id.is_some(),
    "sharedEventID": shared_event_id if shared_event_id.is_some(),
    "eventCategory": event_category,
    "tlsDetails": tls_details if tls_details.is_some(),
} without is_authorised, commit, fips_watch);

json_object!(AdditionalData {
    "keysteadIndex": keystead_index if keystead_index.is_some(),
    "keysteadChange": keystead_change if keystead_change.is_some(),
    "keysteadNode": keystead_node if keystead_node.is_some(),
    "keysteadSourceAccessKey": keystead_source_access_key if keystead_source_access_key.is_some(),
    "keysteadProtocol": keystead_protocol if keystead_protocol.is_some(),
    "keysteadStoredKeyUse": keystead_stored_key_use if keystead_stored_key_use.is_some(),
    "keysteadTangClient": keystead_tang_client if keystead_tang_client.is_some(),
    "keysteadGrants": keystead_grants if !keystead_grants.is_empty(),
    "keysteadRetry": keystead_retry if *keystead_retry,
    "keysteadStarted": keystead_started if *keystead_started,
    "keysteadSeal": keystead_seal if keystead_seal.is_some(),
    "keysteadDecision": keystead_decision if keystead_decision.is_some(),
    "keysteadCertificateUri": keystead_certificate_uri if keystead_certificate_uri.is_some(),
    "keysteadCertificate": keystead_certificate if keystead_certificate.is_some(),
    "keysteadCertificateKey": keystead_certificate_key if keystead_certificate_key.is_some(),
    "keysteadSourceCertificate": keystead_source_certificate if keystead_source_certificate.is_some(),
    "keysteadMadeCredential": keystead_made_credential if keystead_made_credential.is_some(),
    "keysteadWarning": keystead_warning if keystead_warning.is_some(),
    "keysteadFipsModule": keystead_fips_module if keystead_fips_module.is_some(),
    "keysteadFipsApproved": keystead_fips_approved if keystead_fips_approved.is_some(),
    "keysteadFipsUnapproved": keystead_fips_unapproved if !keystead_fips_unapproved.is_empty(),
    "customKeyStoreId": custom_key_store_id if custom_key_store_id.is_some(),
    "xksKeyId": xks_key_id if xks_key_id.is_some(),
    "keyMaterialId": key_material_id if key_material_id.is_some(),
    "sourceKeyMaterialId": source_key_material_id if source_key_material_id.is_some(),
    "destinationKeyMaterialId": destination_key_material_id if destination_key_material_id.is_some(),
    "grantId": grant_id if grant_id.is_some(),
    "recipient": recipient if !recipient.is_empty(),
});

json_object!(Resource {
    "accountId": account_id,
    "type": r#type,
    "ARN": arn,
});

json_object!(TlsDetails {
    "tlsVersion": tls_version,
    "cipherSuite": cipher_suite,
    "clientProvidedHostHeader": client_provided_host_header if client_provided_host_header.is_some(),
});

json_object!(UserIdentity {
    "type": r#type if r#type.is_some(),
    "principalId": principal_id if principal_id.is_some(),
    "arn": arn if arn.is_some(),
    "accountId": account_id if account_id.is_some(),
    "accessKeyId": access_key_id if access_key_id.is_some(),
    "userName": user_name if user_name.is_some(),
    "sessionContext": session_context if session_context.is_some(),
    "invokedBy": invoked_by if invoked_by.is_some(),
    "identityProvider": identity_provider if identity_provider.is_some(),
    "processId": process_id if process_id.is_some(),
    "keysteadPerson": keystead_person if keystead_person.is_some(),
});

json_object!(Person {
    "issuer": issuer,
    "subject": subject,
    "name": name if !name.is_empty(),
});

json_object!(SessionContext {
    "sessionIssuer": session_issuer if session_issuer.is_some(),
    "webIdFederationData": web_id_federation_data if web_id_federation_data.is_some(),
    "attributes": attributes,
    "sourceIdentity": source_identity if source_identity.is_some(),
} without person);

json_object!(SessionIssuer {
    "type": r#type,
    "principalId": principal_id,
    "arn": arn,
    "accountId": account_id,
    "userName": user_name,
});

json_object!(WebIdFederationData {
    "federatedProvider": federated_provider,
    "attributes": attributes,
});

json_object!(SessionAttributes {
    "creationDate": creation_date,
    "mfaAuthenticated": mfa_authenticated,
});

impl Json for EventType {
    fn push_to(&self, json: &mut Vec<u8>) {
        let name = match self {
            Self::AwsApiCall => "AwsApiCall",
            Self::AwsServiceEvent => "AwsServiceEvent",
            Self::KeysteadAdminCall => "KeysteadAdminCall",
        };
        push_plain(json, name.as_bytes());
    }
}

impl Json for AsText<SourceAddress> {
    fn push_to(&self, json: &mut Vec<u8>) {
        let SourceAddress::Ip(IpAddr::V4(address)) = self.0 else {
            return push_display(json, &self.0);
        };
        let start = json.len();
        for octet in address.octets() {
            json.push(b'.');
            octet.push_to(json);
        }
        enclose(json, start, [b'"'; 2]);
    }
}

impl Json for ResourceArn {
    fn push_to(&self, json: &mut Vec<u8>) {
        match self {
            Self::Key(arn) => push_plain(json, arn.0.text().as_bytes()),
            Self::Other(arn) => arn.push_to(json),
        }
    }
}
