// With role=producer, the program is a transactional producer that reads commands from its input.
//
// Arguments: library, bootstrap, topic, group and client, which is the transactional id. Commands:
//
//	begin
//	send PARTITION VALUE   sends a record and waits for its acknowledgement
//	offset OFFSET          commits the group's offset for partition 0 in the transaction
//	commit
//	abort
//
// Each is answered by {"event":"done"} or {"event":"refused","message":…}.
package main

import (
	"bufio"
	"context"
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

type producer interface {
	begin() error
	send(partition int32, value string) error
	offset(offset int64) error
	end(commit bool) error
}

func runProducer(given settings) {
	start := map[string]func(settings) producer{"franz-go": newFranz, "sarama": newSarama}
	started := start[given["library"]](given)
	for commands := bufio.NewScanner(os.Stdin); commands.Scan(); {
		if err := execute(started, strings.Fields(commands.Text())); err != nil {
			say(map[string]any{"event": "refused", "message": err.Error()})
		} else {
			say(map[string]any{"event": "done"})
		}
	}
}

func execute(p producer, words []string) error {
	switch words[0] {
	case "begin":
		return p.begin()
	case "commit", "abort":
		return p.end(words[0] == "commit")
	}
	number, err := strconv.Atoi(words[1])
	must(err)
	if words[0] == "offset" {
		return p.offset(int64(number))
	}
	return p.send(int32(number), words[2])
}

type franzProducer struct{ client *kgo.Client }

func newFranz(given settings) producer {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(given["bootstrap"], ",")...),
		kgo.TransactionalID(given["client"]),
		kgo.DefaultProduceTopic(given["topic"]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	)
	must(err)
	return franzProducer{client}
}

func (f franzProducer) begin() error { return f.client.BeginTransaction() }

func (f franzProducer) send(partition int32, value string) error {
	record := &kgo.Record{Partition: partition, Value: []byte(value)}
	return f.client.ProduceSync(context.Background(), record).FirstErr()
}

func (f franzProducer) offset(int64) error {
	return errors.New("franz-go commits only what it has consumed: see copier.go")
}

func (f franzProducer) end(commit bool) error {
	return f.client.EndTransaction(context.Background(), kgo.TransactionEndTry(commit))
}

type saramaProducer struct {
	client sarama.SyncProducer
	given  settings
}

func newSarama(given settings) producer {
	config := sarama.NewConfig()
	config.Version = sarama.V2_8_0_0
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.Transaction.ID = given["client"]
	client, err := sarama.NewSyncProducer(strings.Split(given["bootstrap"], ","), config)
	must(err)
	return saramaProducer{client, given}
}

func (s saramaProducer) begin() error { return s.client.BeginTxn() }

func (s saramaProducer) send(partition int32, value string) error {
	_, _, err := s.client.SendMessage(&sarama.ProducerMessage{
		Topic: s.given["topic"], Partition: partition, Value: sarama.StringEncoder(value),
	})
	return err
}

func (s saramaProducer) offset(offset int64) error {
	offsets := map[string][]*sarama.PartitionOffsetMetadata{s.given["topic"]: {{Offset: offset}}}
	return s.client.AddOffsetsToTxn(offsets, s.given["group"])
}

func (s saramaProducer) end(commit bool) error {
	if commit {
		return s.client.CommitTxn()
	}
	return s.client.AbortTxn()
}
