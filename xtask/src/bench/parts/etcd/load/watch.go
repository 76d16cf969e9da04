package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const watched = "watched"

// Waits for the next change, and says how many have come.
type watcher func() int

// One caller writes a key at the fixed rate. Each watcher has a connection of its own, as a program of its own would. A
// latency runs from the start of a write to its arrival at one watcher.
func watch(ctx context.Context, target store, value string) {
	nodes := strings.Split(*watchAddresses, ",")
	open := map[string]func(string) watcher{"etcd": watchEtcd, "torc": watchTorc}
	watchers := make([]watcher, *clients)
	for at := range watchers {
		watchers[at] = open[*kind](nodes[at%len(nodes)])
	}
	measured := time.Duration(*seconds * float64(time.Second))
	warmUp, start := measured/4, time.Now()
	next, begun := schedule(start, warmUp+measured), make([]time.Duration, int(*rate*(warmUp+measured).Seconds()))
	written := make(chan struct{})
	go func() {
		defer close(written)
		for number := range begun {
			begun[number], _ = next()
			check(target.set(ctx, 0, watched, value))
		}
	}()
	calls := make([][]call, *clients)
	together(func(client int) {
		for len(calls[client]) < len(begun) {
			for range watchers[client]() {
				calls[client] = append(calls[client], call{answered: time.Since(start)})
			}
		}
	})
	<-written
	for _, own := range calls {
		for number := range own {
			own[number].due = begun[number]
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(summarise(slices.Concat(calls...), warmUp, measured)))
}

func watchEtcd(address string) watcher {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, DialTimeout: patience})
	check(err)
	answers := client.Watch(context.Background(), watched, clientv3.WithCreatedNotify())
	next := func() int {
		answer, ok := <-answers
		if check(answer.Err()); !ok {
			log.Fatal("a watch has ended")
		}
		return len(answer.Events)
	}
	next()
	return next
}

func watchTorc(address string) watcher {
	answer, err := http.Get(fmt.Sprintf("http://%s/v1/watch/strong?key=%s", address, watched))
	check(err)
	lines := bufio.NewReader(answer.Body)
	return func() int {
		line, err := lines.ReadSlice('\n')
		check(err)
		data, _ := bytes.CutPrefix(line, []byte("data: "))
		var commit struct{ Changes []struct{ Value []byte } }
		if len(data) < len(line) {
			check(json.Unmarshal(data, &commit))
		}
		return len(commit.Changes)
	}
}
