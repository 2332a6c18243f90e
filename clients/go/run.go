package rmqlite

// Requests to the `rmq-lite run` around this process: one line of JSON each way, on a connection of its own.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
)

// nameMax is the most characters of a test's name that `run` keeps.
const nameMax = 1000

type runResponse struct {
	Error  string
	Server *struct {
		Server
		Env map[string]string
	}
}

// lease leases a server by "join" or "separate". It is this caller's alone until [Server.Stop], or until the process ends.
// Without a server and without an error, the caller must start one itself.
func lease(request string) (*Server, error) {
	connection, response, err := askRun(map[string]string{"request": request})
	if connection == nil {
		return nil, err
	}
	if response.Server == nil {
		return nil, connection.Close()
	}
	s := &response.Server.Server
	s.lease, s.env, s.ca = connection, response.Server.Env, response.Server.Env[caVariable]
	s.Token, s.AccessKey, s.SecretKey = s.env["RMQ_LITE_WEB_TOKEN"], s.env["ROCKETMQ_ACCESS_KEY"], s.env["ROCKETMQ_SECRET_KEY"]
	return s, nil
}

// release returns a server to `run`, and waits until it is free or stopped.
func release(connection *net.TCPConn) {
	// An error means that the lease has ended already.
	if connection.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, connection)
	}
	_ = connection.Close()
}

// ReportFailure makes `rmq-lite run` keep the server's state as the evidence of a failed test. [Start], [Shared] and
// [Connect] call it when their test has failed.
func (s *Server) ReportFailure(test string) error {
	name := []rune(test)
	request := map[string]string{"request": "failed", "test": string(name[:min(len(name), nameMax)]), "web": s.Web}
	connection, _, err := askRun(request)
	if connection == nil {
		return err
	}
	return connection.Close()
}

// askRun returns no connection if this process does not run under `rmq-lite run`, or with an error.
func askRun(request map[string]string) (*net.TCPConn, runResponse, error) {
	var response runResponse
	address, token, isUnderRun := strings.Cut(os.Getenv("RMQ_LITE_RUN"), "/")
	if !isUnderRun {
		return nil, response, nil
	}
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return nil, response, fmt.Errorf("cannot reach `rmq-lite run`; unset RMQ_LITE_RUN if it has exited (%w)", err)
	}
	request["token"] = token
	if err = json.NewEncoder(connection).Encode(request); err == nil {
		err = json.NewDecoder(connection).Decode(&response)
	}
	if err == nil && response.Error != "" {
		err = errors.New(response.Error)
	}
	if err != nil {
		_ = connection.Close()
		return nil, response, fmt.Errorf("rmq-lite run: %w", err)
	}
	return connection.(*net.TCPConn), response, nil
}
