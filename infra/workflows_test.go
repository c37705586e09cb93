package infra_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeployWorkflow_RestoresSettingsOrFails(t *testing.T) {
	require.Regexp(t, `(?s)run: scripts/azd-environment.sh\n.*run: azd up`, read(t, "../.github/workflows/deploy.yml"))
	script, err := filepath.Abs("../scripts/azd-environment.sh")
	require.NoError(t, err)

	t.Chdir(t.TempDir())
	t.Setenv("AZURE_ENV_NAME", "prod")
	require.NoError(t, os.MkdirAll("infra/environments", 0o755))

	const key = `ORDERWORKER_SETTINGS="{\"WORKER_KEY\":\"body:/id\"}"` + "\n"
	const operator = `ORDERWORKER_OPERATOR_ID=""` + "\n"
	for _, step := range []struct{ file, failure string }{
		{"", "missing or empty"},
		{key, "does not set ORDERWORKER_OPERATOR_ID"},
		{key + operator, ""},
		{operator, "exists and differs"},
	} {
		require.NoError(t, os.WriteFile("infra/environments/prod.env", []byte(step.file), 0o600))

		out, err := exec.CommandContext(t.Context(), "bash", script).CombinedOutput()
		require.Equal(t, step.failure != "", err != nil, "%s", out)
		require.Contains(t, string(out), step.failure)
	}

	require.Equal(t, key+operator, read(t, ".azure/prod/.env"))
}

func TestWorkflows_UsePatchedGoAndPinnedBicep(t *testing.T) {
	for _, name := range []string{"test", "nightly", "release"} {
		workflow := read(t, "../.github/workflows/"+name+".yml")
		require.NotContains(t, workflow, "go-version-file", "go.mod names the oldest supported patch release")
		require.Contains(t, workflow, "check-latest: true")
	}
	for _, name := range []string{"test", "release", "deploy"} {
		require.Contains(t, read(t, "../.github/workflows/"+name+".yml"), "run: scripts/install-bicep.sh")
	}
}

func TestInstallBicep_RejectsAlteredDownload(t *testing.T) {
	if _, err := exec.LookPath("sha256sum"); err != nil {
		t.Skip("the script is for Linux runners")
	}

	runner := t.TempDir()
	const curl = "#!/bin/sh\nwhile [ \"$1\" != -o ]; do shift; done\necho altered >\"$2\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(runner, "curl"), []byte(curl), 0o755))

	install := exec.CommandContext(t.Context(), "bash", "../scripts/install-bicep.sh")
	install.Env = append(os.Environ(), "PATH="+runner+":"+os.Getenv("PATH"), "RUNNER_TEMP="+runner,
		"GITHUB_PATH="+runner+"/path", "GITHUB_ENV="+runner+"/env")
	out, err := install.CombinedOutput()

	require.Error(t, err)
	require.Contains(t, string(out), "does not have the SHA-256")
	require.NoFileExists(t, runner+"/bicep/bicep")
	require.NoFileExists(t, runner+"/path")
}

// Before 1.30.0, azd pipeline config registered a subject that new repositories do not present.
func TestAzd_VersionCanSetUpWorkflow(t *testing.T) {
	m := regexp.MustCompile(`azd: ">= (1\.(\d+)\.\d+)"`).FindStringSubmatch(read(t, "../azure.yaml"))
	require.NotNil(t, m)

	minor, err := strconv.Atoi(m[2])
	require.NoError(t, err)
	require.GreaterOrEqual(t, minor, 30)

	require.Contains(t, read(t, "../docs/operations/deploy.md"), m[1], "the page must name the required version")

	both := read(t, "../docs/operations/deploy.md") + read(t, "../docs/operations/deploy-other.md")
	require.NotContains(t, both, "$AZURE_ENV_NAME", "azd does not export it to the shell")
}
