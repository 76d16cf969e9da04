import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.Stream;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.event.EventListener;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.session.FindByIndexNameSessionRepository;
import org.springframework.session.Session;
import org.springframework.session.SessionRepository;
import org.springframework.session.data.redis.RedisIndexedSessionRepository;
import org.springframework.session.data.redis.config.annotation.web.http.EnableRedisIndexedHttpSession;
import org.springframework.session.events.AbstractSessionEvent;

/**
 * Spring Session's indexed repository, in an application on each node. It turns keyspace notifications on by itself.
 * Each application hears once of every session that is created, deleted or expired, and finds the rest by their user.
 */
final class WithSpringSession {
    private static final int SESSIONS = 60;
    private static final int USERS = 5;

    private enum Fate { KEPT, DELETED, EXPIRED }

    @EnableRedisIndexedHttpSession
    static class Application {
        final Queue<String> events = new ConcurrentLinkedQueue<>();

        @EventListener
        void hear(AbstractSessionEvent event) {
            events.add(event.getClass().getSimpleName() + " " + event.getSessionId());
        }
    }

    public static void main(String[] words) throws InterruptedException {
        Cluster.failOnAnyException();
        var contexts = Cluster.URLS.stream().map(WithSpringSession::start).toList();
        var stores = contexts.stream().map(context -> context.getBean(RedisIndexedSessionRepository.class)).toList();
        List<String> ids = Cluster.together(SESSIONS, number -> logIn(stores.get(number % 2), number % USERS));

        // Sessions end only now, since a leader that dies takes the notifications that it has not sent with it.
        List<String> expected = new ArrayList<>();
        for (int number = 0; number < SESSIONS; number++) {
            var store = stores.get(1 - number % 2);
            String id = ids.get(number);
            expected.add("SessionCreatedEvent " + id);
            if (fate(number) == Fate.DELETED) {
                store.deleteById(id);
                expected.add("SessionDeletedEvent " + id);
            } else if (fate(number) == Fate.EXPIRED) {
                expireSoon(store, id);
                expected.add("SessionExpiredEvent " + id);
            }
        }
        for (var context : contexts) {
            Queue<String> events = context.getBean(Application.class).events;
            Cluster.until(() -> events.size() >= expected.size());
            Cluster.same(events.stream().sorted().toList(), expected.stream().sorted().toList());
        }
        for (int user : Cluster.range(USERS)) {
            Stream<Integer> own = Cluster.range(SESSIONS).stream().filter(number -> number % USERS == user);
            var kept = own.filter(number -> fate(number) == Fate.KEPT).map(ids::get).toList();
            Cluster.same(stores.get(user % 2).findByPrincipalName("user" + user).keySet(), Set.copyOf(kept));
        }
        contexts.forEach(AnnotationConfigApplicationContext::close);
    }

    private static Fate fate(int number) {
        return Fate.values()[number % 3];
    }

    private static AnnotationConfigApplicationContext start(String url) {
        var context = new AnnotationConfigApplicationContext();
        var address = LettuceConnectionFactory.createRedisConfiguration(url);
        context.registerBean(LettuceConnectionFactory.class, () -> new LettuceConnectionFactory(address));
        context.register(Application.class);
        context.refresh();
        return context;
    }

    private static <S extends Session> String logIn(SessionRepository<S> store, int user) {
        S session = store.createSession();
        session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, "user" + user);
        store.save(session);
        return session.getId();
    }

    private static <S extends Session> void expireSoon(SessionRepository<S> store, String id) {
        S session = store.findById(id);
        session.setLastAccessedTime(Instant.now());
        session.setMaxInactiveInterval(Duration.ofSeconds(1));
        store.save(session);
    }
}
