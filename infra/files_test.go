package infra_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParameters_HaveDefaults(t *testing.T) {
	parameter := regexp.MustCompile(`(?m)^param (\w+) [^=\n]+(=?)`)
	for _, path := range []string{"main.bicep", "resources.bicep"} {
		found := parameter.FindAllStringSubmatch(read(t, path), -1)
		require.NotEmpty(t, found, path)

		for _, m := range found {
			require.Equal(t, "=", m[2], "%s: %s has no default", path, m[1])
		}
	}

	for _, path := range []string{"main.bicepparam", "worker.bicepparam"} {
		content := read(t, path)
		require.Equal(t, strings.Count(content, "readEnvironmentVariable("),
			len(regexp.MustCompile(`readEnvironmentVariable\(\s*'\w+',`).FindAllString(content, -1)),
			"%s: a variable without a default", path)
	}
}

// azd allows characters in environment names that some resource names do not.
func TestNames_AreValidated(t *testing.T) {
	content := read(t, "names.bicep")
	require.Contains(t, content, "filter(['_', '.', '(', ')', ' ', '--'], each => contains(name, each))")
	for _, name := range []string{
		"resourceGroup: 'rg-${checked('program', programName)}", "managedEnvironment: 'cae-${programName}",
		"workspace: 'log-${programName}",
	} {
		require.Contains(t, content, name+"-${checked('environment', environmentName)}'")
	}
}

// Azure rejects an address or object ID with leading whitespace.
func TestParameters_TrimLists(t *testing.T) {
	content := read(t, "main.bicepparam")
	split := regexp.MustCompile(`split\(readEnvironmentVariable\('\w+', ''\), ','\)`)
	require.Len(t, split.FindAllString(content, -1), 6)
	require.Equal(t, 6, strings.Count(content, ", ','), each => trim(each)),\n  each => !empty(each)\n)"))
}

func TestMain_ForwardsParameters(t *testing.T) {
	parameter := regexp.MustCompile(`(?m)^param (\w+) `)
	content := read(t, "main.bicep")
	for _, m := range parameter.FindAllStringSubmatch(read(t, "resources.bicep"), -1) {
		require.Contains(t, content, "\n    "+m[1]+": "+m[1]+"\n",
			"resources.bicep has a parameter that main.bicep does not pass")
	}
}

func TestResources_SameParametersAsMain(t *testing.T) {
	assignments := func(path string) string {
		content := read(t, path)
		return content[strings.Index(content, "\nparam "):]
	}
	require.Equal(t, assignments("main.bicepparam"), assignments("resources.bicepparam"))
}

// With az, the app is often deployed from another shell, with only the outputs to go by.
func TestMain_OutputsWorkerParameters(t *testing.T) {
	outputs := read(t, "main.bicep")
	found := regexp.MustCompile(`readEnvironmentVariable\('((?:SERVICEBUS|COSMOS)_\w+)'`).FindAllStringSubmatch(read(t,
		"worker.bicepparam"), -1)
	require.NotEmpty(t, found)

	for _, m := range found {
		require.Contains(t, outputs, "\noutput "+m[1]+" string = ")
	}
}

// az and azd bring their own Bicep, whose rules may judge the templates differently.
func TestLinter_CannotStopDeployment(t *testing.T) {
	require.NotContains(t, read(t, "bicepconfig.json"), `"error"`)
}

func TestAzd_FindsServiceTemplate(t *testing.T) {
	content := read(t, "../azure.yaml")
	service := regexp.MustCompile(`(?m)^services:\n  (\w+):`).FindStringSubmatch(content)
	require.NotNil(t, service)
	require.FileExists(t, service[1]+".bicep")
	require.FileExists(t, service[1]+".bicepparam")
	require.Contains(t, read(t, service[1]+".bicepparam"), "SERVICE_"+strings.ToUpper(service[1])+"_IMAGE_NAME",
		"azd sets this variable to the pushed image")
	require.NoFileExists(t, "main.parameters.json", "it would drift from main.bicepparam")
}

func TestWorker_RejectsPlaceholderImage(t *testing.T) {
	fallback := regexp.MustCompile(
		`readEnvironmentVariable\('SERVICE_WORKER_IMAGE_NAME', '([^']+)'\)`).FindStringSubmatch(read(t,
		"worker.bicepparam"))
	require.NotNil(t, fallback)

	content := read(t, "worker.bicep")
	require.Contains(t, content, "var chosenImage = image == '"+fallback[1]+"'\n  ? fail(")
	require.Len(t, regexp.MustCompile(`(?m)^ +image: (\w+)$`).FindAllString(content, -1), 1)
	require.NotRegexp(t, `(?m)^ +image: image$`, content)
}

func TestDockerfile_NeedsNoBuildKit(t *testing.T) {
	content := read(t, "../Dockerfile")
	for _, bad := range []string{"--mount", "# syntax", "<<", "apt-get"} {
		require.NotContains(t, content, bad)
	}

	l := limits(t)
	require.Contains(t, content, "\nFROM scratch\n")
	require.Contains(t, content, "\nUSER 65532:65532\n")
	require.Contains(t, content, "\nENTRYPOINT [\"/worker\"]\n", "a shell would swallow SIGTERM")
	require.Contains(t, content, `CMD ["/worker", "healthcheck"]`)
	require.Contains(t, content, "\nARG PACKAGE=./cmd/orderworker\n", "a build argument selects the program")
	require.Contains(t, content, "CGO_ENABLED=0")
	require.Contains(t, content, "GOMEMLIMIT="+l.Sizes["small"].GoMemoryLimit)
	require.Contains(t, content, "\nEXPOSE "+strconv.Itoa(l.Worker.HealthPort)+"\n")
	require.Contains(t, content, "WORKER_HEALTH_ADDRESS=:"+strconv.Itoa(l.Worker.HealthPort))
	require.NotRegexp(t, `(?m)^ARG (TARGET|BUILD)\w+=`, content, "a default would override BuildKit's platform")

	version := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(read(t, "../go.mod"))
	require.NotNil(t, version)
	require.Regexp(t, `(?m)^FROM \S+ docker\.io/library/golang:`+regexp.QuoteMeta(version[1])+
		`\.\d+-bookworm(@sha256:[0-9a-f]{64})? AS build$`, content)
}

func TestDependabot_WatchesEveryDockerfile(t *testing.T) {
	var directories []string
	err := fs.WalkDir(os.DirFS(".."), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "dist", "site"}, entry.Name()):
			return fs.SkipDir // builds may leave copies there
		case entry.Name() == "Dockerfile":
			directories = append(directories, path.Dir("/"+name))
		}
		return nil
	})
	require.NoError(t, err)

	watched := regexp.MustCompile(`docker, directories: \[(.*?)]`).FindStringSubmatch(read(t, "../.github/dependabot.yml"))
	require.NotNil(t, watched)
	require.ElementsMatch(t, directories, strings.Split(watched[1], ", "))
}

// ACR Tasks parses FROM lines itself and supports no flags in them.
func TestDockerfile_FitsACRTasks(t *testing.T) {
	command := regexp.MustCompile(
		`(?m)^ *sed 's/(\^FROM [^/]+)/FROM /' Dockerfile > Dockerfile\.acr\n *az acr build .* -f Dockerfile\.acr .*$`)
	m := command.FindStringSubmatch(read(t, "../docs/operations/deploy-other.md"))
	require.NotNil(t, m)

	content := regexp.MustCompile("(?m)"+m[1]).ReplaceAllString(read(t, "../Dockerfile"), "FROM ")
	from := regexp.MustCompile(`(?m)^FROM .*$`).FindAllString(content, -1)
	require.Len(t, from, 2)
	for _, line := range from {
		require.Regexp(t, `^FROM [\w./:@\-]+( AS \w+)?$`, line)
		require.NotContains(t, line, ":-", "only the plain form of a variable is expanded")
	}
}

// emulatorQueue is a queue in the configuration of the official emulator.
type emulatorQueue struct {
	Name       string
	Properties map[string]any
}

func emulatorQueues(t *testing.T) []emulatorQueue {
	t.Helper()
	var config struct {
		UserConfig struct {
			Namespaces []struct {
				Name   string
				Queues []emulatorQueue
				Topics *[]any
			}
			Logging struct{ Type string }
		}
	}

	require.NoError(t, json.Unmarshal([]byte(read(t, "../testenv/config.json")), &config))
	require.Len(t, config.UserConfig.Namespaces, 1, "the emulator supports one namespace")
	namespace := config.UserConfig.Namespaces[0]
	require.Equal(t, "sbemulatorns", namespace.Name, "the only name that the emulator accepts")
	require.NotNil(t, namespace.Topics, "the emulator requires the list even when it is empty")
	require.Contains(t, []string{"File", "Console", "File,Console", "Console,File"}, config.UserConfig.Logging.Type)
	return namespace.Queues
}

func TestEmulatorConfig_MatchesTemplates(t *testing.T) {
	l := limits(t)
	queues := emulatorQueues(t)
	i := slices.IndexFunc(queues, func(q emulatorQueue) bool {
		return q.Name == environment(t, "worker")["SERVICEBUS_QUEUE"]
	})
	require.GreaterOrEqual(t, i, 0)
	require.Equal(t, map[string]any{
		"LockDuration":                        l.Queue.LockDuration.ISO8601,
		"MaxDeliveryCount":                    float64(l.Queue.MaxDeliveryCount),
		"DefaultMessageTimeToLive":            l.Emulator.MessageTimeToLive.ISO8601,
		"DuplicateDetectionHistoryTimeWindow": l.Emulator.DuplicateDetectionWindow.ISO8601,
		"DeadLetteringOnMessageExpiration":    true,
		"RequiresDuplicateDetection":          true,
		"RequiresSession":                     false,
		"ForwardTo":                           "",
		"ForwardDeadLetteredMessagesTo":       "",
	}, queues[i].Properties)
}

func TestEmulatorConfig_WithinLimits(t *testing.T) {
	for _, q := range emulatorQueues(t) {
		duration := func(name string) time.Duration { return parseISO(t, q.Properties[name].(string)) }
		within := func(name string, least, most time.Duration) {
			require.GreaterOrEqual(t, duration(name), least, "%s of %s", name, q.Name)
			require.LessOrEqual(t, duration(name), most, "%s of %s", name, q.Name)
		}
		within("DefaultMessageTimeToLive", 5*time.Minute, time.Hour)
		within("DuplicateDetectionHistoryTimeWindow", 5*time.Second, 5*time.Minute)
		within("LockDuration", 5*time.Second, 5*time.Minute)
		require.LessOrEqual(t, q.Properties["MaxDeliveryCount"], 10.0, q.Name)
	}
}

func TestCompose_ListensOnLoopback(t *testing.T) {
	content := read(t, "../testenv/compose.yaml")
	require.Contains(t, content, "${SERVICEBUS_CONFIG:-./config.json}:/ServiceBus_Emulator/ConfigFiles/Config.json:ro")
	ports := regexp.MustCompile(`(?m)^      - "([\d.:]+)"$`).FindAllStringSubmatch(content, -1)
	require.NotEmpty(t, ports)

	for _, m := range ports {
		require.True(t, strings.HasPrefix(m[1], "127.0.0.1:"), "%s: the emulators have well-known keys", m[1])
	}
}

func TestAlertsPage_CoversEveryAlert(t *testing.T) {
	page := read(t, "../docs/operations/on-call.md")
	var rules []resource
	for _, kind := range []string{"Microsoft.Insights/metricAlerts", "Microsoft.Insights/scheduledQueryRules"} {
		rules = append(rules, resources(t, "standard", kind)...)
	}
	require.Greater(t, len(rules), 5)

	for _, rule := range rules {
		require.True(t, strings.Contains(page, "\n### `"+rule.Name+"`"), "no runbook entry for %s", rule.Name)
	}
}
