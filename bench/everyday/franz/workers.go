package main

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const shareFetchKey = 78

// workers are the members of a share group. Each takes one record at a time.
type workers struct {
	clients []*kgo.Client
	polling sync.WaitGroup
	// fetching counts the workers that have an assignment.
	fetching atomic.Int64
}

// firstFetch is a hook that counts a worker when it sends its first ShareFetch request.
type firstFetch struct {
	once  sync.Once
	count *atomic.Int64
}

func (f *firstFetch) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == shareFetchKey {
		f.once.Do(func() { f.count.Add(1) })
	}
}

func startWorkers(work plan, book *ledger) *workers {
	all := &workers{}
	for index := range work.Consumers {
		client, err := work.newClient(
			index,
			kgo.ConsumeTopics(work.topics()...),
			kgo.ShareGroup(work.ShareGroup),
			kgo.ShareMaxRecords(1),
			kgo.ShareMaxRecordsStrict(),
			kgo.WithHooks(&firstFetch{count: &all.fetching}),
		)
		must(err)
		all.clients = append(all.clients, client)
		all.polling.Go(func() { runJobs(client, book, work.JobMs, rand.New(rand.NewPCG(uint64(index), 2))) })
	}
	return all
}

// runJobs takes up to twice meanMs for each job, so that the jobs finish out of order.
func runJobs(client *kgo.Client, book *ledger, meanMs int, random *rand.Rand) {
	poll(client, func(jobs []*kgo.Record) {
		time.Sleep(time.Duration(random.IntN(2*meanMs+1)) * time.Millisecond)
		client.MarkAcks(kgo.AckAccept, jobs...)
		book.read(jobs)
	})
}

func (w *workers) settled() bool { return w.fetching.Load() == int64(len(w.clients)) }

func (w *workers) close() {
	closeAll(w.clients)
	w.polling.Wait()
}
