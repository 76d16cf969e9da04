//! Asks the members for their releases, for a request whose support no feature bit shows.

use futures_util::future::try_join_all;
use torc_core::access::Rights;
use torc_frontends::http::api::StatsView;
use torc_frontends::http::{Code, Problem};

use super::relay;
use crate::shell::state::Shell;

const REQUIREMENT: &str = "'from' needs every node up, and at release 0.5.0 or later";

/// Fails unless every member is known to heed a bucket's base revision. A leader of 0.4.0 would count from 1.
pub(super) async fn check_base_revisions(shell: &Shell, rights: &Rights) -> Result<(), Problem> {
    let ring = shell.shared.ring();
    let names = Vec::from_iter(ring.cluster().living().map(|(_, member)| member.name.to_string()));
    try_join_all(names.iter().map(|name| check_member(shell, name, rights))).await?;
    Ok(())
}

async fn check_member(shell: &Shell, name: &str, rights: &Rights) -> Result<(), Problem> {
    let unknown = |why: String| Problem::new(Code::Unavailable, format!("{REQUIREMENT}, but {why}"));
    let reply = relay::ask(shell, name, "/v1/stats?samples=1", rights).await;
    let reply = reply.map_err(|problem| unknown(problem.message))?;
    let Ok(StatsView { version, .. }) = serde_json::from_slice::<StatsView>(&reply.body) else {
        return Err(unknown(format!("'{name}' does not tell its release")));
    };
    if !has_base_revisions(&version) {
        let text = format!("{REQUIREMENT}, but '{name}' runs {version}; finish the upgrade first");
        return Err(Problem::bad_request(text));
    }
    Ok(())
}

fn has_base_revisions(release: &str) -> bool {
    let mut numbers = release.split('.').map(str::parse::<u32>);
    matches!((numbers.next(), numbers.next()), (Some(Ok(major)), Some(Ok(minor))) if (major, minor) >= (0, 5))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn base_revisions_begin_with_release_0_5() {
        for release in ["0.5.0", "0.10.1", "1.0.0", env!("CARGO_PKG_VERSION")] {
            assert!(has_base_revisions(release), "{release}");
        }
        for release in ["0.4.0", "0.4.9", "", "x.9"] {
            assert!(!has_base_revisions(release), "{release}");
        }
    }
}
