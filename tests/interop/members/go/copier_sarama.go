// The copier of copier.go, written with sarama.
package main

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

type saramaCopier struct {
	given    settings
	producer sarama.SyncProducer
	// Each partition has its own goroutine, but the producer has only one transaction at a time.
	copying sync.Mutex
}

func copyWithSarama(running context.Context, given settings) {
	config := saramaCopierConfig(given)
	producer, err := sarama.NewSyncProducer(given.brokers(), config)
	must(err)
	group, err := sarama.NewConsumerGroup(given.brokers(), given["group"], config)
	must(err)
	copier := &saramaCopier{given: given, producer: producer}
	for running.Err() == nil {
		// Consume returns at every rebalance, and returns an error while there is no coordinator.
		if err := group.Consume(running, []string{given["topic"]}, copier); err != nil {
			say(map[string]any{"event": "refused", "message": err.Error()})
			time.Sleep(config.Consumer.Retry.Backoff)
		}
	}
	must(group.Close())
}

func saramaCopierConfig(given settings) *sarama.Config {
	config := sarama.NewConfig()
	config.ClientID = given["client"]
	config.Consumer.Group.Session.Timeout = given.duration("session_ms")
	config.Producer.Return.Successes = true
	config.Producer.Partitioner = sarama.NewManualPartitioner
	given.apply(map[string]func(){
		"Producer.RequiredAcks = WaitForAll":      func() { config.Producer.RequiredAcks = sarama.WaitForAll },
		"Consumer.Offsets.Initial = OffsetOldest": func() { config.Consumer.Offsets.Initial = sarama.OffsetOldest },
		"Consumer.IsolationLevel = ReadCommitted": func() { config.Consumer.IsolationLevel = sarama.ReadCommitted },
	})
	if given.isExactlyOnce() {
		config.Net.MaxOpenRequests = 1
		config.Producer.Idempotent = true
		config.Producer.Transaction.ID = given["client"]
		config.Producer.Transaction.Timeout = 2 * given.duration("session_ms")
		config.Consumer.Offsets.AutoCommit.Enable = false
	}
	return config
}

func (c *saramaCopier) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (c *saramaCopier) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (c *saramaCopier) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	for first := range claim.Messages() {
		batch := []*sarama.ConsumerMessage{first}
		for range len(claim.Messages()) {
			batch = append(batch, <-claim.Messages())
		}
		c.copy(session, batch)
	}
	return nil
}

func (c *saramaCopier) copy(session sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) {
	c.copying.Lock()
	defer c.copying.Unlock()
	if c.given.isExactlyOnce() {
		must(c.producer.BeginTxn())
	}
	var copies []*sarama.ProducerMessage
	for _, read := range batch {
		value := sarama.ByteEncoder(bytes.ToUpper(read.Value))
		copies = append(copies, &sarama.ProducerMessage{
			Topic: c.given["output"], Partition: read.Partition, Value: value,
		})
	}
	must(c.producer.SendMessages(copies))
	c.given.work()
	last := batch[len(batch)-1]
	if c.given.isExactlyOnce() {
		member := sarama.NewConsumerGroupMetadataFromSession(session, c.given["group"], nil)
		must(c.producer.AddMessageToTxnWithGroupMetadata(last, member, nil))
		must(c.producer.CommitTxn())
	} else {
		session.MarkMessage(last, "")
	}
}
