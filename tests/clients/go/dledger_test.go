package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
)

// afterRoutePolls bounds what needs a leader: this client asks for routes every 30 s, which cannot be set, and on a busy
// machine the group may elect more than once.
const afterRoutePolls = 150 * time.Second

// raftGroup starts a NameServer and the members n0, n1 and n2 of a group, each a process.
func raftGroup(t *testing.T) (*server, map[string]*server) {
	t.Helper()
	if os.Getenv("RMQ_LITE_BIN") == "" || shared.Oracle != "" {
		t.Skip("needs brokers that the test can kill: set RMQ_LITE_BIN to rmq-lite")
	}
	host := ownHost()
	start := func(pathKey string, args ...string) *server {
		s := &server{host: host, dir: t.TempDir()}
		if err := s.run(append(args, "--set", pathKey+"="+filepath.Join(s.dir, "data"))); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.kill9)
		return s
	}
	namesrv := start("kvConfigPath", "namesrv", "--port", "0")
	peers := fmt.Sprintf("dLegerPeers=n0-%[1]s:14911;n1-%[1]s:14912;n2-%[1]s:14913", host)
	members := map[string]*server{}
	for _, name := range []string{"n0", "n1", "n2"} {
		members[name] = start("storePathRootDir", "broker", "-n", namesrv.Namesrv, "--set", "brokerName=raft", "--set", "listenPort=0",
			"--set", "enableDLegerCommitLog=true", "--set", peers, "--set", "dLegerSelfId="+name)
	}
	return namesrv, members
}

// leader waits until the group has a leader, and names it.
func leader(t *testing.T, namesrv *server) string {
	t.Helper()
	var status struct{ Leader string }
	until(t, "a member leads", afterRoutePolls, func() bool {
		said, err := exec.Command(os.Getenv("RMQ_LITE_BIN"), "raft", "status", "--json", "-n", namesrv.Namesrv).Output()
		return err == nil && json.Unmarshal(said, &status) == nil && status.Leader != ""
	})
	return status.Leader
}

// A producer and a consumer go on by themselves after kill -9 of the leader. The next one has every acknowledged message, at the
// acknowledged offset and at no other.
func TestDLedgerLeaderIsKilled(t *testing.T) {
	t.Parallel()
	namesrv, members := raftGroup(t)
	leader(t, namesrv)
	topic := unique("dledger")
	p := newProducer(t, namesrv, producer.WithRetry(0), producer.WithQueueSelector(producer.NewManualQueueSelector()))
	acknowledged, last := map[string]int64{}, int64(-1)
	sendUpTo := func(count int) {
		until(t, "sends are acknowledged", afterRoutePolls, func() bool {
			// A send that fails may be stored all the same, so each has a body of its own.
			body := unique("m")
			m := message(topic, "", body)
			m.Queue = &primitive.MessageQueue{Topic: topic, BrokerName: "raft", QueueId: 0}
			if result, err := p.SendSync(context.Background(), m); err == nil {
				equal(t, "status", primitive.SendOK, result.Status)
				if result.QueueOffset <= last {
					t.Fatalf("offset %d is acknowledged after %d", result.QueueOffset, last)
				}
				acknowledged[body], last = result.QueueOffset, result.QueueOffset
			}
			return len(acknowledged) == count
		})
	}
	check := func(r *received) {
		for body := range acknowledged {
			until(t, body+" arrives", afterRoutePolls, func() bool { return slices.Contains(r.bodies(), body) })
		}
		r.lock.Lock()
		defer r.lock.Unlock()
		for _, m := range r.messages {
			if offset, ok := acknowledged[string(m.Body)]; ok {
				equal(t, "offset of "+string(m.Body), offset, m.QueueOffset)
			}
		}
	}

	sendUpTo(20)
	live := consume(t, namesrv, unique("live"), topic, "*")
	check(live)
	sendUpTo(40)
	members[leader(t, namesrv)].kill9()
	sendUpTo(60)
	check(live)
	check(consume(t, namesrv, unique("late"), topic, "*"))
}
