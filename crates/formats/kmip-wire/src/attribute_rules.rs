//! The attributes that Keystead keeps, and who may set them. See section 3 of the specification.

use crate::tags;
use crate::ttlv::Type;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Setter {
    Server,
    /// The client, when it creates or registers the object.
    Creator,
    Client,
    /// The client, while the object is Pre-Active.
    ClientUntilActivation,
    /// The client, while the object is Pre-Active or Active, and the date has not come.
    ClientUntilDate,
}

#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// The name of this tag is the name of the attribute.
    pub tag: u32,
    pub kind: Type,
    pub setter: Setter,
    pub has_many_instances: bool,
    /// The minor number of the first version that has the attribute.
    pub since: i32,
}

const fn one(tag: u32, kind: Type, setter: Setter) -> Rule {
    Rule { tag, kind, setter, has_many_instances: false, since: 0 }
}

const fn many(tag: u32, kind: Type) -> Rule {
    Rule { has_many_instances: true, ..one(tag, kind, Setter::Client) }
}

const fn since(minor: i32, rule: Rule) -> Rule {
    Rule { since: minor, ..rule }
}

const RULES: &[Rule] = {
    use Setter::{Client, ClientUntilActivation, ClientUntilDate, Creator, Server};
    use Type::{Boolean, DateTime, Enumeration, Integer, Structure, Text};
    &[
        many(tags::NAME, Structure),
        one(tags::UNIQUE_IDENTIFIER, Text, Server),
        one(tags::OBJECT_TYPE, Enumeration, Server),
        one(tags::CRYPTOGRAPHIC_ALGORITHM, Enumeration, Creator),
        one(tags::CRYPTOGRAPHIC_LENGTH, Integer, Creator),
        many(tags::CRYPTOGRAPHIC_PARAMETERS, Structure),
        one(tags::CRYPTOGRAPHIC_DOMAIN_PARAMETERS, Structure, Creator),
        one(tags::CERTIFICATE_TYPE, Enumeration, Creator),
        one(tags::DIGEST, Structure, Server),
        // It is kept, but IAM's policies decide.
        one(tags::OPERATION_POLICY_NAME, Text, Client),
        one(tags::CRYPTOGRAPHIC_USAGE_MASK, Integer, Creator),
        one(tags::STATE, Enumeration, Server),
        one(tags::INITIAL_DATE, DateTime, Server),
        one(tags::ACTIVATION_DATE, DateTime, ClientUntilActivation),
        one(tags::PROCESS_START_DATE, DateTime, ClientUntilDate),
        one(tags::PROTECT_STOP_DATE, DateTime, ClientUntilDate),
        one(tags::DEACTIVATION_DATE, DateTime, ClientUntilDate),
        one(tags::DESTROY_DATE, DateTime, Server),
        one(tags::COMPROMISE_OCCURRENCE_DATE, DateTime, Server),
        one(tags::COMPROMISE_DATE, DateTime, Server),
        one(tags::REVOCATION_REASON, Structure, Server),
        many(tags::OBJECT_GROUP, Text),
        many(tags::LINK, Structure),
        many(tags::APPLICATION_SPECIFIC_INFORMATION, Structure),
        one(tags::CONTACT_INFORMATION, Text, Client),
        one(tags::LAST_CHANGE_DATE, DateTime, Server),
        since(2, many(tags::ALTERNATIVE_NAME, Structure)),
        since(2, one(tags::ORIGINAL_CREATION_DATE, DateTime, Creator)),
        since(3, one(tags::RANDOM_NUMBER_GENERATOR, Structure, Creator)),
        since(4, one(tags::DESCRIPTION, Text, Client)),
        since(4, one(tags::COMMENT, Text, Client)),
        since(4, one(tags::SENSITIVE, Boolean, Creator)),
        since(4, one(tags::ALWAYS_SENSITIVE, Boolean, Server)),
        since(4, one(tags::EXTRACTABLE, Boolean, Creator)),
        since(4, one(tags::NEVER_EXTRACTABLE, Boolean, Server)),
    ]
};

pub fn rule_named(name: &str) -> Option<&'static Rule> {
    RULES.iter().find(|rule| tags::name(rule.tag) == Some(name))
}

pub fn rule_of(tag: u32) -> Option<&'static Rule> {
    RULES.iter().find(|rule| rule.tag == tag)
}

/// Returns whether Keystead keeps an attribute with this name.
pub fn keeps_attribute(name: &str) -> bool {
    is_custom(name) || rule_named(name).is_some()
}

pub fn is_custom(name: &str) -> bool {
    name.starts_with("x-") || name.starts_with("y-")
}
