//! The tree of commands, and the function that runs each.
//!
//! A command is a noun and a verb, such as `key create`. Only frequent or urgent tasks are one word.

use std::pin::pin;
use std::process::ExitCode;

use anyhow::Result;
use clap::{CommandFactory, Parser, Subcommand};
use keystead_crypto::fips;
use keystead_region::watched::watched;
use tempfile::TempDir;

use crate::access::{self, credentials, login};
use crate::arguments::{NodeArguments, ShowNodeArguments};
use crate::cluster::{
    self, backup, break_glass, config_check, diagnose, dual_control, health, operator, region,
    root_key, seal, status,
};
use crate::command_line::completions_and_man::{self, CompletionsArguments, ManPagesArguments};
use crate::keys::{self, files, pkcs11};
use crate::serve::{console, dev, kubernetes, server, tang, xks};
use crate::{audit, command_line, exit, recover};

/// A self-hosted key management service that speaks the AWS KMS API.
#[derive(Parser)]
#[command(name = "keystead")]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand)]
pub enum Command {
    /// Create, use, share and delete keys.
    Key(keys::KeyArguments),
    /// Encrypt a file of any size.
    Encrypt(files::EncryptArguments),
    /// Decrypt a file of `keystead encrypt` or of the AWS Encryption SDK.
    Decrypt(files::DecryptArguments),
    /// Recreate the keys of AWS KMS here, or take those of Vault's transit or of a KMIP server.
    Migrate(keystead_migrate::MigrateArguments),
    /// Give an application its own key, and a credential for only that key.
    App(access::app::AppArguments),
    /// Manage users and groups, and show who you are.
    User(access::user::UserArguments),
    /// List, create, deactivate and delete access keys.
    AccessKey(access::access_key::AccessKeyArguments),
    /// Create, list and suspend accounts.
    #[command(subcommand)]
    Account(access::account::AccountCommand),
    /// Show who may use a key and why, and apply a file of permissions.
    #[command(subcommand)]
    Access(Box<access::AccessCommand>),
    /// List and revoke credentials of every kind, and print tokens.
    #[command(subcommand)]
    Credentials(credentials::CredentialsCommand),
    /// Connect an identity provider, so that people sign in with the company's account.
    Provider(access::provider::ProviderArguments),
    /// Sign in with the company's account, and save a role's credentials to an AWS profile.
    Login(Box<login::LoginArguments>),
    /// Revoke a sign-in of `keystead login`: its sessions and their renewal.
    Logout(login::logout::LogoutArguments),
    /// Manage services that act on behalf of users.
    #[command(subcommand)]
    Service(access::service::ServiceCommand),
    /// Search, export and verify the audit trail.
    #[command(subcommand)]
    Audit(Box<audit::AuditCommand>),
    /// Open the web console.
    Console(console::ConsoleArguments),
    /// Run a development node, which needs no setup.
    Dev(dev::DevArguments),
    /// Run a node.
    Server(keystead_install::ConfigArguments),
    /// Set up a cluster, and manage its members.
    #[command(subcommand)]
    Cluster(Box<cluster::ClusterCommand>),
    /// Show the status of one node, or seal it.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Check configuration files.
    #[command(subcommand)]
    Config(config_check::ConfigCommand),
    /// Create, verify and restore backups.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Manage the seals, which open the root key.
    #[command(subcommand)]
    Seal(seal::SealCommand),
    /// Rotate the root key and the domain keys.
    #[command(subcommand)]
    RootKey(root_key::RootKeyCommand),
    /// Exclude operators on other machines, or readmit them.
    #[command(subcommand)]
    Operator(operator::OperatorCommand),
    /// Require the shares of several people for changes of the root of trust.
    #[command(subcommand)]
    DualControl(dual_control::DualControlCommand),
    /// Manage the Regions that share multi-Region keys with this one.
    #[command(subcommand)]
    Region(region::RegionCommand),
    /// List what the cluster needs, each with its next step.
    ///
    /// The exit status is 0 (OK), 1 (warning), 2 (critical) or 3 (unknown).
    Health(health::HealthArguments),
    /// Say why the node on this machine does not serve; the report has no secrets.
    Diagnose(diagnose::DiagnoseArguments),
    /// Unseal a node with a passphrase or shares.
    Unseal(seal::UnsealArguments),
    /// Bring lost data back, from this node, the members, the archive or the backups.
    Recover(recover::RecoverArguments),
    /// Restore access after a lockout, using shares or a passphrase.
    #[command(subcommand)]
    BreakGlass(break_glass::BreakGlassCommand),
    /// Encrypt the Secrets of a Kubernetes cluster, or create those of a trial.
    #[command(subcommand)]
    Kubernetes(kubernetes::KubernetesCommand),
    /// Unlock encrypted disks with Clevis: serve Tang, and enrol machines.
    Tang(tang::TangArguments),
    /// Serve keys to an external key store in AWS.
    #[command(subcommand)]
    Xks(XksCommand),
    /// Enrol, list and remove the certificates of KMIP clients.
    Kmip(access::kmip::KmipArguments),
    /// Give MariaDB or pg_tde a mount of Vault's KV 2 for its keys.
    Kv(access::kv::KvArguments),
    /// Set up the PKCS#11 module, with which OpenSSL, OpenSSH, Java and other tools sign.
    #[command(subcommand)]
    Pkcs11(pkcs11::Pkcs11Command),
    /// List, destroy and restore the keys that KMIP and KV clients keep here.
    StoredKey(access::stored_key::StoredKeyArguments),
    /// Print a script that completes these commands in a shell.
    Completions(CompletionsArguments),
    /// Write a man page for each command.
    ManPages(ManPagesArguments),
}

#[derive(Subcommand)]
pub enum NodeCommand {
    /// Show the status of a node.
    Status(ShowNodeArguments),
    /// Seal a node: it stops serving, forgets the root key and waits for `keystead unseal`.
    Seal(NodeArguments),
}

#[derive(Subcommand)]
pub enum XksCommand {
    /// Serve keys to an external key store in AWS, by the XKS proxy API.
    Serve(xks::XksArguments),
}

/// Returns the tree of commands with its help.
pub fn program() -> clap::Command {
    command_line::complete(Arguments::command())
}

impl Command {
    /// Returns the exit status after an error. A command that answers with its status has its own.
    pub fn status_of_failure(&self) -> u8 {
        match self {
            Self::Access(command) if command.is_question() => exit::QUESTION_FAILED,
            Self::Key(arguments) if arguments.is_check() => exit::QUESTION_FAILED,
            Self::Health(_) => health::UNKNOWN,
            _ => exit::FAILED,
        }
    }

    /// The caller removes `demo_directory` once the runtime has stopped.
    pub async fn run(
        self,
        version: &'static str,
        demo_directory: &mut Option<TempDir>,
    ) -> Result<ExitCode> {
        // For the commands that open seals in this process, and write an audit record.
        let watch = || Some(fips::Watch::default());
        match self {
            Self::Access(command) => {
                let is_allowed = Box::pin(access::run(*command)).await?;
                return Ok(if is_allowed { ExitCode::SUCCESS } else { exit::DENIED.into() });
            }
            Self::Health(arguments) => return health::run(arguments).await,
            Self::Key(arguments) => Box::pin(keys::run(arguments)).await,
            Self::Encrypt(arguments) => Box::pin(files::encrypt(arguments)).await,
            Self::Decrypt(arguments) => Box::pin(files::decrypt(arguments)).await,
            Self::Migrate(arguments) => Box::pin(keystead_migrate::run(arguments)).await,
            Self::App(arguments) => Box::pin(access::app::run(arguments)).await,
            Self::User(arguments) => Box::pin(access::user::run(arguments)).await,
            Self::AccessKey(arguments) => Box::pin(access::access_key::run(arguments)).await,
            Self::Account(command) => access::account::run(command).await,
            Self::Credentials(command) => Box::pin(credentials::run(command)).await,
            Self::Provider(arguments) => Box::pin(access::provider::run(arguments)).await,
            Self::Login(arguments) => Box::pin(login::run(*arguments)).await,
            Self::Logout(arguments) => Box::pin(login::logout::run(arguments)).await,
            Self::Service(command) => access::service::run(command).await,
            Self::Audit(command) => Box::pin(audit::run(*command)).await,
            Self::Console(arguments) => Box::pin(console::run(arguments)).await,
            Self::Dev(arguments) => dev::run(arguments, demo_directory).await,
            Self::Server(arguments) => server::run(arguments).await,
            Self::Cluster(command) => watched(watch(), pin!(cluster::run(*command))).await,
            Self::Node(NodeCommand::Status(arguments)) => status::run(arguments).await,
            Self::Node(NodeCommand::Seal(node)) => seal::seal_node(&node).await,
            Self::Config(command) => config_check::run(command),
            Self::Backup(command) => watched(watch(), pin!(backup::run(command))).await,
            Self::Seal(command) => seal::run(command).await,
            Self::RootKey(command) => root_key::run(command).await,
            Self::Operator(command) => operator::run(command).await,
            Self::DualControl(command) => dual_control::run(command).await,
            Self::Region(command) => region::run(command).await,
            Self::Diagnose(arguments) => diagnose::run(arguments, version).await,
            Self::Unseal(arguments) => seal::unseal(arguments).await,
            Self::Recover(arguments) => watched(watch(), pin!(recover::run(arguments))).await,
            Self::BreakGlass(command) => break_glass::run(command).await,
            Self::Kubernetes(command) => kubernetes::run(command).await,
            Self::Tang(arguments) => Box::pin(tang::run(arguments)).await,
            Self::Xks(XksCommand::Serve(arguments)) => xks::run(arguments, version).await,
            Self::Kmip(arguments) => Box::pin(access::kmip::run(arguments)).await,
            Self::Kv(arguments) => Box::pin(access::kv::run(arguments)).await,
            Self::Pkcs11(command) => Box::pin(pkcs11::run(command)).await,
            Self::StoredKey(arguments) => Box::pin(access::stored_key::run(arguments)).await,
            Self::Completions(arguments) => {
                completions_and_man::print_completions(&arguments, program())
            }
            Self::ManPages(arguments) => {
                completions_and_man::write_man_pages(&arguments, program())
            }
        }
        .map(|()| ExitCode::SUCCESS)
    }
}
