"""Field encryption of confluent-kafka, whose driver logs in with AppRole once and never renews.

The schemas and the encrypted data keys are in the library's own registry in memory, `mock://`.
The client calls Keystead only for a data key, which each topic has for itself.
"""

import datetime
import json

import hvac
import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.rule_registry import RuleRegistry
from confluent_kafka.schema_registry.rules.encryption.encrypt_executor import (
    FieldEncryptionExecutor,
)
from confluent_kafka.schema_registry.rules.encryption.hcvault.hcvault_driver import HcVaultKmsDriver
from confluent_kafka.schema_registry.schema_registry_client import (
    Rule,
    RuleKind,
    RuleMode,
    RuleParams,
    RuleSet,
)
from confluent_kafka.serialization import MessageField, SerializationContext, SerializationError
from protocols.kmip.kmip_site import done, key_id
from support.node import EXPORT

ALIAS = "alias/transit/orders"
ORDER = {"item": "a teapot", "card": "4111 1111 1111 1111"}
FIELDS = [
    {"name": "item", "type": "string"},
    {"name": "card", "type": "string", "confluent:tags": ["PII"]},
]
AVRO_SCHEMA = json.dumps({"type": "record", "name": "Order", "fields": FIELDS})


class Application:
    """A producer and a consumer in one process."""

    def __init__(self, node):
        done(node, "key", "create", "--alias", ALIAS)
        printed = done(node, "app", "create", "orders", f"--key={ALIAS}", "--allow=Encrypt,Decrypt")
        exports = dict(match.groups() for match in map(EXPORT.match, printed.splitlines()) if match)
        self.access_key_id = exports["AWS_ACCESS_KEY_ID"]
        login = {
            "approle.role.id": self.access_key_id,
            "approle.secret.id": exports["AWS_SECRET_ACCESS_KEY"],
            "ssl.ca.location": node.authority,
        }
        HcVaultKmsDriver.register()
        rules = RuleRegistry()
        rules.register_executor(FieldEncryptionExecutor())
        self.key_url = f"{node.endpoint}/transit/keys/orders"
        self.registry = SchemaRegistryClient.new_client({"url": "mock://"})
        latest = {"auto.register.schemas": False, "use.latest.version": True}
        encryption = {"rule_conf": login, "rule_registry": rules}
        self.serializer = AvroSerializer(self.registry, conf=latest, **encryption)
        self.deserializer = AvroDeserializer(self.registry, **encryption)

    def register_schema(self, topic):
        key = {
            "encrypt.kek.name": "orders",
            "encrypt.kms.type": "hcvault",
            "encrypt.kms.key.id": self.key_url,
        }
        rule = Rule(
            name="encrypt-cards",
            doc=None,
            kind=RuleKind.TRANSFORM,
            mode=RuleMode.WRITEREAD,
            type="ENCRYPT",
            tags=["PII"],
            params=RuleParams(key),
            expr=None,
            on_success=None,
            on_failure="ERROR,ERROR",
            disabled=False,
        )
        schema = Schema(AVRO_SCHEMA, "AVRO", rule_set=RuleSet(None, [rule]))
        self.registry.register_schema(f"{topic}-value", schema)

    def send_and_receive(self, new_topic):
        """Has Keystead encrypt and decrypt a new data key."""
        self.register_schema(new_topic)
        context = SerializationContext(new_topic, MessageField.VALUE)
        # The serializer encrypts the field in place.
        message = self.serializer(dict(ORDER), context)
        assert ORDER["item"].encode() in message
        assert ORDER["card"].encode() not in message
        assert self.deserializer(message, context) == ORDER

    def refusal(self, new_topic):
        """Returns the error of hvac with which a message cannot be sent."""
        with pytest.raises(SerializationError) as failure:
            self.send_and_receive(new_topic)
        error = failure.value
        while not isinstance(error, hvac.exceptions.VaultError):
            error = error.__cause__ or error.__context__
            assert error, f"Keystead has refused nothing: {failure.value}"
        return error


def test_the_default_lease_ends_after_an_hour(node, clock):
    application = Application(node)
    application.send_and_receive("first")
    clock.set(datetime.timedelta(minutes=55))
    application.send_and_receive("within-the-hour")
    clock.set(datetime.timedelta(minutes=61))
    assert isinstance(application.refusal("too-late"), hvac.exceptions.Forbidden)


def test_a_longer_lease_lasts_to_its_end(start_node, clock):
    node = start_node(approle_lease="32d")
    application = Application(node)
    application.send_and_receive("first")
    for days in 1, 3, 31:
        clock.set(datetime.timedelta(days=days))
        application.send_and_receive(f"day-{days}")
        node.restart()
    clock.set(datetime.timedelta(days=32, minutes=1))
    assert isinstance(application.refusal("too-late"), hvac.exceptions.Forbidden)


def test_a_longer_lease_outlasts_neither_the_key_nor_the_access_key(start_node, clock):
    node = start_node(approle_lease="32d")
    application = Application(node)
    application.send_and_receive("first")
    clock.set(datetime.timedelta(days=3))

    key = key_id(node, ALIAS)
    node.client().disable_key(KeyId=key)
    assert "is disabled" in str(application.refusal("disabled"))
    node.client().enable_key(KeyId=key)
    application.send_and_receive("enabled")

    access_key = {"UserName": "orders", "AccessKeyId": application.access_key_id}
    node.client("iam").update_access_key(**access_key, Status="Inactive")
    assert isinstance(application.refusal("revoked"), hvac.exceptions.Forbidden)
