import java.time.Duration;
import java.util.Collection;
import java.util.Collections;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RBucket;
import org.redisson.api.RLock;
import org.redisson.api.RMapCache;
import org.redisson.api.RStream;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.api.stream.StreamAddArgs;
import org.redisson.api.stream.StreamCreateGroupArgs;
import org.redisson.api.stream.StreamReadGroupArgs;
import org.redisson.config.Config;

/** Redisson with a client on each node: a lock, a map, a queue, a topic, a stream, a rate limiter and a map cache. */
final class WithRedisson {
    private static final int STEPS = 90;
    private static final int PERMITS = 50;

    public static void main(String[] words) throws InterruptedException {
        Cluster.failOnAnyException();
        List<RedissonClient> clients = Cluster.URLS.stream().map(WithRedisson::connect).toList();
        RedissonClient first = clients.get(0);
        RedissonClient second = clients.get(1);
        Queue<Integer> heard = new ConcurrentLinkedQueue<>();
        Queue<Integer> taken = new ConcurrentLinkedQueue<>();
        Queue<Integer> read = new ConcurrentLinkedQueue<>();
        first.getBucket("count").set(0);
        first.getRateLimiter("limiter").trySetRate(RateType.OVERALL, PERMITS, Duration.ofHours(1));
        first.getStream("stream").createGroup(StreamCreateGroupArgs.name("group").makeStream());
        first.getTopic("topic").addListener(Integer.class, (topic, number) -> heard.add(number));
        second.<Integer>getBlockingQueue("queue").subscribeOnElements(number -> {
            taken.add(number);
            return CompletableFuture.completedFuture(null);
        });

        List<Boolean> permits = Cluster.together(STEPS, number -> step(clients.get(number % 2), number, read));

        Cluster.same(Collections.frequency(permits, true), PERMITS);
        Cluster.same(second.getBucket("count").get(), STEPS);
        Cluster.until(() -> heard.size() >= STEPS && taken.size() >= STEPS);
        for (var numbers : List.of(heard, taken, read, second.<String, Integer>getMap("map").readAllValues())) {
            Cluster.same(sorted(numbers), Cluster.range(STEPS));
        }
        Cluster.same(second.getStream("stream").getPendingInfo("group").getTotal(), 0L);
        RMapCache<Integer, Integer> cache = second.getMapCache("cache");
        Cluster.until(() -> cache.readAllValues().size() <= STEPS / 2);
        Cluster.same(sorted(cache.readAllValues()), Cluster.range(STEPS / 2));
        clients.forEach(RedissonClient::shutdown);
    }

    /** Says whether the rate limiter gave a permit. */
    private static boolean step(RedissonClient client, int number, Queue<Integer> read) {
        RLock lock = client.getLock("lock");
        RBucket<Integer> count = client.getBucket("count");
        lock.lock();
        count.set(count.get() + 1);
        lock.unlock();

        Cluster.same(client.getMap("map").putIfAbsent("key" + number, number), null);
        client.getBlockingQueue("queue").add(number);
        Cluster.same(client.getTopic("topic").publish(number), 1L);
        client.getMapCache("cache").fastPut(number, number, number < STEPS / 2 ? 1000 : 1, TimeUnit.SECONDS);

        RStream<String, Integer> stream = client.getStream("stream");
        stream.add(StreamAddArgs.entry("number", number));
        var oneNew = StreamReadGroupArgs.neverDelivered().count(1);
        stream.readGroup("group", client.getId(), oneNew).forEach((id, entry) -> {
            read.add(entry.get("number"));
            Cluster.same(stream.ack("group", id), 1L);
        });
        return client.getRateLimiter("limiter").tryAcquire();
    }

    private static RedissonClient connect(String url) {
        Config config = new Config();
        config.useSingleServer().setAddress(url);
        return Redisson.create(config);
    }

    private static List<Integer> sorted(Collection<Integer> numbers) {
        return numbers.stream().sorted().toList();
    }
}
