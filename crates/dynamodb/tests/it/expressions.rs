//! What conditions, updates and projections do with an item.

use serde_json::{Value, json};

use crate::harness::{CALLER, Db};

pub fn item() -> Value {
    json!({
        "pk": {"S": "k"}, "n": {"N": "2"}, "s": {"S": "héllo𝄞"}, "b": {"B": "AP8B"}, "t": {"BOOL": true},
        "z": {"NULL": true}, "ss": {"SS": ["x", "y"]}, "ns": {"NS": ["1", "2"]}, "bs": {"BS": ["/w=="]},
        "l": {"L": [{"N": "1"}, {"S": "x"}, {"M": {"a": {"N": "1"}, "b": {"N": "2"}}}]},
        "m": {"M": {"a": {"N": "1"}, "ss": {"SS": ["x"]}}}, "m.a": {"N": "7"},
    })
}

/// The table `Things`, with `item()`.
pub fn database() -> Db {
    let mut db = Db::default();
    let table = json!({
        "TableName": "Things", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}],
    });
    db.ok("CreateTable", table);
    db.ok("PutItem", json!({"TableName": "Things", "Item": item()}));
    db
}

/// A request for `item()`, unless the members say otherwise.
pub fn request(members: Value) -> Value {
    let mut request = json!({"TableName": "Things", "Key": {"pk": {"S": "k"}}});
    for (name, value) in members.as_object().unwrap() {
        request[name] = value.clone();
    }
    request
}

/// A request with this expression, and those of the usual placeholders that it uses. `:1` is the number 1.
pub fn with(member: &str, text: &str) -> Value {
    let known = json!({
        "#dotted": "m.a", "#name": "name", "#n": "n", ":x": {"S": "x"}, ":k": {"S": "k"}, ":he": {"S": "hé"},
        ":empty": {"S": ""}, ":NS": {"S": "NS"}, ":b00": {"B": "AA=="}, ":bff": {"B": "/w=="}, ":true": {"BOOL": true},
        ":null": {"NULL": true}, ":yx": {"SS": ["y", "x"]}, ":xz": {"SS": ["x", "z"]}, ":ns": {"NS": ["2.0", "3"]},
        ":list": {"L": [{"NULL": true}]}, ":map": {"M": {"b": {"N": "2"}, "a": {"N": "1.0"}}}, ":tiny": {"N": "1E-40"},
    });
    let mut request = request(json!({ member: text }));
    for word in text.split(|c: char| !c.is_ascii_alphanumeric() && c != '#' && c != ':') {
        let number = word.strip_prefix(':').filter(|digits| digits.parse::<u32>().is_ok());
        match number.map(|digits| json!({"N": digits})).or(known.get(word).cloned()) {
            Some(name) if name.is_string() => request["ExpressionAttributeNames"][word] = name,
            Some(value) => request["ExpressionAttributeValues"][word] = value,
            None => {}
        }
    }
    request
}

/// Whether an update that changes nothing passes its condition.
#[track_caller]
pub fn passes(db: &mut Db, request: &Value) -> bool {
    let (status, body) = db.send("UpdateItem", request, &CALLER);
    assert!(
        status == 200 || body["message"] == "The conditional request failed",
        "{request}: {body}"
    );
    status == 200
}

/// Each line lists conditions, between semicolons.
#[track_caller]
fn check(true_ones: &[&str], false_ones: &[&str]) {
    let mut db = database();
    for (lines, expected) in [(true_ones, true), (false_ones, false)] {
        for text in lines.iter().flat_map(|line| line.split("; ")) {
            assert_eq!(passes(&mut db, &with("ConditionExpression", text)), expected, "{text}");
        }
    }
}

/// The attributes in which the new item differs from `item()`; null for those that are gone.
#[track_caller]
pub fn changes(mut request: Value) -> Value {
    request["ReturnValues"] = "ALL_NEW".into();
    let old = item();
    let new = database().ok("UpdateItem", request)["Attributes"].take();
    let names = old.as_object().unwrap().keys().chain(new.as_object().unwrap().keys());
    let changed = names.filter(|name| old[name] != new[name]);
    changed.map(|name| (name.clone(), new[name].clone())).collect()
}

#[track_caller]
fn updated(text: &str) -> Value {
    changes(with("UpdateExpression", text))
}

#[test]
fn values_compare_by_what_they_mean() {
    check(
        &[
            "n = :2; n < :10; n <= :2; n >= :2; :1 < n; m.a < n; s > :he; b < :bff; t = :true; z = :null",
            "ss = :yx; l[2] = :map; n BETWEEN :2 AND :2; n BETWEEN m.a AND :10; n IN (:x, nope, :2); :1 IN (:1)",
        ],
        &["n <> :2; n < :2; n > :2; ss = :xz; n BETWEEN :3 AND :10; n BETWEEN :0 AND :1; n IN (:1, m.a); l <= m"],
    );
}

#[test]
fn a_missing_attribute_or_another_type_is_only_unequal() {
    check(
        &["nope <> :1; :1 <> nope; nope <> nada; n <> :x; NOT nope < :1; size(n) <> :1"],
        &["nope = :null; nope = nada; nope < :1; nope >= :1; n < :x; n >= :x; n BETWEEN :1 AND s; size(n) >= :0"],
    );
}

#[test]
fn functions_look_into_strings_binaries_sets_and_lists() {
    check(
        &[
            "attribute_exists(z); attribute_not_exists(l[3]); attribute_not_exists(m[0]); attribute_not_exists(l.a)",
            "attribute_type(ns, :NS); begins_with(s, :he); begins_with(s, :empty); begins_with(b, :b00)",
            "contains(s, :he); contains(b, :bff); contains(ss, :x); contains(ns, n); contains(bs, :bff)",
            "contains(l, :map); size(s) = :7; size(b) = :3; size(l) = :3; size(m) = size(ss); size(:he) = n",
        ],
        &[
            "attribute_exists(n.a); attribute_type(ss, :NS); attribute_type(nope, :NS); begins_with(b, :bff)",
            "begins_with(n, :empty); contains(s, :x); contains(ss, :yx); contains(m, :1); contains(bs, :b00)",
        ],
    );
}

#[test]
fn not_binds_tighter_than_and_and_that_than_or() {
    check(
        &[
            "n = :2 OR n = :1 AND n = :0; NOT n = :2 OR n = :2; not not n = :2; n between :1 And :3 aNd n in (:2)",
            "(n) = (:2); ((n) = :2); (size(b)) = :3; (attribute_exists((n))); l [ 2 ] . a\t=\n:1; #dotted = :7",
        ],
        &["(n = :2 OR n = :1) AND n = :0; NOT (n = :2 OR n = :2); NOT n = :1 AND n = :1"],
    );
}

#[test]
fn an_update_reads_only_the_old_item() {
    let one = json!({"N": "1"});
    let two = json!({"N": "2"});
    assert_eq!(updated("SET n = t, t = n"), json!({"n": {"BOOL": true}, "t": two}));
    assert_eq!(updated("REMOVE n SET a = (n - m.a)"), json!({"n": null, "a": one}));
    let list = json!([{"NULL": true}, {"M": {"b": two}}, one, two]);
    assert_eq!(
        updated("REMOVE l[0], l[2].a, l[3] SET l[4294967294] = :2, l[1] = :null, l[9] = l[0]"),
        json!({"l": {"L": list}})
    );
    assert_eq!(updated("REMOVE l[1], l[2]"), json!({"l": {"L": [one]}}));
}

#[test]
fn set_computes_sums_defaults_and_longer_lists() {
    assert_eq!(
        updated("SET a = if_not_exists(a, :10) + if_not_exists(n, nope)"),
        json!({"a": {"N": "12"}})
    );
    assert_eq!(
        updated("SET #name = if_not_exists(a, if_not_exists(c, :x))"),
        json!({"name": {"S": "x"}})
    );
    let nulls = json!({"L": [{"NULL": true}, {"NULL": true}]});
    assert_eq!(
        updated("SET a = list_append(if_not_exists(a, :list), :list)"),
        json!({"a": nulls})
    );
    assert_eq!(
        updated("SET a = if_not_exists(a, list_append(:list, :list)), c = if_not_exists(n, list_append(nope, l))"),
        json!({"a": nulls, "c": {"N": "2"}})
    );
    let list = &updated("SET l = list_append(:list, l)")["l"]["L"];
    assert_eq!((&list[0], &list[3]), (&json!({"NULL": true}), &item()["l"]["L"][2]));
}

#[test]
fn add_and_delete_change_numbers_and_sets_and_an_emptied_set_goes_away() {
    let added = json!({"n": {"N": "5"}, "a": {"N": "3"}, "ss": {"SS": ["x", "y", "z"]}, "ns": {"NS": ["1", "2", "3"]}});
    assert_eq!(updated("ADD n :3, a :3, ss :xz, ns :ns"), added);
    let left = json!({"ss": {"SS": ["y"]}, "ns": {"NS": ["1"]}, "m": {"M": {"a": {"N": "1"}}}});
    assert_eq!(updated("DELETE ss :xz, ns :ns, m.ss :xz, nope :xz"), left);
}

#[test]
fn an_update_that_does_not_suit_the_item_changes_nothing() {
    let mut db = database();
    for (texts, error) in [
        (
            "SET a = nope; SET a = nope + :1; SET a = list_append(l, nope)",
            "refers to an attribute that does not exist",
        ),
        (
            "SET a = s + :1; SET a = list_append(l, m); ADD s :1; ADD ns :xz; DELETE ns :xz",
            "an incorrect data type",
        ),
        (
            "SET nope.a = :1; SET l.a = :1; SET m[0] = :1; SET l[3].a = :1; REMOVE n.a; ADD a.b :1",
            "invalid for update",
        ),
        ("ADD n :tiny; SET n = n - :tiny", "more than 38 significant digits"),
    ] {
        for text in texts.split("; ") {
            let text = format!(
                "{text} {}",
                if text.starts_with("REMOVE") {
                    "SET t = :1"
                } else {
                    "REMOVE t"
                }
            );
            let found = db.error("UpdateItem", with("UpdateExpression", &text));
            assert!(
                found.starts_with("ValidationException") && found.contains(error),
                "{text}: {found}"
            );
        }
    }
    assert!(passes(&mut db, &with("ConditionExpression", "t = :true AND n = :2")));
}

#[test]
fn removing_from_a_missing_item_does_nothing_whatever_the_path() {
    let mut db = database();
    let key = json!({"pk": {"S": "missing"}});
    let of_missing = |text| {
        let mut request = with("UpdateExpression", text);
        request["Key"] = key.clone();
        request["ReturnValues"] = "ALL_NEW".into();
        request
    };
    for text in ["REMOVE a", "REMOVE a.b", "REMOVE a[0]", "DELETE a.b :xz REMOVE c[1].d"] {
        assert_eq!(db.ok("UpdateItem", of_missing(text)), json!({}), "{text}");
        db.ok(
            "TransactWriteItems",
            json!({"TransactItems": [{"Update": of_missing(text)}]}),
        );
    }
    let error = db.error("UpdateItem", of_missing("SET c = :1 REMOVE a.b"));
    assert!(error.ends_with("invalid for update"), "{error}");
    assert_eq!(db.ok("GetItem", request(json!({"Key": key}))), json!({}));
}

#[test]
fn an_update_cannot_build_an_item_that_is_too_large_or_too_deep() {
    let mut db = database();
    let mut update = |text: &str, value: &Value| {
        let members = json!({"UpdateExpression": text, "ExpressionAttributeValues": {":v": value}});
        db.send("UpdateItem", &request(members), &CALLER).1["message"]
            .as_str()
            .map(String::from)
    };
    let large = json!({"L": [{"S": "x".repeat(200_000)}]});
    let appends: Vec<_> = (0..150).map(|at| format!("a{at}=list_append(:v,:v)")).collect();
    assert_eq!(update(&format!("SET {}", appends[0]), &large), None);
    let error = update(&format!("SET {}", appends.join(",")), &large).unwrap();
    assert!(
        error.ends_with("Item size to update has exceeded the maximum allowed size"),
        "{error}"
    );
    let deep = (1..32).fold(json!({"NULL": true}), |inner, _| json!({"L": [inner]}));
    assert_eq!(update("SET a = :v", &deep), None);
    assert!(
        update("SET m.a = :v", &deep)
            .unwrap()
            .contains("Nesting Levels have exceeded")
    );
}

#[test]
fn updated_old_and_new_return_what_lies_at_the_targets() {
    let returned = |text: &str, which: &str| {
        let mut request = with("UpdateExpression", text);
        request["ReturnValues"] = which.into();
        database().ok("UpdateItem", request)["Attributes"].take()
    };
    let text = "SET m.a = :5, a = :5 REMOVE t, l[0]";
    let old = json!({"m": {"M": {"a": {"N": "1"}}}, "t": {"BOOL": true}, "l": {"L": [{"N": "1"}]}});
    assert_eq!(returned(text, "UPDATED_OLD"), old);
    let new = json!({"m": {"M": {"a": {"N": "5"}}}, "a": {"N": "5"}, "l": {"L": [{"S": "x"}]}});
    assert_eq!(returned(text, "UPDATED_NEW"), new);
    assert_eq!(returned("SET l[9] = :5", "UPDATED_NEW"), Value::Null);
}

#[test]
fn a_projection_keeps_the_shape_and_closes_up_lists() {
    let mut db = database();
    let mut get = |text| db.ok("GetItem", with("ProjectionExpression", text))["Item"].take();
    let list = json!({"L": [{"N": "1"}, {"M": {"b": {"N": "2"}}}]});
    assert_eq!(
        get("l[2].b, l[7], l[0], #dotted"),
        json!({"l": list, "m.a": {"N": "7"}})
    );
    assert_eq!(get("m.a, m.nope"), json!({"m": {"M": {"a": {"N": "1"}}}}));
    assert_eq!(get("nope, m[0], l.a, n.a, ss[0]"), json!({}));
}
