//! Starts the renewal of the node's certificate, and of those of its operators.

use std::sync::Arc;

use keystead_admin::AdminListener;
use keystead_config::Config;
use keystead_lifecycle::renewal::{NodeRenewal, OperatorTrust};
use keystead_net::tls::ServedChain;
use keystead_server::ServedRegion;
use tokio::task::JoinSet;

pub(crate) struct Renewals {
    pub(crate) of_node: Arc<NodeRenewal>,
    of_operators: Option<Arc<OperatorTrust>>,
}

impl Renewals {
    pub(crate) fn new(
        config: &Config,
        served: &[ServedChain],
        operators: Option<&AdminListener>,
    ) -> Self {
        let file = config.tls.as_ref().map(|(certificate, _)| certificate.as_path());
        let listeners = served.iter().filter(|chain| Some(chain.file()) == file).cloned();
        let of_node = NodeRenewal::start(&config.data_dir, config.renews_tls, listeners.collect());
        Self { of_node: Arc::new(of_node), of_operators: operators.map(AdminListener::trust) }
    }

    /// The tasks end when the result is dropped.
    pub(crate) fn spawn(self, region: &Arc<ServedRegion>) -> JoinSet<()> {
        let Self { of_node, of_operators } = self;
        let (mut tasks, served) = (JoinSet::new(), region.clone());
        tasks.spawn(async move { of_node.run(&served.server, &served.enrolment).await });
        if let Some(trust) = of_operators {
            let server = region.server.clone();
            trust.follow(&server);
            tasks.spawn(async move { trust.run(&server).await });
        }
        tasks
    }
}
