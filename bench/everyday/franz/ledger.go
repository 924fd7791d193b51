package main

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A record's header holds its number and when it was sent, in eight bytes each.
const stampBytes = 16

// outcome is what became of the records of a round.
type outcome struct {
	Acknowledged int64 `json:"acknowledged"`
	// Measured is how many of them were acknowledged after "begin".
	Measured int64 `json:"measured"`
	// Unread were acknowledged and never read. Surplus were read again, or never sent.
	Unread  int64   `json:"unread"`
	Surplus int64   `json:"surplus"`
	P50Ms   float64 `json:"p50_ms"`
	P99Ms   float64 `json:"p99_ms"`
}

// journey is of one record; its moments count from the ledger's origin.
type journey struct{ sent, read time.Duration }

// ledger numbers the records that are sent and ticks off those that are read.
type ledger struct {
	origin       time.Time
	hasReaders   bool
	sent         atomic.Uint64
	acknowledged atomic.Int64

	began              time.Duration
	acknowledgedBefore int64

	mutex sync.Mutex
	// journeys has the records that were read, by their numbers.
	journeys map[uint64]journey
	surplus  int64
}

func newLedger(hasReaders bool) *ledger {
	return &ledger{origin: time.Now(), hasReaders: hasReaders, journeys: map[uint64]journey{}}
}

// stamp is the header's value for a record that is sent now.
func (l *ledger) stamp() []byte {
	value := binary.BigEndian.AppendUint64(make([]byte, 0, stampBytes), l.sent.Add(1))
	return binary.BigEndian.AppendUint64(value, uint64(time.Since(l.origin)))
}

func (l *ledger) begin() {
	l.began = time.Since(l.origin)
	l.acknowledgedBefore = l.acknowledged.Load()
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
		if _, again := l.journeys[number]; again || number == 0 || number > l.sent.Load() {
			l.surplus++
			continue
		}
		l.journeys[number] = journey{time.Duration(binary.BigEndian.Uint64(stamp[8:])), now}
	}
}

// unread is for after the last acknowledgement, when every record sent is an acknowledged one.
func (l *ledger) unread() int64 {
	if !l.hasReaders {
		return 0
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	return l.acknowledged.Load() - int64(len(l.journeys))
}

func (l *ledger) allRead() bool { return l.unread() == 0 }

// outcome is for when all clients are closed.
func (l *ledger) outcome(timeFirstRecords bool) outcome {
	result := outcome{Acknowledged: l.acknowledged.Load(), Unread: l.unread(), Surplus: l.surplus}
	result.Measured = result.Acknowledged - l.acknowledgedBefore
	var latenciesMs []float64
	for _, each := range l.journeys {
		if timeFirstRecords || each.sent >= l.began {
			latenciesMs = append(latenciesMs, (each.read-each.sent).Seconds()*1000)
		}
	}
	if count := len(latenciesMs); count > 0 {
		slices.Sort(latenciesMs)
		result.P50Ms, result.P99Ms = latenciesMs[count/2], latenciesMs[count*99/100]
	}
	return result
}
