package app

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/worker"
	"github.com/orderworker/orderworker/worker/app/internal/settings"
)

var update = flag.Bool("update", false, "rewrite the generated pages in docs/")

// requireGenerated compares the part of a reference page between two markers.
func requireGenerated(t *testing.T, page, name, want string) {
	t.Helper()
	file, begin, end := "../../docs/reference/"+page, "<!-- "+name+" -->\n", "<!-- end of "+name+" -->"
	text, err := os.ReadFile(file)
	require.NoError(t, err)

	before, rest, _ := strings.Cut(string(text), begin)
	got, after, ok := strings.Cut(rest, end)
	require.True(t, ok)

	if *update {
		require.NoError(t, os.WriteFile(file, []byte(before+begin+want+end+after), 0o644))
		return
	}
	require.Equal(t, want, got, "run: go test ./worker/app -run TestDocs -update")
}

func TestDocs_SettingsTableIsCurrent(t *testing.T) {
	var b strings.Builder
	for _, table := range settings.ByTopic(settings.List()) {
		fmt.Fprintf(&b, "\n### %s\n\n| variable | flag | default | meaning |\n|---|---|---|---|\n", table[0].Topic)
		for _, s := range table {
			flag, fallback := "", ""
			if s.Flag != "" {
				flag = "`--" + s.Flag + "`"
			}
			if s.Default != "" {
				fallback = "`" + s.Default + "`"
			}
			fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", s.Variable, flag, fallback, s.Help)
		}
	}

	requireGenerated(t, "configuration.md", "settings", b.String()+"\n")
}

// Operators paste these commands, so each must exist and accept the documented arguments and flags.
func TestDocs_CommandsParse(t *testing.T) {
	t.Parallel()
	const (
		start   = "(?m)(?:^(?:\\$ )?|[`|] ?)"
		withEnv = `\S*scripts/with-env\.sh \S+ (?:env (?:\w+=\S+ )+)?`
		program = `(?:(?:` + withEnv + `)?(?:bin/)?orderworker|` + withEnv + `go run \.)`
	)
	word := regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)
	code := regexp.MustCompile("(?s)```.*?```|`[^`]*`")
	written := regexp.MustCompile(start + program + " ([a-z][^`|#<>\n]*)")

	pages, err := filepath.Glob("../../docs/operations/*.md")
	require.NoError(t, err)

	found := 0
	for _, page := range append(pages, "../../README.md") {
		text, err := os.ReadFile(page)
		require.NoError(t, err)

		for _, m := range written.FindAllStringSubmatch(strings.Join(code.FindAllString(string(text), -1), "\n"), -1) {
			found++
			c, rest, err := newRoot(system{program: testProgram()}).Find(word.FindAllString(m[1], -1))
			require.NoError(t, err, "%s: %s", page, m[0])
			require.NoError(t, c.ParseFlags(rest), "%s: %s", page, m[0])
			require.NoError(t, c.ValidateArgs(c.Flags().Args()), "%s: %s", page, m[0])
		}
	}

	require.Greater(t, found, 25, "the pattern has stopped finding commands")
}

// A field that is still zero has neither a setting nor a default.
func TestConfig_CoversEveryNumericField(t *testing.T) {
	t.Parallel()
	c, err := loadConfig(t, []string{
		namespaceEnv, endpointEnv,
		"WORKER_STORE_TIMEOUT=5s", "WORKER_WATCHDOG_NOT_RECEIVING=5m", "WORKER_SESSION_MAX_CRASHES=3",
		"WORKER_RATE_LIMIT=5",
	})

	require.NoError(t, err)
	names := numericFields(reflect.TypeFor[worker.Config](), "")
	require.Greater(t, len(names), 14)
	for _, name := range names {
		if strings.HasPrefix(name, "Admission.") || strings.HasPrefix(name, "Claim.") { // claims are configured in code
			continue
		}
		if name == "Watchdog.Deaf" { // a deprecated alias
			continue
		}
		v := reflect.ValueOf(c.Worker)
		for part := range strings.SplitSeq(name, ".") {
			v = v.FieldByName(part)
		}
		require.False(t, v.IsZero(), "no setting reaches %s", name)
	}
}

// numericFields returns a struct's integer and duration fields, recursively.
func numericFields(of reflect.Type, prefix string) []string {
	var names []string
	for f := range of.Fields() {
		switch {
		case !f.IsExported():
		case f.Type.Kind() == reflect.Struct:
			names = append(names, numericFields(f.Type, prefix+f.Name+".")...)
		case f.Type.Kind() == reflect.Int || f.Type == reflect.TypeFor[time.Duration]():
			names = append(names, prefix+f.Name)
		}
	}
	return names
}
