//! Strings, counters and bits.

use torc_redis::Memory;

use crate::lines::{ask, tell};

#[test]
fn set_obeys_its_options() {
    tell(
        &mut Memory::new(None),
        "set a 1 xx; set a 1 nx; set a 2 nx; set a 2 nx get; get a -> nil OK nil 1 1
         set a 3 xx get ex 10; set a 4 keepttl; pttl a; getset a 5; ttl a -> 1 OK 10000 4 -1
         getex a px 7; pttl a; getex a persist; pttl a; getdel a; get a -> 5 7 5 -1 5 nil
         setex a 2 x; pttl a; psetex a 2 x; pttl a; set a y pxat 1; dbsize -> OK 2000 OK 2 OK 0
         msetnx a 1 b 2; msetnx c 3 b 4; setnx a 5; mget a b c -> 1 0 0 [1 2 nil]
         set a 1 nx xx; set a 1 ex 1 px 1 -> ERR syntax error ERR syntax error
         set a 1 ex 0 -> ERR invalid expire time in 'set' command
         SETEX a 9223372036854775 x -> ERR invalid expire time in 'setex' command
         mset a 1 b -> ERR wrong number of arguments for 'mset' command",
    );
}

#[test]
fn msetex_writes_all_keys_or_none() {
    tell(
        &mut Memory::new(None),
        "msetex 2 a 1 b 2 ex 10; mget a b; ttl a; ttl b -> 1 [1 2] 10 10
         msetex 2 c 3 b 4 nx; msetex 2 a 3 c 4 xx; mget a b c -> 0 0 [1 2 nil]
         msetex 2 a 3 b 4 keepttl xx; ttl b; msetex 1 a ex; ttl a; mget a b -> 1 10 1 -1 [ex 4]
         msetex 2 c 1 c 2 nx; get c; msetex 2 a 1 b 1 pxat 1; dbsize -> 1 2 1 1
         msetex 0 a 1; msetex 2 a 1 b -> ERR invalid numkeys value ERR wrong number of key-value pairs
         msetex 1 a 1 get; msetex 1 a 1 nx xx; msetex 1 a 1 b 2 -> ERR syntax error ERR syntax error ERR syntax error
         msetex 1 c 1 nx ex 0 -> ERR invalid expire time in 'msetex' command",
    );
}

#[test]
fn counters_keep_their_ttl_and_do_not_overflow() {
    tell(
        &mut Memory::new(None),
        "incr a; expire a 5; incrby a 9; decr a; decrby a 2; ttl a -> 1 1 10 9 7 5
         incrby a 9223372036854775801 -> ERR increment or decrement would overflow
         decrby a -9223372036854775808 -> ERR decrement would overflow
         incrbyfloat b 0.1; incrbyfloat b .2; incrbyfloat b -3e-1; incrbyfloat b -1.5e2 -> 0.1 0.3 0 -150
         incrbyfloat c 6e-18; incrbyfloat c 1e22 -> 0.00000000000000001 10000000000000000000000
         incrbyfloat b inf -> ERR increment would produce NaN or Infinity
         incrbyfloat b nan; incrbyfloat b 1e999 -> ERR value is not a valid float ERR value is not a valid float
         incr c -> ERR value is not an integer or out of range",
    );
}

#[test]
fn parts_of_strings_are_read_and_written() {
    tell(
        &mut Memory::new(None),
        r"append a to; append a rc; setrange a 5 !; get a; strlen a -> 2 4 6 torc\x00! 6
          getrange a 1 -3; getrange a -1 99; getrange a 0 -99 -> orc ! t
          setrange b 9 ; exists b -> 0 0
          mset a leaders b readers-too; lcs a b; lcs a b len -> OK eaders 6
          mset a abxcde b abcde; lcs a b idx -> OK matches [[[3 5] [2 4]] [[0 1] [0 1]]] len 5
          lcs a b idx minmatchlen 3 withmatchlen -> matches [[[3 5] [2 4] 3]] len 5",
    );
}

#[test]
fn bits_are_counted_found_and_combined() {
    tell(
        &mut Memory::new(None),
        r"setbit a 3 1; setbit a 3 1; setbit a 20001 1; getbit a 3; getbit a 99999 -> 0 1 0 1 0
          bitcount a; bitcount a 1 -1; bitcount a 4 20000 bit; bitpos a 1 4 -1 bit -> 2 1 0 20001
          bitfield b set u8 0 255 get i8 0; bitpos b 0; bitpos b 0 0 -1 -> [0 -1] 8 -1
          bitfield b overflow fail incrby u8 0 1 overflow sat incrby u8 0 1; bitfield b incrby u4 #1 2 -> [nil 255] [1]
          bitop not c b; get c; bitop and c b a; bitcount c; bitop xor c a b; bitcount c -> 1 \x0e 2501 1 2501 5
          bitop or c none; exists c -> 0 0",
    );
}

#[test]
fn no_command_makes_a_string_beyond_the_limit() {
    let mut memory = Memory::new(None);
    memory.context.value_bytes_max = 4;
    tell(&mut memory, "set a 9999 -> OK");
    for command in [
        "mset a 1 b 12345",
        "append a 1",
        "incr a",
        "setrange a 9223372036854775807 x",
        "setbit a 32 1",
    ] {
        assert!(ask(&mut memory, command).contains("this bucket takes 4"), "{command}");
        tell(&mut memory, "get a; dbsize -> 9999 1");
    }
}

#[test]
fn additions_to_a_dense_sketch_give_the_bytes_of_one_that_is_built_at_once() {
    let mut memory = Memory::new(None);
    let elements = Vec::from_iter((0..6_000).map(|number| number.to_string()));
    ask(&mut memory, &format!("pfadd whole {}", elements.join(" ")));
    let mut last = 0;
    for part in elements.chunks(500) {
        assert_eq!(ask(&mut memory, &format!("pfadd parts {}", part.join(" "))), "1");
        let count: u64 = ask(&mut memory, "pfcount parts").parse().expect("a count");
        assert!(count > last + 400, "{count} after {last}");
        last = count;
    }
    assert_eq!(ask(&mut memory, "get parts"), ask(&mut memory, "get whole"));
    assert_eq!(ask(&mut memory, "pfadd parts 7; strlen parts"), "0 12304");
    assert_eq!(ask(&mut memory, "pfcount parts missing"), last.to_string());
}
