//! Turns the solver's values into a request that a caller could make, and has the evaluator judge it.

use keystead_policy::Action;
use keystead_policy::symbolic::{Assignment, Failure, Formula};
use keystead_review_api::{Example, PrincipalKind};
use keystead_types::{AccountId, Arn, IamArn, Principal, ServiceName, SessionName, UnixMillis};

use crate::actor::{ANY_NAME, Actor, Callers};
use crate::call::{Call, Given, OwnPolicies, Who};
use crate::domains::VIA_KEYS;
use crate::requests::{IDENTITY_LACKS, Requests, SESSION_LACKS};

/// The name of a session, or of a hidden user or role, that no condition tests.
const EXAMPLE_NAME: &str = "example";
/// These condition keys follow from the principal.
const PRINCIPAL_KEYS: [&str; 6] = [
    "aws:principalaccount",
    "aws:principalarn",
    "aws:principaltype",
    "aws:userid",
    "aws:username",
    "kms:calleraccount",
];
const PAIR_PREFIX: &str = "kms:EncryptionContext:";

impl Requests<'_> {
    /// Returns a request that satisfies a formula, and for which `is_right` holds.
    pub fn example(
        self,
        action: Action,
        formula: &Formula,
        is_right: &dyn Fn(&Call) -> bool,
    ) -> Result<Example, Failure> {
        // One certain account makes the search much smaller, and mostly has an example.
        if self.actor.kind == PrincipalKind::Anyone {
            let actor = &Actor { kind: PrincipalKind::Foreign, ..self.actor.clone() };
            if let Ok(example) = (Requests { actor, ..self }).example(action, formula, is_right) {
                return Ok(example);
            }
        }
        let confirm = |values: &Assignment| self.calls(Chosen(values)).into_iter().find(is_right);
        Ok(describe(action, &self.find(action, formula, &confirm)?, formula))
    }

    /// Returns the request that has no optional parameters.
    pub fn usual_call(self) -> Call {
        let who = self.callers(Chosen(&Vec::new())).pop();
        self.call_by(who.unwrap_or_else(|| self.unnamed_caller()))
    }

    /// Returns requests that may have the chosen values. The solver does not know how a name, a time
    /// or a service shows in several condition keys, so these derive them as real requests do.
    fn calls(self, chosen: Chosen<'_>) -> Vec<Call> {
        let is_by_service = chosen.get("aws:viaawsservice") == Some("true")
            || VIA_KEYS.iter().any(|key| chosen.get(key).is_some());
        let registered = self.world.view.accounts().filter_map(|account| account.service.as_ref());
        let services = if is_by_service { registered.map(Some).collect() } else { vec![None] };
        let mut calls = Vec::new();
        for who in self.callers(chosen) {
            for service in &services {
                let mut call = self.call_by(who.clone());
                chosen.add_to(&mut call);
                service.iter().for_each(|name| self.add_service(name, &mut call.values));
                calls.push(call);
            }
        }
        calls
    }

    fn add_service(self, name: &ServiceName, values: &mut Given) {
        values.set("aws:ViaAWSService", true);
        values.set(VIA_KEYS[0], name.via_service_value(self.world.region));
        VIA_KEYS[1..].iter().for_each(|key| values.set(key, name));
    }

    fn callers(self, chosen: Chosen<'_>) -> Vec<Who> {
        let principals = match &self.actor.callers {
            Callers::One(_) | Callers::External(_) => return vec![self.unnamed_caller()],
            Callers::AnySession(principal) => Vec::from_iter(chosen.session(principal.clone())),
            Callers::Members(account, _) => chosen.members(*account).unwrap_or_default(),
        };
        principals.into_iter().map(Who::Principal).collect()
    }
}

#[derive(Clone, Copy)]
struct Chosen<'a>(&'a Assignment);

impl<'a> Chosen<'a> {
    fn get(self, key: &str) -> Option<&'a str> {
        let (_, values) = self.0.iter().find(|(other, _)| other.eq_ignore_ascii_case(key))?;
        values.first().map(String::as_str)
    }

    fn add_to(self, call: &mut Call) {
        let mut tag_keys = Vec::new();
        for (key, values) in self.0 {
            tag_keys.extend(key.strip_prefix("aws:RequestTag/").map(str::to_owned));
            match (key.to_lowercase().as_str(), key.strip_prefix(PAIR_PREFIX)) {
                (IDENTITY_LACKS, _) => call.own_policies = OwnPolicies::Assumed(false),
                (SESSION_LACKS, _) => call.session_allows = false,
                (key, _) if PRINCIPAL_KEYS.contains(&key) || VIA_KEYS.contains(&key) => {}
                (_, Some(name)) => {
                    call.values.encryption_context.extend([(name.into(), values.concat())])
                }
                (_, None) => call.values.conditions.push((key.clone(), values.clone())),
            }
        }
        call.values
            .conditions
            .extend((!tag_keys.is_empty()).then(|| ("aws:TagKeys".into(), tag_keys)));
        let seconds = self.get("aws:epochtime").and_then(|text| text.parse::<u64>().ok());
        let time = self.get("aws:currenttime").and_then(|text| text.parse().ok());
        if let Some(time) = time.max(seconds.map(|it| UnixMillis(it.saturating_mul(1000)))) {
            call.values.set("aws:CurrentTime", time);
            call.values.set("aws:EpochTime", time.seconds());
        }
    }

    /// Gives a session or a federated user its name.
    fn session(self, mut principal: Principal) -> Option<Principal> {
        let of_id = self.get("aws:userid").and_then(|id| id.split_once(':'));
        let of_arn =
            self.get("aws:principalarn").and_then(|arn| arn.split_once(":federated-user/"));
        let chosen: SessionName = of_arn.or(of_id).map_or(EXAMPLE_NAME, |it| it.1).parse().ok()?;
        if let Principal::Session { session: name, .. } | Principal::Federated { name, .. } =
            &mut principal
        {
            *name = chosen.as_str().into();
        }
        Some(principal)
    }

    /// Makes up principals of a hidden account.
    fn members(self, usual: AccountId) -> Option<Vec<Principal>> {
        let arn = self.get("aws:principalarn");
        let account = self.get("aws:principalaccount").or(self.get("kms:calleraccount"));
        let account = account.or(arn.and_then(Arn::parse).map(|arn| arn.account));
        let account = account.map_or(Ok(usual), str::parse).ok()?;
        let id = || {
            self.get("aws:userid").and_then(|id| id.split(':').next()).unwrap_or(ANY_NAME).into()
        };
        let of_arn = arn.and_then(|arn| Some(arn.parse::<IamArn>().ok()?.path_and_name()));
        let names =
            of_arn.as_deref().into_iter().chain(self.get("aws:username")).chain([EXAMPLE_NAME]);
        let member =
            |name: &str| match (self.get("aws:principaltype"), name.into(), ANY_NAME.into()) {
                (None | Some("Account"), ..) => Some(Principal::Root(account)),
                (Some("User"), name, _) => Some(Principal::User { account, name, id: id() }),
                (Some("AssumedRole"), role, session) => {
                    self.session(Principal::Session { account, role, id: id(), session })
                }
                (_, user, name) => {
                    self.session(Principal::Federated { account, name, user, id: id() })
                }
            };
        Some(names.filter_map(member).collect())
    }
}

/// Names the encryption context, and the other chosen values that the formula tests.
fn describe(action: Action, call: &Call, formula: &Formula) -> Example {
    let (mut tested, values) = (formula.keys(), &call.values);
    let pairs = values.encryption_context.iter();
    let mut context =
        Vec::from_iter(pairs.map(|(name, value)| (format!("{PAIR_PREFIX}{name}"), value.clone())));
    // Of several entries for one key, the last counts.
    for (key, values) in values.conditions.iter().rev() {
        if let Some(spelling) = tested.remove(&key.to_lowercase()) {
            context.extend(values.iter().map(|value| (spelling.to_owned(), value.clone())));
        }
    }
    let (principal, is_root) = match &call.who {
        Who::Principal(Principal::Service { name, .. }) => (name.to_string(), false),
        Who::Principal(principal) => {
            (principal.to_string(), matches!(principal, Principal::Root(_)))
        }
        Who::External(caller) => (caller.name().to_owned(), false),
    };
    Example {
        principal,
        action: action.to_string(),
        context,
        own_policies_allow: match call.own_policies {
            OwnPolicies::Assumed(allows) if !is_root => Some(allows),
            _ => None,
        },
        has_limiting_session_policy: !call.session_allows,
    }
}
