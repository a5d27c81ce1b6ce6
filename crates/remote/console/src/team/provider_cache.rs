//! Remembers the provider's discovery document for a moment, because any stranger can begin a sign-in.

use std::sync::Arc;
use std::time::{Duration, Instant};

use keystead_background::spawn_for_request;
use keystead_sign_in::{Cause, Failure, Provider};
use tokio::sync::Mutex;

use super::settings::Settings;

const MAX_AGE: Duration = Duration::from_secs(3);
/// The check leaves a line in the provider's log, so a good result lasts longer.
const MAX_AGE_OF_REDIRECT_CHECK: Duration = Duration::from_secs(300);

/// The provider, and the fault that a sign-in will probably meet there.
pub(super) type Checked = Result<(Arc<Provider>, Option<Failure>), Failure>;

#[derive(Default)]
pub(super) struct ProviderCache(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    last: Option<(Instant, Checked)>,
    redirect_passed_at: Option<Instant>,
}

impl ProviderCache {
    pub async fn checked(&self, settings: &Settings) -> Checked {
        let mut known = self.0.clone().lock_owned().await;
        if let Some((_, checked)) = known.last.as_ref().filter(|(at, _)| at.elapsed() < MAX_AGE) {
            return checked.clone();
        }
        let (application, scope) = (settings.application.clone(), settings.scope.clone());
        let redirect_uri = settings.url.redirect_uri();
        // As a task, it keeps its result even if the visitor hangs up.
        let check = spawn_for_request(async move {
            let checked = async {
                let provider = Provider::discover(application).await?;
                let age = known.redirect_passed_at.map(|at| at.elapsed());
                if age.is_some_and(|age| age < MAX_AGE_OF_REDIRECT_CHECK) {
                    return Ok((Arc::new(provider), None));
                }
                let scope = scope.unwrap_or_else(|| provider.usual_scope());
                let doubt = provider.check_redirect((&redirect_uri, &scope)).await.err();
                known.redirect_passed_at = doubt.is_none().then(Instant::now);
                Ok((Arc::new(provider), doubt))
            };
            let checked: Checked = checked.await;
            known.last = Some((Instant::now(), checked.clone()));
            checked
        });
        check.await.unwrap_or_else(|_| Err(Cause::ProviderDown.because("the console is stopping")))
    }
}
