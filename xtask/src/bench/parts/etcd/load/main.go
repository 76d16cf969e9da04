// One run of load on three nodes of etcd or Torc, through the usual Go client of each. It prints a report as JSON, and
// ends with an error as soon as an operation fails. The driver is xtask/src/bench/parts/etcd/mod.rs.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// Keys of one write while filling: etcd allows 128 in a transaction.
const batchKeys = 100

var (
	kind       = flag.String("store", "", "etcd or torc")
	addresses  = flag.String("addresses", "", "the nodes, separated by commas")
	database   = flag.Int("database", 0, "Torc's database")
	operation  = flag.String("operation", "", "set, get, list, watch, or fill to write every key once")
	clients    = flag.Int("clients", 64, "operations in flight at most")
	rate       = flag.Float64("rate", 0, "operations a second; with 0, as many as the store answers")
	seconds    = flag.Float64("seconds", 2, "measured seconds, which follow a fourth as many of warm-up")
	keys       = flag.Int("keys", 100_000, "how many keys there are")
	valueBytes = flag.Int("value-bytes", 100, "bytes of a value")

	watchAddresses = flag.String("watch-addresses", "", "where the nodes serve watches")
)

type report struct {
	// All that were done, the warm-up's too.
	Operations          int     `json:"operations"`
	OperationsPerSecond float64 `json:"operations_per_second"`
	P50                 int64   `json:"p50_us"`
	P99                 int64   `json:"p99_us"`
}

// When an operation was due and when it was answered, since the start of the run.
type call struct{ due, answered time.Duration }

func main() {
	flag.Parse()
	ctx := context.Background()
	target, err := connect(*kind, strings.Split(*addresses, ","))
	check(err)
	value := letters(*valueBytes)
	switch *operation {
	case "fill":
		fill(ctx, target, value)
	case "set":
		run(func(client int) error { return target.set(ctx, client, key(rand.IntN(*keys)), value) })
	case "get":
		run(func(client int) error { return target.get(ctx, client, key(rand.IntN(*keys))) })
	case "list":
		list(ctx, target.(etcd).client)
	case "watch":
		watch(ctx, target, value)
	default:
		log.Fatalf("no such operation: %q", *operation)
	}
}

func fill(ctx context.Context, target store, value string) {
	together(func(client int) {
		for first := client * batchKeys; first < *keys; first += *clients * batchKeys {
			var names []string
			for number := first; number < min(first+batchKeys, *keys); number++ {
				names = append(names, key(number))
			}
			check(target.setAll(ctx, client, names, value))
		}
	})
}

func run(operate func(client int) error) {
	// Connecting is no part of any latency.
	together(func(client int) { check(operate(client)) })
	measured := time.Duration(*seconds * float64(time.Second))
	warmUp, start := measured/4, time.Now()
	next := schedule(start, warmUp+measured)
	calls := make([][]call, *clients)
	together(func(client int) {
		for due, ok := next(); ok; due, ok = next() {
			check(operate(client))
			calls[client] = append(calls[client], call{due, time.Since(start)})
		}
	})
	result := summarise(slices.Concat(calls...), warmUp, measured)
	result.Operations += *clients
	check(json.NewEncoder(os.Stdout).Encode(result))
}

// The function that it gives waits until the next operation is due, and says when that was. At a fixed rate that time
// does not depend on the answers, so a store that stalls is charged for all that had to wait.
func schedule(start time.Time, end time.Duration) func() (time.Duration, bool) {
	if *rate == 0 {
		return func() (time.Duration, bool) {
			now := time.Since(start)
			return now, now < end
		}
	}
	dues := make(chan time.Duration, int(*rate*end.Seconds()))
	go func() {
		defer close(dues)
		for number := range cap(dues) {
			due := time.Duration(float64(number) / *rate * float64(time.Second))
			time.Sleep(due - time.Since(start))
			dues <- due
		}
	}()
	return func() (time.Duration, bool) {
		due, ok := <-dues
		return due, ok
	}
}

func summarise(calls []call, warmUp, measured time.Duration) report {
	var latencies []time.Duration
	answered := 0
	for _, call := range calls {
		if call.due >= warmUp {
			latencies = append(latencies, call.answered-call.due)
		}
		if call.answered >= warmUp && call.answered < warmUp+measured {
			answered++
		}
	}
	if answered == 0 || len(latencies) == 0 {
		log.Fatal("nothing was answered in the measured time")
	}
	slices.Sort(latencies)
	at := func(thousandths int) int64 { return latencies[len(latencies)*thousandths/1000].Microseconds() }
	return report{len(calls), float64(answered) / measured.Seconds(), at(500), at(990)}
}

func together(work func(client int)) {
	var group sync.WaitGroup
	for client := range *clients {
		group.Go(func() { work(client) })
	}
	group.Wait()
}

func letters(count int) string {
	text := make([]byte, count)
	for at := range text {
		text[at] = 'a' + byte(rand.IntN(26))
	}
	return string(text)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
