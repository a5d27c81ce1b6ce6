//! Ends the renewal of a profile's earlier sign-in, without harm to the new one.
//!
//! Many providers end all refresh tokens of a person and a client when one of them is revoked.

use std::path::Path;

use anyhow::Result;
use keystead_sign_in::{Cause, Failure, Provider};
use keystead_terminal::prompt::{eprint_line, warn};

use super::record::{LockedRecord, Renewal};

/// Before a sign-in: revokes the refresh tokens of a profile that no longer renews anything.
pub async fn end_if_over(path: &Path) -> Result<()> {
    if !path.exists() {
        return Ok(());
    }
    let locked = LockedRecord::open(path).await?;
    // The new sign-in replaces a damaged record, and says what that means.
    let Ok(Some(mut record)) = locked.read() else { return Ok(()) };
    let has_token = record.renewal.is_some() || !record.unrevoked.is_empty();
    if !has_token || record.renewal.as_ref().is_some_and(|renewal| !renewal.is_over()) {
        return Ok(());
    }
    let ended = record.end_renewal().await;
    locked.write(&record).and(ended)
}

/// After a sign-in: revokes the refresh tokens that it has replaced. Returns `false` if the provider
/// has ended the new one with them.
pub async fn end_replaced(path: &Path, provider: &Provider) -> Result<bool> {
    let locked = LockedRecord::open(path).await?;
    let Some(mut record) = locked.read()?.filter(|record| !record.unrevoked.is_empty()) else {
        return Ok(true);
    };
    // Another login may have replaced the record, and its token must not go to this provider.
    let application = provider.application();
    let is_foreign = |new: &Renewal| {
        new.registration.issuer != application.issuer
            || new.registration.client_id != application.client_id
    };
    if record.renewal.as_ref().is_some_and(is_foreign) {
        return Ok(true);
    }
    let ends_all = record.issuer_that_ends_all.as_ref() == Some(&application.issuer);
    let shares_end = |earlier: &Renewal| {
        record.renewal.as_ref().is_some_and(|new| {
            new.has_person_and_client_of(earlier)
                && (ends_all || provider.ends_together(&earlier.refresh_token, &new.refresh_token))
        })
    };
    let (kept, to_revoke): (Vec<_>, Vec<_>) = record.unrevoked.drain(..).partition(shares_end);
    if !kept.is_empty() {
        eprint_line(
            "The provider would revoke this sign-in together with the earlier one, so the earlier \
             refresh token stays until this sign-in expires, or until `keystead logout`.",
        );
    }
    let may_end_new = record.renewal.as_ref().is_some_and(|new| {
        to_revoke.iter().any(|earlier| earlier.registration.issuer == new.registration.issuer)
    });
    record.unrevoked = to_revoke;
    warn(record.revoke_unrevoked().await.err().as_ref().map(not_ended));
    record.unrevoked.extend(kept);
    locked.write(&record)?;

    let Some(new) = record.renewal.as_mut().filter(|_| may_end_new) else { return Ok(true) };
    match provider.refresh(&new.refresh_token, &new.scope).await {
        Ok(tokens) => {
            if let Some(next) = tokens.refresh_token {
                new.refresh_token = next.to_string();
            }
        }
        Err(Failure { cause: Cause::RenewalRefused, .. }) => {
            record.renewal = None;
            record.issuer_that_ends_all = Some(application.issuer.clone());
        }
        Err(failure) => warn([format!("it is not known whether this sign-in renews: {failure}")]),
    }
    locked.write(&record)?;
    Ok(record.renewal.is_some())
}

pub fn not_ended(error: &anyhow::Error) -> String {
    format!("`keystead logout` will try again to revoke the earlier sign-in: {error:#}")
}
