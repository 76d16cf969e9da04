//! Values on their way from JSON to the stored form and back.

use std::collections::BTreeMap;
use std::str::FromStr;

use bigdecimal::{BigDecimal, Zero};
use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_assert, prop_assert_eq, prop_oneof, proptest};
use serde_json::json;

use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::value::messages::{self, Wording};
use crate::value::{
    Item, Number, StoredItem, Value, item_from_json_in, item_size, item_weight, stored_from_json, write_item,
};

fn read_in(json: &[u8], wording: Wording) -> Result<Item> {
    item_from_json_in(&Json::parse(json)?.json, wording)
}

fn read(json: serde_json::Value) -> Result<Item> {
    read_in(json.to_string().as_bytes(), Wording::Newer)
}

fn as_json(stored: &StoredItem) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    write_item(stored, &mut out).map(|()| out)
}

fn as_key(value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    value.push_as_key(&mut out);
    out
}

/// Generates numbers of which many are near the ends of the range, or have runs of 0 and 9, which carry and cancel.
fn number_text() -> impl Strategy<Value = String> {
    let mantissa = prop_oneof![
        "[0-9]{1,3}",
        "[09]{1,20}\\.[09]{0,21}",
        "1?\\.[0-9]{1,40}",
        "10{35,38}[0-9]",
        "9{37,39}"
    ];
    let exponent = prop_oneof![3 => -3..3, 1 => -40..40, 1 => -135..-125, 1 => 85..130];
    ("[-+]?", mantissa, exponent).prop_map(|(sign, mantissa, exponent)| format!("{sign}{mantissa}e{exponent}"))
}

fn number() -> impl Strategy<Value = Number> {
    number_text().prop_filter_map("it is in the range", |text| Number::parse(&text).ok())
}

fn big(number: impl ToString) -> BigDecimal {
    BigDecimal::from_str(&number.to_string()).unwrap()
}

fn is_storable(number: &BigDecimal) -> bool {
    let number = number.normalized();
    let magnitude = number.digits() as i64 - 1 - number.fractional_digit_count();
    number.is_zero() || (number.digits() <= 38 && (-130..=125).contains(&magnitude))
}

fn bytes() -> impl Strategy<Value = Vec<u8>> {
    vec(prop_oneof![Just(0), Just(1), Just(0xff), any::<u8>()], 0..5)
}

fn item() -> impl Strategy<Value = Item> {
    let text = || "(?s).{0,4}";
    let leaf = prop_oneof![
        text().prop_map(Value::S),
        number().prop_map(Value::N),
        bytes().prop_map(Value::B),
        any::<bool>().prop_map(Value::Bool),
        Just(Value::Null),
        vec(text(), 1..3).prop_map(|members| Value::Ss(members.into())),
        vec(number(), 1..3).prop_map(|members| Value::Ns(members.into())),
        vec(bytes(), 1..3).prop_map(|members| Value::Bs(members.into())),
    ];
    let value = leaf.prop_recursive(3, 12, 3, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::L),
            vec((".{1,3}", inner), 0..3).prop_map(|members| Value::M(members.into()))
        ]
    });
    vec(("(?s).{1,3}", value), 0..4).prop_map(Item::from)
}

#[track_caller]
fn assert_canonical_is_known(bytes: Vec<u8>) {
    let stored = StoredItem(bytes.into());
    let unchanged = stored.decode().ok().filter(|item| StoredItem::new(item) == stored);
    let weight = unchanged.map(|item| item_weight(&item, 128));
    assert_eq!(stored.weight_if_canonical(128), weight, "{stored:?}");
}

#[test]
fn repeated_names_empty_sets_and_deep_nesting_are_not_canonical() {
    assert_canonical_is_known(b"\x04\x02\x01aT\x01aT".to_vec());
    assert_canonical_is_known(b"\x03\x01\x01as\x02\x01b\x01b".to_vec());
    assert_canonical_is_known(b"\x01\x01\x01as\x00".to_vec());
    let mut value = Value::Null;
    for _ in 0..=crate::limits::NESTING_MAX {
        assert_canonical_is_known(StoredItem::new(&Item::from([("a".into(), value.clone())])).0.to_vec());
        value = Value::L(vec![value]);
    }
}

proptest! {
    #[test]
    fn a_number_is_read_exactly_or_refused(text in number_text()) {
        let ours = Number::parse(&text);
        let exact = big(&text);
        if !exact.is_zero() {
            prop_assert_eq!(ours.is_ok(), is_storable(&exact));
        }
        if let Ok(number) = ours {
            prop_assert_eq!(number.to_string(), exact.normalized().to_plain_string());
        }
    }

    #[test]
    fn a_whole_number_is_read_alike_with_and_without_an_exponent(text in "[-+]?0{0,2}[0-9]{1,21}0{0,2}") {
        prop_assert_eq!(Number::parse(&text), Number::parse(&format!("{text}e0")));
    }

    #[test]
    fn json_is_stored_as_the_item_that_it_holds(members in vec(("[a-d]{0,2}", "[SNM]", "[0-9x]"), 0..6)) {
        let members = Vec::from_iter(members.iter().map(|(name, of, text)| format!(r#""{name}":{{"{of}":"{text}"}}"#)));
        let body = format!("{{{}}}", members.join(","));
        let expected = read_in(body.as_bytes(), Wording::Newer).map(|item| StoredItem::new(&item));
        prop_assert_eq!(stored_from_json(&Json::parse(body.as_bytes()).unwrap().json), expected);
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn a_sum_is_exact_or_refused(pairs in vec((number(), number()), 8)) {
        for (one, other) in pairs {
            let exact = Some(big(one) + big(other)).filter(is_storable);
            prop_assert_eq!(one.plus(other).ok().map(big), exact);
            prop_assert_eq!(one.plus(one.negated()), Ok(Number::default()));
        }
    }

    #[test]
    #[ignore = "slow: cargo xtask ci slow-tests"]
    fn numbers_and_their_keys_have_the_order_of_decimals(numbers in vec(number(), 8)) {
        for (one, other) in numbers.iter().flat_map(|one| numbers.iter().map(move |other| (one, other))) {
            let order = big(one).cmp(&big(other));
            prop_assert_eq!((one.cmp(other), one == other), (order, order.is_eq()));
            let one = as_key(&Value::N(*one));
            let other = as_key(&Value::N(*other));
            prop_assert_eq!((one.cmp(&other), one.starts_with(&other)), (order, order.is_eq()));
        }
    }

    #[test]
    fn keys_of_binaries_have_their_order_and_their_prefixes(one in bytes(), other in bytes()) {
        let key = as_key(&Value::B(one.clone()));
        let other_key = as_key(&Value::B(other.clone()));
        prop_assert_eq!((key.cmp(&other_key), key.starts_with(&other_key)), (one.cmp(&other), one == other));
        let mut prefix = Vec::new();
        Value::B(other.clone()).push_as_key_prefix(&mut prefix);
        prop_assert_eq!(key.starts_with(&prefix), one.starts_with(&other));
    }

    #[test]
    fn an_item_comes_back_from_its_stored_form_its_json_and_a_job(item in item()) {
        let stored = StoredItem::new(&item);
        prop_assert_eq!(stored.size(), item_size(&item));
        prop_assert_eq!(&stored.decode().unwrap(), &item);
        prop_assert_eq!(&read_in(&as_json(&stored).unwrap(), Wording::Newer).unwrap(), &item);
        let job = postcard::to_vec(&item).unwrap();
        prop_assert_eq!(postcard::from_bytes::<Item>(&job).unwrap(), item);
        let cut = StoredItem(stored.0.slice(..stored.0.len() - 1));
        prop_assert!(cut.decode().is_err() && as_json(&cut).is_none());
    }

    #[test]
    fn an_item_is_canonical_exactly_if_encoding_it_again_changes_nothing(item in item(), byte in any::<u8>()) {
        let sound = StoredItem::new(&item).0.to_vec();
        assert_canonical_is_known([&sound[..], &[byte]].concat());
        for (at, own) in sound.iter().copied().enumerate() {
            let less = [own.wrapping_sub(1)];
            let more = [own.wrapping_add(1)];
            let padded = [own | 0x80, 0];
            for edit in [&[own][..], &[], &[0], &[byte], &less, &more, &padded] {
                assert_canonical_is_known([&sound[..at], edit, &sound[at + 1..]].concat());
            }
        }
    }

    #[test]
    fn a_part_of_an_item_is_stored_and_decoded_as_an_item_of_its_own(item in item()) {
        let is_wanted = |name: &str| name.len().is_multiple_of(2);
        let part: Item = item.clone().into_iter().filter(|(name, _)| is_wanted(name)).collect();
        prop_assert_eq!(StoredItem::part_of(&item, is_wanted), StoredItem::new(&part));
        prop_assert_eq!(StoredItem::new(&item).decode_only(is_wanted).unwrap(), part);
    }

    #[test]
    fn a_name_is_found_among_few_attributes_and_among_many(names in vec("[a-h]", 0..12), sought in "[a-h]") {
        let members = names.into_iter().map(|name| (name.clone(), Value::S(name)));
        let item = Item::from_iter(members.clone());
        let tree = BTreeMap::from_iter(members);
        prop_assert_eq!(item.get(&sought), tree.get(&sought));
    }

    #[test]
    fn an_item_has_the_last_value_of_each_name_in_order(members in vec(("[a-d]", any::<bool>()), 0..8)) {
        let members = members.into_iter().map(|(name, value)| (name, Value::Bool(value)));
        let item = Item::from_iter(members.clone());
        let tree = BTreeMap::from_iter(members);
        prop_assert!(item.iter().eq(&tree));
        prop_assert_eq!(item.get("b"), tree.get("b"));
    }
}

#[test]
fn numbers_beyond_the_range_and_other_texts_get_their_errors() {
    for text in ["1e126", "-1e99999999999", "0e126", "10e9223372036854775807"] {
        assert_eq!(Number::parse(text), Err(messages::number_overflow()), "{text}");
    }
    for text in ["1e-131", "0e-131", "0.1e-9223372036854775808"] {
        assert_eq!(Number::parse(text), Err(messages::number_underflow()), "{text}");
    }
    for text in [
        "",
        ".",
        "-",
        " 1",
        "1 ",
        "1e",
        "e1",
        "1.2.3",
        "--1",
        "0x10",
        "NaN",
        "١",
        "1e9223372036854775808",
    ] {
        let expected = format!("The parameter cannot be converted to a numeric value: {text}");
        assert_eq!(Number::parse(text).unwrap_err().message, expected);
    }
    assert_eq!(Number::parse(&"1".repeat(39)), Err(messages::too_many_digits()));
    let whole = |text| Number::parse(text).unwrap().whole();
    assert_eq!(
        ["-12.9", "1e-130", "17e8", "1e19"].map(whole),
        [Some(-12), Some(0), Some(1_700_000_000), None]
    );
}

#[test]
fn sizes_are_those_that_aws_counts() {
    for (value, size) in [
        (json!({"S": "é"}), 2),
        (json!({"B": "AAAA"}), 3),
        (json!({"N": "0"}), 1),
        (json!({"N": "12"}), 2),
        (json!({"N": "1.2"}), 3),
        (json!({"N": "-1200"}), 3),
        (json!({"N": "120"}), 3),
        (json!({"N": "0.001"}), 2),
        (json!({"N": "9".repeat(38)}), 20),
        (json!({"NS": ["1", "123"]}), 5),
        (json!({"L": [{"NULL": true}, {"BOOL": false}]}), 7),
        (json!({"M": {"ab": {"SS": ["", "c"]}}}), 7),
    ] {
        assert_eq!(item_size(&read(json!({"name": value})).unwrap()), 4 + size, "{value}");
    }
}

#[test]
fn stored_items_and_keys_keep_their_bytes() {
    let item = read(json!({
        "a": {"S": "x"}, "b": {"N": "-1.5"}, "c": {"B": "/w=="}, "d": {"M": {"t": {"BOOL": true}}},
        "e": {"L": [{"BOOL": false}, {"NULL": true}]}, "f": {"SS": ["y", "x"]}, "g": {"NS": ["18446744073709551617"]},
        "h": {"BS": [""]},
    }));
    let bytes = b"\x28\x08\x01aS\x01x\x01bN\xff\x03\x0f\x00\x01cB\x01\xff\x01dM\x01\x01tT\x01eL\x02F0\
                  \x01fs\x02\x01x\x01y\x01gn\x01\x80\x04\x01\x01\x01hb\x01\x00";
    assert_eq!(StoredItem::new(&item.unwrap()).0, &bytes[..]);
    let key = |text| as_key(&Value::N(Number::parse(text).unwrap()));
    assert_eq!(
        ["0", "123", "-123"].map(key),
        [&[2][..], &[3, 132, 13, 31, 0], &[1, 123, 242, 224, 255]]
    );
    assert_eq!(as_key(&Value::S("a\0b".into())), b"a\0\xffb\0\x01");
}

#[test]
fn malformed_values_get_the_texts_of_aws() {
    let invalid = |text: &str| format!("One or more parameter values were invalid: {text}");
    let supplied =
        |what: &str| format!("Supplied AttributeValue {what}, must contain exactly one of the supported datatypes");
    for (value, text) in [
        (json!({"S": null, "Other": 1}), supplied("is empty")),
        (json!({"S": "a", "N": "1"}), supplied("has more than one datatypes set")),
        (
            json!({"NULL": false}),
            invalid("Null attribute value types must have the value of true"),
        ),
        (json!({"SS": []}), invalid("An string set  may not be empty")),
        (json!({"NS": []}), invalid("An number set  may not be empty")),
        (json!({"BS": []}), invalid("Binary sets should not be empty")),
        (json!({"SS": ["a", null]}), invalid("A set may not contain null")),
        (
            json!({"NS": ["1", "1.0"]}),
            invalid("Input collection contains duplicates."),
        ),
        (
            json!({"SS": ["c", "b", "c", "a"]}),
            invalid(r#"Input collection ["b", "c", "c", "a"] contains duplicates."#),
        ),
        (
            json!({"BS": ["", ""]}),
            invalid(r#"Input collection ["",""]of type BS contains duplicates."#),
        ),
        (json!({"M": {"": {"S": ""}}}), "Empty attribute name".into()),
        (
            json!({"M": {"a".repeat(65_536): {"S": ""}}}),
            "Attribute name is too large, must be less than 65536 bytes".into(),
        ),
    ] {
        assert_eq!(read(json!({"a": value})).unwrap_err().message, text);
    }
    let older = read_in(br#"{"a": {"SS": ["b", "a", "b"]}}"#, Wording::Older).unwrap_err();
    assert_eq!(
        older.message,
        invalid("Input collection [b, a, b] contains duplicates.")
    );
    for value in [json!({"N": "x".repeat(100_000)}), json!({"SS": vec!["x"; 100_000]})] {
        assert!(read(json!({"a": value})).unwrap_err().message.len() < 2_200);
    }
}

#[test]
fn an_item_has_32_levels_at_most_in_each_of_its_forms() {
    let nested = |levels: usize| {
        let json = format!(
            r#"{{"a":{}{{"S":""}}{}}}"#,
            r#"{"L":["#.repeat(levels - 1),
            "]}".repeat(levels - 1)
        );
        read_in(json.as_bytes(), Wording::Newer)
    };
    let deepest = nested(32).unwrap();
    assert_eq!(deepest.get("a").unwrap().levels(), 32);
    assert_eq!(StoredItem::new(&deepest).decode().as_ref(), Ok(&deepest));
    for levels in [33, 41, 100_000] {
        assert_eq!(nested(levels), Err(messages::nested_too_deeply()));
    }
    let deeper = Item::from([("a".into(), Value::M(deepest))]);
    assert!(StoredItem::new(&deeper).decode().is_err() && as_json(&StoredItem::new(&deeper)).is_none());
    assert!(postcard::from_bytes::<Item>(&postcard::to_vec(&deeper).unwrap()).is_err());
}

#[test]
fn maps_lists_and_sets_of_one_member_have_room_for_just_that() {
    let given = read(json!({"a": {"L": [{"M": {"b": {"SS": ["c"]}}}]}})).unwrap();
    for item in [StoredItem::new(&given).decode().unwrap(), given] {
        let Value::L(list) = &item.0[0].1 else { panic!("a list") };
        let Value::M(map) = &list[0] else { panic!("a map") };
        let Value::Ss(set) = &map.0[0].1 else { panic!("a set") };
        assert_eq!(
            [item.0.capacity(), list.capacity(), map.0.capacity(), set.0.capacity()],
            [1; 4]
        );
    }
    assert!(size_of::<(String, Value)>() <= 80);
}
