package infra_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// resource is one resource of a snapshot, as the template deploys it.
type resource struct {
	ID         string         `json:"id"`
	Type       string         `json:"type"`
	Name       string         `json:"name"`
	APIVersion string         `json:"apiVersion"`
	Tags       map[string]any `json:"tags"`
	Properties map[string]any `json:"properties"`
}

// resources returns a snapshot's resources of one type, or all if kind is empty.
func resources(t *testing.T, snapshot, kind string) []resource {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("snapshots", snapshot+".snapshot.json"))
	require.NoError(t, err)
	var content struct {
		PredictedResources []resource `json:"predictedResources"`
	}
	require.NoError(t, json.Unmarshal(raw, &content))
	require.NotEmpty(t, content.PredictedResources)
	return slices.DeleteFunc(content.PredictedResources, func(r resource) bool { return kind != "" && r.Type != kind })
}

// one returns the only resource of a type in a snapshot.
func one(t *testing.T, snapshot, kind string) resource {
	t.Helper()
	found := resources(t, snapshot, kind)
	require.Len(t, found, 1, "%s in %s", kind, snapshot)
	return found[0]
}

// at follows names and indices into decoded JSON.
func at(t *testing.T, value any, path ...any) any {
	t.Helper()
	for _, step := range path {
		switch key := step.(type) {
		case string:
			object, ok := value.(map[string]any)
			require.True(t, ok, "%q in %v", key, value)
			require.Contains(t, object, key)

			value = object[key]
		case int:
			list, ok := value.([]any)
			require.True(t, ok, "%d in %v", key, value)
			require.Greater(t, len(list), key)

			value = list[key]
		}
	}

	return value
}

// mainSnapshots are those of main.bicep, workerSnapshots those of worker.bicep, and
// postgresSnapshots those of postgres.bicep and postgres-app.bicep.
var (
	mainSnapshots   = []string{"standard", "production", "telemetry", "sessions", "topic"}
	workerSnapshots = []string{"worker", "worker-production", "worker-subscription", "review"}

	postgresSnapshots = []string{"postgres", "postgres-production", "postgres-app"}

	// The tests in ordering_test.go compare the last two with the example's program.
	allSnapshots = slices.Concat(mainSnapshots, workerSnapshots, postgresSnapshots,
		[]string{"existing", "ordering", "ordering-worker"})
)

func read(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(raw)
}

// bicep returns a Bicep CLI command that sees only the given deployment variables.
func bicep(t *testing.T, environ []string, args ...string) *exec.Cmd {
	t.Helper()
	if testing.Short() {
		t.Skip("the Bicep CLI takes seconds to start")
	}
	if _, err := exec.LookPath("bicep"); err != nil && os.Getenv("INFRA_REQUIRED") != "1" {
		t.Skip("bicep is not on PATH")
	}

	c := exec.CommandContext(t.Context(), "bicep", args...)
	c.Env = slices.Concat(environ, []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1",
	})

	return c
}

func templates(t *testing.T) []string {
	t.Helper()
	top, err := filepath.Glob("*.bicep")
	require.NoError(t, err)
	modules, err := filepath.Glob("modules/*.bicep")
	require.NoError(t, err)
	require.NotEmpty(t, modules)
	return append(top, modules...)
}

func TestTemplates_UseNoKeys(t *testing.T) {
	key := regexp.MustCompile(
		`(?i)listKeys|listConnectionStrings|AccountKey|SharedAccessKey|` +
			`primarySharedKey|connectionString\s+string|password`)
	for _, path := range templates(t) {
		content := strings.ReplaceAll(read(t, path), "passwordAuth: 'Disabled'", "")
		require.Empty(t, key.FindAllString(content, -1), path)
	}
}

func TestServices_DisableLocalAuth(t *testing.T) {
	for _, snapshot := range mainSnapshots {
		bus := one(t, snapshot, "Microsoft.ServiceBus/namespaces").Properties
		require.Equal(t, true, bus["disableLocalAuth"], snapshot)
		require.Equal(t, "1.2", bus["minimumTlsVersion"], snapshot)

		account := one(t, snapshot, "Microsoft.DocumentDB/databaseAccounts").Properties
		require.Equal(t, true, account["disableLocalAuth"], snapshot)
		require.Equal(t, true, account["disableKeyBasedMetadataWriteAccess"], snapshot)
		require.Equal(t, "Tls12", account["minimalTlsVersion"], snapshot)
		registry := one(t, snapshot, "Microsoft.ContainerRegistry/registries").Properties
		require.Equal(t, false, registry["adminUserEnabled"], snapshot)
		require.Equal(t, false, registry["anonymousPullEnabled"], snapshot)
		require.Equal(t, true, at(t, one(t, snapshot, "Microsoft.OperationalInsights/workspaces").Properties,
			"features", "disableLocalAuth"), snapshot)
	}
}

func TestCosmos_OneWriteRegion(t *testing.T) {
	for _, snapshot := range mainSnapshots {
		account := one(t, snapshot, "Microsoft.DocumentDB/databaseAccounts").Properties
		require.Equal(t, false, account["enableMultipleWriteLocations"], snapshot)
		require.Equal(t, false, account["enableAutomaticFailover"], snapshot)
		require.Equal(t, "Session", at(t, account, "consistencyPolicy", "defaultConsistencyLevel"), snapshot)
	}
}

func TestQueue_MatchesLimits(t *testing.T) {
	l := limits(t).Queue
	for _, snapshot := range mainSnapshots {
		if snapshot == "topic" {
			continue
		}

		want := map[string]any{
			"lockDuration":                        l.LockDuration.ISO8601,
			"maxDeliveryCount":                    float64(l.MaxDeliveryCount),
			"defaultMessageTimeToLive":            l.MessageTimeToLive.ISO8601,
			"duplicateDetectionHistoryTimeWindow": l.DuplicateDetectionWindow.ISO8601,
			"deadLetteringOnMessageExpiration":    true,
			"requiresDuplicateDetection":          true,
			"requiresSession":                     snapshot == "sessions",
			"enablePartitioning":                  false,
			"maxSizeInMegabytes":                  float64(l.MaxSizeMegabytes),
		}

		queues := resources(t, snapshot, "Microsoft.ServiceBus/namespaces/queues")
		require.NotEmpty(t, queues, snapshot)
		for _, queue := range queues {
			require.Equal(t, want, queue.Properties, queue.Name)
		}
	}
}

func TestContainer_KeyTTLAndIndexes(t *testing.T) {
	l := limits(t).Store
	for _, snapshot := range mainSnapshots {
		container := at(t, one(t, snapshot, "Microsoft.DocumentDB/databaseAccounts/sqlDatabases/containers").Properties,
			"resource")
		require.Equal(t, l.PartitionKeyPath, at(t, container, "partitionKey", "paths", 0), snapshot)
		require.Len(t, at(t, container, "partitionKey", "paths"), 1, snapshot)
		require.Equal(t, float64(l.PartitionKeyVersion), at(t, container, "partitionKey", "version"), snapshot)
		require.Equal(t, float64(l.DefaultTimeToLiveSeconds), at(t, container, "defaultTtl"), snapshot)
		require.Equal(t, "consistent", at(t, container, "indexingPolicy", "indexingMode"),
			"time to live needs an index")

		var indexed []any
		for _, included := range at(t, container, "indexingPolicy", "includedPaths").([]any) {
			indexed = append(indexed, at(t, included, "path"))
		}

		want := []any{"/outbox/unsent/?", "/pk/?", "/type/?", "/deadLetterAction/*", "/request/*"}
		if snapshot == "topic" {
			want = append(want, "/status/?")
		}

		require.Equal(t, want, indexed, snapshot)
		require.Equal(t, "/*", at(t, container, "indexingPolicy", "excludedPaths", 0, "path"), snapshot)
	}
}

func TestContainer_Throughput(t *testing.T) {
	options := func(snapshot string) any {
		return at(t, one(t, snapshot, "Microsoft.DocumentDB/databaseAccounts/sqlDatabases/containers").Properties,
			"options")
	}
	require.Empty(t, options("standard"), "a serverless account rejects throughput settings")
	require.Empty(t, options("topic"), "cosmosKeepThroughput must not reset a maximum that Azure raised")

	account := one(t, "production", "Microsoft.DocumentDB/databaseAccounts").Properties
	require.Equal(t, true, account["enablePerRegionPerPartitionAutoscale"], "the cost model assumes dynamic scaling")
	require.Equal(t, 4000.0, at(t, options("production"), "autoscaleSettings", "maxThroughput"))
	require.Equal(t, 1000.0, at(t, options("telemetry"), "autoscaleSettings", "maxThroughput"),
		"the free tier covers 1000")
}

func TestLocks_OptIn(t *testing.T) {
	for snapshot, want := range map[string]int{"standard": 0, "production": 2} {
		locks := resources(t, snapshot, "Microsoft.Authorization/locks")
		require.Len(t, locks, want, snapshot)
		for _, lock := range locks {
			require.Equal(t, "CanNotDelete", lock.Properties["level"], "ReadOnly would stop deployments")
		}
	}
}

func TestRoleAssignments_HavePrincipalType(t *testing.T) {
	for _, snapshot := range mainSnapshots {
		for _, assignment := range resources(t, snapshot, "Microsoft.Authorization/roleAssignments") {
			require.Contains(t, []any{"ServicePrincipal", "User", "Group"}, assignment.Properties["principalType"],
				assignment.Name)
			require.NotEmpty(t, assignment.Properties["principalId"], assignment.Name)
		}
	}
}

func TestRoleAssignments_AreUnique(t *testing.T) {
	senders := map[string]int{}
	for _, snapshot := range mainSnapshots {
		seen := map[string]bool{}
		for _, r := range resources(t, snapshot, "Microsoft.Authorization/roleAssignments") {
			p := r.Properties
			key := strings.ToLower(p["principalId"].(string) + " " + p["roleDefinitionId"].(string) + " " + r.Name)
			require.False(t, seen[key], "%s in %s", key, snapshot)

			seen[key] = true
			if strings.Contains(key, "69a216fc-b8fb-44d8-bc22-1f3c2cd27a39") {
				senders[snapshot]++
			}
		}
	}

	require.Equal(t, 2, senders["telemetry"], "the operator and one producer, each deduplicated")
}

func TestPrivateNetworking_DisablesPublicAccess(t *testing.T) {
	require.Equal(t, "Disabled",
		one(t, "production", "Microsoft.ServiceBus/namespaces").Properties["publicNetworkAccess"])
	require.Equal(t, "Disabled",
		one(t, "production", "Microsoft.DocumentDB/databaseAccounts").Properties["publicNetworkAccess"])
	require.Equal(t, "Disabled",
		one(t, "production", "Microsoft.ContainerRegistry/registries").Properties["publicNetworkAccess"])
	require.Equal(t, "Disabled",
		one(t, "production", "Microsoft.App/managedEnvironments").Properties["publicNetworkAccess"])
	require.Equal(t, true,
		at(t, one(t, "production", "Microsoft.App/managedEnvironments").Properties, "vnetConfiguration", "internal"))
	require.Len(t, resources(t, "production", "Microsoft.Network/privateEndpoints"), 3)
	require.Len(t, resources(t, "production", "Microsoft.Network/privateDnsZones/virtualNetworkLinks"), 3)
	require.Empty(t, resources(t, "standard", "Microsoft.Network/privateEndpoints"))
}

func TestAPIVersions_AvoidPreviews(t *testing.T) {
	for _, snapshot := range allSnapshots {
		for _, r := range resources(t, snapshot, "") {
			if !strings.HasSuffix(r.APIVersion, "-preview") {
				continue
			}
			agent := r.Type == "Microsoft.App/managedEnvironments" && snapshot == "telemetry"
			require.True(t, agent || r.Type == "Microsoft.Insights/diagnosticSettings", "%s %s in %s", r.Type,
				r.APIVersion, snapshot)
		}
	}
}

func TestSnapshots_CompleteAndPinned(t *testing.T) {
	parameters, err := filepath.Glob("snapshots/*.bicepparam")
	require.NoError(t, err)
	var names []string
	for _, path := range parameters {
		content := read(t, path)
		require.NotContains(t, content, "readEnvironmentVariable", "%s: an environment variable changes the snapshot",
			path)
		require.FileExists(t, strings.TrimSuffix(path, ".bicepparam")+".snapshot.json")

		names = append(names, strings.TrimSuffix(filepath.Base(path), ".bicepparam"))
	}
	require.ElementsMatch(t, allSnapshots, names)
}

// A budget's start date cannot change, so a computed one would fail in the next month.
func TestTemplates_DoNotUseCurrentTime(t *testing.T) {
	for _, path := range templates(t) {
		require.NotContains(t, read(t, path), "utcNow", path)
	}
	require.Contains(t, read(t, "main.bicepparam"), "readEnvironmentVariable('ORDERWORKER_BUDGET_START', '')")
	require.Equal(t, "2026-01-01",
		at(t, one(t, "production", "Microsoft.Consumption/budgets").Properties, "timePeriod", "startDate"))
}
