//! The 40 SigV4 test vectors that the crate `aws-sigv4` ships, signed with headers, not presigned.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use http::HeaderMap;
use http::header::{HeaderName, HeaderValue};
use keystead_sigv4::{
    AmzDate, Credentials, ExpectedScope, PathRule, Rejection, canonical_request, parse, sign,
    string_to_sign, verify,
};
use keystead_types::UnixMillis;

use super::{EMPTY_HASH, SECRET, TestRequest, signing_key};

/// One test vector of the suite.
struct Case {
    name: String,
    dir: PathBuf,
    message: TestRequest,
    path_rule: PathRule,
    secret: &'static str,
}

impl Case {
    fn read(folder: &Path) -> Self {
        let name = folder.file_name().unwrap().to_str().unwrap().to_owned();
        let text = fs::read_to_string(folder.join("header-signed-request.txt")).unwrap();
        let context = fs::read_to_string(folder.join("context.json")).ok();
        let context: serde_json::Value =
            context.map_or_else(Default::default, |text| serde_json::from_str(&text).unwrap());
        let path_rule = match context["normalize"].as_bool() {
            Some(false) => PathRule::DoubleEncoded,
            _ => PathRule::Normalized,
        };
        // The two cases without `context.json` were signed with their own credentials.
        let secret = match name.as_str() {
            "double-encode-path" => "notrealrnrELgWzOk3IfjzDKtFBhDby",
            _ => SECRET,
        };
        Self { name, dir: folder.to_owned(), message: parse_request(&text), path_rule, secret }
    }

    fn read_file(&self, name: &str) -> Option<String> {
        let text = fs::read_to_string(self.dir.join(name)).ok()?;
        Some(text.trim_end().to_owned())
    }
}

/// Reads a request as the suite writes it: the path may hold raw spaces, and a line that
/// begins with a space continues the header before it.
fn parse_request(text: &str) -> TestRequest {
    let (head, body) = text.split_once("\n\n").unwrap_or((text, ""));
    let mut lines = head.lines();
    let (method, target) = lines.next().unwrap().split_once(' ').unwrap();
    let target = target.strip_suffix(" HTTP/1.1").unwrap_or(target);
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let mut pairs: Vec<(String, String)> = Vec::new();
    for line in lines {
        match line.strip_prefix(' ') {
            Some(more) => {
                let (_, value) = pairs.last_mut().unwrap();
                value.push(' ');
                value.push_str(more);
            }
            None => {
                let (name, value) = line.split_once(':').unwrap();
                pairs.push((name.to_owned(), value.to_owned()));
            }
        }
    }
    let mut headers = HeaderMap::new();
    for (name, value) in pairs {
        headers.append(
            HeaderName::from_bytes(name.as_bytes()).unwrap(),
            HeaderValue::from_str(value.trim()).unwrap(),
        );
    }
    TestRequest {
        method: method.into(),
        path: path.into(),
        query: query.into(),
        headers,
        authority: None,
        body: body.as_bytes().to_vec(),
    }
}

fn cases() -> Vec<Case> {
    let root = PathBuf::from("tests/data");
    let mut folders: Vec<PathBuf> = fs::read_dir(root)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir())
        .collect();
    folders.sort();
    assert_eq!(folders.len(), 40);
    folders.iter().map(|folder| Case::read(folder)).collect()
}

fn body_hash(case: &Case) -> String {
    match case.message.body.is_empty() {
        true => EMPTY_HASH.to_owned(),
        false => case.message.headers["x-amz-content-sha256"].to_str().unwrap().to_owned(),
    }
}

fn canonical_request_text(case: &Case, message: &TestRequest) -> String {
    let request = message.request();
    let authorization = parse(&request).unwrap();
    let names = &authorization.signed_headers;
    let bytes = canonical_request(&request, names, &body_hash(case), case.path_rule).unwrap();
    String::from_utf8(bytes).unwrap()
}

#[test]
fn canonical_requests_match_the_suite() {
    for case in cases() {
        let mut message = case.message.clone();
        if case.name == "double-encode-path" {
            // In this vector, the canonical request and the signed request have different dates.
            message.set_header(AmzDate::HEADER, "20210511T154045Z");
        }
        let expected = case.read_file("header-canonical-request.txt").unwrap();
        assert_eq!(canonical_request_text(&case, &message), expected, "{}", case.name);
    }
}

#[test]
fn strings_to_sign_and_signatures_match_the_suite() {
    let mut compared = BTreeMap::from([("strings", 0), ("signatures", 0), ("files", 0)]);
    for case in cases() {
        let request = case.message.request();
        let authorization = parse(&request).unwrap();
        let canonical = canonical_request_text(&case, &case.message);
        let text =
            string_to_sign(&authorization.date, &authorization.scope(), canonical.as_bytes());
        if let Some(expected) = case.read_file("header-string-to-sign.txt") {
            assert_eq!(text, expected, "{}", case.name);
            *compared.get_mut("strings").unwrap() += 1;
        }
        let signature = signing_key(&authorization, case.secret).sign(text.as_bytes());
        assert_eq!(signature, authorization.signature, "{}", case.name);
        *compared.get_mut("signatures").unwrap() += 1;
        if let Some(expected) = case.read_file("header-signature.txt") {
            assert_eq!(signature, expected, "{}", case.name);
            *compared.get_mut("files").unwrap() += 1;
        }
    }
    assert_eq!(compared, [("files", 38), ("signatures", 40), ("strings", 39)].into());
}

#[test]
fn verifier_accepts_all_cases_except_the_unsigned_token() {
    for case in cases() {
        let request = case.message.request();
        let authorization = parse(&request).unwrap();
        let regions = [authorization.region];
        let services = [authorization.service];
        let mut expect = ExpectedScope::new(&regions, &services);
        expect.path_rule = case.path_rule;
        let key = signing_key(&authorization, case.secret);
        let now = UnixMillis(u64::try_from(authorization.date.unix_secs).unwrap() * 1000);
        let verdict = verify(&request, &authorization, &key, now, &expect);
        let expected = match case.name.as_str() {
            // This case adds its session token after signing.
            "post-sts-header-after" => {
                Err(Rejection::HeaderNotSigned("x-amz-security-token".into()))
            }
            _ => Ok(()),
        };
        assert_eq!(verdict, expected, "{}", case.name);
    }
}

#[test]
fn signer_output_matches_the_suite() {
    for case in cases() {
        if case.path_rule == PathRule::DoubleEncoded || case.name == "post-sts-header-after" {
            continue;
        }
        let mut message = case.message.clone();
        let request = case.message.request();
        let expected = parse(&request).unwrap();
        message.headers.remove("authorization");
        message.headers.remove("x-amz-date");
        message.headers.remove("x-amz-security-token");
        let credentials = Credentials {
            access_key_id: expected.access_key_id,
            secret_access_key: case.secret,
            session_token: expected.session_token,
        };
        let now = UnixMillis(u64::try_from(expected.date.unix_secs).unwrap() * 1000);
        let (region, service) = (expected.region, expected.service);
        let added = sign(&message.request(), &credentials, region, service, now).unwrap();
        for (name, value) in &added {
            assert_eq!(value, case.message.headers[name], "{}: {name}", case.name);
        }
    }
}
