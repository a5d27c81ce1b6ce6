"""systemd 254 and later give a service its credentials with the mode 0440."""

from support.node import Server


def test_only_a_credential_of_systemd_may_be_readable_by_its_group(tmp_path):
    server = Server(tmp_path).initialise()
    (seal := tmp_path / "seal.key").chmod(0o440)
    for folder in ({}, {"CREDENTIALS_DIRECTORY": str(tmp_path.parent)}):
        assert "has mode 0440" in server.run("config", "check", **folder).stderr
    server.environment = {"CREDENTIALS_DIRECTORY": str(tmp_path)}
    assert server.start().client().create_key()
    assert server.stop() == 0
    seal.chmod(0o444)
    assert "has mode 0444" in server.run("config", "check").stderr
