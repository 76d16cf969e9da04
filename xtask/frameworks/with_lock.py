"""redis-py's Lock guards a counter that is read and written in two steps. Another lock is held all the while."""

from cluster import PATIENCE_S, connect, same, together

ROUNDS = 150
clients = [connect(0), connect(1)]


def add_one(number):
    client = clients[number % 2]
    with client.lock("guard", timeout=PATIENCE_S, sleep=0.01) as lock:
        count = int(client.get("count") or 0)
        lock.extend(1)
        lock.reacquire()
        client.set("count", count + 1)
    return count


with clients[0].lock("held", timeout=10 * PATIENCE_S):
    same(clients[0].lock("abandoned", timeout=2).acquire(blocking=False), True)
    same(sorted(together(ROUNDS, add_one)), list(range(ROUNDS)))
    same(clients[1].lock("held").acquire(blocking=False), False)
same(clients[1].exists("held", "guard"), 0)
same(clients[1].lock("abandoned").acquire(blocking_timeout=PATIENCE_S), True)
