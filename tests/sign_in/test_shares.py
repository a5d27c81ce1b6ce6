"""One person cannot use up the room for the sign-ins of colleagues."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from sign_in.team import ADMINISTRATORS, error_of, new_team, role_arn
from support.node import eventually
from support.sessions import new_role

CONNECTIONS, COLLEAGUES, ROLES = 32, 8, 100


@contextlib.contextmanager
def flooding(team):
    """A person without a role asks for the list of roles, faster than the node answers."""
    token, stop, throttled = team.provider.id_token(team.provider.person()), threading.Event(), []

    def flood():
        while not stop.is_set():
            if "ThrottlingException" in team.list_roles(token).text:
                throttled.append(True)

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        floods = [pool.submit(flood) for _ in range(CONNECTIONS)]
        try:
            eventually(lambda: throttled, 30, team.node.output)
            yield
        finally:
            stop.set()
    for ended in floods:
        ended.result()


@pytest.mark.parametrize("quota", [{"iam": 20_000}, {"iam": 20}], ids=["turns", "quota"])
def test_colleagues_sign_in_while_one_person_floods_the_list_of_roles(tmp_path, quota):
    with new_team(tmp_path, {"request_quota": [quota]}) as team:
        # Many roles make a list slow, so that the flood fills the queue.
        for number in range(ROLES if quota["iam"] > 20 else 0):
            new_role(team.node, name=f"other-{number}")
        request = {"RoleArn": role_arn(ADMINISTRATORS), "RoleSessionName": "colleague"}
        assume = team.sts.assume_role_with_web_identity
        with flooding(team):
            for _ in range(COLLEAGUES):
                lists, assumes = (team.provider.person(ADMINISTRATORS) for _ in range(2))
                assert team.list_roles(team.provider.id_token(lists)).status == 200
                token = team.provider.id_token(assumes)
                assert error_of(assume, WebIdentityToken=token, **request) is None
                time.sleep(0.2)
