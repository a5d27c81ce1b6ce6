//! The health of the cluster, and what one node measures about itself.

crate::messages! {
    /// For the account that the setting `health.account` names. Its output is that of
    /// `keystead health --json`.
    pub struct GetClusterHealth {}

    /// For operators.
    pub struct GetNodeHealth {}

    pub struct NodeHealth {
        /// The last hour, oldest first. It is empty if metrics are off.
        pub traffic: Vec<Traffic>,
        pub disks: Vec<Disk>,
        /// The file of each certificate, and when it expires.
        pub certificates: Vec<(String, u64)>,
    }

    /// The requests of an interval.
    pub struct Traffic {
        pub end: u64,
        pub requests_per_second: f64,
        pub errors_per_second: f64,
        /// The upper bound of the histogram's bucket; absent without requests.
        pub p99_seconds: Option<f64>,
    }

    pub struct Disk {
        pub volume: String,
        pub available_bytes: u64,
        pub size_bytes: u64,
    }
}
