//! The other operations of CloudTrail. They fail, but detection rules look for their names.

use keystead_audit::{Event, Parameters};
use keystead_auth::json_service::Fault;
use serde::{Deserialize, Serialize};

const NAMES: &str = "\
    AddTags CancelQuery CreateChannel CreateDashboard CreateEventDataStore CreateTrail \
    DeleteChannel DeleteDashboard DeleteEventDataStore DeleteResourcePolicy DeleteTrail \
    DeregisterOrganizationDelegatedAdmin DescribeQuery DisableFederation EnableFederation \
    GenerateQuery GetChannel GetDashboard GetEventConfiguration GetEventDataStore GetImport \
    GetInsightSelectors GetQueryResults GetResourcePolicy GetTrail ListChannels ListDashboards \
    ListEventDataStores ListImportFailures ListImports ListInsightsData ListInsightsMetricData \
    ListQueries ListTrails PutEventConfiguration PutEventSelectors PutInsightSelectors \
    PutResourcePolicy RegisterOrganizationDelegatedAdmin RemoveTags RestoreEventDataStore \
    SearchSampleQueries StartDashboardRefresh StartEventDataStoreIngestion StartImport \
    StartLogging StartQuery StopEventDataStoreIngestion StopImport StopLogging UpdateChannel \
    UpdateDashboard UpdateEventDataStore UpdateTrail";

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Input {
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trail_name: Option<String>,
}

pub(super) fn event_name(operation: &str) -> &'static str {
    NAMES.split(' ').find(|name| *name == operation).unwrap_or("Unknown")
}

pub(super) fn refuse(body: &[u8], event: &mut Event) -> Fault {
    let reads = ["Get", "List", "Describe", "Search", "Unknown"];
    event.read_only = Some(reads.iter().any(|verb| event.event_name.starts_with(verb)));
    event.set_parameters(Parameters::from_message(
        &serde_json::from_slice::<Input>(body).unwrap_or_default(),
    ));
    let text = "Keystead has only LookupEvents, DescribeTrails, GetTrailStatus, GetEventSelectors, \
                ListTags and ListPublicKeys of CloudTrail.";
    Fault::new("UnsupportedOperationException", text)
}
