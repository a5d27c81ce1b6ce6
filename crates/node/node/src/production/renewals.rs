//! Starts the renewal of the node's certificate, and of those of its operators.

use std::sync::Arc;

use keystead_admin::AdminListener;
use keystead_background::{Job, TaskHandle};
use keystead_config::Config;
use keystead_lifecycle::renewal::{NodeRenewal, OperatorTrust};
use keystead_net::tls::ServedChain;
use keystead_server::ServedRegion;

pub(super) struct Renewals {
    pub(super) of_node: Arc<NodeRenewal>,
    of_operators: Option<Arc<OperatorTrust>>,
}

impl Renewals {
    pub(super) fn new(
        config: &Config,
        served: &[ServedChain],
        operators: Option<&AdminListener>,
    ) -> Self {
        let file = config.tls.as_ref().map(|(certificate, _)| certificate.as_path());
        let listeners = served.iter().filter(|chain| Some(chain.file()) == file).cloned();
        let of_node = NodeRenewal::start(&config.data_dir, config.renews_tls, listeners.collect());
        Self { of_node: Arc::new(of_node), of_operators: operators.map(AdminListener::trust) }
    }

    /// The jobs end when the result is dropped.
    pub(super) fn spawn(self, region: &Arc<ServedRegion>) -> Vec<TaskHandle> {
        let context = (self.of_node, region.clone());
        let mut jobs = vec![Job::NodeCertificate.spawn(context, |(renewal, region)| async move {
            renewal.run(&region.server, &region.enrolment).await;
        })];
        if let Some(trust) = self.of_operators {
            trust.follow(&region.server);
            let context = (trust, region.server.clone());
            jobs.push(Job::OperatorCertificates.spawn(context, |(trust, server)| async move {
                trust.run(&server).await;
            }));
        }
        jobs
    }
}
