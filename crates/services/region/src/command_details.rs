//! Describes the commands of operators and nodes for the audit trail.

use keystead_audit::Parameters;
use keystead_crypto::digest::sha256;
use keystead_state_machine::proto::SealedRootRecord;
use keystead_state_machine::proto::change_renewal::Change;
use keystead_state_machine::proto::command::Operation;
use keystead_types::{Incarnation, KeyId, NodeId, UnixMillis, lower_hex};

/// Returns what a command does, as far as the parameters of its call do not say that.
pub(crate) fn details(operation: &Operation) -> Option<Parameters> {
    let details = Parameters::new();
    let seal_ids =
        |roots: &[SealedRootRecord]| Vec::from_iter(roots.iter().map(|root| root.seal_id.clone()));
    Some(match operation {
        Operation::RaiseVersion(op) => details.count("version", op.version.into()),
        Operation::ConfirmTime(op) => {
            details.text_if_any("through", &UnixMillis(op.through_ms).to_string())
        }
        Operation::ResetTime(op) => details.text_if_any("time", &UnixMillis(op.to_ms).to_string()),
        Operation::RotateDomainKey(op) => {
            details.count("epoch", op.domain_key.as_ref()?.epoch.into())
        }
        Operation::SalvageKey(op) => {
            let key = op.key.as_ref()?;
            let id = KeyId::new(key.id.as_slice().try_into().ok()?, key.multi_region);
            details.text_if_any("keyId", &id.to_string())
        }
        Operation::ChooseHistory(op) => {
            let replaced = op.replaced.iter().map(|one| Incarnation(one.incarnation).to_string());
            let abandoned = op
                .abandoned
                .iter()
                .map(|one| format!("{:016x}:{}-{}", one.id, one.first_change, one.last_change));
            details
                .text_list("replacedIncarnations", &Vec::from_iter(replaced))
                .text_list("abandonedTenures", &Vec::from_iter(abandoned))
        }
        Operation::SetStrictArchive(op) => details
            .text_if_any("nodeId", &NodeId(op.node_id).to_string())
            .enum_name("strict", if op.strict { "on" } else { "off" }),
        Operation::ChangeRenewal(op) => match op.change.as_ref()? {
            Change::AddNodeIssuer(new) => {
                details.text_if_any("ca", &new.root).text_list("names", &new.names)
            }
            Change::DropNodeIssuers(dropped) => details.text_list("hosts", &dropped.hosts),
            Change::ShortenRenewalsToMs(end) => {
                details.text_if_any("expires", &UnixMillis(*end).to_string())
            }
            Change::RenewOperator(new) => details
                .text_if_any("fingerprint", &lower_hex(&sha256(&new.certificate)))
                .text_if_any("expires", &UnixMillis(new.operator.as_ref()?.expires_ms).to_string()),
            _ => return None,
        },
        Operation::CancelApproval(op) => details.text_if_any("request", &lower_hex(&op.id)),
        Operation::AcknowledgeGap(op) => details.text_list("gaps", &op.descriptions),
        Operation::AdvanceAuthority(op) => details.count("step", op.step),
        Operation::FollowRegionPeer(op) => {
            details.text_if_any("peer", &op.region).text_list("endpoints", &op.endpoints)
        }
        Operation::UseJoinToken(op) => {
            details.text_if_any("nodeId", &NodeId(op.token.as_ref()?.node_id).to_string())
        }
        Operation::ChangeSeals(op) => details
            .text_list("addedSeals", &seal_ids(&op.add))
            .text_list("removedSeals", &op.remove),
        Operation::RotateRoot(op) => details.text_list("seals", &seal_ids(&op.sealed_roots)),
        Operation::CreateAccount(op) => details
            .text_if_any("account", &format!("{:012}", op.account))
            .text_if_any("accessKeyId", &op.access_key_id),
        Operation::CreateAccessKey(op) => details.text_if_any("accessKeyId", &op.access_key_id),
        Operation::DeleteAccessKey(op) => {
            details.text_if_any("deletedAccessKeyId", &op.access_key_id)
        }
        Operation::DeleteAlias(op) => details.text_if_any("deletedAlias", &op.name),
        Operation::SetConnection(op) => details
            .text_if_any("customKeyStoreId", &op.id)
            .enum_name(
                "connectionState",
                op.connection().as_str_name().trim_start_matches("CONNECTION_"),
            )
            .text_if_any("connectionErrorCode", &op.error_code),
        _ => return None,
    })
}
