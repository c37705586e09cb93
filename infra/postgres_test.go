package infra_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	serverType = "Microsoft.DBforPostgreSQL/flexibleServers"
	jobType    = "Microsoft.App/jobs"
)

func TestPostgresServer_AcceptsOnlyEntraID(t *testing.T) {
	for _, snapshot := range []string{"postgres", "postgres-production"} {
		server := one(t, snapshot, serverType).Properties
		require.Equal(t, "Enabled", at(t, server, "authConfig", "activeDirectoryAuth"), snapshot)
		require.Equal(t, "Disabled", at(t, server, "authConfig", "passwordAuth"), snapshot)
		require.NotContains(t, server, "administratorLogin", snapshot)
	}
}

func TestPostgresServer_AdmitsOnlyAzureByDefault(t *testing.T) {
	require.Equal(t, map[string]any{"startIpAddress": "0.0.0.0", "endIpAddress": "0.0.0.0"},
		one(t, "postgres", serverType+"/firewallRules").Properties)
	require.Equal(t, "Disabled", at(t, one(t, "postgres", serverType).Properties, "highAvailability", "mode"))
}

func TestPostgresServer_Production(t *testing.T) {
	const snapshot = "postgres-production"
	server := one(t, snapshot, serverType)
	require.Equal(t, "ZoneRedundant", at(t, server.Properties, "highAvailability", "mode"))
	require.Equal(t, "Disabled", at(t, server.Properties, "network", "publicNetworkAccess"))
	require.Empty(t, resources(t, snapshot, serverType+"/firewallRules"))
	require.Len(t, resources(t, snapshot, "Microsoft.Authorization/locks"), 2)

	targets := map[any]any{}
	for _, endpoint := range resources(t, snapshot, "Microsoft.Network/privateEndpoints") {
		link := at(t, endpoint.Properties, "privateLinkServiceConnections", 0, "properties")
		targets[at(t, link, "groupIds", 0)] = at(t, link, "privateLinkServiceId")
	}
	require.Len(t, targets, 3)
	require.Equal(t, server.ID, targets["postgresqlServer"])
	require.Contains(t, resources(t, snapshot, "Microsoft.Network/privateDnsZones")[1].Name,
		"postgres.database.azure.com")
}

func TestPostgres_DeploysNothingOfCosmos(t *testing.T) {
	// A host name is still a lookup in the table of all DNS suffixes.
	unused := regexp.MustCompile(`'cosmos', '[\w.]+'`)
	foreign := regexp.MustCompile(`(?i).{0,40}(cosmos|documentdb|request unit|\bRU\b).{0,40}`)

	for _, snapshot := range postgresSnapshots {
		content := unused.ReplaceAllString(read(t, "snapshots/"+snapshot+".snapshot.json"), "")
		require.Empty(t, foreign.FindAllString(content, -1), snapshot)
	}
	for _, path := range []string{"postgres.bicep", "postgres-app.bicep"} {
		require.Empty(t, foreign.FindAllString(read(t, path), -1), path)
	}
}

// The page passes every output of one template to the other, and ARM rejects an unknown parameter.
func TestPostgres_OutputsAreAppParameters(t *testing.T) {
	first, second := read(t, "postgres.bicep"), read(t, "postgres-app.bicep")
	outputs := regexp.MustCompile(`(?m)^output (\w+) `).FindAllStringSubmatch(first, -1)
	require.NotEmpty(t, outputs)
	for _, m := range outputs {
		require.Contains(t, second, "\nparam "+m[1]+" ")
	}

	var left []string
	for _, m := range regexp.MustCompile(`(?m)^param (\w+) [^=\n]+$`).FindAllStringSubmatch(second, -1) {
		if !strings.Contains(first, "\noutput "+m[1]+" ") {
			left = append(left, m[1])
		}
	}
	require.Equal(t, []string{"image", "databaseName"}, left)
}

func TestPostgres_LeavesAppRolesToApp(t *testing.T) {
	require.ElementsMatch(t, []string{"receiver queues/orders", "sender queues/orders"},
		grants(t, "postgres", "11111111-"))
	require.Len(t, resources(t, "postgres", "Microsoft.Authorization/roleAssignments"), 2)
	require.Empty(t, resources(t, "postgres-production", "Microsoft.Authorization/roleAssignments"))

	require.ElementsMatch(t, []string{"receiver queues/orders", "sender topics/events"},
		grants(t, "postgres-app", "workerPrincipalId"))
	require.ElementsMatch(t,
		[]string{"owner queues/orders", "pull registries/shared", "repository-reader registries/shared"},
		grants(t, "postgres-app", "platformPrincipalId"))
}

func TestPostgresApp_OnlyJobIsAdministrator(t *testing.T) {
	administrator := one(t, "postgres-app", serverType+"/administrators")
	name := administrator.Properties["principalName"].(string)
	require.Contains(t, administrator.Name, "/"+name+"'", "the object ID belongs to that name")
	require.NotContains(t, fmt.Sprint(app(t, "postgres-app")), name)

	job := one(t, "postgres-app", jobType)
	require.Contains(t, variablesOf(t, job)["AZURE_CLIENT_ID"], "/"+name+"'")
	for _, identity := range at(t, job.Properties, "configuration", "identitySettings").([]any) {
		usable := at(t, identity, "lifecycle") != "None"
		require.Equal(t, strings.HasSuffix(at(t, identity, "identity").(string), name), usable, identity)
	}
}

func TestPostgresApp_ChangesServerInOrder(t *testing.T) {
	for _, r := range resources(t, "postgres-app", "") {
		require.Regexp(t, `roleAssignments$|Identities$|/containerApps$|/jobs$|^Microsoft.Insights/|`+
			`flexibleServers/(administrators|databases|configurations)$`, r.Type)
	}

	// Snapshots do not show dependencies.
	for _, step := range []struct{ file, declaration, after string }{
		{"modules/postgres-database.bicep", "@onlyIfNotExists()\nresource database", "administrator"},
		{"modules/postgres-database.bicep", "resource pooling", "database"},
		{"modules/postgres-database.bicep", "resource poolLimit", "pooling"},
		{"postgres-app.bicep", "module migration", "database"},
		{"postgres-app.bicep", "module app", "database"},
	} {
		body := regexp.MustCompile(`(?ms)^` + regexp.QuoteMeta(step.declaration) + ` .*?^}`)
		require.Regexp(t, `dependsOn: \[.*\b`+step.after+`\b`, body.FindString(read(t, step.file)), step.declaration)
	}
}

func TestPostgresAlerts_WatchServerAndHaveRunbooks(t *testing.T) {
	page := read(t, "../docs/operations/on-call.md")
	var watched []any
	for _, rule := range resources(t, "postgres-app", "Microsoft.Insights/metricAlerts") {
		require.Contains(t, page, "\n### `orderworker"+strings.TrimPrefix(rule.Name, "billing")+"`")

		criterion := at(t, rule.Properties, "criteria", "allOf", 0)
		if at(t, criterion, "metricNamespace") == serverType {
			require.Contains(t, at(t, rule.Properties, "scopes", 0), serverType+"/shared")
			watched = append(watched, at(t, criterion, "metricName"))
		}
	}

	require.Equal(t, []any{"storage_percent", "active_connections"}, watched)
	require.Len(t, resources(t, "postgres-app", "Microsoft.Insights/scheduledQueryRules"), len(logAlerts(t)))
}

// copyOfTemplates returns a directory with the templates, in which a test may add files.
func copyOfTemplates(t *testing.T) string {
	t.Helper()
	directory := t.TempDir()
	require.NoError(t, os.CopyFS(directory, os.DirFS(".")))
	return directory
}

// takeSnapshot writes a parameter file and returns its snapshot. If failure is not empty, the
// template must fail with that pattern instead.
func takeSnapshot(t *testing.T, path, parameters, failure string) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path+".bicepparam", []byte(parameters), 0o600))

	out, err := bicep(t, nil, "snapshot", path+".bicepparam", "--mode", "Overwrite", "--resource-group", "test",
		"--subscription-id", "00000000-0000-0000-0000-000000000000", "--location", "westeurope").CombinedOutput()
	if failure != "" {
		require.Error(t, err)
		require.Regexp(t, failure, string(out))
		return ""
	}

	require.NoError(t, err, "%s", out)
	return read(t, path+".snapshot.json")
}

func TestPostgres_Variants(t *testing.T) {
	const shared = "/subscriptions/0/resourceGroups/data/providers/" + serverType + "/shared"

	for _, tt := range []struct{ name, base, more, failure, has, lacks string }{
		{
			name: "standby on a burstable size", base: "postgres",
			more:    "param serverSku = 'Standard_B2s'\nparam highAvailability = 'SameZone'",
			failure: "A burstable server has no high availability",
		},
		{
			name: "existing server", base: "postgres",
			more: "param serverId = '" + shared + "'\nparam privateNetworking = true",
			has:  `"privateLinkServiceId": "` + shared, lacks: `"type": "` + serverType,
		},
		{
			name: "migration only", base: "postgres-app", more: "param migrationOnly = true",
			has: `"type": "` + jobType, lacks: `"type": "Microsoft.App/containerApps`,
		},
		{
			name: "another URL", base: "postgres-app",
			more:    "param vaultSettings = { POSTGRES_URL: '/a/b/c/d/e/f/g/h/i/j' }",
			failure: "POSTGRES_URL follows from serverId",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(copyOfTemplates(t), "snapshots", tt.base)
			if content := takeSnapshot(t, path, read(t, path+".bicepparam")+tt.more, tt.failure); tt.failure == "" {
				require.Contains(t, content, tt.has)
				require.NotContains(t, content, tt.lacks)
			}
		})
	}
}

// The limit comes from the server, so no snapshot reaches this check.
func TestPostgres_ConnectionsMustFit(t *testing.T) {
	for _, tt := range []struct{ name, arguments, failure string }{
		{"defaults fit", "410, 10, poolSize({})", ""},
		{"one too few", "409, 10, poolSize({})", "accepts 409 connections.* 10 replicas with 20 each.* need 410"},
		{"pool is set", "35, 1, poolSize({ POSTGRES_MAX_CONNECTIONS: '12', WORKER_CONCURRENCY: 64 })", ""},
		{"pool follows concurrency", "844, 10, poolSize({ WORKER_CONCURRENCY: '64' })", "68 each.* need 1370"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := filepath.Join(copyOfTemplates(t), "limit")
			template := "import { checkedLimit, poolSize } from 'modules/postgres-settings.bicep'\n" +
				"output limit int = checkedLimit(" + tt.arguments + ")\n"
			require.NoError(t, os.WriteFile(path+".bicep", []byte(template), 0o600))

			takeSnapshot(t, path, "using 'limit.bicep'\n", tt.failure)
		})
	}
}
