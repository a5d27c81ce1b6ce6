//! Limits failed HSM logins per account, so that one account cannot lock out the others.
//!
//! A PKCS#11 token counts the wrong PINs of all accounts together. It does not report after how
//! many it locks, and that may be three. So on a shared token an account gets only one failure. The
//! node then resets the token's counter by logging in with the correct PIN of a connected store.

use std::collections::HashMap;
use std::sync::Arc;

use keystead_background::spawn_for_request;
use keystead_hsm::Failure;
use keystead_region::clock;
use keystead_types::{AccountId, UnixMillis};
use parking_lot::Mutex;

use crate::backends::Hsm;
use crate::client::KeyStoreClient;
use crate::fault::Fault;

/// The maximum number of wrong PINs per account and token within `WINDOW_MS`. The node's own logins
/// reset the token's failure counter, so only this constant limits PIN guessing.
const MAX_WRONG_PINS: usize = 3;
const WINDOW_MS: u64 = 3_600_000;

/// Why a login with an unverified PIN is attempted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginReason {
    /// The store is being connected. Only the leader connects stores.
    Connect,
    /// New settings are being checked, for example when a store moves to another token. Any node
    /// checks settings, and each node knows only its own attempts.
    NewSettings,
}

/// The wrong PINs tried on this node, by token label: several `[[hsm]]` entries may name one token.
#[derive(Default)]
pub(crate) struct PinLimiter(Mutex<HashMap<String, Arc<tokio::sync::Mutex<WrongPinsByAccount>>>>);

type WrongPinsByAccount = HashMap<AccountId, WrongPins>;

#[derive(Default)]
struct WrongPins {
    /// The times of the wrong PINs within `WINDOW_MS`.
    recent: Vec<UnixMillis>,
    /// For each `Hsm::user`, the number of wrong PINs since this node last logged in as that user.
    count_since_login: HashMap<Option<String>, usize>,
}

/// A login with a PIN that may be wrong.
pub(crate) struct PinAttempt {
    pub hsm: Hsm,
    pub account: AccountId,
    pub reason: LoginReason,
    pub client: KeyStoreClient,
    /// Whether another account has a connected store or keys on the token.
    pub is_token_shared: bool,
    /// A client with the correct PIN of a connected store. Its login resets the token's counter.
    pub counter_reset_client: Option<KeyStoreClient>,
}

impl PinLimiter {
    /// Logs in if the account is within its limits. Attempts on one token run one at a time.
    pub(crate) async fn log_in(&self, attempt: PinAttempt) -> Result<KeyStoreClient, Fault> {
        let token = {
            let mut tokens = self.0.lock();
            tokens.entry(attempt.hsm.token.label.clone()).or_default().clone()
        };
        let mut accounts = token.lock_owned().await;
        // Use a separate task: the token counts a wrong PIN even if the request is cancelled.
        let tried = spawn_for_request(async move { attempt.run(&mut accounts).await });
        tried.await.unwrap_or(Err(Fault::Internal))
    }
}

impl PinAttempt {
    async fn run(self, accounts: &mut WrongPinsByAccount) -> Result<KeyStoreClient, Fault> {
        if self.client.has_wrong_pin() {
            return Err(Failure::WrongPin.into());
        }
        let wrong = accounts.entry(self.account).or_default();
        let now = clock::now();
        wrong.recent.retain(|at| at.0.abs_diff(now.0) < WINDOW_MS);
        if wrong.recent.len() >= MAX_WRONG_PINS {
            return Err(self.log_rejection(Fault::TooManyWrongPins));
        }
        let count_since_login = wrong.count_since_login.entry(self.hsm.user.clone()).or_default();
        if *count_since_login >= self.max_failures_without_check() {
            let counts = self.hsm.reports_failed_login().await;
            if counts.inspect_err(|fault| fault.log(self.client.store_id()))? {
                return Err(self.log_rejection(Fault::HsmReportsFailedLogin));
            }
        }
        let result = self.client.log_in().await;
        let mut logged_in = result.is_ok();
        if matches!(result, Err(Fault::Hsm(Failure::WrongPin))) {
            wrong.recent.push(now);
            *count_since_login += 1;
            logged_in = self.reset_failure_counter().await;
        }
        if logged_in {
            for wrong in accounts.values_mut() {
                wrong.count_since_login.remove(&self.hsm.user);
            }
        }
        result.map(|()| self.client)
    }

    /// Returns how many wrong PINs the account may try since the last successful login. Beyond
    /// that, it may try only if the token reports no failed login since its last successful one.
    fn max_failures_without_check(&self) -> usize {
        match (self.is_token_shared, self.reason) {
            (false, _) => MAX_WRONG_PINS,
            (true, LoginReason::Connect) => 1,
            (true, LoginReason::NewSettings) => 0,
        }
    }

    async fn reset_failure_counter(&self) -> bool {
        let Some(reset_client) = &self.counter_reset_client else { return false };
        reset_client.log_in().await.is_ok()
    }

    fn log_rejection(&self, fault: Fault) -> Fault {
        fault.log(self.client.store_id());
        fault
    }
}
