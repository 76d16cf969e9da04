//! S3 as the target: a SeaweedFS of the test's own, and ports of its own that refuse or say nothing.

use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};

use super::mock::CREDENTIALS;
use super::*;
use crate::harness::write_secret;

struct Seaweed(Child);

impl Seaweed {
    /// Its S3 port is `port`, and it takes the next seven too.
    fn start(dir: &Path, port: u16) -> Self {
        let key = json!({ "accessKey": "dummy", "secretKey": "dummy-secret" });
        let user = json!({ "name": "torc", "actions": ["Admin"], "credentials": [key] });
        std::fs::write(dir.join("s3.json"), json!({ "identities": [user] }).to_string()).expect("written");
        let mut weed =
            Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/tools/seaweedfs-4.18/bin/weed"));
        weed.current_dir(dir).args([
            "server",
            "-dir=.",
            "-ip=127.0.0.1",
            "-ip.bind=127.0.0.1",
            "-master.telemetry=false",
        ]);
        weed.args([
            "-s3",
            "-s3.config=s3.json",
            "-s3.port.iceberg=0",
            "-master.volumeSizeLimitMB=64",
            "-volume.max=20",
        ]);
        weed.args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"]);
        for (part, port) in ["s3", "master", "volume", "filer"].iter().zip((port..).step_by(2)) {
            weed.args([
                format!("-{part}.port={port}"),
                format!("-{part}.port.grpc={}", port + 1),
            ]);
        }
        Self(
            weed.stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()
                .expect("SeaweedFS starts"),
        )
    }
}

impl Drop for Seaweed {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// With the file of its credentials.
fn aimed_at_spare_port(nodes: u16, more: &str) -> (Cluster, PathBuf) {
    let top = format!("partitions = 16\nbackup.to = \"s3://backups/of/torc/\"\n{more}");
    let mut cluster = Cluster::configure(&Settings {
        nodes,
        top: &top,
        ..Settings::default()
    });
    let file = cluster.dir.path().join("credentials");
    write_secret(&file, CREDENTIALS);
    for node in &cluster.nodes {
        node.set(
            "backup.endpoint",
            &format!("\"http://127.0.0.1:{}\"", cluster.spare_ports()),
        );
        node.set("backup.credentials_file", &format!("{file:?}"));
    }
    cluster.start_all();
    cluster.await_voters();
    (cluster, file)
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn a_server_that_is_down_or_silent_is_named_and_without_credentials_none_is_asked() {
    let (mut cluster, file) = aimed_at_spare_port(1, "backup.patience_seconds = 1");
    assert_has(&refused(&cluster, "backup now"), "Connection refused");
    let silent = TcpListener::bind(("127.0.0.1", cluster.spare_ports())).expect("our port");
    silent.set_nonblocking(true).expect("a socket");
    for (text, cause) in [
        ("# none\n", "it is empty"),
        ("aws_access_key_id = dummy", "lacks `aws_secret_access_key`"),
    ] {
        write_secret(&file, text);
        assert_has(&refused(&cluster, "backup now"), cause);
    }
    assert_eq!(
        silent.accept().map(drop).map_err(|error| error.kind()),
        Err(ErrorKind::WouldBlock)
    );
    write_secret(&file, CREDENTIALS);
    let failure = refused(&cluster, "backup now");
    assert!(
        failure.contains("at s3://backups/of/torc") && failure.contains("no answer"),
        "{failure}"
    );

    cluster[0].stop();
    cluster[0].set("backup.credentials_file", "");
    cluster[0].start();
    assert!(!cluster[0].await_end().success());
    assert_has(&cluster[0].log(), "needs one source of credentials");
}

#[test]
#[ignore = "takes seconds: cargo xtask ci tests"]
fn an_error_does_not_repeat_the_session_token_that_s3_sends_back() {
    let (cluster, file) = aimed_at_spare_port(1, "");
    write_secret(&file, &format!("{CREDENTIALS}aws_session_token = dummy-token\n"));
    let s3 = TcpListener::bind(("127.0.0.1", cluster.spare_ports())).expect("our port");
    let answer = std::thread::spawn(move || {
        let (mut stream, _) = s3.accept().expect("a connection");
        let head = BufReader::new(&stream).lines().map_while(Result::ok);
        let head = Vec::from_iter(head.take_while(|line| !line.is_empty()));
        let token = head.iter().find_map(|line| line.strip_prefix("x-amz-security-token: "));
        let body = format!(
            "<Error><Code>ExpiredToken</Code><Message>It is too old.</Message><Token-0>{}</Token-0></Error>",
            token.expect("a token")
        );
        let length = body.len();
        write!(
            stream,
            "HTTP/1.1 400 Bad Request\r\ncontent-length: {length}\r\n\r\n{body}"
        )
        .expect("sent");
    });
    let failure = refused(&cluster, "backup now");
    answer.join().expect("it has answered");
    assert_has(&failure, "<Code>ExpiredToken</Code><Message>It is too old.");
    assert!(!failure.contains("dummy-token"), "{failure}");
}

#[test]
#[ignore = "needs SeaweedFS: cargo xtask ci s3"]
fn a_backup_to_seaweedfs_waits_out_its_restart_and_is_restored() {
    let (cluster, file) = aimed_at_spare_port(3, "");
    let dir = Target::new();
    let port = cluster.spare_ports();
    let weed = Seaweed::start(dir.0.path(), port);
    let mut create = Command::new("curl");
    create.args([
        "--fail",
        "--silent",
        "--noproxy",
        "*",
        "--aws-sigv4",
        "aws:amz:us-east-1:s3",
        "--user",
        "dummy:dummy-secret",
    ]);
    create.args(["-X", "PUT", &format!("http://127.0.0.1:{port}/backups")]);
    eventually("the bucket is made", SOON, || {
        create.output().expect("curl starts").status.success()
    });
    fill(&cluster[0], 0..5_000, 0);
    back_up(&cluster);
    write_secret(&file, &CREDENTIALS.replace("dummy-secret", "wrong"));
    assert_has(&refused(&cluster, "backup now"), "SignatureDoesNotMatch");
    write_secret(&file, CREDENTIALS);

    fill(&cluster[0], 0..100, 1);
    run(&cluster, "backup now --rate 100KiB --no-wait");
    await_copying(&cluster[0]);
    drop(weed);
    let _weed = Seaweed::start(dir.0.path(), port);
    run(&cluster, "backup status --wait");
    assert!(listed(&cluster)[0]["content"]["base"].is_string());
    for bucket in ["redis", "strong"] {
        run(
            &cluster,
            &format!("restore latest --bucket {bucket} --as copy-{bucket} --yes"),
        );
        assert_same(
            &exported(&cluster, &format!("copy-{bucket}")),
            &exported(&cluster, bucket),
        );
    }
}
