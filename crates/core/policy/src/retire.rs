//! Decides who may retire a grant.

use keystead_types::AccountId;

use crate::caller::{NamedPrincipal, PrincipalMatch};
use crate::decide::{blocking_boundary_or_session, decide};
use crate::query::{DecidedBy, Grant, ImplicitDenyReason, Policies, Query, Verdict};

/// Decides whether the caller may retire a grant. The retiring principal, a grantee with
/// `RetireGrant` and the issuing account may do so. A caller who matches only as a member of an
/// account also needs an Allow in an identity policy. Permissions boundaries and session policies
/// apply, as they do to any use of a grant. The key policy is ignored.
pub fn decide_retirement<'a>(
    query: &Query<'_>,
    policies: &Policies<'a>,
    grant: &Grant<'a>,
    retiring: Option<&NamedPrincipal>,
    issuer: AccountId,
) -> Verdict<'a> {
    let home = query.caller.account();
    let own = decide(
        &Query { owner: home.unwrap_or(query.owner), ..*query },
        &Policies { resource: None, ..*policies },
    );
    if let Verdict::ExplicitDeny(statement) = own {
        return Verdict::ExplicitDeny(statement);
    }
    let grantee = grant.operations.contains(&"RetireGrant").then_some(grant.grantee);
    let named = [retiring, grantee].into_iter().flatten();
    let named = named.filter_map(|principal| principal.match_caller(query.caller)).max();
    let through_account = named.is_some() || home == Some(issuer);
    let directly = named > Some(PrincipalMatch::ByAccount);
    let limit = if directly { blocking_boundary_or_session(query, policies) } else { None };
    if let Some(missing) = limit {
        Verdict::ImplicitDeny(missing)
    } else if directly || (through_account && own.is_allow()) {
        Verdict::Allow { by: DecidedBy::Grant(grant.id), also_by: None }
    } else {
        Verdict::ImplicitDeny(if through_account {
            ImplicitDenyReason::Identity
        } else {
            ImplicitDenyReason::ResourcePolicyOrGrant
        })
    }
}
