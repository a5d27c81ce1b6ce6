//! Describes a recorded call for the evaluator: as it was, or as it would be without the intruder,
//! who may have changed the tags, aliases, names and paths that policies test.

use std::collections::BTreeMap;

use keystead_policy::{Caller, NamedPrincipal};
use keystead_types::{AccountId, PARTITION};

use crate::event::{Event, account_of, name_of, text};
use crate::ledger::{Entry, Ledger, Version};
use crate::setting::{Entity, IamPart, KeyPart, Kind, Name, Setting};

const RESOURCE_TAG: &str = "aws:resourcetag/";
const PRINCIPAL_TAG: &str = "aws:principaltag/";
const RESOURCE_ALIASES: &str = "kms:resourcealiases";
/// The service as which a trust policy admits certificates.
const CERTIFICATE_SERVICE: &str = "rolesanywhere.amazonaws.com";

/// What a call acts on.
pub(crate) enum Target {
    Key(String),
    /// A role that the caller assumes, with its ARN.
    Role(Entity, String),
    /// What a call of IAM changes.
    Entity(Entity),
    Unknown,
}

pub(crate) struct Facts {
    pub caller: Caller,
    /// The user or the role whose policies the caller has.
    pub entity: Option<Entity>,
    /// The ARN of the OIDC provider of a person who signs in.
    pub provider: Option<String>,
    /// A copy of a record for another account has only the caller's unique id.
    pub lacks_arn: bool,
    pub resource: Option<String>,
    pub owner: AccountId,
    /// Whether the intruder has changed any of these facts.
    pub is_changed: bool,
    /// By condition key, in lower case. `None` is unknown, and a key without values is absent.
    values: BTreeMap<String, Option<Vec<String>>>,
    /// The prefixes under which all keys are absent that `values` lacks.
    complete_prefixes: Vec<&'static str>,
}

/// Returns the path and the name of a user or a role, without the first slash.
fn path_and_name(arn: &str) -> &str {
    arn.split_once('/').unwrap_or_default().1
}

/// Returns the user or the role that has made the call.
pub(crate) fn calling_entity(event: &Event, ledger: &Ledger) -> Option<Entity> {
    let identity = event.identity();
    let issuer = &identity["sessionContext"]["sessionIssuer"]["arn"];
    let arn = issuer.as_str().unwrap_or(text(&identity["arn"]));
    Some(ledger.entity(account_of(arn), Kind::of_principal(arn)?, name_of(arn)))
}

impl Facts {
    fn new(owner: AccountId) -> Self {
        Self {
            caller: Caller::anonymous(),
            entity: None,
            provider: None,
            lacks_arn: false,
            resource: None,
            owner,
            is_changed: false,
            values: BTreeMap::new(),
            complete_prefixes: Vec::new(),
        }
    }

    /// Returns `None` for a call that no policy decides, such as an operator's.
    pub fn of_call(
        event: &Event,
        target: &Target,
        ledger: &Ledger,
        version: Version,
    ) -> Option<Self> {
        let owner = match target {
            Target::Key(arn) | Target::Role(_, arn) => account_of(arn),
            Target::Entity(_) | Target::Unknown => event.account(),
        };
        let mut facts = Self::new(owner.parse().ok()?);
        facts.add_caller(event, ledger, version)?;
        facts.add_target(event, target, ledger, version);
        if event.is_session() {
            for (key, name) in
                [("sts:externalid", "externalId"), ("sts:rolesessionname", "roleSessionName")]
            {
                let value = event.parameters()[name].as_str().map(str::to_owned);
                facts.values.insert(key.to_owned(), Some(Vec::from_iter(value)));
            }
        }
        Some(facts)
    }

    /// Describes how the holder of a certificate with this URI gets a role.
    pub fn of_certificate(role: &Entity, uri: &str) -> Option<Self> {
        let mut facts = Self::new(role.account.parse().ok()?);
        facts.caller = Caller::service(CERTIFICATE_SERVICE);
        facts.resource = Some("*".to_owned());
        facts.add("aws:principaltag/x509san/uri", uri);
        Some(facts)
    }

    /// Returns the values of a condition key in lower case, unless they are unknown.
    pub fn values_of(&self, key: &str) -> Option<&[String]> {
        match self.values.get(key) {
            Some(values) => values.as_deref(),
            None => self
                .complete_prefixes
                .iter()
                .any(|prefix| key.starts_with(prefix))
                .then_some(&[][..]),
        }
    }

    /// Whether `named` is an ARN that may be the caller's, which the record lacks.
    pub fn may_have_arn(&self, named: &NamedPrincipal) -> bool {
        let is_arn = matches!(named, NamedPrincipal::Arn(_));
        self.lacks_arn && is_arn && named.account() == self.caller.account()
    }

    /// Returns the calling user as `named` names it. A policy goes on to match a renamed user.
    pub fn under_earlier_arn(&self, named: &NamedPrincipal) -> Option<Caller> {
        let NamedPrincipal::Arn(arn) = named else { return None };
        let user = self.entity.as_ref().filter(|entity| entity.number == 0)?;
        let is_same = [arn.as_str(), self.caller.name()].map(Kind::of_principal)
            == [Some(Kind::User); 2]
            && account_of(arn) == user.account
            && Name(name_of(arn).to_owned()) == user.name;
        Some(Caller::user(named.account().filter(|_| is_same)?, path_and_name(arn)))
    }

    fn add(&mut self, key: &str, value: &str) {
        let values = self.values.entry(key.to_lowercase()).or_insert(Some(Vec::new()));
        values.iter_mut().for_each(|values| values.push(value.to_owned()));
    }

    fn add_caller(&mut self, event: &Event, ledger: &Ledger, version: Version) -> Option<()> {
        let identity = event.identity();
        if let Some(issuer) = event.response()["provider"].as_str() {
            let issuer = issuer.split_once("://").map_or(issuer, |(_, rest)| rest);
            for (claim, member) in [("sub", "subjectFromWebIdentityToken"), ("aud", "audience")] {
                self.add(&format!("{issuer}:{claim}"), text(&event.response()[member]));
            }
            let provider = format!("arn:{PARTITION}:iam::{}:oidc-provider/{issuer}", self.owner);
            self.caller = Caller::federated_provider(&provider);
            self.provider = Some(provider);
            return Some(());
        }
        if identity["type"] == "AWSService" && !event.parameters().is_null() {
            self.caller = Caller::service(identity["invokedBy"].as_str()?);
            return Some(());
        }
        let account = text(&identity["accountId"]).parse::<AccountId>().ok()?;
        let id = identity["principalId"].as_str()?;
        let arn = text(&identity["arn"]);
        let issuer = text(&identity["sessionContext"]["sessionIssuer"]["arn"]);
        self.add("aws:principalaccount", text(&identity["accountId"]));
        self.add("kms:calleraccount", text(&identity["accountId"]));
        self.add("aws:userid", id);
        self.entity = calling_entity(event, ledger);
        let mut has_known_arn = !arn.is_empty();
        let caller = match self.entity.clone() {
            _ if identity["accountId"] == id => Caller::root(account),
            _ if arn.contains(":federated-user/") => Caller::federated_user(account, name_of(arn)),
            Some(role) if role.kind == Kind::Role => {
                Caller::session(account, path_and_name(issuer), name_of(arn))
            }
            Some(user) => {
                // A certificate has further tags.
                if event.additional_data()["keysteadCertificateUri"].is_null() {
                    self.add_tags(PRINCIPAL_TAG, &user.part(IamPart::Existence), ledger, version);
                }
                let recorded_path = arn.split_once(":user").unwrap_or_default().1;
                let recorded_path = recorded_path.strip_suffix(name_of(arn));
                let path = self.part_of_arn(&user, IamPart::Path, recorded_path, ledger, version);
                let name =
                    self.part_of_arn(&user, IamPart::Name, Some(name_of(arn)), ledger, version);
                let name = name.unwrap_or(name_of(arn));
                self.add("aws:username", name);
                has_known_arn = path.is_some();
                Caller::user(
                    account,
                    &format!("{}{name}", path.unwrap_or("/").trim_start_matches('/')),
                )
            }
            None => {
                self.lacks_arn = true;
                Caller::user(account, "")
            }
        };
        if has_known_arn && !self.lacks_arn {
            self.add("aws:principalarn", caller.principal_arn());
        }
        self.caller = caller.with_unique_id(id.split(':').next()?);
        Some(())
    }

    /// Returns the path or the name of an entity. `recorded` counts unless the intruder has set it.
    fn part_of_arn<'a>(
        &mut self,
        entity: &Entity,
        part: IamPart,
        recorded: Option<&'a str>,
        ledger: &'a Ledger,
        version: Version,
    ) -> Option<&'a str> {
        let entry = ledger.entries.get(&entity.part(part));
        let is_changed = entry.is_some_and(Entry::may_differ);
        self.is_changed |= is_changed;
        let replayed = entry.and_then(|entry| version.of(entry)).map(text);
        if is_changed { replayed } else { recorded.or(replayed) }
    }

    fn add_target(&mut self, event: &Event, target: &Target, ledger: &Ledger, version: Version) {
        let existence = match target {
            Target::Key(key) => {
                self.resource = Some(key.clone());
                self.add_aliases(event, key, ledger, version);
                KeyPart::Existence.of(key)
            }
            Target::Role(role, arn) => {
                self.resource = Some(arn.clone());
                role.part(IamPart::Existence)
            }
            Target::Entity(entity) => {
                let path = self.part_of_arn(entity, IamPart::Path, None, ledger, version);
                let name = self.part_of_arn(entity, IamPart::Name, None, ledger, version);
                let name = name.unwrap_or(&entity.name.0);
                let kind = entity.kind.word().to_lowercase();
                self.resource = path
                    .map(|path| format!("arn:{PARTITION}:iam::{}:{kind}{path}{name}", self.owner));
                entity.part(IamPart::Existence)
            }
            Target::Unknown => return,
        };
        self.add_tags(RESOURCE_TAG, &existence, ledger, version);
    }

    fn add_tags(
        &mut self,
        prefix: &'static str,
        existence: &Setting,
        ledger: &Ledger,
        version: Version,
    ) {
        if ledger.has_creation_of(existence) && ledger.present(existence).is_some() {
            self.complete_prefixes.push(prefix);
        }
        for (setting, entry) in ledger.settings_of(existence) {
            let (Setting::Key(_, KeyPart::Tag(name)) | Setting::Iam(_, IamPart::Tag(Name(name)))) =
                setting
            else {
                continue;
            };
            self.is_changed |= entry.may_differ();
            let key = format!("{prefix}{name}").to_lowercase();
            match version.of(entry) {
                Some(value) => self.add(&key, text(value)),
                None if entry.is_known => _ = self.values.entry(key).or_insert(Some(Vec::new())),
                None => {}
            }
        }
    }

    fn add_aliases(&mut self, event: &Event, key: &str, ledger: &Ledger, version: Version) {
        let mut aliases = Vec::new();
        for (name, entry) in ledger.aliases_of(account_of(key)) {
            let has_key = |version: Version| version.of(entry).is_some_and(|target| target == key);
            self.is_changed |= has_key(Version::Present) != has_key(Version::Wanted);
            if has_key(version) {
                aliases.push(name.to_owned());
            }
        }
        // A call that changes an alias may be decided with that alias.
        let is_known = ledger.has_creation_of(&KeyPart::Existence.of(key))
            && event.parameters()["aliasName"].is_null();
        self.values.insert(RESOURCE_ALIASES.to_owned(), is_known.then_some(aliases));
    }
}
