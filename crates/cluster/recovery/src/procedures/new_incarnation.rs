//! What `recover`, `cluster recover` and `backup restore` share: they begin a new incarnation.

use std::collections::BTreeSet;

use anyhow::{Result, bail, ensure};
use keystead_lifecycle::recovery::{Beginning, RecoverySource};
use keystead_state_machine::View;
use keystead_state_machine::proto::{ChooseHistory, IncarnationCause};
use keystead_types::Incarnation;

use super::environment::{Machine, NewIncarnation, Operator};
use crate::ending_tokens;
use crate::survey::Survey;

/// What a procedure has decided about a new incarnation.
pub(super) struct Decision {
    pub state: RecoverySource,
    pub cause: IncarnationCause,
    pub salvage_from: Vec<RecoverySource>,
    /// Whether to go on if there is no room for the audit records of the archive.
    pub may_lack_records: bool,
    /// The incarnations that still write to their archives. The new one does not replace them.
    pub running: BTreeSet<Incarnation>,
}

/// Refuses if a member runs whose state the survey lacks. It may serve, or have later changes.
pub(super) async fn ensure_members_stopped(
    machine: &impl Machine,
    state: &RecoverySource,
) -> Result<()> {
    let living = machine.unheard_live_members(state).await;
    if living.is_empty() {
        return Ok(());
    }
    bail!(
        "members of this cluster are still running at {}; nothing was changed. If you can start a \
        majority, start it: the cluster then recovers by itself. Otherwise run `keystead recover` \
        here, which compares their states. A member that does not give its state must be upgraded, or \
        stopped and a copy of its data directory named with --from",
        living.join(", ")
    )
}

impl Decision {
    /// Tells the operator what to expect, and frees the other states of the survey. The result only
    /// waits for the operator's confirmation.
    pub fn prepare(
        self,
        mut survey: Survey,
        machine: &mut impl Machine,
        operator: &impl Operator,
    ) -> Result<NewIncarnation> {
        let Self { state, cause, salvage_from, may_lack_records, running } = self;
        let view = state.view();
        machine.check_seals(view)?;
        let records = survey.take_records(view);
        if let Some(error) = records.iter().find_map(|(records, _)| records.failure()) {
            let dir = machine.data_dir().display();
            let problem = format!("cannot keep the archive's audit records in {dir}: {error}");
            ensure!(
                may_lack_records,
                "{problem}; nothing was changed. `keystead backup restore --skip-damaged` and \
                 `keystead recover --choose` go on without them"
            );
            operator.notify(&format!("warning: {problem}."));
        }
        print_notice(&survey, view, machine, operator);
        if let Some(original) = survey.outlasting_original(view) {
            operator.notify(&format!(
                "warning: this state's timeline has replaced {original}, which went on until {}. If this \
                 state comes from a test, name that archive in `keystead backup restore` instead.",
                original.time
            ));
        }
        if cause != IncarnationCause::Drill {
            operator.notify_all(&ending_tokens::describe(view));
        }
        warn_of_running(&survey, view, &running, operator);
        let choice = match cause {
            IncarnationCause::Drill => ChooseHistory::default(),
            _ => survey.choice_sparing(view, &running),
        };
        let beginning = Beginning { cause, choice, salvage_from, event: None };
        Ok(NewIncarnation { state, beginning, records })
    }
}

fn print_notice(survey: &Survey, view: &View, machine: &impl Machine, operator: &impl Operator) {
    operator.notify(&format!(
        "The state ends at log index {}, {}.",
        view.applied_index(),
        view.clock()
    ));
    if survey.is_end_of_archive(view) {
        operator.notify(
            "The archive has no later change. A running cluster writes there once a minute: if it ran \
             for over two minutes after that time, the end of the archive is missing.",
        );
    } else {
        operator.notify(
            "If the cluster made later changes, they are lost, and so are later revocations: disabled \
             keys, narrowed policies, revoked grants, deleted access keys, removed KMIP \
             certificates, revoked credentials and persons, and removed seals. Repeat them from the \
             audit trails. If a later backup turns up, `keystead cluster salvage FILE \
             --repeat-revocations` repeats those of credentials.",
        );
    }
    operator.notify(
        "This revokes all sessions and transit tokens, except non-expiring tokens. Keys that are \
         pending deletion are kept for at least 7 days.",
    );
    operator.notify(
        "Copy the audit directories of lost members into `inherited`, or searches lack their records.",
    );
    if view.audit().checkpoint_key().is_none()
        && let Some(dir) = machine.audit_dir()
    {
        operator.notify(&format!(
            "This state has no key for the audit trail. If {} was signed, move it aside first.",
            dir.display()
        ));
    }
}

fn warn_of_running(
    survey: &Survey,
    view: &View,
    running: &BTreeSet<Incarnation>,
    operator: &impl Operator,
) {
    if running.is_empty() {
        return;
    }
    for timeline in running {
        operator.notify(&format!(
            "warning: timeline {timeline} still writes to its archive, so it is not replaced, and \
             can go on serving."
        ));
    }
    if survey.has_running_original(view, running) {
        operator.notify(
            "This node becomes a second cluster, which causes a split brain. For a test, use \
             --drill instead.",
        );
    }
    operator.notify(
        "Both clusters will alert until you run `keystead recover` on the one that shall go on, and \
         choose its history. With --replace-original, this command decides for the new cluster.",
    );
}
