//! Tests of the query protocol: decoding and rejecting forms, and writing XML.

mod clients;
mod forms;
mod operations;

use keystead_api::query::{
    self, Fault, FaultCode, IAM_NAMESPACE, Params, encode, encode_document, parse,
};
use keystead_api::{Message, Timestamp, iam};

/// Builds a form from name-value pairs.
fn params(pairs: &[(&str, &str)]) -> Params {
    let encoded: Vec<_> = pairs
        .iter()
        .map(|(name, value)| format!("{}={}", encode_document(name), encode_document(value)))
        .collect();
    parse(encoded.join("&").as_bytes()).unwrap()
}

fn decode_pairs<M: Message>(pairs: &[(&str, &str)]) -> Result<M, Fault> {
    query::decode(&params(pairs))
}

/// The text of a `ValidationError`.
#[track_caller]
fn validation_error_text<M: Message>(pairs: &[(&str, &str)]) -> String {
    let fault = decode_pairs::<M>(pairs).unwrap_err();
    assert_eq!(fault.code(), FaultCode::ValidationError, "{fault}");
    fault.message().to_owned()
}

/// The text of a `MalformedInput`.
#[track_caller]
fn malformed_input_text<M: Message>(pairs: &[(&str, &str)]) -> String {
    let fault = decode_pairs::<M>(pairs).unwrap_err();
    assert_eq!(fault.code(), FaultCode::MalformedInput, "{pairs:?}: {fault}");
    fault.message().to_owned()
}

fn tag(key: &str, value: &str) -> iam::Tag {
    iam::Tag { key: Some(key.to_owned()), value: Some(value.to_owned()) }
}

#[test]
fn lists_and_nested_structures_are_decoded() {
    let request: iam::CreateUserRequest = decode_pairs(&[
        ("Action", "CreateUser"),
        ("Version", "2010-05-08"),
        ("UserName", "bob"),
        ("Path", "/a+b/"),
        ("Tags.member.2.Key", "team"),
        ("Tags.member.2.Value", ""),
        ("Tags.member.1.Value", "é ü"),
        ("Tags.member.1.Key", "Größe"),
    ])
    .unwrap();
    assert_eq!(
        request,
        iam::CreateUserRequest {
            path: Some("/a+b/".to_owned()),
            user_name: Some("bob".to_owned()),
            permissions_boundary: None,
            tags: vec![tag("Größe", "é ü"), tag("team", "")],
        }
    );
}

#[test]
fn numbers_booleans_and_enums_are_parsed_from_strings() {
    let request: iam::ListPoliciesRequest =
        decode_pairs(&[("MaxItems", "7"), ("OnlyAttached", "true"), ("Scope", "Local")]).unwrap();
    assert_eq!(request.max_items, Some(7));
    assert_eq!(request.only_attached, Some(true));
    assert_eq!(request.scope, Some(iam::PolicyScopeType::Local.into()));
    for (name, value, path) in [
        ("MaxItems", "seven", "maxItems"),
        ("MaxItems", "", "maxItems"),
        ("MaxItems", "7.0", "maxItems"),
        ("MaxItems", "2147483648", "maxItems"),
        ("OnlyAttached", "True", "onlyAttached"),
        ("OnlyAttached", "1", "onlyAttached"),
        ("OnlyAttached.member.1", "true", "onlyAttached"),
        ("Scope.x", "Local", "scope"),
    ] {
        let text = malformed_input_text::<iam::ListPoliciesRequest>(&[(name, value)]);
        assert_eq!(text, format!("Unexpected type of value at '{path}'."), "{name}={value}");
    }
}

#[test]
fn scalar_parameters_with_nested_members_are_rejected() {
    for [value, part] in [
        [("UserName", "bob"), ("UserName.x", "eve")],
        [("MaxItems", "7"), ("MaxItems.member.1", "8")],
        [("PathPrefix", ""), ("PathPrefix.", "")],
    ] {
        let text = malformed_input_text::<iam::ListAttachedUserPoliciesRequest>(&[value, part]);
        assert!(text.starts_with("Unexpected type of value at '"), "{text}");
    }
}

#[test]
fn list_items_are_ordered_by_numeric_index() {
    let pairs: Vec<_> =
        (1..=50).map(|i| (format!("TagKeys.member.{i}"), format!("k{i}"))).collect();
    let mut pairs: Vec<_> = pairs.iter().map(|(n, v)| (n.as_str(), v.as_str())).collect();
    pairs.push(("UserName", "bob"));
    let request: iam::UntagUserRequest = decode_pairs(&pairs).unwrap();
    let expected: Vec<_> = (1..=50).map(|i| format!("k{i}")).collect();
    assert_eq!(request.tag_keys, expected);
}

#[test]
fn items_are_numbered_from_one_without_gaps() {
    for names in [
        &["TagKeys.member.0"][..],
        &["TagKeys.member.2"],
        &["TagKeys.member.1", "TagKeys.member.3"],
        &["TagKeys.member.1", "TagKeys.member.01"],
        &["TagKeys.member.+1"],
        &["TagKeys.member.-1"],
        &["TagKeys.member."],
        &["TagKeys.member.1", "TagKeys.member.x"],
        &["TagKeys.member.1", "TagKeys.member.18446744073709551617"],
        &["TagKeys.member.99999999999999999999999999999999"],
        &["TagKeys.1"],
        &["TagKeys.1", "TagKeys.member.1"],
        &["TagKeys.member"],
        &["TagKeys.entry.1"],
        &["TagKeys."],
    ] {
        let mut pairs: Vec<_> = names.iter().map(|name| (*name, "a")).collect();
        pairs.push(("UserName", "bob"));
        assert_eq!(
            malformed_input_text::<iam::UntagUserRequest>(&pairs),
            "Lists have the items member.1, member.2 and so on at 'tagKeys'.",
            "{names:?}"
        );
    }
    for names in [&["TagKeys"][..], &["TagKeys", "TagKeys.member.1"]] {
        let mut pairs: Vec<_> = names.iter().map(|name| (*name, "a")).collect();
        pairs.push(("UserName", "bob"));
        let text = malformed_input_text::<iam::UntagUserRequest>(&pairs);
        assert_eq!(text, "Unexpected type of value at 'tagKeys'.", "{names:?}");
    }
}

#[test]
fn list_item_type_errors_report_the_item_path() {
    for pair in [("Tags.member.2", "a"), ("Tags.member.2.Key.member.1", "a")] {
        let pairs = [("UserName", "bob"), ("Tags.member.1.Key", "a"), pair];
        let text = malformed_input_text::<iam::TagUserRequest>(&pairs);
        assert!(text.starts_with("Unexpected type of value at 'tags.2.member"), "{text}");
    }
    let both = [("Tags.member.1", ""), ("Tags.member.1.Key", "a"), ("Tags.member.1.Value", "a")];
    malformed_input_text::<iam::CreatePolicyRequest>(&both);
}

#[test]
fn empty_parameter_value_decodes_as_an_empty_list() {
    let request: iam::CreateUserRequest =
        decode_pairs(&[("UserName", "bob"), ("Tags", "")]).unwrap();
    assert_eq!(request.tags, []);
    let request: iam::TagUserRequest = decode_pairs(&[("UserName", "bob"), ("Tags", "")]).unwrap();
    assert_eq!(request.tags, []);
    let text = validation_error_text::<iam::TagUserRequest>(&[("UserName", "bob")]);
    assert!(text.contains("Value null at 'tags'"), "{text}");
}

#[test]
fn unknown_parameters_are_ignored() {
    let deep = "X".to_owned() + &".member.1".repeat(27);
    let request: iam::GetUserRequest = decode_pairs(&[
        ("UserName", "bob"),
        ("username", "eve"),
        ("userName", "eve"),
        ("Other.member.7", "x"),
        ("..", "x"),
        (".UserName", "eve"),
        (&deep, "x"),
    ])
    .unwrap();
    assert_eq!(request.user_name.as_deref(), Some("bob"));
}

#[test]
fn all_violations_are_reported_together_in_iam_wording() {
    assert_eq!(
        validation_error_text::<iam::CreateUserRequest>(&[]),
        "1 validation error detected: Value null at 'userName' failed to satisfy constraint: \
         Member must not be null"
    );
    assert_eq!(
        validation_error_text::<iam::UpdateAccessKeyRequest>(&[
            ("AccessKeyId", "short"),
            ("Status", "On")
        ]),
        "2 validation errors detected: \
         Value 'On' at 'status' failed to satisfy constraint: \
         Member must satisfy enum value set: [Active, Inactive, Expired]; \
         Value 'short' at 'accessKeyId' failed to satisfy constraint: \
         Member must have length greater than or equal to 16"
    );
    let long = "u".repeat(65);
    let text = validation_error_text::<iam::CreateUserRequest>(&[
        ("UserName", &long),
        ("Path", "no slash"),
        ("Tags.member.1.Key", "a"),
        ("Tags.member.1.Value", "a\u{7}"),
    ]);
    assert!(text.starts_with("3 validation errors detected: "), "{text}");
    assert!(text.contains(&format!("Value '{long}' at 'userName'")), "{text}");
    assert!(text.contains(r"pattern: (\u002F)|(\u002F[\u0021-\u007E]+\u002F)"), "{text}");
    assert!(text.contains("at 'tags.1.member.value'"), "{text}");
    let fifty_one: Vec<_> = (1..=51).map(|i| format!("TagKeys.member.{i}")).collect();
    let mut pairs: Vec<_> = fifty_one.iter().map(|name| (name.as_str(), "k")).collect();
    pairs.push(("UserName", "bob"));
    let text = validation_error_text::<iam::UntagUserRequest>(&pairs);
    assert!(text.ends_with("Member must have length less than or equal to 50"), "{text}");
}

#[test]
fn replies_have_the_documented_shape() {
    let user = iam::User {
        path: Some("/".to_owned()),
        user_name: Some("bob".to_owned()),
        user_id: Some("AIDAAAAAAAAAAAAAAAAA".to_owned()),
        arn: Some("arn:aws:iam::111122223333:user/bob".to_owned()),
        create_date: Some(Timestamp { seconds: 1_795_525_200, nanos: 999_000_000 }),
        tags: vec![tag("a", "<1> & \"2\""), tag("b", "")],
        ..Default::default()
    };
    let reply = iam::CreateUserResponse { user: Some(user) };
    assert_eq!(
        encode("CreateUser", IAM_NAMESPACE, "id-1", &reply),
        [
            r#"<CreateUserResponse xmlns="https://iam.amazonaws.com/doc/2010-05-08/">"#,
            "<CreateUserResult><User><Path>/</Path><UserName>bob</UserName>",
            "<UserId>AIDAAAAAAAAAAAAAAAAA</UserId>",
            "<Arn>arn:aws:iam::111122223333:user/bob</Arn>",
            "<CreateDate>2026-11-24T13:00:00Z</CreateDate>",
            "<Tags><member><Key>a</Key><Value>&lt;1&gt; &amp; &quot;2&quot;</Value></member>",
            "<member><Key>b</Key><Value></Value></member></Tags></User></CreateUserResult>",
            "<ResponseMetadata><RequestId>id-1</RequestId></ResponseMetadata>",
            "</CreateUserResponse>",
        ]
        .concat()
    );
}

#[test]
fn replies_without_members_have_no_result() {
    assert_eq!(
        encode("DeleteUser", "urn:x", "id-1", &iam::DeleteUserResponse {}),
        "<DeleteUserResponse xmlns=\"urn:x\"><ResponseMetadata><RequestId>id-1</RequestId>\
         </ResponseMetadata></DeleteUserResponse>"
    );
}

#[test]
fn xml_encodes_empty_paginated_lists_scalars_and_enums() {
    let page = iam::ListPoliciesResponse { is_truncated: Some(false), ..Default::default() };
    let xml = encode("ListPolicies", "urn:x", "id-1", &page);
    let expected = "<Policies></Policies><IsTruncated>false</IsTruncated></ListPoliciesResult>";
    assert!(xml.contains(expected), "{xml}");
    let policy =
        iam::Policy { attachment_count: Some(0), is_attachable: Some(true), ..Default::default() };
    let reply = iam::GetPolicyResponse { policy: Some(policy) };
    let xml = encode("GetPolicy", "urn:x", "id-1", &reply);
    let expected =
        "<Policy><AttachmentCount>0</AttachmentCount><IsAttachable>true</IsAttachable></Policy>";
    assert!(xml.contains(expected), "{xml}");
    let key = iam::AccessKeyMetadata {
        status: Some(iam::StatusType::Inactive.into()),
        ..Default::default()
    };
    let reply =
        iam::ListAccessKeysResponse { access_key_metadata: vec![key], ..Default::default() };
    let xml = encode("ListAccessKeys", "urn:x", "id-1", &reply);
    assert!(xml.contains("<member><Status>Inactive</Status></member>"), "{xml}");
}

#[test]
fn secrets_are_encoded_in_responses_but_redacted_in_debug() {
    let key = iam::AccessKey { secret_access_key: Some("hush".to_owned()), ..Default::default() };
    let reply = iam::CreateAccessKeyResponse { access_key: Some(key) };
    assert!(encode("CreateAccessKey", "urn:x", "id-1", &reply).contains(">hush</"));
    assert!(!format!("{reply:?}").contains("hush"), "{reply:?}");
}
