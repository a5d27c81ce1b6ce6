//! The file that `cluster issue-node-cert` prints, and that `cluster join --admission` reads.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use keystead_admin_api::client::IntoMessage;
use keystead_admin_api::proto;
use keystead_crypto::seal::WrappedRootKey;
use keystead_lifecycle::cluster;
use keystead_raft::peer::ClusterIdentity;
use keystead_raft::peer::join::Admission;
use keystead_terminal::output;
use keystead_types::{Incarnation, NodeId};
use serde_json::{Value, json};

use crate::arguments::NodeArguments;

pub async fn issue_node_cert(node: &NodeArguments) -> Result<()> {
    let request = proto::IssueNodeCertificateRequest::default();
    let made = node.connect().await?.api().issue_node_certificate(request).await.into_message()?;
    let roots = made.roots.iter().map(|root| {
        json!({
            "SealId": root.seal_id,
            "Parameters": STANDARD.encode(&root.parameters),
            "CheckValue": STANDARD.encode(&root.check_value),
            "Blob": STANDARD.encode(&root.blob),
        })
    });
    let admission = json!({
        "NodeId": made.node_id,
        "ClusterId": made.cluster_id,
        "Incarnation": Incarnation(made.incarnation).to_string(),
        "Region": made.region,
        "Certificate": STANDARD.encode(&made.certificate),
        "Authority": STANDARD.encode(&made.authority),
        "Key": STANDARD.encode(&made.key),
        "Roots": roots.collect::<Vec<_>>(),
    });
    output::print_object(true, &admission)
}

pub fn parse_admission(text: &str) -> Result<cluster::IssuedAdmission> {
    let value: Value = serde_json::from_str(text)?;
    let text = |value: &Value, name: &str| {
        value[name].as_str().map(str::to_owned).with_context(|| format!("{name} is missing"))
    };
    let bytes =
        |value: &Value, name: &str| Ok::<_, anyhow::Error>(STANDARD.decode(text(value, name)?)?);
    let roots = value["Roots"].as_array().context("Roots is missing")?;
    let roots = roots.iter().map(|root| {
        Ok(WrappedRootKey {
            seal_id: text(root, "SealId")?,
            parameters: bytes(root, "Parameters")?,
            check_value: bytes(root, "CheckValue")?,
            ciphertext: bytes(root, "Blob")?,
        })
    });
    let number =
        |name: &str| Ok::<_, anyhow::Error>(u64::from_str_radix(&text(&value, name)?, 16)?);
    let cluster_identity = ClusterIdentity {
        cluster: text(&value, "ClusterId")?.parse()?,
        incarnation: Incarnation(number("Incarnation")?),
    };
    Ok(cluster::IssuedAdmission {
        node: NodeId(number("NodeId")?),
        private_key: bytes(&value, "Key")?.into(),
        admission: Admission {
            cluster_identity,
            region: text(&value, "Region")?.parse()?,
            certificate: bytes(&value, "Certificate")?,
            ca_certificate: bytes(&value, "Authority")?,
            wrapped_root_keys: roots.collect::<Result<_>>()?,
            encrypted_root_key: Vec::new(),
        },
    })
}
