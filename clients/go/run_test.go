package rmqlite_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	rmqlite "github.com/rmq-lite/rmq-lite/clients/go"
)

const seed = "# 注释\n- topic: orders\n  body: 种子\n"

var orders = rmqlite.Messages{Topic: "orders", Settle: time.Millisecond}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Runs itself under `rmq-lite run` in two processes at once, as `go test` runs two packages.
func TestUnderRun(t *testing.T) {
	if process := os.Getenv("INNER_PROCESS"); process != "" {
		t.Run(process, innerTests)
		return
	}
	directory := t.TempDir()
	write(t, filepath.Join(directory, "seed.yaml"), seed)
	write(t, filepath.Join(directory, "faults.yaml"), "- name: busy\n  then: {code: SYSTEM_BUSY}\n")
	binary := os.Getenv("RMQ_LITE_BIN")
	if binary == "" {
		binary = "rmq-lite"
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	script := `echo "own $RMQ_LITE_WEB"; INNER_PROCESS=a "$@" > a & INNER_PROCESS=b "$@" > b; wait; cat a b; exit 1`
	run := exec.Command(binary, "run", "--seed", "seed.yaml", "--fault", "faults.yaml", "--keep-on-fail", "kept", "--",
		"sh", "-c", script, "sh", self, "-test.v", "-test.run", "^TestUnderRun$")
	run.Dir = directory
	printed, _ := run.CombinedOutput()
	output := string(printed)
	// A warning of the server can come first.
	_, own, _ := strings.Cut("\n"+output, "\nown ")
	own, _, _ = strings.Cut(own, "\n")
	if strings.Count(output, "fails on purpose") != 8 || !strings.Contains(output, "uses "+own+"\n") {
		t.Fatal(output)
	}
	kept, _ := filepath.Glob(filepath.Join(directory, "kept/*/tests/*/messages.txt"))
	equal(t, "tests with evidence", 8, len(kept))
	for _, file := range kept {
		messages, _ := os.ReadFile(file)
		test := strings.ReplaceAll(filepath.Base(filepath.Dir(file)), "-", "/")
		if !strings.Contains(string(messages), ": "+test+"\n") || strings.Count(string(messages), "TestUnderRun") != 1 {
			t.Errorf("%s has %s", file, messages)
		}
	}
}

func innerTests(t *testing.T) {
	test := func(name string, server func(testing.TB) *rmqlite.TestServer) {
		t.Run(name, func(t *testing.T) {
			rmq := server(t)
			t.Log("uses", rmq.Web)
			if len(rmq.Faults().List()) != 1 {
				t.Fatal("the fault is missing")
			}
			rmq.Faults().Remove("")
			rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: t.Name()})
			if strings.HasPrefix(name, "parallel") {
				t.Parallel() // the next test starts now
			}
			if got := bodies(rmq.Expect(orders)); got != "种子 "+t.Name() {
				t.Fatal(got)
			}
			if name != "passes" {
				t.Error("fails on purpose")
			}
		})
	}
	test("first", rmqlite.Shared)
	test("passes", rmqlite.Shared)
	test("parallel1", rmqlite.Shared)
	test("parallel2", rmqlite.Shared)
	test("parallel3", func(t testing.TB) *rmqlite.TestServer { return rmqlite.Start(t) })
}

// expectIsolated runs parallel subtests with these names, each of which must see only its own message.
func expectIsolated(t *testing.T, names ...string) {
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			rmq := rmqlite.Shared(t)
			rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: t.Name()})
			t.Parallel()
			equal(t, "its messages", t.Name(), bodies(rmq.Expect(orders)))
		})
	}
}

func TestSharedDoesNotResetAParallelTest(t *testing.T) {
	expectIsolated(t, "a", "b")
}

func TestSharedDoesNotTakeASiblingForAnAncestor(t *testing.T) {
	expectIsolated(t, "orders", "orders/paid")
}

func TestSharedGivesASubtestTheServerOfItsAncestors(t *testing.T) {
	type embedsTB struct{ testing.TB }
	type embedsT struct{ *testing.T }
	top := rmqlite.Shared(t)
	t.Run("a/b", func(t *testing.T) {
		equal(t, "child", top.Web, rmqlite.Shared(t).Web)
		t.Run("c/d", func(t *testing.T) {
			for _, test := range []testing.TB{t, embedsTB{t}, &embedsTB{t}, embedsT{t}} {
				equal(t, "grandchild", top.Web, rmqlite.Shared(test).Web)
			}
		})
	})
}

func TestJSONBodyAndSingleKey(t *testing.T) {
	rmq, queue := rmqlite.Shared(t), 2
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Key: "42", QueueID: &queue, JSON: map[string]any{"title": "<订单>"}})
	found := rmq.Await(rmqlite.Messages{Topic: "orders", Key: "42", Timeout: 5 * time.Second})
	equal(t, "its body", `{"title":"<订单>"}`, bodies(found))
	equal(t, "its queue", 2, found.Messages[0].QueueID)
	mustFail(t, func(t testing.TB) { rmq.For(t).Send(rmqlite.NewMessage{Topic: "orders", Body: "a", JSON: 1}) }, "not both")
}

func TestSeedFile(t *testing.T) {
	rmq, file := rmqlite.Shared(t), filepath.Join(t.TempDir(), "seed.yaml")
	write(t, file, seed)
	rmq.SeedFile(file)
	equal(t, "the seed", "种子", bodies(rmq.Expect(orders)))
	rmq.ResetEmpty()
	rmq.Expect(rmqlite.Messages{Topic: "orders", None: true, Settle: time.Millisecond})
}

func TestClockReset(t *testing.T) {
	rmq := rmqlite.Shared(t)
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: "later", Delay: time.Hour})
	equal(t, "deliveries", 1, rmq.Clock().NoWait().Advance(2*time.Hour).Deliveries)
	equal(t, "the skew", 0, rmq.Clock().Reset().SkewMS)
}

func TestFailureHasTheDoctorsFinding(t *testing.T) {
	rmq := rmqlite.Shared(t)
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: "unread"})
	consumed := rmqlite.Messages{Topic: "orders", State: "consumed", Timeout: time.Millisecond}
	mustFail(t, func(t testing.TB) { rmq.For(t).Await(consumed) }, "doctor (unread-topic): ")
}
