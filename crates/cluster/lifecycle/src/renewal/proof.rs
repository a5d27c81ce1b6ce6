//! What a node proves of a renewed chain before it presents it.
//!
//! A node does not have the CA that clients trust. It knows a genuine issuer from the one that it keeps
//! encrypted, from a file with a checksum, or else from the chain that `cluster install` has verified.

use keystead_net::certificate_facts::CertificateFacts;
use keystead_types::UnixMillis;

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("it is not a certificate followed by its issuer")]
    Shape,
    #[error("its issuer's signature or limits do not cover it")]
    Signature,
    #[error("it is not valid now, or it outlasts its issuer")]
    Dates,
    #[error("it has another key than the installed certificate")]
    Key,
    #[error("it has other names than the installed certificate")]
    Names,
    #[error("its issuer is damaged, or belongs to another CA")]
    Issuer,
    #[error("its file does not match its checksum")]
    Checksum,
}

/// Proves a chain that was just signed.
pub(super) fn check_new(
    chain: &[CertificateFacts],
    installed: &[CertificateFacts],
    now: UnixMillis,
) -> Result<(), Flaw> {
    check_signature(chain)?;
    check_fit(chain, installed)?;
    require(chain.iter().all(|certificate| certificate.is_valid_at(now)), Flaw::Dates)
}

/// Proves what depends neither on the clock nor on the installed files.
pub(super) fn check_signature(chain: &[CertificateFacts]) -> Result<(), Flaw> {
    let [own, issuer] = chain else { return Err(Flaw::Shape) };
    require(own.begins <= own.expires && own.expires <= issuer.expires, Flaw::Dates)?;
    require(own.is_server_of(&issuer.der, own.expires), Flaw::Signature)
}

/// Proves that a chain can stand in for the installed one. This is cheap.
pub(super) fn check_fit(
    chain: &[CertificateFacts],
    installed: &[CertificateFacts],
) -> Result<(), Flaw> {
    let ([new, _issuer], [old, ..]) = (chain, installed) else {
        return Err(Flaw::Shape);
    };
    require(new.public_key == old.public_key, Flaw::Key)?;
    require(new.names == old.names, Flaw::Names)?;
    require(root_of(chain) == root_of(installed), Flaw::Issuer)
}

/// Proves the issuer of a chain that has no checksum, as far as the installed chain allows.
pub(super) fn check_issuer(
    chain: &[CertificateFacts],
    installed: &[CertificateFacts],
) -> Result<(), Flaw> {
    let issuers = chain.get(1).zip(installed.get(1));
    require(!issuers.is_some_and(|(issuer, known)| is_damaged_copy(issuer, known)), Flaw::Issuer)
}

/// Each issuer has a random name, so no two genuine ones have the same.
pub(super) fn is_damaged_copy(issuer: &CertificateFacts, genuine: &CertificateFacts) -> bool {
    issuer.subject == genuine.subject && issuer.der != genuine.der
}

/// Returns the common name of the CA that clients must trust.
pub(super) fn root_of(chain: &[CertificateFacts]) -> &str {
    chain.last().map_or("", |last| last.issuer.as_str())
}

fn require(holds: bool, flaw: Flaw) -> Result<(), Flaw> {
    if holds { Ok(()) } else { Err(flaw) }
}
