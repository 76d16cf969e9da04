//! The schemas of the administrative documents, derived from their types in `api/`.

use schemars::generate::SchemaSettings;
use schemars::transform::RecursiveTransform;
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value};

use crate::http::api;

/// The schemas by name, with those that they refer to.
pub(super) fn all() -> Map<String, Value> {
    let mut answers = generator(SchemaSettings::draft2020_12().for_serialize());
    answers.subschema_for::<api::BackupStatus>();
    answers.subschema_for::<api::BackupsView>();
    answers.subschema_for::<api::BucketsView>();
    answers.subschema_for::<api::CheckupView>();
    answers.subschema_for::<api::ClusterView>();
    answers.subschema_for::<api::NodeSecurity>();
    answers.subschema_for::<api::PaceView>();
    answers.subschema_for::<api::PartitionsView>();
    answers.subschema_for::<api::PlanView>();
    answers.subschema_for::<api::RescueView>();
    answers.subschema_for::<api::UpgradeView>();
    answers.subschema_for::<api::RestorePlan>();
    answers.subschema_for::<api::RingView>();
    answers.subschema_for::<api::Rotated>();
    answers.subschema_for::<api::SecurePlan>();
    answers.subschema_for::<api::SlowView>();
    answers.subschema_for::<api::AccountsView>();
    answers.subschema_for::<api::StatsView>();
    answers.subschema_for::<api::StatusView>();
    answers.subschema_for::<api::UserChanged>();
    answers.subschema_for::<api::Users>();

    let mut requests = generator(SchemaSettings::draft2020_12().for_deserialize());
    requests.subschema_for::<api::BucketSettings>();
    requests.subschema_for::<api::ChangeBody>();
    requests.subschema_for::<api::FaultSet>();
    requests.subschema_for::<api::GrantChange>();
    requests.subschema_for::<api::NewBackup>();
    requests.subschema_for::<api::NewKey>();
    requests.subschema_for::<api::NewUser>();
    requests.subschema_for::<api::PaceBody>();
    requests.subschema_for::<api::RescueRequest>();
    requests.subschema_for::<api::Restore>();
    requests.subschema_for::<api::Rotation>();
    requests.subschema_for::<api::SecureRequest>();
    requests.subschema_for::<api::Verification>();

    let mut all = answers.take_definitions(true);
    // A map has no name of its own.
    all.insert("Databases".into(), requests.subschema_for::<api::Databases>().into());
    all.extend(requests.take_definitions(true));
    all
}

fn generator(mut settings: SchemaSettings) -> SchemaGenerator {
    settings.definitions_path = "/components/schemas".into();
    settings.with_transform(RecursiveTransform(tighten)).into_generator()
}

/// Narrows a derived schema to what this release writes, since the types accept more: an object has no other fields,
/// and an optional field is not null.
fn tighten(schema: &mut Schema) {
    let required = schema.get("required").and_then(Value::as_array);
    let required = required.cloned().unwrap_or_default();
    let Some(Value::Object(fields)) = schema.get_mut("properties") else {
        return;
    };
    for (name, field) in fields {
        if !required.iter().any(|known| known == name) {
            forbid_null(field);
        }
    }
    schema.insert("additionalProperties".into(), false.into());
}

fn forbid_null(schema: &mut Value) {
    for keyword in ["type", "enum", "anyOf"] {
        let Some(Value::Array(choices)) = schema.get_mut(keyword) else {
            continue;
        };
        choices.retain(|choice| !(choice.is_null() || choice == "null" || choice["type"] == "null"));
        if let ("type", [only]) = (keyword, &mut choices[..]) {
            schema["type"] = only.take();
        }
    }
}
