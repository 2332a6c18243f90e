// Priority messages and lite topics with the 5.x client for Go. ../../priority-and-lite.sh creates the topics and groups.

package main

import (
	"context"
	"os"
	"strconv"
	"testing"
	"time"

	rocketmq "github.com/apache/rocketmq-clients/golang/v5"
)

func TestV55HighestPriorityComesFirst(t *testing.T) {
	t.Parallel()
	topic := "GoPriority" + os.Getenv("TOPIC_SUFFIX")
	producer := newProducer(t, topic)
	for _, priority := range []int{1, 0, 3, 2} {
		message := &rocketmq.Message{Topic: topic, Body: []byte(strconv.Itoa(priority))}
		must(t, message.SetPriority(int32(priority)))
		send(t, producer, message)
	}
	consumer := newConsumer(t, topic)
	for _, priority := range []int{3, 2, 1, 0} {
		message := receive(t, consumer)
		if string(message.GetBody()) != strconv.Itoa(priority) {
			t.Fatalf("priority %s instead of %d", message.GetBody(), priority)
		}
		must(t, consumer.Ack(context.Background(), message))
	}
}

func TestV55LitePushConsumerGetsItsLiteTopicInOrder(t *testing.T) {
	t.Parallel()
	topic := "GoLite" + os.Getenv("TOPIC_SUFFIX")
	inbox := make(chan string, 10)
	consumer, err := rocketmq.NewLitePushConsumer(config(topic), rocketmq.NewLitePushConsumerConfig(topic, 30*time.Second),
		rocketmq.WithPushMessageListener(&rocketmq.FuncMessageListener{Consume: func(message *rocketmq.MessageView) rocketmq.ConsumerResult {
			inbox <- message.GetLiteTopic() + " " + string(message.GetBody())
			return rocketmq.SUCCESS
		}}))
	must(t, err)
	must(t, consumer.Start())
	t.Cleanup(func() { consumer.GracefulStop() })
	must(t, consumer.SubscribeLite("mine"))
	producer := newProducer(t, topic)
	for number, liteTopic := range []string{"other", "mine", "mine", "mine"} {
		message := &rocketmq.Message{Topic: topic, Body: []byte(strconv.Itoa(number))}
		message.SetLiteTopic(liteTopic)
		send(t, producer, message)
	}
	for _, expected := range []string{"mine 1", "mine 2", "mine 3"} {
		select {
		case got := <-inbox:
			if got != expected {
				t.Fatalf("%q instead of %q", got, expected)
			}
		case <-time.After(60 * time.Second):
			t.Fatalf("%q did not come", expected)
		}
	}
}
