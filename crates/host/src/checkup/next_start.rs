//! What would keep a running node from starting again, although it feels nothing of it: the rights to its data, its
//! configuration file, and its files of secrets. The store itself looks for missing and corrupt data.
//!
//! A false alarm holds a rollout up, so only what no release could start with is an obstacle. The next start may be
//! another release's, and may get files from its supervisor that this process can't see.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::config::flags::ServeArgs;
use crate::config::{Config, Problem, given, read_file, read_only_path};
use crate::data_dir::owners::first_barred;
use crate::files::permissions::Account;
use crate::security::files::{Files, PeerTrust};

/// Paths below these name a descriptor of this process, which the next start gets anew.
const DESCRIPTORS: [&str; 3] = ["/dev/stdin", "/dev/fd", "/proc"];
/// The link by which Kubernetes swaps all files of a ConfigMap or a Secret.
const PROJECTED_DATA: &str = "..data";

/// What a node was started from.
#[derive(Debug)]
pub struct NextStart {
    running: Config,
    args: ServeArgs,
    /// The inputs that were plain files. A pipe can be read only once.
    plain_files: Vec<PathBuf>,
    /// The text of the configuration file; `None` if there is no such plain file.
    first_text: Option<String>,
}

impl NextStart {
    /// Notes the inputs of a node that has just started. It may block.
    pub fn new(mut running: Config, args: ServeArgs) -> Self {
        let secrets = secret_files(&mut running)
            .into_iter()
            .flatten()
            .map(|path| path.clone());
        let mut plain_files = Vec::from_iter(secrets.chain(args.config.clone()));
        plain_files.retain(|path| path.is_file() && !DESCRIPTORS.iter().any(|folder| path.starts_with(folder)));
        let file = args.config.as_ref().filter(|path| plain_files.contains(path));
        let first_text = file.and_then(|path| read_file(path).ok());
        Self {
            running,
            args,
            plain_files,
            first_text,
        }
    }

    /// The obstacles to a start by this process's account, each with its remedy. It changes nothing, and may block.
    /// `trust` is what the node has read before, and spares it the making of certificates.
    pub fn obstacles(&self, trust: &PeerTrust) -> Vec<Problem> {
        let paths = self.running.start_paths();
        let barred = || first_barred(Account::of_process(), &self.running.dir, &paths);
        let of_data = unreachable(&self.running.dir).or_else(|| read_only_path(&paths));
        let mut obstacles = Vec::from_iter(of_data.or_else(barred));
        match self.next_config() {
            Ok(Some(next)) => obstacles.extend(self.broken_secrets(next, trust)),
            Ok(None) => {}
            Err(problem) => obstacles.push(problem),
        }
        obstacles
    }

    /// The settings of the next start, as far as this release knows them; `None` if it can't tell.
    fn next_config(&self) -> Result<Option<Config>, Problem> {
        let Some((path, first_text)) = self.args.config.as_deref().zip(self.first_text.as_deref()) else {
            return Ok(Some(self.running.clone()));
        };
        if !self.is_read_again(path) {
            return Ok(None);
        }
        let unusable = |why: &str, remedy| Problem::new(format!("the configuration {}", path.display()), why, remedy);
        let text = read_file(path).map_err(|error| unusable(&format!("{error:#}"), "put a readable copy back"))?;
        if text == first_text {
            return Ok(Some(self.running.clone()));
        }
        if text.is_empty() {
            return Err(unusable("it has been emptied", "put a copy back"));
        }
        // The parser's message is left out, since it shows a line, which may hold a secret.
        if text.parse::<toml::Table>().is_err() {
            return Err(unusable(
                "it is not TOML",
                "correct the line that `torc serve --check` names",
            ));
        }
        let next = Config::load(Some(path), |layers| {
            // The settings and values that this release does not know may be meant for the next.
            layers.problems.clear();
            self.args.lay_over(layers);
        });
        Ok(next.ok())
    }

    /// Reads the files of secrets that both this run and the next name. A newly named one may come with the start, as
    /// a credential of systemd or a new pod's volume does.
    fn broken_secrets(&self, mut next: Config, trust: &PeerTrust) -> Vec<Problem> {
        let mut shared = self.running.clone();
        for (now, then) in secret_files(&mut shared).into_iter().zip(secret_files(&mut next)) {
            let stays = now == then
                && now
                    .iter()
                    .all(|path| given(path).is_none_or(|it| self.is_read_again(it)));
            if !stays {
                now.into_iter().for_each(PathBuf::clear);
            }
        }
        let errors = Files::read(&shared, trust).errors.into_iter();
        let broken = |why| Problem::new("a file can't be used", why, "correct it, or put a copy back");
        errors.map(broken).collect()
    }

    /// True if the next start will find at this path what this process finds there.
    fn is_read_again(&self, path: &Path) -> bool {
        let was_plain = self.plain_files.iter().any(|plain| plain == path);
        // Only a change of its ConfigMap or Secret takes a file from a pod, and the next pod may not ask for it.
        let is_withdrawn = !path.exists() && path.ancestors().any(|part| part.join(PROJECTED_DATA).is_symlink());
        was_plain && !is_withdrawn
    }
}

/// A problem if this process may not pass through a folder above the data directory.
fn unreachable(dir: &Path) -> Option<Problem> {
    dir.metadata()
        .err()
        .filter(|error| error.kind() == ErrorKind::PermissionDenied)?;
    Some(Problem::new(
        format!("{} can't be reached", dir.display()),
        "the node's account may not enter a folder above it",
        "give it that right again",
    ))
}

/// The settings that name the files of [`Files::read`]. Those of one group are read together.
fn secret_files(config: &mut Config) -> [Vec<&mut PathBuf>; 5] {
    let tls = &mut config.tls;
    [
        vec![&mut config.token_file],
        vec![&mut config.password_file],
        vec![&mut tls.cert_file, &mut tls.key_file],
        vec![&mut tls.peer_ca_file, &mut tls.peer_cert_file, &mut tls.peer_key_file],
        vec![&mut config.etcd.client_ca_file],
    ]
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd;
    use std::process::Command;

    use super::*;

    /// Runs `before` in a folder with `torc.toml` and `password`, starts from them, and runs `after`.
    fn obstacles(before: &str, after: &str) -> Vec<String> {
        let dir = tempfile::tempdir().expect("a folder");
        let shell = |script: &str| {
            let status = Command::new("sh").args(["-ec", script]).current_dir(&dir).status();
            assert!(status.expect("it starts").success(), "{script}");
        };
        shell(r#"printf 'dir = "%s/data"\npassword_file = "%s/password"\n' "$PWD" "$PWD" > torc.toml"#);
        shell("echo a-password-that-is-long > password");
        let path = dir.path().join("torc.toml");
        let config = Config::load(Some(&path), |_| {}).expect("it is sound");
        shell(before);
        let next_start = started(config, path);
        shell(after);
        let found = next_start.obstacles(&PeerTrust::default());
        found.iter().map(ToString::to_string).collect()
    }

    fn started(config: Config, path: PathBuf) -> NextStart {
        let mut args = ServeArgs::default();
        args.config = Some(path);
        NextStart::new(config, args)
    }

    const PROJECT: &str = "mkdir ..1; mv torc.toml password ..1; ln -s ..1 ..data; ln -s ..data/* .";
    const SWAP: &str = "cp -R ..1 ..2; rm ..data; ln -s ..2 ..data; rm -r ..1";

    #[test]
    fn an_input_that_no_release_could_start_with_is_an_obstacle() {
        for (before, after, told) in [
            ("", "rm torc.toml", "torc.toml: No such file"),
            ("", ": > torc.toml", "emptied"),
            ("", "echo 'secret = hunter2' >> torc.toml", "not TOML"),
            ("", "rm password", "`password_file`"),
            (
                "",
                "echo 'of_next_release = 1' >> torc.toml; rm password",
                "`password_file`",
            ),
            (PROJECT, "echo hunter2 > password", "`password_file`"),
        ] {
            let found = obstacles(before, after);
            assert!(found.len() == 1 && found[0].contains(told), "{after}: {found:?}");
            assert!(!found[0].contains("hunter2"), "{found:?}");
        }
    }

    #[test]
    fn what_another_release_or_the_supervisor_may_settle_is_no_obstacle() {
        for (before, after) in [
            ("", ""),
            (
                "",
                r#"printf 'storage = "tape"\n[of_next_release]\nx = 1\n' >> torc.toml"#,
            ),
            (
                "",
                r#"echo 'password_file = "/run/credentials/new"' > torc.toml; rm password"#,
            ),
            ("rm torc.toml password; mkfifo torc.toml password", ""),
            (
                "rm torc.toml password; mkfifo torc.toml password",
                "rm torc.toml password",
            ),
            (PROJECT, SWAP),
            (PROJECT, "rm ..1/password password"),
            (PROJECT, "rm ..1/torc.toml torc.toml"),
        ] {
            assert_eq!(obstacles(before, after), [""; 0], "{before}; {after}");
        }
    }

    #[test]
    fn a_configuration_from_a_descriptor_is_not_read_again() {
        let file = tempfile::tempfile().expect("a file");
        let next_start = started(Config::default(), format!("/dev/fd/{}", file.as_raw_fd()).into());
        drop(file);
        assert_eq!(next_start.obstacles(&PeerTrust::default()), []);
    }
}
