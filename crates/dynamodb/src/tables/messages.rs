//! Errors of operations on tables.

use crate::limits::{
    GLOBAL_INDEXES_MAX, LOCAL_INDEXES_MAX, POLICY_BYTES_MAX, PROJECTED_ATTRIBUTES_MAX, TABLES_MAX, TAGS_BYTES_MAX,
};
use crate::protocol::error::{Error, ErrorKind};
use crate::protocol::messages::invalid_parameter;

/// Errors whose text is always the same.
macro_rules! fixed {
    ($($name:ident: $make:path = $text:expr;)*) => {$(
        pub(crate) fn $name() -> Error {
            $make($text)
        }
    )*};
}

fixed! {
    fewer_definitions_than_keys: Error::validation = "Invalid KeySchema: Some index key attribute have no definition";
    same_key_twice: Error::validation =
        "Both the Hash Key and the Range Key element in the KeySchema have the same name";
    first_key_not_hash: Error::validation = "Invalid KeySchema: The first KeySchemaElement is not a HASH key type";
    second_key_not_range: Error::validation = "Invalid KeySchema: The second KeySchemaElement is not a RANGE key type";
    key_repeated: Error::validation = "The KeySchema contains multiple key attributes with the same name";
    hash_after_range: invalid_parameter = "All HASH key attributes must precede RANGE key attributes in the KeySchema";
    more_definitions_than_keys: invalid_parameter =
        "Number of attributes in KeySchema does not exactly match number of attributes defined in AttributeDefinitions";
    redefined: Error::validation =
        "Attributes cannot be redefined. Please check that your attribute has the same type as previously defined.";
    local_index_without_table_range: invalid_parameter =
        "Table KeySchema does not have a range key, which is required when specifying a LocalSecondaryIndex";
    no_projection_type: invalid_parameter = "Unknown ProjectionType: null";
    nothing_included: invalid_parameter = "ProjectionType is INCLUDE, but NonKeyAttributes is not specified";
    provisioned_on_demand: invalid_parameter =
        "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST";
    not_provisioned: invalid_parameter =
        "ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED";
    update_not_provisioned: invalid_parameter =
        "ProvisionedThroughput must be specified when BillingMode is PROVISIONED";
    index_update_blocked: Error::validation = "This operation cannot be performed with given input values. \
        Please contact DynamoDB service team for more info: Action Blocked: IndexUpdate";
    nothing_to_update: Error::validation = "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, \
        GlobalSecondaryIndexUpdates, SSESpecification, ReplicaUpdates, MultiAccountReplicaReady, \
        ReplicaTransitRoleArn, MultiRegionConsistency, DeletionProtectionEnabled, OnDemandThroughput, WarmThroughput \
        or TableClass is required";
    two_index_actions: invalid_parameter =
        "Only one global secondary index action is allowed per GlobalSecondaryIndexUpdate object";
    index_with_throughput: invalid_parameter = "You cannot create or delete index while updating table IOPS";
    view_of_disabled_stream: invalid_parameter =
        "If stream is being disabled, then UpdateViewType must not be specified";
    empty_index_update: invalid_parameter = "One of GlobalSecondaryIndexUpdate.Update, \
        GlobalSecondaryIndexUpdate.Create, GlobalSecondaryIndexUpdate.Delete must not be null";
    index_exists: Error::validation = "Attempting to create an index which already exists";
    one_index_at_a_time: limit_exceeded =
        "Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table";
    protected: Error::validation = "Resource cannot be deleted as it is currently protected against deletion. \
        Disable deletion protection first.";
    view_without_stream: invalid_parameter =
        "Table is being created with a stream disabled, UpdateViewType should not be specified";
    type_without_encryption: invalid_parameter = "SSEType can not be specified if Enabled is false";
    key_without_encryption: invalid_parameter = "KMSMasterKeyId can not be specified if Enabled is false";
    key_without_type: invalid_parameter = "SSEType KMS is required if KMSMasterKeyId is specified";
    already_unencrypted: invalid_parameter = "Table is already encrypted by default";
    period_without_recovery: Error::validation =
        "Invalid Request: Cannot specify RecoveryPeriodInDays when disabling point-in-time recovery.";
    aes_not_supported: invalid_parameter = "SSEType AES256 is not supported";
    ttl_already_enabled: Error::validation = "TimeToLive is already enabled";
    ttl_already_disabled: Error::validation = "TimeToLive is already disabled";
    ttl_changed_too_often: Error::validation = "Time to live has been modified multiple times within a fixed interval";
    no_tags: Error::validation = "Atleast one Tag needs to be provided as Input.";
    no_tag_keys: Error::validation = "Atleast one Tag Key needs to be provided as Input.";
    too_many_tags: Error::validation = "Number of Tags exceed the current limit for the provided ResourceArn";
    policy_not_json: invalid_parameter = "Invalid policy document: This policy contains invalid Json";

    restore_is_over: Error::validation = "A later restore has begun";
    encryption_refused: Error::validation = "Torc does not encrypt tables; encrypt the nodes' disks and leave \
        SSESpecification out, or set dynamodb.lenient to have it stored without effect";
    recovery_refused: Error::validation = "The cluster has no target for backups; set `backup.to` at every node, or \
        set dynamodb.lenient to have the setting stored without effect";
    policy_refused: Error::validation = POLICIES_REFUSED;
    policy_operation_refused: unknown_operation = POLICIES_REFUSED;
    numbers_used_up: limit_exceeded = "Too many deleted tables and indexes are still being cleared; try again later";
    malformed: Error::validation = "The table's definition is beyond the limits, and nothing was written";
}

const POLICIES_REFUSED: &str = "Torc does not enforce resource policies; give users grants with `torc user`, or set \
    dynamodb.lenient to have policies stored without effect";

fn limit_exceeded(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::LimitExceeded, text)
}

fn unknown_operation(text: &str) -> Error {
    Error::new(ErrorKind::UnknownOperation, text)
}

fn not_found(what: String) -> Error {
    let text = format!("Requested resource not found: {what}");
    Error::new(ErrorKind::ResourceNotFound, text)
}

pub(crate) fn no_table(table: &str) -> Error {
    not_found(format!("Table: {table} not found"))
}

pub(crate) fn no_index(table: &str, index: &str) -> Error {
    not_found(format!("Index {index} for table {table}"))
}

/// The misspelling is AWS's.
pub(crate) fn no_resource(arn: &str) -> Error {
    not_found(format!("ResourcArn: {arn} not found"))
}

pub(crate) fn no_table_to_back_up(table: &str) -> Error {
    Error::new(ErrorKind::TableNotFound, format!("Table not found: {table}"))
}

pub(crate) fn protected_from_restore(table: &str) -> Error {
    let text = format!("table '{table}' has deletion protection; turn that off, or restore it beside it with --as");
    Error::new(ErrorKind::ResourceInUse, text)
}

pub(crate) fn table_exists(table: &str) -> Error {
    Error::new(ErrorKind::ResourceInUse, format!("Table already exists: {table}"))
}

pub(crate) fn too_many_tables() -> Error {
    limit_exceeded(format!(
        "Subscriber limit exceeded: There is a limit of {TABLES_MAX} tables and global secondary indexes per cluster"
    ))
}

pub(crate) fn undefined_keys(keys: &[&str], defined: &[&str]) -> Error {
    let keys = keys.join(", ");
    let defined = defined.join(", ");
    invalid_parameter(format!(
        "Some index key attributes are not defined in AttributeDefinitions. Keys: [{keys}], \
         AttributeDefinitions: [{defined}]"
    ))
}

pub(crate) fn unused_definitions(defined: &[&str], used: &[&str]) -> Error {
    let defined = defined.join(", ");
    let used = used.join(", ");
    invalid_parameter(format!(
        "Some AttributeDefinitions are not used. AttributeDefinitions: [{defined}], keys used: [{used}]"
    ))
}

pub(crate) fn defined_twice(attribute: &str) -> Error {
    Error::validation(format!("Attribute Name is duplicated: {attribute}"))
}

pub(crate) fn included_twice(attribute: &str) -> Error {
    invalid_parameter(format!("Duplicate element in NonKeyAttributes: {attribute}"))
}

/// `verb` is `update` or `delete`.
pub(crate) fn index_not_global(verb: &str, index: &str) -> Error {
    Error::validation(format!(
        "Cannot {verb} an index that is not a GlobalSecondaryIndex: {index}"
    ))
}

pub(crate) fn not_alone(setting: &str) -> Error {
    invalid_parameter(format!(
        "{setting} modification must be the only operation in the request"
    ))
}

pub(crate) fn no_definitions(index: &str) -> Error {
    invalid_parameter(format!("AttributeDefinitions is not specified for index: {index}"))
}

pub(crate) fn too_many_key_attributes(key_type: &str) -> Error {
    invalid_parameter(format!(
        "The KeySchema exceeds the maximum allowed number of {key_type} key attributes"
    ))
}

pub(crate) fn empty_list(member: &str) -> Error {
    invalid_parameter(format!("List of {member} is empty"))
}

pub(crate) fn local_index_without_range(index: &str) -> Error {
    invalid_parameter(format!("Index KeySchema does not have a range key for index: {index}"))
}

pub(crate) fn local_index_with_other_hash(index: &str, own: &str, of_table: &str) -> Error {
    invalid_parameter(format!(
        "Index KeySchema does not have the same leading hash key as table KeySchema for index: {index}. \
         index hash key: {own}, table hash key: {of_table}"
    ))
}

pub(crate) fn needless_attributes(projection: &str) -> Error {
    invalid_parameter(format!(
        "ProjectionType is {projection}, but NonKeyAttributes is specified"
    ))
}

pub(crate) fn duplicate_index(index: &str) -> Error {
    invalid_parameter(format!("Duplicate index name: {index}"))
}

pub(crate) fn too_many_local_indexes() -> Error {
    invalid_parameter(format!(
        "Number of LocalSecondaryIndexes exceeds per-table limit of {LOCAL_INDEXES_MAX}"
    ))
}

pub(crate) fn too_many_global_indexes() -> Error {
    invalid_parameter(format!(
        "GlobalSecondaryIndex count exceeds the per-table limit of {GLOBAL_INDEXES_MAX}"
    ))
}

pub(crate) fn no_room_for_index() -> Error {
    limit_exceeded(format!(
        "Subscriber limit exceeded: Number of global secondary indexes exceeds per-table limit of {GLOBAL_INDEXES_MAX}"
    ))
}

pub(crate) fn too_many_projected(count: usize) -> Error {
    invalid_parameter(format!(
        "Number of projected attributes in all indexes exceeds limit of {PROJECTED_ATTRIBUTES_MAX}, \
         number of projected attributes:{count}"
    ))
}

pub(crate) fn index_updated_twice(index: &str) -> Error {
    invalid_parameter(format!(
        "Only one global secondary index update per index is allowed simultaneously. Index: {index}"
    ))
}

pub(crate) fn units_out_of_bounds(units: i64, side: &str) -> Error {
    Error::validation(format!("Given value {units} for {side}CapacityUnits is out of bounds"))
}

pub(crate) fn index_provisioned_on_demand(index: &str) -> Error {
    invalid_parameter(format!(
        "ProvisionedThroughput should not be specified for index: {index} when BillingMode is PAY_PER_REQUEST"
    ))
}

pub(crate) fn index_not_provisioned(index: &str) -> Error {
    invalid_parameter(format!("ProvisionedThroughput is not specified for index: {index}"))
}

pub(crate) fn added_index_provisioned_on_demand(index: &str) -> Error {
    invalid_parameter(format!(
        "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified for index: {index} when BillingMode is \
         PAY_PER_REQUEST"
    ))
}

pub(crate) fn added_index_not_provisioned(index: &str) -> Error {
    invalid_parameter(format!(
        "Both ReadCapacityUnits and WriteCapacityUnits must be specified for index: {index}"
    ))
}

pub(crate) fn updated_index_provisioned_on_demand(index: &str) -> Error {
    invalid_parameter(format!(
        "The only Updates for index: {index} when TableThroughputMode is PAY_PER_REQUEST can be to \
         OnDemandThroughput, WarmThroughput"
    ))
}

pub(crate) fn updated_indexes_not_provisioned(indexes: &[&str]) -> Error {
    let indexes = indexes.join(",");
    invalid_parameter(format!("ProvisionedThroughput must be specified for index: {indexes}"))
}

/// How messages name a table or one of its indexes.
fn owner(index: Option<&str>) -> String {
    index.map_or("table".into(), |index| format!("index {index}"))
}

pub(crate) fn throughput_unchanged(index: Option<&str>, [read, write]: [i64; 2]) -> Error {
    let owner = owner(index);
    let holder = if index.is_some() { &owner } else { "the table" };
    Error::validation(format!(
        "The provisioned throughput for the {owner} will not change. The requested value equals the current value. \
         Current ReadCapacityUnits provisioned for {holder}: {read}. Requested ReadCapacityUnits: {read}. \
         Current WriteCapacityUnits provisioned for {holder}: {write}. Requested WriteCapacityUnits: {write}. \
         Refer to the Amazon DynamoDB Developer Guide for current limits and how to request higher limits."
    ))
}

/// AWS words this error in four ways: for a table or an index, and for a new or an existing one.
pub(crate) fn maximum_when_provisioned(index: Option<&str>, side: &str, is_new: bool) -> Error {
    let (colon, rule) = match is_new {
        true => (":", "table BillingMode is PROVISIONED."),
        false => (" :", "the table BillingMode is PROVISIONED"),
    };
    let owner = index.map_or(String::new(), |index| format!(" for index{colon} {index}"));
    invalid_parameter(format!(
        "Max{side}RequestUnits for OnDemandThroughput{owner} cannot be specified when {rule}"
    ))
}

pub(crate) fn maximum_out_of_range(index: Option<&str>, side: &str) -> Error {
    let owner = index.map_or("table".into(), |index| format!("index : {index}"));
    invalid_parameter(format!(
        "Requested Max{side}RequestUnits for OnDemandThroughput for {owner} is outside of valid range"
    ))
}

fn too_cold(index: Option<&str>, side: &str, floor: &str) -> Error {
    let owner = owner(index);
    invalid_parameter(format!(
        "Requested {side}UnitsPerSecond for WarmThroughput for {owner} is lower than {floor}"
    ))
}

pub(crate) fn warm_below_provisioned(index: Option<&str>, side: &str) -> Error {
    too_cold(index, side, &format!("{side}CapacityUnits of ProvisionedThroughput"))
}

pub(crate) fn warm_below_on_demand(index: Option<&str>, side: &str) -> Error {
    let floor = "initial throughput for OnDemand. See: https://docs.aws.amazon.com/amazondynamodb/latest/\
        developerguide/on-demand-capacity-mode.html#on-demand-capacity-mode-initial";
    too_cold(index, side, floor)
}

pub(crate) fn warm_decreased(index: Option<&str>, side: &str) -> Error {
    let floor = "current WarmThroughput, decreasing WarmThroughput is not supported";
    too_cold(index, side, floor)
}

pub(crate) fn no_stream(table: &str) -> Error {
    Error::validation(format!("Table has no stream to disable: TableName: {table}"))
}

pub(crate) fn replicas_refused(member: &str) -> Error {
    Error::validation(format!(
        "Torc has no global tables; leave {member} out, and add nodes to the cluster for more replicas"
    ))
}

pub(crate) fn vectors_refused(member: &str) -> Error {
    Error::validation(format!(
        "Torc has no vector indexes; leave {member} out, and search vectors with another engine"
    ))
}

pub(crate) fn ttl_on_other_attribute(current: &str) -> Error {
    Error::validation(format!(
        "TimeToLive is active on a different AttributeName: current AttributeName is {current}"
    ))
}

pub(crate) fn not_an_arn(text: &str) -> Error {
    invalid_parameter(format!("ARNs must start with 'arn:': {text}"))
}

pub(crate) fn foreign_arn(arn: &str) -> Error {
    invalid_parameter(format!("Provided Arn is not a DynamoDB resource arn: {arn}"))
}

pub(crate) fn index_arn(arn: &str) -> Error {
    invalid_parameter(format!(
        "Invalid resource arn provided, only table or stream is accepted. Provided resource arn: {arn}"
    ))
}

pub(crate) fn not_a_table_arn(arn: &str) -> Error {
    Error::validation(format!("Invalid TableArn: Invalid ResourceArn provided as input {arn}"))
}

pub(crate) fn reserved_tag(key: &str) -> Error {
    Error::validation(format!("Tag Key cannot be prefixed with aws:, Key: {key}"))
}

pub(crate) fn tags_too_large(bytes: usize) -> Error {
    Error::validation(format!(
        "Tag set size {bytes} bytes is above max size limit of {TAGS_BYTES_MAX} bytes"
    ))
}

pub(crate) fn duplicate_tag(key: &str) -> Error {
    Error::validation(format!(
        "Duplicate Tag Keys provided as input: Duplicate Tag Key found {key}"
    ))
}

/// `half` is `Key` or `Value`.
pub(crate) fn invalid_tag(half: &str, text: &str) -> Error {
    Error::validation(format!("The Tag {half} provided is invalid, {half}: {text}"))
}

pub(crate) fn policy_too_long() -> Error {
    invalid_parameter(format!("Maximum policy size of {POLICY_BYTES_MAX} bytes exceeded"))
}

pub(crate) fn no_policy(detail: &str) -> Error {
    let text = format!("Resource-based policy not found for the provided ResourceArn: {detail}");
    Error::new(ErrorKind::PolicyNotFound, text)
}

pub(crate) fn unexpected_policy(table: &str, revision: &str) -> Error {
    no_policy(&format!(
        "Requested policy update expecting none to be present for table {table}, but a policy exists with revision \
         id {revision}."
    ))
}

pub(crate) fn other_policy(table: &str, expected: &str, revision: &str) -> Error {
    no_policy(&format!(
        "Requested update for policy with revision id {expected}, but the policy associated to target table {table} \
         has revision id {revision}."
    ))
}
