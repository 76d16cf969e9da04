//! boto3 in its default settings, at nodes of the test's own.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use super::backup_api::Target;
use super::outcomes::roles;
use super::signer::Signer;
use super::{small, with_orders};
use crate::harness::{Cluster, done};

const COUNTS: &str = r#"
import select, sys, boto3
table = boto3.resource("dynamodb").Table("Orders")
def add():
    done = table.update_item(Key={"id": "a"}, UpdateExpression="ADD n :one", ExpressionAttributeValues={":one": 1},
        ReturnValues="UPDATED_NEW")
    return done["Attributes"]["n"]
# The first answer to each write is lost, so boto3 sends it again.
table.meta.client.meta.events.register_first("needs-retry.dynamodb.UpdateItem",
    lambda attempts, **_: 0 if attempts == 1 else None)
count = add()
print("begun", flush=True)
left = 20
while left:
    count += 1
    assert add() == count
    left -= bool(select.select([sys.stdin], [], [], 0)[0])
"#;

const SIGNS: &str = r#"
import gzip, os, boto3, botocore.exceptions
client = boto3.client("dynamodb")
table = boto3.resource("dynamodb").create_table(TableName="Shop.Carts", BillingMode="PAY_PER_REQUEST",
    AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}])
table.wait_until_exists()
def pack(request, **_):
    request.data, request.headers["Content-Encoding"] = gzip.compress(request.data), "gzip"
table.meta.client.meta.events.register("before-sign.dynamodb.PutItem", pack)
item = {"id": "é", "tags": {"a", "b"}, "note": "x" * 300_000}
table.put_item(Item=item)
assert table.get_item(Key={"id": "é"})["Item"] == item
def code(call):
    try:
        call()
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]
wrong = boto3.client("dynamodb", aws_access_key_id=os.environ["AWS_ACCESS_KEY_ID"], aws_secret_access_key="wrong")
print(code(wrong.list_tables), code(lambda: client.describe_table(TableName="Other")))
"#;

const RESTORES: &str = r#"
import time, boto3
client = boto3.client("dynamodb")
def put(id):
    client.put_item(TableName="Orders", Item={"id": {"S": id}})
def count(table):
    client.get_waiter("table_exists").wait(TableName=table)
    return client.scan(TableName=table)["Count"]
def status(arn):
    return client.describe_backup(BackupArn=arn)["BackupDescription"]["BackupDetails"]["BackupStatus"]
arns = []
for name in ["one", "two"]:
    put(name)
    arns.append(client.create_backup(TableName="Orders", BackupName=name)["BackupDetails"]["BackupArn"])
    while status(arns[-1]) == "CREATING":
        time.sleep(0.2)
pages = client.get_paginator("list_backups").paginate(TableName="Orders", PaginationConfig={"PageSize": 1})
assert list(pages.search("BackupSummaries[].BackupArn")) == arns
client.restore_table_from_backup(BackupArn=arns[0], TargetTableName="One")
assert count("One") == 1
enabled = client.update_continuous_backups(TableName="Orders",
    PointInTimeRecoverySpecification={"PointInTimeRecoveryEnabled": True})
earliest = enabled["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"]["EarliestRestorableDateTime"]
time.sleep(0.01)
put("three")
client.restore_table_to_point_in_time(SourceTableName="Orders", TargetTableName="Two", RestoreDateTime=earliest)
assert count("Two") == 2
try:
    client.restore_table_from_backup(BackupArn=arns[0], TargetTableName="Two")
except client.exceptions.TableAlreadyExistsException:
    print("refused")
"#;

fn python(script: &str, endpoint: &str, keys: &Signer) -> Command {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/clients/bin/python3");
    assert!(program.exists(), "`cargo xtask clients` makes {}", program.display());
    let mut command = Command::new(program);
    command.args(["-c", script]).env_clear().envs([
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ACCESS_KEY_ID", &keys.id),
        ("AWS_SECRET_ACCESS_KEY", &keys.secret),
        ("AWS_DEFAULT_REGION", "eu-west-1"),
        ("AWS_CONFIG_FILE", "/dev/null"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ]);
    command
}

#[test]
#[ignore = "needs Python, and an optimised build: cargo xtask ci optimised-tests"]
fn boto3_counts_exactly_while_it_retries_and_the_leader_is_killed() {
    let mut cluster = with_orders(3, "");
    let [leader, follower, _] = roles(&cluster);
    let endpoint = format!("http://{}", cluster[follower].dynamodb_address());
    let mut command = python(COUNTS, &endpoint, &Signer::new("dummy", "dummy"));
    let mut client = (command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()).expect("Python starts");
    let begun = BufReader::new(client.stdout.take().expect("a pipe")).lines().next();
    cluster[leader].kill();
    let told = writeln!(client.stdin.take().expect("a pipe"), "killed");
    assert!(client.wait().expect("a child of ours").success() && begun.is_some() && told.is_ok());
    let metrics = cluster[follower].get("/metrics").text();
    let line = metrics
        .lines()
        .find_map(|line| line.strip_prefix("torc_dynamodb_requests_total{operation=\"Update"));
    let requests: u32 = line
        .and_then(|line| line.rsplit(' ').next()?.parse().ok())
        .expect("a count");
    assert!(requests >= 42, "each write was sent twice: {requests}");
}

#[test]
#[ignore = "needs Python, and an optimised build: cargo xtask ci optimised-tests"]
fn boto3_signs_over_tls_also_what_it_packs() {
    let cluster = Cluster::secured(&small(1, ""));
    let shop = Signer::of_user(&cluster, "shop", &["admin:ddb.Shop.*"]);
    let mut command = python(SIGNS, &format!("https://{}", cluster[0].dynamodb_address()), &shop);
    let output = command.env("AWS_CA_BUNDLE", cluster.ca_file()).output();
    assert_eq!(
        done(&output.expect("Python starts")).trim(),
        "InvalidSignatureException AccessDeniedException"
    );
}

#[test]
#[ignore = "needs Python: cargo xtask ci tests"]
fn boto3_backs_up_lists_and_restores_with_its_waiter_and_its_paginator() {
    let target = Target::new();
    let cluster = with_orders(1, &target.settings(""));
    let endpoint = format!("http://{}", cluster[0].dynamodb_address());
    let output = python(RESTORES, &endpoint, &Signer::new("dummy", "dummy")).output();
    assert_eq!(done(&output.expect("Python starts")), "refused\n");
}
