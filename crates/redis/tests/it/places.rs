//! The geo commands and HyperLogLog. The figures are those of Redis.

use proptest::prelude::{prop_assert_eq, proptest};
use torc_redis::{Memory, Reply};

use crate::lines::{ask, tell};

#[test]
fn places_have_the_scores_and_distances_of_redis() {
    tell(
        &mut Memory::new(None),
        "GEOADD g 13.361389 38.115556 Palermo 15.087269 37.502669 Catania -> 2
        GEODIST g Palermo Catania; GEOHASH g Palermo none -> 166274.1516 [sqc8b49rny0 nil]
        GEORADIUS g 15 37 200 km WITHDIST WITHHASH DESC -> \
            [[Palermo 190.4424 3479099956230698] [Catania 56.4413 3479447370796909]]
        GEOSEARCH g FROMLONLAT 15 37 BYBOX 200 200 km; GEORADIUS_RO g 15 37 1 m STORE x -> [Catania] ERR syntax error",
    );
}

#[test]
fn a_sketch_counts_in_both_of_its_forms() {
    let mut memory = Memory::new(None);
    tell(
        &mut memory,
        "PFADD a; PFADD a; PFADD a x y z x; PFADD a y; PFCOUNT a none -> 1 0 1 0 3",
    );
    for start in (0..20_000).step_by(1_000) {
        let elements = Vec::from_iter((start..start + 1_000).map(|number| number.to_string()));
        ask(&mut memory, &format!("PFADD b {}", elements.join(" ")));
    }
    tell(
        &mut memory,
        "STRLEN b; PFCOUNT b; PFMERGE a b; PFCOUNT a -> 12304 19891 OK 19893
        SET c text; PFCOUNT c -> OK WRONGTYPE Key is not a valid HyperLogLog string value.
        PFADD d; APPEND d x; PFADD d x -> 1 19 INVALIDOBJ Corrupted HLL object detected",
    );
}

proptest! {
    #[test]
    #[ignore = "needs an optimised build: cargo xtask ci slow-tests"]
    fn a_search_finds_all_that_is_near_also_at_the_edges_of_the_map(
        places in proptest::collection::vec((170.0..190.0_f64, 75.0..85.05_f64), 2..30),
        kilometres in 1..3_000_u32,
    ) {
        let mut memory = Memory::new(None);
        for (name, (east, north)) in places.iter().enumerate() {
            ask(&mut memory, &format!("GEOADD g {} {north} {name}", (east + 180.0) % 360.0 - 180.0));
        }
        let distances = (0..places.len()).map(|name| ask(&mut memory, &format!("GEODIST g 0 {name} km")));
        let near = distances.filter(|km| km.parse::<f64>().unwrap() <= kilometres.into()).count();
        let radius = kilometres.to_string();
        let found = memory.run(&["GEOSEARCHSTORE", "found", "g", "FROMMEMBER", "0", "BYRADIUS", &radius, "km"]);
        prop_assert_eq!(found, Reply::count(near));
    }
}
