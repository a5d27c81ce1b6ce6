//! Sessions that peers have opened. Each is valid for one request, within a minute.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use keystead_crypto::region::ReceiverKeys;
use keystead_types::Region;
use parking_lot::Mutex;

/// How long an unused session stays valid.
const SESSION_LIFETIME: Duration = Duration::from_secs(60);
/// The maximum number of open sessions. The oldest is evicted first.
const MAX_SESSIONS: usize = 256;

/// An open session that the peer has not used yet.
pub(super) struct Session {
    pub(super) peer: Region,
    pub(super) receiver_keys: ReceiverKeys,
    /// The associated data (AAD) of the encrypted payload.
    pub(super) aad: Vec<u8>,
    opened_at: Instant,
}

impl Session {
    pub(super) fn new(peer: Region, receiver: ReceiverKeys, aad: Vec<u8>) -> Self {
        Self { peer, receiver_keys: receiver, aad, opened_at: Instant::now() }
    }
}

#[derive(Default)]
pub(super) struct Sessions(Mutex<BTreeMap<[u8; 16], Session>>);

impl Sessions {
    pub(super) fn add(&self, id: [u8; 16], session: Session) {
        let mut sessions = self.0.lock();
        sessions.retain(|_, session| session.opened_at.elapsed() < SESSION_LIFETIME);
        if sessions.len() >= MAX_SESSIONS {
            let oldest = sessions.iter().min_by_key(|(_, session)| session.opened_at);
            if let Some(oldest) = oldest.map(|(id, _)| *id) {
                sessions.remove(&oldest);
            }
        }
        sessions.insert(id, session);
    }

    /// Removes and returns a peer's session, unless it has expired.
    pub(super) fn take(&self, id: &[u8], peer: &Region) -> Option<Session> {
        let id: [u8; 16] = id.try_into().ok()?;
        let mut sessions = self.0.lock();
        if sessions.get(&id).is_none_or(|session| session.peer != *peer) {
            return None;
        }
        sessions.remove(&id).filter(|session| session.opened_at.elapsed() < SESSION_LIFETIME)
    }
}
