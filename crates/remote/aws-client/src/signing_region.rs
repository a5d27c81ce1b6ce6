//! The Region that a client signs its requests for.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;

use crate::profile_setting::Setting;
use crate::settings;
use crate::transport::error_code;
use crate::warning::warn;

const DEFAULT_REGION: &str = "us-east-1";
/// The errors, in AWS JSON and in the Query protocol, for a Region that the node does not serve.
/// Such a request had no effect, so it can be repeated.
const REFUSALS: [&str; 2] = ["InvalidSignatureException", "SignatureDoesNotMatch"];

#[derive(Clone)]
pub(crate) enum SigningRegion {
    Fixed(String),
    /// The Region of a profile that may be meant for other tools. The default Region replaces it,
    /// also in all clones, once the cluster has refused it and has accepted the default Region.
    Tentative {
        name: String,
        is_replaced: Arc<AtomicBool>,
    },
}

impl SigningRegion {
    pub(crate) fn from_environment(is_endpoint_from_profile: bool) -> Result<Self> {
        if let Some(given) = settings::given_region() {
            return Ok(Self::Fixed(given));
        }
        let name = settings::of_profile(Setting::Region)?.unwrap_or_else(|| DEFAULT_REGION.into());
        let is_binding = settings::is_profile_binding()
            || is_endpoint_from_profile
            || settings::is_profile_for_keystead()?;
        if is_binding || name == DEFAULT_REGION {
            return Ok(Self::Fixed(name));
        }
        // Other characters, such as those of a comment, can make the signature malformed.
        if !name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b)) {
            warn(&format!("the profile's Region {name:?} is invalid, so {DEFAULT_REGION} is used"));
            return Ok(Self::Fixed(DEFAULT_REGION.into()));
        }
        Ok(Self::Tentative { name, is_replaced: Arc::default() })
    }

    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Tentative { is_replaced, .. } if is_replaced.load(Ordering::Relaxed) => {
                DEFAULT_REGION
            }
            Self::Fixed(name) | Self::Tentative { name, .. } => name,
        }
    }

    /// Makes a call for this Region. Repeats it for the default Region if a tentative one is refused.
    pub(crate) async fn call<'a, T, F>(&'a self, call_in: impl Fn(&'a str) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let region = self.name();
        let first = call_in(region).await;
        let Self::Tentative { is_replaced, .. } = self else { return first };
        if region == DEFAULT_REGION || !is_refused(&first) {
            return first;
        }
        let second = call_in(DEFAULT_REGION).await;
        if is_refused(&second) {
            return first;
        }
        if second.is_ok() {
            is_replaced.store(true, Ordering::Relaxed);
        }
        warn(&format!(
            "the cluster refuses the Region {region} of profile {}, so {DEFAULT_REGION} is used; \
             set AWS_REGION to choose the Region",
            settings::profile_name()
        ));
        second
    }
}

fn is_refused<T>(result: &Result<T>) -> bool {
    result.as_ref().err().and_then(error_code).is_some_and(|code| REFUSALS.contains(&code))
}
