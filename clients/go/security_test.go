package rmqlite_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	rmqlite "github.com/rmq-lite/rmq-lite/clients/go"
)

// Also runs itself under a secured `rmq-lite run`.
func TestSecuredServer(t *testing.T) {
	if os.Getenv("INNER_PROCESS") != "" {
		equal(t, "secret", "s", rmqlite.Shared(t).SecretKey)
		return
	}
	acl := filepath.Join(t.TempDir(), "acl.yml")
	write(t, acl, "users: [{name: app, policies: [{resource: Topic:orders, actions: Pub}]}]")
	rmq := rmqlite.StartSecured(t, rmqlite.Security{Users: []rmqlite.User{{Name: "app", Secret: "env:秘密"}}, ACL: acl})
	rmq.Reset()
	app := rmqlite.Attach(t, &rmqlite.Server{Web: rmq.Web, AccessKey: rmq.AccessKey, SecretKey: rmq.SecretKey})
	app.Send(rmqlite.NewMessage{Topic: "orders", Body: "x"})
	rmq.CreateUser(rmqlite.User{Name: "auditor", Secret: "old"}, nil)
	rmq.CreateUser(rmqlite.User{Name: "auditor", Secret: "other"}, map[string][]string{"Topic:audit": {"Pub"}})
	auditor := rmqlite.Attach(t, &rmqlite.Server{Web: rmq.Web, AccessKey: "auditor", SecretKey: "other"})
	auditor.Send(rmqlite.NewMessage{Topic: "audit", Body: "x"})
	err := auditor.Call(t.Context(), "POST", "/messages", rmqlite.NewMessage{Topic: "orders", Body: "x"}, nil)
	problem, is := errors.AsType[*rmqlite.Problem](err)
	equal(t, "denied", true, is && problem.Status == 403)

	binary := os.Getenv("RMQ_LITE_BIN")
	if binary == "" {
		binary = "rmq-lite"
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	run := exec.Command(binary, "run", "--user", "app:s", "--acl", acl, "--", self, "-test.run", "^TestSecuredServer$")
	run.Env = append(os.Environ(), "INNER_PROCESS=secured")
	if output, err := run.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}

func TestSecurityFlags(t *testing.T) {
	rmq := rmqlite.Start(t, "--user", "app:pass:s", "--tls", "enforcing")
	equal(t, "credentials", "app:s", rmq.AccessKey+":"+rmq.SecretKey)
	rmq.Reset()
}
