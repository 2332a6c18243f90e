package rmqlite

// Access control of a started server: its users go by environment, where other users of the machine cannot read them.

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const caVariable = "RMQ_LITE_TLS_CA"

// User is the access key and the secret key of a client.
type User struct {
	Name   string
	Secret string
}

// Security turns on access control; it needs Users, ACL or both.
type Security struct {
	Users []User // the first is a Super user, unless the ACL file defines it
	ACL   string // path of an ACL file, as for --acl
}

// StartSecured is like [Start], with access control. The server's own methods count as those of a Super user.
func StartSecured(t testing.TB, security Security, flags ...string) *TestServer {
	t.Helper()
	s, err := StartSecuredServer(context.Background(), security, flags...)
	return owned(t, s, err)
}

// StartSecuredServer is like [StartServer], with access control.
func StartSecuredServer(ctx context.Context, security Security, flags ...string) (*Server, error) {
	var lines, variables []string
	for _, user := range security.Users {
		if strings.Contains(user.Name, ":") || strings.ContainsAny(user.Name+user.Secret, "\r\n") {
			return nil, errors.New("a user's name cannot contain a colon, and neither it nor the secret a line break")
		}
		lines = append(lines, user.Name+":pass:"+user.Secret)
	}
	if len(lines) > 0 {
		variables = append(variables, "RMQ_LITE_USERS="+strings.Join(lines, "\n"))
	}
	if security.ACL != "" {
		variables = append(variables, "RMQ_LITE_ACL="+security.ACL)
	}
	if len(variables) == 0 {
		return nil, errors.New("a secured server needs Users or an ACL file")
	}
	return startServer(ctx, flags, variables)
}

// readSecurity takes the CA and the first user from the line that a server prints when it is ready. Only the server file has
// the secret.
func (s *Server) readSecurity(line []byte) {
	var ready struct {
		Env     map[string]string
		DataDir string `json:"data_dir"`
	}
	if json.Unmarshal(line, &ready) == nil && ready.Env["ROCKETMQ_ACCESS_KEY"] != "" {
		if file, err := os.ReadFile(filepath.Join(ready.DataDir, "server.json")); err == nil {
			_ = json.Unmarshal(file, &ready)
		}
	}
	s.AccessKey, s.SecretKey, s.ca = ready.Env["ROCKETMQ_ACCESS_KEY"], ready.Env["ROCKETMQ_SECRET_KEY"], ready.Env[caVariable]
}

// httpClient returns a client that trusts the server's own CA, or the one in RMQ_LITE_TLS_CA.
func (s *Server) httpClient() (*http.Client, error) {
	path := cmp.Or(s.ca, os.Getenv(caVariable))
	if path == "" || !strings.HasPrefix(s.Web, "https:") {
		return &client, nil
	}
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	config := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: config}}, nil
}

// CreateUser creates or replaces a Normal user with the actions in allow, such as {"Topic:orders": {"Pub"}}. The user survives
// [TestServer.Reset], unless the seed has users.
func (s *TestServer) CreateUser(user User, allow map[string][]string) {
	s.t.Helper()
	path := "/acl/users/" + url.PathEscape(user.Name)
	// If the user exists and cannot be deleted, the next call fails.
	_ = s.Call(context.Background(), "DELETE", path, nil, nil)
	ask[any](s, "POST", "/acl/users", map[string]any{"name": user.Name, "password": user.Secret})
	var policies []any
	for resource, actions := range allow {
		policies = append(policies, map[string]any{"resource": resource, "actions": actions})
	}
	if len(policies) > 0 {
		ask[any](s, "POST", path+"/policies", map[string]any{"policies": policies})
	}
}
