package main

import (
	"context"
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// This is the default of the Java client and of librdkafka.
	fetchMaxWait = 500 * time.Millisecond
	// Both are below the defaults, so that a group forms quickly and commits within a round.
	heartbeatInterval = 500 * time.Millisecond
	commitInterval    = 2 * time.Second
	// Consumers need this time after the last assignment to open fetch connections and sessions.
	settlingTime = 200 * time.Millisecond
)

type offsets = map[string]map[int32]kgo.Offset

// consumers holds the consumers of one round, which form a new group for each topic.
type consumers struct {
	work    plan
	clients []*kgo.Client
	polling sync.WaitGroup
	// owned is the number of partitions assigned to each consumer.
	owned []atomic.Int64
	// assignedAt is the Unix time of the latest assignment, in nanoseconds.
	assignedAt atomic.Int64
}

func startConsumers(work plan, book *ledger) *consumers {
	all := &consumers{work: work, owned: make([]atomic.Int64, work.Consumers)}
	topics := work.topics()
	round := time.Now().UnixMilli()
	isolation := kgo.ReadUncommitted()
	if work.TransactionMs > 0 {
		isolation = kgo.ReadCommitted()
	}
	for index := range work.Consumers {
		topic := topics[index%len(topics)]
		owned := &all.owned[index]
		client, err := work.newClient(
			index,
			kgo.ConsumeTopics(topic),
			kgo.ConsumerGroup(fmt.Sprintf("%s-%d", topic, round)),
			// An eager assignor needs one rebalance, whereas the cooperative assignor needs two.
			kgo.Balancers(kgo.RangeBalancer()),
			kgo.FetchIsolationLevel(isolation),
			kgo.FetchMaxWait(fetchMaxWait),
			kgo.HeartbeatInterval(heartbeatInterval),
			kgo.AutoCommitInterval(commitInterval),
			kgo.AdjustFetchOffsetsFn(func(_ context.Context, assigned offsets) (offsets, error) {
				all.assignedAt.Store(time.Now().UnixNano())
				owned.Store(int64(len(assigned[topic])))
				skipEarlierRounds(assigned[topic], work.EndOffsets[topic])
				return assigned, nil
			}),
		)
		must(err)
		all.clients = append(all.clients, client)
		all.polling.Go(func() { poll(client, book.read) })
	}
	return all
}

// startTailers starts consumers without a group, so that an overloaded node causes no rebalance.
func startTailers(work plan) (clients []*kgo.Client) {
	topic := work.topics()[0]
	for index := range work.Tailers {
		partition := index % len(work.EndOffsets[topic])
		start := kgo.NewOffset().At(work.EndOffsets[topic][partition])
		assignment := kgo.ConsumePartitions(offsets{topic: {int32(partition): start}})
		client, err := work.newClient(index, assignment, kgo.FetchMaxWait(fetchMaxWait))
		must(err)
		clients = append(clients, client)
		go func() {
			for !client.PollFetches(context.Background()).IsClientClosed() {
			}
		}()
	}
	return clients
}

// skipEarlierRounds starts partitions that have no committed offset at this round's first record.
func skipEarlierRounds(assigned map[int32]kgo.Offset, endOffsets []int64) {
	for partition, offset := range assigned {
		if offset.EpochOffset().Offset < 0 {
			assigned[partition] = kgo.NewOffset().At(endOffsets[partition])
		}
	}
}

func poll(client *kgo.Client, handle func([]*kgo.Record)) {
	for {
		fetches := client.PollFetches(context.Background())
		if fetches.IsClientClosed() {
			return
		}
		// The client retries after an error. If records are lost, the ledger detects that.
		fetches.EachError(func(topic string, partition int32, err error) {
			log.Printf("fetching %s-%d: %v", topic, partition, err)
		})
		handle(fetches.Records())
	}
}

// settled reports whether every consumer has partitions and no partition has two consumers.
func (c *consumers) settled() bool {
	if len(c.clients) == 0 {
		return true
	}
	var unowned int64
	for _, partitions := range c.work.EndOffsets {
		unowned += int64(len(partitions))
	}
	for index := range c.owned {
		count := c.owned[index].Load()
		if count == 0 {
			return false
		}
		unowned -= count
	}
	return unowned == 0 && time.Since(time.Unix(0, c.assignedAt.Load())) > settlingTime
}

// close commits all offsets before closing any consumer. Otherwise a remaining consumer would
// take over the partitions of a closed consumer and read their records again.
func (c *consumers) close() {
	var committing sync.WaitGroup
	for _, client := range c.clients {
		committing.Go(func() { must(client.CommitUncommittedOffsets(context.Background())) })
	}
	committing.Wait()
	closeAll(c.clients)
	c.polling.Wait()
}
