//! CreateGrant: lets a principal use a key for the operations named.

use keystead_api::{Error, ErrorCode, kms, messages};
use keystead_auth::authorisation_query::PreparedGrant;
use keystead_auth::grant_token;
use keystead_crypto::random;
use keystead_policy::{action, condition};
use keystead_state_machine::{Grant, Key, proto};
use keystead_types::{GrantId, GrantOperation, KeySpec, KeyUsage};

use super::key_material::parse_enum;
use super::{
    Call, DeferredResult, Event, Failure, Operation, Outcome, Parameters, Plan, Rules, StateRule,
    Target, grants, require_valid,
};
use crate::propose;

pub struct CreateGrant {
    principals: DeferredResult<GrantPrincipals>,
    operations: DeferredResult<Vec<GrantOperation>>,
}

impl Operation for CreateGrant {
    type Input = kms::CreateGrantRequest;
    type Output = kms::CreateGrantResponse;

    const NAME: &'static str = "CreateGrant";
    const READ_ONLY: bool = false;
    const RULES: Rules = Rules::new(StateRule::UsableOrUnavailable);

    fn prepare(input: &Self::Input) -> (Self, Plan<'_>) {
        let mut target = Target::key_id_or_arn(input.key_id(), action!("kms:CreateGrant"))
            .with_bool_condition(condition!("kms:GrantIsForAWSResource"), Some(false))
            .with_condition(condition!("kms:GranteePrincipal"), input.grantee_principal())
            .with_condition(
                condition!("kms:GranteeServicePrincipal"),
                input.grantee_service_principal(),
            )
            .with_condition(condition!("kms:RetiringPrincipal"), input.retiring_principal())
            .with_condition(
                condition!("kms:RetiringServicePrincipal"),
                input.retiring_service_principal(),
            );
        for operation in input.operations() {
            target = target.with_condition(condition!("kms:GrantOperations"), operation.as_text());
        }
        if let Some(constraints) = &input.constraints {
            let (equals, subset) =
                (&constraints.encryption_context_equals, &constraints.encryption_context_subset);
            target = target.with_condition(
                condition!("kms:GrantConstraintSourceArn"),
                constraints.source_arn(),
            );
            for (name, given) in [
                ("EncryptionContextEquals", !equals.is_empty()),
                ("EncryptionContextSubset", !subset.is_empty()),
                ("SourceArn", constraints.source_arn.is_some()),
            ] {
                target = target.with_condition(
                    condition!("kms:GrantConstraintType"),
                    if given { name } else { "" },
                );
            }
            target =
                target.with_encryption_context(if equals.is_empty() { subset } else { equals });
        }
        let operations = input.operations().map(|name| parse_enum(name.as_text())).collect();
        let plan = Plan::new([target]).grant_tokens(&input.grant_tokens).dry_run(input.dry_run());
        (Self { principals: parse_principals(input), operations }, plan)
    }

    fn check(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        require_valid(&self.principals)?;
        let symmetric = call.key(0)?.spec == KeySpec::SymmetricDefault;
        grants::check_constraints(input.constraints.as_ref(), symmetric)
    }

    fn check_key_supports(&self, call: &Call<'_>, input: &Self::Input) -> Result<(), Error> {
        let key = call.key(0)?;
        for &operation in require_valid(&self.operations)? {
            if !is_grantable(key, operation) {
                let text = format!(
                    "The operation {operation} is not valid for a grant on a key of spec {} and \
                     usage {}.",
                    key.spec, key.usage
                );
                return Err(Error::new(ErrorCode::ValidationException, text));
            }
        }
        match call.authorising_grant(0) {
            Some(_) => check_no_escalation(call, self.grant_record(call, input)?),
            None => Ok(()),
        }
    }

    async fn execute(self, call: &Call<'_>, input: &Self::Input) -> Result<Self::Output, Failure> {
        let grant = Some(self.grant_record(call, input)?);
        let result = propose::submit(call, proto::CreateGrant { grant }).await?;
        Ok(Self::replay_response(call, input, &result).ok_or_else(messages::internal)?)
    }

    fn replay_response(call: &Call<'_>, _: &Self::Input, first: &Outcome) -> Option<Self::Output> {
        let Outcome::GrantCreated(created) = first else { return None };
        let id = GrantId::new(created.grant_id.as_slice().try_into().ok()?);
        // The grant may have been deleted since. That is fine: a token needs only the grant's id.
        let token = grant_token::create(call.region, call.key(0).ok()?.id, id).ok()?;
        Some(kms::CreateGrantResponse { grant_token: Some(token), grant_id: Some(id.to_string()) })
    }

    fn audit_parameters(&self, input: &Self::Input) -> Parameters {
        let operations = input.operations().map(|op| op.as_text().to_owned());
        let operations: Vec<String> = operations.collect();
        Parameters::new()
            .text("keyId", &input.key_id)
            .text("granteePrincipal", &input.grantee_principal)
            .text("granteeServicePrincipal", &input.grantee_service_principal)
            .text("retiringPrincipal", &input.retiring_principal)
            .text("retiringServicePrincipal", &input.retiring_service_principal)
            .text_list("operations", &operations)
            .message("constraints", input.constraints.as_ref())
            .text("name", &input.name)
            .flag("dryRun", input.dry_run)
    }

    fn audit_response(_: &Call<'_>, output: &Self::Output, event: &mut Event) {
        event.set_response(Parameters::new().text("grantId", &output.grant_id));
    }
}

impl CreateGrant {
    fn grant_record(
        &self,
        call: &Call<'_>,
        input: &kms::CreateGrantRequest,
    ) -> Result<proto::GrantRecord, Error> {
        let key = call.key(0)?.id;
        let (grantee, retiring) = require_valid(&self.principals)?.clone();
        let name = |name: String| proto::GrantPrincipalRecord { name, unique_id: String::new() };
        let constraints = input.constraints.as_ref();
        Ok(proto::GrantRecord {
            id: random::bytes::<32>().map_err(|_| messages::internal())?.to_vec(),
            key_id: key.bytes().to_vec(),
            key_multi_region: key.is_multi_region(),
            issuing_account: call.account().number(),
            name: input.name().to_owned(),
            grantee: Some(name(grantee)),
            retiring: retiring.map(name),
            operations: require_valid(&self.operations)?
                .iter()
                .map(|op| op.code().into())
                .collect(),
            constraints: constraints.map(|constraints| proto::GrantConstraintsRecord {
                equals: grants::encryption_context_record(&constraints.encryption_context_equals),
                subset: grants::encryption_context_record(&constraints.encryption_context_subset),
                source_arn: constraints.source_arn().to_owned(),
            }),
            created_ms: 0,
        })
    }
}

/// The grantee, and the retiring principal if there is one.
type GrantPrincipals = (String, Option<String>);

fn parse_principals(input: &kms::CreateGrantRequest) -> Result<GrantPrincipals, Error> {
    let choose = |one: &Option<String>, service: &Option<String>, names: [&str; 2]| {
        let given = grants::at_most_one_of(one.as_deref(), service.as_deref(), names[0], names[1])?;
        given.map(|name| grants::normalise_principal(name, service.is_some())).transpose()
    };
    let grantee = choose(
        &input.grantee_principal,
        &input.grantee_service_principal,
        ["GranteePrincipal", "GranteeServicePrincipal"],
    )?
    .ok_or_else(|| messages::missing_required_field("granteePrincipal"))?;
    let retiring = choose(
        &input.retiring_principal,
        &input.retiring_service_principal,
        ["RetiringPrincipal", "RetiringServicePrincipal"],
    )?;
    let source = input.constraints.as_ref().and_then(|c| c.source_arn.as_ref());
    if input.grantee_service_principal.is_some() && (source.is_none() || retiring.is_none()) {
        let text = "A grant to a service principal needs a SourceArn constraint and a retiring \
                    principal.";
        return Err(Error::new(ErrorCode::ValidationException, text));
    }
    Ok((grantee, retiring))
}

fn is_grantable(key: &Key, operation: GrantOperation) -> bool {
    use GrantOperation as Op;
    let symmetric = key.spec == KeySpec::SymmetricDefault;
    match operation {
        Op::CreateGrant | Op::RetireGrant | Op::DescribeKey => true,
        Op::Encrypt | Op::Decrypt | Op::ReEncryptFrom | Op::ReEncryptTo => {
            key.usage == KeyUsage::EncryptDecrypt
        }
        Op::GenerateDataKey
        | Op::GenerateDataKeyWithoutPlaintext
        | Op::GenerateDataKeyPair
        | Op::GenerateDataKeyPairWithoutPlaintext => symmetric,
        Op::Sign | Op::Verify => key.usage == KeyUsage::SignVerify,
        Op::GenerateMac | Op::VerifyMac => key.usage == KeyUsage::GenerateVerifyMac,
        Op::DeriveSharedSecret => key.usage == KeyUsage::KeyAgreement,
        Op::Encapsulate | Op::Decapsulate => key.usage == KeyUsage::EncapsulateDecapsulate,
        Op::GetPublicKey => !symmetric && key.usage != KeyUsage::GenerateVerifyMac,
    }
}

/// Rejects a new grant that allows more than the caller's own grant. This applies only if the
/// caller was authorised by a grant and not by a policy.
fn check_no_escalation(call: &Call<'_>, new: proto::GrantRecord) -> Result<(), Error> {
    let child = Grant::from_record(new).ok_or_else(messages::internal)?;
    let child = PreparedGrant::new(&child);
    let included =
        call.caller_grants(0, GrantOperation::CreateGrant).iter().any(|parent: &&Grant| {
            PreparedGrant::new(parent).as_policy_grant().includes(&child.as_policy_grant())
        });
    if included {
        return Ok(());
    }
    let arn = call.key_arn(call.key(0)?);
    let (principal, missing) = (&call.caller.principal, "identity-based policy");
    Err(messages::access_denied(principal, "kms:CreateGrant", arn, missing))
}
