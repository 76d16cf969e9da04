import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.AttributeDefinition;
import software.amazon.awssdk.services.dynamodb.model.AttributeValue;
import software.amazon.awssdk.services.dynamodb.model.GetRecordsRequest;
import software.amazon.awssdk.services.dynamodb.model.KeySchemaElement;
import software.amazon.awssdk.services.dynamodb.model.Shard;
import software.amazon.awssdk.services.dynamodb.streams.DynamoDbStreamsClient;

/** The SDK for Java: a stream is read from its start while the table is written and the leader dies. */
final class WithJavaStreams {
    private static final int COUNT = 300;
    private static final String TABLE = "java-streamed";
    private static final DynamoDbClient CLIENT = DynamoDbClient.create();
    private static final DynamoDbStreamsClient STREAMS = DynamoDbStreamsClient.create();

    public static void main(String[] words) throws Exception {
        var arn = CLIENT.createTable(table -> table.tableName(TABLE).billingMode("PAY_PER_REQUEST")
                .attributeDefinitions(AttributeDefinition.builder().attributeName("pk").attributeType("S").build())
                .keySchema(KeySchemaElement.builder().attributeName("pk").keyType("HASH").build())
                .streamSpecification(stream -> stream.streamEnabled(true).streamViewType("NEW_IMAGE")))
                .tableDescription().latestStreamArn();
        var readings = STREAMS.describeStream(stream -> stream.streamArn(arn)).streamDescription().shards().stream()
                .map(shard -> CompletableFuture.supplyAsync(() -> read(arn, shard), task -> new Thread(task).start()))
                .toList();
        Cluster.together(COUNT, number -> {
            if (number == COUNT / 3) {
                Cluster.killLeader();
            }
            CLIENT.updateItem(update -> update.tableName(TABLE).key(Map.of("pk", AttributeValue.fromS("counter")))
                    .updateExpression("ADD n :one")
                    .expressionAttributeValues(Map.of(":one", AttributeValue.fromN("1"))));
        });
        CLIENT.updateTable(table -> table.tableName(TABLE).streamSpecification(stream -> stream.streamEnabled(false)));
        var counts = readings.stream().flatMap(reading -> reading.join().stream()).toList();
        Cluster.same(counts, IntStream.rangeClosed(1, COUNT).boxed().toList());
        CLIENT.deleteTable(table -> table.tableName(TABLE));
    }

    /** The counts in all records, until the shard ends. */
    private static List<Integer> read(String arn, Shard shard) {
        var iterator = STREAMS.getShardIterator(
                start -> start.streamArn(arn).shardId(shard.shardId()).shardIteratorType("TRIM_HORIZON"))
                .shardIterator();
        var counts = new ArrayList<Integer>();
        while (iterator != null) {
            var page = STREAMS.getRecords(GetRecordsRequest.builder().shardIterator(iterator).limit(7).build());
            page.records().forEach(record -> counts.add(Integer.valueOf(record.dynamodb().newImage().get("n").n())));
            iterator = page.nextShardIterator();
        }
        return counts;
    }
}
