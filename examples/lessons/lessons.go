// The lessons' snippets for rocketmq-client-go: lessons SNIPPET TOPIC GROUP. Reads the address from NAMESRV_ADDR.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sync"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

var (
	ctx    = context.Background()
	server = []string{os.Getenv("NAMESRV_ADDR")}
	keys   = []string{"A", "B", "C"}
	// Simulates a database that all producers of the group share.
	booked sync.Map
)

func main() {
	switch snippet, topic, group := os.Args[1], os.Args[2], os.Args[3]; snippet {
	case "consume", "orderly", "broadcast":
		consume(snippet, topic, group)
	case "transaction":
		transact(topic, group)
	default:
		send(snippet, topic, group)
	}
	select {}
}

func send(snippet, topic, group string) {
	options, steps := []producer.Option{producer.WithNameServer(server), producer.WithGroupName(group)}, 1
	if snippet == "send-by-key" {
		options, steps = append(options, producer.WithQueueSelector(producer.NewHashQueueSelector())), 4
	}
	p, err := rocketmq.NewProducer(options...)
	check(err)
	check(p.Start())
	if snippet == "send-again" {
		count(p, topic)
	}
	for step := 1; step <= steps; step++ {
		for _, key := range keys {
			message := primitive.NewMessage(topic, []byte(fmt.Sprint(step))).WithKeys([]string{key})
			switch snippet {
			case "send":
				// snippet send
				sent, err := p.SendSync(ctx, message)
				if err != nil || sent.Status != primitive.SendOK {
					log.Fatal("send failed: ", sent, err)
				}
				// end
			case "send-by-key":
				// snippet send-by-key
				// Needs WithQueueSelector(NewHashQueueSelector()).
				_, err = p.SendSync(ctx, message.WithShardingKey(key))
				// end
			case "delay-level":
				// snippet delay-level
				_, err = p.SendSync(ctx, message.WithDelayTimeLevel(5))
				// end
			case "deliver-at":
				due := time.Now().Add(time.Minute).UnixMilli()
				// snippet deliver-at
				message.WithProperty("TIMER_DELIVER_MS", fmt.Sprint(due))
				_, err = p.SendSync(ctx, message)
				// end
			default:
				log.Fatal("unknown snippet: ", snippet)
			}
			check(err)
		}
	}
}

// count sends 1, 2, 3 and so on, forever.
func count(p rocketmq.Producer, topic string) {
	for number := 1; ; number++ {
		message := primitive.NewMessage(topic, []byte(fmt.Sprint(number))).WithKeys([]string{keys[(number-1)%3]})
		// snippet send-again
		for safe := false; !safe; time.Sleep(time.Second / 5) {
			sent, err := p.SendSync(ctx, message)
			safe = err == nil && sent.Status == primitive.SendOK
		}
		// end
	}
}

// A is booked, B fails, and C is booked but its outcome is reported as unknown.
type books struct{}

func (books) ExecuteLocalTransaction(half *primitive.Message) primitive.LocalTransactionState {
	if half.GetKeys() == "B" {
		return primitive.RollbackMessageState
	}
	booked.Store(half.GetKeys(), true)
	if half.GetKeys() == "A" {
		return primitive.CommitMessageState
	}
	return primitive.UnknowState
}

func (books) CheckLocalTransaction(half *primitive.MessageExt) primitive.LocalTransactionState {
	// snippet check
	// In TransactionListener.CheckLocalTransaction:
	if _, found := booked.Load(half.GetKeys()); found {
		return primitive.CommitMessageState
	}
	return primitive.RollbackMessageState
	// end
}

func transact(topic, group string) {
	p, err := rocketmq.NewTransactionProducer(books{}, producer.WithNameServer(server), producer.WithGroupName(group))
	check(err)
	check(p.Start())
	for _, key := range keys {
		message := primitive.NewMessage(topic, []byte("1")).WithKeys([]string{key})
		// snippet transaction
		// Sends a half message, then calls ExecuteLocalTransaction.
		_, err = p.SendMessageInTransaction(ctx, message)
		// end
		check(err)
	}
}

func consume(snippet, topic, group string) {
	options := []consumer.Option{consumer.WithNameServer(server), consumer.WithGroupName(group)}
	if snippet == "broadcast" {
		// snippet broadcast
		options = append(options,
			consumer.WithConsumerModel(consumer.BroadCasting))
		// end
	}
	c, err := rocketmq.NewPushConsumer(append(options, consumer.WithConsumerOrder(snippet == "orderly"))...)
	check(err)
	check(c.Subscribe(topic, consumer.MessageSelector{}, func(_ context.Context, batch ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		if snippet == "orderly" {
			// snippet orderly
			// In the Subscribe callback; needs WithConsumerOrder(true).
			if handle(batch) {
				return consumer.ConsumeSuccess, nil
			}
			return consumer.SuspendCurrentQueueAMoment, nil
			// end
		}
		// snippet consume
		if handle(batch) { // in the Subscribe callback
			return consumer.ConsumeSuccess, nil
		}
		return consumer.ConsumeRetryLater, nil
		// end
	}))
	check(c.Start())
}

func handle(batch []*primitive.MessageExt) bool {
	return string(batch[0].Body) != "bad"
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
