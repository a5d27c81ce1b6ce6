//! Builds role sessions. AssumeRole and AssumeRoleWithWebIdentity share these steps.

use std::collections::BTreeMap;

use keystead_api::query::{Fault, messages};
use keystead_api::sts;
use keystead_policy::{Action, Document, Kind, action, condition};
use keystead_region::region::RegionServer;
use keystead_state_machine::{Role, View};
use keystead_types::{AccountId, PolicyId, Principal, SessionName, UnixMillis};

use crate::caller::Caller;
use crate::condition_values::ConditionValues;
use crate::sessions::{
    MAX_PACKED_POLICY_BYTES, Session, SessionHolder, SessionKind, SessionOrigin, SessionTag,
    SourceAccessKey,
};

pub const DEFAULT_DURATION_SECONDS: i32 = 3600;

/// The maximum length of an inline session policy.
const MAX_POLICY_CHARS: usize = 2048;

const MAX_MANAGED_POLICIES: usize = 10;

/// The additional action that must be allowed if the session gets tags.
pub const TAG_SESSION_ACTION: Action = action!("sts:TagSession");

/// The additional action that must be allowed if the session gets a source identity.
pub const SET_SOURCE_IDENTITY_ACTION: Action = action!("sts:SetSourceIdentity");

/// The parameters of a request for a role that policies can test. An empty text counts as absent.
#[derive(Clone, Copy)]
pub struct TestedParameters<'a> {
    pub session_name: &'a str,
    pub external_id: &'a str,
    pub source_identity: &'a str,
    pub tags: &'a [sts::Tag],
    pub transitive_tag_keys: &'a [String],
}

impl<'a> TestedParameters<'a> {
    pub fn condition_values(self) -> ConditionValues<'a> {
        let Self { session_name, external_id, source_identity, tags, transitive_tag_keys } = self;
        let mut condition_values = ConditionValues::default();
        condition_values.add(condition!("sts:RoleSessionName"), session_name);
        condition_values.add(condition!("sts:ExternalId"), external_id);
        condition_values.add(condition!("sts:SourceIdentity"), source_identity);
        for key in transitive_tag_keys {
            condition_values.add(condition!("sts:TransitiveTagKeys"), key);
        }
        condition_values.set_tags(tags.iter().map(|tag| (tag.key(), tag.value())));
        condition_values
    }
}

pub fn holder_and_principal(role: &Role, name: &str) -> Result<(SessionHolder, Principal), Fault> {
    let session: SessionName = name.parse().map_err(|_| messages::internal())?;
    let principal = Principal::Session {
        account: role.account,
        role: role.arn().path_and_name().into(),
        id: role.id.to_string().into(),
        session: session.as_str().into(),
    };
    Ok((SessionHolder::Role { id: role.id, session }, principal))
}

/// Returns the requested session duration. Rejects a duration above the role's maximum.
pub fn session_seconds(requested: Option<i32>, role: &Role) -> Result<u32, Fault> {
    let asked = requested.unwrap_or(DEFAULT_DURATION_SECONDS);
    let seconds = u32::try_from(asked).unwrap_or_default();
    if seconds > role.max_session_seconds {
        return Err(messages::session_too_long());
    }
    Ok(seconds)
}

/// Validates and returns the inline session policy; empty if there is none.
pub fn inline_policy(policy: Option<&str>) -> Result<String, Fault> {
    let Some(text) = policy else { return Ok(String::new()) };
    let characters = text.chars().count();
    if characters > MAX_POLICY_CHARS {
        return Err(messages::packed_policy_too_large(
            (characters * 100).div_ceil(MAX_POLICY_CHARS),
        ));
    }
    match Document::parse(Kind::Identity, text) {
        Ok(_) => Ok(text.to_owned()),
        Err(error) => Err(messages::malformed_policy(error)),
    }
}

/// Returns the unique ids of the managed session policies. The session stores ids, so deleting a
/// policy ends the session even if a new policy later takes the same name.
pub fn managed_policies(
    view: &View,
    policy_arns: &[sts::PolicyDescriptorType],
    account: AccountId,
) -> Result<Vec<PolicyId>, Fault> {
    let find = |named: &sts::PolicyDescriptorType| {
        let policy = view.managed_policy_by_arn(&named.arn().parse().ok()?)?;
        [account, AccountId::AWS].contains(&policy.account).then_some(policy.id)
    };
    let absent =
        |named: &sts::PolicyDescriptorType| messages::session_policy_not_found(named.arn());
    if policy_arns.len() > MAX_MANAGED_POLICIES {
        return Err(messages::quota_exceeded("PolicyArns", MAX_MANAGED_POLICIES));
    }
    let named = policy_arns.iter();
    named.map(|named| find(named).ok_or_else(|| absent(named))).collect()
}

/// Returns the requested session tags, plus the transitive tags of the caller's session.
pub fn session_tags(
    requested: &[sts::Tag],
    transitive_keys: &[String],
    from: Option<&Session>,
) -> Result<BTreeMap<String, SessionTag>, Fault> {
    let mut tags: BTreeMap<String, SessionTag> = BTreeMap::new();
    let has = |tags: &BTreeMap<String, SessionTag>, key: &str| {
        tags.keys().any(|other| other.to_lowercase() == key.to_lowercase())
    };
    for tag in requested {
        if tag.key().get(..4).is_some_and(|prefix| prefix.eq_ignore_ascii_case("aws:")) {
            return Err(messages::reserved_session_tag());
        }
        if has(&tags, tag.key()) {
            return Err(messages::duplicate_session_tags());
        }
        let value = tag.value().to_owned();
        tags.insert(tag.key().to_owned(), SessionTag { value, transitive: false });
    }
    for key in transitive_keys {
        tags.get_mut(key).ok_or_else(messages::transitive_tag_absent)?.transitive = true;
    }
    let inherited = from.into_iter().flat_map(|session| &session.tags);
    for (key, tag) in inherited.filter(|(_, tag)| tag.transitive) {
        if has(&tags, key) {
            return Err(messages::transitive_tag_conflict());
        }
        tags.insert(key.clone(), tag.clone());
    }
    Ok(tags)
}

/// Returns `PackedPolicySize` in percent, rounded up. `None` if there are no policies and no tags.
pub fn packed_policy_percent(session: &Session) -> Result<Option<i32>, Fault> {
    if session.inline_policy.is_empty()
        && session.managed_policies.is_empty()
        && session.tags.is_empty()
    {
        return Ok(None);
    }
    let bytes = session.packed_policy_len().unwrap_or(usize::MAX);
    let percent = bytes.saturating_mul(100).div_ceil(MAX_PACKED_POLICY_BYTES);
    if bytes > MAX_PACKED_POLICY_BYTES {
        return Err(messages::packed_policy_too_large(percent));
    }
    Ok(i32::try_from(percent).ok())
}

/// The inputs that every kind of new session needs.
pub struct SessionBuilder<'a> {
    pub region: &'a RegionServer,
    pub view: &'a View,
    /// The later of the node's clock and the replicated clock.
    pub now: UnixMillis,
    /// Set if the session must not outlive the credentials that obtain it.
    pub latest_end: Option<UnixMillis>,
    pub account: AccountId,
    pub source_access_key: Option<SourceAccessKey>,
    pub origin: SessionOrigin,
}

impl<'a> SessionBuilder<'a> {
    /// Builds a session without policies or tags. `valid_after` is the time at which the holder's
    /// sessions were last revoked.
    pub fn build(
        self,
        holder: SessionHolder,
        valid_after: UnixMillis,
        seconds: u64,
    ) -> Result<Session, Fault> {
        let requested_end = self.now.plus(seconds * 1000);
        Ok(Session {
            id: crate::sessions::new_session_id(self.region, self.account).map_err(Fault::from)?,
            account: self.account,
            holder,
            source_access_key: self.source_access_key,
            origin: self.origin,
            issued_at: self.now,
            // The replicated clock may be behind `valid_after`. The new session is not revoked.
            replicated_issue_time: self.view.session_clock().max(valid_after),
            expires_at: requested_end.min(self.latest_end.unwrap_or(requested_end)),
            chained: false,
            source_identity: String::new(),
            oidc_provider: None,
            subject: String::new(),
            person_name: String::new(),
            claims: None,
            inline_policy: String::new(),
            managed_policies: Vec::new(),
            tags: BTreeMap::new(),
            via_service: None,
            kind: SessionKind::Plain,
        })
    }
}

/// Returns the caller's long-term access key. For a session, returns the key that it derives from.
pub fn source_access_key(caller: &Caller, view: &View) -> Option<SourceAccessKey> {
    let Caller { access_key_id, session, .. } = caller;
    if let Some(session) = session {
        return session.source_access_key.clone();
    }
    let key = view.access_key(access_key_id.as_ref()?)?;
    Some(SourceAccessKey { id: key.id.clone(), version: key.version })
}
