//! Fault injection, `POST /v1/faults`. Each request replaces the whole set of faults; `{}` clears it.

use crate::http::api::{FAULT_MS_MAX, FaultSet, FsyncFault};
use crate::http::reply::problem::Problem;
use crate::http::request::object;

/// The length of a slow sync if none is given.
const SLOW_FSYNC_MS_DEFAULT: u32 = 1_000;
/// Most peers that can be named.
const CUT_MAX: usize = 1_024;

impl FaultSet {
    /// Reads and checks a body.
    ///
    /// # Errors
    /// 400 naming what is unknown or out of bounds.
    pub fn parse(body: &[u8]) -> Result<Self, Problem> {
        let mut set: Self = object::parse(body)
            .map_err(|error| Problem::bad_request(format!("the body is no set of faults: {error}")))?;
        if set.fsync == FsyncFault::Slow {
            set.fsync_ms.get_or_insert(SLOW_FSYNC_MS_DEFAULT);
        }
        set.check()?;
        Ok(set)
    }

    /// Refuses names that are no peers of this node.
    ///
    /// # Errors
    /// 400 naming the first.
    pub fn check_names(&self, is_peer: impl Fn(&str) -> bool) -> Result<(), Problem> {
        match self.cut.iter().find(|name| !is_peer(name)) {
            Some(name) => {
                let name: String = name.chars().take(64).collect();
                let text = format!("'cut' names '{name}', which is no other node of this cluster");
                Err(Problem::bad_request(text))
            }
            None => Ok(()),
        }
    }

    /// True if no fault is set.
    #[must_use]
    pub fn is_healed(&self) -> bool {
        *self == Self::default()
    }

    fn check(&self) -> Result<(), Problem> {
        let [least, most] = self.delay_ms;
        let problem = if self.cut.len() > CUT_MAX {
            format!("'cut' can name {CUT_MAX} peers")
        } else if self.one_way && self.cut.is_empty() {
            "'one_way' says how 'cut' is meant, and 'cut' is empty".to_owned()
        } else if !(0.0..=1.0).contains(&self.drop) {
            format!("'drop' is {}; it can be 0 to 1", self.drop)
        } else if least > most || most > FAULT_MS_MAX {
            format!("'delay_ms' is [{least},{most}]; it can be [least,most] with 0 ≤ least ≤ most ≤ {FAULT_MS_MAX}")
        } else if self.fsync_ms.is_some() && self.fsync != FsyncFault::Slow {
            "'fsync_ms' says how slow \"fsync\":\"slow\" is; it means nothing with another".to_owned()
        } else if self.fsync_ms.is_some_and(|ms| ms > FAULT_MS_MAX) {
            format!("'fsync_ms' can be 0 to {FAULT_MS_MAX}")
        } else if self.running_max == Some(0) {
            "'running_max' is 0; it can be 1 or more".to_owned()
        } else if self.scrub_period_ms.is_some_and(|ms| ms < 1_000) {
            "'scrub_period_ms' can be 1000 or more".to_owned()
        } else {
            return Ok(());
        };
        Err(Problem::bad_request(problem))
    }
}
