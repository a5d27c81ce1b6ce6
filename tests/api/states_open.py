"""What of AWS's table of key states `test_states` does not reach, and why."""

# The states in which only keys with relatives in another Region are, for as long as that is out of
# reach: `test_states_regions` has these.
OF_RELATIVES = {"Creating", "PendingReplicaDeletion", "Updating"}

# The cells that nothing leads to: no material of the only keys that do this can be imported.
IMPOSSIBLE = {
    ("Decapsulate", "PendingImport"),
    ("Encapsulate", "PendingImport"),
}

# The operations that are not in the table, because they name no key.
KEYLESS = {
    "ConnectCustomKeyStore",
    "CreateCustomKeyStore",
    "CreateKey",
    "DeleteCustomKeyStore",
    "DescribeCustomKeyStores",
    "DisconnectCustomKeyStore",
    "GenerateRandom",
    "ListKeys",
    "ListRetirableGrants",
    "UpdateCustomKeyStore",
}
