//! The *inputs* (request fields, with their types and constraints) of DynamoDB's operations on items. Members are in
//! the order in which AWS lists their errors.
//!
//! Each input names the validator of AWS whose errors it imitates. `Plain` reports all violations together. `Read`,
//! `Write` and `Update` report one kind of violation at a time, in slightly different words (`shapes.rs`).

use crate::validation::shapes::Shape::{
    self, AttributeName, AttributeValue, Blob, Bool, Choice, Integer, List, Map, Name, NameOrArn, Structure, Tables,
    Text,
};
use crate::validation::shapes::Validator::{Plain, Read, Update, Write};
use crate::validation::shapes::{ANY, Bounds, FROM_ONE, Input, Member, TEXT, input, optional, required};

pub(super) const INPUTS: &[Input] = &[
    input(
        "GetItem",
        Read,
        &[CAPACITY, ATTRIBUTES_TO_GET, TABLE, KEY, CONSISTENT, PROJECTION, NAMES],
    ),
    input("PutItem", Write, PUT_ITEM),
    input("UpdateItem", Update, UPDATE_ITEM),
    input("DeleteItem", Write, DELETE_ITEM),
    input("Query", Read, QUERY),
    input("Scan", Read, SCAN),
    input("BatchGetItem", Read, &[READS_BY_TABLE, CAPACITY]),
    input("BatchWriteItem", Plain, &[WRITES_BY_TABLE, CAPACITY, METRICS]),
    input("TransactGetItems", Plain, &[GETS, CAPACITY]),
    input("TransactWriteItems", Plain, &[TOKEN, ACTIONS, CAPACITY, METRICS]),
    input("ExecuteStatement", Plain, EXECUTE_STATEMENT),
    input("BatchExecuteStatement", Plain, &[BATCH_STATEMENTS, CAPACITY]),
    input("ExecuteTransaction", Plain, &[TOKEN, TRANSACT_STATEMENTS, CAPACITY]),
];

/// The members of an attribute value. The commonest come first, since they are searched in order.
pub(super) const ATTRIBUTE_VALUE: &[Member] = &[
    optional("S", TEXT),
    optional("N", TEXT),
    optional("M", ATTRIBUTES),
    optional("L", List(&AttributeValue, ANY)),
    optional("BOOL", Bool),
    optional("B", Blob),
    optional("NULL", Bool),
    optional("SS", List(&TEXT, ANY)),
    optional("NS", List(&TEXT, ANY)),
    optional("BS", List(&Blob, ANY)),
];
const ATTRIBUTES: Shape = Map(&AttributeValue);

const TABLE: Member = required("TableName", NameOrArn);
const KEY: Member = required("Key", ATTRIBUTES);
const ITEM: Member = required("Item", ATTRIBUTES);
const CONSISTENT: Member = optional("ConsistentRead", Bool);
const TOKEN: Member = optional("ClientRequestToken", Text(Bounds(1, 36)));

const CAPACITY: Member = optional("ReturnConsumedCapacity", Choice(&["INDEXES", "TOTAL", "NONE"]));
const METRICS: Member = optional("ReturnItemCollectionMetrics", Choice(&["SIZE", "NONE"]));
const ON_FAILURE: Member = optional("ReturnValuesOnConditionCheckFailure", Choice(&["ALL_OLD", "NONE"]));
const RETURNS: Member = optional(
    "ReturnValues",
    Choice(&["ALL_NEW", "UPDATED_OLD", "ALL_OLD", "NONE", "UPDATED_NEW"]),
);

const CONDITION: Member = optional("ConditionExpression", TEXT);
const FILTER: Member = optional("FilterExpression", TEXT);
const PROJECTION: Member = optional("ProjectionExpression", TEXT);
const NAMES: Member = optional("ExpressionAttributeNames", Map(&AttributeName));
const VALUES: Member = optional("ExpressionAttributeValues", ATTRIBUTES);

const ATTRIBUTES_TO_GET: Member = optional("AttributesToGet", List(&AttributeName, FROM_ONE));
const JOINED_BY: Member = optional("ConditionalOperator", Choice(&["OR", "AND"]));
const VALUE: Member = optional("Value", AttributeValue);
const OPERANDS: Member = optional("AttributeValueList", List(&AttributeValue, ANY));
#[rustfmt::skip]
const COMPARISON: Shape = Choice(&[
    "IN", "NULL", "BETWEEN", "LT", "NOT_CONTAINS", "EQ", "GT", "NOT_NULL", "NE", "LE", "BEGINS_WITH", "GE", "CONTAINS",
]);
const CONDITIONS: Shape = Map(&Structure(
    "Condition",
    &[OPERANDS, required("ComparisonOperator", COMPARISON)],
));
const EXPECTATION: &[Member] = &[
    OPERANDS,
    optional("ComparisonOperator", COMPARISON),
    optional("Exists", Bool),
    VALUE,
];
const EXPECTED: Member = optional("Expected", Map(&Structure("ExpectedAttributeValue", EXPECTATION)));
const ATTRIBUTE_UPDATE: &[Member] = &[optional("Action", Choice(&["ADD", "DELETE", "PUT"])), VALUE];
const ATTRIBUTE_UPDATES: Member = optional(
    "AttributeUpdates",
    Map(&Structure("AttributeValueUpdate", ATTRIBUTE_UPDATE)),
);

#[rustfmt::skip]
const PUT_ITEM: &[Member] = &[
    CAPACITY, TABLE, ITEM, JOINED_BY, EXPECTED, RETURNS, METRICS, ON_FAILURE, CONDITION, NAMES, VALUES,
];
#[rustfmt::skip]
const DELETE_ITEM: &[Member] = &[
    CAPACITY, TABLE, RETURNS, METRICS, JOINED_BY, KEY, EXPECTED, ON_FAILURE, CONDITION, NAMES, VALUES,
];
#[rustfmt::skip]
const UPDATE_ITEM: &[Member] = &[
    CAPACITY, TABLE, RETURNS, METRICS, JOINED_BY, KEY, EXPECTED, ATTRIBUTE_UPDATES, ON_FAILURE, CONDITION, NAMES,
    VALUES, optional("UpdateExpression", TEXT),
];

const INDEX: Member = optional("IndexName", Name);
const LIMIT: Member = optional("Limit", Integer(FROM_ONE));
const START: Member = optional("ExclusiveStartKey", ATTRIBUTES);
const SELECT: Member = optional(
    "Select",
    Choice(&[
        "SPECIFIC_ATTRIBUTES",
        "COUNT",
        "ALL_ATTRIBUTES",
        "ALL_PROJECTED_ATTRIBUTES",
    ]),
);
#[rustfmt::skip]
const QUERY: &[Member] = &[
    SELECT, INDEX, CAPACITY, optional("QueryFilter", CONDITIONS), TABLE, JOINED_BY, ATTRIBUTES_TO_GET, LIMIT,
    optional("KeyConditions", CONDITIONS), START, CONSISTENT, optional("ScanIndexForward", Bool),
    optional("KeyConditionExpression", TEXT), FILTER, PROJECTION, NAMES, VALUES,
];
#[rustfmt::skip]
const SCAN: &[Member] = &[
    SELECT, INDEX, optional("TotalSegments", Integer(Bounds(1, 1_000_000))), CAPACITY, TABLE, JOINED_BY,
    optional("ScanFilter", CONDITIONS), optional("Segment", Integer(Bounds(0, 999_999))), LIMIT, ATTRIBUTES_TO_GET,
    START, CONSISTENT, FILTER, PROJECTION, NAMES, VALUES,
];

const KEYS: Member = required("Keys", List(&ATTRIBUTES, Bounds(1, 100)));
const READS: Shape = Structure(
    "KeysAndAttributes",
    &[KEYS, ATTRIBUTES_TO_GET, CONSISTENT, PROJECTION, NAMES],
);
const READS_BY_TABLE: Member = required("RequestItems", Tables(&READS, Bounds(1, 100)));
const WRITE: &[Member] = &[
    optional("DeleteRequest", Structure("DeleteRequest", &[KEY])),
    optional("PutRequest", Structure("PutRequest", &[ITEM])),
];
const WRITES: Shape = List(&Structure("WriteRequest", WRITE), Bounds(1, 25));
const WRITES_BY_TABLE: Member = required("RequestItems", Tables(&WRITES, Bounds(1, 25)));

const TRANSACTION: Bounds = Bounds(1, 100);
const GET: Member = required("Get", Structure("Get", &[KEY, TABLE, PROJECTION, NAMES]));
const GETS: Member = required(
    "TransactItems",
    List(&Structure("TransactGetItem", &[GET]), TRANSACTION),
);
const CHECK: &[Member] = &[
    KEY,
    TABLE,
    required("ConditionExpression", TEXT),
    NAMES,
    VALUES,
    ON_FAILURE,
];
const PUT: &[Member] = &[ITEM, TABLE, CONDITION, NAMES, VALUES, ON_FAILURE];
const DELETE: &[Member] = &[KEY, TABLE, CONDITION, NAMES, VALUES, ON_FAILURE];
const UPDATE: &[Member] = &[
    KEY,
    required("UpdateExpression", TEXT),
    TABLE,
    CONDITION,
    NAMES,
    VALUES,
    ON_FAILURE,
];
const ACTION: &[Member] = &[
    optional("ConditionCheck", Structure("ConditionCheck", CHECK)),
    optional("Put", Structure("Put", PUT)),
    optional("Delete", Structure("Delete", DELETE)),
    optional("Update", Structure("Update", UPDATE)),
];
const ACTIONS: Member = required(
    "TransactItems",
    List(&Structure("TransactWriteItem", ACTION), TRANSACTION),
);

const STATEMENT: Member = required("Statement", Text(Bounds(1, 8_192)));
const PARAMETERS: Member = optional("Parameters", List(&AttributeValue, FROM_ONE));
const NEXT_TOKEN: Member = optional("NextToken", Text(Bounds(1, 32_768)));
const EXECUTE_STATEMENT: &[Member] = &[
    STATEMENT, PARAMETERS, CONSISTENT, NEXT_TOKEN, CAPACITY, LIMIT, ON_FAILURE,
];
const BATCH_STATEMENT: Shape = Structure(
    "BatchStatementRequest",
    &[STATEMENT, PARAMETERS, CONSISTENT, ON_FAILURE],
);
const BATCH_STATEMENTS: Member = required("Statements", List(&BATCH_STATEMENT, Bounds(1, 25)));
const TRANSACT_STATEMENT: Shape = Structure("ParameterizedStatement", &[STATEMENT, PARAMETERS, ON_FAILURE]);
const TRANSACT_STATEMENTS: Member = required("TransactStatements", List(&TRANSACT_STATEMENT, TRANSACTION));
