//! `GET /v1/top`: asks all members for their accounts, and adds them up.

use std::time::Duration;

use futures_util::future::join_all;
use torc_core::access::Rights;
use torc_core::model::bucket::Stored;
use torc_core::node::Counted;
use torc_frontends::http::api::AccountsView;

use crate::shell::metrics::accounts::tidied;
use crate::shell::node_api::relay;
use crate::shell::state::Shell;

/// Operators ask when something is wrong, so a silent member must not hold the answer up for long.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);

pub(super) async fn view(shell: &Shell, rights: &Rights) -> AccountsView {
    let names = Vec::from_iter(
        shell
            .shared
            .ring()
            .members()
            .iter()
            .map(|member| member.name.to_string()),
    );
    let answers = join_all(names.iter().map(|name| accounts_of(shell, name, rights))).await;
    let mut all = AccountsView::default();
    for (name, answer) in names.into_iter().zip(answers) {
        let Some(own) = answer else {
            all.silent.push(name);
            continue;
        };
        all.buckets.extend(own.buckets);
        all.users.extend(own.users);
        all.clients.extend(own.clients);
        all.keys.extend(own.keys);
    }
    let mut all = tidied(all);
    let ring_partitions = shell.shared.ring().partitions().count();
    for account in &mut all.buckets {
        if let (Some(keys), Some(bytes), Some(partitions)) = (account.keys, account.bytes, account.partitions.take()) {
            let stored = Stored { keys, bytes };
            let whole = Counted { stored, partitions }.whole(ring_partitions);
            account.keys = Some(whole.keys);
            account.bytes = Some(whole.bytes);
        }
    }
    all
}

async fn accounts_of(shell: &Shell, name: &str, rights: &Rights) -> Option<AccountsView> {
    let asked = relay::ask(shell, name, "/v1/accounts", rights);
    let reply = tokio::time::timeout(ANSWER_TIME_MAX, asked).await.ok()?.ok()?;
    serde_json::from_slice(&reply.body).ok()
}
