package rmqlite

import (
	"context"
	"errors"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestServer is a [Server] whose methods end the test when they fail.
type TestServer struct {
	*Server
	t testing.TB
}

// Start starts a server for this test and stops it after the test. It takes the flags of `rmq-lite start`. Without flags,
// under `rmq-lite run` with --seed, --fault, --keep-on-fail or access control, it is a copy of the server of `run`.
func Start(t testing.TB, flags ...string) *TestServer {
	t.Helper()
	if len(flags) > 0 {
		s, err := StartServer(context.Background(), flags...)
		return owned(t, s, err)
	}
	s, err := leaseOrStart("separate")
	return owned(t, s, err)
}

func leaseOrStart(request string) (*Server, error) {
	if s, err := lease(request); s != nil || err != nil {
		return s, err
	}
	return StartServer(context.Background())
}

// owned gives a test a server that stops after it.
func owned(t testing.TB, s *Server, err error) *TestServer {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(); err != nil {
			t.Errorf("rmq-lite exited before the test finished: %v", err)
		}
	})
	reportIfFailed(t, s)
	return s.For(t)
}

// reportIfFailed reports the test to `rmq-lite run` when it has ended, if it has failed.
func reportIfFailed(t testing.TB, s *Server) {
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		if err := s.ReportFailure(t.Name()); err != nil {
			t.Logf("rmq-lite: no evidence was saved: %v", err)
		}
	})
}

var shared = sync.OnceValues(func() (*Server, error) {
	s, err := leaseOrStart("join")
	if err != nil {
		return nil, err
	}
	// Under `run` the environment names its own server, which another package may have.
	for name, value := range s.env {
		err = errors.Join(err, os.Setenv(name, value))
	}
	return s, err
})

// sharedUsers has the names of the tests that use the shared server now: one test, and some of its ancestors.
var sharedUsers struct {
	sync.Mutex
	names []string
}

// Shared returns the one server of the test binary, reset to its seed and faults. Under `rmq-lite run` it is the server of
// `run`, or a copy if another package has that. While a parallel test uses it, Shared returns a separate server like it.
func Shared(t testing.TB) *TestServer {
	t.Helper()
	s, err := shared()
	if err != nil {
		t.Fatal(err)
	}
	if !useShared(t) {
		s, err := leaseOrStart("join")
		return owned(t, s, err)
	}
	s.For(t).Reset()
	reportIfFailed(t, s)
	return s.For(t)
}

// useShared makes the test a user of the shared server until it ends, unless a test other than its ancestors is one.
func useShared(t testing.TB) bool {
	sharedUsers.Lock()
	defer sharedUsers.Unlock()
	names := ownAndAncestorNames(t)
	for _, user := range sharedUsers.names {
		if !slices.Contains(names, user) {
			return false
		}
	}
	sharedUsers.names = append(sharedUsers.names, t.Name())
	t.Cleanup(func() {
		sharedUsers.Lock()
		defer sharedUsers.Unlock()
		at := slices.Index(sharedUsers.names, t.Name())
		sharedUsers.names = slices.Delete(sharedUsers.names, at, at+1)
	})
	return true
}

// ownAndAncestorNames returns the names of a test and its ancestors. A subtest's name may contain slashes, so "Test/a" can be
// the parent or a sibling of "Test/a/b", and only unexported fields of package testing tell which. If those cannot be read,
// the only known ancestor is the top-level test, and the caller gets a separate server rather than a sibling's.
func ownAndAncestorNames(t testing.TB) []string {
	top, _, _ := strings.Cut(t.Name(), "/")
	names := []string{t.Name(), top}
	for test := reflect.ValueOf(t); ; {
		for test.Kind() == reflect.Pointer || test.Kind() == reflect.Interface {
			test = test.Elem()
		}
		if test.Kind() != reflect.Struct {
			return names
		}
		if test.Type().PkgPath() != "testing" {
			test = embeddedTest(test)
			continue
		}
		if name := test.FieldByName("name"); name.Kind() == reflect.String {
			names = append(names, name.String())
		}
		test = test.FieldByName("parent")
	}
}

// embeddedTest returns the test that a wrapper embeds, or the zero Value.
func embeddedTest(wrapper reflect.Value) reflect.Value {
	for field, value := range wrapper.Fields() {
		if field.Anonymous && field.Type.Implements(reflect.TypeFor[testing.TB]()) {
			return value
		}
	}
	return reflect.Value{}
}

// Connect returns the server that RMQ_LITE_WEB names: that of `rmq-lite run -- go test ./...`, or one that runs elsewhere.
// It is not reset, because tests of several packages run at the same time.
func Connect(t testing.TB) *TestServer {
	t.Helper()
	s := &Server{
		Namesrv: os.Getenv("NAMESRV_ADDR"),
		Broker:  os.Getenv("RMQ_LITE_BROKER"),
		GRPC:    os.Getenv("ROCKETMQ_ENDPOINTS"),
		Web:     os.Getenv("RMQ_LITE_WEB"),

		AccessKey: os.Getenv("ROCKETMQ_ACCESS_KEY"),
		SecretKey: os.Getenv("ROCKETMQ_SECRET_KEY"),
	}
	if s.Web == "" {
		t.Fatal("RMQ_LITE_WEB is not set: set it, or run the tests with `rmq-lite run -- go test ./...`")
	}
	return Attach(t, s)
}

// Attach returns a server that runs elsewhere, such as a service container. Only its Web is required. It is neither reset
// nor stopped.
func Attach(t testing.TB, s *Server) *TestServer {
	t.Helper()
	if web, err := url.Parse(s.Web); err != nil || web.Host == "" || (web.Scheme != "http" && web.Scheme != "https") {
		t.Fatalf("rmq-lite: the console's URL must look like http://localhost:8082, not %q", s.Web)
	}
	reportIfFailed(t, s)
	return s.For(t)
}

// ask is [Server.Call] in a test.
func ask[Answer any](s *TestServer, method, path string, question any) (answer Answer) {
	s.t.Helper()
	if err := s.Call(context.Background(), method, path, question, &answer); err != nil {
		s.t.Fatalf("rmq-lite: %v", err)
	}
	return answer
}

// Await waits until messages are there, or until they have the State that is asked for.
func (s *TestServer) Await(what Messages) Found {
	s.t.Helper()
	return ask[Found](s, "POST", "/await", what)
}

// Expect waits until the messages are what they must be and no further one comes. Without Count, Min, Max, None, Order
// or Unique it only collects messages, and logs a note if there are any. To expect zero messages, set None.
func (s *TestServer) Expect(what Messages) Found {
	s.t.Helper()
	found := ask[Found](s, "POST", "/expect", what)
	hasCondition := what.Count != 0 || what.Min != 0 || what.Max != 0 || what.None || what.Order != Order{} || what.Unique != ""
	if !hasCondition && found.Matched > 0 {
		s.t.Logf("rmq-lite: Expect on topic %q has no condition, so it accepted all matching messages (%d). "+
			"Count: 0 and Max: 0 mean not set; use None: true to expect zero messages.", what.Topic, found.Matched)
	}
	return found
}

// Idle waits until consumer groups have finished all their messages, and every transaction is decided.
func (s *TestServer) Idle(who Idle) {
	s.t.Helper()
	ask[any](s, "POST", "/idle", who)
}

// Send sends messages, in this order.
func (s *TestServer) Send(messages ...NewMessage) []Message {
	s.t.Helper()
	return ask[Found](s, "POST", "/messages", messages).Messages
}

// Reset returns the server to its seed and its start-up faults, but keeps what is named: "topics", "groups", "faults" or
// "clock". Clients stay connected.
func (s *TestServer) Reset(keep ...string) {
	s.t.Helper()
	ask[any](s, "POST", "/reset", map[string]any{"keep": append([]string{}, keep...)})
}

// ResetEmpty is like [TestServer.Reset], but leaves out the seed.
func (s *TestServer) ResetEmpty(keep ...string) {
	s.t.Helper()
	ask[any](s, "POST", "/reset", map[string]any{"keep": append([]string{}, keep...), "seed": false})
}

// Snapshot keeps the state of the whole server under a name.
func (s *TestServer) Snapshot(name string) {
	s.t.Helper()
	ask[any](s, "POST", "/snapshot", map[string]any{"name": name})
}

// Restore brings the state of a [TestServer.Snapshot] back. Clients stay connected.
func (s *TestServer) Restore(name string) {
	s.t.Helper()
	ask[any](s, "POST", "/restore", map[string]any{"name": name})
}

// Seed replaces the server's data with a seed in YAML, JSON or JSON Lines, such as [TestServer.Export] returns.
func (s *TestServer) Seed(file []byte) {
	s.t.Helper()
	ask[any](s, "POST", "/seed", file)
}

// SeedFile is like [TestServer.Seed], and reads the seed from a file.
func (s *TestServer) SeedFile(path string) {
	s.t.Helper()
	file, err := os.ReadFile(path)
	if err != nil {
		s.t.Fatalf("rmq-lite: %v", err)
	}
	s.Seed(file)
}

// Export returns what is on the server as a seed file: a JSON object a line.
func (s *TestServer) Export() []byte {
	s.t.Helper()
	return ask[[]byte](s, "GET", "/export", nil)
}

// Doctor returns what looks like a mistake in the programs that use the server.
func (s *TestServer) Doctor() []Finding {
	s.t.Helper()
	return ask[struct{ Findings []Finding }](s, "GET", "/doctor", nil).Findings
}

// Clock is the server's clock, which tests move. What is due by then happens in order, before the method returns.
type Clock struct {
	server *TestServer
	noWait bool
}

// Clock returns the server's clock.
func (s *TestServer) Clock() Clock { return Clock{server: s} }

// NoWait returns a clock that does not wait for clients to respond while it advances.
func (c Clock) NoWait() Clock { return Clock{server: c.server, noWait: true} }

// Reset sets the clock back to the machine's time. Messages stay.
func (c Clock) Reset() ClockState {
	c.server.t.Helper()
	return ask[ClockState](c.server, "POST", "/clock", map[string]any{"reset": true})
}

// move returns the request that moves the clock.
func (c Clock) move(how string, value any) map[string]any {
	request := map[string]any{how: value}
	if c.noWait {
		request["wait"] = false
	}
	return request
}

// Advance lets time pass.
func (c Clock) Advance(by time.Duration) ClockState {
	c.server.t.Helper()
	return ask[ClockState](c.server, "POST", "/clock", c.move("advance", by.String()))
}

// AdvanceToNext lets time pass until the next "delayed" message is due, "retry", "check" of a transaction, or "any" of them.
func (c Clock) AdvanceToNext(what string) ClockState {
	c.server.t.Helper()
	return ask[ClockState](c.server, "POST", "/clock", c.move("advance_to_next", what))
}

// To lets time pass until the clock shows this time.
func (c Clock) To(at time.Time) ClockState {
	c.server.t.Helper()
	return ask[ClockState](c.server, "POST", "/clock", c.move("to", at))
}

// Freeze stops the clock, or lets it go on.
func (c Clock) Freeze(frozen bool) ClockState {
	c.server.t.Helper()
	return ask[ClockState](c.server, "POST", "/clock", map[string]any{"freeze": frozen})
}

// Faults are the rules for what goes wrong on the server.
type Faults struct{ server *TestServer }

// Faults returns the rules for what goes wrong on the server; there are none at first.
func (s *TestServer) Faults() Faults { return Faults{s} }

// Add adds a rule, or replaces the one of this name.
func (f Faults) Add(rule Fault) {
	f.server.t.Helper()
	ask[any](f.server, "POST", "/faults", rule)
}

// List returns the rules with their hits.
func (f Faults) List() []FaultState {
	f.server.t.Helper()
	return ask[struct{ Faults []FaultState }](f.server, "GET", "/faults", nil).Faults
}

// Remove removes the rule of this name, or all if it is empty.
func (f Faults) Remove(name string) {
	f.server.t.Helper()
	ask[any](f.server, "DELETE", strings.TrimSuffix("/faults/"+url.PathEscape(name), "/"), nil)
}
