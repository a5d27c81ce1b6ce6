//! Checks the steps and commands that a recovery prints. See `docs/recover/lost-data.md#stop-recover-start-and-check`.

use std::path::PathBuf;

use keystead_config::Config;
use keystead_crypto::keyring::{Keyring, RootKey};
use keystead_lifecycle::recovery::RecoverySource;
use keystead_recovery::{
    Action, History, Plan, Problem, Shortfall, Source, SourceKind, Survey, Unread, report,
};
use keystead_state_machine::proto::command::Operation;
use keystead_state_machine::proto::{self, outcome};
use keystead_state_machine::{CLUSTER_VERSION, Command, View, apply};
use keystead_types::{KeyId, KeySpec, KeyUsage, Origin};

use super::chart_steps::ChartAdvice;
use super::steps::Advice;
use crate::recover::platform::{Chart, Container, Step};

const ACCOUNT: u64 = 111_122_223_333;
const COMMON_KEY: &str = "01010101-0101-4101-8101-010101010101";
const NEW_KEY: &str = "02020202-0202-4202-8202-020202020202";
const CONFIG: &str = r#"
    name = "kms-0"
    region = "eu-central-1"
    data_dir = "/nonexistent/data"
    [seal]
    path = "/nonexistent/seal.key"
    [audit]
    path = "/nonexistent/audit.json"
"#;

fn after(mut view: View, operations: impl IntoIterator<Item = Operation>) -> View {
    for operation in operations {
        let command = Command {
            version: CLUSTER_VERSION,
            principal: "system".into(),
            authorised_at: view.applied_index(),
            time_ms: view.clock().0 + 1000,
            tenure: 1,
            operation: Some(operation),
            ..Command::default()
        };
        let result = apply(&mut view, command.authorised_at + 1, &command).unwrap().outcome.result;
        assert!(
            !matches!(result, Some(outcome::Result::Rejected(_) | outcome::Result::Stale(_))),
            "{result:?}"
        );
    }
    view
}

fn key_ref(key: &str) -> Option<proto::KeyRef> {
    Some(key.parse::<KeyId>().unwrap().into())
}

fn create_key(key: &str) -> Operation {
    Operation::CreateKey(proto::CreateKey {
        key: key_ref(key),
        account: ACCOUNT,
        spec: KeySpec::SymmetricDefault.code().into(),
        usage: KeyUsage::EncryptDecrypt.code().into(),
        origin: Origin::AwsKms.code().into(),
        material: Some(proto::MaterialRecord {
            id: vec![1; 32],
            wrapped: vec![1; 80],
            origin: Origin::AwsKms.code().into(),
            state: proto::MaterialState::Current.into(),
            ..Default::default()
        }),
        policy: "{}".into(),
        ..Default::default()
    })
}

fn create_alias(name: &str, key: &str) -> Operation {
    Operation::CreateAlias(proto::CreateAlias {
        account: ACCOUNT,
        name: name.into(),
        target: key_ref(key),
    })
}

struct Recovery {
    config: Config,
    survey: Survey,
    plan: Plan,
}

impl Recovery {
    /// Plans to go on with a backup that has `COMMON_KEY`, and lacks these changes of another backup.
    fn lacking(changes: impl IntoIterator<Item = Operation>) -> Self {
        let initialise = Operation::Initialise(proto::Initialise {
            cluster_id: vec![7; 16],
            region: "eu-central-1".into(),
            sealed_roots: Vec::new(),
            domain_key: Some(proto::DomainKeyRecord::default()),
        });
        let create_account = Operation::CreateAccount(proto::CreateAccount {
            account: ACCOUNT,
            access_key_id: "AK1".into(),
            ..Default::default()
        });
        let ours = after(View::empty(), [initialise, create_account, create_key(COMMON_KEY)]);
        let theirs = after(ours.clone(), changes);
        let mut shortfalls = vec![Shortfall::between(&ours, &theirs, 1)];
        shortfalls.retain(|shortfall| !shortfall.is_empty());
        let plan = Plan {
            history: 0,
            action: Action::Begin,
            shortfalls,
            cautions: Vec::new(),
            must_stop: Vec::new(),
        };
        let keyring = Keyring::new(&RootKey::decode(&[1; 32]).unwrap()).unwrap();
        let mut survey = Survey::default();
        for (location, view) in [("ours", ours), ("theirs", theirs)] {
            let source = Source::new(SourceKind::Backup, location, &view);
            let state = RecoverySource::from_member(view, 1, &keyring);
            survey.histories.push(History::new(state, source));
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), CONFIG).unwrap();
        Self { config: Config::load(file.path()).unwrap(), survey, plan }
    }

    fn advice(&self) -> Advice<'_> {
        Advice {
            config: &self.config,
            is_running: false,
            is_drill: false,
            salvages: true,
            replaces_original: false,
            is_chosen: false,
            sources: &[],
        }
    }

    fn advice_in(&self, container: Container) -> ChartAdvice<'_> {
        ChartAdvice {
            chart: Chart::example(container),
            survey: &self.survey,
            plan: &self.plan,
            sources: &[],
            is_chosen: false,
            is_drill: false,
            salvages: true,
            replaces_original: false,
        }
    }

    fn left_to_do(&self) -> Vec<String> {
        self.advice().left_to_do(&self.survey, &self.plan)
    }
}

/// Returns the indented lines below the first line that has these words.
fn items<'a>(lines: &'a [String], words: &str) -> Vec<&'a str> {
    let below = lines.iter().skip_while(|line| !line.contains(words)).skip(1);
    below.take_while(|line| line.starts_with(' ')).map(|line| line.trim()).collect()
}

#[test]
fn an_added_key_brings_its_aliases_but_is_not_published() {
    let recovery = Recovery::lacking([
        create_key(NEW_KEY),
        create_alias("alias/new", NEW_KEY),
        create_alias("alias/well-known/jwks/a", NEW_KEY),
        create_alias("alias/common", COMMON_KEY),
    ]);
    let lines = recovery.left_to_do();
    assert_eq!(
        items(&lines, "keystead key enable"),
        [format!("key {NEW_KEY} of account {ACCOUNT}")]
    );
    let expected = [
        format!("alias alias/common of account {ACCOUNT}, for key {COMMON_KEY}"),
        format!("published key alias/well-known/jwks/a of account {ACCOUNT}, for key {NEW_KEY}"),
    ];
    assert_eq!(items(&lines, "Create those again"), expected);
    assert!(items(&lines, "keystead cluster salvage").is_empty());
}

#[test]
fn a_key_that_is_not_added_is_listed_with_its_source_and_its_alias() {
    let recovery = Recovery::lacking([create_key(NEW_KEY), create_alias("alias/new", NEW_KEY)]);
    let advice = Advice { salvages: false, ..recovery.advice() };
    let lines = advice.left_to_do(&recovery.survey, &recovery.plan);
    assert!(items(&lines, "keystead key enable").is_empty());
    assert_eq!(
        items(&lines, "keystead cluster salvage"),
        [format!("in the backup theirs: key {NEW_KEY} of account {ACCOUNT}")]
    );
    assert_eq!(
        items(&lines, "Create those again"),
        [format!("alias alias/new of account {ACCOUNT}, for key {NEW_KEY}")]
    );
}

#[test]
fn a_revoked_credential_gets_the_command_that_repeats_it() {
    let recovery = Recovery::lacking([
        Operation::RaiseVersion(proto::RaiseVersion { version: CLUSTER_VERSION }),
        Operation::RevokeCredentials(proto::RevokeCredentials {
            account: Some(ACCOUNT),
            target: Some(proto::revoke_credentials::Target::CredentialId("AK1".into())),
            ..Default::default()
        }),
    ]);
    let source = std::path::absolute("theirs").unwrap();
    assert_eq!(
        items(&recovery.left_to_do(), "revoked credentials"),
        [format!("keystead cluster salvage {} --repeat-revocations", source.display())]
    );
}

#[test]
fn a_revoked_key_is_listed_once_and_hides_no_mount_of_the_same_name() {
    let mount =
        proto::MountRecord { account: ACCOUNT, name: COMMON_KEY.into(), ..Default::default() };
    let recovery = Recovery::lacking([
        Operation::DisableKey(proto::DisableKey { key: key_ref(COMMON_KEY) }),
        Operation::PutMount(proto::PutMount { mount: Some(mount), previous: None }),
    ]);
    let revocation = format!("key {COMMON_KEY}: disabled there");
    let lines = recovery.left_to_do();
    assert_eq!(items(&lines, "Repeat those"), [revocation.as_str()]);
    assert_eq!(items(&lines, "Create those again"), [format!("mount {COMMON_KEY}")]);
    let lines = report::shortfalls(&recovery.survey, 0, &recovery.plan.shortfalls);
    assert_eq!(
        items(&lines, "lacks this"),
        [revocation, format!("mount {COMMON_KEY}: only there")]
    );
}

#[test]
fn each_plan_begins_as_the_manual_says_and_stops_the_node_only_to_change_its_data() {
    let mut recovery = Recovery::lacking([]);
    for (action, beginning, must_stop) in [
        (Action::Nothing, "Plan: nothing", false),
        (Action::Start, "Plan: no recovery", false),
        (Action::Rejoin, "Plan: set this node's data aside", true),
        (Action::Begin, "Plan: go on with history", true),
        (Action::Keep, "Plan: keep history", false),
    ] {
        recovery.plan.action = action;
        let running = Advice { is_running: true, ..recovery.advice() };
        let lines = running.describe_plan(&recovery.survey, &recovery.plan);
        assert!(lines.iter().any(|line| line.starts_with(beginning)), "{lines:?}");
        assert_eq!(running.obstacle(&recovery.plan).is_some(), must_stop, "{action:?}");
        assert_eq!(recovery.advice().obstacle(&recovery.plan), None);
    }
}

#[test]
fn only_a_plan_that_loses_something_asks_for_a_choice() {
    for (changes, must_choose) in [(None, false), (Some(create_key(NEW_KEY)), true)] {
        let recovery = Recovery::lacking(changes);
        let text = recovery.advice().after_plan(&recovery.survey, &recovery.plan).join("\n");
        let option = format!("`--choose {}`", recovery.survey.name_of(0));
        assert_eq!(text.contains(&option), must_choose, "{text}");
    }
}

#[test]
fn members_that_serve_another_history_must_stop_first() {
    let mut recovery = Recovery::lacking([]);
    recovery.plan.must_stop.push("kms-2".into());
    assert!(recovery.advice().obstacle(&recovery.plan).unwrap().contains("kms-2"));
    let chosen = ChartAdvice { is_chosen: true, ..recovery.advice_in(Container::RecoverJob) };
    let lines = Step::list(&chosen.detour().unwrap());
    assert_eq!(
        items(&lines, "kms-2"),
        ["kubectl --namespace keys scale statefulset kms --replicas 0"]
    );
}

#[test]
fn only_the_recover_job_begins_a_timeline_and_an_unread_member_needs_a_choice() {
    let mut recovery = Recovery::lacking([]);
    for container in [Container::Node, Container::PlanJob, Container::JoinJob] {
        assert!(recovery.advice_in(container).detour().is_some());
    }
    assert!(recovery.advice_in(Container::RecoverJob).detour().is_none());
    let problem = Problem::NoAnswer("timed out".into());
    recovery.survey.unread.push(Unread::new(SourceKind::Member, "kms-1", problem));
    assert!(recovery.advice_in(Container::RecoverJob).detour().is_some());
    let chosen = ChartAdvice { is_chosen: true, ..recovery.advice_in(Container::RecoverJob) };
    assert!(chosen.detour().is_none());
}

#[test]
fn the_upgrade_for_helm_repeats_the_arguments_of_the_command() {
    let recovery = Recovery::lacking([create_key(NEW_KEY)]);
    let sources = ["s3://bucket/ann's,old", "local.backup"].map(PathBuf::from);
    let advice = ChartAdvice {
        sources: &sources,
        is_drill: true,
        salvages: false,
        ..recovery.advice_in(Container::Node)
    };
    let choice = format!("--set recovery.choose={}", recovery.survey.name_of(0));
    let command = [
        "helm upgrade kms CHART --namespace keys --values VALUES --set recovery.step=recover",
        choice.as_str(),
        r"--set recovery.'sources[0]=s3://bucket/ann'\''s\,old'",
        "--set recovery.'sources[1]=upload'",
        "--set recovery.drill=true --set recovery.noSalvage=true",
    ];
    let lines = Step::list(&advice.detour().unwrap());
    assert_eq!(items(&lines, "Let a Job recover"), [command.join(" ")]);

    let advice = ChartAdvice { replaces_original: true, ..recovery.advice_in(Container::Node) };
    let lines = Step::list(&advice.detour().unwrap());
    assert!(items(&lines, "Let a Job recover")[0].ends_with("--set recovery.replaceOriginal=true"));
}

#[test]
fn a_missing_key_is_listed_once_for_all_histories() {
    let mut survey = Recovery::lacking([create_key(NEW_KEY)]).survey;
    survey.histories.extend(Recovery::lacking([create_key(NEW_KEY)]).survey.histories);
    let of_one = report::shortfalls(&survey, 0, &survey.shortfalls(0));
    let of_all = report::contenders(&survey, &[0, 1, 2, 3]);
    for lines in [&of_one, &of_all] {
        assert_eq!(lines.iter().filter(|line| line.contains(NEW_KEY)).count(), 1, "{lines:?}");
    }
    let heading = format!("missing from {} and {}:", survey.name_of(0), survey.name_of(2));
    assert_eq!(items(&of_all, &heading), [format!("key {NEW_KEY} of account {ACCOUNT}")]);
}
