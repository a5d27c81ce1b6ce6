//! The option that gives a gateway an operations port.

use std::net::SocketAddr;
use std::sync::Arc;

use clap::Args;
use keystead_gateways::monitoring::{Gateway, start_operations_port};

#[derive(Args)]
pub struct MonitoringArguments {
    /// Address for /healthz, /readyz and /metrics, in plain HTTP; default: none.
    #[arg(long, env = "KEYSTEAD_OPERATIONS_LISTEN", value_name = "ADDR", value_parser = keystead_config::parse_address)]
    operations_listen: Option<SocketAddr>,
}

impl MonitoringArguments {
    pub async fn start<G: Gateway>(&self, gateway: Arc<G>) {
        if let Some(address) = self.operations_listen {
            start_operations_port(address, gateway).await;
        }
    }
}
