//! The binary encoding of a session inside its token (`docs/guarantees/cryptography.md`).
//!
//! Numbers are big-endian. Strings are `u16 length ‖ UTF-8`, lists `u8 count ‖ items`. Each session
//! has exactly one encoding, and trailing bytes are rejected.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_types::{AccountId, ClientCertificate, UnixMillis};

use super::{
    Session, SessionClaims, SessionHolder, SessionKind, SessionOidcProvider, SessionOrigin,
    SessionTag, SourceAccessKey, SourceCertificate, ViaService,
};

const VERSION: u8 = 1;

const HOLDER_ROOT: u8 = 1;

const HOLDER_USER: u8 = 2;

const HOLDER_ROLE: u8 = 3;

const HOLDER_FEDERATED: u8 = 4;

const CHAINED_FLAG: u8 = 1;

const VIA_SERVICE_FLAG: u8 = 2;

const CLAIMS_FLAG: u8 = 4;

const STORED_FLAG: u8 = 8;

const FOR_ACCESS_KEY_FLAG: u8 = 16;

const CERTIFICATE_FLAG: u8 = 32;

const PARENTS_FLAG: u8 = 64;

const PERSON_NAME_FLAG: u8 = 128;

const TRANSITIVE_FLAG: u8 = 1;

/// The only value of `amr` if its real values are unknown. A flag would make members of earlier
/// releases reject the token.
const UNKNOWN_METHODS: &str = "\0";

/// Encodes a session. Returns `None` if a field is too long for the format.
pub(super) fn encode(session: &Session) -> Option<Vec<u8>> {
    let flags = if session.chained { CHAINED_FLAG } else { 0 }
        | if session.via_service.is_some() { VIA_SERVICE_FLAG } else { 0 }
        | if session.claims.is_some() { CLAIMS_FLAG } else { 0 }
        | if session.origin.certificate.is_some() { CERTIFICATE_FLAG } else { 0 }
        | if session.origin.parents.is_empty() { 0 } else { PARENTS_FLAG }
        | if session.person_name.is_empty() { 0 } else { PERSON_NAME_FLAG }
        | match session.kind {
            SessionKind::Plain => 0,
            SessionKind::Stored => STORED_FLAG,
            SessionKind::StoredForAccessKey => STORED_FLAG | FOR_ACCESS_KEY_FLAG,
        };
    let mut content = vec![VERSION, flags];
    content.extend_from_slice(&session.id);
    content.extend_from_slice(&session.account.number().to_be_bytes());
    for time in [session.issued_at, session.replicated_issue_time, session.expires_at] {
        content.extend_from_slice(&time.0.to_be_bytes());
    }
    match &session.holder {
        SessionHolder::Root => content.push(HOLDER_ROOT),
        SessionHolder::User(id) => {
            content.push(HOLDER_USER);
            write_string(&mut content, &id.to_string())?;
        }
        SessionHolder::Federated { id, name } => {
            content.push(HOLDER_FEDERATED);
            write_string(&mut content, &id.to_string())?;
            write_string(&mut content, name.as_str())?;
        }
        SessionHolder::Role { id, session } => {
            content.push(HOLDER_ROLE);
            write_string(&mut content, &id.to_string())?;
            write_string(&mut content, session.as_str())?;
        }
    }
    match &session.source_access_key {
        Some(known) => write_source_access_key(&mut content, known)?,
        None => {
            write_string(&mut content, "")?;
            content.extend_from_slice(&[0; 8]);
        }
    }
    let provider = session.oidc_provider.as_ref();
    let provider =
        provider.map(|SessionOidcProvider { id, arn }| format!("{id} {arn}")).unwrap_or_default();
    for part in [&session.source_identity, &provider, &session.subject] {
        write_string(&mut content, part)?;
    }
    if let Some(via) = &session.via_service {
        write_string(&mut content, via.service.as_str())?;
        write_source_access_key(&mut content, &via.access_key)?;
    }
    if let Some(SessionClaims { audience, methods }) = &session.claims {
        write_string(&mut content, audience)?;
        let unknown = [UNKNOWN_METHODS.to_owned()];
        let methods = methods.as_deref().unwrap_or(&unknown);
        content.push(u8::try_from(methods.len()).ok()?);
        methods.iter().try_for_each(|method| write_string(&mut content, method))?;
    }
    write_origin(&mut content, &session.origin)?;
    if !session.person_name.is_empty() {
        write_string(&mut content, &session.person_name)?;
    }
    content.extend_from_slice(&encode_policies_and_tags(session)?);
    Some(content)
}

fn write_origin(content: &mut Vec<u8>, origin: &SessionOrigin) -> Option<()> {
    if let Some(SourceCertificate { account, user, certificate }) = &origin.certificate {
        for number in [account.number(), certificate.begins.0, certificate.expires.0] {
            content.extend_from_slice(&number.to_be_bytes());
        }
        write_string(content, &user.map(|id| id.to_string()).unwrap_or_default())?;
        write_string(content, certificate.id.as_str())?;
        write_string(content, &certificate.public_key)?;
    }
    if !origin.parents.is_empty() {
        content.push(u8::try_from(origin.parents.len()).ok()?);
    }
    for (account, id) in &origin.parents {
        content.extend_from_slice(&account.number().to_be_bytes());
        write_string(content, id.as_str())?;
    }
    Some(())
}

fn write_source_access_key(content: &mut Vec<u8>, issuer: &SourceAccessKey) -> Option<()> {
    write_string(content, issuer.id.as_str())?;
    content.extend_from_slice(&issuer.version.to_be_bytes());
    Some(())
}

/// Encodes the policies and tags: the part of a session whose size the caller controls.
pub(super) fn encode_policies_and_tags(session: &Session) -> Option<Vec<u8>> {
    let mut content = Vec::new();
    write_string(&mut content, &session.inline_policy)?;
    content.push(u8::try_from(session.managed_policies.len()).ok()?);
    for id in &session.managed_policies {
        write_string(&mut content, &id.to_string())?;
    }
    content.push(u8::try_from(session.tags.len()).ok()?);
    for (key, tag) in &session.tags {
        write_string(&mut content, key)?;
        write_string(&mut content, &tag.value)?;
        content.push(if tag.transitive { TRANSITIVE_FLAG } else { 0 });
    }
    Some(content)
}

fn write_string(content: &mut Vec<u8>, text: &str) -> Option<()> {
    content.extend_from_slice(&u16::try_from(text.len()).ok()?.to_be_bytes());
    content.extend_from_slice(text.as_bytes());
    Some(())
}

/// Decodes a session. Returns `None` if the bytes are malformed.
pub(super) fn decode(content: &[u8]) -> Option<Session> {
    let mut rest = Reader(content);
    let [VERSION, flags] = rest.read_array()? else { return None };
    let kind = match (flags & STORED_FLAG, flags & FOR_ACCESS_KEY_FLAG) {
        (0, 0) => SessionKind::Plain,
        (0, _) => return None,
        (_, 0) => SessionKind::Stored,
        _ => SessionKind::StoredForAccessKey,
    };
    let others = VIA_SERVICE_FLAG | CLAIMS_FLAG | STORED_FLAG | FOR_ACCESS_KEY_FLAG;
    let others = others | CERTIFICATE_FLAG | PARENTS_FLAG | PERSON_NAME_FLAG;
    let chained = parse_flag(flags & !others, CHAINED_FLAG)?;
    let id = rest.read_array()?;
    let account = AccountId::from_number(rest.read_u64()?)?;
    let (issued_at, replicated_issue_time, expires_at) =
        (rest.read_time()?, rest.read_time()?, rest.read_time()?);
    let holder = match rest.read_u8()? {
        HOLDER_ROOT => SessionHolder::Root,
        HOLDER_USER => SessionHolder::User(rest.read_string()?.parse().ok()?),
        HOLDER_FEDERATED => {
            let id = rest.read_string()?.parse().ok()?;
            SessionHolder::Federated { id, name: rest.read_string()?.parse().ok()? }
        }
        HOLDER_ROLE => {
            let id = rest.read_string()?.parse().ok()?;
            SessionHolder::Role { id, session: rest.read_string()?.parse().ok()? }
        }
        _ => return None,
    };
    let (issuer, version) = (rest.read_string()?, rest.read_u64()?);
    let issuer = match issuer {
        "" => None,
        id => Some(SourceAccessKey { id: id.parse().ok()?, version }),
    };
    let source_identity = rest.read_string()?.to_owned();
    let oidc_provider = match rest.read_string()? {
        "" => None,
        text => {
            let (id, arn) = text.split_once(' ')?;
            Some(SessionOidcProvider { id: id.parse().ok()?, arn: arn.parse().ok()? })
        }
    };
    let subject = rest.read_string()?.to_owned();
    let via = match flags & VIA_SERVICE_FLAG {
        0 => None,
        _ => {
            let service = rest.read_string()?.parse().ok()?;
            let issuer = SourceAccessKey {
                id: rest.read_string()?.parse().ok()?,
                version: rest.read_u64()?,
            };
            Some(ViaService { service, access_key: issuer })
        }
    };
    let claims = match flags & CLAIMS_FLAG {
        0 => None,
        _ => {
            let audience = rest.read_string()?.to_owned();
            let methods = (0..rest.read_u8()?).map(|_| rest.read_string().map(str::to_owned));
            let methods: Vec<String> = methods.collect::<Option<_>>()?;
            let are_known = methods != [UNKNOWN_METHODS];
            Some(SessionClaims { audience, methods: are_known.then_some(methods) })
        }
    };
    let origin = read_origin(&mut rest, flags)?;
    let person_name = match flags & PERSON_NAME_FLAG {
        0 => String::new(),
        _ => rest.read_string().filter(|name| !name.is_empty())?.to_owned(),
    };
    let inline_policy = rest.read_string()?.to_owned();
    let managed_policies =
        (0..rest.read_u8()?).map(|_| rest.read_string()?.parse().ok()).collect::<Option<_>>()?;
    let mut tags = BTreeMap::new();
    for _ in 0..rest.read_u8()? {
        let (key, value) = (rest.read_string()?.to_owned(), rest.read_string()?.to_owned());
        let transitive = parse_flag(rest.read_u8()?, TRANSITIVE_FLAG)?;
        tags.insert(key, SessionTag { value, transitive });
    }
    let session = Session {
        id,
        account,
        holder,
        source_access_key: issuer,
        origin,
        issued_at,
        replicated_issue_time,
        expires_at,
        chained,
        source_identity,
        oidc_provider,
        subject,
        person_name,
        claims,
        inline_policy,
        managed_policies,
        tags,
        via_service: via,
        kind,
    };
    rest.0.is_empty().then_some(session)
}

fn read_origin(rest: &mut Reader<'_>, flags: u8) -> Option<SessionOrigin> {
    let mut origin = SessionOrigin::default();
    if flags & CERTIFICATE_FLAG != 0 {
        let account = AccountId::from_number(rest.read_u64()?)?;
        let (begins, expires) = (rest.read_time()?, rest.read_time()?);
        let user = match rest.read_string()? {
            "" => None,
            id => Some(id.parse().ok()?),
        };
        let (id, public_key) = (rest.read_string()?.parse().ok()?, rest.read_string()?.to_owned());
        let certificate = Arc::new(ClientCertificate { id, public_key, begins, expires });
        origin.certificate = Some(SourceCertificate { account, user, certificate });
    }
    if flags & PARENTS_FLAG != 0 {
        for _ in 0..rest.read_u8().filter(|count| *count > 0)? {
            let account = AccountId::from_number(rest.read_u64()?)?;
            origin.parents.push((account, rest.read_string()?.parse().ok()?));
        }
    }
    Some(origin)
}

/// Returns whether `bit` is set, or `None` if any other bit is set.
fn parse_flag(byte: u8, bit: u8) -> Option<bool> {
    (byte & !bit == 0).then_some(byte == bit)
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn read_array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (array, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*array)
    }

    fn read_u8(&mut self) -> Option<u8> {
        self.read_array().map(|[byte]| byte)
    }

    fn read_u64(&mut self) -> Option<u64> {
        self.read_array().map(u64::from_be_bytes)
    }

    fn read_time(&mut self) -> Option<UnixMillis> {
        self.read_u64().map(UnixMillis)
    }

    fn read_string(&mut self) -> Option<&'a str> {
        let length = self.read_array().map(u16::from_be_bytes)?;
        let (text, rest) = self.0.split_at_checked(length.into())?;
        self.0 = rest;
        std::str::from_utf8(text).ok()
    }
}
