//! GenerateCredentialReport and GetCredentialReport. The report is made when it is fetched, so it is
//! always current.

use keystead_api::iam;
use keystead_api::query::Fault;
use keystead_region::clock;
use keystead_region::use_source::UsesOf;
use keystead_state_machine::{AccessKey, limits};
use keystead_types::{Principal, UnixMillis, UserId};

use super::call::Call;
use super::to_response::to_timestamp;
use super::{Query, operation};

const HEADER: &str = "user,arn,user_creation_time,password_enabled,password_last_used,\
    password_last_changed,password_next_rotation,mfa_active,\
    access_key_1_active,access_key_1_last_rotated,access_key_1_last_used_date,\
    access_key_1_last_used_region,access_key_1_last_used_service,\
    access_key_2_active,access_key_2_last_rotated,access_key_2_last_used_date,\
    access_key_2_last_used_region,access_key_2_last_used_service,\
    cert_1_active,cert_1_last_rotated,cert_2_active,cert_2_last_rotated";
const NOT_APPLICABLE: &str = "N/A";
/// Keystead has no passwords, no second factors and no signing certificates.
const NO_PASSWORD: &str = "false,N/A,N/A,N/A,false";
/// In AWS, the root's last use of a password is a time or `no_information`, and tools rely on that.
const NO_ROOT_PASSWORD: &str = "false,no_information,N/A,N/A,false";
const NO_CERTIFICATES: &str = "false,N/A,false,N/A";

operation!(
    GenerateCredentialReport: GenerateCredentialReportRequest => GenerateCredentialReportResponse,
    GetCredentialReport: GetCredentialReportRequest => GetCredentialReportResponse,
    |_this, call| call.wildcard_resource()
);

impl Query for iam::GenerateCredentialReportRequest {
    fn respond(&self, _: Call<'_>) -> Result<Self::Output, Fault> {
        Ok(Self::Output { state: Some(iam::ReportStateType::Complete.into()), description: None })
    }
}

impl Query for iam::GetCredentialReportRequest {
    fn shown_uses(&self, _: Call<'_>) -> Option<UsesOf> {
        Some(UsesOf::AllIdentities)
    }

    fn respond(&self, call: Call<'_>) -> Result<Self::Output, Fault> {
        let (view, account) = (call.view, call.account());
        let root = view.account(account).map(|found| {
            row(call, "<root_account>", &Principal::Root(account).to_string(), found.created, None)
        });
        let users = view.users_of(account, None).map(|user| {
            row(call, user.name.as_str(), &user.arn().to_string(), user.created, Some(&user.id))
        });
        let lines = Vec::from_iter([HEADER.to_owned()].into_iter().chain(root).chain(users));
        Ok(Self::Output {
            content: Some(lines.join("\n").into()),
            report_format: Some(iam::ReportFormatType::TextCsv.into()),
            generated_time: to_timestamp(clock::now()),
        })
    }
}

fn row(
    call: Call<'_>,
    name: &str,
    arn: &str,
    created: UnixMillis,
    user: Option<&UserId>,
) -> String {
    let mut keys = Vec::from_iter(call.view.access_keys_of(call.account(), user));
    keys.sort_by_key(|key| key.created);
    let keys = (0..limits::ACCESS_KEYS_PER_OWNER)
        .map(|place| access_key_cells(call, keys.get(place).map(|key| &***key)).join(","));
    let (name, arn, keys) = (cell(name), cell(arn), Vec::from_iter(keys).join(","));
    let password = if user.is_some() { NO_PASSWORD } else { NO_ROOT_PASSWORD };
    format!("{name},{arn},{},{password},{keys},{NO_CERTIFICATES}", time(created))
}

fn access_key_cells(call: Call<'_>, key: Option<&AccessKey>) -> [String; 5] {
    let last = key.and_then(|key| call.region.last_identity_use(key.id.as_str()));
    let cells = [
        Some(key.is_some_and(|key| key.active).to_string()),
        key.map(|key| time(key.created)),
        last.as_ref().map(|last| time(last.used_at)),
        last.as_ref().map(|_| call.region.name().to_string()),
        last.as_ref().map(|last| cell(&last.service)),
    ];
    cells.map(|text| text.unwrap_or_else(|| NOT_APPLICABLE.to_owned()))
}

/// Tools parse the form that AWS writes: whole seconds, and `+00:00` for UTC.
fn time(time: UnixMillis) -> String {
    format!("{}+00:00", UnixMillis(time.seconds() * 1000).to_string().trim_end_matches('Z'))
}

/// Many tools split the lines at commas, so only a cell that needs quotes gets them.
fn cell(text: &str) -> String {
    // A spreadsheet would take such a part for a formula. Some of them split lines at semicolons.
    let parts = text.split(';').map(|part| {
        let is_formula = part.trim_start_matches('"').starts_with(['=', '+', '-', '@']);
        format!("{}{part}", if is_formula { "'" } else { "" })
    });
    let text = Vec::from_iter(parts).join(";");
    if text.contains([',', '"', ';']) {
        return format!("\"{}\"", text.replace('"', "\"\""));
    }
    text
}
