//! `torc top`: the busiest buckets, users, clients and keys of the cluster.

use comfy_table::{Table, TableStyle};
use indicatif::HumanBytes;
use torc_frontends::http::api::{AccountView, AccountsView};
use torc_host::escaping::one_line;

use crate::failure::Failure;
use crate::session::{Session, typed};
use crate::terminal::note;

pub(crate) const PATH: &str = "/v1/top";
/// The headings of [`cells`].
pub(crate) const COLUMNS: [&str; 6] = ["keys", "size", "requests/s", "errors/s", "ms/request", "in flight"];
/// So many buckets are shown.
const BUCKETS_MAX: usize = 20;

pub(crate) fn run(session: &mut Session) -> Result<(), Failure> {
    let answer = session.json_of(PATH)?;
    let top: AccountsView = typed(&answer)?;
    let buckets = top
        .buckets
        .iter()
        .take(BUCKETS_MAX)
        .map(|it| [&[it.name.clone()][..], &cells(it)].concat());
    let users = top
        .users
        .iter()
        .map(|it| vec![it.user.clone(), rate(it.requests_per_second)]);
    let clients = top.clients.iter().map(|it| {
        vec![
            it.client.clone().unwrap_or_default(),
            it.user.clone(),
            rate(it.requests_per_second),
        ]
    });
    let keys = top
        .keys
        .iter()
        .map(|it| vec![it.key.clone(), it.bucket.clone(), it.requests.to_string()]);
    let tables = [
        table(&[&["bucket"][..], &COLUMNS].concat(), buckets),
        table(&["user", "requests/s"], users),
        table(&["client", "user", "requests/s"], clients),
        table(&["key", "bucket", "requests in 30 to 60 s"], keys),
    ];
    session.tell(&answer, &tables.join("\n\n"));
    if !top.silent.is_empty() {
        note(&format!(
            "torc: warning: left out, for lack of an answer: {}",
            top.silent.join(", ")
        ));
    }
    Ok(())
}

pub(crate) fn cells(account: &AccountView) -> [String; 6] {
    let unknown = || "-".to_owned();
    let requests = account.requests_per_second;
    [
        account.keys.map_or_else(unknown, |keys| keys.to_string()),
        account
            .bytes
            .map_or_else(unknown, |bytes| HumanBytes(bytes).to_string()),
        rate(requests),
        rate(account.errors_per_second),
        if requests > 0.0 {
            format!("{:.2}", 1e3 * account.seconds_per_second / requests)
        } else {
            unknown()
        },
        HumanBytes(account.bytes_in_flight).to_string(),
    ]
}

fn rate(per_second: f64) -> String {
    format!("{per_second:.0$}", usize::from(per_second > 0.0 && per_second < 10.0))
}

fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let mut table = Table::new();
    table.load_style(TableStyle::new()).set_header(header.to_vec());
    for row in rows {
        table.add_row(Vec::from_iter(row.into_iter().map(one_line)));
    }
    table.trim_fmt()
}
