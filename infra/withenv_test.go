package infra_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// fakeAzd has a deployed environment, and one that azd down has emptied.
const fakeAzd = `#!/bin/sh
cat >/dev/null
case "$*" in
'env get-values -e prod --output json') cat "$0.json" ;;
'env get-values -e down --output json') echo '{"AZURE_ENV_NAME":"down"}' ;;
*) exit 1 ;;
esac
`

const fakeAz = `#!/bin/sh
cat >/dev/null
case "$*" in
'containerapp show -g rg-prod -n ca-shop --subscription s1 '*) cat "$0.json" ;;
'containerapp show -g rg-prod -n ca-shop --query '*) cat "$0.json" ;;
'containerapp show -g rg-other -n ca-other --query '*) echo '[{"name":"SERVICEBUS_QUEUE","value":"other"}]' ;;
'containerapp show -g rg-other -n ca-bare --query '*) ;;
*) exit 1 ;;
esac
`

const usingShop = "with-env: using ca-shop in rg-prod\n"

// shopTargets are the two ways to name the app of a [workstation].
var shopTargets = []string{"prod", "rg-prod/ca-shop"}

// A workstation has an azd environment, prod, whose app is ca-shop.
type workstation struct {
	// app is the app's variables as az prints them.
	app string
	// azd and terminal are the variables of the azd environment and of the terminal.
	azd      map[string]string
	terminal []string
}

// run runs the script. Its tests are not parallel: a fork elsewhere could hold a fake open for
// writing, and Linux would then refuse to run it.
func (w workstation) run(t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip("the script needs jq")
	}

	azd := map[string]string{
		"AZURE_RESOURCE_GROUP": "rg-prod", "AZURE_CONTAINER_APP_NAME": "ca-shop", "AZURE_SUBSCRIPTION_ID": "s1",
	}
	maps.Copy(azd, w.azd)

	dir := t.TempDir()
	files := map[string]string{"azd": fakeAzd, "azd.json": asJSON(t, azd), "az": fakeAz, "az.json": w.app}
	for name, content := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755))
	}

	var out, errs bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "../scripts/with-env.sh", args...)
	cmd.Env = append([]string{
		"PATH=" + dir + ":" + os.Getenv("PATH"), "AZURE_ENV_NAME=dev", "AZURE_RESOURCE_GROUP=rg-dev",
	}, w.terminal...)
	cmd.Stdin = strings.NewReader("a message")
	cmd.Stdout = &out
	cmd.Stderr = &errs

	err = cmd.Run()
	return out.String(), errs.String(), err
}

// environ returns the variables that a command gets. Any args precede that command.
func (w workstation) environ(t *testing.T, args ...string) (variables map[string]string, stderr string) {
	t.Helper()
	out, errs, err := w.run(t, append(args, "jq", "-n", "env")...)
	require.NoError(t, err, errs)
	require.NoError(t, json.Unmarshal([]byte(out), &variables))
	return variables, errs
}

func asJSON(t *testing.T, v any) string {
	t.Helper()
	text, err := json.Marshal(v)
	require.NoError(t, err)
	return string(text)
}

// withPlainValues returns a workstation whose terminal has the value "local" for each of the app's.
func withPlainValues(t *testing.T, values map[string]string) workstation {
	t.Helper()
	var w workstation
	var app []map[string]string
	for name, value := range values {
		app = append(app, map[string]string{"name": name, "value": value})
		w.terminal = append(w.terminal, name+"=local")
	}

	w.app = asJSON(t, app)
	return w
}

func TestWithEnv_GivesEveryPlainValue(t *testing.T) {
	want := map[string]string{
		"SERVICEBUS_QUEUE": "orders", "SHOP_PAYMENTS_WORKER_CONSUMER": "payments", "ORDER_LAYOUT": "flat",
		"PROVIDER_URL": "https://pay.example/?a=b&c", "OTEL_SERVICE_NAME": "shop", "TZ": "Europe/Oslo",

		"WORKER_HASH_IGNORE": "it's $(false) a b", "QUOTES": "\"a\" 'b' `false` \\n $HOME * ø", "SPACES": " a  b ",
		"LINES": "\none\r\ntwo\n\n", "EMPTY": "", "OPTION": "-i",

		// Bash refuses or interprets these names, and the script uses the last ones itself.
		"provider.url": "a", "Provider-Key": "b", "1ST": "c", "-i": "d", "WORKER_X;false": "e", "a b": "f",
		"UID": "g", "GROUPS": "h", "SECONDS": "i", "RANDOM": "j", "IFS": "k",
		"app": "l", "name": "m", "target": "n", "steps": "o",

		// These only resemble the machine's variables.
		"LD_SDK_KEY": "p", "IDENTITY_URL": "q", "GOOGLE_PROJECT": "r", "PROVIDER_PATH": "s", "USER_AGENT": "t",
	}

	w := withPlainValues(t, want)
	w.azd = map[string]string{"PROVIDER_URL": "not-deployed", "EMPTY": "not-deployed"}
	for _, target := range shopTargets {
		got, errs := w.environ(t, target)
		require.Subset(t, got, want, target)
		require.Equal(t, usingShop, errs)
	}
}

func TestWithEnv_ReadsEveryFormOfVariable(t *testing.T) {
	w := workstation{
		app: `[{"name":"OMITTED"}, {"name":"NULL","value":null,"secretRef":null},
			{"name":"PLAIN","value":"1","secretRef":""}, {"name":"TWICE","value":"1"}, {"name":"TWICE","value":"2"},
			{"name":"PLAIN=2","value":"3"}, {"name":"","secretRef":"nameless"}]`,
		terminal: []string{"OMITTED=local", "NULL=local"},
	}

	got, errs := w.environ(t, "prod")
	require.Subset(t, got, map[string]string{"OMITTED": "", "NULL": "", "PLAIN": "1", "TWICE": "2"})
	require.Equal(t, usingShop, errs)
}

func TestWithEnv_UnsetsSettingsThatTheAppLacks(t *testing.T) {
	w := workstation{
		app:      `[{"name":"SERVICEBUS_QUEUE","value":"orders"}]`,
		azd:      map[string]string{"SERVICEBUS_TOPIC": "not-deployed"},
		terminal: []string{"SERVICEBUS_CONNECTION_STRING=local", "SHOP_ORDERS_COSMOS_KEY=local"},
	}

	for _, target := range append(shopTargets, "rg-other/ca-bare") {
		got, _ := w.environ(t, target)
		require.NotRegexp(t, "SERVICEBUS_TOPIC|SERVICEBUS_CONNECTION_STRING|COSMOS_KEY", asJSON(t, got), target)
	}
}

func TestWithEnv_KeepsTheMachinesVariables(t *testing.T) {
	app := map[string]string{}
	for name := range strings.FieldsSeq(`AZURE_CLIENT_ID AZURE_TOKEN_CREDENTIALS AZURE_FEDERATED_TOKEN_FILE MSI_ENDPOINT
		IDENTITY_ENDPOINT USER HOME TMPDIR LD_LIBRARY_PATH HTTPS_PROXY no_proxy SSL_CERT_FILE GOMEMLIMIT
		GOFLAGS PATH`) {
		app[name] = "of-the-container"
	}

	w := withPlainValues(t, app)
	w.terminal = []string{"USER=ada", "AZURE_TOKEN_CREDENTIALS=dev", "EDITOR=vi"}
	for _, target := range shopTargets {
		got, _ := w.environ(t, target)
		require.NotContains(t, asJSON(t, got), "of-the-container", target)
		require.Subset(t, got, map[string]string{"USER": "ada", "AZURE_TOKEN_CREDENTIALS": "dev", "EDITOR": "vi"})
	}
}

func TestWithEnv_UnsetsAndNamesEverySecret(t *testing.T) {
	secrets := []string{
		"PROVIDER_KEY", "provider.key", "POSTGRES_URL", "OTEL_EXPORTER_OTLP_HEADERS", "AZURE_CLIENT_SECRET",
		"EMPTY_IN_AZD", "REFERENCE_IN_AZD",
	}

	// az prints a secret of the app and a reference to Key Vault alike.
	w := workstation{azd: map[string]string{"EMPTY_IN_AZD": "", "REFERENCE_IN_AZD": "akvs://s1/kv-shop/key"}}
	app := []map[string]string{{"name": "NOT_IN_TERMINAL", "secretRef": "a", "value": ""}}
	for _, name := range secrets {
		app = append(app, map[string]string{"name": name, "secretRef": "b"})
		w.terminal = append(w.terminal, name+"=sandbox")
	}
	w.app = asJSON(t, app)

	for _, target := range shopTargets {
		got, errs := w.environ(t, target)
		require.NotContains(t, errs, "sandbox")

		for _, name := range append(secrets, "NOT_IN_TERMINAL") {
			require.NotContains(t, got, name, target)
			require.Contains(t, errs, "with-env: "+name+" is unset")
			require.Contains(t, errs, "with-env.sh "+target+" env "+name+"=VALUE COMMAND\n")
		}
	}
}

func TestWithEnv_TakesSecretsFromAzd(t *testing.T) {
	w := workstation{
		app:      `[{"name":"SHOP_TOKEN","secretRef":"a"}, {"name":"COSMOS_KEY","secretRef":"b"}]`,
		azd:      map[string]string{"SHOP_TOKEN": "it's $(false)\n", "COSMOS_KEY": "k==", "AZURE_LOCATION": "l"},
		terminal: []string{"SHOP_TOKEN=local", "COSMOS_KEY=local"},
	}

	got, errs := w.environ(t, "prod")
	require.Subset(t, got, w.azd)
	require.Equal(t, "rg-prod", got["AZURE_RESOURCE_GROUP"])
	require.Equal(t, usingShop, errs)
}

func TestWithEnv_LetsTheCommandSupplyValues(t *testing.T) {
	w := workstation{
		app: `[{"name":"POSTGRES_URL","value":"user=worker"}, {"name":"PROVIDER_KEY","secretRef":"a"},
			{"name":"KEY","secretRef":"b"}]`,
		terminal: []string{"PROVIDER_KEY=sandbox"},
	}

	for _, target := range shopTargets {
		got, errs := w.environ(t, target, "env", "POSTGRES_URL=host=db KEY=ada", "PROVIDER_KEY=live")
		require.Subset(t, got, map[string]string{"POSTGRES_URL": "host=db KEY=ada", "PROVIDER_KEY": "live"})
		require.NotContains(t, errs, "PROVIDER_KEY")
		require.Contains(t, errs, "with-env: KEY is unset")
	}
}

func TestWithEnv_RunsAProgramWithAnEqualsSignInItsPath(t *testing.T) {
	program := filepath.Join(t.TempDir(), "a=b")
	require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\necho \"$SERVICEBUS_QUEUE $1\""), 0o755))

	out, errs, err := workstation{}.run(t, "rg-other/ca-other", program, "two  words")
	require.NoError(t, err, errs)
	require.Equal(t, "other two  words\n", out)
}

func TestWithEnv_PassesInputAndExitCode(t *testing.T) {
	out, _, err := workstation{}.run(t, "rg-other/ca-other", "sh", "-c", `echo "$(cat) for $SERVICEBUS_QUEUE"; exit 7`)

	require.EqualError(t, err, "exit status 7")
	require.Equal(t, "a message for other\n", out)
}

func TestWithEnv_RunsNothingWithoutItsApp(t *testing.T) {
	for target, want := range map[string]string{
		"":                "name an azd environment",
		"typo":            "azd env list",
		"down":            "Deploy it first",
		"rg-prod/":        "both parts",
		"rg-prod/ca-typo": "az login",
	} {
		out, errs, err := workstation{}.run(t, target, "echo", "ran")
		require.Error(t, err, target)
		require.Contains(t, errs, want)
		require.Empty(t, out, target)
	}
}

// A setting that the pattern missed would keep the terminal's value where the app has its default.
func TestWithEnv_KnowsEverySetting(t *testing.T) {
	m := regexp.MustCompile(`(?m)^settings='(.+)'$`).FindStringSubmatch(read(t, "../scripts/with-env.sh"))
	require.NotNil(t, m)

	for name := range settings(t) {
		require.Regexp(t, m[1], name)
	}
	for _, name := range platformVariables {
		require.NotRegexp(t, m[1], name, "the terminal's value must stay")
	}
}
