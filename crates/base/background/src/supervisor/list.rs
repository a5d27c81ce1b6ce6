//! The one list of supervised tasks. The tests in `tests/tasks` make each of them fail.

use std::time::Duration;

use super::declaration::{Declaration, Lifetime, tasks};

/// The limit for work on memory, small files and the network, whose waits all end within seconds.
const QUICK: Duration = Duration::from_secs(5 * 60);
/// The limit for work that grows with the state, or that waits for a storage location or an HSM. A test
/// restore may take an hour.
const SLOW: Duration = Duration::from_secs(2 * 60 * 60);

tasks! {
    /// A task whose unexpected end stops the process. Either the process is useless without it, or it
    /// may have left state in memory that only a restart makes consistent again.
    pub enum EssentialTask {
        // Raft. The finite tasks end with consensus, as after a fork.

        /// Any task of openraft: its core, the state machine, the timers and the replication.
        Consensus: Finite;
        /// Syncs the log.
        LogFlusher: Finite;
        /// Writes the proposed commands to the log, in batches.
        ProposalBatches: Finite;
        /// Confirms that the View is current, for the requests that wait at the barrier.
        BarrierRounds: Finite;
        /// Confirms the leadership, for the barriers of other members.
        ReadIndexRounds: Finite;
        /// Compares the clocks of the members.
        ClockComparison: Endless, periodic(QUICK);
        /// Keeps a node with a full disk or a diverged state from leading.
        LeaderFitness: Endless, periodic(QUICK);
        /// Pauses a leader that no majority answers.
        QuorumLossPause: Endless, periodic(QUICK);
        /// Logs each new leader.
        LeaderLog: Finite;
        /// Writes the changed rows of the state to the database.
        RowWriter: Finite, periodic(QUICK);
        /// Starts a snapshot when enough entries were applied.
        Snapshots: Finite;
        /// Checks that this disk was not rolled back, and lets the other members check theirs.
        RollbackDetection: Endless, periodic(QUICK);
        /// Compares the digest of the state with those of the other members.
        StateComparison: Endless, periodic(QUICK);
        /// Compares the history with those of the other members.
        HistoryComparison: Endless, periodic(QUICK);
        /// Notes for how long the cluster has been serving.
        ServiceRecord: Endless, periodic(QUICK);
        /// Hands the leadership over when the disk hangs.
        HungDiskHandover: Finite, periodic(QUICK);
        /// Completes a change of the voters whose leader has failed halfway.
        MembershipCompletion: Endless, periodic(QUICK);

        // The audit trail, without which a node answers no request. The threads end with the trail.

        /// Writes the audit records.
        AuditWriter: Finite;
        /// Syncs the audit records.
        AuditSync: Finite;
        /// Copies the audit records of a development node to standard error.
        AuditEcho: Finite;

        // Listeners. The finite ones end when the process begins to stop.

        /// Accepts the clients of a node, of a gateway or of the team's console.
        ClientListener: Finite;
        /// Accepts KMIP clients.
        KmipListener: Finite;
        /// Accepts remote operators.
        OperatorListener: Finite;
        /// Accepts the nodes of other Regions.
        RegionListener: Finite;
        /// Accepts the other members, and nodes that join.
        MemberListener: Endless;
        /// Accepts local operators.
        AdminSocket: Endless;
        /// Serves `/healthz`, `/readyz` and `/metrics`.
        OperationsPort: Endless;

        // A development node.

        /// Serves the console of a development node.
        DevelopmentConsole: Endless;
        /// Creates the example, and prints the link to the console. A second run would repeat both.
        DevelopmentGreeting: Finite;
    }
}

tasks! {
    /// A task that restarts after an unexpected end. A restart must be safe at any point of its work.
    pub enum Job {
        // The process.

        /// Logs the health conditions, and updates their metrics.
        HealthWatch: Endless, periodic(QUICK);
        /// Checks whether the node would start again.
        RestartCheck: Endless, periodic(SLOW);
        /// Logs when the node stops being ready.
        ReadinessLog: Finite, periodic(QUICK);
        /// Refreshes the metrics that no event updates.
        MetricsRefresh: Endless, periodic(QUICK);
        /// Loads a listener's certificate when its files change.
        TlsReload: Endless, periodic(QUICK);

        // Keys.

        /// Deletes, expires, rotates and rewraps the keys that are due, and raises the cluster version.
        DueWork: Endless, periodic(QUICK);
        /// Erases deleted key material from the disk.
        Erasure: Endless, periodic(SLOW);
        /// Reports when keys and identities were last used.
        UsageReports: Endless, periodic(QUICK);
        /// Keeps one task for each custom key store, on the leader.
        KeyStores: Endless, periodic(QUICK);
        /// Connects or disconnects one custom key store.
        KeyStoreConnection: Finite;
        /// Destroys the HSM keys of deleted keys in one custom key store.
        KeyStoreCleanup: Endless, periodic(SLOW);
        /// Keeps one task for each connected Region.
        RegionSenders: Endless, periodic(QUICK);
        /// Sends the changes of multi-Region keys to one Region.
        RegionSender: Finite, periodic(QUICK);

        // Members, seals and certificates.

        /// Asks for the membership, and notices when the node was removed.
        Enrolment: Finite, periodic(QUICK);
        /// Stays connected to all members.
        MemberCalls: Endless, periodic(QUICK);
        /// Looks for seeds of other clusters, and for members that share an address.
        AddressCheck: Endless, periodic(QUICK);
        /// Saves the addresses of the other members.
        RememberedSeeds: Endless, periodic(QUICK);
        /// Records this machine and its settings in the state.
        MachineRecord: Endless, periodic(QUICK);
        /// Keeps the automatic seals open.
        SealOpening: Endless, periodic(SLOW);
        /// Renews the certificate that the node shows to other members.
        MemberCertificate: Endless, periodic(QUICK);
        /// Renews the certificate that the node shows to clients.
        NodeCertificate: Finite, periodic(QUICK);
        /// Keeps the issuer and the expiries of the operators' certificates.
        OperatorCertificates: Endless, periodic(QUICK);
        /// Saves the names of the excluded operators, for a sealed node.
        ExcludedOperators: Endless, periodic(QUICK);
        /// Fetches the keys of OIDC issuers.
        IssuerKeys: Endless, periodic(QUICK);

        // The audit trail.

        /// Reopens the audit file at SIGHUP.
        AuditReopening: Endless;
        /// Reports the trail for the first time, for which requests wait.
        AuditFirstReport: Finite, periodic(QUICK);
        /// Writes the records of changes that other members have proposed.
        AuditChanges: Endless, periodic(QUICK);
        /// Signs the trail, and anchors it in the state.
        AuditAnchoring: Endless, periodic(SLOW);
        /// Copies from other members the records of changes that this node lacks.
        AuditChangeCopies: Endless, periodic(SLOW);
        /// Counts, packs and drops records.
        AuditMaintenance: Endless, periodic(SLOW);
        /// Delivers the trail to S3.
        AuditDelivery: Endless, periodic(SLOW);
        /// Looks for gaps in the trail.
        AuditGapWatch: Endless, periodic(SLOW);

        // Scheduled backups.

        /// Writes, tests and removes the scheduled backups.
        Backups: Endless, periodic(SLOW);
        /// Copies the backups to one storage location.
        BackupCopies: Endless, periodic(SLOW);
        /// Updates the metrics of the backups' ages.
        BackupMetrics: Endless, periodic(QUICK);

        // The archive. All but the first of these run once for each storage location.

        /// Keeps the setting `backup.archive_before_use` in the state.
        StrictArchiveSetting: Endless, periodic(QUICK);
        /// Compares a starting node with the archive, and then runs the jobs that write, until a fork.
        Archive: Finite;
        /// Writes the segments.
        ArchiveWriter: Endless, periodic(SLOW);
        /// Writes, tests and removes the base backups.
        ArchiveBases: Endless, periodic(SLOW);
        /// Lets the key material serve that the archive has.
        ArchiveConfirmation: Endless, periodic(QUICK);
        /// Notes the times of changes, from which the archive's lag is computed.
        ArchiveLag: Finite, periodic(QUICK);
        /// Lists this cluster's files, and looks for other histories among them.
        ArchiveSurvey: Endless, periodic(SLOW);
        /// Looks for the archives of other timelines.
        ArchiveTimelines: Endless, periodic(SLOW);
        /// Logs the other histories that were found.
        ArchiveConflictLog: Endless, periodic(QUICK);
        /// Records that the cluster has served beside a copy of itself.
        ArchiveForkRecord: Endless, periodic(SLOW);
        /// Shows a restore on another machine that this cluster still runs.
        ArchiveRollCalls: Endless, periodic(SLOW);

        // Gateways and the team's console.

        /// Calls the cluster after the start, so that the log shows a mistake early.
        GatewayProbe: Finite;
        /// Moves the XKS proxy to the endpoint of its profile, once that answers.
        EndpointChoice: Finite, periodic(QUICK);
    }
}
