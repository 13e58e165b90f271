// A user of Kafka with the Go client franz-go: its own topic, transactions, a group, and what it may not do.
//
// Arguments: the addresses of the brokers, the user and the password. Topics and groups that begin with the user's name are the user's.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

const count = 1000

func main() {
	user := os.Args[2]
	login := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.SASL(scram.Auth{User: user, Pass: os.Args[3]}.AsSha256Mechanism()),
	}
	patience, cancel := context.WithTimeout(context.Background(), 100*time.Second)
	defer cancel()
	topic := user + "-franz"
	check(create(patience, login, topic))
	check(write(patience, login, topic))
	check(read(patience, login, topic))
	if err := create(patience, login, "somebody-else"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		check(fmt.Errorf("a topic without a right to it: %v", err))
	}
	fmt.Println("all well")
}

func check(err error) {
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func create(patience context.Context, login []kgo.Opt, name string) error {
	client, err := kgo.NewClient(login...)
	if err != nil {
		return err
	}
	defer client.Close()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 3, 2
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	request.TimeoutMillis = 30000
	answer, err := request.RequestWith(patience, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(answer.Topics[0].ErrorCode)
}

// Commits one transaction, and aborts another.
func write(patience context.Context, login []kgo.Opt, topic string) error {
	client, err := kgo.NewClient(append(login, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))...)
	if err != nil {
		return err
	}
	defer client.Close()
	for sign := 1; sign >= -1; sign -= 2 {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		var records []*kgo.Record
		for number := 1; number <= count; number++ {
			records = append(records, kgo.StringRecord(strconv.Itoa(sign*number)))
		}
		if err := client.ProduceSync(patience, records...).FirstErr(); err != nil {
			return err
		}
		if err := client.EndTransaction(patience, kgo.TransactionEndTry(sign > 0)); err != nil {
			return err
		}
	}
	return nil
}

// Reads as a group until all is there.
func read(patience context.Context, login []kgo.Opt, topic string) error {
	client, err := kgo.NewClient(append(login,
		kgo.ConsumerGroup(topic),
		kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)...)
	if err != nil {
		return err
	}
	defer client.Close()
	missing := map[string]bool{}
	for number := 1; number <= count; number++ {
		missing[strconv.Itoa(number)] = true
	}
	for len(missing) > 0 {
		fetches := client.PollFetches(patience)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("%d numbers are missing: %w", len(missing), err)
		}
		for _, record := range fetches.Records() {
			if !missing[string(record.Value)] {
				return fmt.Errorf("%s was read again, or is of the aborted transaction", record.Value)
			}
			delete(missing, string(record.Value))
		}
	}
	return client.CommitUncommittedOffsets(patience)
}
