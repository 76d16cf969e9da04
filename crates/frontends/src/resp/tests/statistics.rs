//! INFO's counts of commands, SLOWLOG and LATENCY.

use super::node::Client;

#[test]
fn each_command_counts_once_however_it_ran() {
    for (database, answers_now) in [(0, false), (0, true), (1, false)] {
        let mut client = Client::new();
        client.world.answers_now = answers_now;
        client.give(
            format!("SELECT {database}\r\nSET a 1\r\nGET a\r\nGET b\r\nMGET a b c\r\nGET\r\nNONSENSE\r\n").as_bytes(),
        );
        client.give(b"HSET h a 1\r\nHSET h b 1\r\nHSET h c 1\r\nMULTI\r\nGET h\r\nPING\r\nEXEC\r\n");
        client.settle();
        client.taken();
        let info = client.ask("INFO stats commandstats errorstats");
        for line in [
            "get:calls=3,",
            "rejected_calls=1,failed_calls=1\r",
            "hset:calls=3,",
            "ping:calls=1,",
            "exec:calls=1,",
            "processed:12\r",
            "keyspace_hits:2\r",
            "keyspace_misses:3\r",
            "errorstat_ERR:count=2\r",
            "errorstat_WRONGTYPE:count=1\r",
        ] {
            assert!(info.contains(line), "{database} {answers_now}: no {line} in {info}");
        }
        client.ask("CONFIG RESETSTAT");
        assert!(client.ask("INFO stats").contains("processed:1\r"));
    }
}

#[test]
fn the_slow_log_has_what_took_long_and_no_secret() {
    for (database, words) in [(0, "$3|set|$1|k|$22|... (1 more arguments)"), (1, "$3|SET|$1|k|$1|v")] {
        let mut client = Client::new();
        client.ask(&format!("SELECT {database}"));
        client.ask("SET first v");
        client.ask("CONFIG SET slowlog-log-slower-than 600000 latency-monitor-threshold 600");
        client.ask("SET quick v");
        client.give(b"SET k v\r\n");
        client.world.pass_ms(700);
        client.settle();
        client.taken();
        let log = client.ask("SLOWLOG GET").replace("\r\n", "|");
        assert!(
            log.starts_with("*1|*6|:0|") && log.contains(&format!("000|*3|{words}|")),
            "{log}"
        );
        assert!(client.ask("LATENCY LATEST").matches("\n:7").count() == 2);
        assert!(client.ask("LATENCY HISTOGRAM set").ends_with(":1048576\r\n:3\r\n"));
        client.ask("CONFIG SET slowlog-log-slower-than 0");
        client.ask("AUTH default hidden");
        assert!(client.ask("SLOWLOG GET 1").contains("*1\r\n$4\r\nauth\r\n"));
        client.script("SLOWLOG RESET => +OK\nSLOWLOG LEN => :1\nLATENCY RESET => :1\nLATENCY LATEST => *0");
    }
}
