//! The settings, keys and commands of the simulated Region. Each test command creates an account,
//! so the state shows whether the command was applied, and at which log index.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Result;
use keystead_crypto::keyring::{DomainKey, Keyring, RootKey};
use keystead_raft::{HealingOptions, Timings};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{CreateAccount, DomainKeyRecord, Initialise, SealedRootRecord};
use keystead_state_machine::{Command, View};
use keystead_types::{AccessKeyId, AccountId, ClusterId, Region};

/// Returns the production timings, but with frequent snapshots and a short log.
pub(super) fn timings() -> Timings {
    Timings {
        snapshot_threshold: 40,
        snapshot_rows_per_entry: u64::MAX,
        trailing_entries: 10,
        ..Timings::default()
    }
}

/// How long a node retries a proposal.
pub(super) const PROPOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The identity and the keys that all nodes of the Region share.
pub(super) struct SimulatedRegion {
    pub(super) cluster_id: ClusterId,
    pub(super) region: Region,
    pub(super) keyring: Arc<Keyring>,
    /// Unset unless the nodes heal.
    pub(super) healing: OnceLock<HealingOptions>,
    wrapped_domain_key: Vec<u8>,
}

impl SimulatedRegion {
    pub(super) fn new() -> Result<Self> {
        let keyring = Keyring::new(&RootKey::generate()?)?;
        let wrapped_domain_key = keyring.wrap_domain_key(&DomainKey::generate(1)?)?;
        let region = "eu-central-1".parse()?;
        let keyring = Arc::new(keyring);
        Ok(Self {
            cluster_id: ClusterId::new([7; 16]),
            region,
            keyring,
            healing: OnceLock::new(),
            wrapped_domain_key,
        })
    }

    /// Returns the Region's first command.
    pub(super) fn init_command(&self) -> Command {
        let domain_key = DomainKeyRecord {
            epoch: 1,
            wrapped: self.wrapped_domain_key.clone(),
            ..DomainKeyRecord::default()
        };
        let operation = Operation::Initialise(Initialise {
            cluster_id: self.cluster_id.bytes().to_vec(),
            region: self.region.to_string(),
            sealed_roots: vec![SealedRootRecord::default()],
            domain_key: Some(domain_key),
        });
        command(0, operation)
    }
}

/// Returns a command that creates an account. The request id derives from the account number, so
/// the account is created once however often the command is proposed.
pub(super) fn create_account(number: u64) -> Command {
    let operation = Operation::CreateAccount(CreateAccount {
        account: number,
        access_key_id: access_key_of(number),
        sealed_secret: number.to_be_bytes().to_vec(),
        service: String::new(),
    });
    command(number, operation)
}

/// Returns the log index at which an account was created, if it exists.
pub(super) fn creation_index(view: &View, number: u64) -> Option<u64> {
    view.account(AccountId::from_number(number)?)?;
    let id: AccessKeyId = access_key_of(number).parse().ok()?;
    view.access_key(&id).map(|credential| credential.version)
}

pub(super) fn access_key_of(number: u64) -> String {
    format!("AK{number}")
}

fn command(request: u64, operation: Operation) -> Command {
    let mut request_id = vec![0; 32];
    request_id[..8].copy_from_slice(&request.to_be_bytes());
    Command { request_id, version: 1, operation: Some(operation), ..Command::default() }
}
