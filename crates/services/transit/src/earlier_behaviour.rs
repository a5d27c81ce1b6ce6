//! The settings that bring back what release 0.4.0 did, where 0.5.0 does something else.

use crate::fault::Fault;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EarlierBehaviour {
    /// Whether the uses that 0.5.0 added to existing permissions are refused.
    pub narrow_permissions: bool,
    /// Whether `decrypt` takes the last value of a name that a context repeats.
    pub decrypt_repeated_names: bool,
}

impl EarlierBehaviour {
    /// Fails if permissions are narrow. `what` is a use that no permission allowed in 0.4.0.
    pub(crate) fn check_wider_use(self, what: &str) -> Result<(), Fault> {
        if self.narrow_permissions {
            let text = format!("the setting transit.narrow_permissions forbids {what}");
            return Err(Fault::invalid(text));
        }
        Ok(())
    }
}
