//! `torc-judge HISTORY`: asks Porcupine, key by key, whether one server could have given these answers at these times.
//! It prints the history of a key that fails, and draws it into an HTML file beside HISTORY.

mod model;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use porcupine_rs::{CheckResult, check_operations_info_timeout, visualize_path};

use crate::model::Call;

/// A key whose search takes longer is not proven, and fails.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(60);
const SHOWN_KEYS_MAX: usize = 3;

fn main() -> Result<(), Box<dyn Error>> {
    let path = PathBuf::from(std::env::args_os().nth(1).ok_or("usage: torc-judge HISTORY")?);
    let mut keys = BTreeMap::<String, Vec<Call>>::new();
    for line in std::fs::read_to_string(&path)?.lines() {
        let call: Call = serde_json::from_str(line)?;
        keys.entry(call.key.clone()).or_default().push(call);
    }
    let mut failed = 0;
    for (key, calls) in &mut keys {
        calls.sort_by_key(|call| call.began_us);
        let history: Vec<_> = calls.iter().map(Call::operation).collect();
        let (verdict, search) = check_operations_info_timeout(&history, SEARCH_TIME_MAX);
        let verdict = match verdict {
            CheckResult::Ok => continue,
            CheckResult::Illegal => "is not linearizable",
            CheckResult::Unknown => "could not be judged in time",
        };
        failed += 1;
        if failed <= SHOWN_KEYS_MAX {
            let picture = path.with_file_name(format!("{key}.html"));
            visualize_path(&search, &picture)?;
            calls.iter().for_each(|call| println!("{call}"));
            println!("judge: {key} {verdict}; {} shows where", picture.display());
        }
    }
    let calls: usize = keys.values().map(Vec::len).sum();
    println!("judge: {calls} commands on {} keys; {failed} keys fail", keys.len());
    if failed > 0 || calls == 0 {
        return Err("the history is not proven linearizable".into());
    }
    Ok(())
}
