//! The way to S3: a private CA, proxies, and the variables of AWS.

use std::process::{Command, Output};

use super::mock::{CREDENTIALS, Fault, S3};
use super::*;
use crate::harness::{TORC, write_secret};

/// Runs `torc backup list` with these lines of `[backup]` and these variables alone. The files `s3` and `ca.pem` are
/// there. A metadata service that it might ask is the mock.
fn list(s3: &S3, settings: &str, variables: &[(&str, &str)]) -> Output {
    let dir = Target::new();
    let dir = dir.0.path();
    write_secret(&dir.join("s3"), CREDENTIALS);
    std::fs::write(dir.join("ca.pem"), &s3.ca).expect("written");
    let config = format!("[backup]\nto = \"s3://backups/torc\"\npatience_seconds = 5\n{settings}");
    std::fs::write(dir.join("torc.toml"), config).expect("written");
    s3.state().requests.clear();
    let mut list = Command::new(TORC);
    list.args(["backup", "list", "--config", "torc.toml"]).current_dir(dir);
    list.env_clear().env("AWS_METADATA_ENDPOINT", s3.url());
    list.envs(variables.iter().copied()).output().expect("torc starts")
}

/// The heads of all requests since `list` began.
fn heads(s3: &S3) -> String {
    s3.state().requests.iter().map(|request| &*request.head).collect()
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_private_ca_is_trusted_once_a_setting_names_it() {
    let s3 = S3::start();
    let settings = format!("credentials_file = 's3'\nendpoint = 'https://127.0.0.1:{}'\n", s3.port);
    assert_has(&err(&list(&s3, &settings, &[])), "into `backup.ca_file`");
    let wrong = err(&list(&s3, &format!("{settings}ca_file = 's3'"), &[]));
    assert!(
        wrong.contains("`backup.ca_file` s3") && !wrong.contains("dummy-secret"),
        "{wrong}"
    );
    done(&list(&s3, &format!("{settings}ca_file = 'ca.pem'"), &[]));
    let other_name = format!("{settings}ca_file = 'ca.pem'").replace("127.0.0.1", "localhost");
    assert_has(&err(&list(&s3, &other_name, &[])), "use one of its names");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn requests_take_the_proxy_of_the_variables_unless_their_host_is_excepted() {
    let s3 = S3::start();
    let settings = |endpoint: &str| format!("credentials_file = 's3'\nca_file = 'ca.pem'\nendpoint = '{endpoint}'");
    let proxy = format!("http://ana:dummy%40word@127.0.0.1:{}", s3.port);
    let authorization = "proxy-authorization: Basic YW5hOmR1bW15QHdvcmQ=";
    for (name, endpoint, first_line) in [
        ("HTTPS_PROXY", "https://s3.invalid", "CONNECT s3.invalid:443 "),
        ("https_proxy", "https://s3.invalid:9000", "CONNECT s3.invalid:9000 "),
        ("http_proxy", "http://s3.invalid", "GET http://s3.invalid/backups?"),
    ] {
        done(&list(&s3, &settings(endpoint), &[(name, &proxy)]));
        let heads = heads(&s3);
        assert!(heads.starts_with(first_line), "{heads}");
        assert_eq!(heads.matches(authorization).count(), 1, "{heads}");
    }
    let direct = settings(&format!("https://127.0.0.1:{}", s3.port));
    done(&list(
        &s3,
        &direct,
        &[("HTTPS_PROXY", &proxy), ("no_proxy", "a, 127.0.0.0/8")],
    ));
    assert!(heads(&s3).starts_with("GET /backups?"));

    s3.set_rule(|_| Some(Fault::Refuse(407, "")));
    let refusal = err(&list(&s3, &direct, &[("HTTPS_PROXY", &proxy)]));
    assert!(
        refusal.contains("at the proxy") && refusal.contains("407") && !refusal.contains("word"),
        "{refusal}"
    );
}

/// `AWS_ENDPOINT_URL_S3` took the backups to another server than the one that was set.
#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_setting_beats_the_variables_of_aws() {
    let s3 = S3::start();
    let other = S3::start();
    let url = other.url();
    let variables = [
        ("AWS_ACCESS_KEY_ID", "dummy"),
        ("AWS_SECRET_ACCESS_KEY", "dummy"),
        ("AWS_ENDPOINT_URL", &url),
        ("AWS_ENDPOINT_URL_S3", &url),
        ("AWS_REGION", "other"),
        ("AWS_BUCKET", "other"),
        ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true"),
    ];
    let settings = format!("credentials = 'role'\nregion = 'set'\nendpoint = '{}'", s3.url());
    done(&list(&s3, &settings, &variables));
    assert!(heads(&s3).starts_with("GET /backups?") && heads(&s3).contains("/set/s3/"));
    assert_eq!(heads(&other), "");
    done(&list(&s3, "credentials = 'role'", &variables[..4]));
    assert!(heads(&other).starts_with("GET /backups?"));
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn the_metadata_service_is_asked_without_a_proxy_and_never_if_it_is_disabled() {
    let s3 = S3::start();
    let metadata = S3::start();
    let settings = "credentials = 'role'\nendpoint = 'http://s3.invalid'";
    let url = metadata.url();
    let variables = [
        ("HTTP_PROXY", &*s3.url()),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &url),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    assert_has(&err(&list(&s3, settings, &variables)), "AWS_EC2_METADATA_DISABLED");
    assert_eq!(heads(&s3) + &heads(&metadata), "");
    done(&list(&s3, settings, &variables[..2]));
    assert!(heads(&metadata).starts_with("PUT /latest/api/token"));
    assert!(heads(&s3).contains("Credential=dummy-of-the-role/") && !heads(&s3).contains("/latest/"));
}
