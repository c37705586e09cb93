package devenv

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/orderworker/orderworker/internal/textfmt"
	"github.com/orderworker/orderworker/internal/userfile"
	"github.com/orderworker/orderworker/testenv/cosmosdb"
)

// maxSeedDocument leaves room for indentation around the 2 MB that Cosmos DB stores.
const maxSeedDocument = 16 << 20

// seedAll loads the --seed values. It skips containers with restored documents, where a seed would
// undo changes and deletions.
func seedAll(account *cosmosdb.Account, containers []container, values []string, warnings io.Writer) error {
	restored := map[string]bool{}
	for _, c := range containers {
		restored[c.path()] = account.Count(c.database, c.ID) > 0
	}

	for _, value := range values {
		target, name := seedTarget(containers, value)
		if restored[target.path()] {
			fmt.Fprintf(warnings, "devenv: --seed %s is skipped: %s has documents from --state\n", value, target.path())
			continue
		}
		if err := seed(account, target, name, warnings); err != nil {
			return fmt.Errorf("--seed %s: %w", value, err)
		}
	}
	return nil
}

// seedTarget parses a --seed value, which is [DATABASE/NAME=]FILE.
func seedTarget(containers []container, value string) (target container, name string) {
	target, name = containers[0], value
	for _, c := range containers {
		if rest, ok := strings.CutPrefix(value, c.path()+"="); ok {
			target, name = c, rest
		}
	}
	return target, name
}

// seed stores the documents of the named file.
func seed(account *cosmosdb.Account, target container, name string, warnings io.Writer) error {
	f, err := os.Open(name)
	if err != nil && strings.Contains(name, "=") {
		return errors.New("no such file, and no --container with the name before the =")
	}
	if err != nil {
		return err
	}
	defer f.Close()

	existing, loaded := account.Count(target.database, target.ID), 0
	for record, err := range userfile.Records(f, maxSeedDocument) {
		if err != nil {
			return err
		}

		document := jsontext.Value(record.Text)
		err = document.Compact(jsontext.AllowDuplicateNames(false), jsontext.AllowInvalidUTF8(false))
		if err == nil {
			err = account.Seed(target.database, target.ID, string(document))
		}
		if err != nil {
			return fmt.Errorf("line %d: %w", record.Line, err)
		}
		loaded++
	}
	if loaded == 0 {
		fmt.Fprintf(warnings, "devenv: warning: %s has no documents\n", name)
	}

	// Cosmos DB accepts both of these, but in a seed file they are usually mistakes.
	stored := account.Documents(target.database, target.ID)
	if replaced := existing + loaded - len(stored); replaced > 0 {
		fmt.Fprintf(warnings, "devenv: warning: %s: %s replaced another with the same id and partition\n",
			name, textfmt.Count(replaced, "document"))
	}
	for _, d := range stored {
		if strings.Contains(d.Partition, "{}") { // the wire form of an undefined value
			fmt.Fprintf(warnings, "devenv: warning: %s: document %q lacks a value of the partition key %s\n",
				target.path(), d.ID, strings.Join(target.PartitionKey, ","))
			break
		}
	}
	return nil
}
