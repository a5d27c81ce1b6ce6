//! The state that is analysed, and how much of it the asker may see.

use std::sync::Arc;
use std::time::Instant;

use keystead_state_machine::{Account, Role, View};
use keystead_types::{AccountId, Region, UnixMillis};

#[derive(Clone, Copy)]
pub struct World<'a> {
    pub view: &'a View,
    pub region: &'a Region,
    pub now: UnixMillis,
    /// If this is set, no answer depends on the policies or tags of other accounts.
    pub only_account: Option<AccountId>,
    /// After this time, formulas stay undecided and searches through roles end.
    pub deadline: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
pub struct OutOfTime;

impl<'a> World<'a> {
    pub(crate) fn check_time(self) -> Result<(), OutOfTime> {
        let is_late = self.deadline.is_some_and(|deadline| Instant::now() > deadline);
        if is_late { Err(OutOfTime) } else { Ok(()) }
    }

    pub(crate) fn hides(self, account: AccountId) -> bool {
        self.only_account.is_some_and(|own| own != account)
    }

    /// Returns the visible accounts.
    pub(crate) fn accounts(self) -> impl Iterator<Item = &'a Account> {
        self.view.accounts().filter(move |account| !self.hides(account.id))
    }

    pub(crate) fn roles(self) -> impl Iterator<Item = &'a Arc<Role>> {
        self.accounts().flat_map(move |account| self.view.roles_of(account.id, None))
    }

    /// Whether an account can make no requests now. Only an operator's view of all accounts tells.
    pub(crate) fn is_suspended(self, account: AccountId) -> bool {
        self.only_account.is_none() && self.view.account(account).is_some_and(|one| one.suspended)
    }

    /// Returns the id of an account that does not exist, and for which `is_taken` fails.
    pub(crate) fn unused_account(self, is_taken: impl Fn(AccountId) -> bool) -> AccountId {
        let mut ids = (1..).filter_map(AccountId::from_number);
        let free = ids.find(|id| self.view.account(*id).is_none() && !is_taken(*id));
        free.expect("there are more numbers than accounts")
    }
}
