//! Tests of what no request can show: the parser's use of the stack, and expressions as a faulty peer might send them.

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_assert, prop_assert_eq, prop_oneof, proptest};
use proptest::sample::select;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::expression::condition::{Condition, Operand, Term, Test};
use crate::expression::parameters::{CONDITION, Expressions, KEY_CONDITION, PROJECTION, RequestKind, UPDATE};
use crate::expression::path::{Path, Step, check_disjoint};
use crate::expression::projection::Projection;
use crate::expression::update::{FormulaTerm, Update, UpdateAction};
use crate::limits::{CONDITION_OPERANDS_MAX, ITEM_BYTES_MAX};
use crate::protocol::error::Result;
use crate::protocol::json::Json;
use crate::value::{Item, Value, item_size};

/// Compiles an expression, in a request that defines the placeholders which its text uses.
fn read(member: &str, text: &str) -> Result<Expressions> {
    let mut request = json!({ member: text });
    for (key, value) in [(":n", json!({"N": "1"})), (":l", json!({"L": [{"S": "x"}]}))] {
        if text.contains(key) {
            request["ExpressionAttributeValues"][key] = value;
        }
    }
    let kind = match member {
        CONDITION | UPDATE => RequestKind::Update,
        _ => RequestKind::Query,
    };
    if member == PROJECTION {
        request["KeyConditions"] = json!({"k": {"ComparisonOperator": "EQ", "AttributeValueList": [{"S": "k"}]}});
    }
    Expressions::read(&Json::parse(request.to_string().as_bytes())?.json, kind)
}

fn sent<T: DeserializeOwned>(what: &impl Serialize) -> Option<T> {
    postcard::from_bytes(&postcard::to_vec(what).unwrap()).ok()
}

fn number(number: usize) -> Value {
    Value::N(number.into())
}

fn item() -> Item {
    let inner = Item::from([
        ("a".into(), number(1)),
        ("b".into(), Value::L(vec![number(1), number(2)])),
    ]);
    let list = Value::L(vec![Value::M(inner.clone()), number(3), Value::L(vec![Value::Null])]);
    Item::from([
        ("a".into(), Value::M(inner)),
        ("b".into(), list),
        ("c".into(), number(4)),
    ])
}

fn holds(condition: &Condition) -> bool {
    let item = item();
    let mut stack = Vec::new();
    (condition.terms.iter()).all(|term| condition.evaluate(term, &item, &mut stack).is_some()) && stack == [true]
}

fn paths() -> impl Strategy<Value = Path> {
    let step = prop_oneof![
        select(&["a", "b"][..]).prop_map(|name| Step::Key(name.into())),
        (0..4_u32).prop_map(Step::Index)
    ];
    (select(&["a", "b", "c", "d"][..]), vec(step, 0..3)).prop_map(|(name, steps)| Path {
        attribute: name.into(),
        steps,
    })
}

#[test]
fn the_deepest_expressions_fit_half_the_stack_of_a_thread() {
    let nested = |open: &str, core: &str, levels| format!("{}{core}{}", open.repeat(levels), ")".repeat(levels));
    let check = move || {
        let deepest = read(CONDITION, &nested("(NOT ", "c = :n", 299)).unwrap();
        assert!(holds(&deepest.condition.unwrap()));
        for (member, start, open) in [
            (CONDITION, "", "("),
            (CONDITION, "", "(a=b OR "),
            (CONDITION, "", "f("),
            (CONDITION, "a=", "("),
            (UPDATE, "SET a=", "("),
            (UPDATE, "SET a=", "f(a,"),
        ] {
            let error = |levels| {
                read(member, &format!("{start}{}", nested(open, "c", levels)))
                    .unwrap_err()
                    .message
            };
            assert!(!error(400).contains("400 levels"), "{open}");
            assert!(error(401).ends_with("more than 400 levels of parentheses;"), "{open}");
        }
    };
    let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(check);
    thread.unwrap().join().unwrap();
}

#[test]
fn a_value_is_in_a_job_once_however_often_it_is_used() {
    let condition = read(CONDITION, "a = :l OR b IN (:l, :l) OR c = :l")
        .unwrap()
        .condition
        .unwrap();
    assert_eq!(condition.constants.len(), 1);
    let candidates = vec![Operand::Path(Path::attribute("b")), Operand::Constant(0)];
    assert_eq!(condition.terms[1], Term::Test(Test::In, candidates));
}

#[test]
fn an_update_stops_copying_once_no_item_could_hold_the_result() {
    let half = Value::L(vec![Value::S("x".repeat(ITEM_BYTES_MAX / 2 - 1))]);
    let appends = |count| {
        let terms = (0..count).flat_map(|_| [FormulaTerm::Constant(0), FormulaTerm::ListAppend]);
        let action = UpdateAction::Set([FormulaTerm::Constant(0)].into_iter().chain(terms).collect());
        Update::new(vec![(Path::attribute("a"), action)], vec![half.clone()])
            .unwrap()
            .apply(&Item::new())
    };
    assert_eq!(item_size(&appends(1).unwrap()), ITEM_BYTES_MAX + 4);
    assert_eq!(
        appends(2).unwrap_err().message,
        "Item size to update has exceeded the maximum allowed size"
    );
}

#[test]
fn what_would_cost_too_much_does_not_decode() {
    let terms = |count| (vec![Term::Not; count], Vec::<Value>::new());
    assert!(sent::<Condition>(&terms(CONDITION_OPERANDS_MAX)).is_some());
    assert!(sent::<Condition>(&terms(CONDITION_OPERANDS_MAX + 1)).is_none());
    let update = |actions: &[(&str, UpdateAction)]| {
        let actions: Vec<_> = actions
            .iter()
            .map(|(name, action)| (Path::attribute(*name), action))
            .collect();
        sent::<Update>(&(actions, Vec::<Value>::new(), false))
    };
    assert!(
        update(&[
            ("a", UpdateAction::Remove),
            ("b", UpdateAction::Set(vec![FormulaTerm::Plus; 300]))
        ])
        .is_some()
    );
    assert!(update(&[("a", UpdateAction::Remove), ("a", UpdateAction::Remove)]).is_none());
    assert!(update(&[("a", UpdateAction::Set(vec![FormulaTerm::Plus; 301]))]).is_none());
}

proptest! {
    #[test]
    fn any_words_are_refused_or_compile_to_what_a_job_can_carry(
        member in select(&[CONDITION, UPDATE, KEY_CONDITION, PROJECTION][..]),
        start in select(&["", "SET a = ", "REMOVE ", "a = :n "][..]),
        words in vec(select(&[
            "a", "b[0]", "a.b", ":n", ":l", "#x", "(", ")", ",", "=", "<", "+", "AND", "OR", "NOT", "IN", "BETWEEN",
            "size(", "contains(", "list_append(", "if_not_exists(", "ADD", "REMOVE", "[", ".", "é", "OR c > :n",
        ][..]), 0..6),
    ) {
        if let Ok(all) = read(member, &format!("{start}{}", words.join(" "))) {
            let parts = (all.condition, all.update, all.projection, all.key_condition);
            prop_assert_eq!(sent(&parts), Some(parts));
        }
    }

    #[test]
    fn terms_in_any_order_are_evaluated_and_hold_only_if_well_formed(terms in vec(prop_oneof![
        Just(Term::And), Just(Term::Or), Just(Term::Not),
        (
            select(&[Test::Ne, Test::Lt, Test::Between, Test::In, Test::HasType, Test::Contains][..]),
            vec(prop_oneof![
                paths().prop_map(Operand::Path), paths().prop_map(Operand::Size),
                (0..3_usize).prop_map(Operand::Constant),
            ], 0..4),
        ).prop_map(|(test, operands)| Term::Test(test, operands)),
    ], 0..6)) {
        let tests = terms.iter().filter(|term| matches!(term, Term::Test(..))).count();
        let joints = terms.iter().filter(|term| matches!(term, Term::And | Term::Or)).count();
        let holds = holds(&Condition::new(terms, vec![number(1)]).unwrap());
        prop_assert!(!holds || tests == joints + 1);
    }

    #[test]
    fn any_actions_fail_or_change_only_their_attributes(actions in vec((paths(), prop_oneof![
        Just(UpdateAction::Remove),
        (0..3_usize).prop_map(UpdateAction::Add),
        (0..3_usize).prop_map(UpdateAction::Delete),
        vec(prop_oneof![
            paths().prop_map(FormulaTerm::Path), (0..3_usize).prop_map(FormulaTerm::Constant),
            select(&[FormulaTerm::IfNotExists, FormulaTerm::ListAppend, FormulaTerm::Minus][..]),
        ], 0..4).prop_map(UpdateAction::Set),
    ]), 0..4)) {
        let old = item();
        let names = actions.iter().map(|(path, _)| path.attribute.clone()).collect::<Vec<_>>();
        let update = Update::new(actions, vec![number(1), Value::L(vec![Value::Null])]);
        if let Ok(new) = update.and_then(|update| update.apply(&old)) {
            for name in (old.iter().chain(new.iter()).map(|(name, _)| name)).filter(|name| !names.contains(name)) {
                prop_assert_eq!(old.get(name), new.get(name));
            }
        }
    }

    #[test]
    fn paths_are_refused_if_and_only_if_two_of_them_clash(paths in vec(paths(), 0..6)) {
        let clash = |one: &Path, two: &Path| check_disjoint([one, two].into_iter()).is_err();
        let any_two = (0..paths.len()).any(|at| paths[..at].iter().any(|earlier| clash(earlier, &paths[at])));
        prop_assert_eq!(check_disjoint(paths.iter()).is_err(), any_two);
    }

    #[test]
    fn a_projection_in_any_order_gives_no_part_of_an_item_twice(paths in vec(paths(), 0..12), twice in any::<bool>()) {
        let sent_paths = if twice { [&paths[..], &paths[..]].concat() } else { paths.clone() };
        let found = sent::<Projection>(&sent_paths).unwrap().of(&item());
        prop_assert_eq!(&found, &Projection::new(paths.clone()).of(&item()));
        prop_assert!(item_size(&found) <= item_size(&item()));
        prop_assert_eq!(found.is_empty(), paths.iter().all(|path| path.get(&item()).is_none()));
    }
}
