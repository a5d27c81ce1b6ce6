"""A wildcard gives each new action to the holders of a policy. Somebody must have meant that."""

from .abilities import ACTIONS_PAGE, FOLDER, RECORD, abilities


def test_each_gain_of_an_aws_managed_policy_is_acknowledged(node):
    now = abilities(node, ACTIONS_PAGE)
    assert "AdministratorAccess keystead:RevokeCredentials" in now
    gains = now - set(RECORD.read_text().splitlines())
    lines = (FOLDER / "gains.txt").read_text().splitlines()
    entries = (line.partition(": ") for line in lines if not line.startswith("#"))
    acknowledged = {gain for gain, _, reason in entries if reason}
    unexplained = "\n".join(sorted(gains - acknowledged))
    assert not unexplained, f"withhold these, or add them to gains.txt:\n{unexplained}"
    assert not acknowledged - gains, "gains.txt has lines that are no gains"
