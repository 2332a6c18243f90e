package clients

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// securedServer starts a server with the users of ../acl.yml.
func securedServer(t *testing.T) *server {
	t.Helper()
	if shared.Oracle != "" {
		t.Skip("the stand-in for Apache takes no ACL file")
	}
	return ownServer(t, "--acl", "../acl.yml")
}

func as(user string) primitive.Credentials {
	return primitive.Credentials{AccessKey: user, SecretKey: user + "-secret"}
}

// noDenial reads the server's log, because the client hides many denials.
func noDenial(t *testing.T, s *server) {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(s.dir, "server.log"))
	if err != nil || strings.Contains(string(log), "access denied") {
		t.Fatalf("%v\n%s", err, log)
	}
}

func TestAclDenials(t *testing.T) {
	t.Parallel()
	s := securedServer(t)
	for remark, credentials := range map[string]primitive.Credentials{
		"username cannot be null.":    {},
		"check signature failed.":     {AccessKey: "producer", SecretKey: "wrong"},
		"User:stranger is not found.": as("stranger"),
		"User:consumer has no permission to access Topic:SecuredOrders from 127.0.0.1, no matched policies.": as("consumer"),
	} {
		_, err := newProducer(t, s, producer.WithCredentials(credentials)).SendSync(context.Background(), message("SecuredOrders", "", "denied"))
		if err == nil || !strings.Contains(err.Error(), "CODE: 16, DESC: "+remark) {
			t.Errorf("want %q, got %v", remark, err)
		}
	}
}

func TestAclRetryAndDeadLetterNeedOnlySub(t *testing.T) {
	t.Parallel()
	s, topic, group := securedServer(t), unique("Secured"), unique("Secured")
	send(t, newProducer(t, s, producer.WithCredentials(as("producer"))), message(topic, "", "hopeless"))
	c, err := rocketmq.NewPushConsumer(consumer.WithNsResolver(resolver(s)), consumer.WithGroupName(group), consumer.WithInstance(unique("c")),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithCredentials(as("consumer")))
	if err != nil {
		t.Fatal(err)
	}
	var attempts atomic.Int32
	err = c.Subscribe(topic, consumer.MessageSelector{}, func(ctx context.Context, _ ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		again, _ := primitive.GetConcurrentlyCtx(ctx)
		again.DelayLevelWhenNextConsume = 1
		if attempts.Add(1) > 1 {
			again.DelayLevelWhenNextConsume = -1
		}
		return consumer.ConsumeRetryLater, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Shutdown() })
	until(t, "the dead-letter queue exists", soon(), func() bool { return hasTopic(t, s, "%DLQ%"+group) })
	awaitAll(t, []string{"hopeless"}, consume(t, s, unique("reader"), "%DLQ%"+group, "*", consumer.WithCredentials(as("admin"))))
	equal(t, "attempts", int32(2), attempts.Load())
	noDenial(t, s)
}

func TestAclTransactionAndOrderNeedOnlyPubAndSub(t *testing.T) {
	t.Parallel()
	s, topic := securedServer(t), unique("Secured")
	p, err := rocketmq.NewTransactionProducer(&ledger{local: fate, check: fate}, producer.WithNsResolver(resolver(s)),
		producer.WithGroupName(unique("tx")), producer.WithInstanceName(unique("tx")), producer.WithCredentials(as("producer")))
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Shutdown() })
	if _, err := p.SendMessageInTransaction(context.Background(), message(topic, "T", "yes")); err != nil {
		t.Fatal(err)
	}
	awaitAll(t, []string{"yes"}, consume(t, s, unique("Secured"), topic, "*", consumer.WithConsumerOrder(true), consumer.WithCredentials(as("consumer"))))
	noDenial(t, s)
}

func TestAclOffIgnoresCredentials(t *testing.T) {
	t.Parallel()
	topic := createTopic(t, shared, "open", 1)
	send(t, newProducer(t, shared, producer.WithCredentials(as("stranger"))), message(topic, "", "signed"))
	awaitAll(t, []string{"signed"}, consume(t, shared, unique("g"), topic, "*", consumer.WithCredentials(as("stranger"))))
}
