package infra_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// app returns the worker app of a snapshot.
func app(t *testing.T, snapshot string) resource {
	t.Helper()
	apps := slices.DeleteFunc(resources(t, snapshot, "Microsoft.App/containerApps"), isReviewApp)
	require.Len(t, apps, 1)

	return apps[0]
}

func isReviewApp(r resource) bool {
	return strings.HasSuffix(r.Name, "-review")
}

// environment returns a container's variables in a snapshot. A secret appears as its name.
func environment(t *testing.T, snapshot string) map[string]string {
	t.Helper()
	return variablesOf(t, app(t, snapshot))
}

// variablesOf returns the variables of the container of an app or a job.
func variablesOf(t *testing.T, r resource) map[string]string {
	t.Helper()
	variables := map[string]string{}
	list, ok := at(t, r.Properties, "template", "containers", 0, "env").([]any)
	require.True(t, ok, "the variables of %s are not known before a deployment", r.Name)

	for _, each := range list {
		variable := each.(map[string]any)
		value, _ := variable["value"].(string)
		if secret, ok := variable["secretRef"].(string); ok {
			value = secret
		}
		name := variable["name"].(string)
		require.NotContains(t, variables, name, "duplicate variable")
		require.NotEmpty(t, value, name)

		variables[name] = value
	}

	return variables
}

// eachNode visits every AST node in a directory's non-test Go files.
func eachNode(t *testing.T, folder string, visit func(ast.Node)) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(folder, "*.go"))
	require.NoError(t, err)
	require.NotEmpty(t, paths, "%s has no Go files", folder)

	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		ast.Inspect(file, func(n ast.Node) bool {
			visit(n)
			return true
		})
	}
}

// text returns the value of a string literal.
func text(n ast.Node) (string, bool) {
	literal, ok := n.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return "", false
	}
	value, err := strconv.Unquote(literal.Value)
	return value, err == nil
}

// literals returns the string literals in a directory's Go files.
func literals(t *testing.T, folder string) []string {
	t.Helper()
	var found []string
	eachNode(t, folder, func(n ast.Node) {
		if value, ok := text(n); ok {
			found = append(found, value)
		}
	})
	return found
}

// settings returns the worker's variables and their defaults, from the generated reference page.
func settings(t *testing.T) map[string]string {
	t.Helper()
	row := regexp.MustCompile("(?m)^\\| `((?:SERVICEBUS|COSMOS|WORKER)_\\w+)` \\|[^|]*\\|([^|]*)\\|")

	found := map[string]string{}
	for _, m := range row.FindAllStringSubmatch(read(t, "../docs/reference/configuration.md"), -1) {
		found[m[1]] = strings.Trim(m[2], " `")
	}
	require.NotEmpty(t, found)

	return found
}

// platformVariables are read by the Azure SDK, by OpenTelemetry and by the Go runtime.
var platformVariables = []string{
	"AZURE_CLIENT_ID", "AZURE_TOKEN_CREDENTIALS", "GOMEMLIMIT", "OTEL_SERVICE_NAME", "OTEL_RESOURCE_ATTRIBUTES",
	"OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_PROTOCOL", "OTEL_EXPORTER_OTLP_HEADERS", "OTEL_METRICS_EXPORTER",
}

func TestApp_SetsKnownVariables(t *testing.T) {
	known := settings(t)
	for _, snapshot := range workerSnapshots {
		for name := range environment(t, snapshot) {
			if slices.Contains(platformVariables, name) {
				continue
			}
			require.Contains(t, known, name, "%s: the worker rejects unknown variables", snapshot)
		}
	}
}

func TestApp_MatchesLimits(t *testing.T) {
	l := limits(t)
	got := environment(t, "worker")
	for name, want := range map[string]time.Duration{
		"WORKER_LOCK_DURATION":              l.Queue.LockDuration.Value(),
		"WORKER_MESSAGE_TTL":                l.Queue.MessageTimeToLive.Value(),
		"WORKER_DUPLICATE_DETECTION_WINDOW": l.Queue.DuplicateDetectionWindow.Value(),
		"WORKER_REVIEW_WINDOW":              l.Store.ReviewWindow.Value(),
		"WORKER_DRAIN_TIMEOUT":              time.Duration(l.Worker.DrainTimeoutSeconds) * time.Second,
	} {
		value, err := time.ParseDuration(got[name])
		require.NoError(t, err, name)
		require.Equal(t, want, value, name)
	}

	require.Equal(t, strconv.Itoa(l.Queue.MaxDeliveryCount), got["WORKER_MAX_DELIVERY_COUNT"])
	require.Equal(t, strconv.Itoa(l.Worker.Concurrency), got["WORKER_CONCURRENCY"])
	require.Equal(t, ":"+strconv.Itoa(l.Worker.HealthPort), got["WORKER_HEALTH_ADDRESS"])
	require.Equal(t, l.Sizes["small"].GoMemoryLimit, got["GOMEMLIMIT"])
	require.NotContains(t, got, "WORKER_INBOX_RECORD", "separate inbox records are off by default")

	recorded := environment(t, "worker-production")
	require.Equal(t, "true", recorded["WORKER_INBOX_RECORD"])
	require.Equal(t, strconv.FormatInt(l.Store.InboxRecordRetention.Seconds, 10)+"s",
		recorded["WORKER_INBOX_RECORD_TTL"])
}

func TestDefaults_MatchLimits(t *testing.T) {
	l := limits(t)
	known := settings(t)
	for name, want := range map[string]time.Duration{
		"WORKER_LOCK_DURATION": l.Queue.LockDuration.Value(),
		"WORKER_MESSAGE_TTL":   l.Queue.MessageTimeToLive.Value(),
		"WORKER_REVIEW_WINDOW": l.Store.ReviewWindow.Value(),
		"WORKER_DRAIN_TIMEOUT": time.Duration(l.Worker.DrainTimeoutSeconds) * time.Second,
	} {
		value, err := time.ParseDuration(known[name])
		require.NoError(t, err, "%s: %q", name, known[name])
		require.Equal(t, want, value, name)
	}

	require.Equal(t, strconv.Itoa(l.Queue.MaxDeliveryCount), known["WORKER_MAX_DELIVERY_COUNT"])
	require.Equal(t, strconv.Itoa(l.Worker.Concurrency), known["WORKER_CONCURRENCY"])
	require.True(t, strings.HasSuffix(known["WORKER_HEALTH_ADDRESS"], ":"+strconv.Itoa(l.Worker.HealthPort)),
		known["WORKER_HEALTH_ADDRESS"])
}

func TestOutputs_AreKnownVariables(t *testing.T) {
	output := regexp.MustCompile(`(?m)^output (\w+) string`)
	names := func(path string) []string {
		var found []string
		for _, m := range output.FindAllStringSubmatch(read(t, path), -1) {
			found = append(found, m[1])
		}
		return found
	}

	known := slices.Collect(maps.Keys(settings(t)))
	for _, name := range names("resources.bicep") {
		if !strings.HasPrefix(name, "AZURE_") {
			require.Contains(t, known, name)
		}
	}

	require.NotContains(t, names("main.bicep"), "AZURE_CLIENT_ID", "local commands would try a managed identity")
	require.Contains(t, names("main.bicep"), "AZURE_CONTAINER_REGISTRY_ENDPOINT", "azd pushes there")
	require.ElementsMatch(t, names("resources.bicep"), names("main.bicep"))
	for _, name := range []string{"AZURE_RESOURCE_GROUP", "AZURE_LOCATION", "AZURE_ENV_NAME"} {
		require.Contains(t, names("main.bicep"), name, "scripts and azd read it")
	}
}

func TestProbes_UseServedPaths(t *testing.T) {
	l := limits(t).Worker
	served := literals(t, "../worker")
	require.Contains(t, served, "GET "+l.LivenessPath)
	require.Contains(t, served, "GET "+l.ReadinessPath)

	want := map[string]string{
		"Startup":   l.LivenessPath,
		"Liveness":  l.LivenessPath,
		"Readiness": l.ReadinessPath + "?latch",
	}

	for _, snapshot := range workerSnapshots {
		got := map[string]string{}
		for _, probe := range at(t, app(t, snapshot).Properties, "template", "containers", 0, "probes").([]any) {
			got[at(t, probe, "type").(string)] = at(t, probe, "httpGet", "path").(string)
			require.Equal(t, float64(l.HealthPort), at(t, probe, "httpGet", "port"))
			require.LessOrEqual(t, at(t, probe, "failureThreshold"), 10.0, "the Container Apps maximum")
			require.GreaterOrEqual(t, at(t, probe, "timeoutSeconds"), 10.0,
				"large bodies can occupy a quarter core for seconds")
		}
		require.Equal(t, want, got, snapshot)
	}
}

// Health is served only after the store is opened, which can take until its timeout.
func TestStartupProbe_OutlastsStoreOpen(t *testing.T) {
	m := regexp.MustCompile(`const openTimeout = (\d+) \* time\.Second`).FindStringSubmatch(read(t,
		"../worker/app/connect.go"))
	require.NotNil(t, m)

	look, err := strconv.ParseFloat(m[1], 64)
	require.NoError(t, err)
	for _, snapshot := range workerSnapshots {
		for _, probe := range at(t, app(t, snapshot).Properties, "template", "containers", 0, "probes").([]any) {
			if at(t, probe, "type") == "Startup" {
				patience := at(t, probe, "periodSeconds").(float64) * at(t, probe, "failureThreshold").(float64)
				require.GreaterOrEqual(t, patience, look+4, "allow for process startup on a quarter core")
			}
		}
	}
}

func TestNames_FollowProgram(t *testing.T) {
	got := environment(t, "worker-production")
	require.Equal(t, "payments", got["SERVICEBUS_QUEUE"])
	require.Equal(t, "ledger", got["COSMOS_DATABASE"])
	require.Equal(t, "payments", got["COSMOS_CONTAINER"])
	require.Equal(t, "payments", got["OTEL_SERVICE_NAME"])
	require.Equal(t, "ca-payments", app(t, "worker-production").Name)

	for _, snapshot := range []string{"worker-production", "telemetry"} {
		for _, r := range resources(t, snapshot, "") {
			require.NotContains(t, r.Name, "orderworker", r.Type)
		}
	}

	database := one(t, "telemetry", "Microsoft.DocumentDB/databaseAccounts/sqlDatabases")
	require.Equal(t, "ledger", at(t, database.Properties, "resource", "id"))
	for _, path := range templates(t) {
		for line := range strings.Lines(read(t, path)) {
			named := strings.Contains(line, "name: 'orderworker") || strings.Contains(line, "-orderworker-")
			require.False(t, named, "%s: a resource has a fixed name: %s", path, line)
		}
	}
}

func TestApp_GracePeriod(t *testing.T) {
	for _, snapshot := range workerSnapshots {
		template := at(t, app(t, snapshot).Properties, "template")
		require.Equal(t, float64(limits(t).Worker.TerminationGraceSeconds),
			at(t, template, "terminationGracePeriodSeconds"), snapshot)
	}
}

func TestApp_SingleRevisionWithoutIngress(t *testing.T) {
	for _, snapshot := range workerSnapshots {
		configuration := at(t, app(t, snapshot).Properties, "configuration").(map[string]any)
		require.Equal(t, "Single", configuration["activeRevisionsMode"], "an old revision would keep consuming")
		require.NotContains(t, configuration, "ingress")

		platform := at(t, configuration, "registries", 0, "identity")
		require.Contains(t, configuration["identitySettings"], map[string]any{
			"identity":  platform,
			"lifecycle": "None",
		}, snapshot)
		service := map[bool]string{true: "shipping", false: "worker"}[snapshot == "worker-subscription"]
		require.Equal(t, service, app(t, snapshot).Tags["azd-service-name"],
			"azd requires exactly one app with the service name")
	}

	require.Equal(t, "Main", at(t, app(t, "worker").Properties, "configuration", "identitySettings", 1, "lifecycle"))
	require.Equal(t, "All",
		at(t, app(t, "worker-production").Properties, "configuration", "identitySettings", 1, "lifecycle"),
		"the preflight container needs the identity too")
}

func TestScaleRule_UsesIdentity(t *testing.T) {
	l := limits(t).Scale
	scale := at(t, app(t, "worker").Properties, "template", "scale")
	require.Equal(t, float64(l.MinReplicas), at(t, scale, "minReplicas"))
	require.Equal(t, float64(l.MaxReplicas), at(t, scale, "maxReplicas"))

	rule := at(t, scale, "rules", 0, "custom")
	require.Equal(t, "azure-servicebus", at(t, rule, "type"))
	require.Equal(t, at(t, app(t, "worker").Properties, "configuration", "registries", 0, "identity"),
		at(t, rule, "identity"))
	metadata := at(t, rule, "metadata").(map[string]any)
	for name, value := range metadata {
		require.IsType(t, "", value, "%s: the scaler accepts strings only", name)
	}

	require.NotContains(t, metadata["namespace"], ".", "the scaler adds the suffix itself")
	require.Equal(t, environment(t, "worker")["SERVICEBUS_QUEUE"], metadata["queueName"])
	require.Equal(t, strconv.Itoa(l.MessagesPerReplica), metadata["messageCount"])
}

// The not-ready alert resolves on info entries, so a higher level would leave it firing for hours.
func TestLogLevel_KeepsAlertsWorking(t *testing.T) {
	require.Regexp(t, `(?s)name: '\${programName}-not-ready'[^}]*window: 'PT6H'`, read(t, "modules/alerts.bicep"))
	require.Regexp(t, `(?m)^@allowed\(\['debug', 'info'\]\)\nparam logLevel string = 'info'$`, read(t, "worker.bicep"))
}

// The telemetry agent advertises itself for all signals but rejects metrics.
func TestMetrics_OffWithoutCollector(t *testing.T) {
	require.Equal(t, "none", environment(t, "worker")["OTEL_METRICS_EXPORTER"])
	require.NotContains(t, environment(t, "worker-production"), "OTEL_METRICS_EXPORTER", "it has a dedicated collector")
}

func TestQueries_UseLoggedNames(t *testing.T) {
	var words []string
	for _, folder := range []string{"worker", "worker/app", "worker/internal/consumer", "worker/internal/policy"} {
		words = append(words, literals(t, "../"+folder)...)
	}

	paths, err := filepath.Glob("queries/*.kql")
	require.NoError(t, err)
	require.NotEmpty(t, paths)

	panels, err := filepath.Glob("queries/workbook/*.kql")
	require.NoError(t, err)
	paths = append(paths, panels...)

	event := regexp.MustCompile(`'([a-z_]+)'`)
	key := regexp.MustCompile(`line\.([a-z_]+)`)
	for _, path := range paths {
		query := read(t, path)
		require.Contains(t, query, "ContainerAppName == '{app}'", path)

		for _, m := range event.FindAllStringSubmatch(query, -1) {
			require.Contains(t, words, m[1], "%s: no such event or part", path)
		}
		for _, m := range key.FindAllStringSubmatch(query, -1) {
			require.Contains(t, append(words, "level", "time", "msg"), m[1], "%s: unknown log attribute", path)
		}
	}
}

func TestScale_NeverStrandsWork(t *testing.T) {
	withDestinations := at(t, app(t, "review").Properties, "template", "scale")
	require.Equal(t, 1.0, at(t, withDestinations, "minReplicas"), "the outbox relay needs a replica")
	require.Len(t, at(t, withDestinations, "rules"), 1)

	require.Equal(t, "true", environment(t, "worker")["WORKER_RETRY_DEFER"])
	require.Equal(t, "cron", at(t, app(t, "worker").Properties, "template", "scale", "rules", 1, "custom", "type"))
}

func TestScaleRule_NamesSovereignCloud(t *testing.T) {
	rule := at(t, app(t, "review").Properties, "template", "scale", "rules", 0, "custom", "metadata")
	require.Equal(t, "AzureUSGovernmentCloud", at(t, rule, "cloud"))
}

func TestMarkers_EnablesInboxRecords(t *testing.T) {
	require.Equal(t, "true", environment(t, "review")["WORKER_INBOX_RECORD"])
}

func TestSessions_LimitCrashes(t *testing.T) {
	require.Equal(t, "3", environment(t, "worker-subscription")["WORKER_SESSION_MAX_CRASHES"])
	require.NotContains(t, environment(t, "worker"), "WORKER_SESSION_MAX_CRASHES")
}
