//! The confirmations that were sent, so that a double click or the Back button makes one change.

use std::collections::VecDeque;

use keystead_crypto::digest::sha256;
use parking_lot::Mutex;

const MAX_REMEMBERED: usize = 10_000;

#[derive(Default)]
pub(crate) struct Confirmations(Mutex<VecDeque<[u8; 32]>>);

impl Confirmations {
    /// Returns `false` if this caller has sent this confirmation before.
    pub fn add(&self, caller: &str, id: &str) -> bool {
        let digest = sha256(format!("{caller} {id}").as_bytes());
        let mut sent = self.0.lock();
        if sent.contains(&digest) {
            return false;
        }
        sent.truncate(MAX_REMEMBERED - 1);
        sent.push_front(digest);
        true
    }
}
