//! Checks that the generated tables match AWS's service models, member by member.

use std::collections::BTreeSet;

use keystead_api::query::{EMPTY_RESULT_RESPONSES, FaultCode};
use keystead_api::shape::{Kind, MessageShape, ValueShape};
use keystead_api::{ErrorCode, OperationShape, iam_operations, kms_operations, sts_operations};
use serde_json::{Map, Value};

/// The model of KMS: every operation with its input, output and errors.
fn kms_model() -> Map<String, Value> {
    serde_json::from_str(include_str!("../data/operations.json")).unwrap()
}

/// The model of the IAM operations that Keystead serves.
fn iam_model() -> Map<String, Value> {
    serde_json::from_str(include_str!("../data/iam-operations.json")).unwrap()
}

/// The model of the STS operations that Keystead serves.
fn sts_model() -> Map<String, Value> {
    serde_json::from_str(include_str!("../data/sts-operations.json")).unwrap()
}

fn entry_of<'a>(model: &'a Map<String, Value>, operation: &str) -> &'a Value {
    model.get(operation).unwrap_or_else(|| panic!("AWS's model in tests/data lacks {operation}"))
}

/// The STS operations, except the one that is internal to AWS's services.
fn public_sts_operations() -> Vec<OperationShape> {
    let all = sts_operations().iter();
    all.filter(|operation| operation.name != "GetForwardAccessToken").cloned().collect()
}

#[test]
fn operations_match_the_aws_service_models() {
    let sts = public_sts_operations();
    for (operations, model) in
        [(kms_operations(), kms_model()), (iam_operations(), iam_model()), (&sts, sts_model())]
    {
        let names: Vec<_> = operations.iter().map(|operation| operation.name).collect();
        assert_eq!(names, model.keys().map(String::as_str).collect::<Vec<_>>());
        for operation in operations {
            assert_eq!((operation.input)().name, format!("{}Request", operation.name));
            assert_eq!((operation.output)().name, format!("{}Response", operation.name));
        }
    }
}

#[test]
fn members_match_the_aws_service_models() {
    let mut differences = Vec::new();
    let sts = public_sts_operations();
    for (operations, model) in
        [(kms_operations(), kms_model()), (iam_operations(), iam_model()), (&sts, sts_model())]
    {
        for operation in operations {
            let entry = entry_of(&model, operation.name);
            let input = (operation.input)();
            compare_message(input, &entry["members"], &entry["required"], &mut differences);
            let (output, required) = ((operation.output)(), &entry["output_required"]);
            compare_message(output, &entry["output_members"], required, &mut differences);
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn iam_result_wrappers_match_the_model_and_empty_lists_are_emitted() {
    let model = iam_model();
    for OperationShape { name, output, .. } in iam_operations() {
        let members = output().members;
        let result = Value::from(format!("{name}Result"));
        let plain = members.is_empty() && !EMPTY_RESULT_RESPONSES.contains(&output().name);
        let wrapped = if plain { Value::Null } else { result };
        assert_eq!(model[*name]["result"], wrapped, "{name}");
        for member in members {
            let list = matches!(member.value.kind, Kind::List(_));
            assert_eq!(member.emit_empty, list, "{name}.{}", member.name);
        }
    }
}

#[test]
fn error_statuses_match_the_aws_service_models() {
    // AssumeRole refuses every context assertion as unsupported, and the credential report is made
    // when it is read.
    let impossible =
        ["InvalidContextAssertion", "ReportNotPresent", "ReportExpired", "ReportInProgress"];
    for (name, operation) in iam_model().iter().chain(&sts_model()) {
        let errors = operation["errors"].as_object().unwrap().iter();
        for (error, status) in errors.filter(|(error, _)| !impossible.contains(&error.as_str())) {
            let code = FaultCode::ALL.iter().find(|code| code.as_str() == error);
            let ours = code.map(|code| i64::from(code.http_status()));
            assert_eq!(ours, status.as_i64(), "{name}: {error}");
        }
    }
}

#[test]
fn paginated_lists_of_kms_are_written_even_if_empty() {
    for operation in kms_operations() {
        let output = (operation.output)();
        let paginated = output.members.iter().any(|member| member.name == "Truncated");
        assert_eq!(
            paginated,
            entry_of(&kms_model(), operation.name)["paginated"] == true,
            "{}",
            output.name
        );
        for member in output.members {
            let list = matches!(member.value.kind, Kind::List(_));
            assert_eq!(member.emit_empty, list && paginated, "{}.{}", output.name, member.name);
        }
    }
}

#[test]
fn every_error_of_kms_has_a_code() {
    let codes: BTreeSet<_> = ErrorCode::ALL.iter().map(|code| code.as_str()).collect();
    assert_eq!(codes.len(), ErrorCode::ALL.len());
    for (name, operation) in &kms_model() {
        for error in operation["errors"].as_array().unwrap() {
            let error = error.as_str().unwrap();
            assert!(codes.contains(error), "{name}: {error}");
        }
    }
}

/// Members for IAM Identity Center and the sign-in to AWS's console, which Keystead does not have.
const MEMBERS_ABSENT_HERE: [&str; 7] = [
    "ContextProvider",
    "IdentityCenterInstanceArn",
    "IdentityStoreArn",
    "IsTrustedIdentityPropagationEnabled",
    "MaxSigninSessionDuration",
    "ResetMaxSigninSessionDuration",
    "TrustedIdentityPropagationContext",
];

/// The model lacks these values of `CustomerMasterKeySpec`, but clients read that member of any key.
const SPECS_WITHOUT_OLD_NAME_IN_MODEL: [&str; 7] = [
    "ML_DSA_44",
    "ML_DSA_65",
    "ML_DSA_87",
    "ECC_NIST_EDWARDS25519",
    "ML_KEM_512",
    "ML_KEM_768",
    "ML_KEM_1024",
];

/// Records every difference between a message and its entry in the model.
fn compare_message(
    message: &MessageShape,
    members: &Value,
    required: &Value,
    found: &mut Vec<String>,
) {
    let ours: BTreeSet<_> = message.members.iter().map(|member| member.name).collect();
    let theirs: BTreeSet<_> = members.as_object().unwrap().keys().map(String::as_str).collect();
    for name in
        ours.symmetric_difference(&theirs).filter(|name| !MEMBERS_ABSENT_HERE.contains(name))
    {
        found.push(format!("{}.{name}: on one side only", message.name));
    }
    let required: BTreeSet<_> = required
        .as_array()
        .map(|names| names.iter().filter_map(Value::as_str).collect())
        .unwrap_or_default();
    for member in message.members {
        let place = format!("{}.{}", message.name, member.name);
        let Some(entry) = members.get(member.name) else { continue };
        if member.required != required.contains(member.name) {
            found.push(format!("{place}: required is {}", member.required));
        }
        if member.deprecated != (entry["deprecated"] == true) {
            found.push(format!("{place}: deprecated is {}", member.deprecated));
        }
        compare_value(&place, &member.value, entry, found);
    }
}

/// Records every difference between a value's shape and its entry in the model.
fn compare_value(place: &str, value: &ValueShape, entry: &Value, found: &mut Vec<String>) {
    let mut same = |what: &str, ours: Value, theirs: &Value| {
        if ours != *theirs {
            found.push(format!("{place}: {what} is {ours}, in the model {theirs}"));
        }
    };
    same("type", type_name(value.kind).into(), &entry["type"]);
    same("min", value.min.into(), &entry["min"]);
    same("max", value.max.into(), &entry["max"]);
    same("pattern", value.pattern.map(|pattern| pattern.aws_syntax).into(), &entry["pattern"]);
    same("sensitive", value.sensitive.into(), &Value::Bool(entry["sensitive"] == true));
    match value.kind {
        Kind::Enum(shape) => {
            same("name", shape().name.into(), &upper_camel(&entry["shape"]));
            let mut names = shape().value_names.to_vec();
            if shape().name == "CustomerMasterKeySpec" {
                names.retain(|name| !SPECS_WITHOUT_OLD_NAME_IN_MODEL.contains(name));
            }
            same("enum", names.into(), &entry["enum"]);
        }
        Kind::Structure(shape) => {
            same("name", shape().name.into(), &entry["shape"]);
            compare_message(shape(), &entry["members"], &entry["required"], found);
        }
        Kind::List(item) => compare_value(&format!("{place}[]"), item, &entry["item"], found),
        Kind::Map => {
            same("key", "string".into(), &entry["key"]["type"]);
            // The account summary's values are integers in the model, but strings in the protos.
            let number = entry["shape"] == "summaryMapType";
            let value = if number { "integer" } else { "string" };
            same("value", value.into(), &entry["value"]["type"]);
        }
        _ => same("enum", Value::Null, &entry["enum"]),
    }
}

/// Capitalises a name, because IAM's model has names such as `statusType`.
fn upper_camel(name: &Value) -> Value {
    let name = name.as_str().unwrap();
    Value::from(name[..1].to_uppercase() + &name[1..])
}

/// The model's name of a type.
fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Text | Kind::Enum(_) => "string",
        Kind::Blob => "blob",
        Kind::Integer => "integer",
        Kind::Boolean => "boolean",
        Kind::Timestamp => "timestamp",
        Kind::Map => "map",
        Kind::Structure(_) => "structure",
        Kind::List(_) => "list",
    }
}
