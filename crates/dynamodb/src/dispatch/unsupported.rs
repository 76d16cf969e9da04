//! The operations that AWS has and Torc does not serve, with advice on what to use instead.

use crate::protocol::error::Error;
use crate::validation::messages;

#[rustfmt::skip]
const REFUSED: &[(&[&str], &str)] = &[
    (&["DeleteBackup"], "Backups are deleted only by the nodes, after `backup.keep_days`"),
    (&["ExportTableToPointInTime", "DescribeExport"], "Use `torc export`, which writes a table to a file"),
    (
        &["ImportTable", "DescribeImport"],
        "Use `torc import`, which reads what `torc export` or an export to S3 has written",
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
        "Give the table a stream, and read it with GetRecords",
    ),
    (&["UpdateContributorInsights"], "Use the metrics of the nodes, at /metrics on the HTTP port"),
    (&["SearchVectors"], "Tables have no vector indexes; keep the vectors in a search engine, with the items' keys"),
];

/// The error for an `X-Amz-Target` that is not served.
pub(crate) fn error(target: &str) -> Error {
    let advice = target.strip_prefix("DynamoDB_20120810.").and_then(|name| {
        let found = REFUSED.iter().find(|(names, _)| names.contains(&name));
        found.map(|(_, advice)| (name, *advice))
    });
    advice.map_or_else(messages::unknown_operation, |(name, advice)| {
        messages::refused_operation(name, advice)
    })
}
