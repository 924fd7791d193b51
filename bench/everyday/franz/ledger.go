package main

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record's header holds its sequence number and its send time, in eight bytes each.
const stampBytes = 16

// outcome holds the record counts and latencies of a round.
type outcome struct {
	Acknowledged int64 `json:"acknowledged"`
	// Measured is the number of records that were acknowledged after "begin".
	Measured int64 `json:"measured"`
	// Unread counts records that were acknowledged but never read. Surplus counts records that
	// were read twice, or read but never sent.
	Unread  int64   `json:"unread"`
	Surplus int64   `json:"surplus"`
	P50Ms   float64 `json:"p50_ms"`
	P99Ms   float64 `json:"p99_ms"`
	// FirstP99Ms covers the records that were sent before "begin", while the producers connected.
	FirstP99Ms float64 `json:"first_p99_ms"`
	// Transactions is the number of transactions that were committed after "begin".
	Transactions int64 `json:"transactions,omitempty"`
}

// timing holds the times at which a record was sent and read, relative to the ledger's origin.
type timing struct{ sent, read time.Duration }

// ledger numbers the records that are sent and tracks which of them have been read.
type ledger struct {
	origin       time.Time
	hasReaders   bool
	sent         atomic.Uint64
	acknowledged atomic.Int64
	transactions atomic.Int64

	began              time.Duration
	acknowledgedBefore int64

	mutex sync.Mutex
	// timings holds the records that were read, keyed by sequence number.
	timings map[uint64]timing
	surplus int64
}

func newLedger(hasReaders bool) *ledger {
	return &ledger{origin: time.Now(), hasReaders: hasReaders, timings: map[uint64]timing{}}
}

// stamp returns the header value for a record that is about to be sent.
func (l *ledger) stamp() []byte {
	value := binary.BigEndian.AppendUint64(make([]byte, 0, stampBytes), l.sent.Add(1))
	return binary.BigEndian.AppendUint64(value, uint64(time.Since(l.origin)))
}

func (l *ledger) begin() {
	l.began = time.Since(l.origin)
	l.acknowledgedBefore = l.acknowledged.Load()
	l.transactions.Store(0)
}

func (l *ledger) read(records []*kgo.Record) {
	now := time.Since(l.origin)
	l.mutex.Lock()
	defer l.mutex.Unlock()
	for _, record := range records {
		if len(record.Headers) != 1 || len(record.Headers[0].Value) != stampBytes {
			l.surplus++
			continue
		}
		stamp := record.Headers[0].Value
		number := binary.BigEndian.Uint64(stamp)
		if _, again := l.timings[number]; again || number == 0 || number > l.sent.Load() {
			l.surplus++
			continue
		}
		l.timings[number] = timing{time.Duration(binary.BigEndian.Uint64(stamp[8:])), now}
	}
}

// unread returns the number of records not read yet. Call it after the last acknowledgement.
func (l *ledger) unread() int64 {
	if !l.hasReaders {
		return 0
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.acknowledged.Load() - int64(len(l.timings))
}

func (l *ledger) allRead() bool { return l.unread() == 0 }

// outcome summarizes the round. Call it after all clients are closed.
func (l *ledger) outcome(timeFirstRecords bool) outcome {
	result := outcome{Acknowledged: l.acknowledged.Load(), Unread: l.unread(), Surplus: l.surplus}
	result.Measured = result.Acknowledged - l.acknowledgedBefore
	result.Transactions = l.transactions.Load()
	var latenciesMs, firstMs []float64
	for _, each := range l.timings {
		latencyMs := (each.read - each.sent).Seconds() * 1000
		if each.sent < l.began {
			firstMs = append(firstMs, latencyMs)
		}
		if timeFirstRecords || each.sent >= l.began {
			latenciesMs = append(latenciesMs, latencyMs)
		}
	}
	result.P50Ms, result.P99Ms = percentile(latenciesMs, 50), percentile(latenciesMs, 99)
	result.FirstP99Ms = percentile(firstMs, 99)
	return result
}

func percentile(values []float64, percent int) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[len(values)*percent/100]
}
