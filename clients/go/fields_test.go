package rmqlite_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	rmqlite "github.com/rmq-lite/rmq-lite/clients/go"
)

// logging records what a test logs.
type logging struct {
	testing.TB
	text string
}

func (l *logging) Logf(format string, a ...any) { l.text += fmt.Sprintf(format, a...) }

func TestExpectWithoutAConditionLogsANote(t *testing.T) {
	rmq := rmqlite.Start(t)
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Key: "42", Body: "1"})
	logged := func(what rmqlite.Messages) string {
		log := &logging{TB: t}
		what.Topic, what.Settle = "orders", time.Millisecond
		rmq.For(log).Expect(what)
		return log.text
	}
	equal(t, "the note names None", true, strings.Contains(logged(rmqlite.Messages{Count: 0}), "None: true"))
	for _, what := range []rmqlite.Messages{
		{Key: "41"}, {Count: 1}, {Min: 1}, {Max: 1}, {Unique: "key"}, {Order: rmqlite.Order{By: "key"}},
	} {
		equal(t, fmt.Sprintf("the log of %+v", what), "", logged(what))
	}
}

func TestInvalidUTF8IsRejected(t *testing.T) {
	rmq := rmqlite.Start(t)
	rmq.Send(rmqlite.NewMessage{Topic: "orders", Body: "a\xffb"})
	for _, what := range []rmqlite.Messages{
		{BodyContains: "\xff"}, {Key: "\xff"}, {Order: rmqlite.Order{By: "property:\xff"}},
		{Property: map[string]string{"a": "\xff"}}, {Property: map[string]string{"\xff": "a"}},
	} {
		what.Topic, what.None, what.Settle = "orders", true, time.Millisecond
		mustFail(t, func(t testing.TB) { rmq.For(t).Expect(what) }, `\xff" is not valid UTF-8`)
	}
	message := rmqlite.NewMessage{Topic: "orders", Keys: []string{"\xff"}}
	mustFail(t, func(t testing.TB) { rmq.For(t).Send(message) }, "NewMessage.Keys", "not valid UTF-8")
}
