package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	rocketmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func main() {
	server := "127.0.0.1:8081"
	if address := os.Getenv("ROCKETMQ_ENDPOINTS"); address != "" {
		server = address
	}
	config := &rocketmq.Config{Endpoint: server, ConsumerGroup: "billing", Credentials: &credentials.SessionCredentials{}}

	billing, err := rocketmq.NewSimpleConsumer(config,
		rocketmq.WithSimpleAwaitDuration(5*time.Second),
		rocketmq.WithSimpleSubscriptionExpressions(map[string]*rocketmq.FilterExpression{"sales": rocketmq.SUB_ALL}))
	check(err)
	check(billing.Start())

	shop, err := rocketmq.NewProducer(config, rocketmq.WithTopics("sales"))
	check(err)
	check(shop.Start())
	_, err = shop.Send(context.Background(), &rocketmq.Message{Topic: "sales", Body: []byte("order 1")})
	check(err)

	messages, err := billing.Receive(context.Background(), 16, 20*time.Second)
	check(err)
	for _, message := range messages {
		fmt.Println("received", string(message.GetBody()))
		check(billing.Ack(context.Background(), message))
	}
	check(shop.GracefulStop())
	check(billing.GracefulStop())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
