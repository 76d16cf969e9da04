// asynq with a server on each node: results, scheduled and unique tasks, one that fails, and the inspector's numbers.
package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hibiken/asynq"

	"frameworks/cluster"
)

const (
	queue       = "default"
	tasks       = 90
	payloadSize = 2000
)

var runs [tasks]atomic.Int32

func square(_ context.Context, task *asynq.Task) error {
	number := cluster.Must(strconv.Atoi(string(task.Payload())))
	runs[number].Add(1)
	if number == tasks/3 {
		cluster.KillLeader()
	}
	_, err := task.ResultWriter().Write([]byte(strconv.Itoa(number * number)))
	return err
}

func main() {
	node := func(number int) asynq.RedisConnOpt { return cluster.Must(asynq.ParseRedisURI(cluster.URLs[number])) }
	client, inspector := asynq.NewClient(node(0)), asynq.NewInspector(node(1))
	info := func() *asynq.QueueInfo { return cluster.Must(inspector.GetQueueInfo(queue)) }

	var ids []string
	for number := range tasks {
		task := asynq.NewTask("square", fmt.Appendf(nil, "%0*d", payloadSize, number), asynq.Retention(time.Hour))
		delay := asynq.ProcessIn(time.Duration(number%2) * time.Hour)
		ids = append(ids, cluster.Must(client.Enqueue(task, delay)).ID)
	}
	waiting := info()
	cluster.Same([]int{waiting.Pending, waiting.Scheduled}, []int{tasks / 2, tasks / 2})
	if waiting.MemoryUsage < tasks*payloadSize || waiting.MemoryUsage > 2*tasks*payloadSize {
		panic(fmt.Sprintf("%d bytes for payloads of %d", waiting.MemoryUsage, tasks*payloadSize))
	}
	unhandled := asynq.NewTask("unhandled", nil, asynq.Unique(time.Hour), asynq.MaxRetry(0))
	failing := cluster.Must(client.Enqueue(unhandled))

	handlers := asynq.NewServeMux()
	handlers.HandleFunc("square", square)
	for number := range 2 {
		server := asynq.NewServer(node(number), asynq.Config{})
		cluster.Check(server.Start(handlers))
		defer server.Shutdown()
	}
	cluster.Same(cluster.Must(inspector.RunAllScheduledTasks(queue)), tasks/2)
	cluster.Until(func() bool { return info().Processed > tasks })

	done := info()
	cluster.Same([]int{done.Size, done.Completed, done.Archived, done.Failed}, []int{tasks + 1, tasks, 1, 1})
	cluster.Same(cluster.Must(inspector.GetTaskInfo(queue, failing.ID)).State, asynq.TaskStateArchived)
	for number, id := range ids {
		cluster.Same(runs[number].Load(), 1)
		cluster.Same(string(cluster.Must(inspector.GetTaskInfo(queue, id)).Result), strconv.Itoa(number*number))
	}
	_, err := client.Enqueue(unhandled)
	cluster.Same(errors.Is(err, asynq.ErrDuplicateTask), true)
	cluster.Same(len(cluster.Must(inspector.Servers())), 2)
	cluster.Same(cluster.Must(inspector.DeleteAllCompletedTasks(queue)), tasks)
}
