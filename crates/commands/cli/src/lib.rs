//! The commands of `keystead`.

mod access;
mod arguments;
mod audit;
mod cluster;
mod command_line;
mod commands;
mod exit;
mod keys;
mod recover;
mod serve;
#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::Context;
use clap::{CommandFactory, FromArgMatches};
use keystead_admin_api::client::AdminClientError;
use keystead_aws_client::{ServiceError, UnfinishedChange};
use keystead_config::{FipsSettings, outbound_proxy_from_env};
use keystead_crypto::fips;
use keystead_net::outbound::OutboundProxy;
use keystead_terminal::prompt::eprint_line;
use keystead_terminal::{logging, output, process, profile_conflict};
use keystead_types::build_info;
use rustix::fs::Mode;
use tokio::runtime::Builder;

use command_line::Request;
use commands::{Arguments, Command};

/// The version, with a suffix if tests can change this build's behaviour.
const VERSION: &str = if keystead_test_hooks::ENABLED {
    concat!(env!("CARGO_PKG_VERSION"), "+test-clock")
} else {
    env!("CARGO_PKG_VERSION")
};

/// The number of task polls after which a busy thread checks for I/O. With Tokio's default of 61,
/// one account's request could wait behind 61 requests of another account.
const EVENT_INTERVAL: u32 = 8;

/// Parses the command line and runs the command. `commit` is the Git commit of this build.
pub fn run(commit: &'static str) -> ExitCode {
    keystead_background::install_panic_hook();
    // Make all new files private to the user, including those that libraries create.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    if let Err(error) = fips::self_test() {
        return report_error(&error.into(), exit::FAILED);
    }
    // Handle the HSM worker's command outside clap to hide it: only nodes run it, never users.
    if std::env::args_os().nth(1).is_some_and(|first| first == keystead_hsm::WORKER_COMMAND) {
        process::harden_process();
        return keystead_hsm::serve().map_or(exit::FAILED.into(), |()| ExitCode::SUCCESS);
    }
    keystead_files::redact::register_secret_arguments();
    build_info::set_commit(commit);
    keystead_aws_client::show_warnings_with(logging::show_warning);
    let command = parse_arguments(commit);
    let runtime = Builder::new_multi_thread().event_interval(EVENT_INTERVAL).enable_all().build();
    let runtime = match runtime.context("start the runtime") {
        Ok(runtime) => runtime,
        Err(error) => return report_error(&error, exit::FAILED),
    };
    let failed = command.status_of_failure();
    let mut demo_directory = None;
    let result = runtime.block_on(async {
        // `diagnose` must work with invalid settings.
        if !matches!(command, Command::Diagnose(_)) {
            FipsSettings::from_env()?.enforce()?;
            OutboundProxy::set_current(outbound_proxy_from_env()?);
        }
        let status = command.run(VERSION, &mut demo_directory).await?;
        keystead_background::check_essential_tasks()?;
        output::finish_result().map(|()| status)
    });
    runtime.shutdown_timeout(std::time::Duration::from_secs(1));
    if let Some(directory) = &demo_directory {
        serve::dev::remove_demo_directory(directory);
    }
    logging::flush();
    result.unwrap_or_else(|error| report_error(&error, failed))
}

/// Parses the command line, or exits with the help, the version or an error.
fn parse_arguments(commit: &str) -> Command {
    let module = fips::module().map(|module| format!(" with {module}")).unwrap_or_default();
    let version: &str = format!("{VERSION} (commit {commit}){module}").leak();
    let words = Vec::from_iter(std::env::args_os());
    match command_line::parse(&|| Arguments::command().version(version), words.clone()) {
        Ok(Request::Help(page)) => {
            // A reader such as `head` may have seen enough.
            let _ = output::print_line(page.trim_end());
            std::process::exit(0)
        }
        Ok(Request::Run { matches, wants_json }) => {
            if command_line::changes::is_unconfirmed_change(&matches) {
                profile_conflict::expect_change();
            }
            if wants_json {
                output::print_results_as_json();
            }
            match Arguments::from_arg_matches(&matches) {
                Ok(arguments) => arguments.command,
                Err(error) => exit_with_clap_error(&error, "", &words),
            }
        }
        Err(mistake) => exit_with_clap_error(&mistake.error, &mistake.advice, &words),
    }
}

/// Prints clap's error or help and exits, with secrets redacted from the message.
fn exit_with_clap_error(error: &clap::Error, advice: &str, words: &[OsString]) -> ! {
    let said = error.to_string();
    // clap quotes arguments as they are, and `said` lacks their escape sequences.
    let arguments = String::from_iter(words.iter().map(|word| word.display().to_string()));
    let is_plain = output::escape_controls(&arguments) == arguments;
    let _ = match is_plain && keystead_files::redact::redact_text(&said) == said {
        true => error.print(),
        false => output::write_to_stderr(&said),
    };
    let _ = output::write_to_stderr(advice);
    // A monitor would take clap's status 2 for a critical condition.
    let is_monitor = error.use_stderr() && words.get(1).is_some_and(|first| first == "health");
    std::process::exit(if is_monitor { cluster::health::UNKNOWN.into() } else { error.exit_code() })
}

/// Formats an error with its causes. Skips a cause that the previous message already ends with.
fn format_with_causes(error: &anyhow::Error) -> String {
    error.chain().fold(String::new(), |text, cause| match cause.to_string() {
        cause if text.is_empty() => cause,
        cause if text.ends_with(&cause) => text,
        cause => format!("{text}: {cause}"),
    })
}

/// Whether a reader such as `head` has seen enough. The error of a connection always has a context.
fn is_closed_output(error: &anyhow::Error) -> bool {
    let cause = error.downcast_ref::<std::io::Error>().filter(|_| error.chain().count() == 1);
    cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::BrokenPipe)
}

fn report_error(error: &anyhow::Error, failed: u8) -> ExitCode {
    if !is_closed_output(error) {
        eprint_line(&format!("keystead: {}", format_with_causes(error)));
    }
    if error.is::<UnfinishedChange>()
        || matches!(error.downcast_ref(), Some(AdminClientError::OutcomeUnknown(_)))
    {
        return exit::OUTCOME_UNKNOWN.into();
    }
    if error.is::<keys::NewAccess>() {
        return exit::DENIED.into();
    }
    if error.is::<access::login::MissingOptions>() {
        return exit::USAGE.into();
    }
    let refused = error.downcast_ref::<ServiceError>().is_some();
    ExitCode::from(if refused { exit::REFUSED } else { failed })
}
