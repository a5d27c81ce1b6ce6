//! The calls that dual control holds back, and what the holders of shares read about each.
//!
//! A description has every input that changes what its call does, because an approval is found by it.
//! Text from the operator stands in quotes, so that it cannot pass for ours.

use keystead_admin_api::proto;
use keystead_admin_api::proto::add_seal_request::Kind;
use keystead_crypto::digest::sha256;
use keystead_crypto::seal::SealKind;
use keystead_crypto::seal::shares::{ShareError, ShareScheme};
use keystead_lifecycle::seals::{SealChangeError, check_holders};
use keystead_region::region::RegionServer;
use keystead_state_machine::proto::Reason;
use keystead_state_machine::{View, is_in_shares};
use keystead_types::{AccountId, KeyArn, NodeId, UnixMillis, lower_hex};
use prost::Message;
use tonic::Status;

use crate::errors::{failed_precondition, seal_change_failed};

const OPENS_BACKUPS: &str = "With a backup or a disk, that is enough to read all keys.";
const KNOWN_PASSPHRASE: &str = "The requesting operator chooses the passphrase.";

pub(crate) enum Guarded<'a> {
    DualControl { on: bool },
    AddSeal(&'a proto::AddSealRequest),
    RemoveSeals(&'a [String]),
    RotateRoot(&'a proto::PrepareRootRequest),
    ResetKeyPolicy(KeyArn),
    RootAccessKey { account: AccountId, replaced: Option<&'a str> },
    JoinToken { valid_ms: u64, expires: UnixMillis, sealed_node: Option<NodeId> },
    NodeCertificate,
    OperatorRenewal,
    Backup,
    CreateAccount(&'a str),
    ServiceKey(&'a str),
    RegionPeer(&'a proto::AddRegionPeerRequest),
    Apply(&'a proto::ApplyDeclaredRequest, &'a proto::PlanDeclaredResponse),
}

impl Guarded<'_> {
    /// Fails if the call cannot be made under dual control.
    pub fn describe(&self, region: &RegionServer, view: &View) -> Result<Vec<String>, Status> {
        let line = |text: String| vec![text];
        Ok(match self {
            Self::DualControl { on: true } => describe_start(region, view)?,
            Self::DualControl { on: false } => {
                line("Turn dual control off. Each operator can then do everything alone.".into())
            }
            Self::AddSeal(request) => describe_new_seal(region, view, request)?,
            Self::RemoveSeals(seals) => {
                if !seals
                    .iter()
                    .all(|id| view.wrapped_root_keys().iter().any(|it| it.seal_id == *id))
                {
                    return Err(failed_precondition(Reason::SealNotFound));
                }
                line(format!("Remove the seals {seals:?}."))
            }
            Self::RotateRoot(request) => describe_rotation(region, view, request)?,
            Self::ResetKeyPolicy(key) => line(format!(
                "Reset the key policy of {key}. Its account then decides who may use it."
            )),
            Self::RootAccessKey { account, replaced } => {
                let new =
                    format!("Give the requesting operator a root access key of account {account}.");
                let deletion = replaced.map(|id| format!("Delete the root's access key {id}."));
                [new].into_iter().chain(deletion).collect()
            }
            Self::JoinToken { valid_ms, sealed_node, .. } => {
                let purpose = match sealed_node {
                    Some(node) => format!("unseals the member with the id {node}"),
                    None => "admits a new member".to_owned(),
                };
                let seconds = valid_ms.div_ceil(1000);
                vec![
                    format!("Create a token that {purpose}, valid for {seconds} seconds."),
                    "The machine that presents the token receives the root key. A new member adds its own seals.".into(),
                ]
            }
            Self::NodeCertificate => vec![
                "Give the requesting operator the certificate of a new member.".into(),
                "A member can change all data, and receives each later root key.".into(),
            ],
            Self::OperatorRenewal => {
                let excluded = view.operators().excluded().iter().map(|one| &one.name);
                vec![
                    "Renew the certificate of each operator who uses it, until its CA ends.".into(),
                    format!("Only these operators are excluded: {:?}.", Vec::from_iter(excluded)),
                ]
            }
            Self::Backup => vec![
                "Give the requesting operator a backup.".into(),
                "With a passphrase or a seal file, a backup reveals all keys.".into(),
            ],
            Self::CreateAccount(account) => line(format!(
                "Create account {account:?}, and give the requesting operator its root access key."
            )),
            Self::ServiceKey(service) => line(format!(
                "Give the requesting operator an access key of the service {service:?}."
            )),
            Self::RegionPeer(request) => describe_peer(request),
            Self::Apply(request, plan) => describe_plan(request, plan),
        })
    }

    /// The shares of a seal cannot approve its removal: holders must show that a remaining seal works.
    pub fn removes_seal(&self, id: &String) -> bool {
        matches!(self, Self::RemoveSeals(seals) if seals.contains(id))
    }

    /// Returns when the token expires that the call creates, or 0.
    pub fn token_expiry(&self) -> u64 {
        if let Self::JoinToken { expires, .. } = self { expires.0 } else { 0 }
    }
}

fn describe_start(region: &RegionServer, view: &View) -> Result<Vec<String>, Status> {
    let roots = view.wrapped_root_keys();
    let in_shares = Vec::from_iter(roots.iter().filter(|root| is_in_shares(root)));
    if in_shares.len() > 1 {
        let ids = Vec::from_iter(in_shares.iter().map(|root| root.seal_id.as_str())).join(", ");
        return Err(failed_precondition(format!(
            "the shares of each of these seals could approve requests: {ids}. Remove all but one, \
             above all those whose shares one person has seen"
        )));
    }
    let seals = Vec::from_iter(roots.iter().map(|root| root.seal_id.as_str())).join(", ");
    let mut lines = vec![
        "Turn dual control on, and replace the CA of the members' certificates.".into(),
        "Approve only if nobody has seen more than one of the shares.".into(),
        format!("Each of these seals opens the root key: {seals}."),
        format!("These members have the root key: {}.", member_names(region)),
    ];
    lines.extend(view.region_peers().map(|peer| {
        format!(
            "Region {} stays connected. Its link is down until it gets the new card.",
            peer.region
        )
    }));
    Ok(lines)
}

fn describe_new_seal(
    region: &RegionServer,
    view: &View,
    request: &proto::AddSealRequest,
) -> Result<Vec<String>, Status> {
    let node = region.node().id();
    Ok(
        match request
            .kind
            .as_ref()
            .ok_or_else(|| failed_precondition("name the type of the seal"))?
        {
            Kind::File(path) if !std::path::Path::new(path).is_file() => {
                return Err(failed_precondition(format!("this node has no file {path:?}")));
            }
            Kind::File(path) => vec![
                format!("Add the file {path:?} on the member with the id {node} as a seal."),
                format!("Check who knows its contents. {OPENS_BACKUPS}"),
            ],
            Kind::Passphrase(_) => {
                vec![
                    "Add a passphrase as a seal.".into(),
                    format!("{KNOWN_PASSPHRASE} {OPENS_BACKUPS}"),
                ]
            }
            Kind::Pkcs11(_) => {
                vec![format!("Add the HSM of the member with the id {node} as a seal.")]
            }
            Kind::Kms(_) => {
                vec![format!("Add the KMS key of the member with the id {node} as a seal.")]
            }
            Kind::Shares(shares) => {
                vec![
                    "Add a seal in shares.".into(),
                    describe_shares(view, *shares, &request.holders)?,
                ]
            }
        },
    )
}

fn describe_rotation(
    region: &RegionServer,
    view: &View,
    request: &proto::PrepareRootRequest,
) -> Result<Vec<String>, Status> {
    check_manual_seals_are_replaced(view, request).map_err(seal_change_failed)?;
    let current = view.wrapped_root_keys().iter().find(|root| is_in_shares(root));
    let current = current.and_then(|root| ShareScheme::parse(root).ok()).map(|scheme| {
        proto::Division { needed: scheme.threshold.into(), count: scheme.count.into() }
    });
    let mut lines = vec![
        "Rotate the root key. The present shares and passphrases are replaced.".to_owned(),
        format!("These members receive the new root key: {}.", member_names(region)),
        describe_shares(view, request.shares.or(current).unwrap_or_default(), &request.holders)?,
    ];
    if request.passphrase.is_some() {
        lines.push(format!("A passphrase opens it too. {KNOWN_PASSPHRASE} {OPENS_BACKUPS}"));
    }
    Ok(lines)
}

/// The rotation checks this too, but only after it has used the approval up.
fn check_manual_seals_are_replaced(
    view: &View,
    request: &proto::PrepareRootRequest,
) -> Result<(), SealChangeError> {
    let of_kind = |kind| {
        let ids = view.wrapped_root_keys().iter().map(|root| root.seal_id.clone());
        ids.filter(move |id| SealKind::from_seal_id(id) == Some(kind))
    };
    let passphrase = of_kind(SealKind::Passphrase).next().filter(|_| request.passphrase.is_none());
    let passphrase = passphrase.map(|id| (id, "use --passphrase to set a new passphrase"));
    let shares = of_kind(SealKind::Shares).nth(1).filter(|_| request.shares.is_none());
    let shares = shares.map(|id| (id, "use --shares M/N to replace all shares by one new set"));
    let kept = passphrase.or(shares);
    kept.map_or(Ok(()), |(id, remedy)| Err(SealChangeError::NeedsManualSeal { id, remedy }))
}

fn describe_shares(
    view: &View,
    shares: proto::Division,
    holders: &[String],
) -> Result<String, Status> {
    if holders.is_empty() {
        return Err(failed_precondition(
            "under dual control, no operator may see all new shares; name their holders with --holders",
        ));
    }
    let proto::Division { needed, count } = shares;
    if !(2..=count).contains(&needed) {
        return Err(failed_precondition(ShareError::InvalidThreshold));
    }
    if let Some(holder) = holders.iter().find(|name| view.operators().is_excluded(name)) {
        return Err(seal_change_failed(SealChangeError::HolderExcluded(holder.clone())));
    }
    check_holders(holders, count as usize).map_err(seal_change_failed)?;
    Ok(format!(
        "{needed} of {count} new shares are needed. These operators get one each: {holders:?}."
    ))
}

fn describe_peer(request: &proto::AddRegionPeerRequest) -> Vec<String> {
    let card = request.peer.clone().unwrap_or_default();
    vec![
        format!("Connect the Region {:?} at {:?}.", card.region, request.endpoints),
        format!("Its cluster has the id {}.", lower_hex(&card.cluster_id)),
        format!("Its card has the digest {}.", digest_of(&card)),
        "A connected Region can create replicas here, and receives the keys that are replicated to it."
            .into(),
    ]
}

fn describe_plan(
    request: &proto::ApplyDeclaredRequest,
    plan: &proto::PlanDeclaredResponse,
) -> Vec<String> {
    let declared = request.state.as_ref().map(digest_of).unwrap_or_default();
    let mut lines = vec![format!("Apply the declarations with the digest {declared}:")];
    for step in &plan.steps {
        let proto::PlannedStep { account, entity, operation, what, before, after, kind: _ } = step;
        lines.push(format!("{operation} in account {account}: {entity:?} {what:?}"));
        if operation == "CreateAccount" {
            lines.push("  The requesting operator gets its root access key.".into());
        }
        lines.extend(before.iter().map(|text| format!("  before: {text}")));
        lines.extend(after.iter().map(|text| format!("  after: {text}")));
    }
    lines
}

fn member_names(region: &RegionServer) -> String {
    let mut members = region.node().status().members;
    members.sort_by_key(|known| known.id);
    let names = members.iter().map(|known| format!("{:?} ({})", known.member.name, known.id));
    Vec::from_iter(names).join(", ")
}

fn digest_of(message: &impl Message) -> String {
    lower_hex(&sha256(&message.encode_to_vec()))
}
