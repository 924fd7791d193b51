// Command franz runs one round of an everyday load with franz-go.
//
// Its only argument is a plan as JSON. It prints "begin" once all clients are connected, "end" once
// the last record is acknowledged and read, and then an outcome as one line of JSON. The benchmark
// reads the brokers' CPU clocks at the first two lines, and checks the counts in the third.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// timeout limits the waits for joining a group, for connecting, and for the last records.
const timeout = 60 * time.Second

// plan describes the workload of one round.
type plan struct {
	Brokers []string `json:"brokers"`
	// Authority is a CA certificate in PEM format. If it is set, clients use TLS and trust it.
	Authority string `json:"authority"`
	// Clients take the Users in rotation, and authenticate with SASL/PLAIN and the same Password.
	Users    []string `json:"users"`
	Password string   `json:"password"`
	// EndOffsets maps each topic to the offsets at which this round's records will start.
	EndOffsets map[string][]int64 `json:"end_offsets"`
	// Producers and consumers are spread over the topics. The consumers of a topic form a group.
	Producers int `json:"producers"`
	Consumers int `json:"consumers"`
	// Tailers are further consumers, which each read one partition of the first topic unchecked.
	Tailers int `json:"tailers"`
	// If ShareGroup is set, the consumers are instead its workers, and take JobMs for each record.
	ShareGroup string `json:"share_group"`
	JobMs      int    `json:"job_ms"`
	// If TransactionMs is set, the producers write to the first of two topics and the consumers read
	// the second. A processor copies the records, and commits a transaction at that interval.
	TransactionMs int `json:"transaction_ms"`
	// If TimestampStepMs is set, the records' timestamps are that far apart, from a year ago on.
	TimestampStepMs int `json:"timestamp_step_ms"`
	// The rate is the total of all producers. If it is set, the round lasts Seconds after "begin".
	RecordsPerSecond float64 `json:"records_per_s"`
	Seconds          float64 `json:"seconds"`
	// Without a rate, this many records are sent as fast as possible.
	Records  int64 `json:"records"`
	Lz4      bool  `json:"lz4"`
	LingerMs int   `json:"linger_ms"`
	// TimeFirstRecords counts the latency of records sent while the producers were connecting.
	TimeFirstRecords bool `json:"time_first_records"`
	// WarmUpSeconds is the time from the last producer's first acknowledgement to "begin".
	WarmUpSeconds float64 `json:"warm_up_s"`
}

func (p plan) topics() []string {
	return slices.Sorted(maps.Keys(p.EndOffsets))
}

// onlyTopic returns the same plan for just one of its topics.
func (p plan) onlyTopic(index int) plan {
	topic := p.topics()[index]
	p.EndOffsets = map[string][]int64{topic: p.EndOffsets[topic]}
	return p
}

// newClient creates the producer or consumer with the given index.
func (p plan) newClient(index int, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(p.withConnection(index, options...)...)
}

// withConnection adds the addresses and the credentials of the client with the given index.
func (p plan) withConnection(index int, options ...kgo.Opt) []kgo.Opt {
	options = append(options, kgo.SeedBrokers(p.Brokers...))
	if p.Authority != "" {
		trusted := x509.NewCertPool()
		trusted.AppendCertsFromPEM([]byte(p.Authority))
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: trusted}))
	}
	if len(p.Users) > 0 {
		login := plain.Auth{User: p.Users[index%len(p.Users)], Pass: p.Password}
		options = append(options, kgo.SASL(login.AsMechanism()))
	}
	return options
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: franz PLAN")
	}
	var work plan
	must(json.Unmarshal([]byte(os.Args[1]), &work))

	book := newLedger(work.Consumers > 0)
	input, output := work, work
	if work.TransactionMs > 0 {
		input, output = work.onlyTopic(0), work.onlyTopic(1)
		loop := startProcessor(input, output, book)
		defer loop.close()
		waitFor("the processor's group to assign its partitions", loop.assigned.Load)
	}
	var readers interface {
		settled() bool
		close()
	}
	if work.ShareGroup != "" {
		readers = startWorkers(work, book)
	} else {
		readers = startConsumers(output, book)
	}
	waitFor("the groups to assign their partitions", readers.settled)
	tailers := startTailers(work)
	writers := startProducers(input, book)
	waitFor("every producer's first acknowledgement", writers.connected)
	if work.RecordsPerSecond > 0 {
		// Skip the backlog that built up while the producers were connecting.
		time.Sleep(time.Duration(work.WarmUpSeconds * float64(time.Second)))
	}

	book.begin()
	fmt.Println("begin")
	if work.RecordsPerSecond > 0 {
		time.Sleep(time.Duration(work.Seconds * float64(time.Second)))
		writers.stop()
	}
	writers.wait()
	// Records that never arrive are not an error here, because the outcome counts them.
	eventually(book.allRead)
	fmt.Println("end")

	writers.close()
	readers.close()
	closeAll(tailers)
	must(json.NewEncoder(os.Stdout).Encode(book.outcome(work.TimeFirstRecords)))
}

// eventually reports whether the condition becomes true before the timeout.
func eventually(condition func() bool) bool {
	deadline := time.Now().Add(timeout)
	for !condition() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(2 * time.Millisecond)
	}
	return true
}

func waitFor(what string, condition func() bool) {
	if !eventually(condition) {
		log.Fatalf("timed out after %v waiting for %s", timeout, what)
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
