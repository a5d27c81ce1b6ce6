//! Converts between `Grant` and `GrantRecord`, the form of a grant on disk and in commands.

use std::sync::Arc;

use keystead_policy::NamedPrincipal;
use keystead_types::{AccountId, GrantId, GrantOperation, KeyId, UnixMillis};
use prost::Message;

use crate::model::{Grant, GrantConstraints, GrantPrincipal, Pairs};
use crate::proto;
use crate::records::enum_from_code;

pub(crate) fn encode_grant(grant: &Grant) -> Vec<u8> {
    proto::GrantRecord {
        id: grant.id.bytes().to_vec(),
        key_id: grant.key.bytes().to_vec(),
        key_multi_region: grant.key.is_multi_region(),
        issuing_account: grant.issuing_account.number(),
        name: grant.name.to_string(),
        grantee: Some(principal_record(&grant.grantee)),
        retiring: grant.retiring_principal.as_deref().map(principal_record),
        operations: grant.operations.iter().map(|operation| operation.code().into()).collect(),
        constraints: Some(constraints_record(&grant.constraints)),
        created_ms: grant.created.0,
    }
    .encode_to_vec()
}

impl Grant {
    /// Parses a grant from the record in a command. Returns `None` if the record is malformed.
    pub fn from_record(record: proto::GrantRecord) -> Option<Self> {
        read_grant(record)
    }
}

/// Parses a grant record. Does not check that its principals exist.
pub(crate) fn read_grant(record: proto::GrantRecord) -> Option<Grant> {
    let operations: Option<Vec<_>> =
        record.operations.iter().map(|&op| enum_from_code(op, GrantOperation::from_code)).collect();
    let mut operations = operations?;
    operations.sort_unstable();
    operations.dedup();
    let retiring = match record.retiring {
        Some(record) => Some(read_principal(record)?),
        None => None,
    };
    Some(Grant {
        id: GrantId::new(record.id.try_into().ok()?),
        key: KeyId::new(record.key_id.try_into().ok()?, record.key_multi_region),
        issuing_account: AccountId::from_number(record.issuing_account)?,
        name: record.name.into(),
        grantee: read_principal(record.grantee?)?,
        retiring_principal: retiring,
        operations: operations.into(),
        constraints: read_constraints(record.constraints.unwrap_or_default()),
        created: UnixMillis(record.created_ms),
    })
}

fn principal_record(principal: &GrantPrincipal) -> proto::GrantPrincipalRecord {
    let unique_id = match &principal.resolved {
        NamedPrincipal::UniqueId(id) => id.clone(),
        _ => String::new(),
    };
    proto::GrantPrincipalRecord { name: principal.name.to_string(), unique_id }
}

fn read_principal(record: proto::GrantPrincipalRecord) -> Option<Arc<GrantPrincipal>> {
    let named = if !record.unique_id.is_empty() {
        NamedPrincipal::UniqueId(record.unique_id)
    } else if record.name.contains(':') {
        NamedPrincipal::parse_aws(&record.name).ok()?
    } else if record.name.is_empty() {
        return None;
    } else {
        NamedPrincipal::Service(record.name.clone())
    };
    Some(Arc::new(GrantPrincipal { name: record.name.into(), resolved: named }))
}

fn constraints_record(constraints: &GrantConstraints) -> proto::GrantConstraintsRecord {
    let context = |pairs: &Pairs| proto::EncryptionContextRecord { pairs: pairs.to_map() };
    proto::GrantConstraintsRecord {
        equals: constraints.context_equals.as_ref().map(context),
        subset: constraints.context_subset.as_ref().map(context),
        source_arn: constraints.source_arn.as_deref().unwrap_or_default().to_owned(),
    }
}

fn read_constraints(record: proto::GrantConstraintsRecord) -> GrantConstraints {
    GrantConstraints {
        context_equals: record.equals.map(|context| Pairs::from(&context.pairs)),
        context_subset: record.subset.map(|context| Pairs::from(&context.pairs)),
        source_arn: Some(record.source_arn.into_boxed_str()).filter(|arn| !arn.is_empty()),
    }
}
