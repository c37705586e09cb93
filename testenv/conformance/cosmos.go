package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/orderworker/orderworker/testenv/cosmosdb"
)

// cosmosGateways serves an account through its routing and compute gateways.
type cosmosGateways struct {
	trusted      string // path of the certificate bundle
	account      *cosmosdb.Account
	servers      []*cosmosdb.Server
	certificates []byte
	at           addresses
}

// openAccount starts an account with the settings that the upstream tests expect of Microsoft's
// emulator.
func openAccount(context.Context) (subject, error) {
	routing, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("opening a port: %w", err)
	}

	compute, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, errors.Join(fmt.Errorf("opening a port: %w", err), routing.Close())
	}

	advertised := routing.Addr().String()
	account, err := cosmosdb.New(
		cosmosdb.Options{Consistency: "Strong", AcceptTokens: true, AdvertisedHost: advertised})
	if err != nil {
		return nil, errors.Join(err, routing.Close(), compute.Close())
	}

	d := &cosmosGateways{account: account, at: addresses{
		routing:    fmt.Sprintf("localhost:%d", routing.Addr().(*net.TCPAddr).Port),
		advertised: advertised,
		compute:    fmt.Sprintf("localhost:%d", compute.Addr().(*net.TCPAddr).Port),
	}}

	first, err := account.ServeTLS(routing)
	if err != nil {
		return nil, errors.Join(err, routing.Close(), compute.Close())
	}

	d.add(first)
	second, err := cosmosdb.ServeTLS(compute, account.ComputeGateway())
	if err != nil {
		return nil, errors.Join(err, d.close(), compute.Close())
	}

	d.add(second)
	return d, nil
}

func (d *cosmosGateways) add(s *cosmosdb.Server) {
	d.servers = append(d.servers, s)
	d.certificates = append(d.certificates, s.CertificatePEM()...)
}

func (d *cosmosGateways) prepare(ctx context.Context, dir string) (*suite, error) {
	d.trusted = filepath.Join(dir, "trusted.pem")
	if err := os.WriteFile(d.trusted, d.certificates, 0o600); err != nil {
		return nil, fmt.Errorf("writing the certificates: %w", err)
	}
	return prepare(ctx, dir, d.at)
}

func (d *cosmosGateways) environ() []string {
	return []string{"EMULATOR=true", "SSL_CERT_FILE=" + d.trusted}
}

func (d *cosmosGateways) refusals() []string { return d.account.Refusals() }

func (d *cosmosGateways) close() error {
	var errs []error
	for _, s := range d.servers {
		errs = append(errs, s.Close())
	}
	return errors.Join(append(errs, d.account.Close())...)
}

const module = "github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

// addresses are where the tests find the emulator, as host:port.
type addresses struct{ routing, advertised, compute string }

// prepare copies the upstream package into dir, points it at the addresses, and builds it.
func prepare(ctx context.Context, dir string, at addresses) (*suite, error) {
	source, err := locate(ctx, module)
	if err != nil {
		return nil, err
	}

	s := &suite{dir: filepath.Join(dir, "azcosmos"), binary: filepath.Join(dir, "azcosmos.test")}
	if err := os.CopyFS(s.dir, os.DirFS(source)); err != nil {
		return nil, fmt.Errorf("copying the upstream tests: %w", err)
	}
	if err := redirect(s.dir, at); err != nil {
		return nil, err
	}
	if s.tests, err = emulatorTests(s.dir); err != nil {
		return nil, err
	}

	return s, s.build(ctx)
}

// redirect replaces the addresses. The address inside the tests' fake token stays.
func redirect(dir string, at addresses) error {
	return replaceAll(dir, module, []replacement{
		{
			"emulator_test.go",
			`newEmulatorTestsWithEndpoint(t, "https://localhost:8081/")`,
			`newEmulatorTestsWithEndpoint(t, "https://` + at.routing + `/")`,
		},
		{
			"emulator_test.go",
			`newEmulatorTestsWithEndpoint(t, "https://localhost:8903/")`,
			`newEmulatorTestsWithEndpoint(t, "https://` + at.compute + `/")`,
		},
		{
			"emulator_cosmos_global_endpoint_manager_test.go",
			`"https://localhost:8081/"`,
			`"https://` + at.routing + `/"`,
		},
		{
			"emulator_cosmos_global_endpoint_manager_test.go",
			`"https://127.0.0.1:8081/"`,
			`"https://` + at.advertised + `/"`,
		},
	})
}

var testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(t \*testing\.T\)`)

// emulatorTests lists the tests that need an emulator.
func emulatorTests(dir string) ([]string, error) {
	files, err := filepath.Glob(filepath.Join(dir, "emulator_cosmos_*_test.go"))
	if err != nil || len(files) == 0 {
		return nil, errors.Join(errors.New("the upstream package has no emulator tests"), err)
	}

	var names []string
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			return nil, fmt.Errorf("reading the upstream tests: %w", err)
		}
		for _, m := range testFunction.FindAllSubmatch(text, -1) {
			names = append(names, string(m[1]))
		}
	}

	slices.Sort(names)
	return names, nil
}
