package rmqlite_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	rmqlite "github.com/rmq-lite/rmq-lite/clients/go"
)

func TestCallerMayPassAFlagThatThePackageSets(t *testing.T) {
	for _, flag := range []string{"--ephemeral", "--free-ports", "--json", "--until-stdin-closes", "--log=warn", "--strict"} {
		t.Run(flag, func(t *testing.T) { equal(t, "findings", 0, len(rmqlite.Start(t, flag).Doctor())) })
	}
}

// Runs itself in another process to read its standard error.
func TestRequestedLogIsShown(t *testing.T) {
	if flags, isInner := os.LookupEnv("INNER_FLAGS"); isInner {
		rmqlite.Start(t, strings.Fields(flags)...)
		return
	}
	logs := func(env ...string) bool {
		inner := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$")
		inner.Env = append(append(os.Environ(), "RMQ_LITE_LOG="), env...)
		output, err := inner.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		return strings.TrimSpace(string(output)) != "PASS"
	}
	equal(t, "by default", false, logs("INNER_FLAGS="))
	equal(t, "with --log", true, logs("INNER_FLAGS=--log debug"))
	equal(t, "with RMQ_LITE_LOG", true, logs("INNER_FLAGS=", "RMQ_LITE_LOG=debug"))
}

func TestDataDirKeepsMessagesForTheNextServer(t *testing.T) {
	directory := t.TempDir()
	t.Run("first", func(t *testing.T) {
		rmqlite.Start(t, "--data-dir", directory).Send(rmqlite.NewMessage{Topic: "orders", Body: "kept"})
	})
	second := rmqlite.Start(t, "--data-dir="+directory)
	equal(t, "its messages", "kept", bodies(second.Await(rmqlite.Messages{Topic: "orders"})))
}

func TestHeadlessServerSaysThatItHasNoHTTPAPI(t *testing.T) {
	rmq := rmqlite.Start(t, "--headless")
	mustFail(t, func(t testing.TB) { rmq.For(t).Doctor() }, "--headless")
}

func TestMissingExecutableNamesTheInstallCommand(t *testing.T) {
	t.Setenv("RMQ_LITE_BIN", "")
	t.Setenv("PATH", t.TempDir())
	mustFail(t, func(t testing.TB) { rmqlite.Start(t, "--slave") }, "cargo install --locked --path", "dist/install.sh")
}
