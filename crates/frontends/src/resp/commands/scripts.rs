//! EVAL, EVALSHA and SCRIPT in a merging bucket. A script with one key runs as a [program], and
//! its text travels with each call.

use bytes::Bytes;
use torc_core::access::Need;
use torc_core::base::id::BucketId;
use torc_core::model::command::UpdateKey;
use torc_core::model::keyspace::Update;
use torc_redis::{script_name, script_source};

use crate::resp::access;
use crate::resp::answer::{Answer, RunningProgram};
use crate::resp::commands::call::{Call, CommandPlan};
use crate::resp::mutex::lock;
use crate::resp::program::{self, CodeReader};
use crate::resp::wire::refused::Refused;

/// `EVAL script 1 key argument…`, `EVAL_RO`
pub(crate) fn eval(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let bucket = bucket_of_one_key(call)?;
    let text = call.args.bytes(1);
    let name = name_of(call, &text);
    let plan = run(call, &name, &text)?;
    // A client that may only read must not push out the scripts of others.
    if access::has(call.host, Need::Write(&call.session.bucket(call.host.catalog())?.name)) {
        lock(&call.session.shared.scripts).keep(bucket, &name, &text);
    }
    Ok(plan)
}

/// `EVALSHA sha 1 key argument…`, `EVALSHA_RO`
pub(crate) fn eval_sha(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let bucket = bucket_of_one_key(call)?;
    let name = Bytes::from(call.args.at(1).to_ascii_lowercase());
    let text = lock(&call.session.shared.scripts).find(bucket, name.clone());
    let text = text.ok_or(Refused::of("NOSCRIPT No matching script. Please use EVAL."))?;
    run(call, &name, &text)
}

/// `SCRIPT LOAD script`, `SCRIPT EXISTS sha…`, `SCRIPT FLUSH [SYNC | ASYNC]`
pub(crate) fn script(call: &mut Call<'_>) -> Result<CommandPlan, Refused> {
    let bucket = call.bucket()?.id;
    let args = call.args;
    if args.is(1, "load") && args.len() == 3 {
        source_of(&args.bytes(2), false)?;
        let name = name_of(call, args.at(2));
        lock(&call.session.shared.scripts).keep(bucket, &name, args.at(2));
        call.reply.bulk(&name);
    } else if args.is(1, "exists") && args.len() > 2 {
        call.reply.array(args.len() - 2);
        for name in args.words().skip(2) {
            let text = lock(&call.session.shared.scripts).find(bucket, name.to_ascii_lowercase().into());
            call.reply.integer(i64::from(text.is_some()));
        }
    } else if args.is(1, "flush")
        && (args.len() == 2 || (args.len() == 3 && (args.is(2, "sync") || args.is(2, "async"))))
    {
        lock(&call.session.shared.scripts).flush(bucket);
        call.reply.ok();
    } else {
        return Err(Refused::of(
            "ERR a merging bucket has only SCRIPT LOAD script, SCRIPT EXISTS sha… and SCRIPT FLUSH",
        ));
    }
    Ok(CommandPlan::Replied)
}

fn bucket_of_one_key(call: &mut Call<'_>) -> Result<BucketId, Refused> {
    let bucket = call.bucket()?.id;
    match call.args.integer(2)? {
        keys if keys < 0 => Err(Refused::of("ERR Number of keys can't be negative")),
        keys if keys > call.args.len() as i64 - 3 => {
            Err(Refused::of("ERR Number of keys can't be greater than number of args"))
        }
        1 if call.args.len() > CodeReader::WORDS_MAX => Err(Refused::of(format!(
            "TOOLARGE in a merging bucket a script's call may have {} words",
            CodeReader::WORDS_MAX
        ))),
        1 => Ok(bucket),
        _ => Err(call.needs_agreement(&format!("{} without exactly one key", call.spec.name))),
    }
}

fn name_of(call: &mut Call<'_>, text: &[u8]) -> Bytes {
    call.session.steps += text.len();
    script_name(text)
}

fn source_of(text: &Bytes, is_read_only: bool) -> Result<(Bytes, bool), Refused> {
    script_source(text, is_read_only).map_err(|error| Refused(error.into_text()))
}

fn run(call: &mut Call<'_>, name: &[u8], text: &Bytes) -> Result<CommandPlan, Refused> {
    let (source, is_read_only) = source_of(text, call.spec.name.ends_with("_ro"))?;
    let mut words = vec![name, &source[..]];
    words.extend(call.args.words().skip(4));
    let scope = call.scope()?;
    let running = RunningProgram::new(UpdateKey {
        target: scope.target(call.args.bytes(3)),
        update: Update::Program(Box::new(program::of_script(&words, is_read_only))),
        options: scope.options,
    });
    Ok(CommandPlan::Key(running.command(), Answer::Script(Box::new(running))))
}
