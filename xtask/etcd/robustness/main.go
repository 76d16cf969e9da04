// Runs etcd's robustness traffic against some endpoints until its input ends, and has etcd's model judge the history.
// Usage: robustness TRAFFIC ENDPOINT...
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"time"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

// A history with fewer answered requests proves too little.
const successesMin = 1_000

var traffics = map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes}

func main() {
	// Without etcd's WAL the model can't tell whether a failed write was applied, and each one may double its states.
	traffic.RequestTimeout = 10 * time.Second
	chosen, endpoints := traffics[os.Args[1]], os.Args[2:]
	ctx, logger, profile := context.Background(), zap.NewNop(), traffic.KeyValueMedium
	clients := client.NewSet(identity.NewIDProvider(), time.Now())
	check(traffic.CheckEmptyDatabaseAtStart(ctx, logger, endpoints, clients))

	var loops sync.WaitGroup
	finish := make(chan struct{})
	check(traffic.SimulateKeyValueTraffic(ctx, &loops, &profile, endpoints, clients, chosen, traffic.RunTrafficLoopParam{
		QPSLimiter:                         rate.NewLimiter(rate.Limit(profile.MaximalQPS), profile.BurstableQPS),
		IDs:                                clients.IdentityProvider(),
		LeaseIDStorage:                     identity.NewLeaseIDStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.MaxNonUniqueRequestConcurrency),
		KeyStore:                           traffic.NewKeyStore(10, "key"),
		Storage:                            traffic.NewKubernetesStorage(),
		Finish:                             finish,
	}))
	compaction := traffic.CompactionDefault
	compacting := traffic.RunCompactLoopParam{Period: compaction.Period, Finish: finish}
	check(traffic.SimulateCompactionTraffic(ctx, &loops, &compaction, endpoints, clients, chosen, compacting))
	_, err := io.Copy(io.Discard, os.Stdin)
	check(err)
	close(finish)
	loops.Wait()

	// The model needs a last write that has succeeded.
	last, err := clients.NewClient(endpoints)
	check(err)
	_, err = last.Put(ctx, "tombstone", "true")
	check(err)
	reports := clients.Reports()
	stats := traffic.CalculateStats(reports, 0, time.Since(clients.BaseTime()))
	fmt.Printf("%d requests were answered, and %d failed\n", stats.Successes, stats.Failures)
	if stats.Successes < successesMin {
		log.Fatal("too few requests were answered")
	}
	config := validate.Config{ExpectRevisionUnique: chosen.ExpectUniqueRevision()}
	result := validate.ValidateAndReturnVisualize(logger, config, reports, nil, 5*time.Minute)
	if found := result.Linearization; found.Status == validate.Failure {
		check(porcupine.VisualizePath(found.Model, found.Info, "history.html"))
	}
	check(result.Error())
	fmt.Println("the history is linearizable")
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
