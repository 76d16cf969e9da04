import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.function.IntConsumer;
import java.util.stream.IntStream;

/** What the Java programs share. The driver names the leader's process, and the balancer in AWS_ENDPOINT_URL. */
final class Cluster {
    static void killLeader() {
        ProcessHandle.of(Long.parseLong(System.getenv("LEADER_PID"))).orElseThrow().destroyForcibly();
    }

    static void same(Object found, Object expected) {
        if (!expected.equals(found)) {
            throw new AssertionError("found " + found + ", expected " + expected);
        }
    }

    /** Runs work(0) to work(count - 1) in eight threads, and fails if one of them does. */
    static void together(int count, IntConsumer work) throws Exception {
        var threads = Executors.newFixedThreadPool(8);
        try {
            var tasks = IntStream.range(0, count).<Callable<Object>>mapToObj(
                    number -> Executors.callable(() -> work.accept(number)));
            for (var result : threads.invokeAll(tasks.toList())) {
                result.get();
            }
        } finally {
            threads.shutdown();
        }
    }
}
