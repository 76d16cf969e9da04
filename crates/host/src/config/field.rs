//! What is known of one configuration field.

/// A field's type and range.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Kind {
    /// Any text.
    Text,
    /// An integer in this inclusive range.
    Number(i64, i64),
    /// A size in bytes, with or without a unit, in this range.
    Size(u64, u64),
    /// `true` or `false`.
    Flag,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A quorum, by number or by name.
    Quorum,
    /// A list of `host:port`.
    Addresses,
    /// A list of host names, without ports.
    Hosts,
    /// A list of plain words.
    Names,
    /// A list of some of these words.
    Choices(&'static [&'static str]),
    /// A list of what a certificate can name: host names, perhaps with a wildcard, and IP addresses.
    Subjects,
    /// A list of the origins of web pages.
    Origins,
    /// A list of `PORT=BUCKET`.
    Ports,
}

/// One field.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field {
    /// Its path: `name`, `limits.connections_max`.
    pub name: &'static str,
    /// What it may hold.
    pub kind: Kind,
    /// Its default, as it would be written; empty if there is none.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a test holds docs/reference/configuration.md against it")
    )]
    pub default: &'static str,
    /// Its description in the manual, in Markdown.
    #[cfg_attr(
        not(test),
        expect(dead_code, reason = "a test holds docs/reference/configuration.md against it")
    )]
    pub meaning: &'static str,
}

pub(super) const fn field(name: &'static str, kind: Kind, default: &'static str, meaning: &'static str) -> Field {
    Field {
        name,
        kind,
        default,
        meaning,
    }
}

/// The environment variable of a field: `limits.connections_max` is `TORC_LIMITS_CONNECTIONS_MAX`.
pub(crate) fn variable(field: &Field) -> String {
    format!("TORC_{}", field.name.replace('.', "_").to_uppercase())
}
