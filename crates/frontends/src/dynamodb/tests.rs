//! Tests of headers, signatures, grants and outcomes.

use http::HeaderMap;
use torc_core::access::Rights;
use torc_core::base::time::Wall;
use torc_core::model::bucket::Catalog;
use torc_core::model::command::Options;
use torc_core::model::outcome::{Cause, Certainty, Failure};
use torc_dynamodb::{Access, ErrorKind, Need, Response};
use torc_txn::{JobWriter, LanguageId};

use super::signature::{Claim, Signature};
use super::{Try, command, error_name, failed, permit, response_headers};

/// 2026-01-01, at midnight.
const NOW: Wall = Wall(1_767_225_600_000);
const SIGNED: &str = "AWS4-HMAC-SHA256 Credential=ID/20260101/eu-west-1/dynamodb/aws4_request, \
    SignedHeaders=host;x-amz-date;x-amz-target, Signature=00";

fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
    let mut all = HeaderMap::new();
    for (name, value) in pairs {
        all.append(*name, value.as_bytes().try_into().expect("a header's value"));
    }
    all
}

#[test]
fn each_sdk_counts_its_attempts_in_its_own_way() {
    let number = |name, value| {
        let headers = headers(&[("amz-sdk-invocation-id", "a"), (name, value)]);
        Try::of(&headers).map(|found| found.number)
    };
    for second in [
        "attempt=2; max=3",
        "ttl=20260101T000000Z; attempt=2; max=10",
        "ttl=20260101T000000Z;attempt=2;max=4",
        "attempt=2",
        "attempts=1; attempt; \tattempt = 2 ; attempt=3",
    ] {
        assert_eq!(number("amz-sdk-request", second), Some(2), "{second}");
    }
    assert_eq!(number("amz-sdk-retry", "0/0/500"), Some(1));
    assert_eq!(number("amz-sdk-retry", "1/22/"), Some(2));
    assert_eq!(number("amz-sdk-retry", "4294967295/0/"), None);
    for none in ["", "attempt=0", "attempt=x", "max=3"] {
        assert_eq!(number("amz-sdk-request", none), None, "{none}");
    }
    assert_eq!(Try::of(&headers(&[("amz-sdk-request", "attempt=1")])), None);
}

#[test]
fn the_sdk_for_php_has_other_names_and_that_for_ruby_needs_no_number() {
    let number = |pairs: &[(&'static str, &str)]| Try::of(&headers(pairs)).map(|found| found.distinct_number(|| 1));
    let php = ("aws-sdk-invocation-id", "a");
    assert_eq!(number(&[php, ("aws-sdk-retry", "0/0")]), Some(1));
    assert_eq!(number(&[php, ("aws-sdk-retry", "1/25")]), Some(2));
    assert_eq!(number(&[php, ("amz-sdk-request", "attempt=3; max=4")]), Some(3));
    assert_eq!(number(&[php]), None);
    let id = ("amz-sdk-invocation-id", "a");
    let ruby = ("user-agent", "aws-sdk-ruby3/3.168.1");
    assert_eq!(number(&[id, ruby]), Some(0x8000_0001));
    assert_eq!(number(&[id, ruby, ("amz-sdk-request", "attempt=0")]), Some(0x8000_0001));
    assert_eq!(number(&[ruby]), None);
    assert_eq!(number(&[id, ("user-agent", "curl/8.0")]), None);
}

#[test]
fn a_response_has_the_ieee_checksum_of_its_body() {
    let found = response_headers(b"123456789", || 1);
    let value = |name: &str| &found.iter().find(|header| header.0 == name).expect("there").1;
    assert_eq!(value("x-amz-crc32"), "3421780262");
    assert_eq!(value("x-amzn-requestid").len(), 52);
}

#[test]
fn a_claim_has_a_region_that_fits_into_an_arn() {
    let region = |header: &str| Claim::of(&headers(&[("authorization", header)])).region.to_owned();
    assert_eq!(region(SIGNED), "eu-west-1");
    assert_eq!(region(&SIGNED.replace("eu-west-1", "a:b")), "us-east-1");
    assert_eq!(region("Bearer key"), "us-east-1");
}

#[test]
fn a_claim_is_read_from_the_first_credential_however_the_header_is_formed() {
    for (header, access_key, region) in [
        ("", "", "us-east-1"),
        ("Credential=ID", "ID", "us-east-1"),
        ("Credential=ID/day", "ID", "us-east-1"),
        ("Credential=ID/day/", "ID", "us-east-1"),
        ("Credential=//here", "", "here"),
        ("a,, Credential=ID/day/here,Credential=B/day/there", "ID", "here"),
        ("Credential=ID /day/here", "ID", "us-east-1"),
        (
            "xCredential=A Credentials=B Credential Credential=ID/day/here/ ",
            "ID",
            "here",
        ),
        ("Credential=ID/day/here é", "", "us-east-1"),
    ] {
        let all = headers(&[("authorization", header), ("authorization", SIGNED)]);
        assert_eq!(Claim::of(&all), Claim { access_key, region }, "{header}");
    }
}

#[test]
fn a_signature_is_refused_for_its_form_before_any_secret_is_needed() {
    use ErrorKind::{IncompleteSignature, InvalidSignature, MissingAuthenticationToken};
    let read = |header: &str, date: &str| {
        let all = headers(&[("authorization", header), ("x-amz-date", date), ("x-amz-target", "x")]);
        Signature::read(&all, NOW).err()
    };
    assert_eq!(read(SIGNED, "20260101T001500Z"), None);
    assert_eq!(read(&SIGNED.replace(", ", ","), "20260101T000000Z"), None);
    for (from, to, kind) in [
        ("AWS4-HMAC-SHA256", "Bearer", MissingAuthenticationToken),
        ("SHA256", "SHA1", IncompleteSignature),
        ("Signature=", "Other=", IncompleteSignature),
        ("ID/", "", IncompleteSignature),
        ("host;", "", IncompleteSignature),
        (";x-amz-target", "", IncompleteSignature),
        ("20260101", "20260102", InvalidSignature),
        ("dynamodb", "s3", InvalidSignature),
        ("aws4_request", "x", InvalidSignature),
    ] {
        let error = read(&SIGNED.replace(from, to), "20260101T000000Z");
        assert_eq!(error.map(|error| error.kind), Some(kind), "{from}");
    }
    let message = |date| read(SIGNED, date).expect("refused").message;
    assert_eq!(
        message("20251231T234459Z"),
        "Signature expired: 20251231T234459Z is now earlier than 20251231T234500Z (20260101T000000Z - 15 min.)"
    );
    assert!(message("20260101T001501Z").starts_with("Signature not yet current"));
    assert!(message("20260230T000000Z").contains("ISO-8601"));
}

#[test]
fn the_canonical_request_sorts_the_query_and_joins_and_trims_headers() {
    let all = headers(&[
        ("authorization", SIGNED),
        ("host", "a   b"),
        ("host", "c"),
        ("x-amz-date", "20260101T000000Z"),
        ("x-amz-target", "x"),
    ]);
    let request = Signature::read(&all, NOW)
        .expect("it is valid")
        .canonical_requests("b&a=1", &all, "HASH")
        .next()
        .expect("the standard form");
    let expected = "POST\n/\na=1&b=\nhost:a b,c\nx-amz-date:20260101T000000Z\nx-amz-target:x\n\n\
        host;x-amz-date;x-amz-target\nHASH";
    assert_eq!(String::from_utf8_lossy(&request), expected);
}

#[test]
fn a_host_may_be_signed_without_its_port() {
    let signed_hosts = |hosts: &[&str]| {
        let mut pairs = vec![("authorization", SIGNED), ("x-amz-date", "20260101T000000Z")];
        pairs.extend(hosts.iter().map(|host| ("host", *host)));
        let all = headers(&pairs);
        let signature = Signature::read(&all, NOW).expect("it is valid");
        let host_line = |request: Vec<u8>| Some(String::from_utf8(request).ok()?.lines().nth(3)?.to_owned());
        Vec::from_iter(signature.canonical_requests("", &all, "HASH").filter_map(host_line))
    };
    assert_eq!(signed_hosts(&["db:7004"]), ["host:db:7004", "host:db"]);
    assert_eq!(signed_hosts(&["[::1]:80"]), ["host:[::1]:80", "host:[::1]", "host:::1"]);
    for host in ["db", "[::1]", "db:", "db:x", "db:+1", "db:65536"] {
        assert_eq!(signed_hosts(&[host]), [format!("host:{host}")]);
    }
    assert_eq!(signed_hosts(&["a:1", "b:2"]), ["host:a:1,b:2"]);
}

#[test]
fn each_table_of_a_request_needs_its_own_grant() {
    let may = |grant: &str, needs: &[(Access, &str)]| {
        let needs = Vec::from_iter(needs.iter().map(|&(access, table)| Need {
            access,
            table: table.into(),
        }));
        permit(&Rights::Granted([grant.parse().expect("a grant")].into()), &needs).is_ok()
    };
    assert!(may("write:ddb.A", &[(Access::Read, "A"), (Access::Write, "A")]));
    assert!(!may("write:ddb.A", &[(Access::Write, "A"), (Access::Read, "a")]));
    assert!(!may("write:ddb.A", &[(Access::Manage, "A")]));
    assert!(may("monitor", &[(Access::Describe, "A")]));
    assert!(!may("monitor", &[(Access::Read, "A")]));
    assert!(permit(&Rights::Unauthenticated, &[]).is_err());
}

#[test]
fn only_an_unknown_outcome_is_a_500() {
    let answer = |cause, certainty| {
        let response = Response::from(failed(&Failure { cause, certainty }, false));
        format!("{} {}", response.status, error_name(&response).expect("an error"))
    };
    let busy = Cause::Busy { retry_after_ms: 1 };
    assert_eq!(answer(busy, Certainty::NotApplied), "400 ThrottlingException");
    assert_eq!(answer(Cause::DiskFull, Certainty::NotApplied), "503 ServiceUnavailable");
    assert_eq!(answer(Cause::NoMemory, Certainty::Unknown), "500 InternalServerError");
    let retried = failed(&Failure::refused(Cause::DiskFull), true);
    assert!(retried.message.starts_with("This attempt was not applied"));
}

#[test]
fn a_cluster_without_the_tables_bucket_says_what_tables_wait_for() {
    let job = JobWriter::new(LanguageId(1)).finish();
    let error = command(&Catalog::default(), job, Options::default()).expect_err("it has no tables' bucket");
    assert!(
        error.kind.status() == 503 && error.message.contains("all members"),
        "{error:?}"
    );
}
