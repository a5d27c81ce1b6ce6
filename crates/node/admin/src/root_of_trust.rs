//! The admin calls for the root of trust: seals, root and domain keys, and backups.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use keystead_admin_api::proto;
use keystead_admin_api::proto::add_seal_request::Kind;
use keystead_admin_api::proto::break_glass_request::What;
use keystead_audit::Parameters;
use keystead_background::spawn_blocking;
use keystead_crypto::fips;
use keystead_crypto::seal::{self, WrappedRootKey};
use keystead_lifecycle::cluster::JoinCredential;
use keystead_lifecycle::seals::{
    self, AutomaticSeals, ManualSealOptions, NewSeal, SealStatus, UnsealError, UnsealProgress,
    has_manual_seal, seal_setup_warnings, seal_statuses,
};
use keystead_lifecycle::{backup, rewrap};
use keystead_region::region::RegionServer;
use keystead_server::ServedRegion;
use keystead_types::Incarnation;
use tokio::time::timeout;
use tonic::{Request, Response, Status};
use zeroize::Zeroizing;

use crate::approval::Guard;
use crate::audited::{describe_result, describe_secrets};
use crate::errors::{change_failed, seal_change_failed};
use crate::guarded::Guarded;
use crate::operator_tls::check_operator_name;
use crate::service::AdminService;
use crate::{backup_status, break_glass, history_choice, salvage};

/// How long a call tries to open the seals if it needs the result only to add warnings.
const SEAL_PROBE_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) type CreateBackupStream = BoxStream<'static, Result<proto::BackupPart, Status>>;

impl AdminService {
    pub(crate) async fn seal_status(
        &self,
        request: Request<proto::SealStatusRequest>,
    ) -> Result<Response<proto::SealStatusResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async {
            let waiting = self.unseal_gate().and_then(|unsealer| unsealer.sealed_status());
            let seals = match &waiting {
                Some(waiting) => self.probe_seals(&waiting.wrapped_root_keys).await?,
                None => {
                    let region = self.region(&input.region)?;
                    self.probe_seals(region.view().wrapped_root_keys()).await?
                }
            };
            let warnings = seal_setup_warnings(&seals).into_iter().map(str::to_owned).collect();
            let seals = seals.into_iter().map(|seal| {
                let (needed, count) = seal.threshold_and_count.unwrap_or_default();
                let (shares_needed, shares) = (needed.into(), count.into());
                proto::Seal { id: seal.id, shares_needed, shares, opens: seal.opens_automatically }
            });
            Ok(proto::SealStatusResponse {
                sealed: waiting.is_some(),
                seals: seals.collect(),
                progress: waiting.and_then(|waiting| waiting.progress).map(progress_to_proto),
                warnings,
            })
        })
        .await
    }

    pub(crate) async fn unseal(
        &self,
        request: Request<proto::UnsealRequest>,
    ) -> Result<Response<proto::UnsealResponse>, Status> {
        let call = self.call(&request, "");
        let secret = request.into_inner().secret.map(Zeroizing::new);
        call.change(async {
            let progress = self.offer_secret(secret).await?;
            // With a token, another member stands in the place of the seal.
            if let Some(given) = &progress
                && seal::SealKind::from_seal_id(&given.seal_id).is_some()
            {
                describe_secrets(&given.seal_id, &given.share_numbers, None);
            }
            let progress = progress.map(progress_to_proto);
            if let Some(proto::UnsealProgress { seal_id, given, needed }) = &progress {
                let result = Parameters::new().text_if_any("seal", seal_id);
                describe_result(
                    result.count("given", (*given).into()).count("needed", (*needed).into()),
                );
            }
            Ok(proto::UnsealResponse { progress })
        })
        .await
    }

    pub(crate) async fn seal_node(
        &self,
        request: Request<proto::SealNodeRequest>,
    ) -> Result<Response<proto::SealNodeResponse>, Status> {
        let call = self.call(&request, "");
        call.change(async {
        for region in self.readiness.regions().unwrap_or_default() {
            let view = region.server.view();
            // Refuse if no seal could unseal the node again. Look for a passphrase or shares first,
            // because probing an unreachable PKCS#11 token or KMS would delay sealing.
            if !has_manual_seal(view.wrapped_root_keys())
                && !self
                    .probe_seals(view.wrapped_root_keys())
                    .await?
                    .iter()
                    .any(|seal| seal.opens_automatically)
            {
                let text = "this node could not be unsealed again: it has no usable seal of its \
                own, and the cluster has no passphrase or shares; see `keystead seal status`";
                return Err(Status::failed_precondition(text));
            }
        }
        self.unseal_gate()
            .ok_or_else(not_sealable_error)?
            .seal_node()
            .map_err(|error| unseal_error_status(&error))?;
        Ok(proto::SealNodeResponse {})
}).await
    }

    pub(crate) async fn add_seal(
        &self,
        request: Request<proto::AddSealRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::AddSealResponse>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, &input.region)
            .with("kind", seal_kind_name(input.kind.as_ref()))
            .with("holders", input.holders.join(","))
            .with_flag("prepare", input.prepare);
        call.change(async move {
            let input = request.into_inner();
            let can_have_holders = input.prepare && matches!(input.kind, Some(Kind::Shares(_)));
            if !input.holders.is_empty() && !can_have_holders {
                return Err(Status::invalid_argument("only a prepared seal in shares has holders"));
            }
            input.holders.iter().try_for_each(|name| check_operator_name(name))?;
            guard.require(Guarded::AddSeal(&input)).await?;
            let proto::AddSealRequest { region, kind, prepare, holders } = input;
            let ServedRegion { server: region, prepared_seal_changes: prepared, .. } =
                &**self.served_region(&region)?;
            let new = parse_new_seal(kind)?;
            if let NewSeal::File(path) = &new {
                prepared.note_added_file(path.clone());
            }
            let prepared = prepare.then_some((prepared, &holders[..]));
            let made = seals::add_seal(region, new, self.automatic_seals(), prepared).await;
            let made = made.map_err(seal_change_failed)?;
            Ok(proto::AddSealResponse {
                seal: made.id,
                shares: made.shares.iter().map(|share| share.to_text().to_string()).collect(),
                warnings: if made.needs_confirmation {
                    Vec::new()
                } else {
                    self.seal_warnings(region).await?
                },
                waits: made.needs_confirmation,
            })
        })
        .await
    }

    pub(crate) async fn confirm_seal(
        &self,
        request: Request<proto::ConfirmSealRequest>,
    ) -> Result<Response<proto::ConfirmSealResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async move {
            let proto::ConfirmSealRequest { region, seal, shares } = request.into_inner();
            let ServedRegion { server: region, prepared_seal_changes: prepared, .. } =
                &**self.served_region(&region)?;
            seals::confirm_seal(region, prepared, &seal, &shares)
                .await
                .map_err(seal_change_failed)?;
            let warnings = self.seal_warnings(region).await?;
            Ok(proto::ConfirmSealResponse { warnings })
        })
        .await
    }

    pub(crate) async fn remove_seals(
        &self,
        request: Request<proto::RemoveSealsRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::RemoveSealsResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async move {
            let proto::RemoveSealsRequest { region, seals, careful, secrets } =
                request.into_inner();
            let ServedRegion { server: region, prepared_seal_changes: prepared, .. } =
                &**self.served_region(&region)?;
            let paths = [self.automatic_seals().files, prepared.added_files()].concat();
            let files = seals::read_seal_files(paths).await;
            // An approval has shares of a seal that stays, so it is the proof that `careful` asks for.
            let is_proved = guard.require(Guarded::RemoveSeals(&seals)).await?.is_some();
            if let Some(left) = seals::unverified_remaining_seals(region, &seals, &files)
                .filter(|left| careful && !is_proved && has_manual_seal(left))
            {
                if secrets.is_empty() {
                    let (warnings, unproven) = (Vec::new(), true);
                    return Ok(proto::RemoveSealsResponse { warnings, unproven });
                }
                break_glass::authorise(
                    region.view().cluster_id(),
                    &left,
                    secrets,
                    &self.failed_secret_attempts,
                )
                .await?;
            }
            seals::remove_seals(region, seals, &files).await.map_err(seal_change_failed)?;
            let warnings = self.seal_warnings(region).await?;
            Ok(proto::RemoveSealsResponse { warnings, unproven: false })
        })
        .await
    }

    pub(crate) async fn domain_key_status(
        &self,
        request: Request<proto::DomainKeyStatusRequest>,
    ) -> Result<Response<proto::DomainKeyStatusResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async {
            let region = Arc::clone(self.region(&input.region)?);
            let root_epoch = region.keyring().root_epoch();
            // This scans every key, so run it on a blocking thread.
            let looking = spawn_blocking(move || rewrap::rewrap_progress(&region)).await;
            let found = looking.map_err(|_| Status::internal("The answer was not found."))?;
            let found =
                found.ok_or_else(|| Status::unavailable("the Region has no domain key yet"))?;
            Ok(proto::DomainKeyStatusResponse {
                epoch: found.epoch,
                since_ms: found.rotated_at.0,
                materials: found.total_materials as u64,
                outdated: found.outdated_materials as u64,
                root_epoch,
            })
        })
        .await
    }

    pub(crate) async fn rotate_domain_key(
        &self,
        request: Request<proto::RotateDomainKeyRequest>,
    ) -> Result<Response<proto::RotateDomainKeyResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.change(async {
            let region = self.region(&input.region)?;
            rewrap::rotate_domain_key(region).await.map_err(change_failed)?;
            Ok(proto::RotateDomainKeyResponse {})
        })
        .await
    }

    pub(crate) async fn prepare_root(
        &self,
        request: Request<proto::PrepareRootRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::PrepareRootResponse>, Status> {
        let input = request.get_ref();
        let call = self
            .call(&request, &input.region)
            .with_flag("shares", input.shares.is_some())
            .with_flag("passphrase", input.passphrase.is_some())
            .with("holders", input.holders.join(","));
        call.change(async move {
            let input = request.into_inner();
            let shares = input.shares.map(share_counts).transpose()?;
            input.holders.iter().try_for_each(|name| check_operator_name(name))?;
            guard.require(Guarded::RotateRoot(&input)).await?;
            let proto::PrepareRootRequest { region, passphrase, holders, .. } = input;
            let passphrase = passphrase.map(Zeroizing::new);
            let manual = ManualSealOptions { shares, passphrase, holders };
            let ServedRegion { server, prepared_seal_changes: prepared, .. } =
                &**self.served_region(&region)?;
            let next =
                seals::prepare_root_key(server, prepared, manual, self.automatic_seals()).await;
            let (next, shares) = next.map_err(seal_change_failed)?;
            Ok(proto::PrepareRootResponse {
                id: next.id.clone(),
                seals: next.wrapped_root_keys.iter().map(|root| root.seal_id.clone()).collect(),
                shares: shares.iter().map(|share| share.to_text().to_string()).collect(),
                members: next.recipients.values().cloned().collect(),
            })
        })
        .await
    }

    pub(crate) async fn rotate_root(
        &self,
        request: Request<proto::RotateRootRequest>,
    ) -> Result<Response<proto::RotateRootResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        let rotated = call.change(async {
            let proto::RotateRootRequest { region, id } = input.clone();
            let ServedRegion { server, prepared_seal_changes: prepared, .. } =
                &**self.served_region(&region)?;
            let untold =
                seals::rotate_root_key(server, prepared, &id).await.map_err(seal_change_failed)?;
            let untold = untold.iter().map(ToString::to_string).collect();
            Ok(proto::RotateRootResponse { untold })
        });
        let response = rotated.await?;
        // So `keystead audit verifier-keys` prints the new key next. If this fails, a member creates it soon.
        let _ = self.served_region(&input.region)?.cloudtrail.start_signing().await;
        Ok(response)
    }

    pub(crate) async fn break_glass(
        &self,
        request: Request<proto::BreakGlassRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<proto::BreakGlassResponse>, Status> {
        let input = request.get_ref();
        let (target, name) = match &input.what {
            Some(What::KeyPolicy(key)) => ("keyPolicy", key.as_str()),
            Some(What::AccountRoot(account)) => ("accountRoot", account.as_str()),
            None => ("", ""),
        };
        let call = self.call(&request, &input.region).with(target, name);
        call.change(async move {
            let proto::BreakGlassRequest { region, secrets, what, may_delete } =
                request.into_inner();
            let (region, view) = self.region_after_barrier(&region).await?;
            let (cluster, roots) = (view.cluster_id(), view.wrapped_root_keys());
            if !view.operators().has_dual_control() {
                break_glass::authorise(cluster, roots, secrets, &self.failed_secret_attempts)
                    .await?;
            } else if !secrets.is_empty() {
                return Err(Status::failed_precondition(
                    "under dual control, holders enter their shares separately; repeat this \
                     command without secrets",
                ));
            }
            let what =
                what.ok_or_else(|| Status::invalid_argument("name the locked key or account"))?;
            break_glass::restore_access(&region, (&view, &guard), &what, may_delete.as_deref())
                .await
        })
        .await
    }

    pub(crate) async fn salvage_key(
        &self,
        request: Request<proto::SalvageKeyRequest>,
    ) -> Result<Response<proto::SalvageKeyResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with("source", &input.source);
        call.change(async {
            salvage::add_key(self.region(&input.region)?, &input.sealed_key).await
        })
        .await
    }

    pub(crate) async fn choose_history(
        &self,
        request: Request<proto::ChooseHistoryRequest>,
    ) -> Result<Response<proto::ChooseHistoryResponse>, Status> {
        let input = request.get_ref();
        let chosen = Incarnation(input.incarnation);
        let call = self.call(&request, &input.region).with("incarnation", chosen);
        call.change(async {
            let (region, view) = self.region_after_barrier(&input.region).await?;
            history_choice::record(&region, &view, chosen, &input.choice).await
        })
        .await
    }

    pub(crate) async fn backup_schedule(
        &self,
        request: Request<proto::BackupScheduleRequest>,
    ) -> Result<Response<proto::BackupScheduleResponse>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region);
        call.read(async { backup_status::describe(self.served_region(&input.region)?).await }).await
    }

    pub(crate) async fn create_backup(
        &self,
        request: Request<proto::CreateBackupRequest>,
        guard: Guard<'_>,
    ) -> Result<Response<CreateBackupStream>, Status> {
        let input = request.get_ref();
        let call = self.call(&request, &input.region).with_flag("local", input.local);
        call.change(async {
            let proto::CreateBackupRequest { region, local } = input;
            // A removed seal opens a backup too, until the root key is rotated. The user of the
            // socket can read the data directory anyway.
            if guard.is_remote() {
                guard.require(Guarded::Backup).await?;
            }
            let (region, view) = match local {
                true => self.region(region).map(|region| (Arc::clone(region), region.view()))?,
                false => self.region_after_barrier(region).await?,
            };
            let parts = backup::stream(region, view).map(|part| match part {
                Ok(data) => Ok(proto::BackupPart { data }),
                Err(error) => Err(Status::internal(format!("the backup is not complete: {error}"))),
            });
            Ok(parts.boxed())
        })
        .await
    }
}

impl AdminService {
    /// Offers a passphrase, a share or a token to the gate. Without one, the node tries its own seals.
    async fn offer_secret(
        &self,
        secret: Option<Zeroizing<String>>,
    ) -> Result<Option<UnsealProgress>, Status> {
        let gate = self.unseal_gate().cloned().ok_or_else(not_sealable_error)?;
        let token =
            secret.as_ref().and_then(|secret| JoinCredential::parse(secret.as_bytes()).ok());
        let offered = match (secret, token.filter(|ticket| ticket.secret.is_token())) {
            (None, _) => gate.resume_automatic_unsealing().await.map(|()| None),
            (_, Some(ticket)) => gate.unseal_through_members(&ticket).await.map(Some),
            (Some(secret), None) => {
                // Deriving a key from a passphrase is slow.
                let offered =
                    spawn_blocking(fips::carry(move || gate.submit_secret(&secret))).await;
                offered.map_err(|_| Status::internal("The secret was not tried."))?.map(Some)
            }
        };
        offered.map_err(|error| unseal_error_status(&error))
    }

    /// Tries to unwrap each of these wrapped root keys, to learn which seals this node can open.
    async fn probe_seals(&self, roots: &[WrappedRootKey]) -> Result<Vec<SealStatus>, Status> {
        let (automatic, roots) = (self.automatic_seals(), roots.to_vec());
        let looking = spawn_blocking(move || seal_statuses(&roots, &automatic));
        looking.await.map_err(|_| Status::internal("The seals were not tried."))
    }

    /// Returns warnings about the seals. Waits at most `SEAL_PROBE_TIMEOUT`, because the response
    /// may also carry newly created shares, which must not be delayed.
    async fn seal_warnings(&self, region: &RegionServer) -> Result<Vec<String>, Status> {
        let view = region.view();
        let found = match timeout(SEAL_PROBE_TIMEOUT, self.probe_seals(view.wrapped_root_keys()))
            .await
        {
            Ok(seals) => seal_setup_warnings(&seals?),
            Err(_) => {
                vec!["what keeps seals of this node does not answer; see `keystead seal status`"]
            }
        };
        Ok(found.into_iter().map(str::to_owned).collect())
    }

    /// Returns the seals that the node opens without an operator.
    fn automatic_seals(&self) -> AutomaticSeals {
        self.unseal_gate().map(|unsealer| unsealer.automatic_seals().clone()).unwrap_or_default()
    }
}

fn seal_kind_name(kind: Option<&Kind>) -> String {
    match kind {
        Some(Kind::File(path)) => format!("file {path}"),
        Some(Kind::Pkcs11(_)) => "pkcs11".to_owned(),
        Some(Kind::Kms(_)) => "kms".to_owned(),
        Some(Kind::Passphrase(_)) => "passphrase".to_owned(),
        Some(Kind::Shares(shares)) => format!("{} of {} shares", shares.needed, shares.count),
        None => String::new(),
    }
}

fn parse_new_seal(kind: Option<Kind>) -> Result<NewSeal, Status> {
    match kind {
        Some(Kind::File(path)) => Ok(NewSeal::File(path.into())),
        Some(Kind::Pkcs11(_)) => Ok(NewSeal::External(seal::SealKind::Pkcs11)),
        Some(Kind::Kms(_)) => Ok(NewSeal::External(seal::SealKind::Kms)),
        Some(Kind::Passphrase(text)) => Ok(NewSeal::Passphrase(text.into())),
        Some(Kind::Shares(shares)) => {
            share_counts(shares).map(|(needed, count)| NewSeal::Shares(needed, count))
        }
        None => Err(Status::invalid_argument("name the type of the seal")),
    }
}

/// Returns the threshold and the total number of shares.
fn share_counts(shares: proto::Division) -> Result<(u8, u8), Status> {
    let [needed, count] = [shares.needed, shares.count].map(u8::try_from);
    let too_many = |_| Status::invalid_argument("there are at most 255 shares");
    Ok((needed.map_err(too_many)?, count.map_err(too_many)?))
}

fn not_sealable_error() -> Status {
    Status::failed_precondition("`keystead dev` cannot be sealed")
}

fn unseal_error_status(error: &UnsealError) -> Status {
    let text = error.to_string();
    match error {
        UnsealError::NotSealed | UnsealError::NoMemberCanUnseal(_) => {
            Status::failed_precondition(text)
        }
        UnsealError::TooManyAttempts => Status::resource_exhausted(text),
        UnsealError::WrongSecret(_) => Status::permission_denied(text),
        UnsealError::Io(_) => Status::internal(text),
    }
}

fn progress_to_proto(progress: UnsealProgress) -> proto::UnsealProgress {
    let number = |count| u32::try_from(count).unwrap_or(u32::MAX);
    let (given, needed) = (number(progress.shares_given), number(progress.shares_needed));
    proto::UnsealProgress { seal_id: progress.seal_id, given, needed }
}
