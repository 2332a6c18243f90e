package rmqlite_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	rmqlite "github.com/rmq-lite/rmq-lite/clients/go"
)

// failing stands for a test that must fail, and keeps what it says.
type failing struct {
	testing.TB
	said string
}

func (f *failing) Fatal(what ...any) { f.Fatalf("%s", fmt.Sprint(what...)) }
func (f *failing) Fatalf(format string, a ...any) {
	f.said = fmt.Sprintf(format, a...)
	runtime.Goexit()
}

// mustFail runs a test that must fail, and checks that it says all of this.
func mustFail(t *testing.T, test func(t testing.TB), wanted ...string) {
	t.Helper()
	f, ended := &failing{TB: t}, make(chan struct{})
	go func() {
		defer close(ended)
		test(f)
	}()
	<-ended
	if f.said == "" {
		t.Fatal("it did not fail")
	}
	for _, text := range wanted {
		if !strings.Contains(f.said, text) {
			t.Errorf("it does not say %q:\n%s", text, f.said)
		}
	}
}

func equal[T comparable](t *testing.T, what string, want, got T) {
	t.Helper()
	if want != got {
		t.Errorf("%s: want %v, got %v", what, want, got)
	}
}

func bodies(found rmqlite.Found) string {
	var all []string
	for _, message := range found.Messages {
		all = append(all, message.Body)
	}
	return strings.Join(all, " ")
}

// A program that is no test gets errors, and a refusal as a Problem.
func ExampleStartServer() {
	ctx := context.Background()
	rmq, err := rmqlite.StartServer(ctx)
	if err != nil {
		log.Fatal(err)
	}
	defer rmq.Stop()

	wanted := rmqlite.Messages{Topic: "orders", Timeout: time.Millisecond}
	var found rmqlite.Found
	if problem, is := errors.AsType[*rmqlite.Problem](rmq.Call(ctx, "POST", "/await", wanted, &found)); is {
		fmt.Println(problem.Status, problem.Detail)
	}
	// Output: 408 timed out after 1ms with 0 of 1 matching messages; topic "orders" does not exist
}

// What is delivered after half an hour is awaited at once when the clock is moved.
func ExampleClock_Advance() {
	var t *testing.T // that of the test function

	rmq := rmqlite.Start(t)
	rmq.Send(rmqlite.NewMessage{Topic: "reminders", Body: "pay", Delay: 30 * time.Minute})
	rmq.Clock().Advance(30 * time.Minute)
	rmq.Await(rmqlite.Messages{Topic: "reminders"})
}

// A server takes connections at all its addresses while its test runs, and none afterwards.
func TestServerGoesWithItsTest(t *testing.T) {
	var rmq *rmqlite.TestServer
	t.Run("test", func(t *testing.T) {
		rmq = rmqlite.Start(t, "--slave")
		for _, address := range []string{rmq.Namesrv, rmq.Broker, rmq.Slave, rmq.GRPC, strings.TrimPrefix(rmq.Web, "http://")} {
			connection, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			connection.Close()
		}
	})
	if connection, err := net.Dial("tcp", rmq.Namesrv); err == nil {
		connection.Close()
		t.Error("it still listens")
	}
}

// A server ends when its context does.
func TestServerGoesWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	rmq, err := rmqlite.StartServer(ctx)
	if err != nil {
		t.Fatal(err)
	}
	ended := watch(t, rmq.Namesrv)
	cancel()
	ended()
	if err := rmq.Stop(); err != nil {
		t.Error(err)
	}
}

// A server ends when the process that started it is killed, and so cannot stop it.
func TestServerGoesWithItsProcess(t *testing.T) {
	if os.Getenv("RMQ_LITE_TEST_HANGS") != "" {
		fmt.Println(rmqlite.Start(t).Namesrv)
		select {}
	}
	process := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
	process.Env = append(os.Environ(), "RMQ_LITE_TEST_HANGS=1")
	output, err := process.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	var address string
	_, err = fmt.Fscanln(output, &address)
	ended := func() {}
	if err == nil {
		ended = watch(t, address)
	}
	_ = process.Process.Kill()
	_ = process.Wait()
	if err != nil {
		t.Fatal(err)
	}
	ended()
}

// watch connects to a server, and returns a function that waits until the server has ended.
func watch(t *testing.T, address string) func() {
	t.Helper()
	connection, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		defer connection.Close()
		_ = connection.SetReadDeadline(time.Now().Add(30 * time.Second))
		if _, err := io.ReadAll(connection); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("the server has not ended within 30 s")
		}
	}
}

// A test that cannot have a server says why.
func TestNoServer(t *testing.T) {
	start := func(t testing.TB) { rmqlite.Start(t, "--no-such-flag") }
	mustFail(t, start, "rmq-lite did not start", "--no-such-flag")

	t.Setenv("RMQ_LITE_BIN", "/no/such/file")
	mustFail(t, start, "/no/such/file (from RMQ_LITE_BIN)")
	t.Setenv("RMQ_LITE_BIN", "")
	t.Setenv("PATH", "/no/such/folder")
	mustFail(t, start, "RMQ_LITE_BIN", "PATH")

	t.Setenv("RMQ_LITE_WEB", "")
	mustFail(t, func(t testing.TB) { rmqlite.Connect(t) }, "RMQ_LITE_WEB", "rmq-lite run")
}

// A server that ended by itself is an error when it is stopped.
func TestServerThatCrashed(t *testing.T) {
	rmq, err := rmqlite.StartServer(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	if err := rmq.Kill(); err != nil {
		t.Fatal(err)
	}
	wanted := "killed"
	if runtime.GOOS == "windows" {
		wanted = "exit status 1"
	}
	if err := rmq.Stop(); err == nil || !strings.Contains(err.Error(), wanted) {
		t.Errorf("it says %v", err)
	}
}

// Connect uses the server that `rmq-lite run` names.
func TestConnect(t *testing.T) {
	rmq := rmqlite.Start(t)
	t.Setenv("RMQ_LITE_WEB", rmq.Web)
	t.Setenv("NAMESRV_ADDR", rmq.Namesrv)
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: "1"})
	same := rmqlite.Connect(t)
	equal(t, "its NameServer", rmq.Namesrv, same.Namesrv)
	equal(t, "its messages", "1", bodies(same.Await(rmqlite.Messages{Topic: "orders"})))
}

// A message of every kind arrives as it was sent, whatever bytes it has.
func TestSend(t *testing.T) {
	rmq := rmqlite.Start(t)
	sent := rmq.Send(
		rmqlite.NewMessage{
			Topic: "orders", Body: "\xff\x00é", Tag: "new", Keys: []string{"42", "43"},
			Properties: map[string]string{"city": "杭州"},
		},
		rmqlite.NewMessage{Topic: "orders", Body: "plain", ShardingKey: "42"},
		rmqlite.NewMessage{Topic: "orders", Body: "undone", Transaction: "rollback"},
		rmqlite.NewMessage{Topic: "orders", Body: "done", Transaction: "commit"},
	)
	equal(t, "messages", 4, len(sent))

	wanted := rmqlite.Messages{Topic: "orders", Tag: "new", Key: "43", Property: map[string]string{"city": "杭州"}}
	found := rmq.Await(wanted)
	equal(t, "found", 1, len(found.Messages))
	got := found.Messages[0]
	equal(t, "id", sent[0].ID, got.ID)
	equal(t, "body", "\xff\x00é", got.Body)
	equal(t, "tag", "new", got.Tag)
	equal(t, "keys", "42 43", strings.Join(got.Keys, " "))
	equal(t, "state", "stored", got.State)

	equal(t, "later ones", "plain done", bodies(rmq.Expect(rmqlite.Messages{Topic: "orders", Since: found.Cursor, Count: 2})))
	rmq.Await(rmqlite.Messages{Topic: "orders", State: "rolled_back", BodyContains: "undone"})
}

// Who waits in vain learns what came instead.
func TestWhatCameInstead(t *testing.T) {
	rmq := rmqlite.Start(t)
	sent := rmq.Send(
		rmqlite.NewMessage{Topic: "orders", Body: "b", Keys: []string{"42"}, Properties: map[string]string{"step": "2"}},
		rmqlite.NewMessage{Topic: "orders", Body: "a", Keys: []string{"42"}, Properties: map[string]string{"step": "1"}},
	)
	mustFail(t, func(t testing.TB) {
		rmq.For(t).Await(rmqlite.Messages{Topic: "orders", Key: "41", Timeout: time.Millisecond})
	}, "timed out after 1ms with 0 of 1 matching messages", "\n    others: ", sent[1].ID)
	mustFail(t, func(t testing.TB) {
		order := rmqlite.Order{By: "key", AscendingBy: "property:step"}
		rmq.For(t).Expect(rmqlite.Messages{Topic: "orders", Min: 1, Max: 3, Order: order, Unique: "key", Settle: time.Millisecond})
	}, "have the same key", "\n    violations: ", sent[1].ID)
	mustFail(t, func(t testing.TB) {
		rmq.For(t).Expect(rmqlite.Messages{Topic: "orders", None: true, Settle: time.Millisecond})
	}, "expected 0, but found 2 messages")
	mustFail(t, func(t testing.TB) { rmq.For(t).Idle(rmqlite.Idle{Group: "billing"}) }, "consumer group \"billing\" does not exist")
}

// Time passes by as much as is asked for, and what is due by then is delivered.
func TestClock(t *testing.T) {
	rmq := rmqlite.Start(t)
	later := rmqlite.Messages{Topic: "reminders", Timeout: time.Millisecond}
	rmq.Send(rmqlite.NewMessage{Topic: "reminders", Body: "1", Delay: 90 * time.Minute})
	mustFail(t, func(t testing.TB) { rmq.For(t).Await(later) }, "scheduled for later delivery")
	before := time.UnixMilli(rmq.Clock().Advance(time.Minute).NowMS)
	equal(t, "deliveries", 1, rmq.Clock().AdvanceToNext("delayed").Deliveries)
	equal(t, "delivered", "1", bodies(rmq.Await(later)))

	at := before.Add(24 * time.Hour)
	rmq.Send(rmqlite.NewMessage{Topic: "reminders", Body: "2", DeliverAt: at})
	equal(t, "deliveries", 1, rmq.Clock().To(at).Deliveries)
	later.Count = 2
	equal(t, "delivered", "1 2", bodies(rmq.Await(later)))
}

// A clock that is frozen shows the same time whenever it is asked, and goes on when it is let go.
func TestFreeze(t *testing.T) {
	rmq := rmqlite.Start(t)
	frozen := rmq.Clock().Freeze(true).NowMS
	sent := rmqlite.NewMessage{Topic: "orders", Body: "1"}
	rmq.Send(sent, sent)
	for _, message := range rmq.Await(rmqlite.Messages{Topic: "orders", Count: 2}).Messages {
		equal(t, "stored at", frozen, message.StoredMS)
	}
	equal(t, "moved all the same", frozen+1000, rmq.Clock().Advance(time.Second).NowMS)
	rmq.Clock().Freeze(false)
}

// The shared server is the same for every test, and as new.
func TestShared(t *testing.T) {
	rmq := rmqlite.Shared(t)
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: "1"})
	rmq.Await(rmqlite.Messages{Topic: "orders"})
	again := rmqlite.Shared(t)
	equal(t, "its NameServer", rmq.Namesrv, again.Namesrv)
	again.Expect(rmqlite.Messages{Topic: "orders", None: true, Settle: time.Millisecond})
}

// A reset keeps what it is told to keep.
func TestResetKeeps(t *testing.T) {
	rmq := rmqlite.Start(t)
	moved := rmq.Clock().Advance(time.Hour).SkewMS
	rmq.Reset("clock", "topics")
	equal(t, "skew", moved, rmq.Clock().Advance(time.Millisecond).SkewMS-1)
	rmq.Reset()
	equal(t, "skew", 1, rmq.Clock().Advance(time.Millisecond).SkewMS)
}

// A snapshot and a seed file both bring back what was there.
func TestSnapshotAndSeed(t *testing.T) {
	rmq := rmqlite.Start(t)
	orders := rmqlite.Messages{Topic: "orders", Min: 1, Settle: time.Millisecond}
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: "1"})
	rmq.Snapshot("one order")
	seed := rmq.Export()
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: "2"})

	rmq.Restore("one order")
	equal(t, "after the restore", "1", bodies(rmq.Expect(orders)))
	mustFail(t, func(t testing.TB) { rmq.For(t).Restore("another") }, "another")

	other := rmqlite.Start(t)
	other.Seed(seed)
	equal(t, "after the seed", "1", bodies(other.Expect(orders)))
}

// Rules for what goes wrong are added, listed and removed.
func TestFaults(t *testing.T) {
	rmq := rmqlite.Start(t)
	busy := rmqlite.Fault{Name: "busy", At: rmqlite.At{Request: "SEND_MESSAGE"}, Then: rmqlite.Then{Code: "SYSTEM_BUSY"}}
	slow := rmqlite.Fault{Name: "slow", When: rmqlite.When{Every: 2}, Then: rmqlite.Then{Delay: time.Millisecond}}
	rmq.Faults().Add(busy)
	rmq.Faults().Add(slow)
	equal(t, "rules", 2, len(rmq.Faults().List()))
	rmq.Faults().Remove("busy")
	equal(t, "the other", "slow", rmq.Faults().List()[0].Name)
	rmq.Faults().Remove("")
	equal(t, "rules", 0, len(rmq.Faults().List()))

	busy.Then.Code = "SYSTEM_BUSI"
	mustFail(t, func(t testing.TB) { rmq.For(t).Faults().Add(busy) }, "SYSTEM_BUSY")
}

// The doctor finds nothing on a new server.
func TestDoctor(t *testing.T) {
	equal(t, "findings", 0, len(rmqlite.Start(t).Doctor()))
}
