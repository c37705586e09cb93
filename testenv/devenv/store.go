package devenv

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"
)

// A store is the value of --store. The zero value means Cosmos DB.
type store string

const (
	storeCosmos   store = "cosmos"
	storePostgres store = "postgres"
)

func (s *store) bind(f *pflag.FlagSet) {
	*s = storeCosmos
	f.Var(s, "store", "the Cosmos DB emulator, or a real PostgreSQL server, which is downloaded if none is installed")
}

func (s *store) String() string { return string(*s) }
func (*store) Type() string     { return "cosmos|postgres" }

func (s *store) Set(value string) error {
	if v := store(value); v != storeCosmos && v != storePostgres {
		return errors.New("use cosmos or postgres")
	}
	*s = store(value)
	return nil
}

// rejectFlags returns a usage error if f has a flag that belongs to the other store.
func (s store) rejectFlags(f *pflag.FlagSet, cosmosOnly, postgresOnly []string) error {
	foreign := postgresOnly
	if s == storePostgres {
		foreign = cosmosOnly
	}

	for _, name := range foreign {
		if f.Changed(name) {
			return &usageError{fmt.Errorf("--%s does not apply to --store %s. Remove it, or change --store", name, s)}
		}
	}
	return nil
}
