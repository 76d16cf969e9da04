//! Extracts the tests of keys from a WHERE clause, in disjunctive normal form: an OR of *branches*, each an AND of
//! tests. Every item for which the clause holds passes all tests of some branch. So only the items that the branches
//! select need to be read, and the whole clause then filters them.

use crate::expression::{Condition, Operand, Term, Test, messages as expression_messages};
use crate::limits::{OPERATORS_MAX, STATEMENT_BRANCHES_MAX};
use crate::partiql::messages;
use crate::protocol::error::Result;
use crate::storage::schema::{KeyAttribute, Keys};
use crate::value::Value;

/// A key compared with one constant, or with two for BETWEEN.
#[derive(Clone, Copy)]
pub(super) struct Comparison<'a> {
    pub key: &'a KeyAttribute,
    pub test: Test,
    pub values: [&'a Value; 2],
}

#[derive(Clone, Default)]
pub(super) struct Branch<'a> {
    pub comparisons: Vec<Comparison<'a>>,
    /// The branch has tests besides `comparisons`.
    pub has_more: bool,
    /// One of those other tests is of a key. The ranges of two branches may then overlap although no item passes both.
    pub is_loose: bool,
}

impl<'a> Branch<'a> {
    /// The branch's comparisons of this key attribute.
    pub(super) fn on(&self, key: &KeyAttribute) -> impl Iterator<Item = &Comparison<'a>> {
        self.comparisons.iter().filter(move |own| own.key == key)
    }

    /// The value that the branch requires this key attribute to equal, if any.
    pub(super) fn value_of(&self, key: &KeyAttribute) -> Option<&'a Value> {
        self.on(key).find(|own| own.test == Test::Eq).map(|own| own.values[0])
    }

    /// The values of the partition key; `None` unless the branch fixes all of them.
    pub(super) fn partition(&self, keys: &Keys) -> Option<Vec<&'a Value>> {
        keys.partition.iter().map(|key| self.value_of(key)).collect()
    }

    /// A single branch that selects everything, to replace these branches.
    fn any<'b>(mut branches: impl Iterator<Item = &'b Self>) -> Vec<Self>
    where
        'a: 'b,
    {
        Self::other(branches.any(|branch| branch.is_loose || !branch.comparisons.is_empty()))
    }

    /// A single branch for a test that does not narrow the range of keys.
    fn other(is_loose: bool) -> Vec<Self> {
        vec![Self {
            comparisons: Vec::new(),
            has_more: true,
            is_loose,
        }]
    }

    fn and(&self, other: &Self) -> Self {
        Self {
            comparisons: [&self.comparisons[..], &other.comparisons].concat(),
            has_more: self.has_more || other.has_more,
            is_loose: self.is_loose || other.is_loose,
        }
    }
}

/// The branches of a WHERE clause. There is always at least one.
pub(super) fn of<'a>(condition: Option<&'a Condition>, keys: &'a Keys) -> Result<Vec<Branch<'a>>> {
    let Some(condition) = condition else {
        return Ok(vec![Branch::default()]);
    };
    // A faulty peer may send a longer condition than any statement compiles to.
    if condition.terms.len() > OPERATORS_MAX {
        return Err(expression_messages::too_many_operators(condition.terms.len()));
    }
    let mut stack: Vec<Vec<Branch<'a>>> = Vec::new();
    for term in &condition.terms {
        let mut pop = || stack.pop().ok_or_else(messages::not_a_condition);
        let branches = match term {
            Term::Test(test, operands) => of_test(*test, operands, &condition.constants, keys),
            Term::Not => Branch::any(pop()?.iter()),
            Term::And | Term::Or => {
                let right = pop()?;
                let left = pop()?;
                if *term == Term::And {
                    both(left, right, keys)?
                } else {
                    either(left, right, keys)?
                }
            }
        };
        stack.push(branches);
    }
    stack.pop().ok_or_else(messages::not_a_condition)
}

fn both<'a>(left: Vec<Branch<'a>>, right: Vec<Branch<'a>>, keys: &Keys) -> Result<Vec<Branch<'a>>> {
    if left.len() * right.len() <= STATEMENT_BRANCHES_MAX {
        return Ok(left
            .iter()
            .flat_map(|left| right.iter().map(|right| left.and(right)))
            .collect());
    }
    if are_keyed(&left, keys) || are_keyed(&right, keys) {
        return Err(messages::too_many_reads());
    }
    Ok(Branch::other(true))
}

fn either<'a>(mut left: Vec<Branch<'a>>, right: Vec<Branch<'a>>, keys: &Keys) -> Result<Vec<Branch<'a>>> {
    left.extend(right);
    let is_wide = left.len() > STATEMENT_BRANCHES_MAX;
    if is_wide && are_keyed(&left, keys) {
        return Err(messages::too_many_reads());
    }
    if is_wide || left.iter().all(|branch| branch.comparisons.is_empty()) {
        return Ok(Branch::any(left.iter()));
    }
    Ok(left)
}

fn are_keyed(branches: &[Branch<'_>], keys: &Keys) -> bool {
    branches.iter().all(|branch| branch.partition(keys).is_some())
}

fn of_test<'a>(test: Test, operands: &[Operand], constants: &'a [Value], keys: &'a Keys) -> Vec<Branch<'a>> {
    let comparisons = comparisons(test, operands, constants, keys);
    let branch = |comparison| Branch {
        comparisons: vec![comparison],
        ..Branch::default()
    };
    let is_key = |operand: &Operand| match operand {
        Operand::Path(path) | Operand::Size(path) => keys.has(&path.attribute),
        Operand::Constant(_) => false,
    };
    match comparisons.filter(|all| (1..=STATEMENT_BRANCHES_MAX).contains(&all.len())) {
        Some(comparisons) => comparisons.into_iter().map(branch).collect(),
        None => Branch::other(operands.iter().any(is_key)),
    }
}

/// Turns a test into alternative comparisons of a key, at least one of which holds whenever the test does; `None` if
/// the test selects no ranges of keys.
fn comparisons<'a>(
    test: Test,
    operands: &[Operand],
    constants: &'a [Value],
    keys: &'a Keys,
) -> Option<Vec<Comparison<'a>>> {
    let (test, path, others) = match (operands, test) {
        ([Operand::Path(path), others @ ..], _) => (test, path, others),
        ([_, Operand::Path(path)], _) => (mirrored(test)?, path, &operands[..1]),
        _ => return None,
    };
    let key = keys
        .all()
        .find(|key| key.name == path.attribute && path.steps.is_empty())?;
    let constant = |operand: &Operand| match operand {
        Operand::Constant(position) => constants.get(*position),
        Operand::Path(_) | Operand::Size(_) => None,
    };
    let values: Vec<&Value> = others.iter().map(constant).collect::<Option<_>>()?;
    let comparison = |test, values| Comparison { key, test, values };
    Some(match (test, &values[..]) {
        (Test::In, _) => values.iter().map(|value| comparison(Test::Eq, [*value; 2])).collect(),
        (Test::Between, &[low, high]) => vec![comparison(test, [low, high])],
        (Test::Eq | Test::Lt | Test::Le | Test::Gt | Test::Ge | Test::BeginsWith, &[value]) => {
            vec![comparison(test, [value; 2])]
        }
        _ => return None,
    })
}

/// The same test with its operands swapped.
fn mirrored(test: Test) -> Option<Test> {
    Some(match test {
        Test::Eq => Test::Eq,
        Test::Lt => Test::Gt,
        Test::Le => Test::Ge,
        Test::Gt => Test::Lt,
        Test::Ge => Test::Le,
        _ => return None,
    })
}
