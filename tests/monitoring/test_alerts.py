"""Each alert fires for its fault, and no other one does; promtool evaluates the rules."""

import re
import subprocess

import pytest
import yaml
from support.node import ROOT

FILE = ROOT / "deploy/monitoring/alerts.yaml"
RULES = [rule for group in yaml.safe_load(FILE.read_text())["groups"] for rule in group["rules"]]
FIRING = 'count by (alertname) (ALERTS{alertstate="firing"})'
R, PEER = 'region="eu-west-1"', 'peer="us-east-1"'
ERRORS = 'requests_total operation="Encrypt",code="KMSInternalException"'
WARNING = 'health_condition severity="warning",alert="KeysteadHealthWarning"'
CRITICAL = 'health_condition severity="critical"'
SEAL_LOST = {f'{CRITICAL},alert="KeysteadSealLost"': "0x10 1x19"}
QUICK_SYNCS = 'raft_sync_duration_seconds_bucket le="0.1"'
AUDIT_FREE = 'disk_available_bytes volume="audit"'
DROPPED = 'audit_dropped_total reason="size"'
# A metric with its labels, and its values in each of 30 minutes: FIRST+STEPxMORE.
HEALTHY = {
    "up": "1x30",
    'health_condition severity="advice",alert="none"': "1x30",
    WARNING: "1x20 0x9",
    "ready": "1x28 0 0",
    "sealed": "0x30",
    "gateway_ready": "1x28 0 0",
    "task_faults": "0x29 1",
    f"raft_has_leader {R}": "1x29 0",
    f"raft_unreachable_members {R}": "0x27 1x2",
    f"history_forked {R}": "0x30",
    f"state_diverged {R}": "0x30",
    f"state_no_majority {R}": "0x30",
    f"raft_term {R}": "1x20 2 3 4x7",
    'requests_total operation="Encrypt",code="none"': "0+1000x30",
    'requests_total operation="Encrypt",code="AccessDeniedException"': "0+500x30",
    ERRORS: "0+1x30",
    'throttled_total reason="quota"': "0+5x30",
    AUDIT_FREE: "20x30",
    'disk_size_bytes volume="audit"': "100x30",
    "audit_failing": "0x30",
    "audit_damaged": "0x30",
    "audit_bytes": "10+0.1x30",
    "audit_max_bytes": "50x30",
    DROPPED: "0x30",
    'audit_dropped_total reason="age"': "0+100x30",
    "audit_trees_restarted_total": "0x30",
    "audit_waiting_changes": "100x25 20000x4",
    "audit_delivery_failing": "0x20 1x9",
    "audit_delivery_gaps_total": "1x30",
    f"disk_full {R}": "0x30",
    QUICK_SYNCS: "0+999x30",
    'raft_sync_duration_seconds_bucket le="1"': "0+1000x30",
    'raft_sync_duration_seconds_bucket le="+Inf"': "0+1000x30",
    "raft_clock_offset_seconds": "0x30",
    # The cluster was off for a weekend.
    f"clock_leap_seconds {R}": "230000x30",
    'certificate_expiry_timestamp_seconds file="tls.crt"': "700000x30",
    'certificate_expiry_timestamp_seconds file="daily.crt"': "30000x5 90000x24",
    'ca_expiry_timestamp_seconds file="tls.crt"': "0x30",
    'ca_expiry_timestamp_seconds file="ca.pem"': "2700000x30",
    'ca_expiry_timestamp_seconds file="daily.crt"': "30000x5 90000x24",
    f"key_material_expiry_timestamp_seconds {R}": "0x30",
    'key_material_expiry_timestamp_seconds region="us-east-1"': "700000x30",
    f"kmip_certificate_expiry_timestamp_seconds {R}": "0x30",
    'kmip_certificate_expiry_timestamp_seconds region="us-east-1"': "2700000x30",
    # People unseal this node.
    "automatic_seals": "0x30",
    "backup_failures_total": "3x30",
    "backup_removal_failures_total": "3x30",
    "backup_interval_seconds": "3600x30",
    "backup_restored_age_seconds": "7000x30",
    'backup_copied_age_seconds place="s3://b"': "7000x30",
    f"erasure_pending_seconds {R}": "3000x30",
    f"erasure_limit_seconds {R}": "3600x30",
    f"region_unreachable_seconds {PEER}": "0x30",
    f"region_lag_seconds {PEER}": "1x30",
}
LAG = {f"region_lag_seconds {PEER}": "0+60x30"}
# The trail has most of its volume, and its records expire as fast as new ones arrive.
LARGE_TRAIL = {AUDIT_FREE: "10x30", "audit_bytes": "84x30", "audit_max_bytes": "85x30"}
FILLING = {"audit_bytes": "41+0.1x30"}
FAULTS = [
    ("HealthCritical", {f'{CRITICAL},alert="KeysteadHealthCritical"': "0x20 1x9"}),
    ("HealthCritical", SEAL_LOST),
    ("SealLost", SEAL_LOST | {"automatic_seals": "1x10 0x19"}),
    ("HealthWarning", {WARNING: "1x30"}),
    ("NodeDown", {"up": "0x30"}),
    ("NodeNotReady", {"ready": "0x30"}),
    ("GatewayNotReady", {"gateway_ready": "0x30"}),
    ("TaskFaults", {"task_faults": "0x22 1x7"}),
    ("NodeSealed", {"ready": "0x30", "sealed": "1x30"}),
    ("NoLeader", {f"raft_has_leader {R}": "0x30"}),
    ("HistoryForked", {f"history_forked {R}": "0x29 1"}),
    ("OtherIncarnation", {f"other_incarnations {R}": "0x25 1x5"}),
    ("ClockLeapt", {f"clock_leap_seconds {R}": "0x29 700000"}),
    ("StateDiverged", {f"state_diverged {R}": "0x29 1"}),
    ("StatesDiffer", {f"state_no_majority {R}": "0x29 1"}),
    ("MemberUnreachable", {f"raft_unreachable_members {R}": "1x30"}),
    ("FrequentElections", {f"raft_term {R}": "1+1x30"}),
    ("InternalErrors", {ERRORS: "0+30x30"}),
    ("Throttling", {'throttled_total reason="quota"': "0+100x30"}),
    ("DiskLow", {AUDIT_FREE: "10x30"}),
    ("DiskLow", {AUDIT_FREE: "10x30", "audit_bytes": "49x30"}),
    ("DiskLow", {AUDIT_FREE: "10x30", "audit_bytes": "_x30", "audit_max_bytes": "_x30"}),
    ("DiskLow", LARGE_TRAIL | {AUDIT_FREE: "2x30"}),
    ("DiskLow", LARGE_TRAIL | {"audit_bytes": "40x30"}),
    ("AuditFailing", {"audit_failing": "1x30", "ready": "0x30"}),
    ("AuditNearLimit", FILLING),
    ("AuditRecordsDropped", FILLING | {DROPPED: "0x20 500x9"}),
    ("AuditTreeRestarted", {"audit_trees_restarted_total": "_x20 1x9"}),
    ("AuditDamaged", {"audit_damaged": "0x20 1x9"}),
    ("AuditChangesWait", {"audit_waiting_changes": "20000x30"}),
    ("AuditDeliveryFails", {"audit_delivery_failing": "1x30"}),
    ("AuditDeliveryGap", {"audit_delivery_gaps_total": "0x20 1x9"}),
    ("DiskFull", {f"disk_full {R}": "1x30"}),
    ("SlowDisk", {QUICK_SYNCS: "0+900x30"}),
    ("SlowDisk", {f"raft_sync_pending_seconds {R}": "0+60x30"}),
    ("ClockOffset", {"raft_clock_offset_seconds": "3x30"}),
    ("CertificateExpires", {'certificate_expiry_timestamp_seconds file="tls.crt"': "500000x30"}),
    ("CertificateExpires", {'certificate_expiry_timestamp_seconds file="daily.crt"': "1 5000x29"}),
    ("CaExpires", {'ca_expiry_timestamp_seconds file="ca.pem"': "2500000x30"}),
    ("CaExpires", {'ca_expiry_timestamp_seconds file="daily.crt"': "1 5000x29"}),
    ("KeyMaterialExpires", {f"key_material_expiry_timestamp_seconds {R}": "170000x30"}),
    ("KmipCertificateExpires", {f"kmip_certificate_expiry_timestamp_seconds {R}": "2000000x30"}),
    ("SeparateClusters", {f"seeds_of_other_clusters {R}": "0x25 2x5"}),
    ("SharedAddress", {f"shared_member_addresses {R}": "1x30"}),
    ("SealLost", {"automatic_seals": "1x10 0x19"}),
    ("BackupFails", {"backup_failures_total": "0x20 1x9"}),
    ("BackupNotRemoved", {"backup_removal_failures_total": "0x20 1x9"}),
    ("BackupOld", {"backup_restored_age_seconds": "7300x30"}),
    ("BackupOld", {"backup_restored_age_seconds": "_x30"}),
    ("BackupCopyOld", {'backup_copied_age_seconds place="s3://b"': "7300x30"}),
    ("ArchiveBehind", {'archive_lag_seconds place="s3://b"': "0+60x30"}),
    ("ArchiveFails", {'archive_failing place="s3://b"': "1x30"}),
    ("ArchiveHasOtherHistory", {'archive_other_histories place="s3://b"': "1x30"}),
    ("ErasureLate", {f"erasure_pending_seconds {R}": "3700x30"}),
    ("RegionUnreachable", LAG | {f"region_unreachable_seconds {PEER}": "0+60x30"}),
    ("RegionLags", LAG),
]


def promtool(*arguments):
    done = subprocess.run(["promtool", *arguments], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def series(metric, values):
    name, _, labels = metric.partition(" ")
    name = name if name == "up" else f"keystead_{name}"
    return {"series": f'{name}{{job="keystead",instance="kms-0",{labels}}}', "values": values}


def test_each_rule_has_a_runbook_and_a_test():
    promtool("check", "rules", "--lint-fatal", FILE)
    assert all(rule["annotations"].keys() == {"summary", "runbook"} for rule in RULES)
    assert {rule["alert"] for rule in RULES} == {f"Keystead{name}" for name, _ in FAULTS}


def case_of(fault, expression, samples):
    return {
        "interval": "1m",
        "input_series": [series(*each) for each in fault.items()],
        "promql_expr_test": [{"expr": expression, "eval_time": "30m", "exp_samples": samples}],
    }


def evaluate(folder, cases):
    (folder / "test.yaml").write_text(yaml.dump({"rule_files": [str(FILE)], "tests": cases}))
    promtool("test", "rules", folder / "test.yaml")


def test_no_warning_silences_a_critical_finding(tmp_path):
    """Any finding may become critical, and a node of 0.6.0 then still names its own rule."""
    conditions = (ROOT / "crates/base/health/src/list.rs").read_text()
    named = set(re.findall(r'"(Keystead\w+)"', conditions))
    warnings = named & {rule["alert"] for rule in RULES if rule["labels"]["severity"] == "warning"}
    assert "KeysteadCertificateExpires" in warnings
    faults = {f"Keystead{name}": fault for name, fault in FAULTS}
    cases = []
    for alert in sorted(warnings):
        finding = {f'{CRITICAL},alert="{alert}"': "1x30"}
        both = [alert, "KeysteadHealthCritical"]
        samples = [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in both]
        cases.append(case_of(HEALTHY | faults[alert] | finding, FIRING, samples))
    evaluate(tmp_path, cases)


@pytest.mark.parametrize(("alert", "fault"), [(None, {}), (None, LARGE_TRAIL), *FAULTS])
def test_only_this_fires(alert, fault, tmp_path):
    expected = [{"labels": f'{{alertname="Keystead{alert}"}}', "value": 1}] if alert else []
    evaluate(tmp_path, [case_of(HEALTHY | fault, FIRING, expected)])
