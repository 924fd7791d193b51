// A consumer group member that runs as a process, so that a test can make it leave or kill it.
//
// Arguments have the form key=value: library, bootstrap, topic, group, client, session_ms,
// heartbeat_ms, and optionally instance, isolation=read_committed and protocol=consumer (KIP-848,
// where the broker sets the session timeout and the heartbeat interval). A secured listener also
// needs security (its protocol), ca and certificate (PEM files, the second including its key),
// mechanism, user and password (the token, for OAUTHBEARER). With errors=all, sarama also reports
// the errors that it would only log.
//
// The program consumes the topic and prints one line of JSON for each event:
//
//	{"event":"owns","partitions":[…]}   the whole assignment, after each change
//	{"event":"record","partition":…,"offset":…,"value":…}
//	{"event":"committed"}               the command `commit` succeeded
//	{"event":"refused","message":…}     the command `commit` failed because of a rebalance
//	{"event":"left"}                    the command `leave` finished
//	{"event":"error","message":…}       the library returned an error to the program
//
// Each line of standard input is a command. The end of the input counts as `leave`.
package main

import (
	"bufio"
	"encoding/json"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"
)

type settings map[string]string

func (s settings) duration(key string) time.Duration {
	milliseconds, err := strconv.Atoi(s[key])
	must(err)
	return time.Duration(milliseconds) * time.Millisecond
}

// member is implemented for each library. The implementation prints `owns` and `record` events.
type member interface {
	commit() error
	leave()
}

func main() {
	given := settings{}
	for _, argument := range os.Args[1:] {
		key, value, _ := strings.Cut(argument, "=")
		given[key] = value
	}
	roles := map[string]func(settings){
		"member": runMember, "producer": runProducer, "copier": runCopier, "worker": runWorker,
		"registry": runRegistryClient, "producer_pool": runProducerPool,
		"default_producer": runDefaultProducer, "default_consumer": runDefaultConsumer,
	}
	roles[given["role"]](given)
}

func runMember(given settings) {
	start := map[string]func(settings) member{
		"franz-go": startFranz, "sarama": startSarama, "kafka-go": startKafkaGo,
	}
	started := start[given["library"]](given)
	commands := bufio.NewScanner(os.Stdin)
	for commands.Scan() && commands.Text() != "leave" {
		if commands.Text() == "commit" {
			if err := started.commit(); err != nil {
				say(map[string]any{"event": "refused", "message": err.Error()})
			} else {
				say(map[string]any{"event": "committed"})
			}
		}
	}
	started.leave()
	say(map[string]any{"event": "left"})
}

var speaking sync.Mutex

func say(event map[string]any) {
	line, err := json.Marshal(event)
	must(err)
	speaking.Lock()
	defer speaking.Unlock()
	_, err = os.Stdout.Write(append(line, '\n'))
	must(err)
}

func sayOwns(partitions []int32) {
	sorted := append([]int32{}, partitions...)
	sort.Slice(sorted, func(i, j int) bool { return sorted[i] < sorted[j] })
	say(map[string]any{"event": "owns", "partitions": sorted})
}

func sayRecord(partition int32, offset int64, value []byte) {
	say(map[string]any{
		"event": "record", "partition": partition, "offset": offset, "value": string(value),
	})
}

func must(err error) {
	if err != nil {
		say(map[string]any{"event": "error", "message": err.Error()})
		os.Exit(1)
	}
}
