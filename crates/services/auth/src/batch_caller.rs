//! The caller of a batch. Its items have the same credentials and time of arrival, so on one View
//! they have the same caller.

use keystead_api::Error;
use keystead_state_machine::View;
use parking_lot::Mutex;

use crate::caller::Caller;

/// The caller, and the log index of the View on which it was authenticated.
#[derive(Default)]
pub struct BatchCaller(Mutex<Option<(u64, Caller)>>);

impl BatchCaller {
    pub(crate) fn get_or_authenticate(
        &self,
        view: &View,
        authenticate: impl FnOnce() -> Result<Caller, Error>,
    ) -> Result<Caller, Error> {
        let mut known = self.0.lock();
        match &*known {
            Some((index, caller)) if *index == view.applied_index() => Ok(caller.clone()),
            _ => Ok(known.insert((view.applied_index(), authenticate()?)).1.clone()),
        }
    }
}
