import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.BooleanSupplier;
import java.util.function.IntFunction;
import java.util.stream.IntStream;

/** What the Java programs share. The driver names the leader's process and the two other nodes. */
final class Cluster {
    static final List<String> URLS = List.of(System.getenv("REDIS_URLS").split(" "));

    private Cluster() {}

    /** An exception that nothing catches ends the program, whatever threads its libraries have. */
    static void failOnAnyException() {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
    }

    static void same(Object found, Object expected) {
        if (!Objects.equals(found, expected)) {
            throw new AssertionError("found " + found + ", expected " + expected);
        }
    }

    static void until(BooleanSupplier isDone) throws InterruptedException {
        for (Instant deadline = Instant.now().plusSeconds(120); !isDone.getAsBoolean(); Thread.sleep(50)) {
            if (Instant.now().isAfter(deadline)) {
                throw new AssertionError("it did not happen in time");
            }
        }
    }

    static List<Integer> range(int count) {
        return IntStream.range(0, count).boxed().toList();
    }

    /** The results of work(0) to work(count - 1), from eight threads. The leader dies after a third. */
    static <T> List<T> together(int count, IntFunction<T> work) {
        ExecutorService threads = Executors.newFixedThreadPool(8);
        var results = range(count).stream().map(number -> CompletableFuture.supplyAsync(() -> {
            if (number == count / 3) {
                ProcessHandle.of(Long.parseLong(System.getenv("LEADER_PID"))).orElseThrow().destroyForcibly();
            }
            return work.apply(number);
        }, threads)).toList();
        threads.shutdown();
        return results.stream().map(CompletableFuture::join).toList();
    }
}
