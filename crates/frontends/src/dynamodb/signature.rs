//! AWS Signature Version 4: reads the `Authorization` header, and builds the texts that are hashed and signed. The
//! server does the hashing. No error repeats the header, since somebody may have put a key there.

use http::HeaderMap;
use http::header::{AUTHORIZATION, HOST};
use time::{Date, Month, OffsetDateTime, PrimitiveDateTime, Time};
use torc_core::base::time::Wall;
use torc_dynamodb::{Error, ErrorKind, Result};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const SERVICE: &str = "dynamodb";
const TERMINATOR: &str = "aws4_request";
const SKEW_MINUTES_MAX: i64 = 15;
/// The most signed headers; a request can't have more headers than this.
const SIGNED_HEADERS_MAX: usize = 64;
/// The longest region name. It is bounded because it goes into the ARNs of tables.
const REGION_BYTES_MAX: usize = 64;
const DEFAULT_REGION: &str = "us-east-1";

/// Who a request says that it is from. Nothing of it is verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Claim<'a> {
    pub access_key: &'a str,
    pub region: &'a str,
}

/// A signature that is well-formed.
pub struct Signature<'a> {
    pub access_key: &'a str,
    /// The day, the region, the service and the terminator. The signing key is derived from them in this order.
    pub scope: [&'a str; 4],
    /// The signature itself; `None` unless it has 64 hex digits.
    pub mac: Option<[u8; 32]>,
    date: &'a str,
    /// Sorted, each once.
    signed_headers: Vec<&'a str>,
}

impl<'a> Claim<'a> {
    /// Reads as much of the claim as the headers allow.
    #[must_use]
    pub fn of(headers: &'a HeaderMap) -> Self {
        let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        let credential = header.and_then(|header| parameter(header, "Credential"));
        let (access_key, scope) = cut_at_slash(credential.unwrap_or_default());
        let (_day, scope) = cut_at_slash(scope);
        let (region, _) = cut_at_slash(scope);
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        let is_region = |text: &&str| (1..=REGION_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_plain);
        Self {
            access_key,
            region: Some(region).filter(is_region).unwrap_or(DEFAULT_REGION),
        }
    }
}

/// The text before the first slash, and that after it, which is empty if there is none.
fn cut_at_slash(text: &str) -> (&str, &str) {
    memchr::memchr(b'/', text.as_bytes()).map_or((text, ""), |at| (&text[..at], &text[at + 1..]))
}

/// The value of the first `name=value` among the header's words, which commas and spaces separate.
fn parameter<'a>(header: &'a str, name: &str) -> Option<&'a str> {
    let mut rest = header;
    loop {
        let end = memchr::memchr2(b',', b' ', rest.as_bytes()).unwrap_or(rest.len());
        if let Some(value) = rest[..end].strip_prefix(name).and_then(|after| after.strip_prefix('=')) {
            return Some(value);
        }
        rest = rest.get(end + 1..)?;
    }
}

impl<'a> Signature<'a> {
    /// Makes all checks that need neither the secret nor the body.
    ///
    /// # Errors
    /// The errors that AWS returns, checked in the same order.
    pub fn read(headers: &'a HeaderMap, now: Wall) -> Result<Self> {
        let mut values = headers.get_all(AUTHORIZATION).iter();
        let header = values.next().and_then(|value| value.to_str().ok());
        let Some(header) = header.filter(|header| header.starts_with("AWS4-") && values.next().is_none()) else {
            let text = "Request is missing Authentication Token";
            return Err(Error::new(ErrorKind::MissingAuthenticationToken, text));
        };
        if header.split(' ').next() != Some(ALGORITHM) {
            return Err(incomplete(format!("Unsupported AWS 'algorithm'; use {ALGORITHM}")));
        }
        let [credential, mac, signed_headers, date] = required(header, headers)?;
        let seconds = parse_date(date).ok_or_else(|| incomplete("Date must be in ISO-8601 'basic format'."))?;
        let parts = Vec::from_iter(credential.splitn(6, '/'));
        let [access_key, day, region, service, terminator] = parts[..] else {
            let text = "Credential must have exactly 5 slash-delimited elements, e.g. keyid/date/region/service/term";
            return Err(incomplete(text));
        };
        check_skew(seconds, (now.0 / 1_000) as i64)?;
        if Some(day) != date.get(..8) {
            return Err(invalid(
                "Date in Credential scope does not match YYYYMMDD from ISO-8601 version of date from HTTP.",
            ));
        } else if service != SERVICE {
            return Err(invalid("Credential should be scoped to correct service: 'dynamodb'."));
        } else if terminator != TERMINATOR {
            return Err(invalid(
                "Credential should be scoped with a valid terminator: 'aws4_request'.",
            ));
        }
        Ok(Self {
            access_key,
            scope: [day, region, service, terminator],
            mac: parse_mac(mac),
            date,
            signed_headers: parse_signed_headers(signed_headers, headers)?,
        })
    }

    /// The forms of the request that a client may have signed, the standard one first. Some clients sign
    /// the host without the port that their `Host` has, which does not show at AWS's port 443.
    ///
    /// These forms let nobody do more with a captured request: a node serves any `Host`, so the request could as well
    /// be sent again with the one that was signed.
    pub fn canonical_requests(
        &self,
        query: &str,
        headers: &HeaderMap,
        body_hash: &str,
    ) -> impl Iterator<Item = Vec<u8>> {
        let others = std::iter::once_with(move || hosts_without_port(headers)).flatten();
        let hosts = [None].into_iter().chain(others.map(Some));
        hosts.map(move |host| self.request_with_host(query, headers, body_hash, host))
    }

    /// The canonical request, with `host` in place of the header `Host` if it is given.
    fn request_with_host(&self, query: &str, headers: &HeaderMap, body_hash: &str, host: Option<&str>) -> Vec<u8> {
        let pairs = query.split('&').filter(|pair| !pair.is_empty());
        let mut pairs = Vec::from_iter(pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))));
        pairs.sort_unstable();
        let query = Vec::from_iter(pairs.iter().map(|(name, value)| format!("{name}={value}"))).join("&");
        let mut out = format!("POST\n/\n{query}\n").into_bytes();
        for name in &self.signed_headers {
            out.extend_from_slice(name.as_bytes());
            out.push(b':');
            for (at, value) in headers.get_all(*name).iter().enumerate() {
                out.extend((at > 0).then_some(b','));
                let host = if *name == "host" { host } else { None };
                let value = host.map_or(value.as_bytes(), str::as_bytes);
                let words = value.split(u8::is_ascii_whitespace);
                for (at, word) in words.filter(|word| !word.is_empty()).enumerate() {
                    out.extend((at > 0).then_some(b' '));
                    out.extend_from_slice(word);
                }
            }
            out.push(b'\n');
        }
        out.extend_from_slice(format!("\n{}\n{body_hash}", self.signed_headers.join(";")).as_bytes());
        out
    }

    /// What the client has signed, given the SHA-256 of the canonical request in hex.
    #[must_use]
    pub fn string_to_sign(&self, request_hash: &str) -> String {
        format!("{ALGORITHM}\n{}\n{}\n{request_hash}", self.date, self.scope.join("/"))
    }
}

/// The `Host` without its port, and an IPv6 address also without its brackets. Empty if there is no port.
fn hosts_without_port(headers: &HeaderMap) -> Vec<&str> {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let is_port = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<u16>().is_ok();
    match host.and_then(|host| host.rsplit_once(':')) {
        Some((name, port)) if is_port(port) && headers.get_all(HOST).iter().count() == 1 => {
            let address = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
            [name].into_iter().chain(address).collect()
        }
        _ => Vec::new(),
    }
}

/// The error for an access key id that is unknown, revoked, or of a key without `--sigv4`.
#[must_use]
pub fn unknown_key() -> Error {
    let text = "The security token included in the request is invalid.";
    Error::new(ErrorKind::UnrecognizedClient, text)
}

#[must_use]
pub fn mismatch() -> Error {
    invalid(
        "The request signature we calculated does not match the signature you provided. Check your AWS Secret Access \
         Key and signing method. Consult the service documentation for details.",
    )
}

fn incomplete(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::IncompleteSignature, text)
}

fn invalid(text: impl Into<String>) -> Error {
    Error::new(ErrorKind::InvalidSignature, text)
}

/// The credential, the signature, the signed headers and the date.
fn required<'a>(header: &'a str, headers: &'a HeaderMap) -> Result<[&'a str; 4]> {
    let mut missing = Vec::new();
    let [credential, mac, signed_headers] = ["Credential", "Signature", "SignedHeaders"].map(|name| {
        parameter(header, name).unwrap_or_else(|| {
            missing.push(format!("Authorization header requires '{name}' parameter."));
            ""
        })
    });
    let date = headers.get("x-amz-date").or_else(|| headers.get("date"));
    if date.is_none() {
        missing.push("Authorization header requires existence of either a 'X-Amz-Date' or a 'Date' header.".into());
    }
    let date = date.and_then(|date| date.to_str().ok()).unwrap_or_default();
    match missing.is_empty() {
        true => Ok([credential, mac, signed_headers, date]),
        false => Err(incomplete(missing.join(" "))),
    }
}

fn parse_signed_headers<'a>(text: &'a str, headers: &HeaderMap) -> Result<Vec<&'a str>> {
    let mut names = Vec::from_iter(text.splitn(SIGNED_HEADERS_MAX, ';'));
    names.sort_unstable();
    names.dedup();
    if !names.contains(&"host") {
        return Err(incomplete("'Host' must be a 'SignedHeader' in the AWS Authorization."));
    } else if headers.contains_key("x-amz-target") && !names.contains(&"x-amz-target") {
        // This header names the operation. If it were unsigned, whoever has seen a GetItem could replay it as a
        // DeleteItem.
        return Err(incomplete(
            "'X-Amz-Target' must be a 'SignedHeader' in the AWS Authorization.",
        ));
    }
    Ok(names)
}

fn parse_mac(text: &str) -> Option<[u8; 32]> {
    let digit = |digit: u8| char::from(digit).to_digit(16);
    let digits = <&[u8; 64]>::try_from(text.as_bytes()).ok()?;
    let mut mac = [0; 32];
    for (byte, [high, low]) in mac.iter_mut().zip(digits.as_chunks().0) {
        *byte = (digit(*high)? << 4 | digit(*low)?) as u8;
    }
    Some(mac)
}

/// `20260131T235959Z`, as seconds since 1970.
fn parse_date(text: &str) -> Option<i64> {
    let (day, time) = text.strip_suffix('Z')?.split_once('T')?;
    let number = |text: &str, digits| {
        let is_valid = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
        if is_valid { text.parse::<u32>().ok() } else { None }
    };
    let day = number(day, 8)?;
    let time = number(time, 6)?;
    let month = Month::try_from((day / 100 % 100) as u8).ok()?;
    let day = Date::from_calendar_date((day / 10_000) as i32, month, (day % 100) as u8).ok()?;
    let time = Time::from_hms((time / 10_000) as u8, (time / 100 % 100) as u8, (time % 100) as u8).ok()?;
    Some(PrimitiveDateTime::new(day, time).assume_utc().unix_timestamp())
}

fn show_date(seconds: i64) -> String {
    let moment = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let (year, month, day) = moment.to_calendar_date();
    let (hour, minute, second) = moment.to_hms();
    format!(
        "{year:04}{:02}{day:02}T{hour:02}{minute:02}{second:02}Z",
        u8::from(month)
    )
}

/// Refuses a signature whose date is too far from now. SDKs recognise these error texts, and correct their clocks.
fn check_skew(signed: i64, now: i64) -> Result<()> {
    let earliest = now - 60 * SKEW_MINUTES_MAX;
    let latest = now + 60 * SKEW_MINUTES_MAX;
    let (what, relation, bound, sign) = match signed {
        _ if signed < earliest => ("expired", "now earlier", earliest, '-'),
        _ if signed > latest => ("not yet current", "still later", latest, '+'),
        _ => return Ok(()),
    };
    let [signed, bound, now] = [signed, bound, now].map(show_date);
    Err(invalid(format!(
        "Signature {what}: {signed} is {relation} than {bound} ({now} {sign} {SKEW_MINUTES_MAX} min.)"
    )))
}
