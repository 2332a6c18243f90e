package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

func main() {
	server := []string{"127.0.0.1:9876"}
	if address := os.Getenv("NAMESRV_ADDR"); address != "" {
		server = []string{address}
	}
	received := make(chan bool, 1)

	billing, err := rocketmq.NewPushConsumer(consumer.WithNameServer(server), consumer.WithGroupName("billing"))
	check(err)
	check(billing.Subscribe("sales", consumer.MessageSelector{}, func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, message := range messages {
			fmt.Println("received", string(message.Body))
		}
		received <- true
		return consumer.ConsumeSuccess, nil
	}))
	check(billing.Start())

	shop, err := rocketmq.NewProducer(producer.WithNameServer(server), producer.WithGroupName("shop"))
	check(err)
	check(shop.Start())
	_, err = shop.SendSync(context.Background(), primitive.NewMessage("sales", []byte("order 1")))
	check(err)

	<-received
	check(shop.Shutdown())
	check(billing.Shutdown())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
