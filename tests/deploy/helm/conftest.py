"""The Kubernetes of a run, and a namespace for each test."""

import contextlib
import os
import secrets

import pytest
from deploy.helm.kubernetes import given_cluster, own_cluster
from deploy.helm.namespace import Namespace


@pytest.fixture(scope="session")
def kubernetes():
    given = os.environ.get("KEYSTEAD_KUBECONFIG")
    with given_cluster(given) if given else own_cluster() as kubernetes:
        yield kubernetes


@pytest.fixture
def new_namespace(kubernetes):
    def remove(namespace):
        print(namespace.describe())
        namespace.sh(f"kubectl delete namespace {namespace.name} --wait=false")

    def create(name=None):
        namespace = Namespace(kubernetes, name or f"keystead-test-{secrets.token_hex(3)}")
        stack.callback(remove, namespace)
        return namespace

    with contextlib.ExitStack() as stack:
        yield create


@pytest.fixture
def here(new_namespace):
    return new_namespace()
