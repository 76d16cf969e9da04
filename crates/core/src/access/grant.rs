//! Grants, and their text form: `read:carts`, `write:shop-*`, `admin:carts`, `channels:news.*`, `monitor`, `admin`.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// The longest bucket name in a grant, which is the longest that a bucket can have.
const BUCKET_BYTES_MAX: usize = 64;
/// To users, the DynamoDB table `Orders` is the bucket `ddb.Orders`.
pub const TABLE_PREFIX: &str = "ddb.";
pub(super) const TABLE_BUCKET_BYTES_MAX: usize = TABLE_PREFIX.len() + 255;
const CHANNEL_BYTES_MAX: usize = 200;

/// One thing that a user may do. Of the first three, each includes those before it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Grant {
    /// Read, list and export these buckets.
    Read(Names),
    /// Also write them, take locks and run scripts.
    Write(Names),
    /// Also create, change, drop and import them.
    Manage(Names),
    /// Publish and subscribe on these channels.
    Channels(Names),
    /// See status, ring and metrics.
    Monitor,
    /// Everything.
    Admin,
}

/// One name, or all names with a prefix.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Names {
    text: Arc<str>,
    is_prefix: bool,
}

/// Why a text is no grant. It never repeats the text, which may be a key in the wrong place.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum BadGrant {
    #[error("a grant is read:BUCKET, write:BUCKET, admin:BUCKET, channels:NAME, monitor or admin")]
    Kind,
    #[error(
        "a grant names a bucket with 1 to {BUCKET_BYTES_MAX} lower-case letters, digits, dots, hyphens or underscores, \
         or a DynamoDB table as ddb.NAME; a `*` at the end makes it a prefix. There are no grants on keys"
    )]
    Bucket,
    #[error(
        "a grant names a channel with 1 to {CHANNEL_BYTES_MAX} bytes, without spaces or control characters; a `*` may \
         stand only at the end, and makes it a prefix"
    )]
    Channel,
}

impl Names {
    fn parse(text: &str, bytes_max: usize, is_plain: impl Fn(char) -> bool) -> Option<Self> {
        let stem = text.strip_suffix('*').unwrap_or(text);
        let is_valid = !text.is_empty() && stem.len() <= bytes_max && stem.chars().all(is_plain);
        is_valid.then(|| Self {
            text: stem.into(),
            is_prefix: stem.len() < text.len(),
        })
    }

    #[inline]
    pub(super) fn include(&self, name: &[u8]) -> bool {
        if self.is_prefix {
            name.starts_with(self.text.as_bytes())
        } else {
            name == self.text.as_bytes()
        }
    }

    /// Narrows these names to those that begin with `prefix`. Returns the text after `prefix`, and whether that text is
    /// itself a prefix; `None` if no name begins so.
    pub(super) fn below(&self, prefix: &str) -> Option<(&str, bool)> {
        let rest = self.text.strip_prefix(prefix);
        let rest = rest.or_else(|| self.include(prefix.as_bytes()).then_some(""));
        rest.map(|rest| (rest, self.is_prefix))
    }

    /// True if every name that matches this glob pattern is one of these names.
    pub(super) fn include_matches_of(&self, pattern: &[u8]) -> bool {
        match pattern.iter().position(|byte| b"*?[\\".contains(byte)) {
            Some(literal) => self.is_prefix && self.include(&pattern[..literal]),
            None => self.include(pattern),
        }
    }
}

fn is_of_buckets(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit() || "._-".contains(c)
}

impl Grant {
    /// The buckets that the grant covers.
    pub(super) fn buckets(&self) -> Option<&Names> {
        match self {
            Self::Read(names) | Self::Write(names) | Self::Manage(names) => Some(names),
            Self::Channels(_) | Self::Monitor | Self::Admin => None,
        }
    }

    /// True if only a DynamoDB table can have the grant's name, so that a node without tables can't decode it.
    pub(super) fn needs_tables(&self) -> bool {
        let is_of_table =
            |Names { text, .. }: &Names| text.len() > BUCKET_BYTES_MAX || !text.chars().all(is_of_buckets);
        self.buckets().is_some_and(is_of_table)
    }
}

impl FromStr for Grant {
    type Err = BadGrant;

    fn from_str(text: &str) -> Result<Self, BadGrant> {
        let buckets = |name: &str| {
            let names = match name.starts_with(TABLE_PREFIX) {
                true => Names::parse(name, TABLE_BUCKET_BYTES_MAX, |c| is_of_buckets(c.to_ascii_lowercase())),
                false => Names::parse(name, BUCKET_BYTES_MAX, is_of_buckets),
            };
            names.ok_or(BadGrant::Bucket)
        };
        match text.split_once(':') {
            Some(("read", name)) => buckets(name).map(Self::Read),
            Some(("write", name)) => buckets(name).map(Self::Write),
            Some(("admin", name)) => buckets(name).map(Self::Manage),
            Some(("channels", name)) => {
                let is_plain = |c: char| !c.is_control() && !c.is_whitespace() && c != '*';
                let names = Names::parse(name, CHANNEL_BYTES_MAX, is_plain);
                names.map(Self::Channels).ok_or(BadGrant::Channel)
            }
            None if text == "monitor" => Ok(Self::Monitor),
            None if text == "admin" => Ok(Self::Admin),
            Some(_) | None => Err(BadGrant::Kind),
        }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kind, names) = match self {
            Self::Read(names) => ("read", names),
            Self::Write(names) => ("write", names),
            Self::Manage(names) => ("admin", names),
            Self::Channels(names) => ("channels", names),
            Self::Monitor => return f.write_str("monitor"),
            Self::Admin => return f.write_str("admin"),
        };
        write!(f, "{kind}:{}{}", names.text, if names.is_prefix { "*" } else { "" })
    }
}
