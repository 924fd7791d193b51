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

// processor is a consume-transform-produce loop, which copies one topic to another in transactions.
type processor struct {
	session  *kgo.GroupTransactSession
	assigned atomic.Bool
	stop     context.CancelFunc
	running  sync.WaitGroup
}

func startProcessor(input, output plan, book *ledger) *processor {
	loop := &processor{}
	topic := input.topics()[0]
	name := fmt.Sprintf("%s-%d", topic, time.Now().UnixMilli())
	session, err := kgo.NewGroupTransactSession(input.withConnection(
		0,
		kgo.TransactionalID(name),
		kgo.DefaultProduceTopic(output.topics()[0]),
		kgo.ProducerLinger(time.Duration(input.LingerMs)*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		// After CONCURRENT_TRANSACTIONS, franz-go retries only with new metadata, by default after 5 s.
		kgo.MetadataMinAge(100*time.Millisecond),
		kgo.ConsumeTopics(topic),
		kgo.ConsumerGroup(name),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(fetchMaxWait),
		kgo.HeartbeatInterval(heartbeatInterval),
		kgo.AdjustFetchOffsetsFn(func(_ context.Context, assigned offsets) (offsets, error) {
			skipEarlierRounds(assigned[topic], input.EndOffsets[topic])
			loop.assigned.Store(true)
			return assigned, nil
		}),
	)...)
	must(err)
	// The first transaction on a cluster would otherwise wait for the coordinator's topic.
	waitFor("a producer id", func() bool {
		_, _, err := session.Client().ProducerID(context.Background())
		return err == nil
	})
	round, stop := context.WithCancel(context.Background())
	loop.session, loop.stop = session, stop
	loop.running.Go(func() {
		for round.Err() == nil {
			if records := session.PollFetches(round).Records(); len(records) > 0 {
				loop.transact(records, time.Duration(input.TransactionMs)*time.Millisecond)
				book.transactions.Add(1)
			}
		}
	})
	return loop
}

// transact copies the records and those that follow, and commits them with the consumed offsets.
// It commits at a multiple of the interval, so that only a commit that takes longer than the
// interval lowers the number of transactions.
func (p *processor) transact(records []*kgo.Record, interval time.Duration) {
	open, cancel := context.WithDeadline(context.Background(), time.Now().Truncate(interval).Add(interval))
	defer cancel()
	must(p.session.Begin())
	p.forward(records)
	for open.Err() == nil {
		p.forward(p.session.PollFetches(open).Records())
	}
	committed, err := p.session.End(context.Background(), kgo.TryCommit)
	must(err)
	if !committed {
		log.Fatal("a transaction was aborted")
	}
}

// forward keeps each record's header, so that the ledger follows the record through both topics.
func (p *processor) forward(records []*kgo.Record) {
	for _, record := range records {
		result := &kgo.Record{Key: record.Key, Value: record.Value, Headers: record.Headers}
		p.session.Produce(context.Background(), result, func(_ *kgo.Record, err error) { must(err) })
	}
}

func (p *processor) close() {
	p.stop()
	p.running.Wait()
	p.session.Close()
}
