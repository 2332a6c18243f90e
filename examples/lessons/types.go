// The snippets for priorities and lite topics, for rocketmq-clients: types PRIORITY_TOPIC PARENT_TOPIC GROUP. Reads the address
// from ROCKETMQ_ENDPOINTS.
package main

import (
	"context"
	"log"
	"os"
	"time"

	rocketmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func main() {
	ctx := context.Background()
	config := &rocketmq.Config{Endpoint: os.Getenv("ROCKETMQ_ENDPOINTS"), ConsumerGroup: os.Args[3], Credentials: &credentials.SessionCredentials{}}
	p, err := rocketmq.NewProducer(config, rocketmq.WithTopics(os.Args[1], os.Args[2]))
	check(err)
	check(p.Start())

	message := &rocketmq.Message{Topic: os.Args[1], Body: []byte("alert")}
	// snippet send-priority
	check(message.SetPriority(2))
	_, err = p.Send(ctx, message)
	// end
	check(err)

	message = &rocketmq.Message{Topic: os.Args[2], Body: []byte("hello")}
	// snippet send-lite
	message.SetLiteTopic("ann")
	_, err = p.Send(ctx, message)
	// end
	check(err)

	listener := &rocketmq.FuncMessageListener{Consume: func(*rocketmq.MessageView) rocketmq.ConsumerResult { return rocketmq.SUCCESS }}
	c, err := rocketmq.NewLitePushConsumer(config, rocketmq.NewLitePushConsumerConfig(os.Args[2], time.Minute),
		rocketmq.WithPushAwaitDuration(5*time.Second), rocketmq.WithPushMessageListener(listener))
	check(err)
	check(c.Start())
	// snippet subscribe-lite
	// From NewLitePushConsumer, bound to the parent.
	check(c.SubscribeLite("ann"))
	// end
	select {}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
