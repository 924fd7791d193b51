package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func (s settings) tls() *tls.Config {
	authority, err := os.ReadFile(s["ca"])
	must(err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	if file := s["certificate"]; file != "" {
		own, err := tls.LoadX509KeyPair(file, file)
		must(err)
		config.Certificates = []tls.Certificate{own}
	}
	return config
}

func (s settings) mechanism() sasl.Mechanism {
	byScram := scram.Auth{User: s["user"], Pass: s["password"]}
	return map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: s["user"], Pass: s["password"]}.AsMechanism(),
		"SCRAM-SHA-256": byScram.AsSha256Mechanism(),
		"SCRAM-SHA-512": byScram.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: s["password"]}.AsMechanism(),
	}[s["mechanism"]]
}

func franzSecurity(given settings) (options []kgo.Opt) {
	if given["ca"] != "" {
		options = append(options, kgo.DialTLSConfig(given.tls()))
	}
	if given["mechanism"] != "" {
		options = append(options, kgo.SASL(given.mechanism()))
	}
	return options
}

func secureSarama(config *sarama.Config, given settings) {
	if given["ca"] != "" {
		config.Net.TLS.Enable, config.Net.TLS.Config = true, given.tls()
	}
	if given["mechanism"] != "" {
		login := &config.Net.SASL
		login.Enable, login.Mechanism = true, sarama.SASLMechanism(given["mechanism"])
		login.User, login.Password = given["user"], given["password"]
		login.TokenProvider = fixedToken(given["password"])
		login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient {
			return &scramClient{mechanism: given.mechanism()}
		}
	}
}

type fixedToken string

func (t fixedToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// scramClient adapts the SCRAM implementation of franz-go for sarama, which has none.
type scramClient struct {
	mechanism sasl.Mechanism
	session   sasl.Session
	done      bool
}

func (c *scramClient) Begin(_, _, _ string) error { return nil }

func (c *scramClient) Done() bool { return c.done }

func (c *scramClient) Step(challenge string) (string, error) {
	var message []byte
	var err error
	if c.session == nil {
		c.session, message, err = c.mechanism.Authenticate(context.Background(), "")
	} else {
		c.done, message, err = c.session.Challenge([]byte(challenge))
	}
	return string(message), err
}
