package messagejson

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ParseDuration parses a Go duration ("90s", "1h30m") or an ISO 8601 duration in weeks, days,
// hours, minutes and seconds ("PT1M30S", "P1D"). It rejects months and years, which have no fixed
// length.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}

	const n = `(\d+(?:\.\d+)?)`
	form := regexp.MustCompile(`^P(?:` + n + `W)?(?:` + n + `D)?(?:T((?:` + n + `H)?(?:` + n + `M)?(?:` + n + `S)?))?$`)
	parts := form.FindStringSubmatch(text)
	if parts == nil || strings.HasSuffix(text, "P") || strings.HasSuffix(text, "T") {
		return 0, fmt.Errorf("%q is not a duration such as 90s, PT1M30S or P1D", text)
	}

	weeks, _ := strconv.ParseFloat(cmp.Or(parts[1], "0"), 64)
	days, _ := strconv.ParseFloat(cmp.Or(parts[2], "0"), 64)
	d, err := time.ParseDuration(fmt.Sprintf("%fh%s", 24*(7*weeks+days), strings.ToLower(parts[3])))
	if err != nil {
		return 0, fmt.Errorf("%q exceeds the maximum duration of 292 years", text)
	}

	return d, nil
}

// MaxTTL is the longest time to live that the protocol can carry: 2^32-1 milliseconds. A longer one
// would wrap around, and the message would expire early.
const MaxTTL = (1<<32 - 1) * time.Millisecond

// CheckTTL rejects a TTL that cannot be transmitted exactly. Zero means no TTL.
func CheckTTL(ttl time.Duration) error {
	if ttl != 0 && (ttl < time.Millisecond || ttl > MaxTTL) {
		return fmt.Errorf("a time to live of %s, which cannot be sent: use one from 1ms to %s (49 days), or none",
			ttl, MaxTTL)
	}
	return nil
}
