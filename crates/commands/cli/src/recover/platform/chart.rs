//! The commands of Helm and kubectl for a recovery. `templates/_recovery.tpl` of the chart explains its steps.

use std::env;
use std::path::Path;

use keystead_config::Config;

use super::step::Step;

const DATA_DIR: &str = "/var/lib/keystead";

/// A release of the Helm chart, as seen from one of its containers.
pub struct Chart {
    pub container: Container,
    /// The pod whose volume is the data directory.
    pub pod: String,
    release: String,
    namespace: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Container {
    /// That of a node, which runs for as long as the container does.
    Node,
    PlanJob,
    RecoverJob,
    JoinJob,
}

impl Chart {
    /// Reads the variables that the chart sets. Earlier programs ignore them.
    pub fn detect(config: &Config) -> Option<Self> {
        if config.data_dir != Path::new(DATA_DIR) {
            return None;
        }
        let container = match env::var("KEYSTEAD_HELM_STEP").as_deref() {
            Ok("plan") => Container::PlanJob,
            Ok("recover") => Container::RecoverJob,
            Ok("join") => Container::JoinJob,
            _ => Container::Node,
        };
        Some(Self {
            container,
            pod: config.name.clone(),
            release: env::var("KEYSTEAD_HELM_RELEASE").ok()?,
            namespace: env::var("KEYSTEAD_HELM_NAMESPACE").ok()?,
        })
    }

    /// Returns the pod `kms-0` of the release `kms`, in the namespace `keys`.
    #[cfg(test)]
    pub fn example(container: Container) -> Self {
        Self { container, pod: "kms-0".into(), release: "kms".into(), namespace: "keys".into() }
    }

    /// Returns the steps that run `keystead recover` in a Job, with further values of `recovery`.
    pub fn recover(&self, values: &[String]) -> Vec<Step> {
        let purpose = "Let a Job recover the cluster. That stops the first pod; leave the others \
                       running, and delete no claim.";
        self.run_jobs(purpose, "recover", values)
    }

    /// Returns the steps that search further than a pod can.
    pub fn search_further(&self) -> Vec<Step> {
        let purpose = "Let a Job search the backups of all pods. For a further source, add `--set \
                       'recovery.sources={s3://BUCKET/PREFIX}'`, with `upload` for a file of yours. For \
                       a volume whose pod does not run, add `--set 'recovery.claims={CLAIM}'`.";
        self.run_jobs(purpose, "plan", &[])
    }

    /// Returns the steps after a Job has begun a new incarnation.
    pub fn after_beginning(&self, is_drill: bool) -> Vec<Step> {
        if is_drill {
            let end = "Decrypt something. Then uninstall this release, and delete its claims and its \
                       copy of the seal. On the real cluster, run `keystead backup record-drill`.";
            return vec![self.start_pods(), Step::new(end, [])];
        }
        let purpose = format!(
            "Start {}, and let Jobs prepare the other volumes to join it. They compare the old data \
             and set it aside, so delete no claim.",
            self.pod
        );
        self.run_jobs(&purpose, "join", &[format!("fromPod={}", self.pod)])
    }

    pub fn start_pods(&self) -> Step {
        let purpose = match self.container {
            Container::JoinJob => "When all Jobs have succeeded, start all pods.",
            _ => "Start all pods.",
        };
        self.upgrade(purpose, &[])
    }

    /// Returns the steps that give this pod a new volume. A StatefulSet cannot stop a pod between two others.
    pub fn replace_volume(&self) -> Vec<Step> {
        let claim = format!("persistentvolumeclaim data-{}", self.pod);
        let volume = self.kubectl(&format!("get {claim} --output jsonpath='{{.spec.volumeName}}'"));
        let patch = r#"{"spec": {"persistentVolumeReclaimPolicy": "Retain"}}"#;
        let retain = format!("kubectl patch persistentvolume \"$({volume})\" --patch '{patch}'");
        let delete_claim = self.kubectl(&format!("delete {claim} --wait=false"));
        let delete_pod = self.kubectl(&format!("delete pod {}", self.pod));
        vec![
            Step::new("Let the volume outlive its claim, or take a snapshot of it:", [retain]),
            Step::new(
                "Give the pod a new volume, with which it joins:",
                [delete_claim, delete_pod],
            ),
        ]
    }

    pub fn recover_in(&self, pod: &str) -> String {
        self.kubectl(&format!("exec -it {pod} -- keystead recover"))
    }

    pub fn delete_jobs(&self) -> String {
        self.kubectl(&format!("delete jobs {} --cascade=foreground", self.job_selector()))
    }

    pub fn stop_pods(&self) -> String {
        let name = self.pod.rsplit_once('-').map_or(&*self.pod, |(name, _)| name);
        self.kubectl(&format!("scale statefulset {name} --replicas 0"))
    }

    pub fn kubectl(&self, arguments: &str) -> String {
        format!("kubectl --namespace {} {arguments}", self.namespace)
    }

    /// Helm's `--wait` is of no use here, because it also waits for pods that cannot get ready.
    fn run_jobs(&self, purpose: &str, step: &str, values: &[String]) -> Vec<Step> {
        let values = [&[format!("step={step}")], values].concat();
        let jobs = format!("{}={step}", self.job_selector());
        let has_ended = "jsonpath='{.status.conditions[0].status}'=True";
        let wait = self.kubectl(&format!("wait jobs {jobs} --for={has_ended} --timeout 1h"));
        let logs = self.kubectl(&format!("logs {jobs} --container recover --tail=-1"));
        vec![
            self.upgrade(purpose, &values),
            Step::new("Wait, and do what the log says:", [wait, logs]),
        ]
    }

    fn job_selector(&self) -> String {
        format!("--selector app.kubernetes.io/instance={},keystead/recovery-step", self.release)
    }

    fn upgrade(&self, purpose: &str, values: &[String]) -> Step {
        let Self { release, namespace, .. } = self;
        let mut words =
            vec![format!("helm upgrade {release} CHART --namespace {namespace} --values VALUES")];
        words.extend(values.iter().map(|value| format!("--set recovery.{value}")));
        Step::new(
            format!("{purpose} CHART and VALUES are those of your usual upgrades:"),
            [words.join(" ")],
        )
    }
}
