// The copier of copier.go, written with franz-go. It aborts every tenth transaction on purpose.
package main

import (
	"bytes"
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func copyWithFranz(running context.Context, given settings) {
	if !given.isExactlyOnce() {
		copyWithAutomaticCommits(running, given)
		return
	}
	// franz-go abandons a request when it picks the same dead broker twice in a row, and a session
	// must not be used after End has failed. Any other error stops the program.
	for running.Err() == nil {
		if err := copyInSession(running, given); errors.Is(err, syscall.ECONNREFUSED) {
			say(map[string]any{"event": "new session", "message": err.Error()})
		} else {
			must(err)
		}
	}
}

func franzCopierOptions(given settings) []kgo.Opt {
	options := []kgo.Opt{
		kgo.SeedBrokers(given.brokers()...),
		kgo.ClientID(given["client"]),
		kgo.ConsumerGroup(given["group"]),
		kgo.ConsumeTopics(given["topic"]),
		kgo.SessionTimeout(given.duration("session_ms")),
		kgo.FetchMaxWait(500 * time.Millisecond),
		kgo.DefaultProduceTopic(given["output"]),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}
	add := func(option kgo.Opt) func() {
		return func() { options = append(options, option) }
	}
	given.apply(map[string]func(){
		"ConsumeResetOffset(NewOffset().AtStart())": add(kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())),
		"FetchIsolationLevel(ReadCommitted())":      add(kgo.FetchIsolationLevel(kgo.ReadCommitted())),
		"AlwaysRetryEOF()":                          add(kgo.AlwaysRetryEOF()),
	})
	if given["protocol"] == "consumer" {
		options = append(options, kgo.ServerSideBalancer())
	}
	return options
}

func copyWithAutomaticCommits(running context.Context, given settings) {
	client, err := kgo.NewClient(franzCopierOptions(given)...)
	must(err)
	defer client.Close()
	for running.Err() == nil {
		must(produceCopies(client, client.PollFetches(running), given))
	}
}

func copyInSession(running context.Context, given settings) error {
	session, err := kgo.NewGroupTransactSession(append(
		franzCopierOptions(given),
		kgo.TransactionalID(given["client"]),
		kgo.TransactionTimeout(2*given.duration("session_ms")),
	)...)
	must(err)
	defer session.Close()
	for count := 1; running.Err() == nil; count++ {
		fetches := session.PollFetches(running)
		if err := session.Begin(); err != nil {
			return err
		}
		failure := produceCopies(session.Client(), fetches, given)
		if failure != nil {
			say(map[string]any{"event": "refused", "message": failure.Error()})
		}
		if _, err := session.End(context.Background(), failure == nil && count%10 != 0); err != nil {
			return err
		}
	}
	return nil
}

func produceCopies(client *kgo.Client, fetches kgo.Fetches, given settings) error {
	sent := kgo.AbortingFirstErrPromise(client)
	fetches.EachRecord(func(read *kgo.Record) {
		record := &kgo.Record{Partition: read.Partition, Value: bytes.ToUpper(read.Value)}
		client.Produce(context.Background(), record, sent.Promise())
	})
	given.work()
	return sent.Err()
}
