// Package rmqlite starts RocketMQ servers for tests, and waits for what happens on them, so that tests need no sleeps.
//
//	func TestOrderIsBilled(t *testing.T) {
//		rmq := rmqlite.Shared(t)
//		startBilling(t, rmq.Namesrv) // the code under test, with its usual client
//		rmq.Send(rmqlite.NewMessage{Topic: "orders", Keys: []string{"42"}, Body: "a book"})
//		rmq.Await(rmqlite.Messages{Topic: "orders", Key: "42", Group: "billing", State: "consumed"})
//	}
//
// Tests use [Start], [Shared], [Connect] or [Attach]. Where a method of their [TestServer] fails, the test ends and shows
// what the server says. Other programs use [StartServer] and [Server.Call], which return errors.
//
// The executable rmq-lite is the one that RMQ_LITE_BIN names, or else the one in PATH.
package rmqlite

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// Server is a running rmq-lite. An address is empty if the server does not listen there.
type Server struct {
	Namesrv string // of the NameServer, host:port, for clients of the remoting protocol
	Broker  string // of the broker, host:port
	Slave   string // of the slave that the flag --slave starts, host:port
	GRPC    string // for clients that speak gRPC, host:port
	Web     string // URL of the console and the HTTP interface
	Token   string // the server's --web-token, for changes from another machine; RMQ_LITE_WEB_TOKEN unless set

	// The first user of a secured server, for the clients under test. Without a token, HTTP calls sign in as this user.
	AccessKey string
	SecretKey string

	ca string // path of the CA of a server that enforces TLS

	command *exec.Cmd
	stop    context.CancelFunc
	log     bytes.Buffer // complete when the process has ended

	// Only for a server that is leased from `rmq-lite run`.
	lease *net.TCPConn
	env   map[string]string
}

const installHint = "Install it with `cargo install --locked --path <checkout of rmq-lite>`, or after `make dist` with\n" +
	"`sh dist/install.sh` (docs/install.md). Add it to your PATH, or set RMQ_LITE_BIN to its path."

// StartServer starts a server on free ports whose data go with it. It runs until [Server.Stop], or until ctx is done, and
// takes the flags of `rmq-lite start`, such as "--slave".
func StartServer(ctx context.Context, flags ...string) (*Server, error) {
	return startServer(ctx, flags, nil)
}

// startServer adds the variables of access control to the server's environment.
func startServer(ctx context.Context, flags, variables []string) (*Server, error) {
	var token string
	if len(variables) > 0 || hasFlag(flags, "--user") || hasFlag(flags, "--acl") {
		// With the token, this package's own calls pass a secured server.
		token = cmp.Or(os.Getenv("RMQ_LITE_WEB_TOKEN"), rand.Text())
		variables = append(variables, "RMQ_LITE_WEB_TOKEN="+token)
	}
	binary, label, err := findExecutable()
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	s := &Server{Token: token, command: exec.CommandContext(ctx, binary, startArguments(flags)...), stop: stop}
	s.command.Env = append(os.Environ(), variables...)
	if hasFlag(flags, "--log") || os.Getenv("RMQ_LITE_LOG") != "" {
		s.command.Stderr = io.MultiWriter(&s.log, os.Stderr)
	} else {
		s.command.Stderr = &s.log
		s.command.Env = append(s.command.Env, "RMQ_LITE_LOG=error")
	}
	s.command.WaitDelay = 10 * time.Second
	output, err := s.command.StdoutPipe()
	var input io.Closer
	if err == nil {
		// A test that panics or is killed stops nothing. The system closes its end of this pipe all the same.
		input, err = s.command.StdinPipe()
	}
	// Unlike a signal, this also works on Windows.
	s.command.Cancel = func() error { return input.Close() }
	if err == nil {
		err = s.command.Start()
	}
	var line []byte
	if err == nil {
		line, err = bufio.NewReader(output).ReadBytes('\n') // once clients can use the server
	}
	if len(line) > 0 && (json.Unmarshal(line, s) != nil || !hasEnv(line)) {
		// Another program need not stop when its standard input closes.
		_ = s.command.Process.Kill()
		_ = s.Stop()
		return nil, fmt.Errorf("rmq-lite did not start: %s printed %.200q instead of the server's addresses; check that it is rmq-lite",
			label, bytes.TrimSpace(line))
	}
	if err != nil {
		if ended := errors.Join(ctx.Err(), s.Stop()); ended != nil {
			err = ended
		}
		return nil, fmt.Errorf("rmq-lite did not start: %s: %w", label, err)
	}
	s.readSecurity(line)
	return s, nil
}

// findExecutable returns the executable's path, and its description for errors.
func findExecutable() (path, label string, err error) {
	named := os.Getenv("RMQ_LITE_BIN")
	if named == "" {
		if path, err = exec.LookPath("rmq-lite"); err != nil {
			return "", "", fmt.Errorf("cannot find rmq-lite (%w)\n%s", err, installHint)
		}
		return path, path, nil
	}
	label = named + " (from RMQ_LITE_BIN)"
	if path, err = exec.LookPath(named); err != nil {
		return "", "", fmt.Errorf("cannot run %s: %w; set the variable to the rmq-lite executable, or unset it", label, err)
	}
	return path, label, nil
}

// hasEnv reports whether a line has the variables that a server prints when it is ready.
func hasEnv(line []byte) bool {
	var ready struct{ Env map[string]string }
	return json.Unmarshal(line, &ready) == nil && ready.Env != nil
}

// startArguments adds this package's flags to the caller's, except those that the server would reject beside them.
func startArguments(flags []string) []string {
	arguments := []string{"start"}
	for _, flag := range []string{"--ephemeral", "--free-ports", "--json", "--until-stdin-closes"} {
		conflicts := flag == "--ephemeral" && hasFlag(flags, "--data-dir")
		if !conflicts && !hasFlag(flags, flag) {
			arguments = append(arguments, flag)
		}
	}
	return append(arguments, flags...)
}

func hasFlag(flags []string, name string) bool {
	return slices.ContainsFunc(flags, func(flag string) bool { return flag == name || strings.HasPrefix(flag, name+"=") })
}

// For returns the server for a test or a subtest; TestMain may have started it.
func (s *Server) For(t testing.TB) *TestServer { return &TestServer{s, t} }

// Stop ends a server of [StartServer] and removes its data. The error says that it had ended by itself, and why.
func (s *Server) Stop() error {
	if s.lease != nil {
		release(s.lease)
	}
	if s.command == nil {
		return nil
	}
	s.stop()
	if exit, is := errors.AsType[*exec.ExitError](s.command.Wait()); is {
		return fmt.Errorf("%w: %s", exit, bytes.TrimSpace(s.log.Bytes()))
	}
	return nil
}

// client is not the default one, which tests replace, and leaves no connection open.
var client = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// Call sends a question, such as [Messages], to a path below /api/v1 and reads the answer; both may be nil, or []byte where
// they are no JSON. When the server refuses, the error is a [*Problem]. The server describes all its paths at
// /api/v1/openapi.json.
func (s *Server) Call(ctx context.Context, method, path string, question, answer any) error {
	if s.Web == "" {
		return errors.New("this server has no HTTP API: start it without --headless")
	}
	var body bytes.Buffer
	if text, is := question.([]byte); is {
		body.Write(text)
	} else if question != nil {
		if err := json.NewEncoder(&body).Encode(question); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, strings.TrimRight(s.Web, "/")+"/api/v1"+path, &body)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if token := cmp.Or(s.Token, os.Getenv("RMQ_LITE_WEB_TOKEN")); token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	} else if s.SecretKey != "" {
		request.SetBasicAuth(s.AccessKey, s.SecretKey)
	}
	sender, err := s.httpClient()
	if err != nil {
		return err
	}
	response, err := sender.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		problem := &Problem{Status: response.StatusCode, Detail: response.Status}
		_ = json.NewDecoder(response.Body).Decode(&problem.Evidence)
		_ = json.Unmarshal(problem.Evidence["detail"], &problem.Detail)
		return problem
	}
	if answer == nil {
		return nil
	}
	if text, is := answer.(*[]byte); is {
		*text, err = io.ReadAll(response.Body)
		return err
	}
	return json.NewDecoder(response.Body).Decode(answer)
}

// Problem is a refusal, or says that something has not come in time.
type Problem struct {
	Status   int
	Detail   string                     // the server's sentence
	Evidence map[string]json.RawMessage // what came instead, and more, by the names that openapi.json describes
}

// Error returns the sentence and the evidence, an item a line.
func (p *Problem) Error() string {
	lines := []string{p.Detail}
	for _, name := range slices.Sorted(maps.Keys(p.Evidence)) {
		if name == "findings" { // the sentence already has them
			continue
		}
		var items []json.RawMessage
		_ = json.Unmarshal(p.Evidence[name], &items) // what is no list is in the sentence, too
		for _, item := range items[:min(len(items), 10)] {
			lines = append(lines, fmt.Sprintf("%s: %s", name, item))
		}
	}
	return strings.Join(lines, "\n    ")
}
