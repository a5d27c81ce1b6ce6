//! `keystead cluster recover`: goes on with the history of this node, as far as any source has it.

use anyhow::{Result, ensure};
use clap::Args;
use keystead_lifecycle::boot::{self, DataLocation};
use keystead_recovery::procedures::lost_majority::{self, Options};
use keystead_terminal::output::print_line;

use crate::recover::local_machine::{self, Terminal};
use crate::recover::new_incarnation::RootKeyArguments;
use crate::recover::platform::{Chart, Step, lock_data_dir, machine};
use crate::recover::survey::{Access, Scope};

/// Arguments of `keystead cluster recover`.
#[derive(Args)]
pub struct RecoverArguments {
    #[command(flatten)]
    root_key_args: RootKeyArguments,
    /// Go on with this node's state, although it was rolled back, has forked or has diverged, or other
    /// sources have more.
    #[arg(long)]
    choose_this_state: bool,
    /// Replace the original cluster even if it still writes to its archive.
    #[arg(long)]
    replace_original: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

pub async fn run(arguments: &RecoverArguments) -> Result<()> {
    let RecoverArguments { root_key_args: opening, choose_this_state, replace_original, yes } =
        arguments;
    let config = opening.config.harden_and_load()?;
    let _hold = lock_data_dir(&config)?;
    ensure!(
        boot::read_metadata(&DataLocation::Folder(config.data_dir.clone()))?.is_some(),
        "{} does not belong to a cluster: there is nothing to recover. `keystead recover` also \
         searches the members, the archive and the backups",
        config.data_dir.display()
    );
    // This command refuses to run beside any member, so it needs none of their states.
    let scope = Scope { asks_members: false, ..Scope::everything(Access::Exclusive, &[]) };
    let (surveyed, mut this_machine) =
        Box::pin(local_machine::survey(&config, &opening.secrets, scope)).await?;
    let options = Options { is_chosen: *choose_this_state, replaces_original: *replace_original };
    Box::pin(lost_majority::run(
        surveyed,
        options,
        &mut this_machine,
        &Terminal { is_confirmed: *yes },
    ))
    .await?;
    if let Some(chart) = Chart::detect(&config) {
        let lines = Step::list(&chart.after_beginning(false));
        return lines.iter().try_for_each(|line| print_line(line));
    }
    print_line(&machine::start_node(&config))?;
    machine::add_members(&config).iter().try_for_each(|step| print_line(step))
}
