//! What a kind of record means to an operator who compares two histories.

#[derive(Clone, Copy)]
pub(crate) enum Subject {
    Cluster,
    Authority,
    Operators,
    RegionIdentity,
    RegionPeers,
    Keys,
    Aliases,
    Grants,
    KeyStores,
    Accounts,
    AccessKeys,
    Users,
    Groups,
    Roles,
    ManagedPolicies,
    OidcProviders,
    Tokens,
    Mounts,
    StoredKeys,
    KmipClients,
    Revocations,
    /// It is compared with the records that it belongs to, as the text of a policy is.
    PartOfOthers,
    /// The cluster writes it by itself, and it gives nobody access.
    Bookkeeping,
}
