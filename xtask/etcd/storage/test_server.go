// Package testserver takes the place of the package of that name in a copy of k8s.io/apiserver. Each test of Kubernetes's
// storage suite then gets three new nodes of Torc, and not an etcd in its own process.
package testserver

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// Another process may have taken the ports that a start has drawn.
const startsMax = 5

// T is what the module's other packages call a test.
type T = testing.TB

// RunEtcd starts a cluster that ends with the test, and returns a client of all its nodes. Of the settings that
// the tweaks make, it reads only the interval of progress notifications.
func RunEtcd(t T, tweaks ...func(*embed.Config)) *kubernetes.Client {
	t.Helper()
	config := embed.NewConfig()
	for _, tweak := range tweaks {
		tweak(config)
	}
	// Without a setting etcd notifies every ten minutes, and tests that count events rely on that.
	progress := 10 * time.Minute
	if config.WatchProgressNotifyInterval > 0 {
		progress = config.WatchProgressNotifyInterval
	}
	var endpoints []string
	for starts := 0; endpoints == nil; starts++ {
		if starts == startsMax {
			t.Fatal("torc dev does not start")
		}
		endpoints = start(t, progress)
	}
	client, err := kubernetes.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 10 * time.Second, Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	// Some tests allow a request 100 ms, so the connections are made and a leader is elected first.
	for range 2 * len(endpoints) {
		if _, err := client.KV.Get(t.Context(), "ready"); err != nil {
			t.Fatal(err)
		}
	}
	recorder := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.Kubernetes, client.KV = recorder, storagetesting.NewKVRecorder(client.KV, recorder)
	return client
}

// start returns the endpoints of a new cluster, or nil if it has not started.
func start(t T, progress time.Duration) []string {
	port := strconv.Itoa(12_000 + 40*rand.IntN(200))
	dev := exec.Command("torc", "--json", "dev", "--etcd", "--base-port", port, "--dir", t.TempDir())
	dev.Env = append(os.Environ(), fmt.Sprintf("TORC_ETCD_PROGRESS_SECONDS=%.0f", progress.Seconds()))
	dev.Stderr = os.Stderr
	output, err := dev.StdoutPipe()
	if err == nil {
		err = dev.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = dev.Process.Signal(syscall.SIGTERM)
		_ = dev.Wait()
	})
	var told struct{ Nodes []struct{ Etcd string } }
	if line, err := bufio.NewReader(output).ReadBytes('\n'); err != nil || json.Unmarshal(line, &told) != nil {
		return nil
	}
	var endpoints []string
	for _, node := range told.Nodes {
		endpoints = append(endpoints, node.Etcd)
	}
	return endpoints
}
