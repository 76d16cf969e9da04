//! Context tokens: the opaque, versioned form in which a context (the versions of a key that a client has seen) travels
//! to clients and back. A token is *sealed*: signed with the cluster's secret. Between nodes a context has a separate
//! form, in checksummed frames.

// Numbers are little-endian; `dots` are actors and single dots as in `codec::v1`.
// to clients, base64url: | form u8: 0x20 dots, 0x21 clock | dots or hlc u64 | seal, 8 bytes |
// between nodes:         | 1 u8 | kind u8: 0 dots, 1 clock | dots or hlc u64 | CRC32C u32 |

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use smallvec::SmallVec;

use crate::base::cursor::{Cursor, Malformed, crc32c};
use crate::base::limits::{CLOCK_AHEAD_MS_MAX, CONTEXT_TOKEN_CHARS_MAX};
use crate::base::mutants::{Mutant, active};
use crate::base::time::{Hlc, Wall};
use crate::model::causality::{Context, codec};
use crate::model::seal::{SEAL_BYTES, Seal};

/// The version of tokens, in the upper half of their first byte; the kind is in the lower.
const VERSION: u8 = 2;
/// The version with a checksum that anybody can make. Nodes use it among themselves, and Torc 0.1.0 gave it to clients.
const VERSION_UNSEALED: u8 = 1;
const KIND_DOTS: u8 = 0;
const KIND_CLOCK: u8 = 1;
const CHECKSUM_BYTES: usize = 4;
const RAW_BYTES_MAX: usize = CONTEXT_TOKEN_CHARS_MAX / 4 * 3;

type Raw = SmallVec<u8, 128>;

/// What a client has seen of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClientContext {
    /// The context in a `siblings` bucket: exactly these dots.
    Dots(Context),
    /// The context in an `lww` bucket: the highest clock seen.
    Clock(Hlc),
}

/// Why a token is no context. The client's mistake; nothing was done.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TokenError {
    /// Longer than [`CONTEXT_TOKEN_CHARS_MAX`].
    #[error("the context is longer than {CONTEXT_TOKEN_CHARS_MAX} characters")]
    TooLong,
    /// Not base64url without padding.
    #[error("the context is not base64url without padding")]
    NotBase64,
    /// Given out by a version of Torc whose contexts anybody could make, and this cluster has a secret.
    #[error("the context was given out before an upgrade")]
    Outdated,
    /// Given out by a version of Torc that this node does not know.
    #[error("the context has version {0}, which this node does not know")]
    BadVersion(u8),
    /// It was changed, made up, given out for another key, or sealed with another secret.
    #[error("the context is none that this cluster gave out for this key")]
    BadSeal,
    /// The seal is right, but no node of Torc made this.
    #[error("the context is malformed")]
    Malformed,
}

impl From<Malformed> for TokenError {
    fn from(_: Malformed) -> Self {
        Self::Malformed
    }
}

/// True if this context's token is short enough for [`decode`], even after a few more nodes have written the key. No
/// put and no import lets the context of a record grow beyond that.
#[must_use]
pub fn fits(context: &Context) -> bool {
    const SPARE_BYTES: usize = 512;
    let mut raw = Raw::new();
    push_dots(context, &mut raw);
    raw.len() + SPARE_BYTES <= RAW_BYTES_MAX
}

/// The token of `context`, for the record that `seal` is of.
#[must_use]
pub fn encode(context: &ClientContext, seal: &Seal) -> String {
    let mut token = String::new();
    encode_into(context, seal, &mut token);
    token
}

/// Appends the token of `context` to `out`.
pub fn encode_into(context: &ClientContext, seal: &Seal, out: &mut String) {
    let mut raw = Raw::new();
    raw.push(VERSION << 4 | kind_of(context));
    push_body(context, &mut raw);
    raw.extend_from_slice_copy(&seal.of(&raw));
    URL_SAFE_NO_PAD.encode_string(raw, out);
}

/// Reads a token that a client sends back with a write of the record that `seal` is for. Without a cluster secret a
/// clock may be forged, so it counts only up to a minute ahead, and an unsealed token is as good as a sealed one.
///
/// # Errors
/// [`TokenError`], by cause.
pub fn decode(token: impl AsRef<[u8]>, seal: &Seal, now: Wall) -> Result<ClientContext, TokenError> {
    let context = open(token.as_ref(), |raw| match raw {
        [VERSION_UNSEALED, ..] if seal.is_secret() => Err(TokenError::Outdated),
        _ => read(raw, |raw| seal.broken(raw).ok_or(TokenError::BadSeal)),
    })?;
    let latest = Hlc::at(Wall(now.0.saturating_add(CLOCK_AHEAD_MS_MAX)));
    Ok(match context {
        ClientContext::Clock(hlc) if !seal.is_secret() && !active(Mutant::ClockFollowsClients) => {
            ClientContext::Clock(hlc.min(latest))
        }
        context => context,
    })
}

/// Decodes a token without checking its seal or key, for display.
///
/// # Errors
/// [`TokenError`], by cause, but for a bad seal.
pub fn peek(token: impl AsRef<[u8]>) -> Result<ClientContext, TokenError> {
    let without_seal = |raw: &[u8]| raw.len().checked_sub(SEAL_BYTES).ok_or(TokenError::Malformed);
    open(token.as_ref(), |raw| read(raw, |raw| Ok(&raw[..without_seal(raw)?])))
}

fn open(token: &[u8], read: impl Fn(&[u8]) -> Result<ClientContext, TokenError>) -> Result<ClientContext, TokenError> {
    if token.len() > CONTEXT_TOKEN_CHARS_MAX {
        return Err(TokenError::TooLong);
    }
    let mut raw = [0_u8; RAW_BYTES_MAX];
    let length = URL_SAFE_NO_PAD
        .decode_slice(token, &mut raw)
        .map_err(|_| TokenError::NotBase64)?;
    read(&raw[..length])
}

fn read(raw: &[u8], unseal: impl Fn(&[u8]) -> Result<&[u8], TokenError>) -> Result<ClientContext, TokenError> {
    match raw.first() {
        None => return Err(TokenError::Malformed),
        Some(&VERSION_UNSEALED) => return Ok(from_raw(raw)?),
        Some(form) if form >> 4 != VERSION => return Err(TokenError::BadVersion(form >> 4)),
        Some(_) => {}
    }
    let (form, body) = unseal(raw)?.split_first().ok_or(TokenError::Malformed)?;
    Ok(read_body(form & 0xf, body)?)
}

/// Appends the form that nodes send to one another.
pub(crate) fn push_raw(context: &ClientContext, out: &mut Raw) {
    let start = out.len();
    out.extend_from_slice_copy(&[VERSION_UNSEALED, kind_of(context)]);
    push_body(context, out);
    let checksum = crc32c(&out[start..]);
    out.extend_from_slice_copy(&checksum.to_le_bytes());
}

/// Reads what [`push_raw`] wrote.
pub(crate) fn from_raw(raw: &[u8]) -> Result<ClientContext, Malformed> {
    let (bytes, checksum) = raw.split_last_chunk::<CHECKSUM_BYTES>().ok_or(Malformed)?;
    match bytes {
        [VERSION_UNSEALED, kind, body @ ..] if crc32c(bytes).to_le_bytes() == *checksum => Ok(read_body(*kind, body)?),
        _ => Err(Malformed),
    }
}

fn kind_of(context: &ClientContext) -> u8 {
    match context {
        ClientContext::Dots(_) => KIND_DOTS,
        ClientContext::Clock(_) => KIND_CLOCK,
    }
}

fn push_body(context: &ClientContext, out: &mut Raw) {
    match context {
        ClientContext::Clock(hlc) => out.extend_from_slice_copy(&hlc.0.to_le_bytes()),
        ClientContext::Dots(context) => push_dots(context, out),
    }
}

fn push_dots(context: &Context, out: &mut Raw) {
    let actors = codec::v1::actors_of(context, std::iter::empty());
    codec::v1::push_context(context, &actors, out);
}

fn read_body(kind: u8, body: &[u8]) -> Result<ClientContext, Malformed> {
    let mut cursor = Cursor::new(body);
    let context = match kind {
        KIND_CLOCK => ClientContext::Clock(Hlc(cursor.u64()?)),
        KIND_DOTS => {
            let (context, table) = codec::v1::read_context(&mut cursor)?;
            if table.used.contains(&false) {
                return Err(Malformed);
            }
            ClientContext::Dots(context)
        }
        _ => return Err(Malformed),
    };
    if cursor.left() == 0 {
        Ok(context)
    } else {
        Err(Malformed)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::base::id::{ActorEpoch, ActorId, NodeId};
    use crate::model::causality::Dot;
    use crate::model::causality::arbitrary::client_context;
    use crate::model::seal::Seals;

    const NOW: Wall = Wall(1_700_000_000_000);

    fn seal() -> Seal {
        Seals::new("a long and secret text", "").of_key("carts", b"k")
    }

    fn golden() -> ClientContext {
        let actor = |node| ActorId {
            node: NodeId(node),
            actor_epoch: ActorEpoch(0x0102_0304_0506_0708),
            key_epoch: 300,
        };
        ClientContext::Dots(Context::from_parts(
            [(actor(1), 2)],
            [Dot {
                actor: actor(2),
                counter: 5,
            }],
        ))
    }

    fn sealed(raw: &[u8]) -> String {
        URL_SAFE_NO_PAD.encode([raw, &seal().of(raw)].concat())
    }

    fn decoded(token: impl AsRef<[u8]>) -> Result<ClientContext, TokenError> {
        decode(token, &seal(), NOW)
    }

    #[test]
    fn tokens_have_these_characters_for_ever() {
        let clock = ClientContext::Clock(Hlc(0x0102_0304_0506_0708));
        assert_eq!(encode(&clock, &seal()), "IQgHBgUEAwIBZlD4SuzyVVQ");
        assert_eq!(
            encode(&golden(), &seal()),
            "IAIBAAAACAcGBQQDAgGsAgICAAAACAcGBQQDAgGsAgABAQVwr9V36Die6A"
        );
        assert_eq!(encode(&ClientContext::Dots(Context::new()), &seal()), "IAAAbq3yFcT0rb8");
        for context in [clock, golden()] {
            let token = encode(&context, &seal());
            assert_eq!(peek(&token), Ok(context.clone()));
            assert_eq!(decoded(token), Ok(context));
        }
    }

    #[test]
    fn a_token_is_refused_by_cause() {
        let token = encode(&golden(), &seal());
        let too_long = "a".repeat(CONTEXT_TOKEN_CHARS_MAX + 1);
        assert_eq!(decoded(too_long), Err(TokenError::TooLong));
        assert_eq!(decoded(format!("{token}=")), Err(TokenError::NotBase64));
        assert_eq!(decoded("not a token!"), Err(TokenError::NotBase64));
        assert_eq!(decoded(""), Err(TokenError::Malformed));
        let before_the_upgrade = "AQACAQAAAAgHBgUEAwIBrAICAgAAAAgHBgUEAwIBrAIAAQEFUipOdg";
        assert_eq!(decoded(before_the_upgrade), Err(TokenError::Outdated));
        assert_eq!(decoded(sealed(&[0x31, 0, 0])), Err(TokenError::BadVersion(3)));
        assert_eq!(decoded(sealed(&[0x29])), Err(TokenError::Malformed));
        assert_eq!(
            decoded(sealed(&[0x21, 0, 0, 0, 0, 0, 0, 0, 0, 0])),
            Err(TokenError::Malformed)
        );
        assert_eq!(
            decoded(sealed(&[0x20, 0xff, 0xff, 0xff, 0xff, 0x0f])),
            Err(TokenError::Malformed)
        );
    }

    #[test]
    fn a_token_of_the_first_release_is_taken_by_a_cluster_without_a_secret() {
        let token = "AQACAQAAAAgHBgUEAwIBrAICAgAAAAgHBgUEAwIBrAIAAQEFUipOdg";
        let public = Seals::public().of_key("carts", b"k");
        assert_eq!(decode(token, &public, NOW), Ok(golden()));
        let damaged = token.replacen("rAIC", "rAID", 1);
        assert_eq!(decode(damaged, &public, NOW), Err(TokenError::Malformed));
    }

    #[test]
    fn a_context_of_another_key_or_cluster_is_refused() {
        let token = encode(&golden(), &seal());
        let secret = Seals::new("a long and secret text", "");
        for other in [secret.of_key("carts", b"l"), Seals::public().of_key("carts", b"k")] {
            assert_eq!(decode(&token, &other, NOW), Err(TokenError::BadSeal));
        }
    }

    #[test]
    fn without_a_secret_a_clock_counts_up_to_a_minute_ahead() {
        let far = ClientContext::Clock(Hlc(u64::MAX));
        assert_eq!(decoded(encode(&far, &seal())), Ok(far.clone()), "a node gave it out");
        let anybodys = Seals::public().of_key("carts", b"k");
        let near = ClientContext::Clock(Hlc::at(Wall(NOW.0 + CLOCK_AHEAD_MS_MAX)));
        assert_eq!(decode(encode(&far, &anybodys), &anybodys, NOW), Ok(near));
    }

    #[test]
    fn a_context_at_its_bound_fits_into_a_token() {
        let entries = crate::base::limits::CONTEXT_ENTRIES_MAX as u32 + 10;
        let actor = |node| ActorId {
            node: NodeId(node),
            actor_epoch: ActorEpoch(u64::MAX),
            key_epoch: u64::from(u32::MAX),
        };
        let context = Context::from_parts(
            [],
            (0..entries).map(|i| Dot {
                actor: actor(i),
                counter: 1 << 40,
            }),
        );
        let token = encode(&ClientContext::Dots(context), &seal());
        assert!(token.len() <= CONTEXT_TOKEN_CHARS_MAX, "{} characters", token.len());
    }

    proptest! {
        #[test]
        fn a_token_gives_its_context_back(context in client_context()) {
            let mut raw = Raw::new();
            push_raw(&context, &mut raw);
            prop_assert_eq!(from_raw(&raw), Ok(context.clone()));
            prop_assert_eq!(decoded(encode(&context, &seal())), Ok(context));
        }

        #[test]
        fn one_changed_character_never_gives_another_context(
            context in client_context(),
            at: prop::sample::Index,
            to in "[A-Za-z0-9_-]",
        ) {
            let token = encode(&context, &seal());
            let at = at.index(token.len());
            let mut changed = token.clone();
            changed.replace_range(at..=at, &to);
            prop_assume!(changed != token);
            prop_assert!(decoded(&changed).is_err());
        }

        #[test]
        fn no_characters_panic(token in prop_oneof!["[A-Za-z0-9_-]{0,80}", "\\PC{0,40}"]) {
            let _ = (decoded(&token), peek(&token));
        }

        #[test]
        fn no_sealed_bytes_panic_and_each_context_has_one_token(
            raw in prop::collection::vec(prop_oneof![0_u8..4, any::<u8>()], 0..80),
            kind in 0_u8..3,
        ) {
            let mut bytes = vec![VERSION << 4 | kind];
            bytes.extend_from_slice(&raw);
            let token = sealed(&bytes);
            if let Ok(context) = decoded(&token) {
                prop_assert_eq!(encode(&context, &seal()), token);
            }
        }
    }
}
