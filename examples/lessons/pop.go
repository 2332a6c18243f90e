// The POP snippets for rocketmq-clients: pop pop TOPIC GROUP. Reads the address from ROCKETMQ_ENDPOINTS.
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
	c, err := rocketmq.NewSimpleConsumer(config,
		rocketmq.WithSimpleAwaitDuration(5*time.Second),
		rocketmq.WithSimpleSubscriptionExpressions(map[string]*rocketmq.FilterExpression{os.Args[2]: rocketmq.SUB_ALL}))
	check(err)
	check(c.Start())
	handle := func(message *rocketmq.MessageView) {
		// snippet extend
		check(c.ChangeInvisibleDuration(message, 2*time.Minute))
		// end
	}
	for {
		// snippet pop
		messages, err := c.Receive(ctx, 1, time.Minute)
		for _, message := range messages {
			handle(message)
			check(c.Ack(ctx, message))
		}
		// end
		if err != nil { // also when no message is available
			log.Print(err)
			time.Sleep(time.Second)
		}
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
