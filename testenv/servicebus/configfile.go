package servicebus

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orderworker/orderworker/internal/userfile"
)

// ReadConfig reads a Config.json of the official Service Bus emulator, so one file serves both. The
// file may be UTF-16 and may have comments and trailing commas. Member names are case-insensitive.
// Unknown members and values beyond the official emulator's limits are errors, and all errors are
// reported together, each with its path.
//
// The defaults are LockDuration PT1M, MaxDeliveryCount 10 (the official emulator has 3),
// DefaultMessageTimeToLive PT1H and DuplicateDetectionHistoryTimeWindow PT20S. The last two follow
// the official emulator, whose limits exclude Azure's defaults.
func ReadConfig(r io.Reader) (Config, error) { return ReadConfigLenient(r, nil) }

// ReadConfigLenient is like [ReadConfig], but passes unknown members and exceeded limits of the
// official emulator to warn, unless it is nil. [New] still enforces Azure's limits.
func ReadConfigLenient(r io.Reader, warn func(warning string)) (Config, error) {
	var file any
	text, err := userfile.JSON(r)
	if err == nil {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		err = d.Decode(&file)
	}
	if err != nil {
		return Config{}, fmt.Errorf("servicebus: the emulator configuration is not JSON: %w", err)
	}

	p := &configReader{warn: warn}
	c := p.file(object{path: "", v: p.asObject("the file", file)})
	if len(p.errs) > 0 {
		return Config{}, fmt.Errorf("servicebus: invalid emulator configuration:\n%w", errors.Join(p.errs...))
	}
	return c.withDefaults(), nil
}

// emulatorWindow is the official emulator's default of DuplicateDetectionHistoryTimeWindow.
const emulatorWindow = 20 * time.Second

// limits is the range of durations that the official emulator allows.
type limits struct{ min, max time.Duration }

// maxEntities is the official emulator's limit on queues and topics combined.
const maxEntities = 50

// A configReader parses the configuration and collects its errors.
type configReader struct {
	errs []error
	warn func(string) // nil makes warnings errors
}

// An object is a JSON object and its path in the file.
type object struct {
	path string
	v    map[string]any
}

func (o object) at(key string) string { return strings.TrimPrefix(o.path+"."+key, ".") }

func (p *configReader) errorf(path, format string, args ...any) {
	p.errs = append(p.errs, fmt.Errorf("%s: %s", path, fmt.Sprintf(format, args...)))
}

// warning reports a problem that does not prevent this broker from starting.
func (p *configReader) warning(path, format string, args ...any) {
	if p.warn == nil {
		p.errorf(path, format, args...)
		return
	}
	p.warn(path + ": " + fmt.Sprintf(format, args...))
}

func (p *configReader) asObject(path string, v any) map[string]any {
	m, ok := v.(map[string]any)
	if !ok && v != nil {
		p.errorf(path, "must be an object")
	}
	return m
}

func (p *configReader) sub(o object, key string) object {
	v, ok := o.v[key]
	if !ok {
		p.errorf(o.at(key), "is missing")
	}
	return object{path: o.at(key), v: p.asObject(o.at(key), v)}
}

// objects returns the elements of an array.
func (p *configReader) objects(o object, key string) []object {
	v, ok := o.v[key]
	if !ok || v == nil {
		return nil
	}

	list, ok := v.([]any)
	if !ok {
		p.errorf(o.at(key), "must be an array")
		return nil
	}

	all := make([]object, len(list))
	for i, e := range list {
		path := fmt.Sprintf("%s[%d]", o.at(key), i)
		all[i] = object{path: path, v: p.asObject(path, e)}
	}

	return all
}

// known normalises the case of the expected keys and reports all others, which may be misspelt.
func (p *configReader) known(o object, keys ...string) {
	for _, k := range slices.Sorted(maps.Keys(o.v)) {
		i := slices.IndexFunc(keys, func(key string) bool { return strings.EqualFold(key, k) })
		switch {
		case i < 0:
			p.warning(o.at(k), "unknown member; expected one of: %s", strings.Join(keys, ", "))
		case k != keys[i] && o.v[keys[i]] != nil:
			p.errorf(o.at(k), "duplicates %s", keys[i])
		default:
			o.v[keys[i]] = o.v[k]
		}
	}
}

func (p *configReader) file(root object) Config {
	p.known(root, "UserConfig", "$schema")
	user := p.sub(root, "UserConfig")
	p.known(user, "Namespaces", "Logging")
	spaces := p.objects(user, "Namespaces")
	if len(spaces) != 1 {
		p.errorf(user.at("Namespaces"), "must have exactly one element")
		return Config{}
	}

	ns := spaces[0]
	p.known(ns, "Name", "Queues", "Topics")
	c := Config{Namespace: p.text(ns, "Name")}
	if c.Namespace != "sbemulatorns" && c.Namespace != "" {
		p.warning(ns.at("Name"), `must be "sbemulatorns" for the official emulator`)
	}

	p.entities(ns, &c)
	p.targets(ns, c)
	return c
}

// entities reads the queues and topics, whose names must be unique.
func (p *configReader) entities(ns object, c *Config) {
	queues, topics := p.objects(ns, "Queues"), p.objects(ns, "Topics")
	if n := len(queues) + len(topics); n > maxEntities {
		p.warning(ns.at("Queues"), "has %d queues and %d topics; the official emulator allows %d in total",
			len(queues), len(topics), maxEntities)
	}

	seen := map[string]bool{}
	for _, o := range queues {
		q := p.queue(o)
		p.unique(seen, o, q.Name)
		c.Queues = append(c.Queues, q)
	}

	for _, o := range topics {
		t := p.topic(o)
		p.unique(seen, o, t.Name)
		c.Topics = append(c.Topics, t)
	}
}

// targets reports forwarding to entities that do not exist.
func (p *configReader) targets(ns object, c Config) {
	known := c.targets()
	check := func(at string, q Queue) {
		for _, f := range q.forwardProblems(known) {
			p.errorf(at+".Properties", "%s", f)
		}
	}

	for i, q := range c.Queues {
		check(fmt.Sprintf("%s[%d]", ns.at("Queues"), i), q)
	}

	for i, t := range c.Topics {
		for j, s := range t.Subscriptions {
			check(fmt.Sprintf("%s[%d].Subscriptions[%d]", ns.at("Topics"), i, j), s.Queue)
		}
	}
}

// unique reports a duplicate name.
func (p *configReader) unique(seen map[string]bool, o object, name string) {
	if seen[normalizePath(name)] {
		p.errorf(o.at("Name"), "duplicate name %q (names are case-insensitive)", name)
	}
	seen[normalizePath(name)] = true
}

// properties returns o's optional Properties object and checks its keys.
func (p *configReader) properties(o object, known ...string) object {
	props := object{path: o.at("Properties"), v: p.asObject(o.at("Properties"), o.v["Properties"])}
	p.known(props, known...)
	return props
}

func (p *configReader) queue(o object) Queue {
	p.known(o, "Name", "Properties")
	props := p.properties(o, "DeadLetteringOnMessageExpiration", "DefaultMessageTimeToLive",
		"DuplicateDetectionHistoryTimeWindow", "ForwardDeadLetteredMessagesTo", "ForwardTo", "LockDuration",
		"MaxDeliveryCount", "RequiresDuplicateDetection", "RequiresSession")
	q := p.receivable(props)
	q.Name = p.name(o)
	q.RequiresDuplicateDetection = p.flag(props, "RequiresDuplicateDetection")
	q.DuplicateDetectionHistoryTimeWindow = p.window(props)
	return q
}

func (p *configReader) name(o object) string {
	name := p.text(o, "Name")
	if !validName(name) {
		p.errorf(o.at("Name"), "%q: %s", name, nameRule)
	}
	return name
}

// receivable reads the settings common to queues and subscriptions.
func (p *configReader) receivable(props object) Queue {
	lockLimits := limits{5 * time.Second, maxLockDuration}
	return Queue{
		DeadLetteringOnMessageExpiration: p.flag(props, "DeadLetteringOnMessageExpiration"),
		DefaultMessageTimeToLive:         p.timeToLive(props),
		LockDuration:                     p.duration(props, "LockDuration", time.Minute, lockLimits),
		MaxDeliveryCount:                 p.count(props, "MaxDeliveryCount", 10, 10),
		RequiresSession:                  p.flag(props, "RequiresSession"),
		ForwardTo:                        p.text(props, "ForwardTo"),
		ForwardDeadLetteredMessagesTo:    p.text(props, "ForwardDeadLetteredMessagesTo"),
	}
}

func (p *configReader) timeToLive(props object) time.Duration {
	return p.duration(props, "DefaultMessageTimeToLive", time.Hour, limits{5 * time.Minute, time.Hour})
}

func (p *configReader) window(props object) time.Duration {
	return p.duration(props, "DuplicateDetectionHistoryTimeWindow", emulatorWindow,
		limits{5 * time.Second, 5 * time.Minute})
}
