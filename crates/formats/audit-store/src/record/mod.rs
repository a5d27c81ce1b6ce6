//! Reads the fields of a record by which it can be found.

pub(crate) mod credentials;
pub(crate) mod latest;
pub(crate) mod parts;
mod people;

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::LazyLock;

use keystead_types::{Person, RequestId, UnixMillis};
use memchr::memmem::{Finder, FinderRev};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::change_id::ChangeId;

/// What a search can ask about a record. The numbers are part of the format of indexes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Field {
    /// `recipientAccountId`.
    Account = 1,
    Region = 2,
    EventId = 3,
    RequestId = 4,
    EventName = 5,
    EventSource = 6,
    ReadOnly = 7,
    /// `Success`, or `Error` and the error code.
    Result = 8,
    AccessKeyId = 9,
    /// The name of a user or a session, as CloudTrail's `Username`.
    Username = 10,
    /// The ARN or name of the caller, of its role, or of the service that acted for it.
    Principal = 11,
    /// The ARN, id or name of a resource.
    Resource = 12,
    ResourceType = 13,
    /// A service that the FIPS module does not approve.
    FipsUnapproved = 14,
    /// The access key or certificate from which the caller's session came, or the caller's certificate.
    SourceAccessKey = 15,
    SourceAddress = 16,
    /// The `Person::id` of the person behind the call.
    Person = 17,
    /// The verified name of that person, in lower case.
    PersonName = 18,
    /// Like `Principal`, but without the names that a caller can choose, such as that of a session.
    AssignedName = 19,
}

/// A value that a field must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Term(pub Field, pub String);

impl Term {
    /// Returns whether `Record::visit_later_terms` may give this term.
    pub(crate) fn may_be_later(&self) -> bool {
        self.0 == Field::SourceAddress || (self.0 == Field::Resource && names_identity(&self.1))
    }
}

fn names_identity(name: &str) -> bool {
    ["arn:aws:iam:", "arn:aws:sts:", "AKIA", "ASIA"].iter().any(|start| name.starts_with(start))
}

/// Where the records of IAM and STS name users, roles, sessions and access keys.
const IDENTITY_POINTERS: [&str; 8] = [
    "/requestParameters/roleArn",
    "/requestParameters/accessKeyId",
    "/responseElements/role/arn",
    "/responseElements/user/arn",
    "/responseElements/accessKey/accessKeyId",
    "/responseElements/credentials/accessKeyId",
    "/responseElements/assumedRoleUser/arn",
    "/responseElements/federatedUser/arn",
];

type Text<'a> = Cow<'a, str>;

/// The searchable part of a record. A text that the record lacks is empty.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Record<'a> {
    #[serde(skip)]
    line: &'a [u8],
    #[serde(borrow)]
    pub user_identity: Identity<'a>,
    #[serde(borrow)]
    pub event_time: Text<'a>,
    #[serde(borrow)]
    pub event_source: Text<'a>,
    #[serde(borrow)]
    pub event_name: Text<'a>,
    #[serde(borrow)]
    aws_region: Text<'a>,
    #[serde(borrow, rename = "sourceIPAddress")]
    pub source_ip_address: Text<'a>,
    #[serde(borrow)]
    pub error_code: Text<'a>,
    #[serde(borrow)]
    request_parameters: Option<NamedResources<'a>>,
    #[serde(borrow)]
    additional_event_data: AdditionalData<'a>,
    #[serde(borrow, rename = "requestID")]
    pub request_id: Text<'a>,
    #[serde(borrow, rename = "eventID")]
    pub event_id: Text<'a>,
    pub read_only: Option<bool>,
    #[serde(borrow)]
    resources: Vec<Resource<'a>>,
    #[serde(borrow)]
    pub recipient_account_id: Text<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Identity<'a> {
    #[serde(borrow)]
    r#type: Text<'a>,
    #[serde(borrow)]
    principal_id: Text<'a>,
    #[serde(borrow)]
    arn: Text<'a>,
    #[serde(borrow)]
    pub account_id: Text<'a>,
    #[serde(borrow)]
    pub access_key_id: Text<'a>,
    #[serde(borrow)]
    user_name: Text<'a>,
    #[serde(borrow)]
    session_context: SessionContext<'a>,
    #[serde(borrow)]
    pub invoked_by: Text<'a>,
    #[serde(borrow)]
    identity_provider: Text<'a>,
    keystead_person: Option<Person>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SessionContext<'a> {
    #[serde(borrow)]
    session_issuer: Issuer<'a>,
    web_id_federation_data: Option<Federation>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Federation {
    attributes: BTreeMap<String, String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Issuer<'a> {
    #[serde(borrow)]
    principal_id: Text<'a>,
    #[serde(borrow)]
    arn: Text<'a>,
    #[serde(borrow)]
    user_name: Text<'a>,
}

/// The request parameters that name a resource.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct NamedResources<'a> {
    #[serde(borrow)]
    key_id: Text<'a>,
    #[serde(borrow)]
    alias_name: Text<'a>,
    #[serde(borrow)]
    user_name: Text<'a>,
    #[serde(borrow)]
    group_name: Text<'a>,
    #[serde(borrow)]
    role_name: Text<'a>,
    #[serde(borrow)]
    policy_arn: Text<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AdditionalData<'a> {
    #[serde(borrow)]
    keystead_change: Text<'a>,
    #[serde(borrow)]
    keystead_source_access_key: Text<'a>,
    #[serde(borrow)]
    keystead_certificate: Text<'a>,
    #[serde(borrow)]
    keystead_certificate_key: Text<'a>,
    #[serde(borrow)]
    keystead_certificate_uri: Text<'a>,
    #[serde(borrow)]
    keystead_source_certificate: Text<'a>,
    #[serde(borrow)]
    keystead_node: Text<'a>,
    keystead_fips_unapproved: Vec<String>,
    #[serde(borrow)]
    key_material_id: Text<'a>,
    #[serde(borrow)]
    source_key_material_id: Text<'a>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Resource<'a> {
    #[serde(borrow)]
    r#type: Text<'a>,
    #[serde(borrow, rename = "ARN")]
    arn: Text<'a>,
}

impl<'a> Record<'a> {
    /// Returns `None` for a line that is no record, such as one that a full disk cut short.
    pub fn parse(line: &'a [u8]) -> Option<Self> {
        serde_json::from_str(std::str::from_utf8(line).ok()?)
            .ok()
            .filter(|one: &Self| !one.event_id.is_empty())
            .map(|one| Self { line, ..one })
    }

    /// Returns CloudTrail's `Username`.
    pub fn username(&self) -> &str {
        let identity = &self.user_identity;
        match &*identity.r#type {
            "Root" => "root",
            "AssumedRole" | "FederatedUser" => last_segment(&identity.arn),
            _ => &identity.user_name,
        }
    }

    /// Returns the most exact name of the caller that the record has.
    pub fn principal(&self) -> &str {
        let Identity { arn, principal_id, invoked_by, account_id, r#type, .. } =
            &self.user_identity;
        let names = [arn, principal_id, invoked_by, account_id, r#type];
        names.into_iter().find(|name| !name.is_empty()).map_or("", |name| name)
    }

    /// Returns the role or user whose session the caller is, as far as the record names it.
    pub fn session_of(&self) -> &str {
        let Identity { r#type, principal_id, session_context, .. } = &self.user_identity;
        match &**r#type {
            "AWSAccount" => principal_id.split_once(':').map_or("", |(role, _)| role),
            _ => &session_context.session_issuer.arn,
        }
    }

    /// Returns the unique id of the caller's role, or else the id of the caller's long-term access key.
    pub fn used_identity(&self) -> Option<&str> {
        let Identity { r#type, principal_id, access_key_id, .. } = &self.user_identity;
        match &**r#type {
            "AssumedRole" => principal_id.split_once(':').map(|(role, _)| role),
            // A caller who was not authenticated has only claimed the access key.
            "Unknown" => None,
            _ if access_key_id.is_empty() || access_key_id.starts_with("ASIA") => None,
            _ => Some(access_key_id),
        }
    }

    /// Returns the id of the key material that the call used, or for ReEncrypt decrypted with.
    pub fn key_material_id(&self) -> &str {
        let AdditionalData { key_material_id, source_key_material_id, .. } =
            &self.additional_event_data;
        if key_material_id.is_empty() { source_key_material_id } else { key_material_id }
    }

    pub fn source_access_key(&self) -> &str {
        &self.additional_event_data.keystead_source_access_key
    }

    /// Returns the name of the member that took the request.
    pub fn node(&self) -> &str {
        &self.additional_event_data.keystead_node
    }

    /// Returns the type and name of each resource, as CloudTrail's `Resources`.
    pub fn resources(&self) -> impl Iterator<Item = (&str, &str)> {
        let listed = self.resources.iter().map(|resource| (&*resource.r#type, &*resource.arn));
        let named = self.request_parameters.iter().flat_map(|named| {
            [
                ("AWS::IAM::User", &*named.user_name),
                ("AWS::IAM::Group", &named.group_name),
                ("AWS::IAM::Role", &named.role_name),
                ("AWS::IAM::Policy", &named.policy_arn),
            ]
        });
        listed.chain(named).filter(|(_, name)| !name.is_empty())
    }

    /// Returns the `keyId` that the caller sent.
    pub fn requested_key(&self) -> &str {
        self.request_parameters.as_ref().map_or("", |named| &named.key_id)
    }

    /// Whether this is the copy of a record for the owner of a key that another account used.
    pub fn is_copy_for_owner(&self) -> bool {
        let caller = &self.user_identity.account_id;
        !caller.is_empty()
            && !self.recipient_account_id.is_empty()
            && *caller != self.recipient_account_id
    }

    /// Returns the services of the request that the FIPS module does not approve.
    pub fn fips_unapproved(&self) -> &[String] {
        &self.additional_event_data.keystead_fips_unapproved
    }

    /// Calls `visit` with each value of each field.
    pub(crate) fn visit_terms(&self, mut visit: impl FnMut(Field, &str)) {
        let mut add = |field, value: &str| {
            if !value.is_empty() {
                visit(field, value);
            }
        };
        add(Field::Account, &self.recipient_account_id);
        add(Field::Region, &self.aws_region);
        add(Field::EventId, &self.event_id);
        add(Field::RequestId, &self.request_id);
        add(Field::EventName, &self.event_name);
        add(Field::EventSource, &self.event_source);
        add(Field::ReadOnly, if self.read_only == Some(true) { "true" } else { "false" });
        add(Field::Result, if self.error_code.is_empty() { "Success" } else { "Error" });
        add(Field::Result, &self.error_code);
        self.fips_unapproved().iter().for_each(|service| add(Field::FipsUnapproved, service));
        let identity = &self.user_identity;
        let issuer = &identity.session_context.session_issuer;
        add(Field::AccessKeyId, &identity.access_key_id);
        add(Field::SourceAccessKey, self.source_access_key());
        add(Field::Username, self.username());
        let names = [self.principal(), self.username(), &issuer.arn, &issuer.user_name];
        for name in names.into_iter().chain([&*identity.invoked_by, &identity.account_id]) {
            add(Field::Principal, name);
        }
        for (kind, name) in self.resources() {
            add(Field::ResourceType, kind);
            add(Field::Resource, name);
            // After the account, an ARN has `key/ID`, `alias/NAME` or `role/PATH/NAME`.
            let local = name.splitn(6, ':').nth(5).unwrap_or_default();
            add(
                Field::Resource,
                if local.starts_with("alias/") { local } else { last_segment(local) },
            );
        }
        if let Some(named) = &self.request_parameters {
            add(Field::Resource, &named.key_id);
            add(Field::Resource, &named.alias_name);
        }
    }

    /// Calls `visit` with the values that the indexes of release 0.3.0 lack.
    pub(crate) fn visit_later_terms(&self, mut visit: impl FnMut(Field, &str)) {
        visit(Field::SourceAddress, &self.source_ip_address);
        if matches!(&*self.event_source, "iam.amazonaws.com" | "sts.amazonaws.com") {
            let whole: Value = serde_json::from_slice(self.line).unwrap_or_default();
            let names = IDENTITY_POINTERS.iter().filter_map(|place| whole.pointer(place)?.as_str());
            names.filter(|name| names_identity(name)).for_each(|name| visit(Field::Resource, name));
        }
    }

    /// Returns whether the record has at least one term of each condition.
    pub fn matches(&self, conditions: &[Vec<Term>]) -> bool {
        conditions.iter().all(|terms| {
            let mut found = false;
            let mut compare = |field, value: &str| {
                found |= terms.iter().any(|term| term.0 == field && term.1 == value);
            };
            self.visit_terms(&mut compare);
            if terms.iter().any(Term::may_be_later) {
                self.visit_later_terms(&mut compare);
            }
            if terms.iter().any(Term::is_of_credentials) {
                self.visit_credential_terms(&mut compare);
            }
            if terms.iter().any(Term::is_of_person) {
                self.visit_person_terms(&mut compare);
            }
            if terms.iter().any(|term| term.0 == Field::AssignedName) {
                self.visit_assigned_names(compare);
            }
            found
        })
    }
}

pub(crate) fn last_segment(name: &str) -> &str {
    &name[memchr::memrchr(b'/', name.as_bytes()).map_or(0, |at| at + 1)..]
}

/// Returns `eventTime` in seconds, usually without parsing the line. No object that a client can
/// fill comes before this field.
pub(crate) fn time_of(line: &[u8]) -> Option<u64> {
    static FIELD: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(r#""eventTime":""#));
    thread_local! {
        /// Neighbouring records mostly have the same time.
        static LAST: RefCell<(String, Option<u64>)> = RefCell::default();
    }
    let parse = |text: &str| text.parse().ok().map(UnixMillis::seconds);
    let Some(at) = FIELD.find(line) else { return parse(&Record::parse(line)?.event_time) };
    let rest = &line[at + FIELD.needle().len()..];
    LAST.with_borrow_mut(|last| {
        if rest.strip_prefix(last.0.as_bytes()).and_then(<[u8]>::first) != Some(&b'"') {
            let text = string_at(rest, 0)?;
            *last = (text.to_owned(), parse(text));
        }
        last.1
    })
}

/// Returns `eventID`, usually without parsing the line. No object that a client can fill comes
/// after this field.
pub(crate) fn event_id_of(line: &[u8]) -> Option<RequestId> {
    static FIELD: LazyLock<FinderRev<'_>> = LazyLock::new(|| FinderRev::new(r#""eventID":""#));
    match FIELD.rfind(line) {
        Some(at) => string_at(line, at + FIELD.needle().len())?.parse().ok(),
        None => Record::parse(line)?.event_id.parse().ok(),
    }
}

/// Tells by the version of the event id: releases before 0.3.0 wrote UUIDs of version 4. A line without
/// an id is not known to be of this release either.
pub fn is_of_earlier_release(line: &[u8]) -> bool {
    event_id_of(line).is_none_or(|id| id.bytes()[6] >> 4 != 7)
}

/// Returns whether two lines are copies of one record. A recovery gives waiting changes other ids.
pub(crate) fn is_same_record(one: &[u8], other: &[u8]) -> bool {
    let essence = |line| {
        let mut record: Value = serde_json::from_slice(line).ok()?;
        record.pointer_mut("/additionalEventData/keysteadChange").map(Value::take);
        Some(record)
    };
    one == other || essence(one) == essence(other)
}

/// Returns the id of a replicated change without parsing the line. No object that a client can fill
/// comes after `additionalEventData`.
pub(crate) fn change_of(line: &[u8]) -> Option<ChangeId> {
    static FIELDS: LazyLock<[Finder<'_>; 2]> =
        LazyLock::new(|| [r#""additionalEventData":{"#, r#""keysteadChange":""#].map(Finder::new));
    let [object, field] = &*FIELDS;
    let rest = &line[object.find_iter(line).last()?..];
    string_at(rest, field.find(rest)? + field.needle().len())?.parse().ok()
}

pub(crate) fn string_at(line: &[u8], start: usize) -> Option<&str> {
    let rest = &line[start..];
    std::str::from_utf8(&rest[..memchr::memchr(b'"', rest)?]).ok()
}

/// Returns the latest replicated change among `last` and the records in `lines`.
pub fn last_change(mut last: Option<ChangeId>, lines: &[u8]) -> Option<ChangeId> {
    let field = Finder::new("keysteadChange");
    for line in split_lines(lines).filter(|line| field.find(line).is_some()) {
        let record = Record::parse(line).unwrap_or_default();
        if let Ok(change) = record.additional_event_data.keystead_change.parse::<ChangeId>()
            && change.is_after(last)
        {
            last = Some(change);
        }
    }
    last
}

/// Splits text into lines without their line feeds. The last line need not have one.
pub fn split_lines(mut text: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let end = memchr::memchr(b'\n', text).or((!text.is_empty()).then_some(text.len()))?;
        let line = &text[..end];
        text = text.get(end + 1..).unwrap_or_default();
        Some(line)
    })
}
