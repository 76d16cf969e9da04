//! The Torc cluster into which `torc load` copies data from Redis: which bucket each Redis database goes into, and a
//! connection that fails over to the next node.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use bytes::Bytes;
use torc_core::base::limits::DATABASES_MAX;
use torc_host::config::{HTTP_PORT, RESP_PORT};
use torc_host::files::secrets;
use torc_host::http_client::{Credentials, Endpoint};
use torc_redis::{Reply, number};

use super::RedisArgs;
use super::claims::Claims;
use super::connection::{Command, Connection, ask, command, error_in};
use super::libraries::Libraries;
use super::rehearsal::Rehearsal;
use crate::client::wrong_port;
use crate::failure::Failure;
use crate::session::Session;

/// How long work is tried again, at one node after another.
const RETRY_TIME_MAX: Duration = Duration::from_secs(30);
const TRY_AGAIN_AFTER: Duration = Duration::from_millis(200);
/// While a server is followed, expiry is put on hold in the buckets, since the server may still extend a key's time.
/// The hold is renewed every `RENEW_AFTER`, and ends after this long if this program dies.
const HOLD: Duration = Duration::from_secs(120);
const RENEW_AFTER: Duration = Duration::from_secs(5);

/// What a load does about the keys that the target has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Existing {
    /// It fails unless they equal the source's.
    Compare,
    /// `--replace`: it deletes them first.
    Replace,
    /// `--merge`: they stay.
    Merge,
}

pub(crate) struct Target {
    pub existing: Existing,
    /// Writes are applied after the snapshot: a server's with `--follow`, or those of an append-only file.
    pub follows: bool,
    /// `--keep-going`: a write that can't be applied is left out.
    pub keeps_going: bool,
    /// How many databases the source has, at most as many as Torc.
    pub database_count: u64,
    pub libraries: Libraries,
    /// Set for `--check`. It takes all writes, and the reads of `ask`, in the cluster's place.
    pub rehearsal: Option<Rehearsal>,
    endpoints: Vec<Endpoint>,
    credentials: Credentials,
    /// The bucket that the user named, which takes a single database. With `None`, each database goes into Torc's
    /// database of the same number.
    bucket: Option<String>,
    /// `--database`: the one database that is loaded.
    only: Option<u64>,
    /// The connection, and the database that it has selected.
    connection: Option<(Connection, Option<u64>)>,
    /// The databases whose buckets `begin` has prepared for writing.
    used: BTreeSet<u64>,
    /// Those of `used` whose buckets have keys that `--merge` keeps. Known only if writes follow.
    shared: BTreeSet<u64>,
    /// When the hold on expiry was last renewed.
    held_at: Instant,
    /// The name of the key in which `--follow` stores the number of the last batch that a bucket has applied, so that a
    /// resent batch runs once. Exports leave such keys out.
    pub marker: Bytes,
    /// Set while the primaries of a cluster are followed.
    claims: Option<Claims>,
}

impl Target {
    pub(crate) fn new(args: &RedisArgs, bucket: Option<String>, session: &mut Session) -> Result<Self, Failure> {
        // Another protocol's answers would otherwise be taken for a node that is failing, and be retried.
        match &args.redis_addr {
            Some(address) => {
                let is_tls = matches!(session.nodes.endpoint(), Endpoint::Tls(_));
                wrong_port::unless_redis("--redis-addr", address, is_tls)?;
            }
            None => session.preflight(bucket.as_deref())?,
        }
        let beside = |endpoint: &Endpoint| {
            let (host, port) = endpoint.address()?.rsplit_once(':')?;
            endpoint.at(format!(
                "{host}:{}",
                port.parse::<u16>().ok()?.checked_add(RESP_PORT - HTTP_PORT)?
            ))
        };
        let endpoints = match args.redis_addr.clone() {
            Some(address) => vec![
                session
                    .nodes
                    .endpoint()
                    .at(address.clone())
                    .unwrap_or(Endpoint::Plain(address)),
            ],
            None => session.nodes.all().iter().filter_map(beside).collect(),
        };
        if endpoints.is_empty() {
            let why = "data from Redis goes to the Redis port, not to the admin socket; use --profile";
            return Err(Failure::local("unreachable", why));
        }
        let run = secrets::draw().map_err(|error| Failure::local("no_randomness", error.to_string()))?;
        Ok(Self {
            existing: match (args.replace, args.merge) {
                (true, _) => Existing::Replace,
                (_, true) => Existing::Merge,
                _ => Existing::Compare,
            },
            follows: args.follow,
            keeps_going: args.keep_going,
            database_count: DATABASES_MAX.into(),
            libraries: Libraries::default(),
            rehearsal: None,
            endpoints,
            credentials: session.nodes.credentials().clone(),
            bucket,
            only: args.database,
            connection: None,
            used: BTreeSet::new(),
            shared: BTreeSet::new(),
            held_at: Instant::now(),
            marker: [&b"\xfftorc-import:follow-"[..], &run.expose()[..16]].concat().into(),
            claims: None,
        })
    }

    pub(crate) fn wants(&self, database: u64) -> bool {
        self.only.is_none_or(|only| only == database)
    }

    pub(crate) fn used(&self) -> Vec<u64> {
        self.used.iter().copied().collect()
    }

    /// What messages call a database's bucket.
    pub(crate) fn name_of(&self, database: u64) -> String {
        (self.bucket.as_ref()).map_or(format!("database {database}"), |name| format!("bucket '{name}'"))
    }

    /// True if the database's bucket has keys from before this load.
    pub(crate) fn is_shared(&self, database: u64) -> bool {
        self.shared.contains(&database)
    }

    /// One database for each bucket that the source could write to.
    pub(crate) fn all_databases(&self) -> Vec<u64> {
        match (self.only, &self.bucket) {
            (Some(only), _) => vec![only],
            (None, Some(_)) => vec![0],
            (None, None) => (0..self.database_count).collect(),
        }
    }

    /// Fails unless these databases can go into consistent buckets.
    pub(crate) fn check(&mut self, mut databases: BTreeSet<u64>) -> Result<(), Failure> {
        if self.bucket.is_some() && databases.len() > 1 {
            let why =
                format!("there are keys in the databases {databases:?}; choose one with --database, or name no bucket");
            return Err(Failure::local("several_databases", why));
        }
        if let Some(last) = databases
            .last()
            .filter(|last| self.bucket.is_none() && **last >= u64::from(DATABASES_MAX))
        {
            let why = format!(
                "there are keys in database {last}, and Torc has only {DATABASES_MAX} databases; load each by itself \
                 with --database, and name a bucket for this one"
            );
            return Err(Failure::local("refused", why));
        }
        if databases.is_empty() && (self.bucket.is_some() || self.only.is_some()) {
            databases.insert(self.only.unwrap_or(0));
        }
        databases.into_iter().try_for_each(|database| {
            let reply = self.attempts(database, |connection| {
                ask(connection, &command([&"TORC.REVISION", &""]))
            })?;
            match error_in(&reply) {
                None => Ok(()),
                Some(error) if error.starts_with("WRONGMODE") => Err(self.not_consistent(database)),
                Some(error) => Err(Failure::local("refused", error)),
            }
        })
    }

    fn not_consistent(&self, database: u64) -> Failure {
        let advice = match &self.bucket {
            Some(name) => format!("bucket '{name}' is available; name a consistent one, such as `strong`"),
            None => format!(
                "database {database} is an available bucket here; name a consistent bucket, or give the database one \
                 with `torc cluster set-database {database} BUCKET`"
            ),
        };
        Failure::local(
            "wrong_mode",
            format!("only a consistent bucket has all of Redis's types, and {advice}"),
        )
    }

    /// Why the user can't load into a database: its bucket is available, or a grant is missing.
    pub(crate) fn refusal_to_load(&mut self, database: u64) -> Result<Option<String>, Failure> {
        // An empty piece is always refused, but for those reasons first.
        let trial = command([&"TORC.IMPORT", &"", &""]);
        let reply = self.attempts(database, |connection| ask(connection, &trial))?;
        Ok(error_in(&reply).filter(|error| error.starts_with("NOPERM") || error.starts_with("WRONGMODE")))
    }

    fn has_keys(&mut self, database: u64) -> Result<bool, Failure> {
        let size = self.ask(database, &command([&"DBSIZE"]))?;
        let claims = self.claims.as_ref().filter(|claims| claims.database == database);
        let own = Reply::count(claims.map_or(0, Claims::count));
        error_in(&size).map_or(Ok(size != own), |error| Err(Failure::local("refused", error)))
    }

    /// Runs a command that writes no key, and may be repeated.
    pub(crate) fn ask(&mut self, database: u64, command: &Command) -> Result<Reply, Failure> {
        if let Some(rehearsal) = self.rehearsal_of(database)? {
            return Ok(rehearsal.run(database, command));
        }
        self.ask_node(database, command)
    }

    /// [`Self::ask`] for a command that only reads, and needs the real bucket even in a rehearsal.
    pub(crate) fn ask_node(&mut self, database: u64, command: &Command) -> Result<Reply, Failure> {
        self.keep_holding()?;
        self.attempts(database, |connection| ask(connection, command))
    }

    /// Runs writes in the rehearsal, if there is one.
    pub(crate) fn rehearse_writes(&mut self, database: u64, batch: &[Command]) -> Result<Option<Vec<Reply>>, Failure> {
        self.begin(database)?;
        let rehearsal = self.rehearsal_of(database)?;
        Ok(rehearsal.map(|rehearsal| batch.iter().map(|words| rehearsal.run(database, words)).collect()))
    }

    /// The rehearsal, with a bucket like the database's. Fails if the user may not load into the real one.
    fn rehearsal_of(&mut self, database: u64) -> Result<Option<&mut Rehearsal>, Failure> {
        if self.rehearsal.as_ref().is_none_or(|rehearsal| rehearsal.has(database)) {
            return Ok(self.rehearsal.as_mut());
        }
        if let Some(why) = self.refusal_to_load(database)? {
            return Err(Failure::local("refused", why));
        }
        let value_bytes_max = self.setting(database, "proto-max-bulk-len")?;
        let bytes_max = self.setting(database, "maxmemory")?;
        let evicts = self.setting(database, "maxmemory-policy")? != "noeviction";
        let value_bytes_max = number::cursor(&value_bytes_max).and_then(|bytes| bytes.try_into().ok());
        let Some((rehearsal, value_bytes_max)) = self.rehearsal.as_mut().zip(value_bytes_max) else {
            return Err(Failure::local(
                "bad_answer",
                "the node does not tell its limit on values",
            ));
        };
        rehearsal.add(database, value_bytes_max);
        if !evicts && let Some(bytes_max @ 1..) = number::cursor(&bytes_max) {
            rehearsal.room_bytes.insert(database, bytes_max);
        }
        Ok(Some(rehearsal))
    }

    /// What CONFIG GET tells of a database's bucket; empty if it does not know the name.
    fn setting(&mut self, database: u64, name: &str) -> Result<Bytes, Failure> {
        Ok(match self.ask_node(database, &command([&"CONFIG", &"GET", &name]))? {
            Reply::Array(ref pair) if let [_, Reply::Bulk(value)] = &pair[..] => value.clone(),
            _ => Bytes::new(),
        })
    }

    /// Runs `work` in a database's bucket. It is retried after errors, so it must be idempotent.
    pub(crate) fn with_retries<T>(
        &mut self,
        database: u64,
        work: impl FnMut(&mut Connection) -> io::Result<T>,
    ) -> Result<T, Failure> {
        assert!(self.rehearsal.is_none(), "a check writes nothing to the cluster");
        self.keep_holding()?;
        self.begin(database)?;
        self.attempts(database, work)
    }

    /// Prepares a database's bucket for its first write: checks it, and holds its expiry if writes follow.
    pub(crate) fn begin(&mut self, database: u64) -> Result<(), Failure> {
        if self.used.contains(&database) {
            return Ok(());
        }
        let all = match self.bucket {
            Some(_) => self.used.iter().copied().chain([database]).collect(),
            None => [database].into(),
        };
        self.check(all)?;
        self.used.insert(database);
        if self.follows {
            if self.existing == Existing::Merge && self.has_keys(database)? {
                self.shared.insert(database);
            }
            self.hold(database, HOLD)?;
        }
        Ok(())
    }

    /// Fails, and leaves nothing behind, if another load holds one of the claims.
    pub(crate) fn claim(&mut self, claims: Claims) -> Result<(), Failure> {
        let taken = self.attempts(claims.database, |connection| claims.take(HOLD, connection))?;
        taken.map_err(|why| Failure::local("refused", why))?;
        self.claims = Some(claims);
        Ok(())
    }

    /// Renews the claims and the hold on expiry, if that is due.
    pub(crate) fn keep_holding(&mut self) -> Result<(), Failure> {
        let since = self.held_at.elapsed();
        if !self.follows || self.rehearsal.is_some() || since < RENEW_AFTER {
            return Ok(());
        }
        if since >= HOLD && !self.used.is_empty() {
            let why = format!(
                "this program has stood still for {} s, so keys may have expired too early",
                since.as_secs()
            );
            return Err(Failure::local("too_late", why));
        }
        self.held_at = Instant::now();
        self.renew_claims()?;
        self.used()
            .into_iter()
            .try_for_each(|database| self.hold(database, HOLD))
    }

    /// After a failure the claims are forgotten and not released: the other load has yet to see them.
    pub(crate) fn renew_claims(&mut self) -> Result<(), Failure> {
        if let Some(claims) = self.claims.take() {
            let renewed = self.attempts(claims.database, |connection| claims.renew(HOLD, connection))?;
            renewed.map_err(|why| Failure::local("refused", why))?;
            self.claims = Some(claims);
        }
        Ok(())
    }

    /// Ends `--follow` in each bucket: deletes the claims and the key `marker`, and lifts the hold on expiry unless the
    /// load of another shard still needs it. Fails if another load has taken a claim since the last renewal.
    pub(crate) fn release(&mut self) -> Result<(), Failure> {
        let renewed = self.renew_claims();
        let is_last = match self.claims.take() {
            Some(claims) => self.attempts(claims.database, |connection| claims.release(connection))?,
            None => true,
        };
        if self.follows {
            if is_last {
                (self.used().into_iter()).try_for_each(|database| self.hold(database, Duration::ZERO))?;
            }
            self.delete_marker()?;
        }
        renewed
    }

    /// Deletes the key `marker` in each bucket.
    pub(crate) fn delete_marker(&mut self) -> Result<(), Failure> {
        let delete = command([&"DEL", &self.marker]);
        for database in self.used() {
            self.attempts(database, |connection| ask(connection, &delete))?;
        }
        Ok(())
    }

    fn hold(&mut self, database: u64, time: Duration) -> Result<(), Failure> {
        if self.rehearsal.is_some() {
            return Ok(());
        }
        let hold = command([&"TORC.HOLDEXPIRY", &time.as_millis().to_string()]);
        let reply = self.attempts(database, |connection| ask(connection, &hold))?;
        error_in(&reply).map_or(Ok(()), |error| {
            Err(Failure::local("refused", format!("can't follow: {error}")))
        })
    }

    /// Runs `work` in a database's bucket, and after an error tries again at the next node.
    fn attempts<T>(
        &mut self,
        database: u64,
        mut work: impl FnMut(&mut Connection) -> io::Result<T>,
    ) -> Result<T, Failure> {
        let began = Instant::now();
        let mut attempts = 0;
        loop {
            let done = match self.connected(database) {
                Ok(connection) => work(connection?),
                Err(error) => Err(error),
            };
            let error = match done {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            let address = self.endpoints[0].address().unwrap_or_default();
            attempts += 1;
            // A cluster that has never answered is probably not there.
            if began.elapsed() > RETRY_TIME_MAX
                || (self.used.is_empty() && self.connection.is_none() && attempts >= self.endpoints.len())
            {
                return Err(Failure::local(
                    "unreachable",
                    format!("Torc's Redis port at {address}: {error}"),
                ));
            }
            self.connection = None;
            self.endpoints.rotate_left(1);
            std::thread::sleep(TRY_AGAIN_AFTER);
        }
    }

    /// The connection, in a database's bucket. The inner error is a refusal, which another attempt would meet too.
    fn connected(&mut self, database: u64) -> io::Result<Result<&mut Connection, Failure>> {
        let refusal = |reply: Reply| error_in(&reply).map(|error| Failure::local("refused", error));
        let (connection, chosen) = match &mut self.connection {
            Some(known) => known,
            none => {
                let endpoint = &self.endpoints[0];
                let credentials = &self.credentials;
                let is_tls = matches!(endpoint, Endpoint::Tls(_));
                let tls = is_tls
                    .then(|| credentials.tls())
                    .transpose()
                    .map_err(io::Error::other)?;
                let mut connection = Connection::open(endpoint.address().unwrap_or_default(), tls)?;
                let peer = connection.socket.peer_addr()?.ip();
                let key = if is_tls {
                    Ok(credentials.key())
                } else {
                    credentials.key_in_plain_text(peer)
                };
                if let Some(key) = key.map_err(io::Error::other)?
                    && let Some(refused) = refusal(connection.ask(&command([&"AUTH", &key.expose()]))?)
                {
                    return Ok(Err(refused));
                }
                none.insert((connection, None))
            }
        };
        if *chosen != Some(database) {
            let choose = match &self.bucket {
                Some(name) => command([&"TORC.USE", name]),
                None => command([&"SELECT", &database.to_string()]),
            };
            if let Some(refused) = refusal(ask(connection, &choose)?) {
                return Ok(Err(refused));
            }
            *chosen = Some(database);
        }
        Ok(Ok(connection))
    }
}
