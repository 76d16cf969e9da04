import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import java.time.Duration;
import java.util.List;
import java.util.Scanner;
import java.util.Set;
import java.util.function.BiConsumer;
import java.util.stream.Stream;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisSentinelClient;

/** Jedis and Lettuce, through Sentinel or as cluster clients. The driver's side is described in xtask/src/frameworks/subject.rs. */
final class Clients {
    private static final List<HostAndPort> NODES = Stream.of(System.getenv("NODES").split(" ")).map(HostAndPort::from).toList();

    public static void main(String[] words) {
        BiConsumer<String, String> add = switch (words[0]) {
            case "jedis-sentinel" -> RedisSentinelClient.builder().masterName("mymaster").sentinels(Set.copyOf(NODES)).build()::sadd;
            case "jedis-cluster" -> redis.clients.jedis.RedisClusterClient.builder().nodes(Set.copyOf(NODES)).build()::sadd;
            case "lettuce-sentinel" -> lettuceSentinel();
            case "lettuce-cluster" -> lettuceCluster();
            default -> throw new IllegalArgumentException(words[0]);
        };
        for (Scanner lines = new Scanner(System.in); lines.hasNext(); ) {
            String number = lines.next();
            try {
                add.accept(System.getenv("NAME"), number);
                System.out.println("ok " + number);
            } catch (RuntimeException error) {
                System.out.println("error " + number + " " + error);
            }
        }
    }

    private static BiConsumer<String, String> lettuceSentinel() {
        RedisURI.Builder uri = RedisURI.builder().withSentinelMasterId("mymaster");
        NODES.forEach(node -> uri.withSentinel(node.getHost(), node.getPort()));
        return RedisClient.create(uri.build()).connect().sync()::sadd;
    }

    private static BiConsumer<String, String> lettuceCluster() {
        var uris = NODES.stream().map(node -> RedisURI.create(node.getHost(), node.getPort())).toList();
        uris.forEach(uri -> uri.setTimeout(Duration.ofSeconds(5)));
        var client = io.lettuce.core.cluster.RedisClusterClient.create(uris);
        var refresh = ClusterTopologyRefreshOptions.builder().enablePeriodicRefresh(Duration.ofSeconds(1));
        client.setOptions(ClusterClientOptions.builder().topologyRefreshOptions(refresh.build()).build());
        return client.connect().sync()::sadd;
    }
}
