package main

import (
	"context"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	keyCount         = 50_000
	valueCount       = 4096
	medianValueBytes = 300
	maxValueBytes    = 4000
	// This is the standard deviation of log(size), so 90 % of the values have 110 to 800 bytes.
	sizeDeviation = 0.6
)

// producers are independent clients, with separate connections, like separate services.
type producers struct {
	work    plan
	book    *ledger
	values  [][]byte
	clients []*kgo.Client
	sending sync.WaitGroup
	// answered counts the producers that have received an acknowledgement.
	answered atomic.Int64
	stopped  atomic.Bool
}

// startProducers starts all producers at the same time. They use idempotence and acks=all,
// which is franz-go's default.
func startProducers(work plan, book *ledger) *producers {
	all := &producers{work: work, book: book, values: jsonValues()}
	codec := kgo.NoCompression()
	if work.Lz4 {
		codec = kgo.Lz4Compression()
	}
	topics := work.topics()
	for index := range work.Producers {
		client, err := work.newClient(
			index,
			kgo.DefaultProduceTopic(topics[index%len(topics)]),
			kgo.ProducerLinger(time.Duration(work.LingerMs)*time.Millisecond),
			kgo.ProducerBatchCompression(codec),
		)
		must(err)
		all.clients = append(all.clients, client)
	}
	for index, client := range all.clients {
		all.sending.Go(func() { all.send(client, rand.New(rand.NewPCG(uint64(index), 0))) })
	}
	return all
}

// send runs one producer until the round ends.
func (p *producers) send(client *kgo.Client, random *rand.Rand) {
	var first sync.Once
	acknowledged := func(record *kgo.Record, err error) {
		if err != nil {
			log.Fatalf("a record could not be delivered: %v", err)
		}
		p.book.acknowledged.Add(1)
		if p.work.Consumers == 0 && p.work.RecordsPerSecond > 0 {
			// Without consumers, a record's latency ends with its acknowledgement.
			p.book.read([]*kgo.Record{record})
		}
		first.Do(func() { p.answered.Add(1) })
	}
	share := float64(p.work.Producers)
	next := time.Now()
	past := next.AddDate(-1, 0, 0)
	for sent := 0.0; !p.stopped.Load(); sent++ {
		if p.work.RecordsPerSecond > 0 {
			// Records arrive as a Poisson process, regardless of how fast the broker responds.
			pause := random.ExpFloat64() * share / p.work.RecordsPerSecond
			next = next.Add(time.Duration(pause * float64(time.Second)))
			if !p.sleepUntil(next) {
				break
			}
		} else if sent >= float64(p.work.Records)/share {
			break
		}
		record := p.record(random)
		if p.work.TimestampStepMs > 0 {
			past = past.Add(time.Duration(p.work.TimestampStepMs) * time.Millisecond)
			record.Timestamp = past
		}
		client.Produce(context.Background(), record, acknowledged)
	}
	flushing, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if client.Flush(flushing) != nil {
		log.Fatalf("timed out after %v waiting for the last acknowledgements", timeout)
	}
}

// sleepUntil returns false early if the round ends, so that a long pause cannot extend the round.
func (p *producers) sleepUntil(moment time.Time) bool {
	for time.Now().Before(moment) && !p.stopped.Load() {
		time.Sleep(min(time.Until(moment), 20*time.Millisecond))
	}
	return !p.stopped.Load()
}

func (p *producers) record(random *rand.Rand) *kgo.Record {
	return &kgo.Record{
		Key:     strconv.AppendInt([]byte("account-"), random.Int64N(keyCount), 10),
		Value:   p.values[random.IntN(valueCount)],
		Headers: []kgo.RecordHeader{{Key: "trace", Value: p.book.stamp()}},
	}
}

func (p *producers) connected() bool { return p.answered.Load() == int64(len(p.clients)) }

func (p *producers) stop() { p.stopped.Store(true) }

// wait blocks until all sent records are acknowledged.
func (p *producers) wait() { p.sending.Wait() }

func (p *producers) close() { closeAll(p.clients) }

// jsonValues generates JSON orders with log-normal sizes. They are identical in every run.
func jsonValues() [][]byte {
	random := rand.New(rand.NewPCG(0, 1))
	values := make([][]byte, valueCount)
	for index := range values {
		size := min(maxValueBytes, medianValueBytes*math.Exp(sizeDeviation*random.NormFloat64()))
		value := fmt.Appendf(nil, `{"id":"%016x","lines":[`, random.Uint64())
		for float64(len(value)) < size {
			value = fmt.Appendf(value, `{"part":%d,"qty":%d},`, random.IntN(100_000), 1+random.IntN(9))
		}
		values[index] = append(value[:len(value)-1], "]}"...)
	}
	return values
}

func closeAll(clients []*kgo.Client) {
	var closing sync.WaitGroup
	for _, client := range clients {
		closing.Go(client.Close)
	}
	closing.Wait()
}
