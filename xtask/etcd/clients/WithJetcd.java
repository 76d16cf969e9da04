import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.election.NoLeaderException;
import io.etcd.jetcd.options.WatchOption;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;

/** jetcd's locks, its elections, and thousands of watches. The arguments are the endpoints. */
public final class WithJetcd {
  private static final int WATCHES = 5_000;
  private static final int LOCKERS = 4;
  private static final int ROUNDS = 25;

  private WithJetcd() {}

  public static void main(String[] endpoints) {
    try (Client client = Client.builder().endpoints(endpoints).build()) {
      countUnderLock(client);
      elect(client);
      watchMany(client);
    } catch (Exception | AssertionError failure) {
      failure.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  private static void countUnderLock(Client client) throws Exception {
    get(client.getKVClient().put(bytes("count"), bytes("0")));
    Callable<Void> locker = () -> {
      long lease = lease(client);
      for (int round = 0; round < ROUNDS; round++) {
        ByteSequence key = get(client.getLockClient().lock(bytes("counting"), lease)).getKey();
        get(client.getKVClient().put(bytes("count"), bytes(String.valueOf(count(client) + 1))));
        get(client.getLockClient().unlock(key));
      }
      return null;
    };
    var lockers = Executors.newFixedThreadPool(LOCKERS);
    for (Future<Void> ended : lockers.invokeAll(Collections.nCopies(LOCKERS, locker))) {
      ended.get();
    }
    check(count(client) == LOCKERS * ROUNDS, "two have held the lock at once");
  }

  private static void elect(Client client) throws Exception {
    Election election = client.getElectionClient();
    ByteSequence name = bytes("chief");
    try {
      get(election.leader(name));
      check(false, "there is a leader before the first campaign");
    } catch (ExecutionException refused) {
      check(refused.getCause() instanceof NoLeaderException, refused.toString());
    }
    var first = get(election.campaign(name, lease(client), bytes("ana"))).getLeader();
    var seen = new LinkedBlockingQueue<String>();
    election.observe(name, new Election.Listener() {
      @Override
      public void onNext(LeaderResponse response) {
        seen.add(response.getKv().getValue().toString(UTF_8));
      }

      @Override
      public void onError(Throwable error) {
        seen.add(error.toString());
      }

      @Override
      public void onCompleted() {
        seen.add("the end");
      }
    });
    check("ana".equals(seen.poll(30, SECONDS)), "the first leader is not observed");
    var second = election.campaign(name, lease(client), bytes("ben"));
    get(election.proclaim(first, bytes("again")));
    check("again".equals(seen.poll(30, SECONDS)) && !second.isDone(), "the proclamation is not observed");
    get(election.resign(first));
    get(second);
    check("ben".equals(seen.poll(30, SECONDS)), "the second leader is not observed");
  }

  /** jetcd opens a stream for each watch. */
  private static void watchMany(Client client) throws Exception {
    long revision = get(client.getKVClient().put(bytes("begun"), bytes(""))).getHeader().getRevision();
    var option = WatchOption.builder().withRevision(revision).build();
    var missing = new CountDownLatch(WATCHES);
    List<ByteSequence> keys = new ArrayList<>();
    for (int number = 0; number < WATCHES; number++) {
      keys.add(bytes("watched/" + number));
      client.getWatchClient().watch(keys.get(number), option, response -> {
        response.getEvents().forEach(event -> missing.countDown());
      });
    }
    for (ByteSequence key : keys) {
      get(client.getKVClient().put(key, bytes("1")));
    }
    check(missing.await(60, SECONDS), missing.getCount() + " watches lack their event");
  }

  private static int count(Client client) throws Exception {
    return Integer.parseInt(get(client.getKVClient().get(bytes("count"))).getKvs().get(0).getValue().toString(UTF_8));
  }

  private static long lease(Client client) throws Exception {
    return get(client.getLeaseClient().grant(300)).getID();
  }

  private static <T> T get(Future<T> response) throws Exception {
    return response.get(60, SECONDS);
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static void check(boolean holds, String otherwise) {
    if (!holds) {
      throw new AssertionError(otherwise);
    }
  }
}
