package devenv

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// programs holds the paths of the two workers: orderworker, which creates orders, and shop, which
// also updates documents. An empty path selects the executable next to devenv.
type programs struct{ orders, shop string }

func (p *programs) bind(f *pflag.FlagSet) {
	f.StringVar(&p.orders, "worker", "", "path of the orderworker executable (default next to devenv)")
	f.StringVar(&p.shop, "shop", "", "path of the shop executable (default next to devenv)")
}

var errNotInstalled = errors.New("not installed")

// find resolves both paths. A program that is not found has an empty path.
func (p *programs) find() (err error) {
	if p.orders, err = findProgram("--worker", p.orders, "orderworker"); err == nil {
		p.shop, err = findProgram("--shop", p.shop, "shop")
	}
	return err
}

// findProgram returns the path of a program: the given one, or the one that was built next to this
// program.
func findProgram(flag, given, name string) (string, error) {
	path := given
	if path == "" {
		self, err := os.Executable()
		if err != nil {
			return "", fmt.Errorf("locate devenv: %w. Use %s PATH", err, flag)
		}
		if runtime.GOOS == "windows" {
			name += ".exe"
		}
		path = filepath.Join(filepath.Dir(self), name)
	}

	info, err := os.Stat(path)
	switch {
	case err != nil && given == "":
		return "", fmt.Errorf("%s is %w. Run make build or go install "+
			"github.com/orderworker/orderworker/cmd/...@latest, or use %s PATH", path, errNotInstalled, flag)
	case err != nil:
		return "", fmt.Errorf("%s: %w", flag, err)
	case info.IsDir():
		return "", fmt.Errorf("%s: %s is a directory, not an executable", flag, path)
	}

	return path, nil
}

// workerEnvironment is environ with the given settings, and without variables that could point a
// worker at a real service.
func workerEnvironment(environ, settings []string) []string {
	env := slices.DeleteFunc(slices.Clone(environ), func(pair string) bool {
		return slices.ContainsFunc([]string{"SERVICEBUS_", "COSMOS_", "POSTGRES_", "PG", "WORKER_", "AZURE_", "OTEL_"},
			func(prefix string) bool { return strings.HasPrefix(pair, prefix) })
	})
	return append(env, settings...)
}
