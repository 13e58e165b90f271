// A producer with RocketMQ's Go client. It sends ten messages, each once, and fails at the first one that no master takes.
//
// Arguments: the name servers, separated by semicolons, and the topic.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

const (
	count    = 10
	patience = 100 * time.Second
)

func main() {
	if err := send(strings.Split(os.Args[1], ";"), os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func send(servers []string, topic string) error {
	writer, err := rocketmq.NewProducer(
		producer.WithNsResolver(primitive.NewPassthroughResolver(servers)),
		producer.WithRetry(0),
		producer.WithSendMsgTimeout(patience),
	)
	if err != nil {
		return err
	}
	if err := writer.Start(); err != nil {
		return err
	}
	for number := 0; number < count; number++ {
		result, err := writer.SendSync(context.Background(), primitive.NewMessage(topic, []byte(strconv.Itoa(number))))
		if err != nil {
			return fmt.Errorf("message %d: %w", number, err)
		}
		if result.Status != primitive.SendOK {
			return fmt.Errorf("message %d: %v", number, result)
		}
	}
	return writer.Shutdown()
}
