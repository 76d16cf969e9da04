import com.amazonaws.services.dynamodbv2.AcquireLockOptions;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBLockClient;
import com.amazonaws.services.dynamodbv2.AmazonDynamoDBLockClientOptions;
import com.amazonaws.services.dynamodbv2.CreateDynamoDBTableOptions;
import java.io.IOException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.ProvisionedThroughput;

/** Amazon's lock client: a lock is held through the kill for longer than its lease, and never has two holders. */
final class WithJavaLock {
    private static final int CLIENTS = 4;
    private static final int TURNS = 5;
    /** The library's default lease is 20 s. Only heartbeats keep the lock for longer. */
    private static final long LONG_HOLD_MS = 25_000;
    private static final String TABLE = "java-locks";
    private static final DynamoDbClient PLAIN = DynamoDbClient.create();
    private static final AtomicInteger HOLDERS = new AtomicInteger();
    private static final AtomicInteger TAKEN = new AtomicInteger();

    public static void main(String[] words) throws Exception {
        var throughput = ProvisionedThroughput.builder().readCapacityUnits(5L).writeCapacityUnits(5L).build();
        AmazonDynamoDBLockClient.createLockTableInDynamoDB(
                CreateDynamoDBTableOptions.builder(PLAIN, throughput, TABLE).build());
        PLAIN.waiter().waitUntilTableExists(table -> table.tableName(TABLE));
        Cluster.together(CLIENTS, number -> {
            var options = AmazonDynamoDBLockClientOptions.builder(DynamoDbClient.create(), TABLE).build();
            try (var client = new AmazonDynamoDBLockClient(options)) {
                for (int turn = 0; turn < TURNS; turn++) {
                    hold(client);
                    Thread.sleep(200);
                }
            } catch (IOException | InterruptedException error) {
                throw new AssertionError(error);
            }
        });
        Cluster.same(TAKEN.get(), CLIENTS * TURNS);
        Cluster.same(PLAIN.scan(scan -> scan.tableName(TABLE).consistentRead(true)).count(), 0);
        PLAIN.deleteTable(table -> table.tableName(TABLE));
    }

    private static void hold(AmazonDynamoDBLockClient client) throws InterruptedException {
        var lock = client.acquireLock(AcquireLockOptions.builder("leader").withTimeUnit(TimeUnit.MILLISECONDS)
                .withRefreshPeriod(200L).withAdditionalTimeToWaitForLock(300_000L).build());
        Cluster.same(HOLDERS.incrementAndGet(), 1);
        if (TAKEN.incrementAndGet() == CLIENTS) {
            Cluster.killLeader();
            Thread.sleep(LONG_HOLD_MS);
        }
        Thread.sleep(50);
        Cluster.same(lock.isExpired(), false);
        Cluster.same(HOLDERS.decrementAndGet(), 0);
        Cluster.same(client.releaseLock(lock), true);
    }
}
