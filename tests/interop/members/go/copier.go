// With role=copier, the program is a consume-transform-produce service. It writes each record of
// `topic` in upper case to the same partition of `output`, and leaves its `group` on SIGTERM. It
// exits after an error, without a commit, so that a supervisor can replace its clients.
//
// Besides library, bootstrap and protocol (see main.go), it has these arguments:
//
//	mode                at-least-once, or exactly-once with `client` as the transactional id
//	producer, consumer  settings, as "What to set in each client" in the manual spells them
//	session_ms          the session timeout, and half of the transaction timeout
//	work_ms             the time that the program takes for each batch
//
// Apart from timeouts and what transactions need, all other settings keep their defaults.
package main

import (
	"context"
	"fmt"
	"os/signal"
	"strings"
	"syscall"
	"time"
)

func runCopier(given settings) {
	running, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	copiers := map[string]func(context.Context, settings){
		"franz-go": copyWithFranz, "sarama": copyWithSarama, "kafka-go": copyWithKafkaGo,
	}
	copiers[given["library"]](running, given)
}

func (s settings) brokers() []string { return strings.Split(s["bootstrap"], ",") }

func (s settings) isExactlyOnce() bool { return s["mode"] == "exactly-once" }

func (s settings) work() { time.Sleep(s.duration("work_ms")) }

// apply calls the function that each of the manual's settings stands for. Go cannot evaluate them.
func (s settings) apply(known map[string]func()) {
	for _, setting := range strings.Split(s["producer"]+", "+s["consumer"], ", ") {
		if set := known[setting]; set != nil {
			set()
		} else if setting != "" {
			must(fmt.Errorf("the copier of %s lacks the setting %q", s["library"], setting))
		}
	}
}
