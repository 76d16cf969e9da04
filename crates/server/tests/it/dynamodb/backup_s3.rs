//! `torc import` of the folder that DynamoDB's export to S3 writes.

use std::fs::{create_dir_all, read, write};
use std::io::Write;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use super::backup::{ask, items, refused, word};
use super::small;
use crate::harness::{Cluster, done, err, torc};

/// As the AWS CLI prints it, of a table on demand with a stream.
const DESCRIBED: &str = r#"{
    "AttributeDefinitions": [
        {"AttributeName": "id", "AttributeType": "S"}, {"AttributeName": "day", "AttributeType": "S"}
    ],
    "TableName": "Copy",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "TableStatus": "ACTIVE",
    "CreationDateTime": "2024-03-01T09:30:00.123000+01:00",
    "ProvisionedThroughput": {"NumberOfDecreasesToday": 0, "ReadCapacityUnits": 0, "WriteCapacityUnits": 0},
    "BillingModeSummary": {
        "BillingMode": "PAY_PER_REQUEST", "LastUpdateToPayPerRequestDateTime": "2024-03-01T09:30:00.123000+01:00"
    },
    "OnDemandThroughput": {"MaxReadRequestUnits": -1, "MaxWriteRequestUnits": 50},
    "WarmThroughput": {"ReadUnitsPerSecond": 12000, "WriteUnitsPerSecond": 4000, "Status": "ACTIVE"},
    "GlobalSecondaryIndexes": [{
        "IndexName": "by-day",
        "KeySchema": [{"AttributeName": "day", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
        "IndexStatus": "ACTIVE",
        "ProvisionedThroughput": {"NumberOfDecreasesToday": 0, "ReadCapacityUnits": 0, "WriteCapacityUnits": 0}
    }],
    "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_IMAGE"},
    "SSEDescription": {"Status": "ENABLED", "SSEType": "KMS", "KMSMasterKeyArn": "arn:aws:kms:eu-west-1:1:key/k"}
}"#;

fn packed(ids: &[&str]) -> Vec<u8> {
    let mut file = GzEncoder::new(Vec::new(), Compression::default());
    for id in ids {
        writeln!(
            file,
            "{}",
            json!({ "Item": { "id": { "S": id }, "day": { "S": "1" } } })
        )
        .expect("a vector grows");
    }
    file.finish().expect("a vector grows")
}

fn summary(count: u32, format: &str, kind: &str) -> Vec<u8> {
    let summary = json!({ "version": "2020-06-30", "itemCount": count, "outputFormat": format, "exportType": kind });
    summary.to_string().into()
}

fn export(top: &Path, id: &str) -> PathBuf {
    let folder = top.join("AWSDynamoDB").join(id);
    let mut listed = String::new();
    create_dir_all(folder.join("data")).expect("a folder");
    for (name, ids) in [("a", &["1", "2"][..]), ("empty", &[]), ("b", &["3"])] {
        write(folder.join(format!("data/{name}.json.gz")), packed(ids)).expect("written");
        let key = format!("nightly/AWSDynamoDB/{id}/data/{name}.json.gz");
        listed += &format!(
            "{}\n",
            json!({ "itemCount": ids.len(), "etag": "e", "dataFileS3Key": key })
        );
    }
    write(folder.join("manifest-files.json"), listed).expect("written");
    write(
        folder.join("manifest-summary.json"),
        summary(3, "DYNAMODB_JSON", "FULL_EXPORT"),
    )
    .expect("written");
    folder
}

#[test]
fn an_export_to_s3_is_imported_with_the_description_of_its_table_however_that_was_saved() {
    let cluster = Cluster::start(&small(1, ""));
    let node = &cluster[0];
    let top = cluster.dir.path().join("s3");
    let schema = cluster.dir.path().join("table.json");
    let folder = export(&top, "01-a");
    let wrapped = format!("\u{feff}{{\"Table\": {DESCRIBED}}}\n").replace('\n', "\r\n");
    write(
        &schema,
        Vec::from_iter(wrapped.encode_utf16().flat_map(u16::to_le_bytes)),
    )
    .expect("written");
    let import = torc(
        &cluster,
        &["import", "ddb.First", word(&folder), "--table", word(&schema)],
    );
    done(&import);
    assert!(err(&import).contains("lacks its encryption"), "{import:?}");
    let described = super::call(node, "DescribeTable", &json!({ "TableName": "First" })).json();
    assert_eq!(described["Table"]["StreamSpecification"]["StreamViewType"], "NEW_IMAGE");
    write(&schema, DESCRIBED).expect("written");
    done(&torc(&cluster, &["import", word(&top), "--table", word(&schema)]));
    for name in ["First", "Copy"] {
        assert_eq!(items(node, name).len(), 3);
        let table = ask(node, "DescribeTable", json!({ "TableName": name }))["Table"].take();
        assert_eq!(table["GlobalSecondaryIndexes"][0]["ItemCount"], 3);
        assert_eq!(table["OnDemandThroughput"], json!({ "MaxWriteRequestUnits": 50 }));
    }
    let again = torc(&cluster, &["--json", "import", "ddb.Copy", word(&folder)]);
    assert_eq!(done(&again), "{\"records\":0,\"skipped\":3}\n");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_export_to_s3_that_is_damaged_or_of_another_kind_is_refused() {
    let cluster = Cluster::start(&small(1, ""));
    let top = cluster.dir.path().join("s3");
    let schema = cluster.dir.path().join("table.json");
    let folder = export(&top, "01-a");
    let import = ["import", "ddb.Copy", word(&top), "--table", word(&schema)];
    write(&schema, DESCRIBED).expect("written");
    refused(&cluster, &import[..3], "--table FILE");
    let whole = packed(&["3"]);
    let mut flipped = packed(&["3"]);
    flipped[whole.len() - 8] ^= 1;
    for (name, bytes, cause) in [
        ("manifest-summary.json", summary(3, "ION", "FULL_EXPORT"), "format ION"),
        (
            "manifest-summary.json",
            summary(3, "DYNAMODB_JSON", "INCREMENTAL_EXPORT"),
            "incremental",
        ),
        (
            "manifest-summary.json",
            summary(4, "DYNAMODB_JSON", "FULL_EXPORT"),
            "lists 3 items",
        ),
        ("data/b.json.gz", packed(&[]), "b.json.gz: it has 0 items"),
        ("data/b.json.gz", packed(&[""]), "line 1 of "),
        ("data/b.json.gz", whole[..whole.len() - 4].to_vec(), "cut short"),
        ("data/b.json.gz", flipped, "checksum"),
    ] {
        let path = folder.join(name);
        let original = read(folder.join(name)).expect("a file");
        write(&path, bytes).expect("written");
        refused(&cluster, &import, cause);
        write(&path, original).expect("written");
    }
    std::fs::remove_file(folder.join("data/b.json.gz")).expect("removed");
    refused(&cluster, &import, "b.json.gz is missing");
    export(&top, "02-b");
    refused(&cluster, &import, "it holds 2 exports");
}
