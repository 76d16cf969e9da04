package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The size of a page in Kubernetes's lists.
const pageKeys = 500

// Lists all keys once, as Kubernetes does: in pages, at the revision of the first. Each key counts as an operation, and
// each page has a latency.
func list(ctx context.Context, client *clientv3.Client) {
	_, err := client.Get(ctx, key(0))
	check(err)
	start, next, revision, listed := time.Now(), key(0), int64(0), 0
	var pages []call
	for more := true; more; {
		due := time.Since(start)
		page, err := client.Get(ctx, next, clientv3.WithRange("key;"), clientv3.WithLimit(pageKeys), clientv3.WithRev(revision))
		check(err)
		pages = append(pages, call{due, time.Since(start)})
		if int(page.Count) != *keys-listed {
			log.Fatalf("after %d of %d keys, a page says that %d are left", listed, *keys, page.Count)
		}
		if revision == 0 {
			revision = page.Header.Revision
		}
		listed, more, next = listed+len(page.Kvs), page.More, string(page.Kvs[len(page.Kvs)-1].Key)+"\x00"
	}
	took := time.Since(start)
	result := summarise(pages, 0, took+1)
	result.Operations, result.OperationsPerSecond = listed, float64(listed)/took.Seconds()
	check(json.NewEncoder(os.Stdout).Encode(result))
}
