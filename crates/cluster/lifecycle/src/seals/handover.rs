//! Gives each share of a new seal to its own holder, so that no operator sees all of them.

use std::time::{Duration, Instant};

use keystead_crypto::constant_time_eq;
use keystead_crypto::seal::shares::Share;
use zeroize::Zeroizing;

use super::SealChangeError;

/// How long holders have to collect their shares, and the operator to finish the change.
pub(super) const LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// The shares of one seal that is not in use yet.
pub(super) struct Handover {
    pub seal_id: String,
    /// The operator who has asked for the shares.
    pub requester: String,
    /// Tells a holder what the share is.
    pub description: String,
    pub begun: Instant,
    /// The shares that their holders have not confirmed, with the names of those operators.
    waiting: Vec<(String, Share)>,
}

impl Handover {
    pub fn new(
        requester: String,
        holders: &[String],
        shares: Vec<Share>,
    ) -> Result<Self, SealChangeError> {
        check_holders(holders, shares.len())?;
        let seal_id = shares.first().map(Share::seal_id).unwrap_or_default().to_owned();
        let description = format!(
            "{requester} has made the seal {seal_id} for the holders {}.",
            holders.join(", ")
        );
        let waiting = holders.iter().cloned().zip(shares).collect();
        Ok(Self { seal_id, requester, description, begun: Instant::now(), waiting })
    }

    pub fn awaited_holders(&self) -> Vec<String> {
        self.waiting.iter().map(|(holder, _)| holder.clone()).collect()
    }

    /// A holder can ask again until the confirmation, because a response can get lost.
    pub fn share_of(&self, holder: &str) -> Result<Zeroizing<String>, SealChangeError> {
        Ok(self.waiting[self.place_of(holder)?].1.to_text())
    }

    pub fn confirm(&mut self, holder: &str, received: &Share) -> Result<(), SealChangeError> {
        let place = self.place_of(holder)?;
        let own = self.waiting[place].1.to_text();
        if !constant_time_eq(own.as_bytes(), received.to_text().as_bytes()) {
            return Err(SealChangeError::OtherShare);
        }
        self.waiting.remove(place);
        Ok(())
    }

    fn place_of(&self, holder: &str) -> Result<usize, SealChangeError> {
        let place = self.waiting.iter().position(|(name, _)| name.eq_ignore_ascii_case(holder));
        place.ok_or(SealChangeError::NoShareWaits)
    }
}

/// Checks that each of so many shares has a holder of its own.
pub fn check_holders(holders: &[String], shares: usize) -> Result<(), SealChangeError> {
    let mut names = Vec::from_iter(holders.iter().map(|name| name.to_ascii_lowercase()));
    names.sort_unstable();
    names.dedup();
    if names.len() != holders.len() || names.len() != shares {
        return Err(SealChangeError::WrongHolders { shares });
    }
    Ok(())
}
