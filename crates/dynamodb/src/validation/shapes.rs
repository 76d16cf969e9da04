//! The terms in which the model is written.

pub(super) struct Input {
    pub operation: &'static str,
    pub validator: Validator,
    /// In the order in which AWS lists their errors.
    pub members: &'static [Member],
}

/// AWS has several validators, which word and order the same violations differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Validator {
    /// All violations together.
    Plain,
    /// The table's name alone, and then all others together.
    Table,
    /// The newer one of the operations on items, which tells one kind of violation at a time.
    Read,
    /// As `Read`, with "1 validation error detected" before every text.
    Write,
    /// As `Write`, with all that is wrong with the table's name.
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
    /// In the order in which AWS's error lists them.
    Choice(&'static [&'static str]),
    /// Of a table or an index.
    Name,
    NameOrArn,
    AttributeName,
    /// A token of whole groups of 16 hexadecimal digits.
    Hexadecimal(Bounds),
    Blob,
    /// Only its types are the model's matter. `Value::from_json` checks the rest.
    AttributeValue,
    List(&'static Shape, Bounds),
    /// By the name of an attribute or a placeholder.
    Map(&'static Shape),
    /// By a table's name or ARN.
    Tables(&'static Shape, Bounds),
    /// With the name of its class, which errors tell.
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
