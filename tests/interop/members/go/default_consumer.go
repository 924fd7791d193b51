// With role=default_consumer, the program is a group member that has its library's default settings.
//
// Arguments: library, bootstrap, topic and group. It commits as the library does by default, and
// closes its consumer on SIGTERM. It prints the events `record` and `error` of main.go. After an
// error, it continues if the library can, and otherwise exits with status 1.
package main

import (
	"context"
	"os/signal"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

func runDefaultConsumer(given settings) {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	consumers := map[string]func(context.Context, settings){
		"franz-go": consumeWithFranz, "sarama": consumeWithSarama, "kafka-go": consumeWithKafkaGo,
	}
	consumers[given["library"]](running, given)
}

// sayError reports an error, unless the end of the context has interrupted the call.
func sayError(running context.Context, err error) {
	if err != nil && running.Err() == nil {
		say(map[string]any{"event": "error", "message": err.Error()})
	}
}

func consumeWithFranz(running context.Context, given settings) {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(given.brokers()...),
		kgo.ConsumerGroup(given["group"]),
		kgo.ConsumeTopics(given["topic"]),
	)
	must(err)
	defer client.Close()
	for running.Err() == nil {
		fetches := client.PollFetches(running)
		fetches.EachError(func(_ string, _ int32, err error) { sayError(running, err) })
		fetches.EachRecord(func(read *kgo.Record) { sayRecord(read.Partition, read.Offset, read.Value) })
	}
}

type saramaPrinter struct{}

func (saramaPrinter) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaPrinter) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (saramaPrinter) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	for read := range claim.Messages() {
		sayRecord(read.Partition, read.Offset, read.Value)
		session.MarkMessage(read, "")
	}
	return nil
}

func consumeWithSarama(running context.Context, given settings) {
	group, err := sarama.NewConsumerGroup(given.brokers(), given["group"], nil)
	must(err)
	for running.Err() == nil {
		// Consume returns at every rebalance, and returns an error while there is no coordinator.
		if err := group.Consume(running, []string{given["topic"]}, saramaPrinter{}); err != nil {
			sayError(running, err)
			time.Sleep(time.Second)
		}
	}
	must(group.Close())
}

func consumeWithKafkaGo(running context.Context, given settings) {
	reader := kafka.NewReader(
		kafka.ReaderConfig{Brokers: given.brokers(), GroupID: given["group"], Topic: given["topic"]},
	)
	for running.Err() == nil {
		if batch := printForASecond(running, reader); len(batch) > 0 {
			sayError(context.Background(), reader.CommitMessages(context.Background(), batch...))
		}
	}
	must(reader.Close())
}

// printForASecond avoids ReadMessage, as the manual advises, which commits before the work.
func printForASecond(running context.Context, reader *kafka.Reader) (batch []kafka.Message) {
	collecting, cancel := context.WithTimeout(running, time.Second)
	defer cancel()
	for {
		read, err := reader.FetchMessage(collecting)
		if err != nil {
			sayError(collecting, err)
			return batch
		}
		sayRecord(int32(read.Partition), read.Offset, read.Value)
		batch = append(batch, read)
	}
}
