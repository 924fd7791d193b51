// With role=producer_pool, the program runs many producers at once, each of which follows commands.
//
// Arguments: library, bootstrap and topic, which is the input whose offsets the producers commit.
// A line of input has the form `PRODUCER COMMAND ARGUMENT…`, where PRODUCER is any new word for
// `open`, and the same word afterwards. Commands:
//
//	open NAME KIND   NAME is the output topic, the client id, the group and the transactional id,
//	                 and KIND is `transactional` or `plain`, which is only idempotent
//	begin OFFSET     begins the transaction for the input at OFFSET
//	send VALUE       sends a record without waiting for its result
//	flush            waits for the results of the sends, and is refused if one has failed
//	offset OFFSET    commits the group's offset for partition 0 in the transaction
//	commit
//	abort
//	purge            gives up the unacknowledged records, in the libraries that can
//	close
//
// Each is answered by {"event":"done","producer":…} or by
// {"event":"refused","producer":…,"advice":…,"message":…}. The advice is what the library's
// documentation tells an application to do: `retry` the call, `abort`, or `replace` the producer.
//
// A request times out after 3 seconds, a delivery after 6, and a transaction after 30.
package main

import (
	"bufio"
	"context"
	"errors"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	requestTimeout     = 3 * time.Second
	deliveryTimeout    = 6 * time.Second
	transactionTimeout = 30 * time.Second
	retryBackoff       = 300 * time.Millisecond
)

type pooledProducer interface {
	// do runs a command. The advice has a meaning only if there is an error.
	do(command string, words []string) (advice string, err error)
}

func runProducerPool(given settings) {
	producers := map[string]pooledProducer{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if words[1] == "open" && given["library"] == "sarama" {
			producers[words[0]] = &pooledSarama{given: given}
		} else if words[1] == "open" {
			producers[words[0]] = &pooledFranz{given: given}
		}
		go answer(producers[words[0]], words)
	}
}

func answer(p pooledProducer, words []string) {
	if advice, err := p.do(words[1], words[2:]); err != nil {
		say(map[string]any{
			"event": "refused", "producer": words[0], "advice": advice, "message": err.Error(),
		})
	} else {
		say(map[string]any{"event": "done", "producer": words[0]})
	}
}

// sends collects the results of a producer's records.
type sends struct {
	lock    sync.Mutex
	pending sync.WaitGroup
	failure error
}

func (s *sends) done(err error) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.failure = errors.Join(s.failure, err)
	s.pending.Done()
}

// wait returns the failures since its previous call, once every record has its result.
func (s *sends) wait() (err error) {
	s.pending.Wait()
	s.lock.Lock()
	defer s.lock.Unlock()
	err, s.failure = s.failure, nil
	return err
}

// pooledFranz also consumes the input, because franz-go commits only what it has consumed.
type pooledFranz struct {
	sends
	given   settings
	client  *kgo.Client
	session *kgo.GroupTransactSession
}

func (f *pooledFranz) open(name, kind string) (err error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(f.given["bootstrap"]),
		kgo.ClientID(name),
		kgo.DefaultProduceTopic(name),
		kgo.ProduceRequestTimeout(time.Second),
		kgo.RequestTimeoutOverhead(requestTimeout - time.Second),
		kgo.RecordDeliveryTimeout(deliveryTimeout),
		kgo.MetadataMinAge(retryBackoff),
		kgo.AlwaysRetryEOF(),
		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.DisableClientMetrics(),
	}
	if kind == "plain" {
		f.client, err = kgo.NewClient(options...)
		return err
	}
	f.session, err = kgo.NewGroupTransactSession(append(options,
		kgo.TransactionalID(name),
		kgo.TransactionTimeout(transactionTimeout),
		kgo.ConsumerGroup(name),
		kgo.ConsumeTopics(f.given["topic"]),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)...)
	if err == nil {
		f.client = f.session.Client()
	}
	return err
}

func (f *pooledFranz) do(command string, words []string) (advice string, err error) {
	ctx := context.Background()
	switch command {
	case "open":
		err = f.open(words[0], words[1])
	case "begin":
		polled := f.session.PollRecords(ctx, 1).Records()
		if len(polled) != 1 || strconv.FormatInt(polled[0].Offset, 10) != words[0] {
			return "replace", errors.New("the session is at another offset")
		}
		err = f.session.Begin()
	case "send":
		f.pending.Add(1)
		f.client.Produce(ctx, kgo.StringRecord(words[0]), func(_ *kgo.Record, err error) { f.done(err) })
	case "flush", "offset":
		return "abort", f.wait()
	case "purge":
		err = f.client.AbortBufferedRecords(ctx)
	case "commit", "abort":
		var committed bool
		committed, err = f.session.End(ctx, command == "commit")
		f.wait() // The next transaction must not see the failures of this one.
		if err == nil && command == "commit" && !committed {
			return "abort", errors.New("the session has aborted")
		}
	case "close":
		f.client.Close()
	}
	return "replace", err
}

type pooledSarama struct {
	sends
	given    settings
	name     string
	producer sarama.AsyncProducer
}

func (s *pooledSarama) open(name, kind string) (err error) {
	s.name = name
	config := sarama.NewConfig()
	config.ClientID = name
	config.Version = sarama.V2_8_0_0
	config.Metadata.Full = false
	config.Net.MaxOpenRequests = 1
	config.Net.ReadTimeout = requestTimeout
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Retry.Backoff = retryBackoff
	if kind != "plain" {
		config.Producer.Transaction.ID = name
		config.Producer.Transaction.Timeout = transactionTimeout
	}
	if s.producer, err = sarama.NewAsyncProducer([]string{s.given["bootstrap"]}, config); err != nil {
		return err
	}
	go func() {
		for range s.producer.Successes() {
			s.done(nil)
		}
	}()
	go func() {
		for failed := range s.producer.Errors() {
			s.done(failed.Err)
		}
	}()
	return nil
}

func (s *pooledSarama) do(command string, words []string) (advice string, err error) {
	switch command {
	case "open":
		return "replace", s.open(words[0], words[1])
	case "begin":
		s.wait() // This transaction must not see the failures of the previous one.
		return "replace", s.producer.BeginTxn()
	case "send":
		s.pending.Add(1)
		s.producer.Input() <- &sarama.ProducerMessage{Topic: s.name, Value: sarama.StringEncoder(words[0])}
	case "flush":
		return "abort", s.wait()
	case "offset":
		offset, err := strconv.ParseInt(words[0], 10, 64)
		must(err)
		offsets := map[string][]*sarama.PartitionOffsetMetadata{s.given["topic"]: {{Offset: offset}}}
		return "abort", s.producer.AddOffsetsToTxn(offsets, s.name)
	case "commit":
		err = s.producer.CommitTxn()
	case "abort":
		err = s.producer.AbortTxn()
	case "close":
		if s.producer != nil {
			s.producer.AsyncClose()
		}
		return "", nil
	}
	switch status := s.producer.TxnStatus(); {
	case status&sarama.ProducerTxnFlagFatalError != 0:
		return "replace", err
	case status&sarama.ProducerTxnFlagAbortableError != 0:
		return "abort", err
	}
	return "retry", err
}
