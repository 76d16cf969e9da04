import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisCommandExecutionException;
import io.lettuce.core.RedisURI;
import io.lettuce.core.cluster.api.sync.RedisClusterCommands;
import io.lettuce.core.codec.StringCodec;
import io.lettuce.core.masterreplica.MasterReplica;
import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Set;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClusterClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.SslOptions;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.exceptions.JedisAccessControlException;

/** Jedis and Lettuce with TLS and a key. The driver's side is described in xtask/src/frameworks/secured.rs. */
final class Secured {
    private static final String HOST = System.getenv("HOST");
    private static final int PORT = Integer.parseInt(System.getenv("PORT"));
    private static final String KEY = System.getenv("KEY");
    private static final String NAME = System.getenv("NAME");

    public static void main(String[] words) throws Exception {
        trustTheCluster();
        if (words[1].equals("jedis")) {
            jedis(words[0]);
        } else {
            lettuce(words[0]);
        }
        System.exit(0);
    }

    private static void trustTheCluster() throws Exception {
        var store = KeyStore.getInstance("JKS");
        store.load(null, null);
        try (var in = new FileInputStream(System.getenv("CA_FILE")); var out = new java.io.FileOutputStream("trusted.jks")) {
            store.setCertificateEntry("torc", CertificateFactory.getInstance("X.509").generateCertificate(in));
            store.store(out, new char[0]);
        }
        System.setProperty("javax.net.ssl.trustStore", "trusted.jks");
    }

    private static void jedis(String way) {
        var node = new HostAndPort(HOST, PORT);
        var secured = DefaultJedisClientConfig.builder().sslOptions(SslOptions.builder().build()).password(KEY).build();
        UnifiedJedis client = switch (way) {
            case "sentinel" -> RedisSentinelClient.builder().masterName("mymaster").sentinels(Set.of(node))
                    .sentinelClientConfig(secured).clientConfig(secured).build();
            case "cluster" -> RedisClusterClient.builder().nodes(Set.of(node)).clientConfig(secured).build();
            default -> redis.clients.jedis.RedisClient.builder().hostAndPort(node).clientConfig(secured).build();
        };
        client.sadd("done", NAME);
        try {
            client.publish("forbidden", "m");
        } catch (JedisAccessControlException error) {
            System.out.println(error.getMessage());
        }
    }

    private static void lettuce(String way) {
        var node = RedisURI.Builder.redis(HOST, PORT).withSsl(true).withPassword(KEY.toCharArray()).build();
        RedisClusterCommands<String, String> client = switch (way) {
            case "sentinel" -> {
                var uri = RedisURI.builder().withSentinelMasterId("mymaster").withSentinel(node).withSsl(true)
                        .withPassword(KEY.toCharArray()).build();
                // This kind of connection subscribes to Sentinel's events.
                var connection = MasterReplica.connect(RedisClient.create(), StringCodec.UTF8, uri);
                connection.setReadFrom(ReadFrom.UPSTREAM);
                yield connection.sync();
            }
            case "cluster" -> io.lettuce.core.cluster.RedisClusterClient.create(node).connect().sync();
            default -> RedisClient.create(node).connect().sync();
        };
        client.sadd("done", NAME);
        try {
            client.publish("forbidden", "m");
        } catch (RedisCommandExecutionException error) {
            System.out.println(error.getMessage());
        }
    }
}
