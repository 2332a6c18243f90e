package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"testing"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
)

// consumerVariable makes TestChaos play the application under `rmq-lite run --chaos`, with the consumer that it names.
const consumerVariable = "CHAOS_CONSUMER"

// TestChaos runs one application test under `rmq-lite run --chaos`. It fails with a consumer that is not idempotent, and passes
// for 50 seeds with the corrected one.
func TestChaos(t *testing.T) {
	if kind := os.Getenv(consumerVariable); kind != "" {
		chargeOrders(t, kind == "idempotent")
		return
	}
	if os.Getenv("RMQ_LITE_BIN") == "" {
		t.Skip("needs `rmq-lite run`: set RMQ_LITE_BIN")
	}
	if output, err := underRun("naive"); err != nil {
		t.Fatalf("without chaos the naive consumer should pass: %v\n%s", err, output)
	}
	output, err := underRun("naive", "--chaos=1")
	if err == nil {
		t.Fatalf("the naive consumer passed under chaos:\n%s", output)
	}
	for _, part := range []string{"wrong charges", "duplicate delivery: message", "lost send response: send", "rmq-lite run --chaos=1 --"} {
		if !strings.Contains(output, part) {
			t.Errorf("the report lacks %q:\n%s", part, output)
		}
	}

	seeds := make(chan int)
	var workers sync.WaitGroup
	for range 4 {
		workers.Go(func() {
			for seed := range seeds {
				if output, err := underRun("idempotent", fmt.Sprintf("--chaos=%d", seed)); err != nil {
					t.Errorf("seed %d: %v\n%s", seed, err, output)
				}
			}
		})
	}
	for seed := 1; seed <= 50 && !t.Failed(); seed++ {
		seeds <- seed
	}
	close(seeds)
	workers.Wait()
}

// underRun runs this test's executable as the command of `rmq-lite run`.
func underRun(kind string, flags ...string) (string, error) {
	args := append(append([]string{"run"}, flags...), "--", os.Args[0], "-test.run=^TestChaos$", "-test.timeout=2m")
	command := exec.Command(os.Getenv("RMQ_LITE_BIN"), args...)
	// Without RMQ_LITE_BIN, TestMain uses the server of `run`. An expected failure must not annotate the CI job.
	command.Env = append(os.Environ(), "RMQ_LITE_BIN=", "GITHUB_ACTIONS=", consumerVariable+"="+kind)
	output, err := command.CombinedOutput()
	return string(output), err
}

// chargeOrders sends twelve orders and expects each to be charged once.
func chargeOrders(t *testing.T, idempotent bool) {
	var lock sync.Mutex
	charges := map[string]int{}
	c, err := rocketmq.NewPushConsumer(consumer.WithNsResolver(resolver(shared)), consumer.WithGroupName("billing"),
		consumer.WithInstance(unique("c")))
	if err != nil {
		t.Fatal(err)
	}
	charge := func(_ context.Context, batch ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		lock.Lock()
		defer lock.Unlock()
		for _, m := range batch {
			if order := string(m.Body); !idempotent || charges[order] == 0 {
				charges[order]++
			}
		}
		return consumer.ConsumeSuccess, nil
	}
	if err := c.Subscribe("orders", consumer.MessageSelector{}, charge); err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	wanted := map[string]int{}
	for _, order := range sendMany(t, newProducer(t, shared), "orders", "order", 12) {
		wanted[order] = 1
	}
	until(t, "every order is charged", soon(), func() bool {
		lock.Lock()
		defer lock.Unlock()
		return len(charges) == len(wanted)
	})
	lock.Lock()
	defer lock.Unlock()
	if !reflect.DeepEqual(charges, wanted) {
		t.Errorf("wrong charges: %v", charges)
	}
}
