import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.AttributeDefinition;
import software.amazon.awssdk.services.dynamodb.model.AttributeValue;
import software.amazon.awssdk.services.dynamodb.model.CancellationReason;
import software.amazon.awssdk.services.dynamodb.model.KeySchemaElement;
import software.amazon.awssdk.services.dynamodb.model.TransactWriteItem;
import software.amazon.awssdk.services.dynamodb.model.TransactionCanceledException;

/** The SDK for Java: a counter, conditional puts and transfers go on through the kill, and each counts once. */
final class WithJava {
    private static final int COUNT = 240;
    private static final String TABLE = "java";
    private static final DynamoDbClient CLIENT = DynamoDbClient.create();

    public static void main(String[] words) throws Exception {
        CLIENT.createTable(table -> table.tableName(TABLE).billingMode("PAY_PER_REQUEST")
                .attributeDefinitions(
                        AttributeDefinition.builder().attributeName("pk").attributeType("S").build(),
                        AttributeDefinition.builder().attributeName("sk").attributeType("N").build())
                .keySchema(
                        KeySchemaElement.builder().attributeName("pk").keyType("HASH").build(),
                        KeySchemaElement.builder().attributeName("sk").keyType("RANGE").build()));
        CLIENT.waiter().waitUntilTableExists(table -> table.tableName(TABLE));
        Cluster.together(COUNT, WithJava::work);

        var absent = TransactWriteItem.builder().conditionCheck(
                check -> check.tableName(TABLE).key(key("orders", 1)).conditionExpression("attribute_not_exists(pk)"));
        try {
            CLIENT.transactWriteItems(all -> all.transactItems(add("to", 1), absent.build()));
            throw new AssertionError("a false condition has held");
        } catch (TransactionCanceledException cancelled) {
            var codes = cancelled.cancellationReasons().stream().map(CancellationReason::code).toList();
            Cluster.same(codes, List.of("None", "ConditionalCheckFailed"));
        }
        Cluster.same(List.of(total("counter"), total("from"), total("to")), List.of(COUNT, -2 * COUNT, 2 * COUNT));
        var orders = CLIENT.queryPaginator(query -> query.tableName(TABLE).limit(50).keyConditionExpression("pk = :pk")
                .expressionAttributeValues(Map.of(":pk", AttributeValue.fromS("orders"))));
        var tickets = orders.items().stream().map(order -> integer(order.get("sk"))).toList();
        Cluster.same(tickets, IntStream.rangeClosed(1, COUNT).boxed().toList());
        CLIENT.deleteTable(table -> table.tableName(TABLE));
    }

    private static void work(int turn) {
        if (turn == COUNT / 3) {
            Cluster.killLeader();
        }
        var counted = CLIENT.updateItem(update -> update.tableName(TABLE).key(key("counter", 0)).returnValues("ALL_NEW")
                .updateExpression("ADD n :one").expressionAttributeValues(Map.of(":one", number(1))));
        var order = key("orders", integer(counted.attributes().get("n")));
        CLIENT.putItem(put -> put.tableName(TABLE).item(order).conditionExpression("attribute_not_exists(pk)"));
        CLIENT.transactWriteItems(all -> all.transactItems(add("from", -2), add("to", 2)));
    }

    private static TransactWriteItem add(String pk, int amount) {
        return TransactWriteItem.builder().update(update -> update.tableName(TABLE).key(key(pk, 0))
                .updateExpression("ADD n :amount").expressionAttributeValues(Map.of(":amount", number(amount))))
                .build();
    }

    private static int total(String pk) {
        var found = CLIENT.getItem(get -> get.tableName(TABLE).key(key(pk, 0)).consistentRead(true));
        return integer(found.item().get("n"));
    }

    private static Map<String, AttributeValue> key(String pk, int sk) {
        return Map.of("pk", AttributeValue.fromS(pk), "sk", number(sk));
    }

    private static AttributeValue number(int value) {
        return AttributeValue.fromN(Integer.toString(value));
    }

    private static int integer(AttributeValue value) {
        return Integer.parseInt(value.n());
    }
}
