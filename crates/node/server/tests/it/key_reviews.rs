//! Finds keys by their tags and names, and asks what a change would do without making it.
#![allow(clippy::unwrap_used)]

use keystead_kms::tagging;
use serde_json::{Value, json};

use crate::endpoint::{Client, Endpoint, Reply, texts};

const ALICE: &str = "arn:aws:iam::111111111111:user/alice";

async fn get_resources(client: &Client, input: &Value) -> Reply {
    client.call(&tagging::SERVICE, "GetResources", input).await
}

async fn tagged_key(client: &Client, team: &str, stage: &str) -> String {
    let tags =
        json!([{"TagKey": "team", "TagValue": team}, {"TagKey": "stage", "TagValue": stage}]);
    client.create_key(json!({"Tags": tags})).await
}

fn sorted<T: Ord>(mut items: Vec<T>) -> Vec<T> {
    items.sort();
    items
}

#[tokio::test(flavor = "multi_thread")]
async fn get_resources_needs_all_tag_filters_and_any_value_of_each() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let red = &tagged_key(&owner, "red", "live").await;
    let blue = &tagged_key(&owner, "blue", "live").await;
    let trial = &tagged_key(&owner, "red", "trial").await;
    let foreign = &tagged_key(&endpoint.stranger(), "red", "live").await;
    let team = |values: &[&str]| json!({"Key": "team", "Values": values});
    let live = json!({"Key": "stage", "Values": ["live"]});
    for (input, expected) in [
        (json!({}), vec![red, blue, trial]),
        (json!({"TagFilters": [team(&[])]}), vec![red, blue, trial]),
        (json!({"TagFilters": [team(&["blue", "green"])]}), vec![blue]),
        (json!({"TagFilters": [team(&["red"]), live]}), vec![red]),
        (json!({"TagFilters": [team(&["RED"])]}), vec![]),
        (json!({"ResourceTypeFilters": ["kms:key"]}), vec![red, blue, trial]),
        (json!({"ResourceTypeFilters": ["s3"]}), vec![]),
        (json!({"ResourceARNList": [blue, foreign]}), vec![blue]),
        (json!({"ResourceARNList": [foreign.replace("222222222222", "111111111111")]}), vec![]),
    ] {
        let page = get_resources(&owner, &input).await.ok();
        let found = texts(&page["ResourceTagMappingList"], "ResourceARN");
        assert_eq!(sorted(found.iter().collect()), sorted(expected), "{input}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_of_get_resources_have_each_key_once_and_belong_to_one_account() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let mut keys = Vec::new();
    for _ in 0..3 {
        keys.push(tagged_key(&owner, "red", "live").await);
    }
    let first = get_resources(&owner, &json!({"ResourcesPerPage": 2})).await.ok();
    let next = json!({"ResourcesPerPage": 2, "PaginationToken": first["PaginationToken"]});
    let second = get_resources(&owner, &next).await.ok();
    let pages = [&first, &second].map(|page| texts(&page["ResourceTagMappingList"], "ResourceARN"));
    assert_eq!(pages[0].len(), 2);
    assert_eq!(sorted(pages.concat()), sorted(keys));
    assert_eq!(second["PaginationToken"], "");
    let reply = get_resources(&endpoint.stranger(), &next).await;
    assert_eq!(reply.error(), (400, "InvalidParameterException"));
}

#[tokio::test(flavor = "multi_thread")]
async fn get_resources_refuses_what_exceeds_the_limits_of_aws() {
    let endpoint = Endpoint::start().await;
    let key = &endpoint.fixture.key;
    for input in [
        json!({"ResourcesPerPage": 0}),
        json!({"ResourcesPerPage": 101}),
        json!({"TagsPerPage": 99}),
        json!({"TagsPerPage": 501}),
        json!({"TagFilters": vec![json!({"Key": "team"}); 51]}),
        json!({"TagFilters": [{"Key": "team", "Values": vec!["red"; 21]}]}),
        json!({"ResourceARNList": vec![key; 101]}),
        json!({"ResourceARNList": [key], "TagFilters": [{"Key": "team"}]}),
        json!({"ResourceARNList": [key], "ResourcesPerPage": 1}),
    ] {
        let reply = get_resources(&endpoint.owner(), &input).await;
        assert_eq!(reply.error(), (400, "InvalidParameterException"), "{input}");
    }
    let user = endpoint.user("alice", &["kms:*"]).await;
    assert_eq!(get_resources(&user, &json!({})).await.error(), (400, "AccessDeniedException"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_matches_a_key_only_by_what_the_caller_may_see() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let tags = json!([{"TagKey": "team", "TagValue": "red"}]);
    let key = owner.create_key(json!({"Description": "Payroll", "Tags": tags})).await;
    owner.kms("CreateAlias", json!({"AliasName": "alias/wages", "TargetKeyId": key})).await.ok();
    owner.kms("DisableKey", json!({"KeyId": key})).await.ok();
    let lister = endpoint.user("lister", &["kms:ListKeys"]).await;
    for input in [
        json!({"Text": "wag"}),
        json!({"Text": "ages"}),
        json!({"Text": "payroll"}),
        json!({"Text": "team=red", "Order": "Newest"}),
        json!({"State": "Disabled"}),
    ] {
        let page = owner.review("SearchKeys", input.clone()).await.ok();
        assert_eq!(texts(&page["Keys"], "Arn"), [key.as_str()], "{input}");
        let page = lister.review("SearchKeys", input.clone()).await.ok();
        assert_eq!(page["Keys"], json!([]), "{input}");
    }
    let page = lister.review("SearchKeys", json!({"Text": key})).await.ok();
    assert_eq!(texts(&page["Keys"], "Arn"), [key.as_str()]);
    assert_eq!(page["Keys"][0]["Metadata"], Value::Null);
    let page = endpoint.stranger().review("SearchKeys", json!({"Text": key})).await.ok();
    assert_eq!(page["Keys"], json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_of_a_search_have_each_key_once_in_every_order() {
    let endpoint = Endpoint::start().await;
    let owner = endpoint.owner();
    let mut keys = vec![endpoint.fixture.key.clone()];
    for _ in 0..51 {
        keys.push(owner.create_key(json!({})).await);
    }
    for name in ["alias/first", "alias/second"] {
        owner.kms("CreateAlias", json!({"AliasName": name, "TargetKeyId": keys[7]})).await.ok();
    }
    keys.sort();
    for order in ["Alias", "Newest", "Oldest", "LastUsed", "LongestUnused"] {
        let first = owner.review("SearchKeys", json!({"Order": order})).await.ok();
        let next = json!({"Order": order, "Marker": first["NextMarker"]});
        let second = owner.review("SearchKeys", next).await.ok();
        let found = [texts(&first["Keys"], "Arn"), texts(&second["Keys"], "Arn")].concat();
        assert_eq!(sorted(found), keys, "{order}");
        assert_eq!(second["NextMarker"], Value::Null, "{order}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_names_the_first_call_that_would_fail_and_changes_nothing() {
    let endpoint = Endpoint::start().await;
    let key = &endpoint.fixture.key;
    let change = |operation: &str, input: Value| json!({"Operation": operation, "Input": input});
    let alias = change("CreateAlias", json!({"AliasName": "alias/new"}));
    let disable = change("DisableKey", json!({}));
    let rotate = change("EnableKeyRotation", json!({}));
    let encrypt = change("Encrypt", json!({}));
    let before = endpoint.log_index();
    for (input, refusal) in [
        (json!({"Create": {}, "Changes": [alias, rotate, disable]}), None),
        (json!({"KeyId": key, "Changes": [change("ScheduleKeyDeletion", json!({}))]}), None),
        (
            json!({"Create": {}, "Changes": [alias, alias]}),
            Some(("CreateAlias", "AlreadyExistsException")),
        ),
        (
            json!({"KeyId": key, "Changes": [disable, rotate]}),
            Some(("EnableKeyRotation", "DisabledException")),
        ),
        (
            json!({"Create": {"Policy": "{"}}),
            Some(("CreateKey", "MalformedPolicyDocumentException")),
        ),
        (
            json!({"KeyId": key, "Changes": [encrypt]}),
            Some(("Encrypt", "UnsupportedOperationException")),
        ),
    ] {
        let output = endpoint.owner().review("RehearseKey", input.clone()).await.ok();
        let found = &output["Refusal"];
        assert_eq!(found["Operation"].as_str().zip(found["Code"].as_str()), refusal, "{input}");
        assert_eq!(endpoint.log_index(), before, "{input}");
    }
    let too_many = json!({"KeyId": key, "Changes": vec![disable; 129]});
    let reply = endpoint.owner().review("RehearseKey", too_many).await;
    assert_eq!(reply.error(), (400, "ValidationException"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_names_who_gains_access_and_changes_nothing() {
    let endpoint = Endpoint::start().await;
    endpoint.user("alice", &[]).await;
    let owner = endpoint.owner();
    let key = &endpoint.fixture.key;
    let allow = |principal: &str, action: &str| {
        let principal = json!({"AWS": principal});
        json!({"Effect": "Allow", "Principal": principal, "Action": action, "Resource": "*"})
    };
    let preview = async |statements: Value| {
        let policy = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        owner.review("PreviewKeyPolicy", json!({"KeyId": key, "Policy": policy})).await.ok()
    };
    let before = endpoint.log_index();

    let root = allow("arn:aws:iam::111111111111:root", "kms:*");
    let wider = preview(json!([root, allow(ALICE, "kms:Decrypt")])).await;
    assert_eq!(texts(&wider["Changes"], "Principal"), [ALICE]);
    assert_eq!(wider["Changes"][0]["Actions"], json!(["kms:Decrypt"]));
    assert_eq!(wider["Changes"][0]["Before"], Value::Null);
    assert_eq!(wider["LocksOut"], false);

    assert_eq!(preview(json!([allow(ALICE, "kms:Decrypt")])).await["LocksOut"], true);
    assert!(preview(json!([{"Effect": "Perhaps"}])).await["Mistake"].is_object());
    assert_eq!(endpoint.log_index(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_preview_of_a_tag_shows_the_access_that_depends_on_it() {
    let endpoint = Endpoint::start().await;
    endpoint.user("alice", &[]).await;
    let owner = endpoint.owner();
    let statement = json!({
        "Effect": "Allow", "Action": "kms:Decrypt", "Resource": "*",
        "Condition": {"StringEquals": {"aws:ResourceTag/team": "red"}},
    });
    let policy = json!({"Version": "2012-10-17", "Statement": [statement]}).to_string();
    let parameters = [("UserName", "alice"), ("PolicyName", "red"), ("PolicyDocument", &policy)];
    owner.iam("PutUserPolicy", &parameters).await.ok();
    let preview = async |operation: &str, name: &str, value: &str| {
        let key = &endpoint.fixture.key;
        let input = json!({"KeyId": key, "Operation": operation, "Name": name, "Value": value});
        owner.review("PreviewKeyChange", input).await
    };
    let before = endpoint.log_index();
    let matching = preview("TagResource", "team", "red").await.ok();
    assert_eq!(texts(&matching["Changes"], "Principal"), [ALICE]);
    assert_eq!(preview("TagResource", "team", "blue").await.ok()["Changes"], json!([]));
    for (operation, name) in [("DeleteAlias", "alias/none"), ("RevokeGrant", "x"), ("Sign", "")] {
        let reply = preview(operation, name, "").await;
        assert_eq!(reply.error(), (400, "ValidationException"), "{operation}");
    }
    assert_eq!(endpoint.log_index(), before);
}
