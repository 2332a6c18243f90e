package rmqlite

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"
	"unicode/utf8"
)

// Messages says which messages of Topic are meant, and what is wanted of them. Only what is set counts.
type Messages struct {
	Topic        string            `json:"topic"`
	Tag          string            `json:"tag"`
	Key          string            `json:"key"` // one of their keys, or the id
	Property     map[string]string `json:"property"`
	BodyContains string            `json:"body_contains"`
	Since        string            `json:"since"`   // the Cursor of an earlier answer: older messages do not count
	Count        int               `json:"count"`   // Expect: exactly; Await: at least, 1 by default. 0 means not set: use None
	Timeout      time.Duration     `json:"timeout"` // 5 s unless set, in real time, whatever the server's clock does

	// For Await only.
	State string `json:"state"` // stored unless set; delivered, retried, rolled_back, or the State of a [GroupState]
	Group string `json:"group"` // the consumer group that State is about; any unless set

	// For Expect only.
	Min    int           `json:"min"`
	Max    int           `json:"max"`  // 0 means not set: use None
	None   bool          `json:"none"` // expects zero messages
	Order  Order         `json:"order"`
	Unique string        `json:"unique"` // key or body: no two messages have the same
	Settle time.Duration `json:"settle"` // for how long no further message may come; 200 ms unless set
}

// Order says that messages with the same value of By are in one queue, in the order of AscendingBy.
type Order struct {
	By          string `json:"by"`           // key, sharding_key or property:<name>
	AscendingBy string `json:"ascending_by"` // queue_offset unless set, or property:<name> of a number
}

// Idle says whose work must be done: that of every consumer group unless set.
type Idle struct {
	Group   string        `json:"group"`
	Topic   string        `json:"topic"`   // only groups that read this topic
	Retries string        `json:"retries"` // wait unless set, or ignore
	Delayed string        `json:"delayed"` // messages that were sent with a delay: ignore unless set, or wait
	Timeout time.Duration `json:"timeout"` // 5 s unless set
}

// NewMessage is a message to send.
type NewMessage struct {
	Topic       string            `json:"topic"`
	Body        string            `json:"body"` // any bytes
	Tag         string            `json:"tag"`
	Keys        []string          `json:"keys"`
	Properties  map[string]string `json:"properties"`
	Delay       time.Duration     `json:"delay"`        // after which time it is delivered
	DeliverAt   time.Time         `json:"deliver_at"`   // when it is delivered
	ShardingKey string            `json:"sharding_key"` // messages with the same one are in one queue
	Transaction string            `json:"transaction"`  // commit, rollback or pending

	Key     string `json:"key"`      // one key, instead of Keys
	JSON    any    `json:"json"`     // a map, slice or struct whose JSON is the body, instead of Body
	QueueID *int   `json:"queue_id"` // the server chooses unless set
}

// Fault is a rule for what goes wrong: Then happens at the requests that At names, each time unless When says less. Only
// clients of the remoting protocol meet it, not Send.
type Fault struct {
	Name string `json:"name"`
	At   At     `json:"at"`
	When When   `json:"when"`
	Then Then   `json:"then"`
}

// At names the requests of a [Fault]: those for which everything holds that is set.
type At struct {
	Request  string `json:"request"` // such as SEND_MESSAGE
	Topic    string `json:"topic"`
	Group    string `json:"group"`
	ClientID string `json:"client_id"`
}

// When says how often a [Fault] strikes.
type When struct {
	Nth         int     `json:"nth"`         // only this time, counted from 1
	Every       int     `json:"every"`       // each second time, third time and so on
	Times       int     `json:"times"`       // at most so often
	Probability float64 `json:"probability"` // 0 means not set, so the fault always fires; to disable a fault, remove it
	Seed        int64   `json:"seed"`        // the same one draws the same again
}

// Then says what a [Fault] does; one field is set.
type Then struct {
	Code           string        `json:"code"`            // answers this, such as SYSTEM_BUSY, and does nothing
	Remark         string        `json:"remark"`          // the text beside Code
	Delay          time.Duration `json:"delay"`           // answers so much later
	Close          string        `json:"close"`           // closes the connection before or after the request takes effect
	NoAnswer       bool          `json:"no_answer"`       // does what is asked, and never answers
	Duplicate      int           `json:"duplicate"`       // stores a message so many times more
	Lose           bool          `json:"lose"`            // answers that a message is stored, and does not store it
	DiskFull       bool          `json:"disk_full"`       // takes no message from anybody
	Rebalance      bool          `json:"rebalance"`       // lets the members of At.Group divide their queues again
	CutReplication bool          `json:"cut_replication"` // sends the slave nothing
}

// MarshalJSON leaves out what is not set, as that of the other questions.
func (q Messages) MarshalJSON() ([]byte, error) { return marshal(q, set(q)) }
func (q Order) MarshalJSON() ([]byte, error)    { return marshal(q, set(q)) }
func (q Idle) MarshalJSON() ([]byte, error)     { return marshal(q, set(q)) }
func (q Fault) MarshalJSON() ([]byte, error)    { return marshal(q, set(q)) }
func (q At) MarshalJSON() ([]byte, error)       { return marshal(q, set(q)) }
func (q When) MarshalJSON() ([]byte, error)     { return marshal(q, set(q)) }
func (q Then) MarshalJSON() ([]byte, error)     { return marshal(q, set(q)) }

// MarshalJSON writes the body in base64, because JSON has only text.
func (q NewMessage) MarshalJSON() ([]byte, error) {
	members := set(q)
	body := []byte(q.Body)
	if q.JSON != nil {
		if q.Body != "" {
			return nil, errors.New("set either Body or JSON on a message, not both")
		}
		var text bytes.Buffer
		encoder := json.NewEncoder(&text)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(q.JSON); err != nil {
			return nil, err
		}
		body = bytes.TrimSpace(text.Bytes())
		delete(members, "json")
	}
	members["body"], members["body_encoding"] = body, "base64"
	q.Body = "" // it may hold any bytes
	return marshal(q, members)
}

// marshal encodes the members of a request. It rejects invalid UTF-8 in the request's fields, which encoding/json would
// silently replace with U+FFFD.
func marshal(request any, members map[string]any) ([]byte, error) {
	fields := reflect.ValueOf(request)
	for i := 0; i < fields.NumField(); i++ {
		var texts []string
		switch value := fields.Field(i).Interface().(type) {
		case string:
			texts = []string{value}
		case []string:
			texts = value
		case map[string]string:
			for name, text := range value {
				texts = append(texts, name, text)
			}
		}
		for _, text := range texts {
			if !utf8.ValidString(text) {
				return nil, fmt.Errorf("%s.%s: %.200q is not valid UTF-8; only the Body of a NewMessage may hold other bytes",
					fields.Type().Name(), fields.Type().Field(i).Name, text)
			}
		}
	}
	return json.Marshal(members)
}

// set returns the fields of a question that are set, with durations as the server reads them: "1m30s".
func set(question any) map[string]any {
	members, fields := map[string]any{}, reflect.ValueOf(question)
	for i := 0; i < fields.NumField(); i++ {
		name, field := fields.Type().Field(i).Tag.Get("json"), fields.Field(i)
		if span, is := field.Interface().(time.Duration); is && span != 0 {
			members[name] = span.String()
		} else if !field.IsZero() {
			members[name] = field.Interface()
		}
	}
	return members
}

// Found is the answer of Await and Expect.
type Found struct {
	Matched  int // how many there are by now, which may be more than were asked for
	Messages []Message
	Cursor   string // as Since of a later question it leaves these messages out

	Truncated bool // messages are left out because the response reached its size limit
}

// Message is a message on the server. The times are for [time.UnixMilli].
type Message struct {
	ID             string `json:"id"`        // given by its producer
	OffsetID       string `json:"offset_id"` // its place in the log, by which mqadmin finds it
	Topic          string
	QueueID        int   `json:"queue_id"`
	QueueOffset    int64 `json:"queue_offset"`
	BornMS         int64 `json:"born_ms"`
	StoredMS       int64 `json:"stored_ms"`
	Tag            string
	Keys           []string
	Properties     map[string]string
	Body           string
	ReconsumeTimes int          `json:"reconsume_times"`
	State          string       // in the requested group, or else the worst in any group
	Groups         []GroupState // the worst first
	BodyTruncated  bool         `json:"body_truncated"`
}

// GroupState is the state of a message in one consumer group.
type GroupState struct {
	Group string
	State string // pending, in_flight, consumed, filtered, skipped, retrying, dead or unknown
}

// UnmarshalJSON reads the body, which comes in base64 if it is not text.
func (m *Message) UnmarshalJSON(text []byte) error {
	type plain Message
	read := struct {
		*plain
		Encoding string `json:"body_encoding"`
	}{plain: (*plain)(m)}
	err := json.Unmarshal(text, &read)
	if err == nil && read.Encoding == "base64" {
		var body []byte
		body, err = base64.StdEncoding.DecodeString(m.Body)
		m.Body = string(body)
	}
	return err
}

// ClockState is the server's clock, and what happened while it was moved.
type ClockState struct {
	NowMS      int64            `json:"now_ms"`  // what it shows, for [time.UnixMilli]
	SkewMS     int64            `json:"skew_ms"` // how far it was moved in all
	Stops      int              // at how many times something was due
	Deliveries int              // messages that were delivered then, for the first time or again
	Checks     int              // producers that were asked about their transactions
	Unanswered []map[string]any // what consumers have or can get and have not answered: group, topic and number of messages
	Scheduled  map[string]int   // after Reset: delayed, half_messages and unacknowledged, which keep their due time
}

// FaultState tells how often a [Fault] struck.
type FaultState struct {
	Name     string
	Hits     int
	LastHits []map[string]any `json:"last_hits"` // at_ms, request, topic and client
}

// Finding is something that looks like a mistake in what uses the server.
type Finding struct {
	ID       string
	Severity string // error, warning or note
	Subject  string
	Detail   string
	Remedy   string
	Docs     string
	Evidence map[string]any
}
