//! Advice for a name that no bucket has. The table `Orders` is `ddb.Orders` here, and people mix the two forms up.

use torc_core::access::TABLE_PREFIX;

use super::bucket::{self, BucketCommand};
use super::cluster::ClusterCommand;
use super::failure::Failure;
use super::{Command, Session, tables};

/// The bucket or table that a command names.
pub fn bucket_of(command: &Command) -> Option<String> {
    match command {
        Command::Get(args) => Some(args.bucket.clone()),
        Command::Put(args) => Some(args.bucket.clone()),
        Command::Delete(args) => Some(args.bucket.clone()),
        Command::List(args) => Some(args.bucket.clone()),
        Command::Watch(args) => Some(args.bucket.clone()),
        Command::Inspect(args) => args.bucket.clone(),
        Command::Export(args) => args.bucket.clone(),
        Command::Import(args) => args.bucket.clone(),
        Command::Load(args) => args.bucket_and_path().0,
        Command::Lock(command) => Some(command.bucket().to_owned()),
        Command::Bucket(BucketCommand::Show { name } | BucketCommand::Drop { name, .. }) => Some(name.clone()),
        Command::Bucket(BucketCommand::Set(settings)) => Some(settings.name.clone()),
        Command::Cluster(ClusterCommand::SetDatabase { bucket, .. }) => Some(bucket.clone()),
        _ => None,
    }
}

/// If the failure is that nothing has this name, says what has its other form.
pub fn explain(failure: Failure, name: Option<&str>, session: &mut Session) -> Failure {
    if failure.error["error"] != "no_such_bucket" {
        return failure;
    }
    let failure = failure.reworded(|why| why.replace("GET /v1/buckets lists", "`torc bucket list` shows"));
    let Some(name) = name else { return failure };
    let mut exists = |name: &str| bucket::read(name, session).is_ok();
    match tables::named_by(name) {
        Some(plain) if exists(plain) && !exists(name) => failure.reworded(|_| {
            format!("there is no table '{plain}', but a bucket of that name; leave out `{TABLE_PREFIX}`")
        }),
        None if exists(&format!("{TABLE_PREFIX}{name}")) => failure.reworded(|_| {
            format!(
                "there is no bucket '{name}', but a DynamoDB table: `torc export`, `import` and `bucket` take it as \
                 {TABLE_PREFIX}{name}, and a client of DynamoDB reads and writes its items"
            )
        }),
        Some(_) | None => failure,
    }
}

/// Fails if this is the name of a table or an index. For commands that would learn it only after much work.
pub fn refuse_table(name: &str) -> Result<(), Failure> {
    if tables::named_by(name).is_none() {
        return Ok(());
    }
    let why = format!(
        "'{name}' is the name of a DynamoDB table or index, whose items are no keys; name a bucket. `torc import \
         {name} FILE` takes items in DynamoDB's JSON"
    );
    Err(Failure::local("no_such_bucket", why))
}
