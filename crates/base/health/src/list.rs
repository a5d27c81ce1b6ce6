//! The one list of health conditions.

use crate::condition::{Scope, Severity, conditions};

conditions! {
    // Whether a node serves.

    /// The members have different histories, and each may have the only copy of a key.
    Forked: Critical, Member, "docs/recover/lost-data.md#the-history-has-forked", "KeysteadHistoryForked"
        => "Keep every data directory, and run `keystead recover`.";
    /// The cluster was rolled back: its archive has changes that it lacks.
    BehindArchive: Critical, Member, "docs/recover/lost-data.md#the-cluster-and-its-archive-disagree", "KeysteadHistoryForked"
        => "Keep every data directory, and run `keystead recover`.";
    /// The archive shows that a recovery or a restore has replaced this cluster.
    Replaced: Critical, Member, "docs/recover/lost-data.md#the-cluster-and-its-archive-disagree", "KeysteadHistoryForked"
        => "Keep every data directory, and run `keystead recover`.";
    /// Nodes from before and after a recovery or a restore run side by side.
    OtherIncarnation: Critical, Cluster, "docs/recover/lost-data.md#the-cluster-and-its-archive-disagree", "KeysteadOtherIncarnation"
        => "Keep every data directory, and run `keystead recover`.";
    /// The state of this node differs from the majority's.
    Diverged: Critical, Member, "docs/recover/lost-data.md#a-member-has-diverged", "KeysteadStateDiverged"
        => "If the other members run a release before 0.4.0, upgrade one: their disks may have \
            been rolled back. Otherwise run `keystead cluster repair` while the node runs. It \
            keeps a backup of this state for `keystead cluster salvage`.";
    /// The states of the members differ, and no majority agrees.
    StatesDiffer: Critical, Cluster, "docs/recover/lost-data.md#a-member-has-diverged", "KeysteadStatesDiffer"
        => "Start or upgrade the missing members. If no majority agrees then, compare their \
            backups, and run `keystead cluster repair --from NODE` on the wrong ones.";
    /// A seed of this node belongs to another cluster; `keystead node status` names it.
    SeparateClusters: Critical, Member, "docs/recover/node-down.md", "KeysteadSeparateClusters"
        => "If `cluster init` ran on several machines, each has its own keys: send all clients to \
            one node, keep every data directory, and follow \
            docs/recover/node-down.md#the-nodes-form-separate-clusters. Otherwise correct cluster.seeds.";
    /// Several members advertise the same address; `keystead node status` names them.
    SharedAddress: Warning, Cluster, "docs/recover/node-down.md", "KeysteadSharedAddress"
        => "Set cluster.advertise on each node to its own host and port, and restart the nodes one \
            at a time. If one of these members no longer exists, run `keystead cluster remove`.";
    /// The node reaches no leader that has a quorum.
    NoQuorum: Critical, Member, "docs/recover/lost-data.md#the-majority-is-lost", "KeysteadNoLeader"
        => "Start the missing members with their disks, and unseal those that are sealed. If they \
            run, compare their clocks, and look for refused connections in the log. If disks are \
            lost, keep every data directory, and run `keystead recover`.";
    /// The node waits for a seal.
    Sealed: Critical, Member, "docs/recover/node-down.md#a-node-is-sealed", "KeysteadNodeSealed"
        => "Run `keystead unseal`.";
    /// The node is starting.
    Starting: Warning, Member, "docs/recover/node-down.md", "KeysteadNodeNotReady"
        => "Wait, and read its log.";
    /// The node is shutting down.
    Stopping: Warning, Member, "docs/recover/node-down.md"
        => "Wait until it has started again. Restart no other member meanwhile.";
    /// The node serves no requests.
    NotReady: Critical, Member, "docs/recover/node-down.md", "KeysteadNodeNotReady"
        => "Keep every data directory, and look up the reason in docs/recover/symptoms.md. \
            `keystead node status` and the page /readyz show whether it still applies.";
    /// A member does not answer, so the cluster tolerates fewer failures.
    MemberUnreachable: Warning, Member, "docs/recover/node-down.md", "KeysteadMemberUnreachable"
        => "Run `keystead diagnose` on its machine, and start or unseal it. If it runs, compare \
            the clocks of the members, and check the network between them. If it will not return, \
            replace the machine, or run `keystead cluster remove`. Restart no other member meanwhile.";
    /// No seal of the node's configuration would open it after a restart.
    SealLost: Critical, Member, "docs/recover/node-down.md#a-node-is-sealed", "KeysteadSealLost"
        => "Do not restart it. Restore its seal file, its token or its other KMS, or add a seal; \
            `keystead seal status` shows the result.";
    /// For five minutes, more than 1 % of the requests have failed with internal errors.
    InternalErrors: Critical, Member, "docs/reference/messages.md", "KeysteadInternalErrors"
        => "Read the cause in the node's log. If no other condition explains it, report it with \
            the output of `keystead diagnose`.";
    /// For 15 minutes, the node has throttled more than one request per second.
    Throttling: Warning, Member, "docs/operate/configuration.md#quotas", "KeysteadThrottling"
        => "Search the audit trail for ThrottlingException to find the caller. Raise its quota, or \
            give the nodes more processors.";
    /// There were elections in more than five of the last 15 minutes.
    FrequentElections: Warning, Cluster, "docs/operate/members.md#slow-disks-and-distant-sites", "KeysteadFrequentElections"
        => "Look for members that restart or lack processor time, for slow disks, and for packet \
            loss. Between distant sites, raise cluster.election_timeout.";
    /// Another Region has not answered for a minute.
    RegionUnreachable: Warning, Cluster, "docs/operate/regions.md", "KeysteadRegionUnreachable"
        => "Read the error in `keystead region status`, and check the network. Changes wait, and \
            are not lost. Fail over only if that Region will not return.";
    /// Changes of multi-Region keys have waited for another Region for over five minutes.
    RegionLags: Warning, Cluster, "docs/operate/regions.md", "KeysteadRegionLags"
        => "Run `keystead health` in that Region, and `keystead region status` on the leader here.";

    // Whether a running node would start again.

    /// The node would not start with its present configuration, or with the files that this names.
    WouldNotStart: Critical, Member, "docs/recover/would-not-start.md#the-configuration-is-wrong"
        => "Do not restart it. Correct the setting or the file, and run `keystead health` again.";
    /// The files of the running node's database are damaged or missing.
    DatabaseDamaged: Critical, Member, "docs/recover/would-not-start.md#the-database-is-damaged";
    /// The other members reject the node's join secret, so it could not heal or join again.
    JoinSecretDiffers: Warning, Member, "docs/recover/would-not-start.md#the-join-secret-differs";

    // The background tasks of a node.

    /// A background task has ended unexpectedly within the last ten minutes, which is a bug.
    TaskFailed: Critical, Member, "docs/recover/node-down.md#a-background-task-fails-or-hangs", "KeysteadTaskFaults"
        => "The node retries the work automatically. Report the problem with the output of `keystead \
            diagnose`. If the task keeps failing while the other members are well, restart the node.";
    /// Periodic work has not ended a run for too long, so it may hang.
    TaskLate: Critical, Member, "docs/recover/node-down.md#a-background-task-fails-or-hangs", "KeysteadTaskFaults"
        => "Check the disk, the storage location or the HSM that the task uses. If that is well, \
            save the output of `keystead diagnose`. Then restart the node while the other members \
            are well, and report the problem.";

    // A node that is stopped. Only `keystead diagnose` on its machine finds these.

    /// The disk of this node was rolled back, and the node refuses to start on it.
    RolledBack: Critical, Member, "docs/recover/lost-data.md#one-disk-or-machine-is-lost", "KeysteadNodeDown"
        => "Keep every data directory, and run `keystead recover`.";
    /// The database of this node is damaged.
    Damaged: Critical, Member, "docs/recover/lost-data.md#one-disk-or-machine-is-lost", "KeysteadNodeDown"
        => "Keep every data directory, and run `keystead recover`.";
    /// The data directory belongs to no cluster.
    Empty: Critical, Member, "docs/recover/lost-data.md#one-disk-or-machine-is-lost", "KeysteadNodeDown"
        => "Check that the right disk is mounted. If other members serve, start the node to let it \
            join. Otherwise run `keystead recover`: on a machine that still has its data, if there \
            is one.";
    /// The node is stopped or hangs. It has recorded no fault of its disk.
    NoAnswer: Critical, Member, "docs/recover/node-down.md", "KeysteadNodeDown"
        => "Read its log, and under systemd `systemctl status keystead`. Start it with `keystead \
            server`, which checks the disk and asks the members. If the cluster was recovered \
            without it, run `keystead recover` first.";
    /// The node does not answer, and its data directory cannot be read.
    Unknown: Critical, Member, "docs/recover/node-down.md", "KeysteadNodeDown"
        => "Repeat this as the user that runs the node. If that fails too, check the disk.";

    // Disks and clocks.

    /// The node takes no changes, because its disk is almost full.
    DiskFull: Critical, Member, "docs/recover/node-down.md#a-data-disk-is-full", "KeysteadDiskFull"
        => "Free some space, but delete nothing in the data directory.";
    /// The data volume has less than 15 % and less than 5 GB free.
    DiskLow: Warning, Member, "docs/recover/node-down.md#a-data-disk-is-full", "KeysteadDiskLow"
        => "Enlarge the volume or free some space, but delete nothing in the data directory.";
    /// For ten minutes, more than 1 % of the disk's syncs have taken over 100 ms.
    SlowDisk: Warning, Member, "docs/operate/members.md#slow-disks-and-distant-sites", "KeysteadSlowDisk"
        => "Move other work off this disk, or use a faster one.";
    /// Deleted key material has been on the disk for longer than keys.erase_within.
    ErasureLate: Warning, Member, "docs/use/keys.md#erase-deleted-key-material", "KeysteadErasureLate"
        => "Read the reason in the node's log, such as too little space to rewrite the database.";
    /// The cluster clock is ahead of this machine's.
    ClockAhead: Critical, Member, "docs/recover/clock-jumps.md"
        => "Correct the clocks of all members. If it is still ahead, run `keystead cluster \
            reset-time`.";
    /// The cluster clock has jumped ahead, so deletions are postponed.
    ClockLeapt: Critical, Cluster, "docs/recover/clock-jumps.md", "KeysteadClockLeapt"
        => "Compare the cluster clock with a clock that you trust. If it is right, run `keystead \
            cluster confirm-time`, which deletes the keys that are due. If it is wrong, correct the \
            clocks of all members, and run `keystead cluster reset-time`.";
    /// For ten seconds, the clock of a member has been off by more than two seconds.
    ClockOffset: Warning, Cluster, "docs/recover/clock-jumps.md#one-clock-is-wrong", "KeysteadClockOffset"
        => "Repair the time synchronisation of the node that the leader's log names.";

    // Members that heal, and disks that hang.

    /// A sync of the node's data disk does not end.
    DiskHangs: Critical, Member, "docs/operate/members.md#a-disk-hangs";
    /// The node's database is damaged, and the cluster has not confirmed that it may join again.
    HealingWaits: Critical, Member, "docs/operate/members.md#a-database-is-damaged";
    /// The node has set a damaged database aside, which still takes space.
    DataSetAside: Warning, Member, "docs/operate/members.md#a-database-is-damaged";
    /// Healing has removed a machine whose disk still has the cluster's keys.
    RemovedDiskHasKeys: Advice, Cluster, "docs/operate/members.md#if-somebody-else-may-get-a-disk";
    /// The setting `cluster.heal` is off.
    HealingOff: Advice, Member, "docs/operate/members.md#healing";

    // The setup that members share.

    /// A member's settings differ from those of its cluster.
    SettingsDiffer: Warning, Member, "docs/operate/configuration.md#when-members-differ";
    /// The cluster had a setting that none of its present machines has, as after a restore.
    SettingsLost: Warning, Member, "docs/operate/configuration.md#when-members-differ";

    // The certificates of nodes, operators and CAs.

    /// A certificate that the node serves expires soon, or has expired.
    CertificateExpires: Warning, Member, "docs/recover/node-down.md#a-certificate-has-expired", "KeysteadCertificateExpires";
    /// A CA that the node uses expires soon, or has expired.
    CaExpires: Warning, Member, "docs/operate/monitoring.md#expiry", "KeysteadCaExpires";
    /// A CA of the recovery kit expires within a year, and needs a rotation.
    KitCaExpires: Warning, Cluster, "docs/operate/certificates.md#rotate-the-cas";
    /// The node does not renew its certificate from the recovery kit.
    NodeRenewalOff: Advice, Member, "docs/operate/certificates.md#turn-renewal-on";
    /// The node should renew its certificate, but has no issuer for it.
    NodeIssuerMissing: Warning, Member, "docs/operate/certificates.md#how-nodes-renew-their-certificates";
    /// The node could not make a certificate that passes its check, and keeps its present one.
    NodeRenewalFails: Warning, Member, "docs/operate/certificates.md#how-nodes-renew-their-certificates";
    /// The node's issuer is from 0.6.0, and some TLS libraries refuse its chain.
    NodeIssuerOutdated: Advice, Member, "docs/operate/certificates.md#replace-the-issuers-of-060";
    /// The cluster's state has the issuers of its machines, so every backup has them too.
    IssuersInBackups: Advice, Cluster, "docs/operate/certificates.md#replace-the-issuers-of-060";
    /// An operator's certificate expires soon, or has just expired.
    OperatorCertificateExpires: Warning, Cluster, "docs/operate/certificates.md#if-a-profile-has-expired";
    /// The cluster does not renew the certificates of operators.
    OperatorRenewalOff: Advice, Cluster, "docs/operate/certificates.md#turn-renewal-on";
    /// Since a restore, the renewal of operators waits for a check of the exclusions.
    OperatorRenewalPaused: Warning, Cluster, "docs/operate/certificates.md#how-profiles-renew-their-certificates";

    // The space of the audit trail.

    /// At its rate of growth, a disk with audit records, data or backups is full within two months.
    DiskFillsUp: Warning, Member, "docs/audit/audit-storage.md#warnings-before-space-runs-out";
    /// The node drops undelivered audit records for space, or will within two months.
    AuditRecordsAtRisk: Warning, Member, "docs/audit/audit-storage.md#warnings-before-space-runs-out";
    /// Within two months, the trail reaches the size limit at which the node stops.
    AuditLimitNears: Warning, Member, "docs/audit/audit-storage.md#warnings-before-space-runs-out",
        "KeysteadAuditNearLimit";
    /// The node may not drop audit records when its disk is full.
    DropForSpaceOff: Advice, Member, "docs/audit/audit-storage.md#minimum-free-space";

    // What a recovery has left.

    /// A salvage has left revocations of its source, so revoked credentials may work.
    RevocationsNotRepeated: Advice, Cluster, "docs/recover/undo-a-mistake.md#repeat-revocations";

    // What else expires.

    /// Imported key material expires soon, and its key then stops working.
    KeyMaterialExpires: Warning, Cluster, "docs/use/keys.md#import-key-material", "KeysteadKeyMaterialExpires"
        => "Import the same material again with `keystead key import`, with a later expiry or \
            none.";
    /// The certificate of a KMIP client expires soon, or has expired.
    KmipCertificateExpires: Warning, Cluster, "docs/use/kmip.md#renew-or-remove-a-certificate", "KeysteadKmipCertificateExpires"
        => "Renew the certificate, give the new one to the client, and then remove the old one.";
    /// A KMIP certificate that was enrolled by its fingerprint has not shown its expiry yet.
    KmipExpiryUnknown: Advice, AllMembers, "docs/use/kmip.md#renew-or-remove-a-certificate"
        => "Let the client connect once, or remove the certificate.";

    // Faults of the audit trail.

    /// The node cannot write its audit trail, so it serves no requests.
    AuditFailing: Critical, Member, "docs/recover/archive-failing.md#the-audit-trail-cannot-be-written", "KeysteadAuditFailing"
        => "Make room on the audit volume, or correct its permissions. Never delete files in \
            audit.directory.";
    /// Audit files are not as the node wrote them.
    AuditDamaged: Warning, Member, "docs/recover/archive-failing.md#audit-records-were-changed-or-damaged", "KeysteadAuditDamaged"
        => "Run `keystead audit verify`, which names them. Unless the disk is faulty, treat it as \
            tampering. Afterwards move the folder `evidence` and any foreign files out of \
            audit.directory, and restart the node.";
    /// The audit trail lacks records that the node had signed.
    AuditTreeRestarted: Warning, Member, "docs/recover/archive-failing.md#audit-records-were-changed-or-damaged", "KeysteadAuditTreeRestarted"
        => "Run `keystead audit verify`. Unless the audit volume was replaced or restored, treat \
            it as tampering. The condition ends after a day.";
    /// Audit records were lost with a member or a disk, and no operator has acknowledged the gap.
    AuditGap: Warning, Cluster, "docs/audit/audit-storage.md#gaps-in-the-trail"
        => "If you still have the old audit directory, bring its records back. Otherwise accept \
            the loss with `keystead audit acknowledge`; `keystead audit gaps` lists the ids.";
    /// The node has dropped audit records before their time, to stay within audit.max_size or its disk.
    AuditRecordsDropped: Warning, Member, "docs/audit/audit-storage.md", "KeysteadAuditRecordsDropped"
        => "Make room on the disk, or raise audit.max_size. If you keep the records elsewhere, \
            shorten audit.keep_for to what fits. The condition ends after a day.";
    /// More than 10,000 records of changes wait for a member to store them.
    AuditChangesWait: Warning, Cluster, "docs/recover/node-down.md", "KeysteadAuditChangesWait"
        => "Repair or remove the member that is down or cannot write its audit trail.";
    /// The node cannot deliver its audit trail to S3.
    AuditDeliveryFails: Warning, Member, "docs/recover/archive-failing.md#delivery-to-s3-fails", "KeysteadAuditDeliveryFails"
        => "Check that the bucket exists, and that the node's credentials allow s3:PutObject.";
    /// Audit records were gone before they reached S3.
    AuditDeliveryGap: Warning, Member, "docs/recover/archive-failing.md#delivery-to-s3-fails", "KeysteadAuditDeliveryGap"
        => "If retention has dropped them, give the trail more room or time. Otherwise run \
            `keystead audit verify`. The condition ends after a day.";

    // What a disaster would lose.

    /// The archive has another history, so a copy of this cluster may serve elsewhere.
    ArchiveHasOtherHistory: Critical, Cluster, "docs/recover/lost-data.md#the-cluster-and-its-archive-disagree", "KeysteadArchiveHasOtherHistory"
        => "Keep every data directory, and run `keystead recover` on a node of the cluster that \
            shall go on.";
    /// The archive has lacked changes for over a minute. They would be lost with the site.
    ArchiveBehind: Critical, Member, "docs/recover/archive-failing.md", "KeysteadArchiveBehind"
        => "Repair the storage location; `keystead backup status` shows the error. The archive \
            then catches up.";
    /// The node cannot write or test the archive.
    ArchiveFails: Warning, Member, "docs/recover/archive-failing.md", "KeysteadArchiveFails"
        => "Check that the storage location exists and has space, and that the node may write to \
            it. `keystead backup verify` names damaged files.";
    /// The node has no recent backup that passed its test restore.
    BackupOld: Critical, Member, "docs/recover/archive-failing.md", "KeysteadBackupOld"
        => "Run `keystead backup create` now. Then correct the error that `keystead backup \
            schedule` shows.";
    /// The node could not create, test or copy a backup.
    BackupFails: Warning, Member, "docs/recover/archive-failing.md", "KeysteadBackupFails"
        => "Remove the reason. The node tries again within ten minutes.";
    /// A storage location has no recent backup.
    BackupCopyOld: Warning, Member, "docs/recover/archive-failing.md", "KeysteadBackupCopyOld"
        => "Repair the storage location; `keystead backup status` shows the error.";
    /// The node could not remove an old backup, which may keep deleted key material.
    BackupNotRemoved: Warning, Member, "docs/recover/archive-failing.md", "KeysteadBackupNotRemoved"
        => "Allow the removal, or remove old backups yourself.";
    /// The cluster has fewer than three voters, so the loss of one stops it.
    TooFewVoters: Advice, Cluster, "docs/start/production.md"
        => "Add members until three of them vote.";
    /// No backup would open after the loss of the nodes' own seals.
    NoSpareSeal: Advice, Cluster, "docs/operate/seals.md"
        => "Add a passphrase or shares with `keystead seal add`, and keep them elsewhere.";
    /// No backups are copied elsewhere, so all keys would be lost with the site.
    NoBackupCopy: Advice, AllMembers, "docs/operate/backups.md"
        => "Set backup.folder and backup.copy_to, and restart one node at a time.";
    /// Without an archive, the keys and revocations since the last backup would be lost with the site.
    NoArchive: Advice, AllMembers, "docs/operate/backups.md#turn-on-backups-and-the-archive"
        => "Set backup.copy_to and backup.archive, and restart one node at a time.";
    /// KMIP or KV clients use their new keys before an archive has them, and may lose data with the site.
    StoredKeysAtRisk: Advice, Cluster, "docs/operate/backups.md#turn-on-backups-and-the-archive"
        => "Turn on the archive, set backup.archive_before_use, and restart one node at a time.";
    /// The node's records of requests would be lost with its disk.
    NoAuditDelivery: Advice, Member, "docs/audit/audit-storage.md"
        => "Unless you collect the records in another way, set audit.deliver_to, and restart the \
            node.";
    /// No recent drill has shown that people can restore this cluster.
    DrillOverdue: Advice, Cluster, "docs/operate/backups.md#run-a-drill"
        => "Hold a drill, and then run `keystead backup record-drill`.";
}
