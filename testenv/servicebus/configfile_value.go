package servicebus

import (
	"encoding/json"
	"math"
	"strings"
	"time"
)

func (p *configReader) text(o object, key string) string {
	v, ok := o.v[key]
	s, isString := v.(string)
	if ok && !isString && v != nil {
		p.errorf(o.at(key), "must be a string")
	}
	return s
}

func (p *configReader) flag(o object, key string) bool {
	v, ok := o.v[key]
	b, isBool := v.(bool)
	if ok && !isBool && v != nil {
		p.errorf(o.at(key), "must be true or false")
	}
	return b
}

func (p *configReader) duration(o object, key string, fallback time.Duration, l limits) time.Duration {
	s := p.text(o, key)
	if s == "" {
		return fallback
	}

	d, err := parseDuration(s)
	if strings.HasPrefix(s, "P10675199D") { // TimeSpan.MaxValue, in files exported from Azure
		d, err = 100*365*24*time.Hour, nil
	}
	if err != nil {
		p.errorf(o.at(key), "%v", err)
		return fallback
	}
	if d < l.min || d > l.max {
		p.warning(o.at(key), "%s is not between %v and %v, the limits of the official emulator", s, l.min, l.max)
	}

	return d
}

func (p *configReader) count(o object, key string, fallback, limit int) int {
	v, ok := o.v[key]
	if !ok || v == nil {
		return fallback
	}
	n, isNumber := v.(json.Number)
	i, err := n.Int64()
	if !isNumber || err != nil || i < 1 || i > math.MaxInt32 {
		p.errorf(o.at(key), "must be an integer from 1 to %d", limit)
		return fallback
	}
	if int(i) > limit {
		p.warning(o.at(key), "must be an integer from 1 to %d for the official emulator", limit)
	}
	return int(i)
}
