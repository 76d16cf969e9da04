//! The *inputs* (request fields, with their types and constraints) of DynamoDB's operations on tables and on the
//! service. Replicas and vector indexes are refused whatever they hold, so their members are left out.
//!
//! Each input names the validator of AWS whose errors it imitates. `Plain` reports all violations together. `Table`
//! does too, unless `TableName` is missing or invalid: then it reports only that.

use crate::validation::shapes::Shape::{
    self, Bool, Choice, Hexadecimal, Integer, List, Long, Name, NameOrArn, Structure, Text, Time,
};
use crate::validation::shapes::Validator::{Plain, Table};
use crate::validation::shapes::{ANY, Bounds, FROM_ONE, Input, Member, TEXT, input, optional, required};

pub(super) const INPUTS: &[Input] = &[
    input("DescribeTable", Table, &[TABLE]),
    input("CreateTable", Table, CREATE_TABLE),
    input("UpdateTable", Table, UPDATE_TABLE),
    input("DeleteTable", Table, &[TABLE]),
    input(
        "ListTables",
        Plain,
        &[UP_TO_100, optional("ExclusiveStartTableName", Name)],
    ),
    input("DescribeTimeToLive", Table, &[TABLE]),
    input("UpdateTimeToLive", Table, &[TABLE, TIME_TO_LIVE]),
    input("TagResource", Plain, &[RESOURCE, required("Tags", TAGS)]),
    input(
        "UntagResource",
        Plain,
        &[RESOURCE, required("TagKeys", List(&TAG_KEY, ANY))],
    ),
    input("ListTagsOfResource", Plain, &[RESOURCE, NEXT_TOKEN]),
    input("DescribeEndpoints", Plain, &[]),
    input("DescribeLimits", Plain, &[]),
    input("DescribeContinuousBackups", Table, &[TABLE]),
    input("UpdateContinuousBackups", Table, &[TABLE, RECOVERY]),
    input(
        "DescribeContributorInsights",
        Table,
        &[TABLE, optional("IndexName", Name)],
    ),
    input("DescribeKinesisStreamingDestination", Table, &[TABLE]),
    input("GetResourcePolicy", Plain, &[RESOURCE]),
    input("PutResourcePolicy", Plain, PUT_RESOURCE_POLICY),
    input("DeleteResourcePolicy", Plain, &[RESOURCE, REVISION]),
    input("CreateBackup", Table, &[TABLE, required("BackupName", Name)]),
    input("DescribeBackup", Plain, &[BACKUP]),
    input("RestoreTableFromBackup", Plain, RESTORE_TABLE_FROM_BACKUP),
    input("RestoreTableToPointInTime", Plain, RESTORE_TABLE_TO_POINT_IN_TIME),
    input("ListBackups", Plain, LIST_BACKUPS),
    input("ListBulkOperations", Plain, LIST_BULK_OPERATIONS),
    input("ListContributorInsights", Plain, LIST_CONTRIBUTOR_INSIGHTS),
    input(
        "ListExports",
        Plain,
        &[OF_TABLE_ARN, optional("MaxResults", UP_TO_25), NEXT_TOKEN],
    ),
    input("ListGlobalTables", Plain, LIST_GLOBAL_TABLES),
    input("ListImports", Plain, LIST_IMPORTS),
];

const TABLE: Member = required("TableName", NameOrArn);
const TABLE_ARN: Shape = Text(Bounds(1, 1_024));
const RESOURCE: Member = required("ResourceArn", Text(Bounds(1, 1_283)));
const SHORT_TEXT: Shape = Text(Bounds(1, 255));
const ATTRIBUTE: Member = required("AttributeName", SHORT_TEXT);

const DEFINITION: &[Member] = &[ATTRIBUTE, required("AttributeType", Choice(&["B", "N", "S"]))];
const DEFINITIONS: Shape = List(&Structure("AttributeDefinition", DEFINITION), ANY);
const KEY: Shape = Structure(
    "KeySchemaElement",
    &[ATTRIBUTE, required("KeyType", Choice(&["HASH", "RANGE"]))],
);
const TWO_KEYS: Member = required("KeySchema", List(&KEY, Bounds(1, 2)));

const UNITS: &[Member] = &[
    required("WriteCapacityUnits", Long(FROM_ONE)),
    required("ReadCapacityUnits", Long(FROM_ONE)),
];
const PROVISIONED: Member = optional("ProvisionedThroughput", Structure("ProvisionedThroughput", UNITS));
const MAXIMA: &[Member] = &[
    optional("MaxReadRequestUnits", Long(ANY)),
    optional("MaxWriteRequestUnits", Long(ANY)),
];
const ON_DEMAND: Member = optional("OnDemandThroughput", Structure("OnDemandThroughput", MAXIMA));
const RATES: &[Member] = &[
    optional("ReadUnitsPerSecond", Long(ANY)),
    optional("WriteUnitsPerSecond", Long(ANY)),
];
const WARM: Member = optional("WarmThroughput", Structure("WarmThroughput", RATES));
const BILLING_MODE: Shape = Choice(&["PROVISIONED", "PAY_PER_REQUEST"]);
const BILLING: Member = optional("BillingMode", BILLING_MODE);
const CLASS: Member = optional("TableClass", Choice(&["STANDARD", "STANDARD_INFREQUENT_ACCESS"]));
const PROTECTION: Member = optional("DeletionProtectionEnabled", Bool);

const INDEX: Member = required("IndexName", Name);
const PROJECTED: &[Member] = &[
    optional("ProjectionType", Choice(&["ALL", "INCLUDE", "KEYS_ONLY"])),
    optional("NonKeyAttributes", List(&SHORT_TEXT, Bounds(1, 20))),
];
const PROJECTION: Member = required("Projection", Structure("Projection", PROJECTED));
const LOCAL_INDEX: Shape = Structure("LocalSecondaryIndex", &[INDEX, TWO_KEYS, PROJECTION]);
const GLOBAL_INDEX: &[Member] = &[
    INDEX,
    required("KeySchema", List(&KEY, FROM_ONE)),
    PROJECTION,
    PROVISIONED,
    ON_DEMAND,
    WARM,
];
const THROUGHPUTS: &[Member] = &[INDEX, PROVISIONED, ON_DEMAND, WARM];
const INDEX_UPDATE: &[Member] = &[
    optional("Update", Structure("UpdateGlobalSecondaryIndexAction", THROUGHPUTS)),
    optional("Create", Structure("CreateGlobalSecondaryIndexAction", GLOBAL_INDEX)),
    optional("Delete", Structure("DeleteGlobalSecondaryIndexAction", &[INDEX])),
];

const VIEW: Shape = Choice(&["OLD_IMAGE", "KEYS_ONLY", "NEW_AND_OLD_IMAGES", "NEW_IMAGE"]);
const STREAM_SETTINGS: &[Member] = &[required("StreamEnabled", Bool), optional("StreamViewType", VIEW)];
const STREAM: Member = optional("StreamSpecification", Structure("StreamSpecification", STREAM_SETTINGS));
const ENCRYPTION_SETTINGS: &[Member] = &[
    optional("Enabled", Bool),
    optional("SSEType", Choice(&["AES256", "KMS"])),
    optional("KMSMasterKeyId", TEXT),
];
const ENCRYPTION: Member = optional("SSESpecification", Structure("SSESpecification", ENCRYPTION_SETTINGS));
const REPLICATION: Member = optional(
    "GlobalTableSettingsReplicationMode",
    Choice(&["ENABLED", "DISABLED", "ENABLED_WITH_OVERRIDES"]),
);

const TAG_KEY: Shape = Text(Bounds(1, 128));
const TAG: &[Member] = &[required("Key", TAG_KEY), required("Value", Text(Bounds(0, 256)))];
const TAGS: Shape = List(&Structure("Tag", TAG), ANY);

const CREATE_TABLE: &[Member] = &[
    // AWS lets only a replica omit `AttributeDefinitions` and `KeySchema`.
    required("AttributeDefinitions", DEFINITIONS),
    TABLE,
    BILLING,
    PROVISIONED,
    TWO_KEYS,
    optional(
        "GlobalSecondaryIndexes",
        List(&Structure("GlobalSecondaryIndex", GLOBAL_INDEX), ANY),
    ),
    optional("LocalSecondaryIndexes", List(&LOCAL_INDEX, ANY)),
    STREAM,
    ENCRYPTION,
    optional("Tags", TAGS),
    CLASS,
    PROTECTION,
    WARM,
    ON_DEMAND,
    optional("ResourcePolicy", TEXT),
    optional("GlobalTableSourceArn", TABLE_ARN),
    REPLICATION,
    optional("VectorIndexes", List(&Structure("VectorIndex", &[]), ANY)),
];

const UPDATE_TABLE: &[Member] = &[
    optional("AttributeDefinitions", DEFINITIONS),
    TABLE,
    PROVISIONED,
    BILLING,
    optional(
        "GlobalSecondaryIndexUpdates",
        List(&Structure("GlobalSecondaryIndexUpdate", INDEX_UPDATE), ANY),
    ),
    STREAM,
    ENCRYPTION,
    CLASS,
    PROTECTION,
    WARM,
    ON_DEMAND,
    optional(
        "ReplicaUpdates",
        List(&Structure("ReplicationGroupUpdate", &[]), FROM_ONE),
    ),
    optional("MultiRegionConsistency", Choice(&["EVENTUAL", "STRONG"])),
    optional(
        "GlobalTableWitnessUpdates",
        List(&Structure("GlobalTableWitnessGroupUpdate", &[]), Bounds(1, 1)),
    ),
    REPLICATION,
    optional("DisassociationProtectionEnabled", Bool),
    optional("VectorIndexUpdates", List(&Structure("VectorIndexUpdate", &[]), ANY)),
];

const EXPIRY: Shape = Structure("TimeToLiveSpecification", &[required("Enabled", Bool), ATTRIBUTE]);
const TIME_TO_LIVE: Member = required("TimeToLiveSpecification", EXPIRY);
const RECOVERY_SETTINGS: &[Member] = &[
    required("PointInTimeRecoveryEnabled", Bool),
    optional("RecoveryPeriodInDays", Integer(Bounds(1, 35))),
];
const RECOVERY: Member = required(
    "PointInTimeRecoverySpecification",
    Structure("PointInTimeRecoverySpecification", RECOVERY_SETTINGS),
);
const REVISION: Member = optional("ExpectedRevisionId", SHORT_TEXT);
const PUT_RESOURCE_POLICY: &[Member] = &[
    RESOURCE,
    required("Policy", TEXT),
    REVISION,
    optional("ConfirmRemoveSelfResourceAccess", Bool),
];

const BACKUP_ARN: Shape = Text(Bounds(37, 1_024));
const BACKUP: Member = required("BackupArn", BACKUP_ARN);
const TARGET: Member = required("TargetTableName", Name);
const NEW_BILLING: Member = optional("BillingModeOverride", BILLING_MODE);
const NEW_GLOBAL_INDEXES: Member = optional(
    "GlobalSecondaryIndexOverride",
    List(&Structure("GlobalSecondaryIndex", GLOBAL_INDEX), ANY),
);
const NEW_LOCAL_INDEXES: Member = optional("LocalSecondaryIndexOverride", List(&LOCAL_INDEX, ANY));
const NEW_PROVISIONED: Member = optional("ProvisionedThroughputOverride", PROVISIONED.shape);
const NEW_ON_DEMAND: Member = optional("OnDemandThroughputOverride", ON_DEMAND.shape);
const NEW_ENCRYPTION: Member = optional("SSESpecificationOverride", ENCRYPTION.shape);
const NEW_VECTORS: Member = optional("VectorIndexOverride", List(&Structure("VectorIndex", &[]), ANY));
const RESTORE_TABLE_FROM_BACKUP: &[Member] = &[
    TARGET,
    BACKUP,
    NEW_BILLING,
    NEW_GLOBAL_INDEXES,
    NEW_LOCAL_INDEXES,
    NEW_PROVISIONED,
    NEW_ON_DEMAND,
    NEW_ENCRYPTION,
    NEW_VECTORS,
];
const RESTORE_TABLE_TO_POINT_IN_TIME: &[Member] = &[
    optional("SourceTableArn", NameOrArn),
    optional("SourceTableName", Name),
    TARGET,
    optional("UseLatestRestorableTime", Bool),
    optional("RestoreDateTime", Time),
    NEW_BILLING,
    NEW_GLOBAL_INDEXES,
    NEW_LOCAL_INDEXES,
    NEW_PROVISIONED,
    NEW_ON_DEMAND,
    NEW_ENCRYPTION,
    NEW_VECTORS,
];

const OF_TABLE: Member = optional("TableName", NameOrArn);
const OF_TABLE_ARN: Member = optional("TableArn", TABLE_ARN);
const NEXT_TOKEN: Member = optional("NextToken", TEXT);
const UP_TO_25: Shape = Integer(Bounds(1, 25));
const UP_TO_100: Member = optional("Limit", Integer(Bounds(1, 100)));
const LIST_BACKUPS: &[Member] = &[
    OF_TABLE,
    UP_TO_100,
    optional("TimeRangeLowerBound", Time),
    optional("TimeRangeUpperBound", Time),
    optional("ExclusiveStartBackupArn", BACKUP_ARN),
    optional("BackupType", Choice(&["ALL", "AWS_BACKUP", "USER", "SYSTEM"])),
];
const LIST_BULK_OPERATIONS: &[Member] = &[
    optional("MaxResults", UP_TO_25),
    optional("NextToken", Hexadecimal(Bounds(1, 1_024))),
];
const LIST_CONTRIBUTOR_INSIGHTS: &[Member] = &[
    OF_TABLE,
    NEXT_TOKEN,
    optional("MaxResults", Integer(Bounds(i64::MIN, 100))),
];
const LIST_GLOBAL_TABLES: &[Member] = &[
    optional("ExclusiveStartGlobalTableName", Name),
    optional("Limit", Integer(FROM_ONE)),
    optional("RegionName", TEXT),
];
const LIST_IMPORTS: &[Member] = &[
    OF_TABLE_ARN,
    optional("PageSize", UP_TO_25),
    optional("NextToken", Hexadecimal(Bounds(112, 1_024))),
];
