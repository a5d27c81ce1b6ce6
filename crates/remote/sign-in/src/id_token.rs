//! An ID token that the provider's token endpoint has returned.

use keystead_aws_client::sts::{claimed_session_name, unverified_claims};
use keystead_types::{SessionName, UnixMillis};
use serde_json::Value;
use zeroize::Zeroizing;

use crate::application::Application;
use crate::failure::{Cause, Failure, quoted};

pub struct IdToken {
    text: Zeroizing<String>,
    claims: Value,
}

impl IdToken {
    pub fn new(text: &str) -> Self {
        Self { text: text.to_owned().into(), claims: unverified_claims(text).unwrap_or_default() }
    }

    pub fn expose(&self) -> &str {
        &self.text
    }

    fn claim(&self, name: &str) -> Option<&str> {
        self.claims[name].as_str()
    }

    pub fn subject(&self) -> &str {
        self.claim("sub").unwrap_or_default()
    }

    /// Returns the name by which the provider knows the person. The person may have chosen it.
    pub fn user_name(&self) -> Option<&str> {
        self.claim("preferred_username").or_else(|| self.claim("email"))
    }

    pub(crate) fn issued_at(&self) -> Option<UnixMillis> {
        Some(UnixMillis(self.claims["iat"].as_u64()?.saturating_mul(1000)))
    }

    /// Returns the name for the audit trail. People can often choose their `preferred_username` and
    /// an unverified address, so those never count.
    pub fn session_name(&self) -> String {
        let email = self.claim("email").filter(|_| self.claims["email_verified"] == true);
        let email = email.filter(|email| email.parse::<SessionName>().is_ok()).map(str::to_owned);
        claimed_session_name(&self.text)
            .or(email)
            .unwrap_or_else(|| SessionName::fitting(self.subject()))
    }

    /// Checks the issuer and the audience (OpenID Connect Core, section 3.1.3.7). The cluster would
    /// also accept a token for another of the account's providers or clients.
    pub fn check_parties(&self, application: &Application) -> Result<(), Failure> {
        if !self.claims.is_object() {
            return Err(
                Cause::InvalidToken.because("the ID token is not a signed, unencrypted JWT")
            );
        }
        let Application { issuer, client_id, .. } = application;
        let named = self.claim("iss").unwrap_or_default();
        // Google's tokens name their issuer with or without the scheme.
        let named =
            if named == "accounts.google.com" { "https://accounts.google.com" } else { named };
        if named != issuer {
            let text = format!("the token is from the issuer {:?}, not {issuer:?}", quoted(named));
            return Err(Cause::ForeignToken.because(text));
        }
        let is_own = |value: &Value| value == client_id.as_str();
        let (audience, party) = (&self.claims["aud"], &self.claims["azp"]);
        let is_for_this_client = match audience.as_array().map(Vec::as_slice) {
            None => is_own(audience),
            Some([only]) => is_own(only),
            Some(several) => several.iter().any(is_own) && is_own(party),
        };
        if !is_for_this_client || !(party.is_null() || is_own(party)) {
            let text = format!("the token has another audience than the client {client_id:?}");
            return Err(Cause::ForeignToken.because(text));
        }
        Ok(())
    }

    pub(crate) fn nonce(&self) -> Option<&str> {
        self.claim("nonce")
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use serde_json::json;

    use super::*;
    use crate::application::tests::{ISSUER, application};

    fn token(claims: &Value) -> IdToken {
        IdToken::new(&format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims.to_string())))
    }

    #[test]
    fn a_token_must_be_from_the_issuer_and_for_the_client() {
        let application = application();
        for (claims, is_taken) in [
            (json!({ "iss": ISSUER, "aud": "keystead" }), true),
            (json!({ "iss": ISSUER, "aud": ["keystead"] }), true),
            (json!({ "iss": ISSUER, "aud": ["other", "keystead"], "azp": "keystead" }), true),
            (json!({ "iss": ISSUER, "aud": ["other", "keystead"] }), false),
            (json!({ "iss": ISSUER, "aud": "keystead", "azp": "other" }), false),
            (json!({ "iss": ISSUER, "aud": "other", "azp": "keystead" }), false),
            (json!({ "iss": ISSUER, "aud": [] }), false),
            (json!({ "iss": ISSUER }), false),
            (json!({ "iss": "https://sso.example/", "aud": "keystead" }), false),
            (json!({ "aud": "keystead" }), false),
            (json!([]), false),
        ] {
            assert_eq!(token(&claims).check_parties(&application).is_ok(), is_taken, "{claims}");
        }
    }

    #[test]
    fn no_name_that_a_person_can_choose_names_the_session() {
        let mut claims =
            json!({ "sub": "a|1", "preferred_username": "boss", "email": "b@example.com" });
        assert_eq!(token(&claims).session_name(), "a-1");
        claims["email_verified"] = json!(true);
        assert_eq!(token(&claims).session_name(), "b@example.com");
        claims["role_session_name"] = json!("ada");
        assert_eq!(token(&claims).session_name(), "ada");
    }
}
