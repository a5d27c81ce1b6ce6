//! Decides without a request, by assuming the best or the worst about what only a request can tell.

use std::borrow::Cow;

use crate::condition::Condition;
use crate::document::{Document, Effect};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assumption {
    /// Open conditions hold in statements that allow, and fail in those that deny.
    Best,
    /// Open conditions hold in statements that deny, and fail in those that allow.
    Worst,
}

impl Document {
    /// Returns the policy without its open conditions: those on a key for which `is_open` holds,
    /// given its name in lower case. All statements keep their places.
    pub fn assuming(
        &self,
        assumption: Assumption,
        is_open: &dyn Fn(&str) -> bool,
    ) -> Cow<'_, Self> {
        let mut assumed = Cow::Borrowed(self);
        for index in 0..self.statements.len() {
            if self.open_conditions(index, is_open).is_empty() {
                continue;
            }
            let statement = &mut assumed.to_mut().statements[index];
            statement.conditions.retain(|condition| !condition.is_open(is_open));
            if (statement.effect == Effect::Allow) != (assumption == Assumption::Best) {
                statement.actions = None;
            }
        }
        assumed
    }

    /// Returns the operator and the key of each open condition of a statement.
    pub fn open_conditions(
        &self,
        index: usize,
        is_open: &dyn Fn(&str) -> bool,
    ) -> Vec<(&str, &str)> {
        let conditions = self.statements.get(index).into_iter().flat_map(|one| &one.conditions);
        let open = conditions.filter(|condition| condition.is_open(is_open));
        open.map(|condition| (condition.operator.as_str(), condition.key.as_str())).collect()
    }
}

impl Condition {
    fn is_open(&self, is_open: &dyn Fn(&str) -> bool) -> bool {
        self.context_keys().iter().any(|key| is_open(key))
    }
}
