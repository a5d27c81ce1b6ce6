//! The options that turn renewal on, and that let the kit's CAs overlap with their successors.
//!
//! ```text
//! --successor add ─► everybody trusts both CAs ─► --successor use ─► --remove previous-cas
//! ```

use std::mem;

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};

use super::authority::Authority;

/// These write no new kit, or begin without one.
const WITHOUT_NEW_KIT: [&str; 4] = ["region", "drill", "operator", "reader"];

#[derive(Args)]
pub struct RenewalArguments {
    /// Let the nodes renew their certificates, as those of a new cluster do.
    #[arg(long, conflicts_with_all = WITHOUT_NEW_KIT, help_heading = "An existing cluster")]
    pub auto_renew: bool,
    /// With --auto-renew and a CA of release 0.5.0: give the nodes that CA's key, which can sign for any name.
    #[arg(long, requires = "auto_renew", conflicts_with_all = WITHOUT_NEW_KIT, help_heading = "An existing cluster")]
    pub hand_over_ca: bool,
    /// Take a step in replacing the kit's CAs without an outage.
    #[arg(long, value_enum, value_name = "STEP", conflicts_with_all = WITHOUT_NEW_KIT, conflicts_with_all = ["replace", "certificates"], help_heading = "An existing cluster")]
    pub successor: Option<SuccessorStep>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SuccessorStep {
    /// Generate the next CAs. All present certificates stay valid.
    Add,
    /// Issue the nodes' certificates from the next CA, once all clients trust it.
    Use,
}

/// The CAs that are trusted beside those that sign.
#[derive(Default, Serialize, Deserialize)]
pub struct Succession {
    next_node_ca: Option<Authority>,
    /// In PEM.
    previous_node_cas: String,
    previous_operator_cas: String,
}

impl Succession {
    pub fn is_empty(&self) -> bool {
        self.next_node_ca.is_none()
            && self.previous_node_cas.is_empty()
            && self.previous_operator_cas.is_empty()
    }

    /// `node_ca` is `None` if the user brings the nodes' certificates.
    pub fn take_step(
        &mut self,
        step: SuccessorStep,
        node_ca: Option<&mut Authority>,
        operator_ca: &mut Authority,
    ) -> Result<()> {
        if step == SuccessorStep::Add {
            // Clients may trust a waiting successor already, so it stays.
            if node_ca.is_some() && self.next_node_ca.is_none() {
                self.next_node_ca = Some(Authority::generate_for_nodes()?);
            }
            let previous = mem::replace(operator_ca, Authority::generate("operator")?);
            self.previous_operator_cas.push_str(previous.certificate());
            return Ok(());
        }
        let node_ca =
            node_ca.context("the nodes have your own certificates; use --certificates")?;
        let next = self
            .next_node_ca
            .take()
            .context("this kit has no new CA; name the kit that --successor add has written")?;
        self.previous_node_cas.push_str(mem::replace(node_ca, next).certificate());
        Ok(())
    }

    pub fn node_cas_with(&self, signing: &str) -> String {
        let next = self.next_node_ca.as_ref().map_or("", Authority::certificate);
        [signing, next, self.previous_node_cas.as_str()].concat()
    }

    pub fn operator_cas_with(&self, signing: &str) -> String {
        [signing, self.previous_operator_cas.as_str()].concat()
    }

    pub fn forget_node_cas(&mut self) {
        self.next_node_ca = None;
        self.previous_node_cas.clear();
    }

    pub fn forget_operator_cas(&mut self) {
        self.previous_operator_cas.clear();
    }

    pub fn forget_previous_cas(&mut self) {
        self.previous_node_cas.clear();
        self.previous_operator_cas.clear();
    }
}

impl RenewalArguments {
    /// An unlimited CA reaches the nodes only by the user's explicit choice.
    pub fn check_handover(&self, node_ca: Option<&Authority>, renews_already: bool) -> Result<()> {
        let is_needed = node_ca.is_some_and(|ca| !ca.allows_intermediate());
        ensure!(is_needed || !self.hand_over_ca, "this kit renews without --hand-over-ca");
        ensure!(
            !is_needed || !self.auto_renew || self.hand_over_ca || renews_already,
            "the kit's CA is from release 0.5.0, and cannot be limited to the machines' names. Add \
             --hand-over-ca to give the nodes its key, or first replace it with --successor; see \
             docs/operate/certificates.md#turn-renewal-on"
        );
        Ok(())
    }

    /// Returns what the user must do besides installing the folders.
    pub fn further_steps(&self) -> Vec<String> {
        let renewal = self.auto_renew.then_some(
            "After the installation, restart one node at a time, and run `keystead operator \
             renewal on`.",
        );
        let succession = self.successor.map(|step| match step {
            SuccessorStep::Add => {
                "The new profile works once the nodes have their folders and have restarted. Give \
                 its ca.pem to all clients and profiles. If the kit issues the nodes' \
                 certificates, then run --successor use with the new kit."
            }
            SuccessorStep::Use => {
                "Install these folders only if all clients have the ca.pem of --successor add."
            }
        });
        renewal.into_iter().chain(succession).map(str::to_owned).collect()
    }
}
