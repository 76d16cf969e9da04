//! Tests with clients that send back altered versions of what nodes gave them. `cargo xtask mutants` shows that these
//! scripts catch the bugs that such clients could exploit.

use torc_sim::fuzzing::claims::check;

#[test]
#[ignore = "needs an optimised build: cargo xtask ci optimised-tests"]
fn no_client_and_no_peer_can_hurt_a_node_with_what_it_claims() {
    for seed in 0..300 {
        assert_eq!(check(seed), Ok(()), "seed {seed}");
    }
}
