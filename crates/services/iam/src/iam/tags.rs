//! Tags of users, roles, managed policies and OIDC providers.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use keystead_api::iam::{self, Tag};
use keystead_api::query::{Fault, messages};
use keystead_crypto::digest::sha256;
use keystead_state_machine::proto;

use super::call::{Call, ResourceExt};
use super::listing::{Listing, paged};
use super::{Change, Operation, Query, operation};

operation!(TagUser: TagUserRequest => TagUserResponse, |this, call| {
    call.user_resource(this.user_name()).with_request_tags(&this.tags)
});

operation!(UntagUser: UntagUserRequest => UntagUserResponse, |this, call| {
    call.user_resource(this.user_name()).with_removed_tag_keys(&this.tag_keys)
});

operation!(ListUserTags: ListUserTagsRequest => ListUserTagsResponse, |this, call| {
    call.user_resource(this.user_name())
});

operation!(TagRole: TagRoleRequest => TagRoleResponse, |this, call| {
    call.role_resource(this.role_name()).with_request_tags(&this.tags)
});

operation!(UntagRole: UntagRoleRequest => UntagRoleResponse, |this, call| {
    call.role_resource(this.role_name()).with_removed_tag_keys(&this.tag_keys)
});

operation!(ListRoleTags: ListRoleTagsRequest => ListRoleTagsResponse, |this, call| {
    call.role_resource(this.role_name())
});

operation!(TagPolicy: TagPolicyRequest => TagPolicyResponse, |this, call| {
    call.policy_resource(this.policy_arn())?.with_request_tags(&this.tags)
});

operation!(UntagPolicy: UntagPolicyRequest => UntagPolicyResponse, |this, call| {
    call.policy_resource(this.policy_arn())?.with_removed_tag_keys(&this.tag_keys)
});

operation!(ListPolicyTags: ListPolicyTagsRequest => ListPolicyTagsResponse, |this, call| {
    call.policy_resource(this.policy_arn())?
});

operation!(
    TagOpenIDConnectProvider:
    TagOpenIdConnectProviderRequest => TagOpenIdConnectProviderResponse,
    |this, call| {
        call.oidc_provider_resource(this.open_id_connect_provider_arn())?.with_request_tags(&this.tags)
    }
);

operation!(
    UntagOpenIDConnectProvider:
    UntagOpenIdConnectProviderRequest => UntagOpenIdConnectProviderResponse,
    |this, call| {
        call.oidc_provider_resource(this.open_id_connect_provider_arn())?.with_removed_tag_keys(&this.tag_keys)
    }
);

operation!(
    ListOpenIDConnectProviderTags:
    ListOpenIdConnectProviderTagsRequest => ListOpenIdConnectProviderTagsResponse,
    |this, call| call.oidc_provider_resource(this.open_id_connect_provider_arn())?
);

/// Implements the tag operations for one kind of entity.
macro_rules! impl_tag_operations {
    ($name:ident, $reference:ident, $find:ident, $case:expr; $tag:ident $untag:ident $list:ident) => {
        impl Change for iam::$tag {
            fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
                let entity = Some(call.$reference(self.$name())?);
                Ok(proto::TagEntity { entity, tags: validated_tag_map(&self.tags, $case)? }.into())
            }
        }

        impl Change for iam::$untag {
            fn command(&self, call: Call<'_>) -> Result<keystead_auth::author::StateChange, Fault> {
                let entity = Some(call.$reference(self.$name())?);
                Ok(proto::UntagEntity { entity, tag_keys: self.tag_keys.clone() }.into())
            }
        }

        impl Query for iam::$list {
            fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
                let entity = call.$find(self.$name())?;
                let (marker, max_items) = (self.marker.as_deref(), self.max_items);
                let listing = Listing::new(call, Self::OPERATION, entity.id, marker, max_items);
                let page =
                    listing.sorted_page(entity.tags.iter(), |(key, _)| sort_key(key), to_tag)?;
                Ok(paged!(page, tags))
            }
        }
    };
}

impl_tag_operations!(user_name, user_ref, user, CaseSensitivity::Insensitive; TagUserRequest UntagUserRequest ListUserTagsRequest);

impl_tag_operations!(role_name, role_ref, role, CaseSensitivity::Insensitive; TagRoleRequest UntagRoleRequest ListRoleTagsRequest);

impl_tag_operations!(
    policy_arn, policy_ref, policy, CaseSensitivity::Sensitive;
    TagPolicyRequest UntagPolicyRequest ListPolicyTagsRequest
);

impl_tag_operations!(
    open_id_connect_provider_arn, oidc_provider_ref, oidc_provider, CaseSensitivity::Sensitive;
    TagOpenIdConnectProviderRequest
    UntagOpenIdConnectProviderRequest
    ListOpenIdConnectProviderTagsRequest
);

/// Returns the string by which a tag is sorted, and which the pagination marker stores. A marker
/// holds 320 characters but a tag key up to 512 bytes, so a digest replaces the end of a long key.
fn sort_key(key: &str) -> String {
    const MAX_PREFIX_LEN: usize = 64;
    if key.len() <= MAX_PREFIX_LEN {
        return key.to_owned();
    }
    let digest = keystead_types::lower_hex(&sha256(key.as_bytes()));
    format!("{}{digest}", &key[..key.floor_char_boundary(MAX_PREFIX_LEN)])
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CaseSensitivity {
    /// For the tag keys of users and roles.
    Insensitive,
    /// For the tag keys of policies and OIDC providers.
    Sensitive,
}

/// Converts a request's tags to a map. Rejects reserved and duplicate keys.
pub(super) fn validated_tag_map(
    tags: &[Tag],
    case: CaseSensitivity,
) -> Result<BTreeMap<String, String>, Fault> {
    let reserved =
        |text: &str| text.get(..4).is_some_and(|prefix| prefix.eq_ignore_ascii_case("aws:"));
    if tags.iter().map(Tag::key).any(reserved) {
        return Err(messages::reserved_tag());
    }
    if tags.iter().map(Tag::value).any(reserved) {
        return Err(messages::reserved_tag_value());
    }
    let names: BTreeSet<_> = tags.iter().map(|tag| normalise_tag_key(tag.key(), case)).collect();
    if names.len() < tags.len() {
        return Err(messages::duplicate_tags());
    }
    Ok(tags.iter().map(|tag| (tag.key().to_owned(), tag.value().to_owned())).collect())
}

fn normalise_tag_key(name: &str, case: CaseSensitivity) -> Cow<'_, str> {
    if case == CaseSensitivity::Sensitive { name.into() } else { name.to_ascii_lowercase().into() }
}

pub(super) fn to_list(tags: &BTreeMap<String, String>) -> Vec<Tag> {
    tags.iter().map(to_tag).collect()
}

fn to_tag((key, value): (&String, &String)) -> Tag {
    Tag { key: Some(key.clone()), value: Some(value.clone()) }
}
