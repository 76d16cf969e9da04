package main

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// A store that stalls shows in the latencies; only one that hangs ends the run.
const patience = 30 * time.Second

// A key that is missing is an error. `client` is the number of the caller.
type store interface {
	get(ctx context.Context, client int, key string) error
	set(ctx context.Context, client int, key, value string) error
	setAll(ctx context.Context, client int, keys []string, value string) error
}

func key(number int) string {
	return fmt.Sprintf("key:%012d", number)
}

func connect(kind string, addresses []string) (store, error) {
	switch kind {
	case "etcd":
		client, err := clientv3.New(clientv3.Config{Endpoints: addresses, DialTimeout: patience})
		return etcd{client}, err
	case "torc":
		var nodes torc
		for _, address := range addresses {
			// A retry would hide an error.
			options := redis.Options{Addr: address, DB: *database, PoolSize: *clients, MaxRetries: -1}
			options.ReadTimeout = patience
			nodes = append(nodes, redis.NewClient(&options))
		}
		return nodes, nil
	}
	return nil, fmt.Errorf("no such store: %q", kind)
}

// All callers share one connection to each node, and the client takes the nodes in turn. Reads are linearizable.
type etcd struct{ client *clientv3.Client }

func (e etcd) get(ctx context.Context, _ int, key string) error {
	answer, err := e.client.Get(ctx, key)
	if err == nil && len(answer.Kvs) == 0 {
		return fmt.Errorf("%s is missing", key)
	}
	return err
}

func (e etcd) set(ctx context.Context, _ int, key, value string) error {
	_, err := e.client.Put(ctx, key, value)
	return err
}

func (e etcd) setAll(ctx context.Context, _ int, keys []string, value string) error {
	var puts []clientv3.Op
	for _, key := range keys {
		puts = append(puts, clientv3.OpPut(key, value))
	}
	_, err := e.client.Txn(ctx).Then(puts...).Commit()
	return err
}

// A pool of connections to each node. The callers are spread evenly over the nodes, whichever leads.
type torc []*redis.Client

func (t torc) get(ctx context.Context, client int, key string) error {
	return t[client%len(t)].Get(ctx, key).Err()
}

func (t torc) set(ctx context.Context, client int, key, value string) error {
	return t[client%len(t)].Set(ctx, key, value, 0).Err()
}

func (t torc) setAll(ctx context.Context, client int, keys []string, value string) error {
	var pairs []string
	for _, key := range keys {
		pairs = append(pairs, key, value)
	}
	return t[client%len(t)].MSet(ctx, pairs).Err()
}
