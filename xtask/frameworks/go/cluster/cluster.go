// Package cluster has what the Go programs share. The driver names the leader's process and the two other nodes.
package cluster

import (
	"fmt"
	"os"
	"reflect"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// URLs are those of the nodes that survive.
var URLs = strings.Fields(os.Getenv("REDIS_URLS"))

// KillLeader ends the leader's process at once.
func KillLeader() {
	Check(syscall.Kill(Must(strconv.Atoi(os.Getenv("LEADER_PID"))), syscall.SIGKILL))
}

// Check panics on an error.
func Check(err error) {
	if err != nil {
		panic(err)
	}
}

// Must gives the value, or panics on an error.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Same panics on a difference.
func Same[T any](found, expected T) {
	if !reflect.DeepEqual(found, expected) {
		panic(fmt.Sprintf("found %v, expected %v", found, expected))
	}
}

// Until waits for two minutes at most.
func Until(isDone func() bool) {
	for started := time.Now(); !isDone(); time.Sleep(20 * time.Millisecond) {
		if time.Since(started) > 2*time.Minute {
			panic("it did not happen in time")
		}
	}
}
