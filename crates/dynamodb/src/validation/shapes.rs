//! The types in which AWS's model of the DynamoDB API is written down here. An operation's *input* is the JSON object
//! of its request, a *member* is a field of an object, and a *shape* is a member's type with its constraints.

pub(super) struct Input {
    pub operation: &'static str,
    pub validator: Validator,
    /// The members, in the order in which AWS lists their errors.
    pub members: &'static [Member],
}

/// AWS has several validators, which word and order the same violations differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validator {
    /// Reports all violations together.
    Plain,
    /// Reports violations of the table's name alone. If there are none, it reports all others together.
    Table,
    /// The newer validator of the operations on items, which reports one kind of violation at a time.
    Read,
    /// As `Read`, with "1 validation error detected" before every text.
    Write,
    /// As `Write`, but reports all violations of the table's name together.
    Update,
}

pub(super) struct Member {
    pub name: &'static str,
    pub shape: Shape,
    pub is_required: bool,
}

/// The least and the greatest number, or length.
#[derive(Clone, Copy)]
pub(super) struct Bounds(pub i64, pub i64);

pub(super) const ANY: Bounds = Bounds(i64::MIN, i64::MAX);
pub(super) const FROM_ONE: Bounds = Bounds(1, i64::MAX);

#[derive(Clone, Copy)]
pub(super) enum Shape {
    Bool,
    Integer(Bounds),
    Long(Bounds),
    Time,
    Text(Bounds),
    /// An enum, with its values in the order in which AWS's error lists them.
    Choice(&'static [&'static str]),
    /// The name of a table or an index.
    Name,
    NameOrArn,
    AttributeName,
    /// A token of whole groups of 16 hexadecimal digits.
    Hexadecimal(Bounds),
    Blob,
    /// The model checks only the JSON types of an attribute value. `Value::from_json` checks the rest.
    AttributeValue,
    List(&'static Shape, Bounds),
    /// A map whose keys are attribute names or placeholders.
    Map(&'static Shape),
    /// A map whose keys are table names or ARNs.
    Tables(&'static Shape, Bounds),
    /// A structure, with the name of its Java class at AWS, which errors quote.
    Structure(&'static str, &'static [Member]),
}

pub(super) const TEXT: Shape = Shape::Text(ANY);

pub(super) const fn input(operation: &'static str, validator: Validator, members: &'static [Member]) -> Input {
    Input {
        operation,
        validator,
        members,
    }
}

pub(super) const fn required(name: &'static str, shape: Shape) -> Member {
    Member {
        name,
        shape,
        is_required: true,
    }
}

pub(super) const fn optional(name: &'static str, shape: Shape) -> Member {
    Member {
        name,
        shape,
        is_required: false,
    }
}
