//! The operations of AWS's that are not served, with what to use instead.

use crate::error::Error;
use crate::messages::model as messages;

const STREAMS: &[&str] = &["ListStreams", "DescribeStream", "GetShardIterator", "GetRecords"];
const NO_STREAMS: &str = "Tables have no streams; to find changes, Query an index on the time of the change";

#[rustfmt::skip]
const REFUSED: &[(&[&str], &str)] = &[
    (
        &["CreateBackup", "DeleteBackup", "DescribeBackup", "ExportTableToPointInTime", "DescribeExport"],
        "Use `torc export`, which writes a table to a file",
    ),
    (
        &["RestoreTableFromBackup", "RestoreTableToPointInTime", "ImportTable", "DescribeImport"],
        "Use `torc import`, which reads the files of `torc export` and the folder of an export to S3",
    ),
    (
        &["StartBulkPutItems", "DescribeBulkOperation", "CancelBulkOperation"],
        "Use BatchWriteItem or `torc import`",
    ),
    (
        &[
            "CreateGlobalTable", "DescribeGlobalTable", "UpdateGlobalTable", "DescribeGlobalTableSettings",
            "UpdateGlobalTableSettings",
        ],
        "Use CreateTable: every table is replicated in the cluster, and all regions see it",
    ),
    (
        &["DescribeTableReplicaAutoScaling", "UpdateTableReplicaAutoScaling"],
        "Nothing needs scaling: a table's provisioned throughput does not limit it",
    ),
    (
        &[
            "EnableKinesisStreamingDestination", "DisableKinesisStreamingDestination",
            "UpdateKinesisStreamingDestination",
        ],
        NO_STREAMS,
    ),
    (&["UpdateContributorInsights"], "Use the metrics of the nodes, at /metrics on the HTTP port"),
    (&["SearchVectors"], "Tables have no vector indexes; keep the vectors in a search engine, with the items' keys"),
];

/// The error for an `X-Amz-Target` that is not served.
pub(crate) fn error(target: &str) -> Error {
    let advice = match target.split_once('.') {
        Some(("DynamoDBStreams_20120810" | "DynamoDB_20120810", name)) if STREAMS.contains(&name) => {
            Some((name, NO_STREAMS))
        }
        Some(("DynamoDB_20120810", name)) => {
            let found = REFUSED.iter().find(|(names, _)| names.contains(&name));
            found.map(|(_, advice)| (name, *advice))
        }
        _ => None,
    };
    advice.map_or_else(messages::unknown_operation, |(name, advice)| {
        messages::refused_operation(name, advice)
    })
}
