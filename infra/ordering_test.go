package infra_test

import (
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/orderworker/orderworker/internal/fixture/deployed"
)

// These tests compare the ordering example's source with the snapshots of its parameter files.
// After changing those files, run scripts/infra-check.sh update.

// inOrdering returns the first group of each match in the example's source.
func inOrdering(t *testing.T, pattern string) (found []string) {
	t.Helper()
	files, err := filepath.Glob("../docs/examples/ordering/*.go")
	require.NoError(t, err)

	for _, file := range files {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(read(t, file), -1) {
			found = append(found, m[1])
		}
	}

	require.NotEmpty(t, found, "the example has no match for %s", pattern)
	return found
}

type appVariable struct{ Name, Value, SecretRef string }

type deployedApp struct {
	Configuration struct {
		Ingress struct {
			External   bool
			TargetPort int
		}
		// Secrets is an expression, because a snapshot hides their values.
		Secrets json.RawMessage
	}
	Template struct{ Containers []struct{ Env []appVariable } }
}

func orderingApp(t *testing.T) (a deployedApp, variables map[string]appVariable) {
	require.NoError(t, json.Unmarshal(deployed.Resources(t, "ordering-worker", "/containerApps")[0].Properties, &a))

	variables = map[string]appVariable{}
	for _, v := range a.Template.Containers[0].Env {
		variables[v.Name] = v
	}
	return a, variables
}

func TestOrdering_HasEveryDestination(t *testing.T) {
	const sender = "69a216fc-b8fb-44d8-bc22-1f3c2cd27a39"

	var destinations []string
	list := inOrdering(t, `Destinations: +\[\]string\{(.+)\}`)[0]
	require.NoError(t, json.Unmarshal([]byte("["+list+"]"), &destinations))

	_, variables := orderingApp(t)
	require.ElementsMatch(t, destinations, strings.Split(variables["WORKER_DESTINATIONS"].Value, ","))

	queues := deployed.Resources(t, "ordering", "/queues")
	roles := deployed.Resources(t, "ordering", "Microsoft.Authorization/roleAssignments")
	for _, name := range destinations {
		i := slices.IndexFunc(queues, func(q deployed.Resource) bool { return path.Base(q.Name) == name })
		require.NotEqual(t, -1, i, "the queue %s is not created", name)

		require.True(t, slices.ContainsFunc(roles, func(r deployed.Resource) bool {
			properties := string(r.Properties)
			return strings.Contains(r.ID, queues[i].ID+"'") && strings.Contains(properties, sender) &&
				strings.Contains(properties, "workerPrincipalId")
		}), "the worker cannot send to %s", name)
	}
}

// A destination that the app does not read would collect its charges and timeouts without an error.
func TestOrdering_ReadsOwnMessages(t *testing.T) {
	_, variables := orderingApp(t)
	for _, to := range inOrdering(t, `JSONMessage\("(.+?)"`) {
		require.Equal(t, to, variables["SERVICEBUS_QUEUE"].Value)
	}
}

func TestOrdering_SetsEveryVariable(t *testing.T) {
	a, variables := orderingApp(t)
	require.Equal(t, inOrdering(t, `app\.Program\{\s+Name: +"(.+?)"`)[0], variables["OTEL_SERVICE_NAME"].Value)
	for _, name := range inOrdering(t, `env\.Getenv\("(\w+)"\)`) {
		require.Contains(t, variables, name)
		if strings.HasSuffix(name, "_TOKEN") || strings.HasSuffix(name, "_SECRET") {
			require.NotEmpty(t, variables[name].SecretRef, "%s is not a secret", name)
			require.Contains(t, string(a.Configuration.Secrets), name)
		}
	}
}

func TestOrdering_ExposesRoutes(t *testing.T) {
	a, variables := orderingApp(t)

	require.True(t, a.Configuration.Ingress.External, "the provider calls the webhook")
	require.Equal(t, fmt.Sprint(":", a.Configuration.Ingress.TargetPort), variables["WORKER_HTTP_ADDRESS"].Value)
}
