//! Puts the certificates of a chain in order, and finds what clients would object to.

use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

/// Returns the chain with the leaf first, and each certificate before that of its issuer.
/// Certificates that are not on this path come last.
pub(crate) fn in_order(chain: &[CertificateDer<'static>]) -> Vec<CertificateDer<'static>> {
    let Some(parsed) = parse(chain) else { return chain.to_vec() };
    let issues = |issuer: usize, other: usize| {
        issuer != other && parsed[other].issuer() == parsed[issuer].subject()
    };
    let mut left: Vec<usize> = (0..chain.len()).collect();
    let mut next = left.iter().position(|one| !left.iter().any(|other| issues(*one, *other)));
    let mut ordered = Vec::new();
    while let Some(at) = next {
        let taken = left.remove(at);
        ordered.push(taken);
        next = left.iter().position(|issuer| issues(*issuer, taken));
    }
    ordered.into_iter().chain(left).map(|at| chain[at].clone()).collect()
}

/// Returns the reasons why clients may reject a chain that is in order.
pub(crate) fn objections(chain: &[CertificateDer<'static>]) -> Vec<String> {
    let (chain, now) = (parse(chain).unwrap_or_default(), ASN1Time::now());
    let Some(leaf) = chain.first() else { return Vec::new() };
    let (from, to) = (leaf.validity().not_before, leaf.validity().not_after);
    let has_gap = chain.windows(2).any(|pair| pair[0].issuer() != pair[1].subject());
    let objections = [
        (now > to, format!("the certificate expired on {to}")),
        (now < from, format!("the certificate is not valid before {from}")),
        (
            leaf.is_ca(),
            "this is the certificate of a CA; strict clients refuse it, so issue one for the node"
                .to_owned(),
        ),
        (has_gap, "the certificates do not form one chain; an issuer is missing".to_owned()),
    ];
    objections.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| text).collect()
}

fn parse<'a>(chain: &'a [CertificateDer<'static>]) -> Option<Vec<X509Certificate<'a>>> {
    chain.iter().map(|one| Some(parse_x509_certificate(one).ok()?.1)).collect()
}
