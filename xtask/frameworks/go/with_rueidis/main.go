// rueidis with its client-side cache on each node: every write reaches both caches, before, while and after the leader
// dies. Entries are kept for an hour, so only an invalidation can renew one.
package main

import (
	"context"
	"strconv"
	"time"

	"github.com/redis/rueidis"

	"frameworks/cluster"
)

const keys, rounds = 20, 3

var (
	background = context.Background()
	clients    []rueidis.Client
)

// untilCached waits until both clients give this value from their caches. An absent key is "".
func untilCached(key, expected string) {
	for _, client := range clients {
		cluster.Until(func() bool {
			reply := client.DoCache(background, client.B().Get().Key(key).Cache(), time.Hour)
			value, err := reply.ToString()
			if !rueidis.IsRedisNil(err) {
				cluster.Check(err)
			}
			return reply.IsCacheHit() && value == expected
		})
	}
}

func write(node int, command, key string, arguments ...string) {
	client := clients[node%2]
	cluster.Check(client.Do(background, client.B().Arbitrary(command).Keys(key).Args(arguments...).Build()).Error())
}

func main() {
	for _, url := range cluster.URLs {
		clients = append(clients, cluster.Must(rueidis.NewClient(rueidis.MustParseURL(url))))
	}
	// It is cached under the first leader, and not read again before it changes under the next.
	write(0, "SET", "quiet", "old")
	untilCached("quiet", "old")

	for step := range rounds * keys {
		round, key := step/keys, "key"+strconv.Itoa(step%keys)
		write(round+step, "INCR", key)
		if step == rounds*keys/2 {
			cluster.KillLeader()
		}
		untilCached(key, strconv.Itoa(round+1))
	}

	write(1, "SET", "quiet", "new")
	untilCached("quiet", "new")
	write(0, "DEL", "key0")
	untilCached("key0", "")
	write(1, "SET", "key0", "again")
	untilCached("key0", "again")
	write(0, "PEXPIRE", "key1", "500")
	untilCached("key1", "")
	cluster.Check(clients[0].Do(background, clients[0].B().Flushdb().Build()).Error())
	untilCached("quiet", "")
}
