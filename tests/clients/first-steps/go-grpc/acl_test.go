// The 5.x client for Go against a secured server: rmq-lite run --acl ../../acl.yml -- go test -v -run TestAcl

package main

import (
	"context"
	"strings"
	"testing"
	"time"

	rocketmq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

func signed(topic, user, secret string) *rocketmq.Config {
	signed := config(topic)
	signed.Credentials = &credentials.SessionCredentials{AccessKey: user, AccessSecret: secret}
	return signed
}

func TestAclAllowsPubAndSub(t *testing.T) {
	t.Parallel()
	const topic = "SecuredGo"
	producer, err := rocketmq.NewProducer(signed(topic, "producer", "producer-secret"), rocketmq.WithTopics(topic))
	must(t, err)
	must(t, producer.Start())
	t.Cleanup(func() { producer.GracefulStop() })
	send(t, producer, &rocketmq.Message{Topic: topic, Body: []byte("allowed")})
	consumer, err := rocketmq.NewSimpleConsumer(signed(topic, "consumer", "consumer-secret"),
		rocketmq.WithSimpleAwaitDuration(5*time.Second),
		rocketmq.WithSimpleSubscriptionExpressions(map[string]*rocketmq.FilterExpression{topic: rocketmq.SUB_ALL}))
	must(t, err)
	must(t, consumer.Start())
	t.Cleanup(func() { consumer.GracefulStop() })
	must(t, consumer.ChangeInvisibleDuration(receive(t, consumer), time.Second))
	again := receive(t, consumer)
	if string(again.GetBody()) != "allowed" {
		t.Fatal("unexpected message: ", again)
	}
	must(t, consumer.Ack(context.Background(), again))
}

func TestAclDenials(t *testing.T) {
	t.Parallel()
	for _, denied := range []struct{ user, secret, topic, remark string }{
		{"producer", "wrong", "SecuredGo", "check signature failed."},
		{"stranger", "secret", "SecuredGo", "User:stranger is not found."},
		{"producer", "producer-secret", "Payroll", "User:producer has no permission to access Topic:Payroll from 127.0.0.1, no matched policies."},
	} {
		producer, err := rocketmq.NewProducer(signed(denied.topic, denied.user, denied.secret), rocketmq.WithTopics(denied.topic))
		must(t, err)
		if err := producer.Start(); err == nil || !strings.Contains(err.Error(), "CODE: UNAUTHORIZED, MESSAGE: "+denied.remark) {
			t.Errorf("want %q, got %v", denied.remark, err)
		}
	}
}
